// tidegate.d/.previous.json: what a start needs in order to go back to the last good configuration. The file exists
// only while there is something to go back from. It holds secrets, like the rest of tidegate.d.
import { createHash } from 'node:crypto';
import { statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { version } from '../../base/version.ts';
import type { Loaded, Tree } from '../../config/config.ts';
import { loadConfig } from '../../config/load.ts';
import { diffConfig } from '../../config/reload.ts';
import { ROOT } from '../../config/schema/schema.ts';
import { withUnits } from '../../config/schema/units.ts';
import { keptPath, readIfThere, replace, savedPath } from '../kept.ts';
import type { Baseline } from '../sites/watch.ts';
import type { TrialRequest } from './trial.ts';

export interface Saved {
  /** Of the gateway that took the digest; 0.4.0 left this out. */
  readonly version?: string;
  /** The digest of files that a person has edited, and that were applied on trial and not confirmed. */
  readonly unconfirmed?: string;
  /** What runs instead of these files. */
  readonly configuration?: unknown;
  readonly unproven?: Unproven;
  /** Written only by 0.4.0, during a trial: 50-console.conf from before it, or null if there was none. */
  readonly kept?: string | null;
}

/** Kept changes with which the gateway has not yet started and reached its broker. */
export interface Unproven {
  /** Of the last two versions of 50-console.conf that the gateway wrote. Any other version is a person's. */
  readonly digests: readonly string[];
  /** A text of 50-console.conf with which a start runs what was last in force. */
  readonly inForce: string;
  /** The text of the last start that reached the broker. */
  readonly started: string;
  /** How the site worked then; null if the gateway is not a site. */
  readonly baseline: Baseline | null;
  readonly allowLockout: boolean;
  /** The request that has asked for a restart on trial. */
  readonly trial?: TrialRequest;
  /** Starts with these changes that have not ended in good order. */
  readonly crashes: number;
}

export function digestOfText(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

/** Identifies what the files say, whatever their comments and layout. */
export function digestOf({ tree }: Loaded): string {
  return digestOfText(JSON.stringify(tree));
}

export class SavedFile {
  private readonly file: string | null;

  /** @param keptFile null if the configuration is not from a file */
  constructor(keptFile: string | null) {
    this.file = keptFile && savedPath(keptFile);
  }

  /** Empty if the file is missing or damaged. */
  async read(): Promise<Saved> {
    try {
      return this.file === null ? {} : Object(JSON.parse((await readIfThere(this.file)) ?? '{}'));
    } catch {
      return {};
    }
  }

  /** A member that is undefined is removed. Throws if the folder cannot be written. */
  async update(members: Saved): Promise<void> {
    const before = await this.read();
    const after = { ...before, ...members, ...(members.unconfirmed === undefined ? {} : { version }) };
    if (JSON.stringify(after) === JSON.stringify(before)) return;
    if (this.file === null) throw new Error('the configuration is not from a file');
    if (after.unconfirmed === undefined && after.unproven === undefined) await rm(this.file, { force: true });
    else await replace(this.file, `${JSON.stringify(after, null, 2)}\n`);
  }

  /** The configuration to start with instead of `files`; null if they are not the unconfirmed ones. May throw. */
  async insteadOf(files: Loaded): Promise<Loaded | null> {
    const saved = await this.read();
    if (saved.unconfirmed === undefined) return null;
    if (saved.unconfirmed === digestOf(files)) return loadedOf(saved.configuration, files);
    // Another version has other keys, and so another digest for the same files.
    const isUntouched = (file: string): boolean =>
      file === keptPath(files) || statSync(file).mtimeMs <= statSync(this.file ?? file).mtimeMs;
    if (saved.version === version || !files.files.every(isUntouched)) return null;
    const previous = loadedOf(saved.configuration, files);
    return diffConfig(previous, files).length === 0 ? null : previous;
  }
}

/**
 * The configuration that a start on `files` will run, for what is decided before there is a gateway: the log, the
 * profile, the kind of store. Never rejects; the gateway reports a saved configuration that it cannot read.
 */
export async function startsWith(files: Loaded): Promise<Loaded> {
  const previous = await new SavedFile(keptPath(files)).insteadOf(files).catch(() => null);
  return previous === null ? files : { ...previous, insteadOf: files };
}

/** An effective tree in the form of a file. Throws like loadConfig if it would not read back. */
export function configurationOf(tree: Tree, loaded: Loaded): unknown {
  const bridges = tree.bridges as Readonly<Record<string, Readonly<Record<string, Tree>>>>;
  // A tree shows the default of max_send_queue_len. Read back as a written value, that would limit a queue on disk.
  const written = loaded.config.bridges.mqtt.map((one) => [
    one.name,
    { ...bridges.mqtt[one.name], max_send_queue_len: one.maxSendQueueLen },
  ]);
  const mqtt = { ...bridges.mqtt, ...Object.fromEntries(written) };
  const configuration = withUnits(ROOT, { ...tree, bridges: { ...bridges, mqtt } }, true);
  loadedOf(configuration, loaded);
  return configuration;
}

function loadedOf(configuration: unknown, { file, files }: Loaded): Loaded {
  // The overrides from the environment are in the saved tree; only templates still look for variables.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(TIDEGATE_|NANOMQ)_/.test(name)));
  const loaded = loadConfig({ text: { text: JSON.stringify(configuration), dialect: 'hocon' }, env });
  return { ...loaded, warnings: [], file, files };
}
