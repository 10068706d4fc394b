// Runs for every test file. A hook in an imported helper would run only for the first file of a shared process.
import { rmSync } from 'node:fs';
import { afterAll, vi } from 'vitest';
import { FILE_FOLDERS } from './folders.ts';

afterAll(() => {
  vi.restoreAllMocks();
  for (const folder of FILE_FOLDERS.splice(0)) rmSync(folder, { recursive: true, force: true });
});
