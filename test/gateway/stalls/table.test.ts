// The table of "degraded" in docs/operation/monitoring.md, over every kind of NNG bridge, and what a silent peer costs.
// The peers' machines are simulated. stalls.test.ts has the first row, and test/search/places has real lines.
import { describe, expect, test } from 'vitest';
import { PHRASES } from '../../../src/core/base/text/phrases.ts';
import { bridgeOf, KINDS, type Kind, SENDING, SPOOL, upTo } from './placed-bridge.ts';

describe.for([...SENDING, 'req'] as const)('messages that wait in the queue of %s are stalled after 30 s', (kind) => {
  test.for(['no peer', 'a silent peer'])('with %s', async (peer) => {
    const { rig, join, publish, problems } = await bridgeOf(kind, kind === 'req' ? '' : SPOOL);
    if (peer !== 'no peer') (await join()).answers = false;
    publish(3);
    await rig.pass(29);
    expect(problems()).toEqual([]);
    await rig.pass(5);
    expect(problems()).toEqual([PHRASES.stalled]);
    expect(await rig.ctl('bridges')).toContain(' stalled ');
    expect(await rig.ctl('queue list')).toContain('offline');
  });
});

test.for([
  ['push', [PHRASES.stalled]],
  ['pair', [PHRASES.stalled]],
  ['pub', []],
] as const)('a backlog for the only, silent peer of %s gives the problems %j', async ([kind, expected]) => {
  const { rig, join, publish, problems } = await bridgeOf(kind, 'overflow = drop_oldest');
  const peer = await join();
  peer.answers = false;
  await rig.pass(5);
  publish(3);
  await rig.pass(35);
  expect(problems()).toEqual(expected);
  peer.catchUp();
  await rig.pass(3);
  expect([problems(), peer.got]).toEqual([[], upTo(3)]);
});

test.for([
  ['push', '', [PHRASES.peerBehind]],
  ['pair', '', [PHRASES.peerBehind]],
  ['push', 'spool = 100MB', []],
] as const)('a worker of %s (%s) that reads, but stays 30 s behind, gives %j', async ([kind, more, expected]) => {
  const { rig, join, publish, problems } = await bridgeOf(kind, more);
  publish(200, 1, 30_000);
  await rig.pass(25);
  const peer = await join();
  const seen: string[][] = [];
  peer.reads = false;
  publish(200, 1, 30_000);
  for (let step = 0; step < 8; step++) {
    await rig.pass(5);
    peer.catchUp();
    seen.push(problems());
  }
  expect([seen[3], seen[7]]).toEqual([[], expected]);
  peer.reads = true;
  peer.catchUp();
  await rig.pass(3);
  expect([problems(), peer.got]).toEqual([[], upTo(400)]);
});

describe.for(Object.keys(KINDS) as Kind[])('an idle peer of %s', (kind) => {
  test('is shown as silent and not counted, until it answers again', async () => {
    const { rig, join, told, problems, peerCount } = await bridgeOf(kind);
    const peer = await join();
    peer.answers = false;
    await rig.pass(21);
    expect([told(), peerCount(), rig.site.gateway.bridges.list()[0].peers]).toEqual([['SILENT'], 0, []]);
    await rig.pass(400);
    expect(await rig.ctl('bridges')).toMatch(/listening .*the peer is silent/);
    expect(problems()).toEqual([]);
    peer.catchUp();
    await rig.pass(1);
    expect([told(), peerCount()]).toEqual([['SILENT', 'ANSWERING'], 1]);
    expect(await rig.ctl('bridges')).not.toContain('silent');
  });

  test('does not flap on a lossy line', async () => {
    const { rig, join, told, peerCount } = await bridgeOf(kind);
    const peer = await join();
    for (let second = 0; second < 60; second++) {
      peer.answers = second % 14 === 0;
      await rig.pass(1);
      expect([told(), peerCount()]).toEqual([[], 1]);
    }
  });
});

describe.for([0, 1] as const)('at QoS %i', (qos) => {
  test.for([
    ['pub', ''],
    ['pub', SPOOL],
    ['push', 'overflow = drop_oldest'],
    ['push', 'overflow = block'],
    ['push', SPOOL],
    ['req', ''],
    ['req', 'affinity = topic'],
  ] as const)('a laptop that leaves %s (%s) costs the other peer nothing', async ([kind, more]) => {
    const { rig, join, publish, told, problems } = await bridgeOf(kind, more);
    const [laptop, other] = [await join(), await join()];
    laptop.answers = false;
    await rig.pass(5);
    publish(200, qos, 2000);
    await rig.pass(45);
    expect(other.got.sort((a, b) => a - b)).toEqual(upTo(200));
    await rig.pass(310);
    expect([told(), problems(), laptop.underway]).toEqual([['SILENT'], [], []]);
  });

  test.for(SENDING)('the spool of %s keeps readings for the successor of a silent peer', async (kind) => {
    const { rig, join, publish } = await bridgeOf(kind, SPOOL);
    (await join()).answers = false;
    await rig.pass(30);
    publish(100, qos);
    // The first attempt of a rival only ends the old pair.
    if (kind === 'pair') await join();
    const successor = await join();
    await rig.pass(10);
    expect(successor.got).toEqual(upTo(100));
  });

  describe.for([SPOOL, 'overflow = drop_oldest', 'overflow = block'])('with %s', (more) => {
    test.for(SENDING)('the peer of %s gets what was published during an outage, in order', async (kind) => {
      const { rig, join, publish } = await bridgeOf(kind, more);
      const peer = await join();
      peer.answers = false;
      for (let i = 0; i < 4; i++) {
        publish(25, qos);
        await rig.pass(10);
      }
      peer.catchUp();
      await rig.pass(10);
      expect(peer.got).toEqual(upTo(100));
    });
  });
});

describe.for(SENDING)('the peer of %s', (kind) => {
  test.for(['', '10.0.0.2'])('at "%s" may read every 45 s if all frames fit into its socket', async (address) => {
    const { rig, join, publish, told } = await bridgeOf(kind, SPOOL, address);
    const peer = await join();
    peer.reads = false;
    for (let i = 0; i < 2; i++) {
      publish(500);
      await rig.pass(45);
      peer.catchUp();
    }
    await rig.pass(1);
    expect([told(), peer.got]).toEqual([[], upTo(1000)]);
  });

  test.for(['', SPOOL])('whose reading is hidden gets a warning after 30 s, and 5 minutes (%s)', async (more) => {
    const { rig, join, publish, told, problems } = await bridgeOf(kind, more);
    const peer = await join();
    peer.reads = false;
    publish(100, 1, 30_000);
    await rig.pass(29);
    expect(told()).toEqual([]);
    await rig.pass(5);
    expect(await rig.ctl('bridges')).toMatch(/connected .*has taken nothing/);
    peer.catchUp();
    await rig.pass(299);
    expect([told(), problems()]).toEqual([['NOTHING-TAKEN', 'MOVING', 'NOTHING-TAKEN'], []]);
    await rig.pass(10);
    expect([told().slice(3), problems()]).toEqual([['STALLED'], [PHRASES.nothingTaken]]);
    peer.catchUp();
    await rig.pass(3);
    expect([told().slice(4), problems()]).toEqual([['MOVING'], []]);
  });
});
