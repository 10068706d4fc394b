// Adds explicit units to the durations in a tree. A tree uses milliseconds, while a bare number in a file has its key's
// unit, often seconds; copied output must read back as the same duration. Pure.

import { formatDuration } from '../../../core/base/text/units.ts';
import { isList, isTree, type TreeValue } from '../tree.ts';
import type { Key } from './key.ts';

/**
 * @param every also convert keys whose unit is milliseconds; otherwise they stay numbers
 * @param write formats a duration
 */
export function withUnits(
  key: Key<unknown>,
  value: TreeValue,
  every = false,
  write: (ms: number) => string = formatDuration,
): TreeValue {
  const { inside, doc } = key;
  if (typeof value === 'number') {
    const isTime = doc.counts === 'Ms' && (every || doc.unit !== 'ms');
    if (!isTime) return value;
    return doc.isRetention ? write(value).replace(/m$/, 'min') : write(value);
  }
  if (inside === null) return value;
  if (isList(value))
    return inside.kind === 'list' ? value.map((one) => withUnits(inside.item, one, every, write)) : value;
  if (!isTree(value) || inside.kind === 'list') return value;
  const keyOf = (name: string): Key<unknown> | undefined => {
    if (inside.kind === 'fields') return Object.hasOwn(inside.fields, name) ? inside.fields[name] : undefined;
    // A group holds the keys of its unnamed block alongside the named blocks.
    const own = inside.item.inside?.kind === 'fields' ? inside.item.inside.fields : {};
    return inside.group && Object.hasOwn(own, name) ? own[name] : inside.item;
  };
  const entries = Object.entries(value).map(([name, member]): [string, TreeValue] => {
    const spec = keyOf(name);
    return [name, spec === undefined ? member : withUnits(spec, member, every, write)];
  });
  return Object.fromEntries(entries);
}
