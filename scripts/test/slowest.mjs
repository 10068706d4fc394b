// Names the test files of vitest's JSON reports that took longest, for .ci/run.
import { readFileSync } from 'node:fs';
import { relative } from 'node:path';

const SHOWN = 20;

const rows = process.argv
  .slice(2)
  .flatMap((file) => JSON.parse(readFileSync(file, 'utf8')).testResults)
  .map(({ name, startTime, endTime }) => ({ file: relative('.', name), ms: endTime - startTime }))
  .sort((a, b) => b.ms - a.ms);
console.log('\nThe slowest files, from their first test to their last, while others ran beside them:');
for (const { file, ms } of rows.slice(0, SHOWN)) console.log(`  ${(ms / 1000).toFixed(0).padStart(4)} s  ${file}`);
