// Seeds on which a search has failed, and which its judge now explains. They lie far beyond the seeds with which
// `make search` starts, so CI replays them here. A seed whose fault cannot be mended yet belongs here too, as
// test.fails().
import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { judgeProgress } from '../../features/uplinks/line/progress.ts';
import { playChain } from '../chains/play.ts';
import { playScript } from '../dispatch/script.ts';
import { World } from '../dispatch/world.ts';

test.each([270_888, 512_304, 512_928, 512_976])(
  'dispatch %i: a remote that hangs on some batches delays the others within the bound [exception 9]',
  async (seed) => expect(await playScript(seed)).toBeNull(),
);

test.each([381_941, 600_348, 704_592])(
  'dispatch %i: a bad message that fails only after its witness has passed needs a second witness',
  async (seed) => expect(await playScript(seed)).toBeNull(),
);

test.each([
  { bad: 1, batch: false, cancelSeconds: 10, mostSeconds: 90 },
  { bad: 6, batch: false, cancelSeconds: 10, mostSeconds: 5 * 60 },
  { bad: 1, batch: true, cancelSeconds: 10, mostSeconds: 5 * 60 },
  { bad: 6, batch: true, cancelSeconds: 10, mostSeconds: 36 * 60 },
  { bad: 1, batch: false, cancelSeconds: 2, mostSeconds: 31 },
  { bad: 1, batch: true, cancelSeconds: 2, mostSeconds: 100 },
])('the figures of exception 9 hold: %j', ({ bad, batch, cancelSeconds, mostSeconds }) => {
  const timeouts = { cancelTimeoutMs: 1000 * cancelSeconds, ackTimeoutMs: 20_000, resendIntervalMs: 5000 };
  return World.with('mqtt', { timeouts, batchDelayMs: batch ? 0 : undefined }, async (world) => {
    await world.run(1000);
    await world.behave({ fault: 'mute', on: 'marked' });
    for (let i = 0; i < bad; i++) world.publish('job/a/0', true);
    const good = world.publish('job/a/0');
    expect(await world.run(1000 * mostSeconds, () => world.far.taken.includes(good))).toBe(true);
  });
});

test('chains 845156: after a restart on a failing disk, a refused message comes twice [exception 12]', async () => {
  expect(await playChain(845_156)).toBeNull();
});

test('guesses 731130: over 3.1.1, a failing disk makes a retained message a dead letter [exception 10]', async () => {
  // Guesses are forced while the sources are loaded, which needs a process of its own.
  const run = ['--import', 'tsx', path.join(import.meta.dirname, '../guesses/run.ts')];
  const options = ['--seed=731130', '--runs=1', '--stage=chain'];
  const { stdout } = await promisify(execFile)(process.execPath, [...run, ...options]).catch((failure) => failure);
  expect(stdout).toMatch(/^1 runs, [1-9]\d* guesses forced, 0 breaches$/m);
});

test('simulate 512170: after a slow login, an uplink recovers from lost pings within two deadlines', async () => {
  expect(await judgeProgress(512_170)).toBeNull();
});
