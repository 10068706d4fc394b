// The files that a configuration names, found by the `file` of their keys in the schema. Pure: it opens none of them.
import { isPemText } from '../../core/base/net/pem.ts';
import { BlockScope } from './effects.ts';
import { memberKey } from './reload.ts';
import type { FileUse, Key } from './schema/key.ts';
import { ROOT } from './schema/schema.ts';
import { conditionsOf } from './schema/when.ts';
import { joinPath } from './text/node.ts';
import { isList, isTree, type Tree, type TreeValue } from './tree.ts';

export interface NamedFile {
  /** For messages: "listeners.ssl.keyfile", or "log.dir and log.file". */
  readonly key: string;
  /** The names that lead to the key, or to the list that it is in. */
  readonly keyPath: readonly string[];
  /** As it is written. Code is relative to the folder of the main file, all else to the working directory. */
  readonly path: string;
  readonly use: FileUse;
  /** False if its block is switched off, or if the key has no effect there. */
  readonly isUsed: boolean;
  readonly needsRestart: boolean;
}

interface KeyPlace extends Pick<NamedFile, 'key' | 'keyPath' | 'isUsed'> {
  readonly scope: BlockScope;
  /** The keys that lead here, each with the scope of its conditions. These are only looked at for a file. */
  readonly way: readonly (readonly [Key<unknown>, BlockScope])[];
}

export function namedFiles(tree: Tree): NamedFile[] {
  const root = { key: '', keyPath: [], isUsed: true, scope: new BlockScope({}, null), way: [] };
  const files: NamedFile[] = [];
  for (const file of filesIn(ROOT, tree, root)) {
    const last = files.at(-1);
    // The folder and the name of one file.
    if (last?.use === 'log' && last.path === file.path && last.keyPath[0] === 'log')
      files[files.length - 1] = { ...last, key: `${last.key} and ${file.key}` };
    else files.push(file);
  }
  return files;
}

export function isRead({ use }: NamedFile): boolean {
  return use === 'read' || use === 'secret' || use === 'sent';
}

export function isWritten({ use }: Pick<NamedFile, 'use'>): boolean {
  return use === 'log' || use === 'store';
}

function* filesIn(key: Key<unknown>, value: TreeValue, place: KeyPlace): Generator<NamedFile> {
  const { doc, inside } = key;
  const scope = isTree(value) ? new BlockScope(value, place.scope) : place.scope;
  const way = [...place.way, [key, scope] as const];
  if (isList(value) && inside?.kind === 'list') {
    for (const [i, item] of value.entries())
      yield* filesIn(inside.item, item, { ...place, way, key: isTree(item) ? `${place.key}[${i}]` : place.key });
  } else if (isTree(value)) {
    for (const [name, member] of Object.entries(value)) {
      const inner = memberKey(key, name);
      // A group holds the keys of its unnamed block alongside the named blocks, which do not lie inside that one.
      const isNamed = inside?.kind === 'named' && inner === inside.item;
      const isUsed = place.isUsed && (isNamed || value.enable !== false);
      const within = { key: joinPath(place.key, name), keyPath: [...place.keyPath, name], isUsed, way };
      if (inner !== undefined) yield* filesIn(inner, member, { ...within, scope: isNamed ? place.scope : scope });
    }
  } else if (doc.file && typeof value === 'string') {
    const path = doc.fileOf === undefined ? value : doc.fileOf(value, scope);
    if (path === null || path === '') return;
    // NanoMQ's sqlite block stands for persistence.
    const needsRestart = doc.restart === true || place.keyPath[0] === 'sqlite';
    const file = { key: place.key, keyPath: place.keyPath, path, use: doc.file, needsRestart };
    const holds = way.every(([{ doc }, own]) => conditionsOf(doc.when).every((condition) => condition.holds(own)));
    const found = { ...file, isUsed: place.isUsed && holds };
    if (!isRead(found) || !isPemText(path)) yield found;
  }
}
