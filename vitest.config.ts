import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { defineConfig } from 'vitest/config';
import { fastSources } from './test/fast-sources.ts';
import { type TestSuite, testFiles } from './test/suites.ts';

const SEEDED = fileURLToPath(new URL('test/harness/seeded.ts', import.meta.url));
/** The Makefile chooses the suites of a run. */
const SUITES = process.env.TEST_SUITES?.match(/\w+/g);
const FILES = testFiles(fileURLToPath(new URL('.', import.meta.url))).filter(
  ({ suite }) => SUITES?.includes(suite) ?? true,
);
/** Most code runs only briefly here. Collecting and optimising less eagerly saves a fifth of the processor time. */
const execArgv = [
  '--min-semi-space-size=16',
  '--single-threaded-gc',
  ...(process.version.startsWith('v20.') ? ['--interrupt-budget=1500000'] : []),
];
/** `make test-full` isolates every file, so that none comes to depend on another. */
const isolate = process.env.ALL_ROUNDS === '1';

function filesOf(suites: readonly TestSuite[], alone?: boolean): string[] {
  const chosen = FILES.filter(({ suite, isAlone }) => suites.includes(suite) && isAlone === (alone ?? isAlone));
  return chosen.map(({ name }) => name);
}

// With this variable, every start of Node.js parses all root certificates, which takes twice as long as the rest of
// the start. Only the installations reach a server outside this machine.
const { NODE_EXTRA_CA_CERTS = '' } = process.env;
delete process.env.NODE_EXTRA_CA_CERTS;

// Debian has nft, tc and the servers in a folder that is only on root's path.
process.env.PATH += ':/usr/sbin';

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
    coverage: { reporter: ['json-summary', 'html'], exclude: ['src/**/console/**'], reportOnFailure: true },
    setupFiles: ['test/harness/after-file.ts'],
    // They start in the order of their names, so the short files of `shared` fill the time until the long ones end.
    projects: [
      { name: 'alone', include: filesOf(['quick', 'medium'], true), execArgv },
      { name: 'long', include: filesOf(['gates', 'long'], false), execArgv },
      { name: 'long-alone', include: filesOf(['gates', 'long'], true), execArgv },
      { name: 'shared', include: filesOf(['quick', 'medium'], false), execArgv, isolate },
      { name: 'release', include: filesOf(['release']), env: { NODE_EXTRA_CA_CERTS } },
    ].map((test) => ({ extends: true, test })),
  },
});
