// The bound on JSON that bridges parse lies above series of samples and below documents made to be slow.
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { hasMoreValues, isTooCostly } from '../../../src/core/base/text/json.ts';

const list = (count: number, item: string): string => `[${Array(count).fill(item).join()}]`;

test.each([
  ['25,000 numbers', list(25_000, '1'), false],
  ['a million numbers', list(1_000_000, '-12'), false],
  ['200,000 numbers of full precision', list(200_000, '0.12345678901234567'), false],
  ['25,000 samples of three axes', list(25_000, '{"t":1766692212000,"x":0.1,"y":0.2,"z":9.8}'), false],
  ['a long text full of brackets', JSON.stringify({ payload: '\\"[{:,'.repeat(300_000) }), false],
  ['250,000 empty objects', list(250_000, '{}'), true],
  ['250,000 nested lists', '['.repeat(250_000), true],
  ['100,000 integers beyond 2^53', list(100_000, '18014398509481985'), true],
])('whether JSON with %s is too costly', (_, text, wanted) => {
  expect(isTooCostly(Buffer.from(text))).toBe(wanted);
});

test('a bridge takes 25,000 samples with the same names, but not as many different names', () => {
  const samples = Array.from({ length: 25_000 }, (_, n) => ({ time: n, value: n / 7 }));
  expect(isTooCostly(Buffer.from(JSON.stringify(samples)))).toBe(false);
  const wide = Object.fromEntries(samples.map(({ time }) => [`tag${time}`, 1]));
  expect(isTooCostly(Buffer.from(JSON.stringify(wide)))).toBe(true);
});

function valuesIn(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  const perItem = Array.isArray(value) ? 1 : 2;
  return Object.values(value).reduce((sum, item) => sum + perItem + valuesIn(item), 0) || 1;
}

test('values are counted exactly, whatever the strings and the bytes around the document hold', () => {
  const values = fc.jsonValue({ stringUnit: fc.constantFrom(...'[{,:"\\aé') });
  const property = fc.property(values, fc.constantFrom('', ' \r\n\t'), (value, indent) => {
    const bytes = Uint8Array.from(Buffer.from(`........${indent}${JSON.stringify(value)},`)).subarray(8, -1);
    const count = valuesIn(value);
    expect(hasMoreValues(bytes, count)).toBe(false);
    if (count > 0) expect(hasMoreValues(bytes, count - 1)).toBe(true);
  });
  fc.assert(property, { numRuns: 2000 });
});
