// Unresolved HOCON values, and how repeated assignments to a key are merged. Made by hocon.ts, consumed by resolve.ts.
// A block maps each key to all assigned values that may still matter.

import type { Position } from '../problem.ts';
import type { Node, ScalarNode } from './node.ts';

/** A value as written, with references not yet substituted. */
export type Raw = ScalarNode | RawList | RawBlock | RawReference | RawConcat;
export interface RawList {
  readonly kind: 'list';
  readonly items: Raw[];
  readonly at: Position;
}
/** All values a key was given that may still matter, oldest first. */
export interface RawField {
  readonly entries: Raw[];
  at: Position;
}
export interface RawBlock {
  readonly kind: 'block';
  readonly fields: Map<string, RawField>;
  readonly at: Position;
}
export interface RawReference {
  readonly kind: 'reference';
  readonly path: readonly string[];
  /** As written, for the environment. */
  readonly name: string;
  readonly optional: boolean;
  /** The key path at which its file was included; searched first. */
  readonly prefix: readonly string[];
  /** Key path of the enclosing value, for messages. */
  readonly key: string;
  readonly at: Position;
}
/** Concatenated values; whitespace between them is kept as scalars with quoted = false. */
export interface RawConcat {
  readonly kind: 'concat';
  readonly parts: Raw[];
  /** Set for a += v: the list that is added, the last part. */
  readonly added?: RawList;
  readonly key: string;
  readonly at: Position;
}

/** Joins adjacent scalars into one string, keeping whitespace; null if any part is not a scalar. */
export function joinText(parts: readonly (Raw | Node)[], at: Position): ScalarNode | null {
  let text = '';
  for (const part of parts) {
    if (part.kind !== 'scalar') return null;
    text += part.text;
  }
  return { kind: 'scalar', value: text, text, quoted: true, at };
}

/** A scalar, or a list without references: it fully replaces older values. */
function definite(value: Raw): boolean {
  if (value.kind === 'list') return value.items.every(settled);
  return value.kind === 'scalar';
}

function settled(value: Raw): boolean {
  if (value.kind === 'block') {
    for (const field of value.fields.values()) if (!field.entries.every(settled)) return false;
    return true;
  }
  return definite(value);
}

/** block.path = value: blocks merge, a scalar or list overrides, a reference is left for resolve.ts. */
export function put(block: RawBlock, path: readonly string[], value: Raw, at: Position): void {
  for (let i = path.length - 1; i > 0; i--) {
    value = { kind: 'block', fields: new Map([[path[i], { entries: [value], at }]]), at };
  }
  const field = block.fields.get(path[0]);
  if (field === undefined) {
    block.fields.set(path[0], { entries: [value], at });
    return;
  }
  const last = field.entries[field.entries.length - 1];
  // Flatten runs of += into one list instead of a chain: the items do not refer to earlier values.
  if (value.kind === 'concat' && value.added?.items.every(settled)) {
    const list = last.kind === 'concat' ? last.added : last;
    if (list?.kind === 'list') {
      list.items.push(...value.added.items);
      return;
    }
  }
  if (value.kind === 'block' && last.kind === 'block') {
    for (const [key, from] of value.fields) for (const entry of from.entries) put(last, [key], entry, from.at);
    return;
  }
  if (definite(value) || (value.kind === 'block' && definite(last))) field.entries.length = 0;
  if (definite(value)) field.at = at;
  field.entries.push(value);
}
