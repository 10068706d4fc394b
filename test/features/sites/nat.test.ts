// Runs nat.ts in namespaces of its own.
import { execFile, spawnSync } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { programPath } from '../../harness/mosquitto.ts';
import { sampled } from '../../harness/rounds.ts';
import { bundledScript } from '../../harness/script.ts';
import { benchLimit } from '../../harness/timing.ts';

const NAT = 'add table nat; add chain nat out { type nat hook postrouting priority 100; }; add rule nat out masquerade';
const canRoute = spawnSync('unshare', ['-rnm', programPath('nft') ?? 'nft', NAT]).status === 0;

test.skipIf(!canRoute || programPath('mosquitto') === null).each(sampled(['mosquitto', 'gateway'], 2))(
  `sites behind NAT survive bad changes, and answer with a full disk or a backlog, at a %s (needs ${canRoute ? 'mosquitto' : 'NAT in a namespace'})`,
  { timeout: 600_000 },
  async (broker) => {
    const script = [await bundledScript(path.join(import.meta.dirname, 'nat.ts')), broker];
    const { stdout } = await promisify(execFile)('unshare', ['-rnm', process.execPath, ...script]);
    const { tookMs, queued } = JSON.parse(stdout);
    expect(queued).toBeGreaterThan(80_000);
    benchLimit(Math.max(...tookMs), 5000);
  },
);
