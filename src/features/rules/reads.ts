// Which parts of a message an expression reads. From that, compiler.ts decides how `where`, `changed` and the fields of
// `to` work together. Pure.
import { isDeepStrictEqual } from 'node:util';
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
 * If `where` leaves `changed` only one possible value, as in an alarm that has the same test in both: the terms between
 * && of `where` that have no part in that. null if `changed` can vary among the messages that pass.
 */
export function conditionApartFrom(where: string, changed: string): string | null {
  const terms = termsOf(treeOf(where));
  const fixing = new Set<SyntaxNode>();
  const isFixed = (node: unknown): boolean => {
    if (pathsBelow(node).length === 0) return true;
    if (!isNode(node)) return Array.isArray(node) && node.every(isFixed);
    const term = terms.find((one) => fixedBy(one).some((fixed) => isDeepStrictEqual(shapeOf(fixed), shapeOf(node))));
    if (term !== undefined) fixing.add(term);
    return term !== undefined || (pathOf(node) === null && isFixed(node.args));
  };
  if (!isFixed(treeOf(changed)) || fixing.size === 0) return null;
  const apart = terms.filter((term) => !fixing.has(term));
  return apart.map((term) => `(${serialize(term as ASTNode)})`).join(' && ') || 'true';
}

/** The expressions whose value is known if this term is true: itself, and what it equates with a constant. */
function fixedBy(term: SyntaxNode): SyntaxNode[] {
  const sides = term.op === '==' ? (term.args as SyntaxNode[]) : [];
  return [term, ...sides.filter((_, i) => pathsBelow(sides[1 - i]).length === 0)];
}

/** A syntax tree without its positions, and with one spelling for each field. */
function shapeOf(node: unknown): unknown {
  if (Array.isArray(node)) return node.map(shapeOf);
  if (!isNode(node)) return typeof node === 'bigint' ? Number(node) : node;
  return pathOf(node) ?? { op: node.op, args: shapeOf(node.args) };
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
