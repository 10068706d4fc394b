// The PUBLISH packets that a client gets, whether they are forwarded as they came, alone or in runs, or encoded again.
import { describe, expect, test, vi } from 'vitest';
import { SHARE_BYTES, SharedBytes } from '../../../../src/core/base/bytes/shared-bytes.ts';
import { PIECE_BYTES } from '../../../../src/core/base/bytes/slab.ts';
import type { Target } from '../../../../src/core/broker/delivery/delivery.ts';
import { newFrame } from '../../../../src/core/mqtt/codec/codec.ts';
import { readFrame } from '../../../../src/core/mqtt/codec/frame.ts';
import { decodePublish, encodePublish, newScan } from '../../../../src/core/mqtt/codec/publish.ts';
import { Publication } from '../../../../src/core/mqtt/message.ts';
import type { Qos, Version } from '../../../../src/core/mqtt/packet.ts';
import { message, ORIGIN } from '../../../harness/journal.ts';
import { OutboxBench, publicationOf } from './bench.ts';

/** Packets do not begin at the start of their chunk. */
const START = 3;

/** The first of `count` equal packets on the topic "t", as the reader hands it on. */
function arrived(version: Version, qos: Qos, payload = Buffer.from('x'), count = 1): Publication {
  const packet = encodePublish(version, {
    topic: 't',
    payload,
    qos,
    retain: false,
    dup: false,
    packetId: 777,
    properties: null,
  });
  const chunk = Buffer.concat([Buffer.alloc(START), ...Array(count).fill(packet)]);
  const [frame, scan, publication] = [newFrame(), newScan(), new Publication(ORIGIN)];
  readFrame(chunk, START, chunk.length, frame, chunk.length);
  decodePublish(chunk, frame, version, scan, publication);
  // As the router does for an ordinary topic.
  publication.hasHarmlessTopic = true;
  return Object.assign(publication, { wireVersion: version, packetStart: START, packetIdAt: scan.packetIdAt });
}

function deliverRun(bench: OutboxBench, version: Version = 5, target: Partial<Target> = {}): void {
  const first = arrived(version, 0, Buffer.from('x'), 2);
  bench.outbox.deliverRun(first, bench.target(target), START, first.buffer.length, 2, first.payloadEnd - START);
}

function deliverSingly(bench: OutboxBench, version: Version = 5, target: Partial<Target> = {}): void {
  for (let i = 0; i < 2; i++) bench.outbox.deliver(arrived(version, 0), bench.target(target));
}

describe.each([
  ['in a run', deliverRun],
  ['one by one', deliverSingly],
])('two packets %s', (_, deliver) => {
  describe.each([
    [4, 4, 6],
    [5, 4, 6],
    [4, 5, 7],
    [5, 5, 7],
  ] as const)('from version %i to %i', (from, version, bytes) => {
    test(`fit a Maximum Packet Size of ${bytes}`, () => {
      const bench = new OutboxBench('clean').connect({ version, maximumPacketSize: bytes });
      deliver(bench, from);
      expect(bench.packets()).toMatchObject(Array(2).fill({ topic: 't', payload: Buffer.from('x') }));
      expect(bench.stats).toMatchObject({ sent: 2, sentBytes: 2 * bytes, books: { offered: 2, delivered: 2 } });
    });

    test('are dropped below that', () => {
      const bench = new OutboxBench('clean').connect({ version, maximumPacketSize: bytes - 1 });
      deliver(bench, from);
      expect([bench.sent(), bench.stats.droppedTooLarge, bench.outbox.books.delivered]).toEqual([[], 2, 0]);
    });
  });

  test('get the Subscription Identifiers', () => {
    const bench = new OutboxBench('clean').connect();
    deliver(bench, 5, { subscriptionIdentifiers: [3, 4] });
    expect(bench.packets()).toMatchObject(Array(2).fill({ properties: { subscriptionIdentifiers: [3, 4] } }));
  });

  test.each([
    [1, 1, ['t', '']],
    [0, 1, ['t', 't']],
    [1, 0, ['t', 't']],
  ])('with %i aliases of ours and %i of the client have the topics %j', (topicAliases, topicAliasMaximum, topics) => {
    const bench = new OutboxBench('clean', { topicAliases }).connect({ topicAliasMaximum });
    deliver(bench);
    expect(bench.sent()).toEqual(topics);
  });

  test.each([
    ['resumable', true, 0],
    ['resumable', false, 2],
    ['clean', true, 2],
  ] as const)('for an absent %s session with queue_qos0 %s count as %i drops', (kind, queueQos0, droppedOffline) => {
    const bench = new OutboxBench(kind, { queueQos0 });
    deliver(bench);
    expect(bench.stats).toMatchObject({
      droppedOffline,
      books: { offered: 2, delivered: 0, waiting: 2 - droppedOffline },
    });
  });

  test('wait for a slow client', () => {
    const bench = new OutboxBench('clean').connect().stall();
    deliver(bench);
    expect([bench.sent(), bench.catchUp().sent()]).toEqual([[], ['t', 't']]);
  });
});

test.each([0, 1, 2] as const)('a packet of QoS 2 that goes out at QoS %i has the identifier of its session', (qos) => {
  const bench = new OutboxBench('clean').connect();
  bench.outbox.deliver(arrived(5, 2), bench.target({ qos }));
  expect(bench.packets()).toMatchObject([{ qos, packetId: qos === 0 ? 0 : 1, dup: false, payload: Buffer.from('x') }]);
});

test.each([4, 5] as const)('a large payload goes to a client of version %i without a copy', (version) => {
  const bench = new OutboxBench('clean').connect({ version });
  const reserve = vi.spyOn(bench.writer, 'reserve');
  const publication = arrived(5, 1, Buffer.alloc(SHARE_BYTES, 'x'));
  publication.shared = new SharedBytes(publication.buffer as Buffer);
  bench.outbox.deliver(publication, bench.target());
  expect([publication.shared?.holders, reserve.mock.calls[0][0] < 100]).toEqual([1, true]);
  expect(bench.packets().map((packet) => 'payload' in packet && String(packet.payload))).toEqual([
    'x'.repeat(SHARE_BYTES),
  ]);
});

test('a large run goes out without a copy', () => {
  const bench = new OutboxBench('clean').connect();
  const first = arrived(5, 0, Buffer.alloc(SHARE_BYTES / 2), 2);
  first.shareRun(START, first.buffer.length);
  bench.outbox.deliverRun(first, bench.target(), 0, first.buffer.length, 2, first.payloadEnd);
  expect([first.shared?.holders, bench.sent()]).toEqual([1, ['t', 't']]);
});

test.each([
  [PIECE_BYTES, true],
  [PIECE_BYTES + 1, false],
])('an idle client holds on to a message of %i bytes: %s', (bytes, holds) => {
  const { peer } = new OutboxBench('clean').connect().outbox;
  const kept = message('t', 'x'.repeat(bytes - message('t', '').bytes));
  const view = peer?.view(kept);
  expect(peer?.view(kept) === view).toBe(holds);
});

test('an alias is used alone only after it was sent with its topic', () => {
  const bench = new OutboxBench('clean', { topicAliases: 2 }).connect({ topicAliasMaximum: 2, maximumPacketSize: 500 });
  const long = 'x'.repeat(300);
  bench.deliver('a', 0, { payloadBytes: 500 });
  bench.deliverEach([long, 'a', 'a', 'b', 'b', 'c'], 0);
  expect(bench.packets()).toMatchObject([
    { topic: long, properties: null },
    { topic: 'a', properties: { topicAlias: 1 } },
    { topic: '', properties: { topicAlias: 1 } },
    { topic: 'b', properties: { topicAlias: 2 } },
    { topic: '', properties: { topicAlias: 2 } },
    { topic: 'c', properties: null },
  ]);
});

test.each([
  [8500, 2],
  [12_000, 0],
])('after %i ms of ten seconds, a retransmission has %i left', (ms, left) => {
  const bench = new OutboxBench('resumable').connect();
  bench.deliver('t', 1, { expiresAt: bench.clock.steady() + 10_000 });
  bench.clock.advance(ms);
  expect(bench.reconnect().packets()).toMatchObject([{ properties: { messageExpiryInterval: left } }]);
});

test("a subscription adds its identifier to the publisher's properties, and nothing else", () => {
  const bench = new OutboxBench('clean').connect();
  const publication = publicationOf('t', 0);
  publication.replaceProperties({ contentType: 'text' });
  bench.outbox.deliver(publication, bench.target({ subscriptionIdentifiers: [3] }));
  expect(bench.packets()[0]).toHaveProperty('properties', { contentType: 'text', subscriptionIdentifiers: [3] });
});

test.each([true, false])('with Retain As Published %s, RETAIN is the same', (retainAsPublished) => {
  const bench = new OutboxBench('clean').connect();
  for (const retain of [true, false]) bench.deliver('t', 0, { retain, target: { retainAsPublished } });
  expect(bench.packets()).toMatchObject([{ retain: retainAsPublished }, { retain: false }]);
});

test.each([
  ['', 'site/t'],
  ['site/', 't'],
])('with the mount point "%s", a hook hears once of "%s"', (mount, topic) => {
  const sent = vi.fn();
  const bench = new OutboxBench('resumable').connect({ mount, sent });
  bench.deliver('site/t', 1);
  expect(bench.reconnect({ mount, sent }).sent()).toEqual([`${topic} DUP`]);
  expect(sent).toHaveBeenCalledOnce();
});
