// Fields of a CSV export: numbers stay numbers, and formulas stay text.
import { expect, it } from 'vitest';
import { csvField } from '../../../src/core/base/text/csv.ts';

it.each(['-18.5', '+3', '-.5', '-1e-7', '-9223372036854775808', 'a-b', -18.5])('%j is written as it is', (value) => {
  expect(csvField(value)).toBe(String(value));
});

it.each(['=1+1', '-1+1', '-1e', '+A1', '@SUM(A1)', '-', '\t1', ' =1', '-Infinity'])('%j becomes text', (value) => {
  expect(csvField(value)).toBe(`'${value}`);
});

it('a formula on a further line does not pass as a number', () => {
  expect(csvField('-1\n=1')).toBe(`"'-1\n=1"`);
});

it.each([
  ['x;=1+1;', `"x;'=1+1;"`],
  ['x; =A1', `"x;' =A1"`],
  [{ a: ';=1' }, `"{""a"":"";'=1""}"`],
  ['x\t=1', '"x\t=1"'],
  ['21;-18,5;+3;-;-1e-7', '"21;-18,5;+3;-;-1e-7"'],
])('%j is quoted, and has no formula after a semicolon', (value, field) => {
  expect(csvField(value)).toBe(field);
});

it.each(['{"raw":"21.5;-3.2"}', '21.5;-3.2 C', '"a";"-3.2"', 'dev1;--;5', 'a;-inf;3', '2027-01-03;+01:00', 'a;@b;c=1'])(
  '%j is only quoted',
  (value) => {
    expect(csvField(value)).toBe(`"${value.replaceAll('"', '""')}"`);
  },
);
