// Runs bad-link.ts in its own network namespace. FAULT_ROUNDS=20 makes it the long run.
import { execFile, spawnSync } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { canShim } from './shim.ts';

const OUTAGES = Number(process.env.FAULT_ROUNDS ?? 1);
const hasTun = spawnSync('unshare', ['-rn', 'ip', 'tuntap', 'add', 'bad', 'mode', 'tun']).status === 0;

test.skipIf(!hasTun || !canShim())(
  `a bridge and clients lose nothing over a bad link (needs ${hasTun ? 'gcc' : 'a TUN device in a namespace'})`,
  { timeout: 300_000 * OUTAGES },
  async () => {
    const script = ['--import', 'tsx', path.join(import.meta.dirname, 'bad-link.ts'), String(OUTAGES)];
    const { stdout } = await promisify(execFile)('unshare', ['-rn', process.execPath, ...script]);
    for (const [name, count] of Object.entries(JSON.parse(stdout))) expect(count, name).toBeGreaterThan(0);
    if (OUTAGES > 1) console.log(stdout);
  },
);
