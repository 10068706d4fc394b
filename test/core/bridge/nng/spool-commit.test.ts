// What a spool writes for a publisher that waits for each acknowledgement. The gateway runs on the fake clock.
import { connect } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { SMALL_BYTES } from '../../../../src/core/base/net/sp-limits.ts';
import type { Hold } from '../../../../src/core/mqtt/message.ts';
import type { Admitted } from '../../../../src/core/mqtt/outcome.ts';
import { PATIENCE, QUICK_MS } from '../../../../src/core/store/journal/event.ts';
import { StallRig } from '../../../gateway/stalls/cases.ts';
import { HELLO } from '../../../harness/raw-sp.ts';
import { turns, until } from '../../../harness/wait.ts';

const GREETINGS = { push: HELLO.pull, pair: HELLO.pair0 } as const;

async function start(type: keyof typeof GREETINGS, spool = '1MB') {
  const rig = new StallRig();
  await rig.start(`persistence { enable = true, path = "{dir}/t.db" }
    bridges.nng.${type}.b { enable = true, ${type}_url = "ipc://{dir}/b", spool = ${spool}
      forwards = [{ local_topic = reading, frame = payload }] }`);
  const { broker, metrics, turn } = rig.site.gateway;
  let peers = 0;
  const join = async () => {
    let got = '';
    const buffer = Buffer.alloc(1024);
    const callback = (bytes: number): boolean => {
      got += buffer.toString('latin1', 0, bytes);
      return true;
    };
    // With `onread`, a paused socket does not read ahead.
    const socket = connect({ path: `${rig.site.folder}/b`, onread: { buffer, callback } }).on('error', () => {});
    onTestFinished(() => void socket.destroy());
    socket.write(Buffer.from(GREETINGS[type], 'hex'));
    await until(() => rig.site.gateway.bridges.list()[0].peers.length > peers);
    peers++;
    await rig.pass(2);
    return { socket, has: (text: string) => got.includes(text) };
  };
  const { socket: worker, has } = await join();
  const device = broker.attach({ clientId: 'd', username: null, kind: 'api', bridge: null, trusted: true });
  const publish = (text: string): Hold => {
    turn.enter();
    const outcome = device.publish('reading', Buffer.from(text), 0, text.length, 1, false);
    turn.leave();
    return (outcome as Admitted).hold as Hold;
  };
  const commits = (): number => metrics.value('tidegate_store_batches_total') ?? 0;
  const first = publish('first');
  await until(() => !first.open && has('first'));
  for (let i = 0; i < 3; i++) {
    await rig.pass(1);
    await until(() => metrics.value('tidegate_store_batches_underway') === 0);
  }
  return { rig, worker, join, publish, commits, arrived: (text: string) => until(() => has(text)) };
}

test.for(['push', 'pair'] as const)('the spool of a %s writes nothing while its worker keeps up', async (type) => {
  const { rig, publish, commits, arrived } = await start(type);
  const before = commits();
  for (let i = 100; i < 150; i++) {
    const hold = publish(`<${i}>`);
    await arrived(`<${i}>`);
    await turns(2);
    await rig.clock.advanceAsync(1);
    expect([hold.open, hold.outcome]).toEqual([false, 0]);
  }
  await rig.pass(1);
  expect(commits()).toBe(before);
});

test.for(['push', 'pair'] as const)('nothing is stored for the worker of a %s that keeps up', async (type) => {
  const { rig, publish, commits, arrived } = await start(type, '0');
  const before = commits();
  for (let i = 100; i < 150; i += 2) {
    const holds = [publish(`<${i}>`), publish(`<${i + 1}>`)];
    await arrived(`<${i + 1}>`);
    await turns(2);
    await rig.clock.advanceAsync(1);
    expect(holds.filter((hold) => hold?.open)).toEqual([]);
  }
  await rig.pass(1);
  expect(commits()).toBe(before);
});

test('beside a worker that hangs, the readings of a healthy one cost no commit', async () => {
  const { rig, worker, join, publish, commits } = await start('push');
  const healthy = await join();
  // One of the two frames stays unread at the worker that hangs.
  worker.pause();
  const early = [publish('one'), publish('two')];
  await rig.pass(1);
  await until(() => early.every((hold) => !hold.open));
  await rig.pass(5);
  const healthyTurn = healthy.has('one') ? 0 : 1;
  let spared = 0;
  for (let i = 100; i < 120; i++) {
    await rig.pass(1);
    await until(() => rig.site.gateway.metrics.value('tidegate_store_batches_underway') === 0);
    const [before, hold] = [commits(), publish(`<${i}>`)];
    const hasHealthy = (): boolean => healthy.has(`<${i}>`);
    // The workers take turns.
    if (i % 2 === healthyTurn) await until(hasHealthy);
    await turns(2);
    await rig.clock.advanceAsync(1);
    if (hasHealthy() && !hold.open && commits() === before) spared++;
    await rig.clock.advanceAsync(QUICK_MS);
    await until(() => !hold.open);
  }
  expect(spared).toBe(10);
});

test('a frame that goes on trial, and one behind it, are committed without waiting for the trial', async () => {
  const { rig, publish, commits } = await start('push');
  const before = commits();
  for (const text of ['x'.repeat(SMALL_BYTES + 1), 'next']) {
    const hold = publish(text);
    await turns(5);
    await rig.clock.advanceAsync(QUICK_MS);
    await until(() => !hold.open);
    expect(hold.outcome).toBe(0);
  }
  expect(commits()).toBe(before + 2);
});

test('a worker that stops reading delays only the first commits, and no acknowledgement precedes one', async () => {
  const { rig, worker, publish, commits } = await start('pair');
  worker.pause();
  const before = commits();
  for (let i = 0; i < PATIENCE; i++) {
    const hold = publish('early');
    await turns(5);
    expect([hold.open, commits()]).toEqual([true, before + i]);
    await rig.clock.advanceAsync(QUICK_MS);
    await until(() => !hold.open);
  }
  const last = publish('late');
  await until(() => !last.open);
  expect([last.outcome, commits()]).toEqual([0, before + PATIENCE + 1]);
});

test.for(['0', '1MB'])(
  'a command that was read has left the queue at once, even as the longest frame (spool %s)',
  async (spool) => {
    const { rig, publish, commits, arrived } = await start('push', spool);
    const before = commits();
    const hold = publish('reboot'.padEnd(4000));
    await arrived('reboot'.padEnd(4000));
    await turns(2);
    await rig.clock.advanceAsync(1);
    expect([hold.open, rig.site.gateway.broker.queues.find('nng:push:b')?.depth, commits()]).toEqual([
      false,
      0,
      before,
    ]);
  },
);
