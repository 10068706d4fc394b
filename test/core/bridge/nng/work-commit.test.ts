// What jobs cost in commits. Those of a quick worker cost none. A QoS 2 job with an id waits for its commit, which must
// not cost the jobs of other rules any time.
import { expect, onTestFinished, test } from 'vitest';
import type { Admitted } from '../../../../src/core/mqtt/outcome.ts';
import { dial } from '../../../../src/tools/library/nng/nng.ts';
import { StallRig } from '../../../gateway/stalls/cases.ts';
import { TestClient } from '../../../harness/client.ts';
import { HELLO } from '../../../harness/raw-sp.ts';
import { turns, until } from '../../../harness/wait.ts';

const WITH_ID = '{ local_topic = reading, frame = topic, remote_topic = "{job_id}", nng_delimiter = "#" }';
const COUNT = 40;

/** A device publishes a reading every 10 ms. The worker reads them, and does not reply. */
async function play() {
  const rig = new StallRig();
  await rig.start(`persistence { enable = true, path = "{dir}/t.db" }
    bridges.nng.req.b { enable = true, req_url = "ipc://{dir}/b", window = 100
      work = [${WITH_ID}, { local_topic = alarm }] }`);
  const { broker, metrics, turn } = rig.site.gateway;
  let got = '';
  (await rig.peer(HELLO.rep)).on('data', (bytes) => (got += bytes)).resume();
  await rig.pass(2);
  const commits = (): number => metrics.value('tidegate_store_batches_total') ?? 0;
  const settled = async (): Promise<void> => {
    for (let i = 0; i < 3; i++) await new Promise(setImmediate);
    await until(() => metrics.value('tidegate_store_batches_underway') === 0);
  };
  const device = broker.attach({ clientId: 'd', username: null, kind: 'api', bridge: null, trusted: true });
  const publish = (topic: string, qos: 1 | 2): void => {
    turn.enter();
    device.publish(topic, Buffer.from(topic), 0, topic.length, qos, false, null, 250);
    turn.leave();
  };
  const before = commits();
  for (let i = 0; i < COUNT; i++) {
    publish('reading', 2);
    await settled();
    await rig.clock.advanceAsync(10);
  }
  return { rig, commits: commits() - before, publish, arrived: (text: string) => got.split(text).length - 1 };
}

test('frequent jobs share their commits, and leave within half of ack_delay', async () => {
  const { rig, commits, arrived } = await play();
  expect(commits).toBeLessThan(COUNT / 3);
  await rig.clock.advanceAsync(125);
  await until(() => arrived('#reading') === COUNT);
});

test.for([0, 5])('a job without an id, %i turns behind one that waits, waits for no timer', async (turnCount) => {
  const { rig, publish, arrived } = await play();
  await rig.clock.advanceAsync(125);
  await until(() => arrived('#reading') === COUNT);
  for (let round = 1; round <= 3; round++) {
    rig.site.gateway.turn.enter();
    publish('reading', 2);
    if (turnCount === 0) publish('alarm', 1);
    rig.site.gateway.turn.leave();
    await turns(turnCount);
    if (turnCount > 0) publish('alarm', 1);
    await until(() => arrived('alarm') === round);
  }
});

test('a device that waits causes no commit while the worker and the receiver of its results are quick', async () => {
  const rig = new StallRig();
  await rig.start(`persistence { enable = true, path = "{dir}/t.db" }
    bridges.nng.req.b { enable = true, req_url = "ipc://{dir}/b", work = [{ local_topic = in, result_topic = out }] }`);
  const { broker, metrics, turn, bound, bridges } = rig.site.gateway;
  const worker = await dial('rep0', `ipc://${rig.site.folder}/b`);
  onTestFinished(() => worker.close({ timeoutMs: 0 }));
  void worker.serve((job) => job);
  const receiver = new TestClient(bound[0].port);
  onTestFinished(() => receiver.destroy());
  const ticking = setInterval(() => rig.clock.advance(10), 1);
  await receiver.connect('receiver', null, true);
  await receiver.subscribe('out').finally(() => clearInterval(ticking));
  await until(() => bridges.list()[0].peers.length === 1);
  await rig.pass(2);
  const commits = (): number => metrics.value('tidegate_store_batches_total') ?? 0;
  const device = broker.attach({ clientId: 'd', username: null, kind: 'api', bridge: null, trusted: true });
  const before = commits();
  for (let i = 0; i < COUNT; i++) {
    turn.enter();
    const { hold } = device.publish('in', Buffer.from('x'), 0, 1, 1, false) as Admitted;
    turn.leave();
    await until(() => hold?.open === false);
    expect([hold?.outcome, receiver.messages.length]).toEqual([0, i + 1]);
  }
  expect(commits()).toBe(before);
});
