import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { configDefaults, defineConfig } from 'vitest/config';
import { filesByProcess } from './test/alone.ts';
import { fastSources } from './test/fast-sources.ts';
import { GATES, LONG, RELEASE } from './test/long.ts';

const SEEDED = fileURLToPath(new URL('test/harness/seeded.ts', import.meta.url));
const { alone: ALONE, sharing: SHARING } = filesByProcess(fileURLToPath(new URL('.', import.meta.url)));
const NOT_QUICK = [...configDefaults.exclude, ...LONG, ...RELEASE];
/** Most code runs only briefly here. Collecting and optimising less eagerly saves a fifth of the processor time. */
const execArgv = [
  '--min-semi-space-size=16',
  '--single-threaded-gc',
  ...(process.version.startsWith('v20.') ? ['--interrupt-budget=1500000'] : []),
];
/** `make test-full` isolates every file, so that none comes to depend on another. */
const isolate = process.env.ALL_ROUNDS === '1';
const long = process.env.ONLY_GATES === '1' ? GATES : LONG;

// With this variable, every start of Node.js parses all root certificates, which takes twice as long as the rest of
// the start. Only the installations reach a server outside this machine.
const { NODE_EXTRA_CA_CERTS = '' } = process.env;
delete process.env.NODE_EXTRA_CA_CERTS;

export default defineConfig({
  plugins: [fastSources()],
  resolve: { alias: [{ find: /^fast-check$/, replacement: SEEDED }] },
  test: {
    // Each file has its own ports and folders. Most wait for peers and disks, so a core serves more than one.
    maxWorkers: availableParallelism() + 4,
    // These limits only end a test that hangs: no test that works may reach them on a busy machine.
    testTimeout: 180_000,
    hookTimeout: 180_000,
    expect: { poll: { timeout: 30_000 } },
    globalSetup: ['test/fresh-build.ts', 'test/fast-sources.ts'],
    // The console runs in a browser, where no coverage is measured.
    coverage: { reporter: ['json-summary', 'html'], exclude: ['src/console/web/**'], reportOnFailure: true },
    setupFiles: ['test/harness/after-file.ts'],
    // They start in the order of their names, so the short files of `quick` fill the time until the last long one ends.
    projects: [
      { name: 'alone', include: ALONE, exclude: NOT_QUICK },
      { name: 'long', include: [...long], exclude: ALONE, execArgv },
      { name: 'long-alone', include: [...long], exclude: SHARING },
      { name: 'quick', include: ['test/**/*.test.ts'], exclude: [...NOT_QUICK, ...ALONE], execArgv, isolate },
      { name: 'release', include: [...RELEASE], env: { NODE_EXTRA_CA_CERTS } },
    ].map((test) => ({ extends: true, test })),
  },
});
