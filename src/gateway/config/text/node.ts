// The parse tree shared by all dialects: scalars, lists and blocks with source positions. Blocks are Maps, which keep
// file order and prevent any name from reaching an object's prototype.

import { cutText } from '../../../core/base/text/cut.ts';
import type { Position } from '../problem.ts';

export interface ScalarNode {
  readonly kind: 'scalar';
  readonly value: string | number | boolean | null;
  /** The value as written, without quotes. */
  readonly text: string;
  /** From quotes, the environment or `--set`; such a string may still be read as a number. */
  readonly quoted: boolean;
  readonly at: Position;
}
export interface ListNode {
  readonly kind: 'list';
  readonly items: readonly Node[];
  readonly at: Position;
}
export interface Member {
  /** Position of the key. */
  readonly at: Position;
  readonly value: Node;
  /** Put in by a preset, not written by the user. */
  readonly implied?: true;
}
export interface BlockNode {
  readonly kind: 'block';
  readonly fields: Map<string, Member>;
  readonly at: Position;
  /** It follows a null or another plain value, so it hides the blocks that it is laid over. */
  readonly replaces?: true;
}
export type Node = ScalarNode | ListNode | BlockNode;

/** Maximum nesting of blocks and lists, so that walking a tree cannot overflow the stack. */
export const MAX_DEPTH = 64;
/** Maximum nodes in a tree, counting references each time they are used. */
export const MAX_NODES = 500_000;
/** Maximum characters in a name. */
export const MAX_KEY = 1000;
/** Maximum bytes of a file and all its includes. */
export const MAX_FILE_BYTES = 16 * 1024 * 1024;

/** The one name no block may use: objects made from a tree would lose it. */
export const FORBIDDEN_KEY = '__proto__';

export function textNode(value: string, at: Position): ScalarNode {
  return { kind: 'scalar', value, text: value, quoted: true, at };
}

export function blockNode(at: Position): BlockNode {
  return { kind: 'block', fields: new Map(), at };
}

const PLAIN = /^[\p{L}\p{N}_-]+$/u;

/** `a` + `b.c` -> `a."b.c"`: key paths in messages read as they would be written. */
export function joinPath(path: string, key: string): string {
  const short = key.length > 80 ? `${cutText(key, 77)}...` : key;
  const part = PLAIN.test(short) ? short : JSON.stringify(short);
  return path === '' ? part : `${path}.${part}`;
}

export function formatPath(keys: readonly string[]): string {
  return keys.reduce(joinPath, '');
}

export function isNull(node: Node): boolean {
  return node.kind === 'scalar' && node.value === null;
}

/** The node at a path of keys; undefined if there is none. */
export function nodeAt(root: Node, path: readonly string[]): Node | undefined {
  let node: Node | undefined = root;
  for (const key of path) node = node?.kind === 'block' ? node.fields.get(key)?.value : undefined;
  return node;
}

/** null if there is no block at this path. */
export function blockAt(root: Node, ...path: readonly string[]): BlockNode | null {
  const node = nodeAt(root, path);
  return node?.kind === 'block' ? node : null;
}

/** The text of the scalar at this path; "" for anything else. */
export function textAt(root: Node, ...path: readonly string[]): string {
  const node = nodeAt(root, path);
  return node?.kind === 'scalar' ? node.text : '';
}

/** A copy of `block` with one value set. Trees may share nodes, so the blocks on its path are copied too. */
export function withNode(block: BlockNode, path: readonly string[], value: Node): BlockNode {
  const { at } = value;
  const [key, ...rest] = path;
  const fields = new Map(block.fields);
  const below = fields.get(key)?.value;
  const inner: BlockNode = below?.kind === 'block' ? below : { ...blockNode(at), ...(below && { replaces: true }) };
  fields.set(key, { at, value: rest.length === 0 ? value : withNode(inner, rest, value) });
  return { ...block, fields };
}
