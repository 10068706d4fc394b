// The mutants of a source file: small changes inside its functions, each of which a test should notice. Constants
// outside functions are left alone, since loading a file does not show which tests depend on them.
import { createHash } from 'node:crypto';
import { parseAst } from 'rolldown/parseAst';
import { isNode, type Node } from '../check/modules.ts';

export interface Mutant {
  /** file:line:column:kind */
  readonly id: string;
  readonly file: string;
  readonly line: number;
  /** The range of the expression that is replaced. */
  readonly start: number;
  readonly end: number;
  readonly replacement: string;
  /** What changes, for the report. */
  readonly about: string;
}

interface Change {
  readonly kind: string;
  readonly node: Node;
  readonly replacement: string;
  readonly about: string;
  /** Where it is shown, if not at the start of the node. */
  readonly at?: number;
}

const SWAPS: Readonly<Record<string, string>> = {
  '===': '!==',
  '!==': '===',
  '<': '<=',
  '<=': '<',
  '>': '>=',
  '>=': '>',
  '+': '-',
  '-': '+',
  '*': '/',
  '/': '*',
  '&&': '||',
  '||': '&&',
};
const TYPE_KEYS: readonly string[] = ['typeAnnotation', 'returnType', 'typeArguments', 'typeParameters'];

export function mutantsOf(file: string, source: string): Mutant[] {
  const mutants: Mutant[] = [];
  const visit = (value: unknown, isInFunction: boolean): void => {
    if (Array.isArray(value)) for (const item of value) visit(item, isInFunction);
    if (!isNode(value) || /^TS(?:Interface|TypeAlias)/.test(value.type)) return;
    for (const { kind, node, at = node.start, ...change } of isInFunction ? changesOf(value, source) : []) {
      const lines = source.slice(0, at).split('\n');
      const id = `${file}:${lines.length}:${lines[lines.length - 1].length + 1}:${kind}`;
      mutants.push({ id, file, line: lines.length, start: node.start, end: node.end, ...change });
    }
    for (const key in value)
      if (!TYPE_KEYS.includes(key)) visit(value[key], isInFunction || value.type.includes('Function'));
  };
  visit(parseAst(source, { lang: 'ts' }).body, false);
  // Nested conditions can begin at the same place.
  return [...new Map(mutants.map((mutant) => [mutant.id, mutant])).values()];
}

function changesOf(node: Node, source: string): Change[] {
  const text = (part: Node): string => source.slice(part.start, part.end);
  const { type, operator, left, right, test, argument, expression, value } = node;
  if (/^(?:Binary|Logical)Expression$/.test(type) && isNode(left) && isNode(right)) {
    const other = SWAPS[String(operator)];
    if (other === undefined || (operator === '+' && [left, right].some((side) => /^['"`]/.test(text(side))))) return [];
    const [replacement, at] = [`(${text(left)}) ${other} (${text(right)})`, source.indexOf(`${operator}`, left.end)];
    return [{ kind: 'swap', node, replacement, at, about: `${operator} becomes ${other}` }];
  }
  if ((type === 'IfStatement' || type === 'ConditionalExpression') && isNode(test))
    return ['true', 'false'].map((kind) => ({
      kind,
      node: test,
      replacement: kind,
      about: `the condition is ${kind}`,
    }));
  if (type === 'UnaryExpression' && operator === '!' && isNode(argument))
    return [{ kind: 'negate', node, replacement: `!${text(node)}`, about: 'the ! is left out' }];
  if (type === 'Literal' && typeof value === 'boolean')
    return [{ kind: 'negate', node, replacement: String(!value), about: `${value} becomes ${!value}` }];
  if (type === 'ExpressionStatement' && isNode(expression) && !text(expression).startsWith('super('))
    return [{ kind: 'remove', node: expression, replacement: 'undefined', about: 'the statement is left out' }];
  return [];
}

/** At most one mutant of each line. A larger count adds to what a smaller one has drawn. */
export function draw(mutants: readonly Mutant[], seed: string, count: number): Mutant[] {
  const lots = mutants.map((mutant) => ({
    mutant,
    lot: createHash('sha1')
      .update(seed + mutant.id)
      .digest('hex'),
  }));
  const byLine = new Map<string, Mutant>();
  for (const { mutant } of lots.sort((a, b) => (a.lot < b.lot ? -1 : 1)))
    if (!byLine.has(`${mutant.file}:${mutant.line}`)) byLine.set(`${mutant.file}:${mutant.line}`, mutant);
  return [...byLine.values()].slice(0, count);
}

/** Neither a mutant nor a probe keeps the types right, and the build would stop at them. */
function unchecked(source: string): string {
  return source.replace(/^(?:#!.*\n)?/, '$&// @ts-nocheck\n');
}

export function mutated(source: string, { start, end, replacement }: Mutant): string {
  return unchecked(`${source.slice(0, start)}(${replacement})${source.slice(end)}`);
}

/**
 * The source with a probe in the place of each mutant. A probe appends `[id, test file, time]` to `log`, once for each
 * test file. It needs no import and no option of Node.js, so it also works in threads, bundles and child processes.
 */
export function probed(source: string, mutants: readonly Mutant[], log: string): string {
  const insertions = mutants.flatMap(({ id, start, end }) => [
    { at: start, text: `(__reach(${JSON.stringify(id)}), `, inner: -end },
    { at: end, text: ')', inner: Number.NEGATIVE_INFINITY },
  ]);
  let text = source;
  for (const one of insertions.sort((a, b) => b.at - a.at || b.inner - a.inner))
    text = text.slice(0, one.at) + one.text + text.slice(one.at);
  return `${unchecked(text)}
function __reach(id) {
  const test = (globalThis.MUTATE_TEST ??= globalThis.process?.env.MUTATE_TEST ?? '');
  if (__reach[id] === test) return;
  __reach[id] = test;
  try {
    process.getBuiltinModule('node:fs').appendFileSync(${JSON.stringify(log)}, JSON.stringify([id, test, Date.now()]) + '\\n');
  } catch {}
}
`;
}
