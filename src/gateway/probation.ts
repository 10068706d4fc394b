// What a change that must be confirmed leaves on disk: the configuration from before it, and a digest of the files that
// have not been confirmed. While the files match that digest, a start uses the saved configuration instead, so neither
// a power cut nor a crash puts an unconfirmed mistake back in force. Made by running.ts. The file holds secrets, like
// the rest of tidegate.d, and is hidden so that it is not read as a drop-in.
import { createHash } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Loaded, Tree } from '../config/config.ts';
import { loadConfig } from '../config/load.ts';
import { diffConfig } from '../config/reload.ts';
import { ROOT } from '../config/schema/schema.ts';
import { withUnits } from '../config/schema/units.ts';
import { keptPath, readIfThere, replace } from './kept.ts';

const NAME = '.previous.json';

interface Saved {
  readonly unconfirmed: string;
  readonly configuration: unknown;
  /** While the probation lasts: 50-console.conf from before it, or null if there was none. */
  readonly kept?: string | null;
}

/** Identifies what the files say, whatever their comments and layout. */
export function digestOf({ tree }: Loaded): string {
  return createHash('sha256').update(JSON.stringify(tree)).digest('hex');
}

/**
 * The configuration that a start on `files` will run, for what is decided before there is a gateway: the log, the
 * profile, the kind of store. Never rejects; the gateway reports a saved configuration that it cannot read.
 */
export async function startsWith(files: Loaded): Promise<Loaded> {
  const kept = keptPath(files);
  const previous = await new PreviousFile(kept && dirname(kept)).insteadOf(files).catch(() => null);
  return previous === null ? files : { ...previous, insteadOf: files };
}

export class PreviousFile {
  private readonly file: string | null;

  /** @param folder the drop-in folder; null if the configuration is not from a file */
  constructor(folder: string | null) {
    this.file = folder === null ? null : join(folder, NAME);
  }

  /** Throws if the folder cannot be written, or `previous` would not read back as it is. */
  async save(previous: Loaded, unconfirmed: string, kept?: Saved['kept']): Promise<void> {
    if (this.file === null) throw new Error('the configuration is not from a file');
    const saved: Saved = { unconfirmed, kept, configuration: withUnits(ROOT, treeToSave(previous), true) };
    const [difference] = diffConfig(previous, loadedOf(saved, previous));
    if (difference !== undefined) throw new Error(`${difference.part} cannot be saved`);
    await replace(this.file, `${JSON.stringify(saved, null, 2)}\n`);
  }

  /** The configuration to start with instead of `files`; null if they are not the unconfirmed ones. May throw. */
  async insteadOf(files: Loaded): Promise<Loaded | null> {
    const saved = await this.read();
    return saved !== null && saved.unconfirmed === digestOf(files) ? loadedOf(saved, files) : null;
  }

  async keptText(): Promise<Saved['kept']> {
    return (await this.read())?.kept;
  }

  private async read(): Promise<Saved | null> {
    const text = this.file === null ? null : await readIfThere(this.file).catch(() => null);
    return text === null ? null : (JSON.parse(text) as Saved);
  }

  async remove(): Promise<void> {
    if (this.file !== null) await rm(this.file, { force: true });
  }
}

/** A tree shows the default of max_send_queue_len. Read back as a written value, that would limit a queue on disk. */
function treeToSave({ tree, config }: Loaded): Tree {
  if (config.bridges.mqtt.length === 0) return tree;
  const bridges = tree.bridges as Readonly<Record<string, Readonly<Record<string, Tree>>>>;
  const written = config.bridges.mqtt.map((one) => [
    one.name,
    { ...bridges.mqtt[one.name], max_send_queue_len: one.maxSendQueueLen },
  ]);
  return { ...tree, bridges: { ...bridges, mqtt: { ...bridges.mqtt, ...Object.fromEntries(written) } } };
}

function loadedOf({ configuration }: Saved, { file, files }: Loaded): Loaded {
  // The overrides from the environment are in the saved tree; only templates still look for variables.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(TIDEGATE_|NANOMQ)_/.test(name)));
  const loaded = loadConfig({ text: { text: JSON.stringify(configuration), dialect: 'hocon' }, env });
  return { ...loaded, warnings: [], file, files };
}
