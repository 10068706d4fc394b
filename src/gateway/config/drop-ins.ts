// tidegate.d: drop-in files next to the main file, read after it in name order. Reads names only, not contents. Bounds:
// MAX_FILES; the files share the main file's size limit.
import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { GatewayError } from '../../core/base/errors.ts';
import type { KeptLeaf } from './locks.ts';
import { change } from './nanomq/tidy.ts';
import { fileError, isToml, KEPT_NAME, type Problem } from './problem.ts';
import type { DiskSnapshot } from './snapshot.ts';
import { type BlockNode, blockNode, type Node } from './text/node.ts';
import type { Raw, RawBlock } from './text/raw.ts';

/** Beside the main file. */
export const FOLDER = 'tidegate.d';
/** The gateway's record of changes that are not confirmed. It is hidden, so that it is not read as a drop-in. */
export const RECORD_NAME = '.previous.json';
const ORPHANS = {
  removed: 'a null has removed this bridge; its switch is ignored',
  undefined: 'no file defines this bridge; it is ignored',
} as const;
/** A folder with more files was probably meant for something else. */
const MAX_FILES = 100;
/** Not JSON: the gateway keeps its accounts in this folder. */
const LOOKS_LIKE_CONFIG = /^[^.].*\.(?:toml|hocon|conf)$/i;

/**
 * Sorted names of the files to read; empty if the folder does not exist. With `kept`, KEPT_NAME is always included.
 * Throws CFG-READ if the folder is unreadable: its settings must not be skipped silently.
 */
export function dropInNames(folder: string, kept: string | undefined, snapshot: DiskSnapshot): string[] {
  const found = snapshot.once(`list ${folder}`, () => listed(folder));
  const names = new Set(found.filter((name) => name.endsWith('.conf') && !name.startsWith('.')));
  if (kept !== undefined) names.add(KEPT_NAME);
  if (names.size > MAX_FILES) throw new GatewayError('CFG-READ', `${folder}: more than ${MAX_FILES} files`);
  return [...names].sort();
}

/** Names the files that look like configuration and are not read. To read them now would bring them to life unseen. */
export function unreadFiles(main: string, snapshot: DiskSnapshot): Problem[] {
  const folder = join(dirname(main), FOLDER);
  const unread = (file: string, message: string): Problem => ({
    at: { file, line: 0, column: 0 },
    key: 'not read',
    message,
  });
  const names = snapshot
    .once(`list ${folder}`, () => listed(folder))
    .filter((name) => LOOKS_LIKE_CONFIG.test(name) && !name.endsWith('.conf'));
  const warnings = names.slice(0, MAX_FILES).map((name) => {
    const conf = name.replace(/\.\w+$/, '.conf');
    const mend = isToml(name)
      ? `move its keys to the main file, or replace it: tidegate convert ${join(folder, name)} -o ${join(folder, conf)}`
      : `rename it to ${conf}`;
    return unread(join(folder, name), `${FOLDER} takes only *.conf files, in HOCON; ${mend}`);
  });
  const twin = join(dirname(main), 'tidegate.toml');
  if (basename(main) === 'tidegate.conf' && snapshot.once(`exists ${twin}`, () => existsSync(twin)))
    warnings.push(unread(twin, `tidegate.conf is in force; to use this file, start with -c ${twin}`));
  return warnings;
}

function listed(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw new GatewayError('CFG-READ', `${folder}: ${fileError(error)}`, error);
  }
}

/** Drops `enable` switches that the gateway kept for bridges which no file defines any more. */
export function withoutOrphans(tree: BlockNode, warnings: Problem[]): BlockNode {
  const orphans: string[][] = [];
  const visit = (node: Node | undefined, path: string[]): void => {
    if (node?.kind !== 'block') return;
    const enable = node.fields.size === 1 ? node.fields.get('enable')?.value : undefined;
    if (path.length < (path[1] === 'nng' ? 4 : 3))
      for (const [key, { value }] of node.fields) visit(value, [...path, key]);
    else if (enable?.at.file.endsWith(KEPT_NAME)) {
      orphans.push(path);
      const orphan = node.replaces ? 'removed' : 'undefined';
      warnings.push({ at: enable.at, key: path.join('.'), message: ORPHANS[orphan] });
    }
  };
  visit(tree.fields.get('bridges')?.value, ['bridges']);
  return orphans.reduce((rest, path) => change(rest, path, () => null), tree);
}

/** Converts a resolved tree to the raw form used for overlaying files. */
export function rawOf(block: BlockNode): RawBlock {
  const fields: RawBlock['fields'] = new Map();
  for (const [key, { at, value }] of block.fields) fields.set(key, { at, entries: [rawValue(value)] });
  return { kind: 'block', fields, at: block.at };
}

function rawValue(node: Node): Raw {
  if (node.kind === 'block') return rawOf(node);
  if (node.kind === 'list') return { kind: 'list', items: node.items.map(rawValue), at: node.at };
  return node;
}

/** As leavesOf(), before references are resolved. A value that is not a scalar is given as an empty block. */
export function rawLeaves({ fields }: RawBlock, above: readonly string[] = []): KeptLeaf[] {
  return [...fields].flatMap(([key, { entries }]) =>
    entries.flatMap((entry) => {
      const path = [...above, key];
      if (entry.kind === 'block' && entry.fields.size > 0) return rawLeaves(entry, path);
      return { path, node: entry.kind === 'scalar' ? entry : blockNode(entry.at) };
    }),
  );
}

/** Removes a key, and the blocks that this leaves empty. */
export function removeRaw({ fields }: RawBlock, [key, ...rest]: readonly string[]): void {
  const entries = rest.length === 0 ? [] : (fields.get(key)?.entries ?? []);
  for (const entry of entries) if (entry.kind === 'block') removeRaw(entry, rest);
  const left = entries.filter((entry) => entry.kind !== 'block' || entry.fields.size > 0);
  entries.splice(0, entries.length, ...left);
  if (left.length === 0) fields.delete(key);
}
