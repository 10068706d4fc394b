// The patterns of remote_changes.locked. Pure.
import { memberKey } from './reload.ts';
import type { Key } from './schema/key.ts';
import { ROOT } from './schema/schema.ts';
import { parsePath } from './text/hocon.ts';

/** The names in a pattern; `*` stands for any. */
export function lockPath(pattern: string): readonly string[] {
  return parsePath(pattern) ?? pattern.split('.');
}

/** Whether a pattern can match a key. A list is locked only as a whole. */
export function locksAnything(pattern: string): boolean {
  return matches(ROOT, lockPath(pattern));
}

function matches(key: Key<unknown>, [name, ...rest]: readonly string[]): boolean {
  if (name === undefined) return true;
  if (key.doc.type === 'map of texts') return rest.length === 0;
  const block = key.inside?.kind === 'named' && key.inside.group ? key.inside.item.inside : key.inside;
  const names = name === '*' && block?.kind === 'fields' ? [name, ...Object.keys(block.fields)] : [name];
  return names.some((one) => {
    const inner = memberKey(key, one);
    // NanoMQ's `plugin` is ignored, and one letter away from `plugins`.
    return inner !== undefined && !inner.doc.ignored && matches(inner, rest);
  });
}
