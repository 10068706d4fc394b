// backup.json, the list of the files in a backup. The copies lie beside it under numbered, plain names, and the list
// holds their places, owners and modes, so any disk can carry a backup. A reader trusts none of it.
import { hash } from 'node:crypto';
import { basename, join } from 'node:path';
import * as v from 'valibot';
import { INVENTORY } from '../../tools/admin/inventory.ts';
import { cannot, failed, readPlain } from './copying.ts';

export const MANIFEST = 'backup.json';
const FORMAT = 1;

const COUNT = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const PATH = v.pipe(v.string(), v.regex(/^[^\0]+$/));
const ABSOLUTE = v.pipe(PATH, v.startsWith('/'));
/** A name, or the number of an id that has none. */
const ACCOUNT = v.pipe(v.string(), v.regex(/^[^-\0][^\0]*$/));
const RIGHTS = v.object({ user: ACCOUNT, group: ACCOUNT, mode: v.pipe(v.string(), v.regex(/^[0-7]{4}$/)) });

const SAVED_FILE = v.object({
  /** Of the copy. */
  name: v.pipe(v.string(), v.regex(/^\d+-[\w.-]*$/)),
  /** As the configuration names it. */
  path: PATH,
  /** Where that led, with all links resolved. */
  real: ABSOLUTE,
  bytes: COUNT,
  sha256: v.string(),
  ...RIGHTS.entries,
});

const CONTENTS = v.object({
  time: v.string(),
  version: v.string(),
  workdir: ABSOLUTE,
  nanomq_defaults: v.boolean(),
  /** The main file comes first. */
  files: v.pipe(v.array(SAVED_FILE), v.nonEmpty()),
  /** All folders on the way to the files. */
  folders: v.record(ABSOLUTE, v.object({ real: ABSOLUTE, ...RIGHTS.entries })),
  /** All places of the gateway, also those without a file. 1.4.0 did not record this. */
  layout: v.optional(v.pick(INVENTORY, ['places', 'tables'])),
  /** What the gateway needs besides the backup. */
  omitted: v.optional(v.array(v.string())),
});

export type FileRights = v.InferOutput<typeof RIGHTS>;
export type SavedFile = v.InferOutput<typeof SAVED_FILE>;
export type Manifest = v.InferOutput<typeof CONTENTS>;

/** FAT ignores case and final dots, and refuses many characters. */
export function copyName(index: number, path: string): string {
  return `${index + 1}-${basename(path)
    .slice(-64)
    .replace(/[^\w.-]|\.$/g, '_')}`;
}

export function manifestText(contents: Manifest): string {
  return `${JSON.stringify({ format: FORMAT, sha256: digestOf(contents), contents }, null, 2)}\n`;
}

function digestOf(contents: unknown): string {
  return hash('sha256', JSON.stringify(contents ?? null));
}

/** Throws CLI-FAILED. */
export function readManifest(folder: string): Manifest {
  const file = join(folder, MANIFEST);
  let list: { format?: unknown; sha256?: unknown; contents?: unknown };
  try {
    list = Object(JSON.parse(readPlain(file).toString()));
  } catch (error) {
    throw error instanceof SyntaxError ? failed(`${file} is damaged: it is not JSON`) : cannot(`read ${file}`, error);
  }
  if (typeof list.format === 'number' && list.format > FORMAT)
    throw failed(`${file} has format ${list.format}, this version knows up to ${FORMAT}: a newer Tidegate wrote it`);
  if (list.sha256 !== digestOf(list.contents)) throw failed(`${file} is damaged: it fails its checksum`);
  const parsed = v.safeParse(CONTENTS, list.contents);
  if (!parsed.success) throw failed(`${file} is damaged: ${v.getDotPath(parsed.issues[0])} is not valid`);
  return parsed.output;
}
