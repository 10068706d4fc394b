// What a run of single test files builds and installs, and the report of `make coverage`.
import { execFileSync } from 'node:child_process';
import path from 'node:path';
import { expect, test } from 'vitest';
import { usesBuild } from '../fresh-build.ts';
import { folder } from '../harness/config-files.ts';

const ROOT = path.join(import.meta.dirname, '../..');

test.each([
  ['e2e/command', true],
  ['e2e/docs-site', true],
  ['e2e/package', true],
  ['sites/trials', true],
  ['docs/tours', true],
  ['bridge/nng/rules', false],
  ['e2e/nng-types', false],
])('test/%s.test.ts uses the build: %s', (name, uses) => {
  expect(usesBuild([path.join(ROOT, `test/${name}.test.ts`)], path.join(ROOT, 'test'))).toBe(uses);
});

test('make installs Debian packages for the whole suite, but not for chosen files', () => {
  const planned = (tests: string): string =>
    execFileSync('make', ['--dry-run', 'test', `TESTS=${tests}`], { cwd: ROOT, encoding: 'utf8' });
  expect(planned('')).toContain('setup.sh peers');
  expect(planned('one.test.ts')).not.toMatch(/setup\.sh peers|scripts\/build\.ts/);
});

test('the coverage report begins with the file that has the most lines left', () => {
  const lines = (covered: number, total: number) => ({ lines: { covered, total, pct: (100 * covered) / total } });
  const summary = { total: lines(60, 115), 'a.ts': lines(0, 5), 'b.ts': lines(50, 100), 'c.ts': lines(10, 10) };
  const cwd = folder({ 'summary.json': JSON.stringify(summary) });
  const script = path.join(ROOT, 'scripts/test/least-tested.mjs');
  const report = execFileSync(process.execPath, [script, 'summary.json'], { cwd, encoding: 'utf8' });
  expect(report.match(/\d+ +\d+ % +\S+/g)?.map((row) => row.split(/ +/).join(' '))).toEqual([
    '50 50 % b.ts',
    '5 0 % a.ts',
  ]);
});
