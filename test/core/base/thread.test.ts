import { once } from 'node:events';
import { expect, test } from 'vitest';
import { spawnThread } from '../../../src/core/base/system/thread.ts';

test('a thread that is terminated inside SQLite ends, and the process lives on', async () => {
  const worker = spawnThread('busy', new URL('./busy-thread.ts', import.meta.url), {});
  expect(await once(worker, 'message')).toEqual([[[200_000]]]);
  await worker.terminate();
  expect(worker.threadId).toBe(-1);
});
