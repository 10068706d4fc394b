// When a table in SQLite commits, and what the store then has to write. The gateway runs on the fake clock.
import { expect, test } from 'vitest';
import type { Qos } from '../../../src/core/mqtt/packet.ts';
import { StallRig } from '../../gateway/stalls/cases.ts';
import { turns, until } from '../../harness/wait.ts';

const STORE = 'persistence { enable = true, path = "{dir}/t.db" }';

/** The time until a row leaves for its table, and whether the store has written it by then. */
async function fateOf(conf: string, qos: Qos, delayMs: number): Promise<[number, 'stored' | 'spared']> {
  const rig = new StallRig();
  await rig.start(`${conf}, tables.t.path = "{dir}/rows.db", rules.r { from = in, to_table = t }`);
  const { broker, turn, metrics } = rig.site.gateway;
  const device = broker.attach({ clientId: 'd', username: null, kind: 'api', bridge: null, trusted: true });
  const queue = broker.queues.find('table:t');
  const play = async (): Promise<[number, 'stored' | 'spared']> => {
    const [beganMs, before] = [rig.clock.mono(), metrics.value('tidegate_store_batches_total')];
    turn.enter();
    device.publish('in', Buffer.from('1'), 0, 1, qos, false, null, delayMs);
    turn.leave();
    while (queue?.length !== 0) {
      await turns(2);
      await until(() => !metrics.value('tidegate_store_batches_underway'));
      await rig.clock.advanceAsync(10);
    }
    await until(() => queue.depth === 0);
    return [rig.clock.mono() - beganMs, metrics.value('tidegate_store_batches_total') === before ? 'spared' : 'stored'];
  };
  // The first row meets the start's own commits.
  await until(() => queue?.online);
  await play();
  await rig.pass(3);
  await until(() => !metrics.value('tidegate_store_batches_underway'));
  return play();
}

test.for([
  ['whose acknowledgement may wait', STORE, 1, 250, [230, 'spared']],
  ['under a longer ack_delay', `${STORE}, persistence.ack_delay = 750ms`, 1, 750, [730, 'spared']],
  ['of QoS 0', STORE, 0, 0, [230, 'spared']],
  ['whose publisher waits', STORE, 1, 0, [800, 'stored']],
  ['of QoS 2', STORE, 2, 250, [800, 'stored']],
  ['for a small queue', `${STORE}, tables.t.queue.max_count = 100`, 1, 0, [100, 'stored']],
  ['with a written interval', `${STORE}, tables.t.commit_interval = 2s`, 1, 250, [2000, 'stored']],
  ['without a store', 'log.level = warn', 1, 250, [100, 'spared']],
] as const)('a row %s leaves in time', async ([, conf, qos, delayMs, fate]) => {
  expect(await fateOf(conf, qos, delayMs)).toEqual(fate);
});
