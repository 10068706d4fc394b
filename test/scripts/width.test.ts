// The check of width in test/ and scripts/: it covers comments and test titles, but not test data.
import { expect, it } from 'vitest';
import { checkProse } from '../../scripts/check/width.ts';

const PROSE = [
  '// TEXT',
  '  run(); // TEXT',
  '  /** TEXT */',
  '   * TEXT',
  '# TEXT',
  "  it('TEXT', () => {",
  'test.each([1, 2])(`TEXT`, () => {',
];

it.each(PROSE)('%j may have 120 columns, but not 121', (form) => {
  const line = (columns: number) => form.replace('TEXT', 'TEXT'.padEnd(columns - form.length + 4, 'x'));
  expect(checkProse('a.ts', `${line(120)}\n${line(121)}\n`)).toEqual([
    { file: 'a.ts', line: 2, text: 'a line of 121 columns; the limit is 120' },
  ]);
});

it('code and test data are not checked', () => {
  expect(checkProse('a.ts', `const url = 'tcp://${'x'.repeat(120)}';`)).toEqual([]);
});
