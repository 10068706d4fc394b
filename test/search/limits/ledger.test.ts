// Checks the ledger against V8: for each kind of client state, in its worst case, the counted size is within 25% of the
// growth of heap and buffers, and returns to zero on release.
import { beforeEach, expect, test } from 'vitest';
import { Ledger } from '../../../src/core/base/flow/ledger.ts';
import type { Target } from '../../../src/core/broker/delivery/delivery.ts';
import { newDeliveryStats } from '../../../src/core/broker/delivery/delivery.ts';
import { Outbox } from '../../../src/core/broker/delivery/outbox.ts';
import { Routes } from '../../../src/core/broker/router/routes.ts';
import { type Origin, Publication } from '../../../src/core/mqtt/message.ts';
import type { Properties } from '../../../src/core/mqtt/property.ts';
import { memoryJournal } from '../../../src/core/store/memory.ts';
import { FakeClock } from '../../harness/clock.ts';
import { collect } from '../../harness/live-bytes.ts';
import { testQueues } from '../../harness/queues.ts';

const clock = new FakeClock();
const ORIGIN: Origin = { kind: 'client', clientId: 'c', username: null, bridge: null };
const parts = testQueues({ clock });
let stats = newDeliveryStats();
beforeEach(() => {
  stats = newDeliveryStats();
});

/** Heap and buffers in use. */
function usedBytes(): number {
  const { heapUsed, arrayBuffers } = collect();
  return heapUsed + arrayBuffers;
}

/** A separately allocated string, like a decoder's. */
function own(text: string): string {
  return Buffer.from(text).toString();
}

function outbox(clientId: string): Outbox {
  const limits = {
    inflight: 100,
    queueLength: 0,
    queueBytes: 0,
    queueQos0: false,
    writeBuffer: 1 << 20,
    topicAliases: 0,
  };
  const nothing = (): void => {};
  return new Outbox(
    {
      clientId,
      clock,
      journal: memoryJournal(),
      limits,
      stats,
      owner: {
        mayReceive: () => true,
        redeliver: () => 'nobody',
        roomMade: nothing,
        trouble: nothing,
        later: (go) => go(),
      },
    },
    true,
    parts,
  );
}

function targetOf(receiver: Outbox): Target {
  const target = { receiver, qos: 1, retainAsPublished: false, subscriptionIdentifiers: null, share: null, order: 0 };
  return { ...target, own: null } as Target;
}

function router(): { routes: Routes; ledger: Ledger } {
  const ledger = new Ledger();
  return { routes: new Routes(memoryJournal(), clock, ledger), ledger };
}

function publication(topic: string, bytes: number, properties: Properties | null = null): Publication {
  const made = new Publication(ORIGIN);
  made.topic = own(topic);
  made.qos = 1;
  made.buffer = Buffer.alloc(bytes);
  made.payloadEnd = bytes;
  made.properties = properties;
  return made;
}

/** Ratio of counted to measured growth during `fill`; its result stays referenced until then. */
function ratio(ledger: Ledger, fill: () => unknown): number {
  const counted = (): number => ledger.total + stats.queuedBytes;
  const beforeCounted = counted();
  const beforeUsed = usedBytes();
  const kept = fill();
  const grown = usedBytes() - beforeUsed;
  expect(kept).toBeDefined();
  return (counted() - beforeCounted) / grown;
}

const DEEP = (i: number): string => `${i}/${'a/'.repeat(126)}b`;
/** The long level differs too: Node.js 26 stores equal keys of Maps only once. */
const LONG = (i: number): string => `${i}/${i}${'x'.repeat(60_000)}`;
const WIDE_LEVELS = (i: number): string =>
  Array.from({ length: 60 }, (_, k) => `${i}-${k}-${'y'.repeat(30)}`).join('/');
const FILTERS: readonly (readonly [string, number, (i: number) => string])[] = [
  ['short filters', 10_000, (i) => `dev/${i}/t`],
  ['filters of 128 levels', 300, DEEP],
  ['filters of 64 KB', 300, LONG],
  ['filters of long levels', 300, WIDE_LEVELS],
  ['filters of wildcards', 500, (i) => `${i}/${'+/'.repeat(100)}b`],
];

test.each(FILTERS)('subscriptions: %s are counted and released', (_, count, filterOf) => {
  const { routes, ledger } = router();
  const receiver = outbox('c');
  const stored = new Map<string, unknown>();
  const found = ratio(ledger, () => {
    for (let i = 0; i < count; i++) {
      const topicFilter = own(filterOf(i));
      const row = { topicFilter, qos: 1, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
      routes.subscribe({ ...row, subscriptionIdentifier: 0, receiver, filter: topicFilter, shareName: null });
      stored.set(topicFilter, { subscriptionIdentifier: i, ...row });
    }
    return stored;
  });
  expect(found).toBeGreaterThan(0.75);
  expect(found).toBeLessThan(1.25);
  for (const topicFilter of stored.keys()) routes.unsubscribe(receiver, topicFilter);
  expect(ledger.of('subscriptions')).toBe(0);
});

const PAIRS = (): Properties => ({
  userProperties: Array.from({ length: 1000 }, (_, k) => [own(`a${k % 10}`), own('b')]),
});
const RETAINED: readonly (readonly [string, number, (i: number) => string, number, () => Properties | null])[] = [
  ['on short topics', 10_000, (i) => `dev/${i}/t`, 10, () => null],
  ['on topics of 128 levels', 300, DEEP, 10, () => null],
  ['on topics of 64 KB', 300, LONG, 10, () => null],
  ['on wide topics', 300, (i) => `${i}/${i}${'\u0436'.repeat(30_000)}`, 10, () => null],
  ['with payloads', 1000, (i) => `d/${i}`, 10_000, () => null],
  ['with a thousand user properties', 200, (i) => `d/${i}`, 10, PAIRS],
];

test.each(RETAINED)('retained messages %s are counted and released', (_, count, topicOf, bytes, propertiesOf) => {
  const { routes, ledger } = router();
  const found = ratio(ledger, () => {
    for (let i = 0; i < count; i++) {
      const made = publication(topicOf(i), bytes, propertiesOf());
      made.retain = true;
      routes.publish(made, {
        topic: '',
        version: 0,
        targets: [],
        groups: [],
        guarded: false,
        isHarmless: true,
        count: { messages: 0, bytes: 0, largestBytes: 0, keeping: false, keep: () => {} },
      });
    }
    return routes;
  });
  expect(found).toBeGreaterThan(0.75);
  expect(found).toBeLessThan(1.25);
  for (let i = 0; i < count; i++) routes.forget(topicOf(i));
  expect(ledger.of('retained')).toBe(0);
});

test('queued messages are counted and released', () => {
  const receiver = outbox('q');
  const target = targetOf(receiver);
  const found = ratio(new Ledger(), () => {
    for (let i = 0; i < 20_000; i++) receiver.deliver(publication(`dev/${i % 50}/t`, 10), target);
    return receiver;
  });
  expect(found).toBeGreaterThan(0.75);
  expect(found).toBeLessThan(1.25);
  receiver.end();
  expect(stats.queuedBytes).toBe(0);
});

test('a message that many sessions wait for counts once', () => {
  const targets = Array.from({ length: 100 }, (_, i) => targetOf(outbox(`q${i}`)));
  const found = ratio(new Ledger(), () => {
    for (let i = 0; i < 300; i++) {
      const made = publication(`dev/${i % 50}/t`, 2000);
      for (const target of targets) target.receiver.deliver(made, target);
    }
    return targets;
  });
  expect(found).toBeGreaterThan(0.75);
  expect(found).toBeLessThan(1.25);
  for (const { receiver } of targets) (receiver as Outbox).end();
  expect(stats.queuedBytes).toBe(0);
});

test('routes with many targets are counted and bounded', () => {
  const { routes, ledger } = router();
  for (let i = 0; i < 300; i++) {
    const row = { topicFilter: '#', qos: 1, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
    routes.subscribe({ ...row, subscriptionIdentifier: 0, receiver: outbox(`x${i}`), filter: '#', shareName: null });
  }
  const found = ratio(ledger, () => {
    for (let i = 0; i < 200; i++) routes.route(own(`t/${i}`));
    return routes;
  });
  expect(found).toBeGreaterThan(0.75);
  expect(found).toBeLessThan(1.25);
  for (let i = 0; i < 3000; i++) routes.route(own(`t/${i}`));
  expect(ledger.of('caches')).toBeLessThan(24 << 20);
});

test('a level taken from a long filter does not keep that filter in memory', () => {
  const { routes, ledger } = router();
  const receiver = outbox('c');
  const row = {
    qos: 1,
    noLocal: false,
    retainAsPublished: false,
    retainHandling: 0,
    subscriptionIdentifier: 0,
  } as const;
  const before = usedBytes();
  for (let i = 0; i < 500; i++) {
    const prefix = `a-level-of-some-length-${i}`;
    const long = own(`${prefix}/${'x'.repeat(60_000)}`);
    const short = own(`${prefix}/b`);
    routes.subscribe({ ...row, topicFilter: long, receiver, filter: long, shareName: null });
    routes.subscribe({ ...row, topicFilter: short, receiver, filter: short, shareName: null });
    routes.unsubscribe(receiver, long);
  }
  expect(ledger.of('subscriptions')).toBeGreaterThan(0);
  expect(usedBytes() - before).toBeLessThan(3 << 20);
});
