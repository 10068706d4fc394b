// Runs for every test file. A hook in an imported helper would run only for the first file of a shared process.
import { afterAll, vi } from 'vitest';
import { removeTempFolders } from './folders.ts';

afterAll(() => {
  vi.restoreAllMocks();
  removeTempFolders();
});
