import { expect, it } from 'vitest';
import { Unwritten } from '../../../src/features/recording/unwritten.ts';

it.each([
  [[4], [2, 3, 4]],
  [
    [4, 5, 6],
    [4, 5, 6],
  ],
])('a write that fails while %j arrive leaves the newest rows within the bound', async (meanwhile, left) => {
  const unwritten = new Unwritten<number>(3);
  for (const row of [1, 2, 3]) unwritten.push(row);
  await unwritten.flush(async () => {
    for (const row of meanwhile) unwritten.push(row);
    throw new Error('disk full');
  });
  expect(unwritten.rows).toEqual(left);
});
