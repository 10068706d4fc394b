// The digest by which a desk sees whether the kept changes of a site are those of a file. Layout, order and the site's
// own certificates do not count. Secrets do, so it is a slow hash: the broker can read it. Pure.
import { pbkdf2Sync } from 'node:crypto';
import type { BlockNode, Node } from './text/node.ts';

/** About a tenth of a second on a small box, once for each change. */
const ROUNDS = 20_000;
const DIGEST_BYTES = 8;

export function keptDigest(tree: BlockNode): string {
  return pbkdf2Sync(keptForm(tree), 'tidegate kept changes', ROUNDS, DIGEST_BYTES, 'sha256').toString('hex');
}

/** The same text for two trees that have the same digest. */
export function keptForm(tree: BlockNode): string {
  return entriesOf(tree, []).sort().join('\n');
}

function entriesOf(node: Node, path: readonly (string | number)[]): string[] {
  if (path.at(-1) === 'certfile') return [];
  if (node.kind === 'scalar') return [JSON.stringify([path, node.value === null ? null : node.text])];
  const members =
    node.kind === 'list'
      ? [...node.items.entries()]
      : [...node.fields].map(([key, { value }]) => [key, value] as const);
  const reset = node.kind === 'block' && node.replaces ? [JSON.stringify([path, null])] : [];
  if (members.length === 0 && path.length > 0) return [...reset, JSON.stringify([path, [node.kind]])];
  return [...reset, ...members.flatMap(([key, value]) => entriesOf(value, [...path, key]))];
}
