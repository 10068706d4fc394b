// The topics of one connection: when rights and policies are asked again, and the memory that names and plans take.
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Access, Authorizer, Identity } from '../../../../../src/core/auth/auth.ts';
import { ByteCache } from '../../../../../src/core/base/bytes/byte-cache.ts';
import { BUFFER_BYTES, ENTRY_BYTES, OBJECT_BYTES, textBytes } from '../../../../../src/core/base/flow/ledger.ts';
import { TopicPolicies } from '../../../../../src/core/broker/policy/topics.ts';
import type { KnownTopic } from '../../../../../src/core/broker/router/router.ts';
import { NamedTopics } from '../../../../../src/core/broker/session/publish/named.ts';
import { newScan } from '../../../../../src/core/mqtt/codec/publish.ts';
import type { RoomOptions } from '../../room.ts';
import { openBench } from '../bench.ts';

const IDENTITY: Identity = {
  clientId: 'c',
  username: null,
  remoteAddress: '',
  listener: 'test',
  claims: null,
  internal: false,
};
const LONG = 'x'.repeat(257);

/** Rewrites old/# to <prefix>/#. */
function rewriting(prefix = 'new'): TopicPolicies {
  const rewrite = [{ action: 'all', listener: '', username: '', from: 'old/#', to: `${prefix}/{1}` }] as const;
  return new TopicPolicies({ rewrite, autoSubscribe: [], exclusive: false, delayed: null, mounts: new Map() }, null);
}

const nameBytes = (topic: string): number => textBytes(topic) + 2 * BUFFER_BYTES;

async function connected(options: RoomOptions = {}, five = true) {
  const asked = vi.fn<Authorizer['publish']>((_, topic) => topic !== 'secret');
  const { core, room } = await openBench({
    policies: rewriting(),
    ...options,
    authorizer: { publish: asked, ...options.authorizer },
  });
  const { authorizer } = room;
  const names = new NamedTopics(core, IDENTITY, () => ({ authorizer }) as Access, five);
  /** Returns the effective topic, or null while the verdict is pending. Each call is a turn, unless one is open. */
  const resolve = (topic: string, alias = 0): string | null => {
    const bytes = Buffer.from(`..${topic}`);
    core.turn.enter();
    core.turn.leave();
    const scan = Object.assign(newScan(), { topicStart: 2, topicEnd: bytes.length });
    return names.resolve(bytes, scan, alias) ? (names.topic as KnownTopic).name : null;
  };
  return { core, accounts: core.ledger.accounts, authorizer, asked, names, resolve };
}

describe('a verdict', () => {
  test.each([
    ['plain', 't', false],
    ['denied', 'secret', true],
    ['rewritten', 'old/t', false],
    ['long', LONG, false],
  ])('on a %s topic lasts until the rights change', async (_, topic, denied) => {
    const { authorizer, asked, names, resolve } = await connected();
    for (const version of [1, 1, 2, 2]) {
      authorizer.version = version;
      resolve(topic);
      expect([asked.mock.calls.length, names.clearance.rejection !== null, names.lasting]).toEqual([
        version,
        denied,
        true,
      ]);
    }
  });

  test('without a plan takes no memory of its own', async () => {
    const { accounts, resolve } = await connected();
    for (const topic of ['t', 'secret']) resolve(topic);
    expect(accounts.caches.bytes).toBe(0);
  });

  test('that is for every publish does not last', async () => {
    const { asked, names, resolve } = await connected({ authorizer: { everyPublish: true } });
    for (let i = 0; i < 2; i++) resolve('t');
    expect([asked.mock.calls.length, names.lasting]).toEqual([2, false]);
  });

  test('that was pending while the rights changed serves only the packet that has waited', async () => {
    const { authorizer, asked, names, resolve } = await connected();
    asked.mockResolvedValueOnce(true);
    expect(resolve('secret')).toBeNull();
    authorizer.version++;
    await names.waiting;
    expect([resolve('secret'), names.clearance.rejection, names.lasting]).toEqual(['secret', null, false]);
    resolve('secret');
    expect(names.clearance.rejection?.reason).toBe('denied');
  });

  test.each([
    [false, false, 20],
    [true, true, 20],
    [true, false, 40],
  ])(
    'on each of 20 topics, used twice (unrestricted: %s, in one turn: %s), is asked for %i times',
    async (unrestricted, oneTurn, count) => {
      const { core, accounts, asked, names, resolve } = await connected({ authorizer: { unrestricted } });
      if (oneTurn) core.turn.enter();
      for (let i = 0; i < 40; i++) resolve(`t/${i % 20}`);
      if (oneTurn) core.turn.leave();
      names.close();
      expect([asked.mock.calls.length, accounts.caches.bytes]).toEqual([count, 0]);
    },
  );
});

describe('plans', () => {
  test('follow a reload of the policies', async () => {
    const { core, resolve } = await connected();
    expect(resolve('old/t')).toBe('new/t');
    core.policies = rewriting('newer');
    expect(resolve('old/t')).toBe('newer/t');
    core.policies = null;
    expect(resolve('old/t')).toBe('old/t');
  });

  test('lead to the same entry as the effective topic itself', async () => {
    const { names, resolve } = await connected();
    resolve('new/t');
    const direct = names.topic;
    resolve('old/t');
    expect(names.topic).toBe(direct);
  });

  test.each([
    [256, 256],
    [257, 1],
  ])('for %i topics take the memory of %i until the connection closes', async (count, kept) => {
    const { core, accounts, names, resolve } = await connected();
    for (let i = 0; i < count; i++) {
      const topic = `old/${100 + i}`;
      // Only a cached topic keeps its plan, and the table's random hash may leave one out when its set is full.
      core.router.known.add(topic, Buffer.from(topic), 0, topic.length);
      resolve(topic);
    }
    expect(accounts.caches.bytes).toBe(kept * (ENTRY_BYTES + 3 * OBJECT_BYTES + textBytes('new/100')));
    names.close();
    expect(accounts.caches.bytes).toBe(0);
  });

  test.each([
    [0, 2],
    [1, 3],
  ])('displace each other only when all caches exceed 32 MB (by %i)', async (excess, count) => {
    const { core, asked, resolve } = await connected();
    // The table of topics is a cache too, so it must have both before the total is set.
    for (const topic of ['old/b', 'new/b']) core.router.known.meet(topic, Buffer.from(topic), 0, topic.length);
    resolve('old/a');
    core.ledger.add('caches', 32 * 1024 * 1024 + excess - core.ledger.of('caches'));
    for (const topic of ['old/b', 'old/a']) resolve(topic);
    expect(asked).toHaveBeenCalledTimes(count);
  });
});

describe('names', () => {
  test('take memory while they are the latest topic, if they are long', async () => {
    const { accounts, resolve } = await connected();
    const wide = 'é'.repeat(257);
    for (const topic of [LONG, `${LONG}x`, 'y'.repeat(258)])
      expect([resolve(topic), accounts.names.bytes]).toEqual([topic, nameBytes(topic)]);
    resolve(wide);
    expect(accounts.names.bytes).toBe(nameBytes(wide) + Buffer.byteLength(wide));
    resolve(LONG.slice(1));
    expect(accounts.names.bytes).toBe(0);
  });

  test('take memory while an alias stands for them', async () => {
    const { accounts, names, resolve } = await connected();
    for (const topic of ['first', 'second']) resolve(topic, 1);
    expect([resolve('other'), resolve('', 1), accounts.names.bytes]).toEqual(['other', 'second', nameBytes('second')]);
    names.close();
    expect(accounts.names.bytes).toBe(0);
  });

  test.each([
    ['names', 50_000],
    ['sp', 250_000],
  ] as const)('are refused when "%s" would take the memory beyond %i', async (kind, limit) => {
    const { core, resolve } = await connected({ limits: { memoryBudget: 100_000 } });
    const { ledger } = core;
    resolve('t');
    ledger.add(kind, limit - nameBytes(LONG) - (kind === 'names' ? 0 : ledger.total));
    expect(resolve(LONG)).toBe(LONG);
    expect(() => resolve(`${LONG}x`)).toThrow(expect.objectContaining({ reasonCode: 0x97 }));
    ledger.add(kind, limit);
    expect(resolve('t')).toBe('t');
  });

  test.each([
    [true, 0x82],
    [false, 0x90],
  ])('must not be empty (MQTT 5: %s, code %i)', async (five, reasonCode) => {
    const { resolve } = await connected({}, five);
    expect(() => resolve('')).toThrow(expect.objectContaining({ reasonCode }));
  });

  test.each(['a/b', '$delayed/1/a/b'])('like "%s" have no more levels than a limit of 2 allows', async (topic) => {
    const { core, names, resolve } = await connected({ limits: { maxTopicLevels: 0 } });
    resolve(`${topic}/c`);
    resolve(topic);
    const known = names.topic;
    core.limits = { ...core.limits, maxTopicLevels: 2 };
    expect([resolve(topic), names.topic === known]).toEqual([topic, true]);
    expect(() => resolve(`${topic}/c`)).toThrow(expect.objectContaining({ reasonCode: 0x90 }));
  });

  test('that have too many levels to be delayed stay refused when no policy takes the delay off', async () => {
    const { names, resolve } = await connected({ limits: { maxTopicLevels: 2 }, policies: null });
    for (let i = 0; i < 2; i++)
      expect([resolve('$delayed/1/a'), names.clearance.rejection?.reason]).toEqual(['$delayed/1/a', 'invalid-topic']);
  });
});

test.each([
  ['a/b', 0, true],
  ['a/b', 2, true],
  ['a/b', 1, false],
  ['secret', 0, false],
  ['old/t', 0, false],
  ['unknown', 0, false],
])('"%s" may join a run under a limit of %i levels: %s', async (topic, maxTopicLevels, joins) => {
  const { core, names, resolve } = await connected();
  for (const earlier of ['a/b', 'secret', 'old/t', 't']) resolve(earlier);
  core.limits = { ...core.limits, maxTopicLevels };
  expect(names.next(Buffer.from(topic), 0, topic.length, names.topic as KnownTopic)?.name).toBe(
    joins ? topic : undefined,
  );
});

test('a route is looked up once, and again when routes have changed', async () => {
  const { core, names, resolve } = await connected();
  const lookUp = vi.spyOn(core.router, 'route');
  resolve('t');
  const topic = names.topic as KnownTopic;
  for (const count of [1, 2]) {
    expect(names.hasRoute(topic)).toBe(false);
    expect(names.route(topic)).toBe(names.route(topic));
    expect([names.hasRoute(topic), lookUp.mock.calls.length]).toEqual([true, count]);
    core.router.invalidate();
  }
});

describe('when the table of topics is full', () => {
  function admitNoMore(): void {
    const spies = [
      vi.spyOn(ByteCache.prototype, 'hasRoom').mockReturnValue(false),
      vi.spyOn(Math, 'random').mockReturnValue(0.5),
    ];
    onTestFinished(() => {
      for (const spy of spies) spy.mockRestore();
    });
  }

  test.each(['t', 'old'])('nothing is kept of new topics below "%s"', async (prefix) => {
    const { accounts, names, resolve } = await connected();
    admitNoMore();
    for (let i = 0; i < 20; i++) resolve(`${prefix}/${i}`);
    expect([names.done(), names.topic, names.done(), accounts.caches.bytes]).toEqual([true, null, false, 0]);
  });

  test.each(['t', 'old/t'])('"%s" is kept if it has an alias', async (topic) => {
    const { asked, names, resolve } = await connected();
    admitNoMore();
    resolve(topic, 1);
    resolve('', 1);
    expect([names.done(), asked.mock.calls.length]).toEqual([false, 1]);
  });

  test('a packet that has waited still finds its verdict', async () => {
    const { asked, names, resolve } = await connected();
    admitNoMore();
    asked.mockResolvedValue(true);
    resolve('t');
    await names.waiting;
    expect(resolve('t')).toBe('t');
  });
});
