// The packet ids of messages that have left the queue unfinished. recovery.test.ts has those of dead letters.
import { expect, test } from 'vitest';
import { JournalTables } from '../../../src/core/broker/tables.ts';
import { PUBLISH, PUBREL } from '../../../src/core/mqtt/packet-type.ts';
import { memoryJournal } from '../../../src/core/store/memory.ts';
import { LINE_BREAKS, MOST_ORPHANS, OrphanedIds } from '../../../src/features/uplinks/outgoing/orphans.ts';
import {
  MqttBench,
  mqttForward,
  PUBACK,
  PUBCOMP,
  PUBREC,
  type Received,
  type RemoteCall,
} from '../../harness/mqtt-remote.ts';

/** Returns the ids that are released on the new connection. */
function connect(orphans: OrphanedIds, resumed = true): number[] {
  const released: number[] = [];
  orphans.attach({ maximumQos: 2, acknowledge: (_, packetId) => released.push(packetId) }, resumed);
  return released;
}

test('an id stays out of use after a restart, and is released again, until its exchange has ended', () => {
  const tables = new JournalTables(memoryJournal());
  const before = new OrphanedIds(tables, 'mqtt:up');
  for (const packetId of [7, 8]) before.addDoubtful(packetId);
  before.addHeld(9);
  before.completed(7);
  const after = new OrphanedIds(tables, 'mqtt:up');
  const released = connect(after);
  expect([after.has(7), after.has(8), released]).toEqual([false, true, [9]]);
  after.received();
  after.received();
  expect([released, new OrphanedIds(tables, 'mqtt:other').has(8)]).toEqual([[9, 8], false]);
  expect([connect(after, false), tables.all.size]).toEqual([[], 0]);
});

test('the oldest doubtful ids give way at the limit', () => {
  const orphans = new OrphanedIds(new JournalTables(memoryJournal()), 'mqtt:up');
  for (let packetId = 1; packetId <= MOST_ORPHANS + 1; packetId++) orphans.addDoubtful(packetId);
  expect([orphans.has(1), orphans.has(2), orphans.size]).toEqual([false, true, MOST_ORPHANS]);
});

test('a remote that always closes on the PUBREL costs only a few connections', () => {
  const orphans = new OrphanedIds(new JournalTables(memoryJournal()), 'mqtt:up');
  orphans.addHeld(7);
  for (let closes = 0; closes <= LINE_BREAKS; closes++)
    expect([connect(orphans), orphans.detach(true)]).toEqual([[7], true]);
  expect([connect(orphans), orphans.detach(true), orphans.has(7)]).toEqual([[], false, true]);
});

test.each([
  ['purge', 'PUBREC'],
  ['purge', 'PUBREL'],
  ['move', 'PUBREC'],
  ['move while away', 'PUBREC'],
])('a %s frees the window of the remote, although the line has died before %s', async (command, before) => {
  const WINDOW = 10;
  const b = new MqttBench({ forwards: [mqttForward('#')], cleanStart: false, maxInflight: WINDOW }, [], true);
  const [held, got, calls] = [new Set<number>(), [] as string[], [] as RemoteCall[]];
  b.onCall = (call) => {
    const dies = calls.push(call) === 1;
    call.pongs = true;
    call.script = (packet) => {
      const { type, packetId, payload, qos } = packet as Received;
      if (type === PUBREL && !dies && held.delete(packetId)) call.ack(PUBCOMP, packetId);
      if (type !== PUBLISH) return;
      // With a full window, mosquitto acknowledges and discards.
      if (qos === 2) held.add(packetId);
      else if (held.size < WINDOW) got.push(payload);
      if (!dies || before === 'PUBREL') call.ack(qos === 2 ? PUBREC : PUBACK, packetId);
    };
    call.accept(null, !dies);
  };
  b.bridge.take();
  await b.bridge.start();
  for (let i = 0; i < WINDOW; i++) b.publish('a', 'old', 2);
  await b.run(1000);
  expect(held.size).toBe(WINDOW);
  if (command === 'move while away') {
    calls[0].drop();
    await b.state('retrying');
  }
  await (command === 'purge' ? b.queue.purgeUnsent() : b.queue.moveTo(new MqttBench().queue));
  calls[0].drop();
  await b.state('retrying');
  for (let i = 0; i < 20; i++) b.publish('a', 'new', 1);
  await b.run(2000);
  expect([got.length, held.size]).toEqual([20, 0]);
});
