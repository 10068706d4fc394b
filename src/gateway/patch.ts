// A patch: a part of a configuration that is laid over the kept changes. As between files, blocks are merged, while a
// value or a list replaces the old one, and null restores the default. Loaded by running.ts on first use.
import { setImmediate } from 'node:timers/promises';
import type { Tree } from '../config/config.ts';
import { toNode } from '../config/documents.ts';
import { keptText } from '../config/keep.ts';
import { ConfigError } from '../config/problem.ts';
import { Sink } from '../config/sink.ts';
import { type BlockNode, blockAt, formatPath, type Node, withNode } from '../config/text/node.ts';
import type { LoadKept } from './kept.ts';

/** The configuration is loaded once for each key. */
const MAX_KEYS = 256;
const NO_EFFECT = 'it is unknown, or the environment, --set or a later file of tidegate.d overrides it';

interface Leaf {
  readonly path: readonly string[];
  readonly node: Node;
}

export interface PatchedTree {
  readonly tree: BlockNode;
  readonly keys: readonly string[];
}

/** Throws if the result is not a valid configuration, or if a key of the patch would have no effect. */
export async function patched(kept: BlockNode, patch: Tree, load: LoadKept): Promise<PatchedTree> {
  const sink = new Sink();
  const leaves = leavesOf(toNode(patch, '', 0, sink), []).filter(({ path }) => path.length > 0);
  if (sink.problems.length > 0) throw new ConfigError(sink.problems);
  if (leaves.length === 0 || leaves.length > MAX_KEYS) throw new Error(`a patch must set 1 to ${MAX_KEYS} keys`);
  let tree = kept;
  for (const { path, node } of leaves) {
    if (node.kind === 'scalar' && node.value === '***') throw new Error(`${formatPath(path)}: *** is a masked secret`);
    if (node.kind !== 'block' || blockAt(tree, ...path) === null) tree = withNode(tree, path, node);
  }
  load([], keptText(tree));
  for (const { path } of leaves) {
    await setImmediate();
    if (!isRead(tree, path, load)) throw new Error(`${formatPath(path)} would have no effect: ${NO_EFFECT}`);
  }
  return { tree, keys: leaves.map(({ path }) => formatPath(path)) };
}

function leavesOf(node: Node, path: readonly string[]): Leaf[] {
  if (node.kind !== 'block' || node.fields.size === 0) return [{ path, node }];
  return [...node.fields].flatMap(([key, { value }]) => leavesOf(value, [...path, key]));
}

/** No key takes a list of lists. If the configuration loads with one at this path, nothing reads that value. */
function isRead(tree: BlockNode, path: readonly string[], load: LoadKept): boolean {
  try {
    load([], keptText(withNode(tree, path, toNode([[[]]], '', 0, new Sink()))));
    return false;
  } catch {
    return true;
  }
}
