// The keys in which two texts of 50-console.conf differ and that require a restart. `plugins` is not among
// them: a plugin may refuse clients, so once it is kept, no start takes it back. Pure.
import { keptText, leavesOf, readKept, withoutNode } from '../config/keep.ts';
import { needsRestartAt } from '../config/reload.ts';
import { type BlockNode, blockNode, type Node, nodeAt, withNode } from '../config/text/node.ts';
import { writeHocon } from '../config/text/write.ts';

type Path = readonly string[];

/** The top-level sections that have such a key. */
export function waitingSections(before: string, text: string): string[] {
  if (before === text) return [];
  return [...new Set(waiting(readKept('', before), readKept('', text)).map(([section]) => section))];
}

/** `text`, with those keys as they are in `before`; only in `sections` if that is given. */
export function withRestartKeysOf(before: string, text: string, sections?: readonly string[]): string {
  if (before === text) return text;
  const [was, is] = [before, text].map((one) => readKept('', one));
  const paths = waiting(was, is).filter(([section]) => sections?.includes(section) !== false);
  if (paths.length === 0) return text;
  let tree = paths.reduce(withoutNode, is);
  for (const { path, node } of leavesOf(was))
    if (paths.some((one) => one.every((name, i) => name === path[i]))) tree = withNode(tree, path, node);
  return tree.fields.size === 0 ? '' : keptText(tree);
}

export function changesPlugins(before: string, text: string): boolean {
  return differs(readKept('', before), readKept('', text), ['plugins']);
}

function waiting(was: BlockNode, is: BlockNode): Path[] {
  const paths = [...leavesOf(was), ...leavesOf(is)].map(({ path }) => path);
  return paths.filter((path) => path[0] !== 'plugins' && needsRestartAt(path) && differs(was, is, path));
}

function differs(was: BlockNode, is: BlockNode, path: Path): boolean {
  const written = (node?: Node): string => (node ? writeHocon(withNode(blockNode(node.at), ['key'], node)) : '');
  return written(nodeAt(was, path)) !== written(nodeAt(is, path));
}
