// A few sequences of run.ts, in namespaces of their own.
import { execFile, spawnSync } from 'node:child_process';
import path from 'node:path';
import { expect, test } from 'vitest';
import { rounds } from '../../harness/rounds.ts';

const RUNS = rounds(2, 5);
const canIsolate = spawnSync('unshare', ['-rnm', 'ip', 'link', 'set', 'lo', 'up']).status === 0;

test.skipIf(!canIsolate)('no drawn sequence strands a box (needs unshare)', { timeout: 600_000 }, async () => {
  const script = ['--import', 'tsx', path.join(import.meta.dirname, 'run.ts'), '--runs', `${RUNS}`];
  const output = await new Promise((resolve) =>
    execFile('unshare', ['-rnm', process.execPath, ...script], (_, out, errors) => resolve(out + errors)),
  );
  expect(output).toMatch(new RegExp(`^[^\\n]*passed ${RUNS}[^\\n]*\\n$`));
});
