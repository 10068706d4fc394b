// A search tries only a few of the past bugs, so a row that no longer fits the sources could go unnoticed for long.
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { MENDS, placesOf } from './mends.ts';

test('each fix that the search undoes is in the sources exactly once', () => {
  const sources = join(import.meta.dirname, '../../../src');
  expect(MENDS.filter((mend) => placesOf(mend, sources).length !== 1).map(({ fault }) => fault)).toEqual([]);
});
