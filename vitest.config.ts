import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { configDefaults, defineConfig } from 'vitest/config';
import { filesToRunAlone } from './test/alone.ts';
import { LONG } from './test/long.ts';

const SEEDED = fileURLToPath(new URL('test/harness/seeded.ts', import.meta.url));
const ALONE = filesToRunAlone(fileURLToPath(new URL('.', import.meta.url)));
const NOT_QUICK = [...configDefaults.exclude, ...LONG];

export default defineConfig({
  resolve: { alias: [{ find: /^fast-check$/, replacement: SEEDED }] },
  test: {
    // Each file has its own ports and folders. Most wait for peers and disks, so a core serves more than one.
    maxWorkers: availableParallelism() + 2,
    // These limits only end a test that hangs: no test that works may reach them on a busy machine.
    testTimeout: 90_000,
    hookTimeout: 90_000,
    expect: { poll: { timeout: 30_000 } },
    globalSetup: ['test/fresh-build.ts'],
    // The console runs in a browser, where no coverage is measured.
    coverage: { reporter: ['json-summary', 'html'], exclude: ['src/console/web/**'], reportOnFailure: true },
    setupFiles: ['test/harness/after-file.ts'],
    projects: [
      { extends: true, test: { name: 'long', include: [...LONG] } },
      { extends: true, test: { name: 'alone', include: ALONE, exclude: NOT_QUICK } },
      {
        extends: true,
        test: {
          name: 'quick',
          include: ['test/**/*.test.ts'],
          exclude: [...NOT_QUICK, ...ALONE],
          // `make test-all` isolates every file, so that none comes to depend on another.
          isolate: process.env.SHARE_PROCESSES !== '1',
        },
      },
    ],
  },
});
