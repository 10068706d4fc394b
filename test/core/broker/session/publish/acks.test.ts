// When a client's acknowledgements are written, what a failure becomes, and when its input is paused for them.
import { describe, expect, test, vi } from 'vitest';
import { BlockPool, Writer } from '../../../../../src/core/base/bytes/writer.ts';
import { CLIENT_HELD_BYTES } from '../../../../../src/core/base/flow/held.ts';
import { Turn } from '../../../../../src/core/base/flow/turn.ts';
import { Acks } from '../../../../../src/core/broker/session/publish/acks.ts';
import { AWAY_TOPIC } from '../../../../../src/core/mqtt/codec/batch.ts';
import { Hold } from '../../../../../src/core/mqtt/message.ts';
import type { AckPacket, Version } from '../../../../../src/core/mqtt/packet.ts';
import { PUBACK, PUBCOMP, PUBREC } from '../../../../../src/core/mqtt/packet-type.ts';
import { memoryPair } from '../../../../../src/core/transport/memory.ts';
import { FakeClock } from '../../../../harness/clock.ts';
import { Diary } from '../../diary.ts';
import { type Came, RoomClient, settled } from '../../room.ts';

function connected(version: Version = 5, resumable = false, diskFault: string | null = null) {
  const [near, far] = memoryPair();
  const client = new RoomClient(near, version);
  const writer = new Writer(new Turn(), new BlockPool(), far);
  const user = { resumable, settled: vi.fn(), answered: vi.fn(), failed: vi.fn() };
  const journal = Object.assign(new Diary(), { diskFault, hurry: vi.fn() });
  journal.mode = 'held';
  const newConnections = { delayMs: 40, add: vi.fn(), doubted: vi.fn() };
  const parts = { journal, newConnections, clock: new FakeClock(), held: { bytes: 0, exceeded: false } };
  parts.clock.advance(5000);
  const acks = new Acks(writer, version, user, true, parts as unknown as ConstructorParameters<typeof Acks>[4]);
  const pending = (type: AckPacket['type'], bytes = 10, notifies = false): Hold => {
    const hold = new Hold();
    hold.add();
    acks.answer(type, 7, 0, hold, bytes, notifies);
    return hold;
  };
  const written = async (): Promise<Came[]> => {
    writer.flush();
    far.end();
    return await client.untilClosed();
  };
  return { ...parts, acks, writer, user, pending, written };
}

test.each([
  [5, PUBACK, 'unstored', false],
  [5, PUBREC, 'done', false],
  [5, PUBREC, 'unstored', true],
  [5, PUBCOMP, 'done', true],
  [4, PUBACK, 'done', true],
] as const)(
  'in version %i, packet type %i whose hold fails as %s closes the connection: %s',
  async (version, type, how, closes) => {
    const { pending, written, user } = connected(version, true);
    pending(type)[how](0x80);
    expect(user.failed.mock.calls).toEqual(closes ? [[7, 0x80]] : []);
    expect(await written()).toMatchObject(
      closes ? [] : [{ type, reasonCode: 0x80, properties: { reasonString: expect.any(String) } }],
    );
  },
);

test('a client that asks for order is closed for a deferred message, and told of a rejected one', async () => {
  const { acks, pending, written, user } = connected();
  acks.keepsOrder = true;
  acks.answer(PUBACK, 6, 0x97, null);
  pending(PUBACK).done(0x97);
  expect(user.failed).toHaveBeenCalledOnce();
  expect(await written()).toMatchObject([{ type: PUBACK, packetId: 6, reasonCode: 0x97 }]);
});

test.each([
  [29_999, 0],
  [30_000, 0x80],
])('without a session, PUBREC waits for a store that recovers after %i ms, and says %i', async (ms, reasonCode) => {
  const { pending, written, clock, journal, held } = connected();
  pending(PUBREC).unstored(0x80);
  clock.advance(ms);
  journal.commit();
  expect(await written()).toMatchObject([{ type: PUBREC, reasonCode }]);
  expect([held.bytes, clock.waiting]).toEqual([0, 0]);
});

test.each([
  ['unstored', 0x80, null, true],
  ['done', 0x80, 'EIO', true],
  ['done', 0x80, null, false],
  ['done', 0, 'EIO', false],
] as const)(
  'a batch that ends as %s with code %i and disk fault %s gets a notice: %s',
  async (how, reasonCode, fault, notified) => {
    const { pending, written } = connected(5, false, fault);
    pending(PUBACK, 10, true)[how](reasonCode);
    const notice = { topic: AWAY_TOPIC, payload: '', qos: 0, retain: false, dup: false };
    expect(await written()).toMatchObject([...(notified ? [notice] : []), { type: PUBACK, reasonCode }]);
  },
);

test.each([
  ['their number', 4, 10, false, 2],
  ['their bytes', 100, CLIENT_HELD_BYTES / 4, false, 2],
  ['the memory of all clients', 100, 10, true, 0],
])('pending acknowledgements pause the input by %s', async (_, most, bytes, exceeded, resumesAt) => {
  const { acks, pending, held, journal } = connected();
  const holds = [1, 2, 3].map(() => pending(PUBACK, bytes));
  expect(acks.isFull(most)).toBe(false);
  holds.push(pending(PUBREC, bytes));
  held.exceeded = exceeded;
  expect([acks.isFull(most), acks.unacknowledged, held.bytes]).toEqual([true, 3, 4 * bytes]);
  const left = acks.whenDrained(most).then(() => acks.unanswered);
  expect(journal.hurry).toHaveBeenCalledOnce();
  for (const hold of holds) {
    hold.done();
    await settled(1);
  }
  expect([await left, acks.isFull(most), acks.unacknowledged]).toEqual([resumesAt, false, 0]);
});

test('a pending failure that will close the connection pauses the input at once', () => {
  const { acks, pending } = connected(4);
  pending(PUBACK);
  acks.answer(PUBACK, 8, 0x97, null);
  expect(acks.isFull(100)).toBe(true);
});

test('a stop waits for pending acknowledgements until the connection closes', async () => {
  const { acks, pending } = connected();
  pending(PUBACK);
  const emptied = acks.emptied().then(() => 'emptied');
  expect(await Promise.race([emptied, settled(1)])).toBeUndefined();
  acks.close();
  expect(await emptied).toBe('emptied');
});

test('a failed hold pauses the input of an older client until all earlier ones are answered', async () => {
  const { acks, pending } = connected(4);
  const holds = [pending(PUBACK), pending(PUBACK)];
  const failed = new Hold();
  failed.add();
  failed.done(0x97);
  acks.answer(PUBACK, 8, 0, failed);
  expect(acks.isFull(100)).toBe(true);
  const left = acks.whenDrained(100).then(() => acks.unanswered);
  for (const hold of holds) {
    hold.done();
    await settled(1);
  }
  expect(await left).toBe(0);
});

test('a refusal keeps its code, and the connection, whether it waits or not', async () => {
  const { acks, pending, written } = connected(5, true);
  acks.answer(PUBREC, 6, 0x87, null);
  const hold = pending(PUBACK);
  acks.answer(PUBREC, 8, 0x87, null);
  acks.answer(PUBACK, 9, 0x10, hold);
  hold.done();
  expect(await written()).toMatchObject([
    { reasonCode: 0x87 },
    { reasonCode: 0 },
    { reasonCode: 0x87 },
    { reasonCode: 0x10, properties: null },
  ]);
});

test('a batch that is refused at once gets its notice too', async () => {
  const { acks, written } = connected();
  acks.answer(PUBACK, 7, 0x97, null, 0, true);
  expect(await written()).toMatchObject([{ topic: AWAY_TOPIC }, { reasonCode: 0x97 }]);
});

test('nothing is written or counts as answered once the writer is closed', () => {
  const { acks, writer, user } = connected();
  writer.close();
  acks.answer(PUBACK, 7, 0x97, null, 0, true);
  expect([writer.queuedBytes, user.answered.mock.calls]).toEqual([0, []]);
});

test('a commit is not hurried if no acknowledgement waits for it', () => {
  const { acks, journal } = connected();
  acks.hurry();
  expect(journal.hurry).not.toHaveBeenCalled();
});

describe('the delay of a commit', () => {
  test.each([
    [100, true, 1],
    [100, false, 0],
    [0, true, 0],
  ])(
    'is at first that of all new connections; with ack_delay %i and a wait (%s), they are charged %i',
    (ackDelayMs, waits, count) => {
      const { acks, journal, newConnections, pending } = connected();
      Object.assign(journal, { ackDelayMs });
      expect(acks.published()).toBe(newConnections.delayMs);
      acks.waitsFor(waits ? pending(PUBACK) : new Hold());
      expect(newConnections.add).toHaveBeenCalledTimes(count);
    },
  );

  test.each([
    [0, 100],
    [1000, 40],
  ])(
    'for a client with a round trip of %i ms that publishes a second after each answer becomes %i ms',
    (roundTripMs, delayMs) => {
      const { acks, journal, clock, pending } = connected();
      Object.assign(journal, { ackDelayMs: 100 });
      clock.advance(roundTripMs);
      acks.heard();
      clock.advance(1000);
      for (let i = 0; i < 3; i++) {
        const waitMs = acks.published();
        const hold = pending(PUBACK);
        acks.waitsFor(hold);
        clock.advance(waitMs);
        hold.done();
        clock.advance(1000);
      }
      expect(acks.published()).toBe(delayMs);
    },
  );
});
