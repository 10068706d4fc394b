// The editors' JSON Schema and `check` agree on every key: at and beyond its limits, and in each spelling.
import { Ajv, type ValidateFunction } from 'ajv';
import { expect, test } from 'vitest';
import { type ConfigSchema, configSchema } from '../../../../scripts/docs/editors.ts';
import { toNode } from '../../../../src/gateway/config/documents.ts';
import { adaptNanomq } from '../../../../src/gateway/config/nanomq/nanomq.ts';
import type { Key } from '../../../../src/gateway/config/schema/key.ts';
import { ROOT } from '../../../../src/gateway/config/schema/schema.ts';
import { Sink } from '../../../../src/gateway/config/sink.ts';
import { type BlockNode, type Node, nodeAt } from '../../../../src/gateway/config/text/node.ts';
import type { TreeValue } from '../../../../src/gateway/config/tree.ts';

const ENTRY = '[]';
const SIZES = { '': 1, B: 1, k: 2 ** 10, ' KB': 2 ** 10, MiB: 2 ** 20, mb: 2 ** 20, GB: 2 ** 30, TB: 2 ** 40 };
const DURATIONS = { '': 1000, ms: 1, s: 1000, ' m': 60_000, h: 3_600_000, d: 86_400_000, S: 1000, min: 60_000 };
const ODD = [true, false, 'on', 'OFF', 'Yes', 'y', '', 'many', '*', '10%', '101%', '5/s', '5/d', '10s', '1MB', 1.5];

function* leaves(
  key: Key<unknown>,
  schema: ConfigSchema,
  path: string[],
): Generator<[string[], Key<unknown>, ConfigSchema]> {
  const { inside } = key;
  const { description: _, default: __, ...shape } = schema;
  if (inside === null) yield [path, key, shape];
  else if (inside.kind === 'named') yield* leaves(inside.item, schema.additionalProperties || {}, [...path, 'x']);
  else if (inside.kind === 'list')
    yield* leaves(inside.item, (schema.anyOf?.[0] ?? schema).items ?? {}, [...path, ENTRY]);
  else
    for (const [name, inner] of Object.entries(inside.fields))
      yield* leaves(inner, schema.properties?.[name] ?? {}, [...path, name]);
}

function valuesFor(
  { doc: { type, min = 0, max = 1e6, example, default: fallback } }: Key<unknown>,
  name: string,
): TreeValue[] {
  if (type === 'text' && name.endsWith('mode')) return ['0660', '660', 660, 777, 778, 680, '0680', '66', 'rw', -1];
  // What a free text must contain is left to `check`.
  if (/text$|texts$|template/.test(type)) return [example ?? fallback ?? ''].filter(Boolean);
  const around = (limit: number): number[] => [-1, 0, 1].map((step) => Math.floor(limit) + step);
  const numbers = [min, max, min / 1000, max / 1000, 3, 20, 100, 1024, 65_535, 2 ** 20].flatMap(around);
  const units = type === 'size' ? SIZES : type.endsWith('duration') ? DURATIONS : {};
  const amounts = Object.entries<number>(units).flatMap(([unit, worth]) =>
    [min / worth, max / worth, max / worth / 3].flatMap(around).map((amount) => `${amount}${unit}`),
  );
  const words = type
    .replaceAll('"', '')
    .split(/ \| | or /)
    .flatMap((word) => [word, word.toUpperCase(), `${word}x`]);
  return [...new Set([...numbers, ...numbers.map(String), ...amounts, ...words, ...ODD])];
}

function checkAccepts(key: Key<unknown>, path: readonly string[], value: TreeValue): boolean {
  const sink = new Sink();
  const tree = path.reduceRight<TreeValue>((inner, name) => (name === ENTRY ? [inner] : { [name]: inner }), value);
  let node: Node | undefined = adaptNanomq(toNode(tree, '', 0, sink) as BlockNode, new Sink());
  for (const name of path) node = node?.kind === 'list' ? node.items[0] : node && nodeAt(node, [name]);
  if (node !== undefined) key.read(node, '', sink);
  return sink.problems.length === 0;
}

test('the schema marks a value if and only if check refuses it', () => {
  const ajv = new Ajv({ allowUnionTypes: true });
  const compiled = new Map<string, ValidateFunction>();
  const all = [...leaves(ROOT, configSchema(), [])];
  const differences = all.flatMap(([path, key, schema]) => {
    const validate = compiled.get(JSON.stringify(schema)) ?? ajv.compile(schema);
    compiled.set(JSON.stringify(schema), validate);
    const values = valuesFor(key, path.join('.')).filter((value) => validate(value) !== checkAccepts(key, path, value));
    return values.length === 0 ? [] : `${path.join('.')}: ${JSON.stringify(values)}`;
  });
  expect(all.length).toBeGreaterThan(1000);
  expect(differences).toEqual([]);
});
