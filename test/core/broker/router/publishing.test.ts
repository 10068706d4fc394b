// Whom the router gives a message or a run of messages, what it counts, and when a receiver makes it refuse.
import { describe, expect, it, vi } from 'vitest';
import { SHARE_BYTES, SpareBuffers } from '../../../../src/core/base/bytes/shared-bytes.ts';
import { Slab } from '../../../../src/core/base/bytes/slab.ts';
import { WordView } from '../../../../src/core/base/bytes/words.ts';
import type { Receiver } from '../../../../src/core/broker/delivery/delivery.ts';
import type { Publication } from '../../../../src/core/mqtt/message.ts';
import { Diary } from '../diary.ts';
import { Ear, place, publicationOf } from './place.ts';

const SHARED = '$share/g/t';
const earWith = (more: Partial<Receiver>): Ear => Object.assign(new Ear('a'), more);

describe('a message', () => {
  it('is counted for its topic', () => {
    const { routes, subscribe, deliver } = place();
    deliver(publicationOf('t', 'long'));
    subscribe(new Ear('a'), SHARED);
    expect(deliver(publicationOf('t'))).toBe(1);
    subscribe(new Ear('b'), 't');
    expect(deliver(publicationOf('t'))).toBe(2);
    expect(routes.route('t').count).toMatchObject({ messages: 3, bytes: 6, largestBytes: 4 });
  });

  it.each([true, false])('is kept as the last of its topic only if that is wanted (%s)', (keeping) => {
    const { routes } = place();
    const count = { messages: 0, bytes: 0, largestBytes: 0, keeping, keep: vi.fn() };
    routes.publish(publicationOf('t'), { ...routes.route('t'), count });
    expect(count.keep).toHaveBeenCalledTimes(keeping ? 1 : 0);
  });

  it.each([
    ['client', 'a', 0],
    ['client', 'other', 1],
    ['bridge', 'a', 1],
  ] as const)('of the %s "%s" reaches %i subscriptions of "a" with No Local', (kind, clientId, receivers) => {
    const { subscribe, deliver } = place();
    subscribe(new Ear('a'), 't', { noLocal: true });
    expect(deliver(publicationOf('t', 'x', { origin: { kind, clientId, username: null, bridge: null } }))).toBe(
      receivers,
    );
  });

  it('that is a command goes only to a control receiver', () => {
    const { subscribe, publish } = place();
    const control = earWith({ control: true });
    subscribe(new Ear('curious'), '$CONTROL/#');
    subscribe(new Ear('member'), '$share/g/$CONTROL/#');
    subscribe(control, '$CONTROL/#');
    expect([publish('$CONTROL/x'), control.heard]).toEqual([1, ['$CONTROL/x']]);
  });

  it('passes over a group in which nobody may read it', () => {
    const { subscribe, publish } = place();
    subscribe(new Ear('a', () => false), SHARED);
    expect(publish('t')).toBe(0);
  });

  it('that is followed learns each receiver, and the end of them', () => {
    const { subscribe, deliver } = place();
    const [single, member, setReceiver] = [new Ear('a'), new Ear('b'), vi.fn()];
    subscribe(single, 't');
    subscribe(member, SHARED);
    deliver(publicationOf('t', 'x', { trail: { setReceiver, note() {}, leadsTo() {} } }));
    expect(setReceiver.mock.calls).toEqual([[single], [member], [null]]);
  });

  it.each([
    [['t'], false, false, 0],
    [['t', SHARED], false, true, SHARE_BYTES],
    [['t'], true, true, 0],
  ])('that is large, for %j with RETAIN %s, is copied (%s) and frees %i bytes', (filters, retain, copied, freed) => {
    const { subscribe, deliver } = place();
    const spare = new SpareBuffers();
    for (const filter of filters) subscribe(new Ear(filter), filter);
    const publication = publicationOf('t', 'x'.repeat(SHARE_BYTES), { retain }, new Slab(new WordView(), spare));
    deliver(publication);
    expect([publication.shared !== null, spare.bytes]).toEqual([copied, freed]);
  });

  it('that a member has given up goes to an heir only while its group exists', () => {
    const { routes, subscribe } = place();
    const heirs = () => ['t', SHARED].map((filter) => routes.heir(filter, publicationOf('t')));
    expect(heirs()).toEqual(['nobody', 'nobody']);
    subscribe(new Ear('a'), SHARED);
    expect(heirs()).toMatchObject(['nobody', { receiver: { clientId: 'a' } }]);
  });
});

describe('a run', () => {
  /** A PUBLISH of 128 bytes on the topic "t". */
  const PACKET = '\x30\x7e\x00\x01t'.padEnd(128, 'x');

  function publishRun({ routes }: ReturnType<typeof place>, run: Publication): number {
    const { payloadStart: start, payloadEnd: end } = run;
    return routes.publishRun(run, routes.route('t'), start, end, (end - start) / PACKET.length, PACKET.length);
  }

  it('counts as unheard if only its own publisher subscribes, with No Local', () => {
    const bench = place();
    bench.subscribe(new Ear('p'), 't', { noLocal: true });
    expect(publishRun(bench, publicationOf('t', PACKET.repeat(3)))).toBe(0);
  });

  it('is dealt out to the members of a group', () => {
    const bench = place();
    const members = [new Ear('a'), new Ear('b')];
    for (const member of members) bench.subscribe(member, SHARED);
    expect(publishRun(bench, publicationOf('t', PACKET.repeat(3)))).toBe(3);
    expect(members.map(({ heard }) => heard.length)).toEqual([2, 1]);
  });

  it.each([
    [1, 2, 0],
    [2, 0, SHARE_BYTES],
  ])('that is large is copied only for several receivers (%i), and the copy is freed', (receivers, start, freed) => {
    const bench = place();
    const spare = new SpareBuffers();
    const ranges: number[][] = [];
    for (let i = 0; i < receivers; i++)
      bench.subscribe(earWith({ deliverRun: (_run, _target, from, to) => ranges.push([from, to]) }), 't');
    const run = publicationOf('t', PACKET.repeat(SHARE_BYTES / PACKET.length), {}, new Slab(new WordView(), spare));
    expect([publishRun(bench, run), spare.bytes]).toEqual([receivers, freed]);
    expect(ranges).toEqual(Array(receivers).fill([start, start + SHARE_BYTES]));
  });

  it("and a message leave their reader's buffer to the reader", () => {
    const bench = place();
    const spare = new SpareBuffers();
    const shared = new Slab(new WordView(), spare).share(Buffer.alloc(SHARE_BYTES), 0, SHARE_BYTES);
    publishRun(bench, publicationOf('t', PACKET, { shared }));
    bench.deliver(publicationOf('t', 'x', { shared }));
    expect(spare.bytes).toBe(0);
  });
});

describe('a refusal', () => {
  it.each<[string, string | null, Partial<Receiver>, boolean]>([
    ['stores, and has room', null, { stores: true }, true],
    ['stores in a full store', 'store-full', { stores: true }, false],
    ['has used its share', 'store-full', { stores: true, accepting: false }, true],
    ['lets the message pass a full store', null, { stores: true, passes: () => true }, false],
    ['does not need the full store', null, {}, false],
    ['has a reason of its own', 'overflow', { refusal: () => 'overflow' }, true],
  ])('for a receiver that %s is %s', (_, reason, receiver, accepting) => {
    for (const filter of ['t', SHARED]) {
      const { routes, subscribe } = place(Object.assign(new Diary(), { accepting }));
      for (const other of ['#', '$share/g/#']) subscribe(new Ear('other'), other, { qos: 1 });
      subscribe(earWith(receiver), filter, { qos: 1 });
      expect(routes.refusal(publicationOf('t', 'x', { qos: 1 }), routes.route('t'))).toBe(reason);
    }
  });

  it.each([
    [1, { qos: 2 }, [1]],
    [2, { qos: 1 }, [1]],
    [1, { qos: 0 }, []],
    [1, { qos: 1, noLocal: true }, []],
  ] as const)(
    'of QoS %i for the subscription %j is asked for at QoS %j, also without a store',
    (qos, options, asked) => {
      const { routes, subscribe } = place();
      const refusal = vi.fn<NonNullable<Receiver['refusal']>>(() => null);
      subscribe(new Ear('other'), 't');
      expect(routes.route('t').guarded).toBe(false);
      subscribe(earWith({ clientId: 'p', refusal }), 't', options);
      routes.refusal(publicationOf('t', 'x', { qos }), routes.route('t'));
      expect(refusal.mock.calls.map(([, granted]) => granted)).toEqual(asked);
    },
  );
});
