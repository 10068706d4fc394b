// Storms of connections, and a source that cannot wait, on a real gateway. run.ts draws more of them.
import { afterAll, beforeAll, expect, test } from 'vitest';
import { gatewayProgram, type Program } from '../../harness/kill-gateway.ts';
import { playSource } from './source.ts';
import { type ConnectStorm, stormFaults } from './storm.ts';

let program: Program;
beforeAll(async () => {
  program = await gatewayProgram();
});
afterAll(() => program.remove());

const DOORS: ConnectStorm = { devices: 300, patienceMs: 1500, leavers: 40, qos: 1, named: true, slowMs: 4000 };

test.each<[string, Partial<ConnectStorm>]>([
  ['devices that give up and try again', {}],
  ['the same without client ids', { named: false }],
  [
    'clients that leave at once and outnumber the descriptors',
    { devices: 0, leavers: 2000, descriptors: 1024, slowMs: 0 },
  ],
])('%s are heard in order', async (_, more) => {
  expect(await stormFaults(program, { ...DOORS, ...more })).toEqual(new Map());
});

test('a process that cannot wait is read faster than its uplink forwards', async () => {
  const source = { receiver: 'uplink', keys: 'max_inflight = 20', stored: true, bytes: 100, qos: 1 } as const;
  expect((await playSource(program, { ...source, perSecond: 400_000 })).forwarded).toBeLessThan(0.8);
});
