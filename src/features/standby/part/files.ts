// The files that move with the owner: kept changes, run-time accounts, SCRAM's secret and the history of realms. The
// owner copies them to the database when they change; its successor writes them to its own disk before it starts.
import { existsSync } from 'node:fs';
import path from 'node:path';
import type { Log } from '../../../core/base/log/log.ts';
import type { Loaded } from '../../../gateway/config/config.ts';
import { checkWritable, keptPath, type LoadKept, readIfThere, replace } from '../../../gateway/edits/kept.ts';
import { authOptions, secretPath } from '../../../gateway/options.ts';
import { usableBook } from '../../accounts/accounts.ts';
import type { MovingState } from './role.ts';

type Name = 'kept' | 'accounts' | 'secret' | 'realms';
/** Texts by name, as the database has them. */
export type StoredFiles = ReadonlyMap<string, string>;

export class MovingFiles {
  /** The configuration that was shared last, and its kept changes. A change makes a new object. */
  shared: { readonly loaded: Loaded; readonly kept: string } | null = null;
  private readonly stored: Map<string, string>;
  private readonly put: (name: Name, text: string) => Promise<void>;
  private readonly load: LoadKept;
  private revision: object | null = null;
  private book: object | null = null;

  constructor(stored: Map<string, string>, put: MovingFiles['put'], load: LoadKept) {
    this.stored = stored;
    this.put = put;
    this.load = load;
  }

  /** Brings this machine's files in line. One that the database does not have yet stays, and is shared from here. */
  async fetch(loaded: Loaded, log: Log): Promise<void> {
    for (const [name, file] of Object.entries(movingPaths(loaded))) {
      const text = this.stored.get(name);
      if (file === null || text === undefined) continue;
      const own = await textOf(file);
      if (own === text) continue;
      if (own !== '') await replace(path.join(path.dirname(file), `.${path.basename(file)}.replaced`), own);
      await replace(file, text);
      log(own === '' ? 'info' : 'warn', 'CLU-FILE', { file });
    }
  }

  /** Copies what has changed to the database. One call at a time. */
  async share({ confirmed, revision, accounts }: MovingState): Promise<void> {
    if (accounts !== null && accounts.book !== this.book) {
      const { book } = accounts;
      // A gateway that has never had accounts must not replace those of a site that moves in later.
      if (this.stored.has('accounts') || existsSync(accounts.path)) await this.store('accounts', accounts.text());
      this.book = book;
    }
    // During a trial, the file of kept changes takes only revoked logins, and a standby must not wait for those.
    const loaded = confirmed ?? this.shared?.loaded;
    if (loaded === undefined || (confirmed === this.shared?.loaded && revision === this.revision)) return;
    const files = movingPaths(loaded);
    for (const name of ['secret', 'realms'] as const) {
      const text = await textOf(files[name]);
      if (text !== '') await this.store(name, text);
    }
    const kept = await textOf(files.kept);
    if (kept !== (this.stored.get('kept') ?? '')) {
      // An invalid edit by hand would keep every successor from starting.
      this.load([], kept, loaded);
      await this.store('kept', kept);
    }
    this.revision = revision;
    if (confirmed !== null) this.shared = { loaded, kept };
  }

  private async store(name: Name, text: string): Promise<void> {
    if (this.stored.get(name) === text) return;
    await this.put(name, text);
    this.stored.set(name, text);
  }
}

/** Throws if fetch() would, or if the accounts cannot be used here. Returns what only this machine has. */
export async function checkFiles(stored: StoredFiles, loaded: Loaded): Promise<string[]> {
  const warnings: string[] = [];
  for (const [name, file] of Object.entries(movingPaths(loaded))) {
    const [own, text] = [await textOf(file), stored.get(name)];
    if (text === undefined && own !== '' && (name === 'kept' || name === 'accounts'))
      warnings.push(`${file} is not in force until this gateway takes over`);
    if (file === null || text === undefined) continue;
    if (name === 'accounts') await usableBook(text);
    if (own !== text) await checkWritable(file);
  }
  return warnings;
}

export function movingPaths(loaded: Loaded): Record<Name, string | null> {
  const kept = keptPath(loaded);
  const { accountsFile = null, lineageFile = null } = authOptions(loaded.config, kept && path.dirname(kept));
  return { kept, accounts: accountsFile, secret: secretPath(loaded.config), realms: lineageFile };
}

async function textOf(file: string | null): Promise<string> {
  return (file === null ? null : await readIfThere(file)) ?? '';
}
