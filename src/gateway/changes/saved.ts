// The disk of machine.ts: 50-console.conf, and the record in tidegate.d/.previous.json, which exists only while it is
// not empty. The record holds secrets, like the rest of tidegate.d.
import { statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { GatewayError } from '../../core/base/errors.ts';
import { version } from '../../core/base/version.ts';
import { withNameLeftOpen } from '../../features/sites/keys/site-name.ts';
import type { Loaded, Tree } from '../config/config.ts';
import { valueAt, withValue } from '../config/keep.ts';
import { withMinutes } from '../config/kept-minutes.ts';
import { loadConfig } from '../config/load.ts';
import { diffConfig } from '../config/reload.ts';
import { ROOT } from '../config/schema/schema.ts';
import { withUnits } from '../config/schema/units.ts';
import { keptPath, readIfThere, reasonOf, replace, savedPath } from '../edits/kept.ts';
import { digestOfText, type KeptWrite, type StandIn, type UntriedKept, type WayBack } from './machine.ts';

type Path = readonly string[];

export interface KeptStorage {
  /** "" if the file does not exist. Throws if it cannot be read. */
  readText(): Promise<string>;
  /** Empty if the file is missing or damaged. */
  readRecord(text: string): Promise<WayBack>;
  /** Throws if the folder cannot be written. */
  write(write: KeptWrite): Promise<void>;
  /** What runs `tree` in place of `files`. Throws like loadConfig if that would not read back. */
  standIn(files: Loaded, tree: Tree): StandIn;
  /** Whether the files are still those that were not confirmed. May throw. */
  standsInFor(standIn: StandIn, files: Loaded): boolean;
  /** Throws like loadConfig. @param without keys that get their defaults */
  load(standIn: StandIn, files: Loaded, without?: readonly Path[], set?: readonly string[]): Loaded;
}

interface Saved {
  readonly version?: string;
  readonly unconfirmed?: string;
  readonly earlierDigest?: string;
  readonly configuration?: unknown;
  /** `inForce` is the confirmed text. */
  readonly unproven?: Omit<UntriedKept, 'confirmed'> & { readonly inForce: string; readonly started?: string };
  readonly loss?: string;
  /** Written only by 0.4.0, during a trial: 50-console.conf from before it, or null if there was none. */
  readonly kept?: string | null;
}

/** Identifies what the files say, whatever their comments and layout. */
export function digestOf({ tree }: Loaded): string {
  return digestOfText(JSON.stringify(tree));
}

export class KeptFiles implements KeptStorage {
  private readonly file: string | null;

  /** @param keptFile null if the configuration is not from a file */
  constructor(keptFile: string | null) {
    this.file = keptFile;
  }

  async readText(): Promise<string> {
    return withNameLeftOpen((this.file && (await readIfThere(this.file))) ?? '');
  }

  async readRecord(text: string): Promise<WayBack> {
    try {
      return recordOf(JSON.parse((this.file && (await readIfThere(savedPath(this.file)))) ?? '{}'), text);
    } catch {
      return {};
    }
  }

  async write(write: KeptWrite): Promise<void> {
    const { file } = this;
    const put = (path: string, text: string) => (text === '' ? rm(path, { force: true }) : replace(path, text));
    if (file === null) throw new Error('the configuration is not from a file');
    if ('record' in write) await put(savedPath(file), textOf(write.record));
    else if ('failed' in write) await put(`${file}.failed`, write.failed);
    else await put(file, write.text);
  }

  standIn(files: Loaded, tree: Tree): StandIn {
    const configuration = withUnits(ROOT, tree, true);
    const standIn = { digest: digestOf(files), configuration, version };
    this.load(standIn, files);
    return standIn;
  }

  standsInFor(standIn: StandIn, files: Loaded): boolean {
    if ([standIn.digest, standIn.earlierDigest].includes(digestOf(files))) return true;
    // Another version has other keys, and so another digest for the same files.
    const isUntouched = (file: string): boolean =>
      file === this.file || statSync(file).mtimeMs <= statSync(savedPath(this.file ?? file)).mtimeMs;
    if (standIn.version === version || !files.files.every(isUntouched)) return false;
    return diffConfig(this.load(standIn, files), files).length > 0;
  }

  load({ configuration }: StandIn, files: Loaded, without: readonly Path[] = [], set: readonly string[] = []): Loaded {
    const drop = (tree: Tree, path: Path) =>
      valueAt(tree, path) === undefined ? tree : withValue(tree, path, undefined);
    const text = JSON.stringify(without.reduce(drop, configuration as Tree), withMinutes);
    // The overrides from the environment are in the saved tree; only templates still look for variables.
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(TIDEGATE_|NANOMQ)_/.test(name)));
    const loaded = loadConfig({ text: { text, dialect: 'hocon' }, isStored: true, env, set });
    return { ...loaded, warnings: [], file: files.file, files: files.files, insteadOf: files };
  }
}

/** What a start on `files` runs. A stand-in that cannot be read throws, since the files may let anyone in. */
export function inForce(files: Loaded, { files: standIn }: WayBack, storage: KeptStorage): Loaded {
  try {
    return standIn !== undefined && storage.standsInFor(standIn, files) ? storage.load(standIn, files) : files;
  } catch (error) {
    const why = `the configuration that replaces files which were not confirmed cannot be read: ${reasonOf(error)}`;
    throw new GatewayError('CFG-INVALID', `tidegate.d/.previous.json: ${why}; delete it to use the files`, error);
  }
}

/** inForce() with the record as it is on disk. */
export async function startsWith(files: Loaded): Promise<Loaded> {
  const storage = new KeptFiles(keptPath(files));
  return inForce(files, await storage.readRecord(''), storage);
}

function recordOf(
  { version, unconfirmed, earlierDigest, configuration, unproven, loss, kept }: Saved,
  text: string,
): WayBack {
  const files = unconfirmed === undefined ? undefined : { digest: unconfirmed, earlierDigest, configuration, version };
  if (kept !== undefined) {
    const terms = { baseline: null, allowLockout: false, crashes: 1 };
    const trial = { id: '', isNamed: false, needsConfirmation: true, allowLockout: false, windowMs: 0 };
    return { kept: { ...terms, trial, confirmed: kept ?? '', digests: [digestOfText(text)] }, files };
  }
  if (unproven === undefined) return { files, loss };
  const { inForce: confirmed, started: _, digests, ...terms } = unproven;
  return typeof confirmed === 'string' ? { kept: { ...terms, confirmed, digests: [...digests] }, files, loss } : {};
}

function textOf({ kept, files, loss }: WayBack): string {
  if ((kept ?? files ?? loss) === undefined) return '';
  const unproven = kept && { ...kept, confirmed: undefined, inForce: kept.confirmed };
  const { digest: unconfirmed, earlierDigest, configuration, version } = files ?? {};
  const saved: Saved = { version, unconfirmed, earlierDigest, configuration, unproven, loss };
  return `${JSON.stringify(saved, null, 2)}\n`;
}
