// Routes: computed once and cached, never stale, always bounded.
import { describe, expect, it, vi } from 'vitest';
import { ENTRY_BYTES, MAP_BYTES, OBJECT_BYTES, pathBytes, textBytes } from '../../../../src/core/base/flow/ledger.ts';
import { NODE_BYTES } from '../../../../src/core/broker/router/trie.ts';
import { Ear, place, publicationOf } from './place.ts';

describe('a route', () => {
  it('is computed once, and again after every change', () => {
    const { routes, subscribe } = place();
    const ear = new Ear('a');
    subscribe(ear, 'a/+');
    const first = routes.route('a/b');
    expect(routes.route('a/b')).toBe(first);
    subscribe(ear, 'other');
    expect(routes.route('a/b')).not.toBe(first);
    routes.unsubscribe(ear, 'a/+');
    expect(routes.route('a/b').targets).toEqual([]);
  });

  it('of a long topic works but is not cached', () => {
    const { routes, subscribe, publish } = place();
    const ear = new Ear('a');
    subscribe(ear, '#');
    const topic = 'x'.repeat(60_000);
    expect(routes.route(topic)).not.toBe(routes.route(topic));
    publish(topic);
    expect(ear.heard).toEqual([topic]);
  });

  it.each(['t', 'long/'.repeat(100)])(
    'has no receivers once it is stale, even if a caller has kept it (%#)',
    (topic) => {
      const { routes, subscribe } = place();
      const ear = new Ear('gone');
      subscribe(ear, '#');
      subscribe(ear, '$share/g/#');
      const kept = routes.route(topic);
      expect([kept.targets.length, kept.groups.length]).toEqual([1, 1]);
      routes.sweep();
      expect(kept.targets.length).toBe(1);
      for (const filter of ['#', '$share/g/#']) routes.unsubscribe(ear, filter);
      routes.sweep();
      expect([kept.targets, kept.groups]).toEqual([[], []]);
    },
  );

  it('that has been replaced has no receivers', () => {
    const { routes, subscribe } = place();
    subscribe(new Ear('a'), 't');
    const kept = routes.route('t');
    subscribe(new Ear('b'), 't');
    expect(routes.route('t').targets.length).toBe(2);
    expect(kept.targets).toEqual([]);
  });

  it('omits receivers that may not read the topic under current permissions', () => {
    const { routes, subscribe, publish } = place();
    let secret = true;
    const ear = new Ear('a', (topic) => secret || topic !== 't');
    subscribe(ear, '#');
    expect(publish('t')).toBe(1);
    secret = false;
    routes.invalidate();
    expect(publish('t')).toBe(0);
    expect(publish('u')).toBe(1);
  });

  it('serves receivers in the order of their subscriptions; one that subscribes again keeps its place', () => {
    const { subscribe, routes } = place();
    const ears = ['a', 'b', 'c'].map((name) => new Ear(name));
    for (const ear of ears) subscribe(ear, 't');
    expect(subscribe(ears[0], 't')).toBe(true);
    expect(routes.route('t').targets.map((target) => target.receiver.clientId)).toEqual(['a', 'b', 'c']);
    expect(routes.subscriptionCount).toBe(3);
  });
});

describe('retained messages', () => {
  it('are found as live ones are, though the store changes while they are read', () => {
    const { routes, publish } = place();
    for (let n = 0; n < 100; n++) publish(`t/${n}`, true);
    const found = routes.retained('t/#');
    const topics = new Set<string>();
    for (let n = 0; n < 50; n++) topics.add(found.next().value?.topic ?? '');
    for (let n = 0; n < 100; n++) routes.forget(`t/${n}`);
    publish('t/new', true);
    for (let step = found.next(); step.done !== true; step = found.next()) topics.add(step.value?.topic ?? '');
    expect(topics.size).toBeGreaterThanOrEqual(50);
    expect(routes.retainedCount).toBe(1);
  });
});

it('a search for retained messages that finds nothing pauses now and then', () => {
  const { routes, publish } = place();
  for (let n = 0; n < 20_000; n++) publish(`t/${n}/x`, true);
  const found = routes.retainedInPieces('t/+/y');
  const pauses: unknown[] = [];
  for (let step = found.next(); step.done !== true; step = found.next()) pauses.push(step.value);
  expect(pauses.length).toBeGreaterThan(10);
  expect(new Set(pauses)).toEqual(new Set([null]));
  expect(routes.retained('t/+/y').next().done).toBe(true);
});

it.each(['t', '$share/g/t'])('%s is counted once, however often it is subscribed or unsubscribed', (filter) => {
  const { routes, subscribe } = place();
  const ear = new Ear('a');
  const state = (): unknown[] => [
    routes.subscriptionCount + routes.sharedCount,
    routes.isSubscribed('t'),
    routes.subscribers('t'),
  ];
  expect([subscribe(ear, filter), subscribe(ear, filter)]).toEqual([false, true]);
  expect(state()).toEqual([1, true, [ear]]);
  expect([routes.unsubscribe(ear, filter), routes.unsubscribe(ear, filter)]).toEqual([true, false]);
  expect(state()).toEqual([0, false, []]);
});

describe('a subscription', () => {
  it.each([
    ['t', 0],
    ['$share/g/t', 4],
  ])('to %s leaves the others in place when it ends, and no memory after the last', (filter, changes) => {
    const { routes, ledger, subscribe } = place();
    const onMembers = vi.spyOn(routes, 'onMembers');
    const [first, last] = [new Ear('a'), new Ear('b')];
    const emptyBytes = ledger.of('subscriptions');
    for (const ear of [first, last, last]) subscribe(ear, filter);
    routes.unsubscribe(first, filter);
    expect([routes.subscribers('t'), routes.filterCount]).toEqual([[last], 1]);
    routes.unsubscribe(last, filter);
    expect([ledger.of('subscriptions'), routes.filterCount]).toEqual([emptyBytes, 0]);
    expect(onMembers).toHaveBeenCalledTimes(changes);
  });

  const RECORDS_BYTES = 2 * (OBJECT_BYTES + ENTRY_BYTES);

  it.each([
    ['topic', RECORDS_BYTES],
    ['$share/g/topic', RECORDS_BYTES + 2 * (MAP_BYTES + OBJECT_BYTES)],
  ])('to %s needs room for its records, its filter and a new path in the tree', (filter, recordsBytes) => {
    const { routes, ledger, subscribe } = place();
    const ownBytes = recordsBytes + textBytes(filter);
    // Subscriptions may use half of this limit.
    ledger.keptLimit = 2 * (ledger.of('subscriptions') + ownBytes + pathBytes(filter, NODE_BYTES));
    expect(routes.hasRoomFor(filter)).toBe(true);
    ledger.keptLimit--;
    expect(routes.hasRoomFor(filter)).toBe(false);
    subscribe(new Ear('a'), filter);
    expect(ledger.of('subscriptions')).toBeGreaterThan(ownBytes);
  });

  it('that is shared ranks before newer ones, and keeps its rank when it is replaced', () => {
    const { routes, subscribe } = place();
    const [member, later] = [new Ear('a'), new Ear('b')];
    const rank = () => routes.route('t').groups[0].peek(publicationOf('t'))?.order ?? Number.NaN;
    subscribe(member, '$share/g/t');
    const before = rank();
    subscribe(later, 't');
    subscribe(member, '$share/g/t');
    expect(rank()).toBe(before);
    expect(routes.route('t').targets[0].order).toBeGreaterThan(before);
  });

  it('beyond the limit of matching filters is ignored and reported for each topic', () => {
    const { routes, subscribe } = place();
    const reported: string[] = [];
    routes.maxMatching = 2;
    routes.onCrowded = ({ clientId }, topic, excess) =>
      reported.push(`${clientId} ${topic} ${excess.map(({ filter }) => filter)}`);
    const [greedy, modest] = [new Ear('greedy'), new Ear('modest')];
    for (const ear of [greedy, modest]) for (const filter of ['a/+', '+/+']) subscribe(ear, filter);
    subscribe(greedy, '#', { qos: 2 });
    for (const topic of ['a/1', 'a/2']) expect(routes.route(topic).targets.map(({ qos }) => qos)).toEqual([0, 0]);
    expect(reported).toEqual(['greedy a/1 #', 'greedy a/2 #']);
  });
});

it('the version only grows, so that no stale route becomes current again', () => {
  const { routes, subscribe } = place();
  const ear = new Ear('a');
  const rotate = vi.spyOn(routes.topics, 'rotate').mockReturnValue(true);
  const growth = (change: () => void): number => {
    const { version } = routes;
    change();
    return routes.version - version;
  };
  expect(growth(() => subscribe(ear, 't'))).toBe(1);
  expect(growth(() => routes.unsubscribe(ear, 't'))).toBe(1);
  expect(growth(() => routes.invalidate())).toBe(1);
  expect(growth(() => routes.rotateTopicWindows())).toBe(1);
  rotate.mockReturnValue(false);
  expect(growth(() => routes.rotateTopicWindows())).toBe(0);
});

it('a route for one message is not cached', () => {
  const { routes } = place();
  expect(routes.route('t', true)).not.toBe(routes.route('t'));
});

it('the work of a search counts both the nodes and the subscriptions that it finds', () => {
  const work = (topic: string, receivers: number): number => {
    const { routes, subscribe } = place();
    for (let i = 0; i < receivers; i++) subscribe(new Ear(`e${i}`), topic);
    routes.route(topic);
    return routes.searched;
  };
  expect(work('a', 3)).toBe(work('a', 1) + 2);
  expect(work('a/b/c', 1)).toBe(work('a', 1) + 2);
});

it('cached names, counts, routes and targets each add to the memory of the caches', () => {
  const { routes, ledger, subscribe } = place();
  subscribe(new Ear('a'), 'heard');
  const steps = [
    () => routes.known.add('heard', Buffer.from('heard'), 0, 5),
    () => routes.topics.of('heard'),
    () => routes.route('heard', true),
    () => routes.route('heard'),
  ];
  for (const step of steps) {
    const before = ledger.of('caches');
    step();
    expect(ledger.of('caches')).toBeGreaterThan(before);
  }
});

it('cached names let go of their routes when the routes outgrow their memory', () => {
  const { routes, subscribe } = place();
  for (let i = 0; i < 500; i++) subscribe(new Ear(`e${i}`), '#');
  const known = routes.known.add('t', Buffer.from('t'), 0, 1);
  known.route = routes.route('t');
  for (let i = 0; i < 400; i++) routes.route(`t/${i}`);
  expect(known.route).toBeNull();
});
