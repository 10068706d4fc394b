// Runs the sessions of a page (tour.ts) in a network namespace of their own, where the usual ports are free.
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { expect } from 'vitest';
import { tempFolder } from '../harness/folders.ts';

export const ROOT = path.join(import.meta.dirname, '../..');
/** The pages whose sessions CI runs, in first-steps.test.ts. */
export const FIRST_PAGES = ['start/getting-started.md', 'operation/monitoring.md'];
export const canIsolate = spawnSync('unshare', ['-rn', 'ip', 'link', 'set', 'lo', 'up']).status === 0;

export function expectTour(page: string, searchPath = process.env.PATH): void {
  const script = 'ip link set lo up && exec node --import tsx test/docs/tour.ts "$0" "$1"';
  const words = ['-rn', 'sh', '-c', script, path.join(tempFolder({ 'page.md': page }), 'page.md'), tempFolder()];
  const env = { ...process.env, TIDEGATE_RUN: tempFolder(), PATH: searchPath };
  const { stdout, stderr, status } = spawnSync('unshare', words, {
    cwd: ROOT,
    env,
    encoding: 'utf8',
    timeout: 170_000,
  });
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
  expect(stdout).toMatch(/everything is as the page shows\n$/);
}
