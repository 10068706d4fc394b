// The parser for long integers and many shapes agrees with JSON.parse on everything else, valid or not.
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { parseJson, writeJson } from '../../../src/core/base/text/json.ts';
import { hasManyShapes, readJson } from '../../../src/core/base/text/json-reader.ts';

const PIECES = [
  ...'[]{},:"\\ \t\n\r\0\ufeff\u00a0\ud800-+.eE01',
  ...['', 'true', 'null', 'fals', '"a"', '"a":', '"__proto__":', '"\\\\"', '"\\""', '\\u12', '-0', '1e999'],
];
const piece = fc.constantFrom(...PIECES);
const valid = fc
  .tuple(fc.jsonValue({ stringUnit: fc.oneof(piece, fc.string({ unit: 'binary', maxLength: 1 })) }), fc.nat(2))
  .map(([value, indent]) => JSON.stringify(value, null, indent));
const edited = fc.tuple(valid, fc.nat(), fc.nat(2), piece).map(([text, place, cut, inserted]) => {
  const at = place % (text.length + 1);
  return text.slice(0, at) + inserted + text.slice(at + cut);
});

function outcome(parse: () => unknown) {
  try {
    const value = parse();
    return { value, inOrder: JSON.stringify(value) };
  } catch (error) {
    return error instanceof SyntaxError ? 'invalid' : error;
  }
}

function agrees(text: string): void {
  expect(outcome(() => readJson(text, false))).toEqual(outcome(() => JSON.parse(text)));
}

test('valid, edited and jumbled documents are read as JSON.parse reads them', () => {
  fc.assert(fc.property(fc.oneof(valid, edited, fc.string({ unit: piece })), agrees), { numRuns: 3000 });
});

test.each(['{"b":1,"2":2,"a":3,"b":[4]}', '[1,]', '{"a":1,}', '[1}', '{"a":1]', '1,2', '01', '-0', '"a', ''])(
  'so is %j',
  agrees,
);

test('a member named __proto__ is data', () => {
  const value = parseJson('{"__proto__":{"id":18014398509481985}}');
  expect(Object.getPrototypeOf(value)).toBe(Object.prototype);
  expect(writeJson(value)).toBe('{"__proto__":{"id":18014398509481985}}');
});

test.each([
  ['9007199254740991', 2 ** 53 - 1],
  ['9007199254740992', 2n ** 53n],
  ['-9007199254740991', 1 - 2 ** 53],
  ['-9007199254740992', -(2n ** 53n)],
  ['18446744073709551615', 2n ** 64n - 1n],
  ['18446744073709551616', 2 ** 64],
  ['-9223372036854775808', -(2n ** 63n)],
  ['-9223372036854775809', -(2 ** 63)],
  ['9007199254740992.0', 2 ** 53],
  ['10000000000000000.5', 1e16],
  ['10000000000000000e1', 1e17],
  ['10000000000000000E1', 1e17],
  ['100000000000000000000', 1e20],
  ['"9007199254740993"', '9007199254740993'],
])('%s is a bigint only if it is an integer between 53 and 64 bits', (text, wanted) => {
  expect(parseJson(text)).toBe(wanted);
  expect(readJson(text, false)).toBe(JSON.parse(text));
});

test.each(['09007199254740993', '9007199254740993.', '9007199254740993e'])('%s is no JSON', (text) => {
  expect(parseJson(text)).toBeUndefined();
});

test('a long integer is found at any position, also behind other digits', () => {
  for (let indent = 0; indent < 34; indent++)
    for (let digits = 1; digits < 34; digits++) {
      const text = `${' '.repeat(indent)}[0.${'1'.repeat(digits)},9007199254740993]`;
      expect(parseJson(text)).toContain(9007199254740993n);
    }
});

test('deep nesting does not exhaust the stack', () => {
  expect(Array.isArray(readJson('['.repeat(100_000) + ']'.repeat(100_000), true))).toBe(true);
});

test.each([
  ['samples with the same names', (n: number) => ({ at: { time: n }, text: `{"${n}":` }), false],
  ['new names', (n: number) => ({ [`tag${n}`]: 1 }), true],
  ['a few names in new orders', (n: number) => ({ [`a${n % 64}`]: {}, [`b${n >> 6}`]: 1 }), true],
])('whether %s make many shapes', (_, item, wanted) => {
  expect(hasManyShapes(JSON.stringify(Array.from({ length: 3000 }, (_, n) => item(n))))).toBe(wanted);
});

test('one wide object is left to JSON.parse', () => {
  const tags = Object.fromEntries(Array.from({ length: 3000 }, (_, n) => [`tag${n}`, { value: n }]));
  expect(hasManyShapes(JSON.stringify(tags))).toBe(false);
});
