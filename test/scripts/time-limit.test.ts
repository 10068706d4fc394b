// The time limit of `make test`.
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { expect, test } from 'vitest';

const SCRIPT = path.join(import.meta.dirname, '../../scripts/test/time-limit.mjs');

test.each([
  ['0', 'exit 0', 0],
  ['600', 'exit 3', 3],
  ['600', 'kill -9 $$', 137],
  ['0.01', 'exec sleep 600', 124],
  ['soon', 'exit 0', 64],
])('with a limit of %s s, `%s` ends with %i', (seconds, command, status) => {
  expect(spawnSync(process.execPath, [SCRIPT, seconds, 'sh', '-c', command]).status).toBe(status);
});
