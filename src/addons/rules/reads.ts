// Which parts of a message an expression reads. From that, compiler.ts decides how `where`, `changed` and the fields of
// `to` work together. Pure.
import { type ASTNode, Environment, serialize } from '@marcbachmann/cel-js';
import { isNode, type SyntaxNode } from './loop-cost.ts';

/** A variable and the keys below it, as far as they are written out. */
export type FieldPath = readonly string[];

/** The variables that can differ between the messages of one topic, or between the values of one item. */
const VARIABLES: ReadonlySet<unknown> = new Set([
  ...['payload', 'rawPayload', 'item', 'properties'],
  ...['clientId', 'username', 'qos', 'retain', 'now'],
]);

/** Whether `path` is one of `paths`, lies within one, or contains one. */
export function overlaps(path: FieldPath, paths: readonly FieldPath[]): boolean {
  return paths.some((other) => other.every((key, i) => i >= path.length || key === path[i]));
}

/**
 * The part of a condition that selects messages without looking at these paths: its terms between && that read none of
 * them. null if no term reads any.
 */
export function conditionApartFrom(condition: string, paths: readonly FieldPath[]): string | null {
  const terms = termsOf(treeOf(condition));
  const apart = terms.filter((term) => !pathsBelow(term).some((path) => overlaps(path, paths)));
  if (apart.length === terms.length) return null;
  return apart.map((term) => `(${serialize(term as ASTNode)})`).join(' && ') || 'true';
}

function treeOf(source: string): SyntaxNode {
  return new Environment({ enableOptionalTypes: true }).parse(source).ast;
}

function termsOf(node: SyntaxNode): SyntaxNode[] {
  return node.op === '&&' ? (node.args as SyntaxNode[]).flatMap(termsOf) : [node];
}

/** What a syntax tree reads. */
export function pathsBelow(node: unknown): FieldPath[] {
  if (Array.isArray(node)) return node.flatMap(pathsBelow);
  if (!isNode(node)) return [];
  const path = pathOf(node);
  return path === null ? pathsBelow(node.args) : [path];
}

function pathOf({ op, args }: SyntaxNode): FieldPath | null {
  if (op === 'id') return VARIABLES.has(args) ? [args === 'rawPayload' ? 'payload' : String(args)] : null;
  if (!['.', '.?', '[]', '[?]'].includes(op)) return null;
  const [object, key] = args as [SyntaxNode, SyntaxNode | string];
  const name = typeof key === 'string' ? key : key.op === 'value' ? String(key.args) : null;
  const path = name === null ? null : pathOf(object);
  return path && [...path, String(name)];
}
