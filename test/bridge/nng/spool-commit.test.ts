// What a spool writes for a publisher that waits for each acknowledgement. The gateway runs on the fake clock.
import { connect } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import type { Hold } from '../../../src/mqtt/message.ts';
import type { Admitted } from '../../../src/mqtt/outcome.ts';
import { QUICK_MS } from '../../../src/store/journal/event.ts';
import { StallRig } from '../../gateway/stalls/cases.ts';
import { HELLO } from '../../harness/raw-sp.ts';
import { turns, until } from '../../harness/wait.ts';

const GREETINGS = { push: HELLO.pull, pair: '0053500000100000' } as const;

async function start(type: keyof typeof GREETINGS) {
  const rig = new StallRig();
  await rig.start(`persistence { enable = true, path = "{dir}/t.db" }
    bridges.nng.${type}.b { enable = true, ${type}_url = "ipc://{dir}/b", spool = 1MB
      forwards = [{ local_topic = reading, frame = payload }] }`);
  const { broker, metrics, turn } = rig.site.gateway;
  let got = '';
  const buffer = Buffer.alloc(1024);
  const callback = (bytes: number): boolean => {
    got += buffer.toString('latin1', 0, bytes);
    return true;
  };
  // With `onread`, a paused socket does not read ahead.
  const worker = connect({ path: `${rig.site.folder}/b`, onread: { buffer, callback } }).on('error', () => {});
  onTestFinished(() => void worker.destroy());
  worker.write(Buffer.from(GREETINGS[type], 'hex'));
  await rig.connected();
  await rig.pass(2);
  const device = broker.attach({ clientId: 'd', username: null, kind: 'api', bridge: null, trusted: true });
  const publish = (text: string): Hold => {
    turn.enter();
    const outcome = device.publish('reading', Buffer.from(text), 0, text.length, 1, false);
    turn.leave();
    return (outcome as Admitted).hold as Hold;
  };
  const commits = (): number => metrics.value('tidegate_store_batches_total') ?? 0;
  // The first frame is on trial, and so is written.
  const first = publish('first');
  await until(() => !first.open && got.includes('first'));
  for (let i = 0; i < 3; i++) {
    await rig.pass(1);
    await until(() => metrics.value('tidegate_store_batches_underway') === 0);
  }
  return { rig, worker, publish, commits, arrived: (text: string) => until(() => got.includes(text)) };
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

test('a frame that goes on trial, and one behind it, are committed without a wait', async () => {
  const { publish, commits } = await start('push');
  const before = commits();
  for (const text of ['a larger frame', 'next']) {
    const hold = publish(text);
    await until(() => !hold.open);
    expect(hold.outcome).toBe(0);
  }
  expect(commits()).toBe(before + 2);
});

test('a worker that stops reading delays one commit, and no acknowledgement comes before its commit', async () => {
  const { rig, worker, publish, commits } = await start('pair');
  worker.pause();
  const before = commits();
  const first = publish('one');
  await turns(5);
  expect([first.open, commits()]).toEqual([true, before]);
  await rig.clock.advanceAsync(QUICK_MS);
  await until(() => !first.open);
  const second = publish('two');
  await until(() => !second.open);
  expect([first.outcome, second.outcome, commits()]).toEqual([0, 0, before + 2]);
});
