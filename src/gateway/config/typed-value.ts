// A value that was typed for one key: after `--set` or `ctl set`, in the environment, or in the console. It is literal
// text, with two exceptions: `null` means what it does in a file, and a key which holds a list also takes one in JSON.
// Pure.
import type { Position } from './problem.ts';
import { memberKey } from './reload.ts';
import type { Key } from './schema/key.ts';
import { ROOT } from './schema/schema.ts';
import { type Node, textNode } from './text/node.ts';

export function typedNode(path: readonly string[], text: string, at: Position): Node {
  if (text === 'null') return { kind: 'scalar', value: null, text, quoted: false, at };
  const key = path.reduce<Key<unknown> | undefined>((outer, name) => outer && memberKey(outer, name), ROOT);
  const items = key?.inside?.kind === 'list' ? itemsOf(text) : null;
  return items === null ? textNode(text, at) : { kind: 'list', items: items.map((item) => textNode(item, at)), at };
}

function itemsOf(text: string): string[] | null {
  try {
    const value: unknown = JSON.parse(text);
    return Array.isArray(value) && value.every((item) => typeof item !== 'object') ? value.map(String) : null;
  } catch {
    return null;
  }
}
