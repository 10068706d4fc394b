// The last line of a CI run, from the report of the test run.
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { tempFolder } from '../harness/folders.ts';

const SCRIPT = path.join(import.meta.dirname, '../../scripts/test/counts.mjs');
let folder: string;
beforeAll(() => {
  folder = tempFolder();
});

function run(report: unknown) {
  const file = path.join(folder, 'report.json');
  writeFileSync(file, typeof report === 'string' ? report : JSON.stringify(report));
  return spawnSync(process.execPath, [SCRIPT, file], { encoding: 'utf8' });
}

function counts(report: unknown): { line: string; code: number | null } {
  const { stdout, status } = run(report);
  return { line: stdout, code: status };
}

const good = {
  numPassedTests: 5,
  numFailedTests: 0,
  numPendingTests: 0,
  numTodoTests: 0,
  success: true,
  testResults: [],
};

describe('counts', () => {
  it('reports passed, failed and skipped tests', () => {
    expect(counts(good)).toEqual({ line: '5 passed, 0 failed\n', code: 0 });
    expect(counts({ ...good, numPendingTests: 2, numTodoTests: 1 })).toEqual({
      line: '5 passed, 0 failed, 3 skipped\n',
      code: 0,
    });
    expect(counts({ ...good, numFailedTests: 1, success: false })).toEqual({ line: '5 passed, 1 failed\n', code: 1 });
  });

  it('counts a file that could not be loaded as a failed test', () => {
    const testResults = [{ status: 'failed', assertionResults: [] }];
    expect(counts({ ...good, success: false, testResults })).toEqual({ line: '5 passed, 1 failed\n', code: 1 });
  });

  it('names each failure with the start of its message', () => {
    const assertionResults = [
      { status: 'passed', fullName: 'a queue keeps order' },
      { status: 'failed', fullName: 'a queue drains', failureMessages: ['expected 1 to be 2'] },
    ];
    const testResults = [
      { name: 'test/a.test.ts', status: 'failed', assertionResults },
      { name: 'test/b.test.ts', status: 'failed', assertionResults: [], message: 'no such module' },
    ];
    expect(run({ ...good, success: false, testResults }).stderr.split('\n')).toEqual([
      'FAILED test/a.test.ts: a queue drains',
      '    expected 1 to be 2',
      'FAILED test/b.test.ts',
      '    no such module',
      '',
    ]);
  });

  it.each([[{ ...good, numPassedTests: 0 }], [{ ...good, success: false }], ['no json']])('fails for %j', (report) => {
    expect(counts(report).code).toBe(1);
  });
});
