// Unresolved HOCON values, and how repeated assignments to a key are merged. Made by hocon.ts, consumed by resolve.ts.
// A block maps each key to all assigned values that may still matter.

import type { Position } from '../problem.ts';
import type { Assembly } from './assembly.ts';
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
export function put(block: RawBlock, path: readonly string[], value: Raw, at: Position, assembly: Assembly): void {
  let inner = block;
  for (const name of path.slice(0, -1)) {
    const last = inner.fields.get(name)?.entries.at(-1);
    const next: RawBlock = last?.kind === 'block' ? last : { kind: 'block', fields: new Map(), at };
    if (next !== last) {
      assembly.count(at);
      assembly.countBlock(at);
      assign(inner, name, next, at, assembly);
    }
    inner = next;
  }
  const name = path[path.length - 1];
  assign(inner, name, value, at, assembly);
  // A += that has not joined a list remains as a concatenation, a reference and a list.
  if (value.kind === 'concat' && value.added && inner.fields.get(name)?.entries.at(-1) === value) assembly.count(at, 3);
}

/** Assigns the keys of `over` in `block`, as if they stood at its end. */
export function layOver(block: RawBlock, over: RawBlock, assembly: Assembly): void {
  for (const [name, { entries, at }] of over.fields) {
    const isReset = entries[1]?.kind === 'block' && definite(entries[0]);
    const from = isReset && !assembly.hides(entries[0].at) && block.fields.has(name) ? 1 : 0;
    for (const entry of entries.slice(from)) assign(block, name, entry, at, assembly);
  }
}

function assign(block: RawBlock, name: string, value: Raw, at: Position, assembly: Assembly): void {
  const field = block.fields.get(name);
  if (field === undefined) {
    block.fields.set(name, { entries: [value], at });
    return;
  }
  const last = field.entries[field.entries.length - 1];
  // Flatten runs of += into one list instead of a chain: the items do not refer to earlier values.
  if (value.kind === 'concat' && value.added?.items.every(settled)) {
    const list = last.kind === 'concat' ? last.added : last;
    if (list?.kind === 'list') {
      for (const item of value.added.items) list.items.push(item);
      return;
    }
  }
  if (value.kind === 'block' && last.kind === 'block') {
    layOver(last, value, assembly);
    return;
  }
  if (definite(value)) {
    field.entries.length = 0;
    // lost-rules.ts looks for a null before a list.
    if (value.kind === 'list' && last.kind === 'scalar') field.entries.push(last);
    field.at = at;
  }
  // A value before a block stays, since it also hides the blocks over which this one may yet be laid.
  field.entries.push(value);
}
