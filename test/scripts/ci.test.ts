// The order and the verdict of .ci/run, with stand-ins for make and npx.
import { spawnSync } from 'node:child_process';
import { chmodSync, cpSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { tempFolder } from '../harness/folders.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const REPORT = {
  ...{ numPassedTests: 25, numFailedTests: 0, numPendingTests: 0, numTodoTests: 0, success: true },
  testResults: Array.from({ length: 25 }, (_, n) => ({
    name: `${n}.test.ts`,
    startTime: 500,
    endTime: 1000 * n + 500,
  })),
};

/** `failing` is the target of make that fails. */
function run(failing: string): { status: number | null; lines: string[] } {
  const cwd = tempFolder({
    make: `#!/bin/sh\necho make "$@"\ncase $1 in test*) cp report test-report.json; esac\n[ "$1" != "${failing}" ]\n`,
    npx: '#!/bin/sh\n',
    report: JSON.stringify(REPORT),
  });
  for (const name of ['make', 'npx']) chmodSync(path.join(cwd, name), 0o755);
  for (const name of ['.ci', 'scripts/test']) cpSync(path.join(ROOT, name), path.join(cwd, name), { recursive: true });
  const env = { PATH: `${cwd}:${process.env.PATH}` };
  const { status, stdout } = spawnSync('bash', ['.ci/run'], { cwd, env, encoding: 'utf8' });
  return { status, lines: stdout.split('\n').filter((line) => line !== '') };
}

test('a failure of make check ends the run at once, with a count', () => {
  expect(run('check')).toEqual({ status: 1, lines: ['make check', '0 passed, 1 failed'] });
});

test('a run ends with the twenty slowest files and the count of both reports', () => {
  const { status, lines } = run('');
  const slowest = Array.from({ length: 20 }, (_, n) => 24 - (n >> 1)).map((n) => `${n} s  ${n}.test.ts`);
  expect([status, ...lines.slice(-21).map((line) => line.trim())]).toEqual([0, ...slowest, '50 passed, 0 failed']);
});

test.each(['test', 'peers', 'test-rest'])('a failure of make %s fails the run, whatever the report says', (target) => {
  expect(run(target).status).toBe(1);
});
