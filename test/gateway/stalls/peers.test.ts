// Missing peers and crash loops, as docs/reference/diagnostics.md describes them, on the fake clock.
import { describe, expect, test } from 'vitest';
import { PHRASES, phrase } from '../../../src/core/base/text/phrases.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { tempFolder } from '../../harness/folders.ts';
import { bridgeOf, KINDS, type Kind } from './placed-bridge.ts';

type Placed = Awaited<ReturnType<typeof bridgeOf>>;
type Peer = Awaited<ReturnType<Placed['join']>>;

const logOf = ({ rig }: Placed): string[] => rig.site.logged.flatMap(({ id }) => /^GW-PEERS-(.*)/.exec(id)?.[1] ?? []);

/** The workers get a new job each, and leave without answering. */
async function crash({ rig, publish }: Placed, ...workers: Peer[]): Promise<void> {
  for (const worker of workers) worker.reads = false;
  publish(workers.length);
  await rig.pass(1);
  for (const worker of workers) worker.reboot();
  await rig.pass(1);
}

describe('min_peers', () => {
  test.for(Object.keys(KINDS) as Kind[])('degrades %s after 30 s without its peer', async (kind) => {
    const bridge = await bridgeOf(kind, 'min_peers = 1');
    const { rig, join, problems } = bridge;
    await rig.pass(28);
    expect(problems()).toEqual([]);
    await rig.pass(3);
    expect(await rig.ctl('wait --timeout 1ms')).toMatch(new RegExp(`^1 .*nng.${kind}.b: .*0 connected.* is 1`, 's'));
    const peer = await join();
    expect(problems()).toEqual([]);
    peer.reboot();
    await rig.pass(25);
    await join();
    await rig.pass(40);
    expect([problems(), logOf(bridge)]).toEqual([[], ['UNWELL', 'WELL']]);
  });

  test('counts no silent peer, and is changed by a reload that keeps the peers', async () => {
    const { rig, join, reload, problems, peerCount } = await bridgeOf('req');
    const [first] = [await join(), await join()];
    await reload('min_peers = 2');
    await rig.pass(40);
    expect([problems(), peerCount()]).toEqual([[], 2]);
    first.answers = false;
    await rig.pass(60);
    expect(problems()).toEqual([phrase('tooFewPeers', { n: 1, to: 2 })]);
    await reload('min_peers = 1');
    expect(problems()).toEqual([]);
  });

  test('above 1 is refused for a pair', () => {
    const text = 'bridges.nng.pair.p { enable = true, pair_url = "inproc://p", min_peers = 2 }';
    expect(() => loadConfig({ file: `${tempFolder({ 'a.conf': text })}/a.conf` })).toThrow(/min_peers/);
  });
});

describe('a crash loop', () => {
  test.for([0, 1])('is named at the fifth crash beside %i sound workers, until 30 calm seconds', async (sound) => {
    const bridge = await bridgeOf('req');
    const { rig, join, problems } = bridge;
    if (sound > 0) await join();
    for (let count = 0; count < 5; count++) {
      expect(problems()).toEqual([]);
      const worker = await join();
      worker.reads = false;
      bridge.publish(1);
      await crash(bridge, worker);
    }
    expect(problems()).toEqual([PHRASES.crashLoop]);
    await rig.pass(20);
    await join();
    await rig.pass(4);
    expect(problems()).toEqual([PHRASES.crashLoop]);
    await rig.pass(6);
    expect([problems(), logOf(bridge)]).toEqual([[], ['UNWELL', 'WELL']]);
  });

  test.for([
    ['answers all its jobs', 2],
    ['leaves a job unanswered', 28],
  ] as const)('is not a periodic job that %s, with pauses of %i s', async ([manner, pause]) => {
    const bridge = await bridgeOf('req');
    for (let run = 0; run < 8; run++) {
      bridge.publish(3);
      const worker = await bridge.join();
      if (manner === 'answers all its jobs') worker.reboot();
      else await crash(bridge, worker);
      await bridge.rig.pass(pause);
    }
    expect(logOf(bridge)).toEqual([]);
  });

  test('is over for a periodic worker that has worked off a backlog in quick runs', async () => {
    const bridge = await bridgeOf('req');
    for (let run = 0; run < 6; run++) {
      bridge.publish(3);
      await crash(bridge, await bridge.join());
    }
    expect(bridge.problems()).toEqual([PHRASES.crashLoop]);
    for (let run = 0; run < 4; run++) {
      bridge.publish(1);
      (await bridge.join()).reboot();
      await bridge.rig.pass(10);
    }
    expect([bridge.problems(), logOf(bridge)]).toEqual([[], ['UNWELL', 'WELL']]);
  });

  test('is not an update of eight busy workers, one by one or all at once', async () => {
    const bridge = await bridgeOf('req', 'window = 1');
    const workers: Peer[] = [];
    while (workers.length < 8) workers.push(await bridge.join());
    await bridge.rig.pass(30);
    for (const worker of workers) worker.reads = false;
    bridge.publish(8);
    const successors: Peer[] = [];
    for (const worker of workers) {
      worker.reboot();
      successors.push(await bridge.join());
    }
    await crash(bridge, ...successors);
    expect(logOf(bridge)).toEqual([]);
  });

  test('is not one bad message, however often it is tried', async () => {
    const bridge = await bridgeOf('req', 'max_attempts = 9');
    const { rig, join, publish } = bridge;
    publish(5);
    let deaths = 0;
    for (let start = 0; start < 30; start++) {
      const worker = await join('<n2>');
      if (worker.text.includes('<n2>')) deaths++;
      worker.reboot();
    }
    expect(deaths).toBeGreaterThanOrEqual(9);
    expect([rig.site.gateway.broker.queues.find('nng:req:b')?.depth, logOf(bridge)]).toEqual([0, []]);
  });
});
