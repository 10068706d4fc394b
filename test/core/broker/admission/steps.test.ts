// Each step of the admission pipeline, through the Admitter interface of a real engine.
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type {
  Admitter,
  Clearance,
  Recourse,
  RouteSlot,
  Submitter,
} from '../../../../src/core/broker/admission/admission.ts';
import { NativeBroker } from '../../../../src/core/broker/native/engine.ts';
import type { PayloadVerdict, TopicPlan } from '../../../../src/core/broker/policy/policy.ts';
import { TopicPolicies } from '../../../../src/core/broker/policy/topics.ts';
import { type Origin, Publication } from '../../../../src/core/mqtt/message.ts';
import { deferred, HEARD, UNHEARD } from '../../../../src/core/mqtt/outcome.ts';
import { rawBatch } from '../../../harness/batches.ts';
import { Diary } from '../diary.ts';
import { openRoom, type RoomLimits } from '../room.ts';

const CLIENT: Origin = { kind: 'client', clientId: 'c', username: null, bridge: null };
const BRIDGE: Origin = { ...CLIENT, kind: 'bridge', bridge: 'nng:in' };
const PLAN: TopicPlan = { topic: 't', refusal: 0, delaySeconds: 0, checks: null, rewritten: false };
const EMPTY = { payloadEnd: 2 };
const ACCEPTED = { kind: 'accepted' };
const STORE_FULL = { kind: 'later', reason: 'store-full', reasonCode: 0x97, ready: null };

const rejected = (reason: string, reasonCode: number) => ({ kind: 'rejected', reason, reasonCode });
const planned = (plan: Partial<TopicPlan>): Clearance => ({ rejection: null, plan: { ...PLAN, ...plan } });
const judged = (verdict: PayloadVerdict): Clearance => planned({ checks: { judge: () => verdict } });

/** QoS 1 on the topic "t", with a payload of four bytes in the middle of its buffer. */
function message(fields: Partial<Publication> = {}): Publication {
  const payload = { buffer: Buffer.from('##body##'), payloadStart: 2, payloadEnd: 6 };
  return Object.assign(new Publication(CLIENT), { topic: 't', qos: 1 }, payload, fields);
}

function submitter(plan: Partial<TopicPlan> | null, more: Partial<Submitter> = {}): Submitter {
  const identity = { clientId: 'c', username: null, remoteAddress: '', listener: '', claims: null, internal: false };
  return {
    identity,
    access: () => null,
    policy: plan && { plan: () => ({ ...PLAN, ...plan }) },
    absent: false,
    ...more,
  };
}

/** An engine that shows the parts that it gives to its sources. */
class OpenBroker extends NativeBroker {
  readonly parts = this.core;
}

async function open(limits: RoomLimits = {}) {
  const journal = new Diary();
  const delayed = { maxSeconds: 60, messages: 1, bytes: 10_000 };
  const policies = new TopicPolicies(
    { rewrite: [], autoSubscribe: [], exclusive: false, delayed, mounts: new Map() },
    null,
  );
  const room = await openRoom({ limits, journal, policies, engine: (options) => new OpenBroker(options) });
  onTestFinished(() => room.stop());
  const core = (room.broker as OpenBroker).parts;
  const admission: Admitter = core.admission;
  const admit = (fields: Partial<Publication> = {}, clearance = admission.allowed, recourse: Recourse = 'tells') =>
    admission.admit(message(fields), clearance, recourse, null);
  const retained = (): string[] => [...room.broker.retained('#')].map(({ topic }) => topic);
  return { room, journal, core, admission, admit, retained, drops: room.metrics.drops };
}

describe('a topic', () => {
  test.each(['a/+', 'a/b/c', '$SYS/b/c'])('%s is invalid for a client with two levels', async (topic) => {
    const { admission } = await open({ maxTopicLevels: 2 });
    expect(admission.clear(submitter(null), topic, 0, false)).toEqual({
      rejection: rejected('invalid-topic', 0x90),
      plan: null,
    });
  });

  test.each([
    [{ topic: 'a/b/c' }, 2, rejected('invalid-topic', 0x90)],
    [{ topic: 'a/b/c' }, 0, null],
    [{ refusal: 0x83 }, 0, rejected('invalid-topic', 0x83)],
  ])('with the plan %j and a limit of %i levels gets %j', async (plan, maxTopicLevels, rejection) => {
    const { admission } = await open({ maxTopicLevels });
    expect(admission.clear(submitter(plan), 'a', 0, false)).toMatchObject({ rejection, plan, asked: 'a' });
  });

  test.each([
    [false, false, 'allowed'],
    [true, true, 'allowed'],
    [true, false, 'denied'],
  ] as const)(
    'of a publisher that is absent (%s) and whose user exists (%s) is %s',
    async (absent, exists, verdict) => {
      const { room, admission } = await open();
      const access = () => ({ authorizer: room.authorizer, vouches: () => exists });
      expect(admission.clear(submitter(null, { absent, access }), 't', 0, false)).toBe(admission[verdict]);
    },
  );

  test.each([
    [{ unpack: true }, true, true],
    [{ unpack: true }, false, false],
    [{ unpack: true, delaySeconds: 1 }, true, false],
    [{}, true, false],
  ])('with the plan %j and the right to publish (%s) carries batches: %s', async (plan, may, unpacks) => {
    const { room, admission } = await open();
    const authorizer = { ...room.authorizer, publish: async () => may };
    const box = submitter(plan, { access: () => ({ authorizer, vouches: () => true }) });
    const { rejection, batchOf } = await admission.clear(box, 't', 1, false);
    expect([rejection, batchOf]).toEqual([may ? null : rejected('denied', 0x87), unpacks ? box : undefined]);
  });

  test('whose rights stay undecided is not authorized', async () => {
    const { admission, admit } = await open();
    expect(admit({}, admission.undecided)).toEqual(rejected('undecided', 0x87));
  });
});

describe('a payload', () => {
  test('above the limit is rejected, unless it is a value of the gateway', async () => {
    const { admit } = await open({ maxPayloadSize: 3 });
    expect([admit({ payloadEnd: 5 }), admit()]).toEqual([UNHEARD, rejected('payload-too-large', 0x83)]);
    expect(admit({ origin: { ...CLIENT, kind: 'server' } })).toEqual(UNHEARD);
  });

  test.each([
    ['pass', UNHEARD],
    ['refuse', rejected('payload-check', 0x99)],
    ['drop', rejected('payload-check', 0)],
  ] as const)('with the verdict "%s" is %j', async (kind, outcome) => {
    const { admit } = await open();
    expect(admit({}, judged({ kind }))).toEqual(outcome);
  });

  test.each<[Publication['properties'], object]>([
    [null, { userProperties: [['valid', 'no']] }],
    [
      { contentType: 'c', userProperties: [['a', 'b']] },
      {
        contentType: 'c',
        userProperties: [
          ['a', 'b'],
          ['valid', 'no'],
        ],
      },
    ],
  ])('is tagged behind the properties %j', async (properties, tagged) => {
    const { admission } = await open();
    const publication = message({ properties });
    admission.admit(publication, judged({ kind: 'tag', tags: [['valid', 'no']] }), 'tells', null);
    expect(publication.properties).toEqual(tagged);
  });

  test('that is a batch does not pass packed on a topic for batches', async () => {
    const { admit } = await open();
    const buffer = rawBatch(Buffer.alloc(0));
    const batch = { buffer, payloadStart: 0, payloadEnd: buffer.length };
    expect(admit(batch, planned({ unpack: true }))).toEqual(rejected('bad-batch', 0x99));
    expect([admit(batch, planned({})), admit({}, planned({ unpack: true }))]).toEqual([UNHEARD, UNHEARD]);
  });

  test('escapes its checks only if it clears a retained value', async () => {
    const { admit } = await open();
    admit({ retain: true });
    const clearing = { ...EMPTY, retain: true };
    const kinds = [EMPTY, { retain: true }, clearing, clearing].map(
      (fields) => admit(fields, judged({ kind: 'refuse' })).kind,
    );
    expect(kinds).toEqual(['rejected', 'rejected', 'accepted', 'rejected']);
  });
});

describe('RETAIN', () => {
  test('that is turned off is rejected if the publisher can be told, except to clear a value', async () => {
    const { admit } = await open({ retainAvailable: false });
    expect(admit({ retain: true })).toEqual(rejected('retain-unavailable', 0x9a));
    expect([admit({ retain: true, ...EMPTY }), admit({}, planned({}))]).toMatchObject([ACCEPTED, ACCEPTED]);
  });

  test('that is turned off is otherwise removed, and reported', async () => {
    const { admit, retained, drops } = await open({ retainAvailable: false });
    expect([admit({ retain: true }, undefined, 'none'), retained()]).toEqual([UNHEARD, []]);
    expect(drops.latest()).toMatchObject([{ reason: 'retain-unavailable', topic: 't', receiver: 'retained' }]);
  });

  test.each([
    [{}, 'tells', rejected('retained-full', 0x97)],
    [{}, 'none', UNHEARD],
    [{ promised: true }, 'tells', UNHEARD],
    [EMPTY, 'tells', ACCEPTED],
  ] as const)('beyond its limit, with %j and the recourse "%s", is %j', async (fields, recourse, outcome) => {
    const { admit, retained } = await open({ retained: { messages: 1, bytes: 0 } });
    admit({ topic: 'first', retain: true });
    expect([admit({ ...fields, retain: true }, undefined, recourse), retained()]).toMatchObject([outcome, ['first']]);
  });

  test.each([
    ['accepting', { qos: 1 }, 'none', STORE_FULL],
    ['accepting', { qos: 0 }, 'tells', STORE_FULL],
    ['accepting', { qos: 0 }, 'none', UNHEARD],
    ['accepting', EMPTY, 'tells', ACCEPTED],
    ['writing', EMPTY, 'tells', STORE_FULL],
    ['writing', { qos: 0 }, 'tells', UNHEARD],
    ['writing', { retain: false }, 'tells', UNHEARD],
  ] as const)(
    'while the store is not %s, with %j and the recourse "%s", is %j',
    async (state, fields, recourse, outcome) => {
      const { journal, admit } = await open();
      journal[state] = false;
      expect(admit({ retain: true, ...fields }, planned({}), recourse)).toMatchObject(outcome);
    },
  );
});

describe('a delayed message', () => {
  const DELAYED = planned({ delaySeconds: 5 });

  test('counts as heard, and takes a place only when it is admitted', async () => {
    const { admission, admit, drops } = await open();
    expect(admission.check(message(), DELAYED, 'tells')).toBeNull();
    expect([admit({ qos: 0 }, DELAYED), drops.latest()]).toEqual([HEARD, []]);
    expect(admit({}, DELAYED)).toEqual(rejected('delayed-full', 0x97));
  });

  test('needs room in the store, which an ordinary one does not', async () => {
    const { journal, admission, admit } = await open();
    journal.accepting = false;
    expect([admission.check(message(), DELAYED, 'tells'), admit({}, DELAYED)]).toEqual([STORE_FULL, STORE_FULL]);
    expect(admission.check(message(), planned({}), 'tells')).toBeNull();
  });

  test('has its payload judged by check(), but not by refusal()', async () => {
    const { journal, admission } = await open();
    const clearance = planned({ delaySeconds: 5, checks: { judge: () => ({ kind: 'refuse' }) } });
    journal.accepting = false;
    expect(admission.check(message(), clearance, 'tells')).toEqual(rejected('payload-check', 0x99));
    expect(admission.refusal(message(), clearance)).toBe('store-full');
  });
});

describe('routing', () => {
  test.each([
    [{ stored: true }, 1],
    [{ stored: true, qos: 0 }, 0],
    [{ stored: true, commitLater: true }, 0],
    [{ stored: false }, 0],
  ] as const)('a message with %j waits for %i commits', async (fields, count) => {
    const { journal, admit } = await open();
    journal.mode = 'held';
    admit(fields);
    expect(journal.waiting).toBe(count);
  });

  test.each([
    ['store-full', false, STORE_FULL],
    ['store-full', true, { ...STORE_FULL, disk: true }],
    ['queue-full', true, deferred('queue-full')],
  ] as const)(
    'a refusal for %s, with the disk as the limit (%s), spares QoS 0 and promised messages',
    async (reason, diskLimits, outcome) => {
      const { room, admission, admit, drops } = await open();
      drops.diskLimits = diskLimits;
      const local = room.broker.attach({
        clientId: 'b',
        username: null,
        kind: 'bridge',
        bridge: 'nng:out',
        trusted: true,
      });
      local.subscribe({
        topicFilter: 't',
        qos: 1,
        retainHandling: 2,
        receiver: { receive() {}, refusal: () => reason },
      });
      expect([admit(), admit({ qos: 0 }), admit({ promised: true })]).toEqual([outcome, HEARD, HEARD]);
      expect(admission.check(message({ qos: 0 }), admission.allowed, 'tells')).toBeNull();
    },
  );

  test('a slot keeps its route until the subscriptions change', async () => {
    const { core, admission } = await open();
    const route = vi.spyOn(core.router, 'route');
    const slot: RouteSlot = { route: null };
    for (let i = 0; i < 2; i++) admission.admit(message(), admission.allowed, 'tells', slot);
    expect(route).toHaveBeenCalledTimes(1);
    core.router.invalidate();
    admission.admit(message(), admission.allowed, 'tells', slot);
    expect(route).toHaveBeenCalledTimes(2);
  });

  test('the outputs of rules are published before admit() returns', async () => {
    const { admit } = await open();
    const flush = vi.fn();
    admit({ derivers: [{ flush }] });
    expect(flush).toHaveBeenCalledOnce();
  });

  test('only a rewritten topic is counted as such', async () => {
    const { room, admit } = await open();
    for (const rewritten of [true, false, false]) admit({}, planned({ rewritten }));
    expect(room.metric('topics_rewritten_total', { action: 'publish' })).toBe(1);
  });

  test.each([
    [0, 2 ** 30 - 1],
    [100, 100],
  ])(
    'with a payload limit of %i, runs of up to %i bytes skip admission while nobody follows',
    async (maxPayloadSize, bytes) => {
      const { admission, admit, drops } = await open({ maxPayloadSize });
      const watch = () => ({ topicFilter: null, parties: null, hasRoom: () => true, take: vi.fn() });
      const watches = [watch(), watch()];
      const [stopFirst, stopSecond] = watches.map((one) => admission.follow(one));
      admit();
      stopFirst();
      admit();
      expect(watches.map(({ take }) => take.mock.calls.length)).toEqual([1, 2]);
      stopSecond();
      expect([admission.runPayloadBytes, drops.watcher]).toEqual([bytes, null]);
      admission.follow(watch());
      stopSecond();
      expect(admission.runPayloadBytes).toBe(-1);
    },
  );
});

describe('a failure', () => {
  test.each([
    ['payload-too-large', false, { tooLargePublish: 3 }],
    ['store-full', false, { refusedStore: 3 }],
    ['denied', false, { deniedPublish: 3 }],
    ['invalid-topic', false, { misplacedPublish: 3 }],
    ['denied', true, {}],
    ['invalid-topic', true, {}],
    ['payload-check', false, {}],
  ] as const)('of three messages for %s (promised: %s) counts as %j', async (reason, promised, counts) => {
    const { core, admission, drops } = await open();
    admission.fail(message({ promised }), { kind: 'rejected', reason, reasonCode: 0x80 }, 'resends', 3);
    const none = { tooLargePublish: 0, refusedStore: 0, deniedPublish: 0, misplacedPublish: 0 };
    expect({ ...core.stats, ...core.delivery }).toMatchObject({ ...none, ...counts });
    expect(drops.latest()).toMatchObject([{ reason, receiver: '', count: 3 }]);
  });

  test.each([
    ['client', 'denied', 1, []],
    ['client', 'queue-full', 0, []],
    ['bridge', 'denied', 0, []],
    ['bridge', 'queue-full', 0, ['MSG-REJECTED']],
  ] as const)('of a %s for %s counts as %i denials, and logged as %j', async (kind, reason, denials, ids) => {
    const { room, core, admission } = await open();
    const deniedPublish = vi.spyOn(core, 'deniedPublish').mockImplementation(() => {});
    admission.fail(message({ origin: kind === 'client' ? CLIENT : BRIDGE }), deferred(reason), 'none');
    expect([deniedPublish.mock.calls.length, room.log.map(({ id }) => id)]).toEqual([denials, ids]);
  });

  test('is logged once in ten seconds', async () => {
    const { room, admission } = await open();
    const lines = [0, 9999, 1].map((ms) => {
      room.clock.advance(ms);
      admission.fail(message({ origin: BRIDGE }), deferred('queue-full'), 'none');
      return room.log.length;
    });
    expect(lines).toEqual([1, 1, 2]);
  });
});
