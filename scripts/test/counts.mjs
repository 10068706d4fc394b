// Prints "N passed, N failed, N skipped" from vitest's JSON reports, for .ci/run. Plain JavaScript, so that it works
// when the set-up has failed. A test file that could not even be loaded counts as one failed test. Exits 1 when
// something failed or nothing ran. The failures go to standard error, so that the end of a long log names them.
import { readFileSync } from 'node:fs';
import path from 'node:path';

const MESSAGE_LINES = 8;
const LINE_LENGTH = 200;

function tell(title, message = '') {
  const lines = message.split('\n').slice(0, MESSAGE_LINES);
  console.error([`FAILED ${title}`, ...lines.map((line) => `    ${line.slice(0, LINE_LENGTH)}`)].join('\n'));
}

const reports = process.argv.slice(2).map((file) => JSON.parse(readFileSync(file, 'utf8')));
const sum = (key) => reports.reduce((total, report) => total + report[key], 0);
const failedFiles = reports.flatMap(({ testResults }) => testResults).filter(({ status }) => status === 'failed');
for (const file of failedFiles) {
  const name = path.relative('.', file.name ?? '');
  const tests = file.assertionResults.filter(({ status }) => status === 'failed');
  if (tests.length === 0) tell(name, file.message);
  for (const test of tests) tell(`${name}: ${test.fullName}`, test.failureMessages?.[0]);
}
const broken = failedFiles.filter((file) => file.assertionResults.length === 0).length;
const passed = sum('numPassedTests');
const failed = sum('numFailedTests') + broken;
const skipped = sum('numPendingTests') + sum('numTodoTests');
console.log(`${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`);
if (failed > 0 || passed === 0 || !reports.every(({ success }) => success)) process.exitCode = 1;
