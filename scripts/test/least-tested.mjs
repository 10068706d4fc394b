// Names the files with the most lines that no test ran, from a coverage summary (Istanbul's json-summary). Run by
// `make coverage`.
import { readFileSync } from 'node:fs';
import { relative } from 'node:path';

const SHOWN = 30;

const { total, ...files } = JSON.parse(readFileSync(process.argv[2], 'utf8'));
const rows = Object.entries(files)
  .map(([file, { lines }]) => ({ file: relative('.', file), missed: lines.total - lines.covered, percent: lines.pct }))
  .filter(({ missed }) => missed > 0)
  .sort((a, b) => b.missed - a.missed);
console.log(`\nThe tests ran ${total.lines.covered} of ${total.lines.total} lines. The least tested files:`);
console.log('  not run  covered  file');
for (const { file, missed, percent } of rows.slice(0, SHOWN))
  console.log(`  ${String(missed).padStart(7)}  ${`${Math.floor(percent)} %`.padStart(7)}  ${file}`);
console.log('coverage/index.html shows the lines.');
