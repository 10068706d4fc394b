// Flow control, packet limits, and behaviour while waiting for commits, authorization or authentication.
import { afterEach, describe, expect, it } from 'vitest';
import type { Authenticator } from '../../../../src/core/auth/auth.ts';
import type { Will } from '../../../../src/core/mqtt/packet.ts';
import {
  CONNACK,
  DISCONNECT,
  PINGREQ,
  PINGRESP,
  PUBACK,
  PUBCOMP,
  PUBLISH,
  PUBREC,
  PUBREL,
  SUBACK,
  SUBSCRIBE,
  UNSUBACK,
  UNSUBSCRIBE,
} from '../../../../src/core/mqtt/packet-type.ts';
import { Diary } from '../diary.ts';
import { openRoom, type Room, type RoomClient, type RoomOptions, settled } from '../room.ts';

let room: Room;
afterEach(() => room.stop());

async function begin(options: RoomOptions = {}): Promise<Room> {
  room = await openRoom(options);
  return room;
}

const KEEP = { cleanStart: false, expiry: 3600 } as const;

function will(topicName: string, more: Partial<Will> = {}): Will {
  return {
    topicName,
    payload: Buffer.from('gone'),
    qos: 0,
    retain: false,
    properties: null,
    delayInterval: 0,
    ...more,
  };
}

async function packets(client: RoomClient): Promise<number[]> {
  return (await client.untilClosed()).map((packet) => packet.type);
}

describe('Receive Maximum of the broker', () => {
  it('counts a QoS 2 publish once while its PUBREC waits for a commit [MQTT-3.3.4-7]', async () => {
    const diary = new Diary();
    await begin({ journal: diary, limits: { maxAwaitingRel: 4 } });
    const c = await room.client('c', KEEP);
    diary.mode = 'held';
    for (let n = 0; n < 4; n++) c.publish('t', `${n}`, 2);
    await settled();
    diary.commit();
    for (let n = 1; n <= 4; n++) expect(await c.packet(PUBREC)).toMatchObject({ packetId: n });
  });

  it("resets with each connection, regardless of the session's open exchanges", async () => {
    await begin({ limits: { maxAwaitingRel: 2 } });
    const c = await room.client('c', KEEP);
    c.publish('t', '1', 2);
    c.publish('t', '2', 2);
    await c.packet(PUBREC);
    await c.packet(PUBREC);
    await c.drop();
    const again = await room.client('c', KEEP);
    again.publish('t', '3', 2, { packetId: 3 });
    again.publish('t', '4', 2, { packetId: 4 });
    expect(await again.packet(PUBREC)).toMatchObject({ packetId: 3 });
    expect(await again.packet(PUBREC)).toMatchObject({ packetId: 4 });
  });

  it.each([4, 5] as const)(
    'pauses a client of version %i with too many of QoS 1, instead of closing it',
    async (version) => {
      const diary = new Diary();
      await begin({ journal: diary, limits: { maxAwaitingRel: 4 } });
      const keeper = await room.client('keeper', KEEP);
      await keeper.subscribe('t', 1);
      await keeper.drop();
      const c = await room.client('c', { version });
      diary.mode = 'held';
      for (let n = 0; n < 50; n++) c.publish('t', `${n}`, 1);
      await settled();
      expect(room.broker.client('keeper')?.queued).toBeLessThan(10);
      for (let n = 1; n <= 50; ) {
        diary.commit();
        const puback = await c.packet(PUBACK);
        expect(puback.packetId).toBe(n++);
      }
      expect(room.broker.client('keeper')?.queued).toBe(50);
    },
  );

  it('goes on reading a client that has filled its window exactly', async () => {
    const diary = new Diary();
    await begin({ journal: diary, limits: { maxAwaitingRel: 4 } });
    const c = await room.client('c', KEEP);
    diary.mode = 'held';
    for (let n = 0; n < 4; n++) c.publish('t', `${n}`, 1, { retain: true });
    c.send({ type: PINGREQ });
    await c.packet(PINGRESP);
  });
});

describe('Receive Maximum of a client', () => {
  it('does not release an id whose PUBLISH it has yet to send again [MQTT-4.3.3-6]', async () => {
    await begin();
    const c = await room.client('c', KEEP);
    await c.subscribe('t', 2);
    const publisher = await room.client('p');
    for (const payload of ['a', 'b']) await publisher.published('t', payload, 2);
    const [a, b] = [await c.message(false), await c.message(false)];
    await c.drop();
    const back = await room.client('c', { ...KEEP, properties: { receiveMaximum: 1 } });
    await back.message(false);
    back.ack(PUBREC, b.packetId);
    back.ack(PUBREC, a.packetId);
    expect(await back.packet(PUBREL)).toMatchObject({ packetId: a.packetId });
    back.ack(PUBCOMP, a.packetId);
    expect(await back.message(false)).toMatchObject({ packetId: b.packetId, dup: true });
  });

  it('applies when lowered on reconnect: excess messages keep their order, id and DUP [MQTT-4.4.0-1]', async () => {
    await begin();
    const c = await room.client('c', KEEP);
    await c.subscribe('t', 2);
    const publisher = await room.client('p');
    for (let n = 0; n < 6; n++) await publisher.published('t', `${n}`, 2);
    const first: number[] = [];
    for (let n = 0; n < 6; n++) first.push((await c.message(false)).packetId);
    c.ack(PUBREC, first[0]);
    await c.packet(PUBREL);
    await c.drop();
    const back = await room.client('c', { ...KEEP, properties: { receiveMaximum: 2 } });
    const got: [string, number, boolean][] = [];
    expect(await back.packet(PUBREL)).toMatchObject({ packetId: first[0] });
    // One slot is taken by the PUBREL.
    let message = await back.message(false);
    got.push([message.payload, message.packetId, message.dup]);
    back.send({ type: PINGREQ });
    await back.packet(13);
    back.ack(PUBCOMP, first[0]);
    while (got.length < 5) {
      const came = await back.next();
      if (came === null || came.type !== PUBLISH) throw new Error('a message is due');
      got.push([came.payload, came.packetId, came.dup]);
      back.ack(PUBREC, message.packetId);
      await back.packet(PUBREL);
      back.ack(PUBCOMP, message.packetId);
      message = came;
    }
    expect(got).toEqual([1, 2, 3, 4, 5].map((n) => [`${n}`, first[n], true]));
  });

  it('is never exceeded without acknowledgements; the rest is queued, bounded, counted [MQTT-3.3.4-9]', async () => {
    await begin({ limits: { outbox: { queueLength: 50 } } });
    const c = await room.client('c', { properties: { receiveMaximum: 10 } });
    await c.subscribe('t', 1);
    const publisher = await room.client('p');
    for (let n = 0; n < 1000; n++) await publisher.published('t', `${n}`, 1);
    for (let n = 0; n < 10; n++) expect((await c.message(false)).payload).toBe(`${n}`);
    expect(await c.messages()).toEqual([]);
    expect(room.broker.client('c')).toMatchObject({ inflight: 10, queued: 50, dropped: 940 });
    expect(room.metric('publish_dropped_total', { reason: 'queue_full' })).toBe(940);
  });

  it('of 65,535 with no broker limit never runs out of packet ids', async () => {
    await begin({ limits: { outbox: { inflight: 0, queueLength: 0, writeBuffer: 0 } } });
    const c = await room.client('c');
    await c.subscribe('t', 1);
    const publisher = await room.client('p', { properties: {} });
    const many = Array.from({ length: 70_000 }, (_, n) =>
      publisher.publishBytes('t', 'x', 1, { packetId: 1 + (n % 50) }),
    );
    publisher.raw(Buffer.concat(many));
    const ids = new Set<number>();
    for (let n = 0; n < 65_534; n++) ids.add((await c.message(false)).packetId);
    expect(ids.size).toBe(65_534);
    expect(ids.has(0)).toBe(false);
    expect(room.broker.client('c')).toMatchObject({ inflight: 65_534, queued: 70_000 - 65_534 });
  });
});

describe('Maximum Packet Size of a client', () => {
  it('applies to SUBACK and UNSUBACK: if they exceed it, the client is disconnected [MQTT-3.1.2-24]', async () => {
    await begin();
    const subscriptions = Array.from({ length: 100 }, (_, n) => ({
      topicFilter: `t/${n}`,
      qos: 0 as const,
      noLocal: false,
      retainAsPublished: false,
      retainHandling: 0 as const,
    }));
    const a = await room.client('a', { properties: { maximumPacketSize: 60 } });
    a.send({ type: SUBSCRIBE, packetId: 1, subscriptions, properties: null });
    expect(await packets(a)).toEqual([DISCONNECT]);
    const b = await room.client('b', { properties: { maximumPacketSize: 60 } });
    b.send({ type: UNSUBSCRIBE, packetId: 1, topicFilters: subscriptions.map((s) => s.topicFilter), properties: null });
    expect(await packets(b)).toEqual([DISCONNECT]);
    expect(b.lastBytes).toBeLessThanOrEqual(60);
  });

  it('applies to CONNACK: a client that cannot take it is closed without one, and keeps no session', async () => {
    await begin();
    const c = room.open();
    c.connect('c', { properties: { maximumPacketSize: 6 } });
    expect(await packets(c)).toEqual([]);
    expect(room.broker.client('c')).toBeUndefined();
  });

  it('leaves out reason strings that might not fit', async () => {
    await begin({ authorizer: { publish: () => false, subscribe: () => false } });
    const c = await room.client('c', { properties: { maximumPacketSize: 40 } });
    c.publish('t', 'x', 1);
    expect(await c.packet(PUBACK)).toMatchObject({ reasonCode: 0x87, properties: null });
    c.send({
      type: SUBSCRIBE,
      packetId: 1,
      subscriptions: [{ topicFilter: 't', qos: 0, noLocal: false, retainAsPublished: false, retainHandling: 0 }],
      properties: null,
    });
    expect(await c.packet(SUBACK)).toMatchObject({ reasonCodes: [0x87], properties: null });
    c.send({ type: UNSUBSCRIBE, packetId: 2, topicFilters: ['none'], properties: null });
    expect(await c.packet(UNSUBACK)).toMatchObject({ reasonCodes: [0x11], properties: null });
  });

  it('lets a message that is too large count as delivered, at every QoS [MQTT-3.1.2-25]', async () => {
    await begin();
    const c = await room.client('c', { ...KEEP, properties: { maximumPacketSize: 60 } });
    await c.subscribe('t', 2);
    const publisher = await room.client('p');
    for (const qos of [1, 2] as const) {
      await publisher.published('t', 'x'.repeat(100), qos);
      await publisher.published('t', 'small', qos);
    }
    expect((await c.message()).payload).toBe('small');
    expect((await c.message()).payload).toBe('small');
    await c.messages();
    expect(room.broker.client('c')).toMatchObject({ inflight: 0, queued: 0, dropped: 2 });
  });
});

describe('topic aliases towards a client', () => {
  it('are sent with their topic once, and reset with each connection [MQTT-3.3.2-8]', async () => {
    await begin({ limits: { outbox: { topicAliases: 10 } } });
    const options = { ...KEEP, properties: { topicAliasMaximum: 2 } };
    const c = await room.client('c', options);
    await c.subscribe('#', 1);
    const publisher = await room.client('p');
    for (const topic of ['a', 'a', 'b', 'c', 'c', 'b']) await publisher.published(topic, 'x', 1);
    const got: [string, number | undefined][] = [];
    for (let n = 0; n < 6; n++) {
      const m = await c.message(false);
      got.push([m.topic, m.properties?.topicAlias]);
    }
    expect(got).toEqual([
      ['a', 1],
      ['', 1],
      ['b', 2],
      ['c', undefined],
      ['c', undefined],
      ['', 2],
    ]);
    await c.drop();
    const back = await room.client('c', options);
    const again: [string, number | undefined][] = [];
    for (let n = 0; n < 6; n++) {
      const m = await back.message();
      expect(m.dup).toBe(true);
      again.push([m.topic, m.properties?.topicAlias]);
    }
    expect(again).toEqual([
      ['a', 1],
      ['', 1],
      ['b', 2],
      ['c', undefined],
      ['c', undefined],
      ['', 2],
    ]);
  });
});

describe('subscription identifiers', () => {
  it('are those of the session after a resume, in one copy for overlapping subscriptions [MQTT-3.3.4-3]', async () => {
    await begin();
    const c = await room.client('c', KEEP);
    await c.subscribe('a/#', 1, { subscriptionIdentifier: 5 });
    await c.subscribe('a/b', 0, { subscriptionIdentifier: 7 });
    await c.drop();
    const publisher = await room.client('p');
    await publisher.published('a/b', 'queued', 1);
    const back = await room.client('c', KEEP);
    await publisher.published('a/b', 'live', 1);
    for (const payload of ['queued', 'live']) {
      const m = await back.message();
      expect(m).toMatchObject({ payload, qos: 1 });
      expect([...(m.properties?.subscriptionIdentifiers ?? [])].sort()).toEqual([5, 7]);
    }
    expect(await back.messages()).toEqual([]);
  });

  it('of a shared and a plain subscription arrive in separate copies', async () => {
    await begin();
    const c = await room.client('c');
    await c.subscribe('$share/g/t', 1, { subscriptionIdentifier: 1 });
    await c.subscribe('t', 1, { subscriptionIdentifier: 2 });
    await (await room.client('p')).published('t', 'x', 1);
    const ids = (await c.messages()).map((m) => m.properties?.subscriptionIdentifiers);
    expect(ids.sort()).toEqual([[1], [2]]);
  });
});

describe('No Local', () => {
  it("applies per subscription: others still deliver the client's own messages [MQTT-3.8.3-3]", async () => {
    await begin();
    const c = await room.client('c');
    await c.subscribe('t', 2, { noLocal: true, subscriptionIdentifier: 1 });
    await c.subscribe('#', 1, { subscriptionIdentifier: 2 });
    c.publish('t', 'own', 2);
    expect((await c.messages()).map((m) => [m.qos, m.properties?.subscriptionIdentifiers])).toEqual([[1, [2]]]);
    (await room.client('p')).publish('t', 'other', 2);
    const other = await c.message(false);
    expect(other.qos).toBe(2);
    expect([...(other.properties?.subscriptionIdentifiers ?? [])].sort()).toEqual([1, 2]);
  });

  it('applies to messages queued while the client was offline', async () => {
    await begin();
    const c = await room.client('c', KEEP);
    await c.subscribe('t', 1, { noLocal: true });
    c.publish('t', 'own', 1);
    await c.packet(PUBACK);
    await c.drop();
    expect(await (await room.client('c', KEEP)).messages()).toEqual([]);
  });
});

describe('while a commit is pending', () => {
  it('nothing is acknowledged, and then everything in order [MQTT-4.6.0-2]', async () => {
    const diary = new Diary();
    await begin({ journal: diary });
    const keeper = await room.client('keeper', KEEP);
    await keeper.subscribe('stored', 1);
    const c = await room.client('c');
    diary.mode = 'held';
    c.publish('stored', 'x', 1);
    c.publish('nobody', 'x', 1);
    c.send({ type: PINGREQ });
    await c.packet(13);
    diary.commit();
    expect((await c.packet(PUBACK)).packetId).toBe(1);
    expect((await c.packet(PUBACK)).packetId).toBe(2);
  });

  it('CONNACK of a stored session waits, and a second connection with its id takes over meanwhile', async () => {
    const diary = new Diary();
    await begin({ journal: diary });
    diary.mode = 'held';
    const a = room.open();
    a.connect('c', KEEP);
    await settled();
    const b = room.open();
    b.connect('c', KEEP);
    expect(await packets(a)).toEqual([]);
    diary.commit();
    expect(await b.packet(CONNACK)).toMatchObject({ reasonCode: 0, sessionPresent: true });
    expect([...room.broker.clients()].map((c) => c.connected)).toEqual([true]);
  });

  it.each([
    ['has not changed', true, {}, true],
    ['has a new will', true, { will: will('will/new') }, false],
    ['has another expiry', true, { expiry: 7 }, false],
    ['was never committed', false, {}, false],
  ])(
    'a stalled disk holds back the CONNACK of a session only if it must: one that %s',
    async (_, isStored, more, resumes) => {
      const diary = new Diary();
      await begin({ journal: diary });
      if (!isStored) diary.mode = 'held';
      const first = room.open();
      first.connect('c', KEEP);
      await settled();
      await first.drop();
      diary.mode = 'held';
      const second = room.open();
      second.connect('c', { ...KEEP, ...more });
      await settled();
      await room.advance(300);
      expect(room.metric('clients_connected')).toBe(Number(resumes));
      diary.commit();
      expect(await second.packet(CONNACK)).toMatchObject({ reasonCode: 0, sessionPresent: true });
    },
  );

  it('the will of a client lost before its CONNACK is published; an older will is no longer pending', async () => {
    const diary = new Diary();
    await begin({ journal: diary });
    const watcher = await room.client('watcher');
    await watcher.subscribe('will/#');
    const first = await room.client('c', { ...KEEP, will: will('will/old', { delayInterval: 60 }) });
    await first.drop();
    diary.mode = 'held';
    const second = room.open();
    second.connect('c', { ...KEEP, will: will('will/new') });
    await settled();
    await second.drop();
    diary.commit();
    await room.advance(120_000);
    expect((await watcher.messages()).map((m) => m.topic)).toEqual(['will/new']);
  });

  it('a broker that has stopped sends no will and ends no session any more', async () => {
    await begin({});
    const c = await room.client('c', { ...KEEP, will: will('will/late', { delayInterval: 60 }) });
    await c.drop();
    await room.broker.stop(0);
    await room.advance(1000 * 86_400);
    expect(room.log.filter(({ id }) => id === 'SES-WILL' || id === 'SES-EXPIRED')).toEqual([]);
  });

  it('a PUBCOMP that cannot be stored closes the connection without a failure code, also on retry', async () => {
    const diary = new Diary();
    await begin({ journal: diary });
    for (const version of [4, 5] as const) {
      const keep = version === 5 ? { ...KEEP, version } : { cleanStart: false, version };
      let c = await room.client('c', keep);
      const packetId = c.publish('t', 'x', 2);
      await c.packet(PUBREC);
      diary.mode = 'failing';
      c.ack(PUBREL, packetId);
      expect(await packets(c)).toEqual(version === 5 ? [DISCONNECT] : []);
      c = await room.client('c', keep);
      c.ack(PUBREL, packetId);
      expect(await packets(c)).toEqual(version === 5 ? [DISCONNECT] : []);
      diary.mode = 'at once';
      c = await room.client('c', keep);
      c.ack(PUBREL, packetId);
      expect(await c.packet(PUBCOMP)).toMatchObject({ packetId, reasonCode: version === 5 ? 0x92 : 0 });
      c.disconnect();
      await c.untilClosed();
    }
  });

  it('a stored will is deleted only after its effects are journalled', async () => {
    const diary = new Diary();
    await begin({ journal: diary });
    const keeper = await room.client('keeper', KEEP);
    await keeper.subscribe('w', 1);
    await keeper.drop();
    const c = await room.client('c', { ...KEEP, will: will('w', { qos: 1 }) });
    diary.told.length = 0;
    await c.drop();
    expect(diary.told.filter((line) => !line.startsWith('sessionPut'))).toEqual([
      'messageQueued keeper',
      'willDelete c',
    ]);
  });
});

describe('while authorization is pending', () => {
  it('the old will of a reconnected client does not remove its new one from the store', async () => {
    const diary = new Diary();
    let answer: (allowed: boolean) => void = () => {};
    await begin({ journal: diary, authorizer: { publish: () => new Promise((resolve) => (answer = resolve)) } });
    const c = await room.client('c', { ...KEEP, will: will('w') });
    await c.drop();
    await room.client('c', { ...KEEP, will: will('w') });
    diary.told.length = 0;
    answer(true);
    await settled();
    expect(diary.told).toEqual([]);
  });

  it('packets after a PUBLISH wait; DISCONNECT in the same write still cancels the will [MQTT-3.1.4-5]', async () => {
    let answer: (allowed: boolean) => void = () => {};
    const pending = new Promise<boolean>((resolve) => {
      answer = resolve;
    });
    await begin({ authorizer: { publish: (_, topic) => (topic === 'slow' ? pending : true) } });
    const watcher = await room.client('watcher');
    await watcher.subscribe('#');
    const c = await room.client('c', { will: will('w') });
    c.publish('slow', '1');
    c.publish('fast', '2');
    c.disconnect();
    expect(await watcher.messages()).toEqual([]);
    answer(true);
    expect((await watcher.message()).topic).toBe('slow');
    expect((await watcher.message()).topic).toBe('fast');
    await c.untilClosed();
    expect(await watcher.messages()).toEqual([]);
  });
});

it('a client whose token has expired is disconnected, and not before', async () => {
  const authenticator: Authenticator = {
    authenticate: ({ clientId, username, remoteAddress, listener }) => {
      const validUntil = room.clock.now() + 60_000;
      const identity = { clientId, username, remoteAddress, listener, claims: null, internal: false, validUntil };
      return { accepted: true, identity };
    },
  };
  await begin({ authenticator });
  const client = room.open();
  client.connect('c', { keepAlive: 0 });
  await client.packet(CONNACK);
  await room.advance(58_000);
  expect(await client.messages()).toEqual([]);
  await room.advance(4000);
  expect(await client.packet(DISCONNECT)).toMatchObject({ reasonCode: 0x87 });
  await client.untilClosed();
});

describe('while a client is being authenticated', () => {
  /** Admits clients when the test releases them. */
  class Door implements Authenticator {
    readonly waiting: { clientId: string; let: (accepted: boolean) => void }[] = [];

    authenticate({ clientId, username, remoteAddress, listener }: Parameters<Authenticator['authenticate']>[0]) {
      return new Promise<Awaited<ReturnType<Authenticator['authenticate']>>>((resolve) => {
        const identity = { clientId, username, remoteAddress, listener, claims: null, internal: false };
        this.waiting.push({
          clientId,
          let: (accepted) =>
            resolve(accepted ? { accepted: true, identity } : { accepted: false, reasonCode: 0x87, why: 'test' }),
        });
      });
    }
  }

  async function knocking(clientId: string, more = {}): Promise<RoomClient> {
    const client = room.open();
    client.connect(clientId, more);
    await settled();
    return client;
  }

  it('of two clients with the same id, the one that connected last stays', async () => {
    const door = new Door();
    await begin({ authenticator: door });
    const a = await knocking('c');
    const b = await knocking('c');
    door.waiting[1].let(true);
    await b.packet(CONNACK);
    door.waiting[0].let(true);
    expect(await packets(a)).toEqual([]);
    expect(a.closed).toBe(true);
    expect(await b.messages()).toEqual([]);
  });

  it('one that is refused leaves the client with that id alone, and its will is not kept', async () => {
    const door = new Door();
    await begin({ authenticator: door });
    const good = await knocking('c');
    door.waiting[0].let(true);
    await good.packet(CONNACK);
    await good.subscribe('#');
    const evil = await knocking('c', { will: will('w'), username: 'evil', password: Buffer.from('bad') });
    door.waiting[1].let(false);
    expect(await evil.packet(CONNACK)).toMatchObject({ reasonCode: 0x87 });
    expect(await packets(evil)).toEqual([]);
    expect(await good.messages()).toEqual([]);
    expect([...room.broker.clients()].map((c) => c.connected)).toEqual([true]);
  });

  it('and disconnects, the late result creates no client', async () => {
    const door = new Door();
    await begin({ authenticator: door });
    const a = await knocking('c');
    await a.drop();
    door.waiting[0].let(true);
    await settled();
    expect([...room.broker.clients()]).toEqual([]);
    expect(room.metric('clients_connected')).toBe(0);
  });
});

describe('a message that is too large for its receiver', () => {
  const SMALL = { properties: { maximumPacketSize: 100 } };
  const LARGE = Buffer.alloc(200);
  const MANY = 5000;
  const tooLarge = (): number => room.metric('publish_dropped_total', { reason: 'too_large' });

  function publish(count: number, retain: boolean): void {
    const local = room.broker.attach({ clientId: 'p', username: null, kind: 'api', bridge: null, trusted: true });
    for (let n = 0; n < count; n++) local.publish(`t/${n}`, LARGE, 0, LARGE.length, 1, retain);
  }

  it('is skipped thousands of times in a row among retained messages', async () => {
    await begin();
    publish(MANY, true);
    const client = await room.client('c', SMALL);
    await client.subscribe('t/#', 1);
    await settled(100);
    expect(await client.messages()).toEqual([]);
    expect(tooLarge()).toBe(MANY);
  });

  it('is skipped thousands of times in a row in a queue', async () => {
    await begin({ limits: { outbox: { queueLength: MANY } } });
    const first = await room.client('c', KEEP);
    await first.subscribe('t/#', 1);
    await first.drop();
    publish(MANY, false);
    expect(await (await room.client('c', { ...KEEP, ...SMALL })).messages()).toEqual([]);
    expect(tooLarge()).toBe(MANY);
  });

  it('passes thousands of members of a shared subscription to reach the one that takes it', async () => {
    await begin();
    const join = async (n: number) => (await room.client(`c${n}`, SMALL)).subscribe('$share/g/t/#', 1);
    await Promise.all(Array.from({ length: 2000 }, (_, n) => join(n)));
    publish(1, false);
    expect(tooLarge()).toBe(1);
    const last = await room.client('last');
    await last.subscribe('$share/g/t/#', 1);
    publish(1, false);
    expect(await last.messages()).toHaveLength(1);
  });
});

it('a client that does not read its answers is not read either when each chunk waits for a verdict', async () => {
  await begin({ limits: { outbox: { writeBuffer: 1000 } }, authorizer: { publish: async () => true } });
  const client = await room.client('c');
  client.connection.pause();
  const pings = Buffer.from('c000'.repeat(500), 'hex');
  for (let n = 0; n < 20; n++) client.raw(Buffer.concat([client.publishBytes(`t/${n}`, '', 0), pings]));
  await settled(100);
  expect([...room.broker.clients()][0].unsentBytes).toBeLessThanOrEqual(3000);
  client.connection.resume();
  await settled(200);
  expect(await client.arrived()).toBe(20 * 500);
});
