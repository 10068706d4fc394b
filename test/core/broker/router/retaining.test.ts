// Which messages the router retains within its limits, and what it tells the journal of them.
import { describe, expect, it } from 'vitest';
import { pathBytes } from '../../../../src/core/base/flow/ledger.ts';
import { RETAINED_NODE_BYTES } from '../../../../src/core/broker/router/retained.ts';
import { givenTime, UNKNOWN_TIME } from '../../../../src/core/mqtt/arrival-time.ts';
import type { Publication } from '../../../../src/core/mqtt/message.ts';
import { Diary } from '../diary.ts';
import { place, publicationOf } from './place.ts';

const SERVER = { kind: 'server', clientId: '', username: null, bridge: null } as const;

function retaining(durable = true) {
  const journal: Diary = Object.assign(new Diary(), { durable });
  const bench = place(journal);
  const refused: string[] = [];
  bench.routes.onRetainedRefused = ({ topic }, delivered) => refused.push(delivered ? `${topic}, delivered` : topic);
  const retain = (topic: string, payload = 'x', more: Partial<Publication> = {}): Publication => {
    const publication = publicationOf(topic, payload, { retain: true, ...more });
    bench.deliver(publication);
    return publication;
  };
  const values = (filter = '#') =>
    [...bench.routes.retained(filter)].map(({ topic, payload }) => `${topic} ${Buffer.from(payload)}`);
  return { ...bench, journal, refused, retain, values };
}

describe('the journal', () => {
  it.each([true, false])('gets each change, if it is durable (%s)', (durable) => {
    const { routes, clock, journal, retain } = retaining(durable);
    const stored = [retain('a'), retain('a', ''), retain('a', '')].map((publication) => publication.stored);
    retain('b', 'x', { expiresAt: clock.steady() + 1000 });
    clock.advance(2000);
    routes.sweep();
    expect(stored).toEqual([durable, durable, false]);
    expect(journal.told).toEqual(
      durable ? ['retainedPut a', 'retainedDelete a', 'retainedPut b', 'retainedDelete b'] : [],
    );
  });

  it.each([
    [1, true, 1],
    [0, true, 0],
    [1, false, 0],
  ] as const)('delays a repeated deletion of QoS %i (durable: %s) by %i commits', (qos, durable, waiting) => {
    const { journal, retain } = retaining(durable);
    journal.mode = 'held';
    retain('a', '', { qos });
    expect(journal.waiting).toBe(waiting);
  });

  it("keeps the state of a bridge, but none of the gateway's other values", () => {
    const { journal, retain } = retaining();
    retain('uptime', 'x', { origin: SERVER });
    retain('state', 'x', { origin: { ...SERVER, bridge: 'mqtt:b' } });
    expect(journal.told).toEqual(['retainedPut state']);
  });

  it('that is full is needed only for a new topic', () => {
    const { routes, journal, refused, retain } = retaining();
    const needs = () => ['old', 'new'].map((topic) => routes.retainNeedsStore(publicationOf(topic)));
    retain('old');
    expect(needs()).toEqual([false, false]);
    journal.accepting = false;
    expect([needs(), refused]).toEqual([[false, true], ['new']]);
  });

  it('that is full still takes a message that was accepted earlier', () => {
    const { journal, retain, values } = retaining();
    journal.accepting = false;
    retain('will', 'x', { promised: true });
    expect(values()).toEqual(['will x']);
  });
});

describe('limits', () => {
  it.each<[string, (bench: ReturnType<typeof retaining>) => unknown]>([
    ['count', ({ routes }) => (routes.retainedLimits = { messages: 1, bytes: 0 })],
    ['size', ({ routes }) => (routes.retainedLimits = { messages: 0, bytes: 1 })],
    ['quota', ({ routes }) => (routes.mayRetain = () => false)],
    ['memory', ({ ledger }) => (ledger.keptLimit = 1)],
    ['store', ({ journal }) => (journal.accepting = false)],
  ])("of the %s keep out a new topic, but not a new value or the gateway's own", (_, limit) => {
    const bench = retaining();
    const { routes, refused, retain, values } = bench;
    retain('old', '1');
    limit(bench);
    expect(['old', 'new', '$CONTROL/x'].map((topic) => routes.mayKeep(publicationOf(topic)))).toEqual([
      true,
      false,
      true,
    ]);
    retain('old', '2');
    retain('new');
    retain('own', '3', { origin: SERVER });
    expect(values()).toEqual(['old 2', 'own 3']);
    expect(refused).toEqual(['new', 'new, delivered']);
  });

  it('admit a new topic that just fits, with its path in the tree', () => {
    const { routes } = retaining();
    const bytes = routes.retainedBytes + publicationOf('t').message().bytes + pathBytes('t', RETAINED_NODE_BYTES);
    routes.retainedLimits = { messages: 1, bytes };
    routes.mayRetain = () => true;
    expect(['x', 'xx'].map((payload) => routes.mayKeep(publicationOf('t', payload)))).toEqual([true, false]);
  });

  it('remove a value whose successor does not fit, rather than leave it stale', () => {
    const { routes, retain, values } = retaining();
    retain('t', '1');
    routes.retainedLimits = { messages: 0, bytes: routes.retainedBytes + 1 };
    retain('t', '22');
    expect(values()).toEqual(['t 22']);
    retain('t', '333');
    expect(values()).toEqual([]);
  });

  it('count the tree as well as the messages', () => {
    const { ledger, retain } = retaining();
    const { bytes } = retain('t').message();
    expect(ledger.of('retained')).toBeGreaterThan(bytes);
  });
});

it('a command is never retained', () => {
  const { retain, values } = retaining();
  retain('$CONTROL/x');
  expect(values('$CONTROL/#')).toEqual([]);
});

it('every retained message has a time, even if that is unknown', () => {
  const { routes, retain } = retaining();
  routes.restore([publicationOf('a', 'x', { arrived: givenTime(5) }).message(), publicationOf('b').message()]);
  retain('c');
  expect([...routes.retained('#')].map(({ arrived }) => arrived)).toEqual([givenTime(5), UNKNOWN_TIME, UNKNOWN_TIME]);
});

it('a counter hears of the messages that exist, and then of each change', () => {
  const { routes, retain } = retaining();
  const heard: string[] = [];
  retain('a');
  routes.countRetained(({ topic }, by) => heard.push(`${topic} ${by}`));
  expect([routes.forget('a'), routes.forget('a')]).toEqual([true, false]);
  expect(heard).toEqual(['a 1', 'a -1']);
});

it('a search includes a QoS 2 message that is retained meanwhile, unless it must arrive once', () => {
  const { routes, retain } = retaining();
  const searches = [routes.retainedInPieces('#'), routes.retainedInPieces('#', true)];
  retain('a', 'x', { qos: 2 });
  expect(searches.map((search) => search.next().done)).toEqual([false, true]);
});
