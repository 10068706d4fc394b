// What a run of tests takes, builds and installs, and the report of `make coverage`.
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { usesBuild } from '../fresh-build.ts';
import { tempFolder } from '../harness/folders.ts';
import { testFiles } from '../suites.ts';

const ROOT = path.join(import.meta.dirname, '../..');

test.each([
  ['e2e/command', true],
  ['e2e/docs-site', true],
  ['e2e/package', true],
  ['features/sites/trials', true],
  ['docs/tours', true],
  ['core/bridge/nng/rules', false],
  ['e2e/nng-types', false],
])('test/%s.test.ts uses the build: %s', (name, uses) => {
  expect(usesBuild([path.join(ROOT, `test/${name}.test.ts`)], path.join(ROOT, 'test'))).toBe(uses);
});

const planned = (...words: string[]): string =>
  execFileSync('make', ['--dry-run', ...words], {
    cwd: ROOT,
    env: { PATH: process.env.PATH },
    stdio: 'pipe',
    encoding: 'utf8',
  });

test.each(['', 'one.test.ts'])('make test TESTS=%s installs no peer', (tests) => {
  expect(planned('test', `TESTS=${tests}`)).not.toMatch(/setup\.sh peers|scripts\/build\.ts/);
});

test('the two runs of CI take each of its suites once', () => {
  expect(planned('test', 'test-rest').match(/(?<=TEST_SUITES=')[^']*/g)).toEqual(['quick', 'medium gates']);
});

test('a file that no list names runs in CI, and a name without a file is refused', () => {
  const root = tempFolder({});
  mkdirSync(`${root}/test`);
  for (const [name, call] of Object.entries({ a: 'each', b: 'skipIf', c: 'each', d: 'each' }))
    writeFileSync(`${root}/test/${name}.test.ts`, `test.${call}(missing)`);
  const sorted = testFiles(root, { gates: ['test/c*.ts'], long: ['test/{c,d}.test.ts'] });
  expect(sorted.map(({ suite }) => suite)).toEqual(['quick', 'medium', 'gates', 'long']);
  expect(() => testFiles(root, { gates: ['test/{a,moved}.test.ts'] })).toThrow('test/moved.test.ts');
});

test('the coverage report begins with the file that has the most lines left', () => {
  const lines = (covered: number, total: number) => ({ lines: { covered, total, pct: (100 * covered) / total } });
  const summary = { total: lines(60, 115), 'a.ts': lines(0, 5), 'b.ts': lines(50, 100), 'c.ts': lines(10, 10) };
  const cwd = tempFolder({ 'summary.json': JSON.stringify(summary) });
  const script = path.join(ROOT, 'scripts/test/least-tested.mjs');
  const report = execFileSync(process.execPath, [script, 'summary.json'], { cwd, encoding: 'utf8' });
  expect(report.match(/\d+ +\d+ % +\S+/g)?.map((row) => row.split(/ +/).join(' '))).toEqual([
    '50 50 % b.ts',
    '5 0 % a.ts',
  ]);
});
