// Runs for every test file. A hook in an imported helper would run only for the first file of a shared process.
import { afterAll, afterEach, vi } from 'vitest';
import { removeTempFolders } from './folders.ts';
import { takeOpenWaits } from './wait.ts';

afterEach(({ task }) => {
  for (const { name, message, stack } of takeOpenWaits().slice(-3))
    if (task.result?.state === 'fail') task.result.errors?.push({ name, message, stack });
});

afterAll(() => {
  vi.restoreAllMocks();
  removeTempFolders();
});
