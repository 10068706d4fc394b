// A spool whose peer is on another machine that loses power or its line, over a virtual link (power-cut.ts).
import { execFile, spawnSync } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { rounds } from '../../harness/rounds.ts';
import { bundledScript } from '../../harness/script.ts';
import type { Outage } from './power-cut.ts';

const hasVeth = spawnSync('unshare', ['-rn', 'ip', 'link', 'add', 'near', 'type', 'veth']).status === 0;

const OUTAGES: readonly Outage[] = [
  { type: 'push', url: 'tcp://10.9.0.2:7081' },
  { type: 'push', url: 'tls+tcp://10.9.0.1:7081', loses: 'address' },
  { type: 'pub', url: 'ws://[fd09::1]:7081/a', during: 'stop' },
  { type: 'push', url: 'tcp://10.9.0.2:7081', loses: 'cable', during: 'kill' },
  { type: 'push', url: 'tcp://10.9.0.1:7081', during: 'silence' },
  { type: 'push', url: 'tcp://10.9.0.1:7081', during: 'stall' },
  { type: 'push', url: 'tcp://10.9.0.1:7081', loses: 'cable' },
  { type: 'push', url: 'ws://10.9.0.2:7081/a', loses: 'cable', during: 'reload' },
  { type: 'pub', url: 'wss://10.9.0.1:7081/a', loses: 'address' },
  { type: 'pub', url: 'tls+tcp://10.9.0.1:7081', during: 'reload' },
  { type: 'push', url: 'tcp://10.9.0.1:7081', pauses: true },
  { type: 'push', url: 'tls+tcp://10.9.0.1:7081', pauses: true, during: 'stop' },
  { type: 'pair', url: 'tcp://10.9.0.1:7081', loses: 'address' },
  { type: 'pair', url: 'tcp://[fd09::2]:7081' },
];

test.skipIf(!hasVeth || !hasOpenssl()).concurrent.for(OUTAGES.slice(0, rounds(5, OUTAGES.length)))(
  'every reading arrives, in order: %j (needs a veth device in a namespace)',
  { timeout: 240_000 },
  async (outage, { onTestFinished }) => {
    const authority = new Authority();
    onTestFinished(() => authority.remove());
    const { main } = await gatewayProgram();
    const script = await bundledScript(path.join(import.meta.dirname, 'power-cut.ts'));
    const given = JSON.stringify({ ...outage, ...authority.issue({ name: 'gateway' }), main });
    const { stdout } = await promisify(execFile)('unshare', ['-rn', process.execPath, script, given]);
    const got: number[] = JSON.parse(stdout);
    expect([...new Set(got)]).toEqual([...Array(410).keys()]);
    expect(got.at(-1)).toBe(409);
  },
);
