import { expect, test } from 'vitest';
import { Mutex } from '../../../src/core/base/mutex.ts';

test('a mutex runs one task at a time, in order, and goes on after a failure', async () => {
  const mutex = new Mutex();
  const seen: string[] = [];
  const task = (name: string) => async (): Promise<string> => {
    seen.push(`${name} begins`);
    await new Promise(setImmediate);
    seen.push(`${name} ends`);
    if (name === 'a') throw new Error('a fails');
    return name;
  };
  const results = Promise.allSettled([mutex.run(task('a')), mutex.run(task('b'))]);
  await mutex.idle();
  expect(seen).toEqual(['a begins', 'a ends', 'b begins', 'b ends']);
  expect(await results).toMatchObject([{ reason: { message: 'a fails' } }, { value: 'b' }]);
});
