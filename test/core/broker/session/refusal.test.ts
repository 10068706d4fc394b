// A store that is full or cannot write: nothing is acknowledged that a restart would not find, and traffic that needs
// no store continues.
import { rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { Hold, Publication } from '../../../../src/core/mqtt/message.ts';
import type { Version } from '../../../../src/core/mqtt/packet.ts';
import {
  CONNACK,
  DISCONNECT,
  PUBACK,
  PUBCOMP,
  PUBREC,
  PUBREL,
  SUBACK,
  SUBSCRIBE,
  UNSUBACK,
  UNSUBSCRIBE,
} from '../../../../src/core/mqtt/packet-type.ts';
import type { JournalOptions } from '../../../../src/core/store/journal/options.ts';
import { SQLITE_FULL } from '../../../../src/core/store/sqlite/driver.ts';
import type { Journal } from '../../../../src/core/store/store.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { crashCopy, faultyWriter, storePath, testJournal } from '../../../harness/journal.ts';
import { until } from '../../../harness/wait.ts';
import { type Came, openRoom, type Room, type RoomClient, type RoomOptions } from '../room.ts';

const KEEP = { cleanStart: false, expiry: 3600 } as const;
const keep = (version: Version) => (version === 5 ? { ...KEEP, version } : { cleanStart: false, version });
const VERSIONS = [4, 5] as const;
/** Each version's code for a full store. */
const CONNECT_CODE = { 4: 3, 5: 0x97 } as const;
const SUBSCRIBE_CODE = { 4: 0x80, 5: 0x97 } as const;

let worker: URL;
beforeAll(async () => {
  worker = await faultyWriter();
});
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** A broker whose disk fails on demand. */
class Place {
  readonly path: string;
  readonly journal: Journal;
  readonly room: Room;

  private constructor(path: string, journal: Journal, room: Room) {
    this.path = path;
    this.journal = journal;
    this.room = room;
  }

  static async open(
    path = storePath(),
    store: Partial<JournalOptions> = {},
    options: RoomOptions = {},
  ): Promise<Place> {
    const { journal } = testJournal(path, { worker, ...store });
    const room = await openRoom({ clock: new FakeClock(Date.now()), ...options, journal });
    cleanups.push(async () => {
      rmSync(`${path}.fail`, { force: true });
      await room.stop();
      rmSync(dirname(dirname(path)), { recursive: true, force: true });
    });
    return new Place(path, journal, room);
  }

  /** Starts a broker on the files as a crash would leave them now. */
  crashed(): Promise<Place> {
    return Place.open(crashCopy(this.path));
  }

  fail(): void {
    writeFileSync(`${this.path}.fail`, `${SQLITE_FULL}`);
  }

  async recover(): Promise<void> {
    rmSync(`${this.path}.fail`);
    await until(() => this.journal.accepting);
  }

  /** CONNACK of a client that may be refused. */
  async connect(clientId: string, more: Parameters<RoomClient['connect']>[1] & { version?: Version }): Promise<number> {
    const client = this.room.open(more.version ?? 5);
    client.connect(clientId, more);
    return (await client.packet(CONNACK)).reasonCode;
  }

  subscriptions(clientId: string): string[] {
    return [...this.room.broker.subscriptions(clientId)].map((s) => s.topicFilter).sort();
  }
}

async function unsubscribe(client: RoomClient, topicFilter: string): Promise<number | undefined> {
  client.send({ type: UNSUBSCRIBE, packetId: 7, topicFilters: [topicFilter], properties: null });
  return (await client.packet(UNSUBACK)).reasonCodes[0];
}

it('while the disk fails, a receiver that never acknowledges takes bounded memory and stops nobody else', async () => {
  const place = await Place.open();
  const [mute, reader] = [await place.room.client('mute', KEEP), await place.room.client('reader', KEEP)];
  await mute.subscribe('flood', 1);
  await reader.subscribe('t', 1);
  place.fail();
  expect(await place.connect('new', KEEP)).toBe(0x97);
  const local = place.room.broker.attach({ clientId: 'l', username: null, kind: 'api', bridge: null, trusted: true });
  const publish = (topic: string): string => local.publish(topic, Buffer.alloc(50_000), 0, 50_000, 1, false, null).kind;
  expect([...new Set(Array.from({ length: 1000 }, () => publish('flood')))]).toEqual(['accepted', 'later']);
  expect(place.journal.pendingBytes).toBeLessThan(10 << 20);
  expect(publish('t')).toBe('accepted');
});

describe.each([1, 2] as const)(
  'a stored session that resumes without an expiry while the disk is full, QoS %i',
  (qos) => {
    /** Its window is closed by a message that is still in the store. */
    async function resumed(topicFilter: string) {
      const place = await Place.open();
      const { room } = place;
      const first = await room.client('ending', KEEP);
      await first.subscribe(topicFilter, qos);
      const publisher = await room.client('p');
      await publisher.published('t', 'stored', 1);
      const ending = await room.client('ending', { cleanStart: false, expiry: 0, properties: { receiveMaximum: 1 } });
      const { packetId } = await ending.message(false);
      Object.defineProperties(place.journal, { accepting: { value: false }, canPassThrough: { value: false } });
      return { room, publisher, ending, packetId };
    }

    it('refuses a message before anybody gets it, and takes it once its stored ones are gone', async () => {
      const { room, publisher, ending, packetId } = await resumed('t');
      const watcher = await room.client('watcher');
      await watcher.subscribe('t');
      expect(await publisher.published('t', 'refused', qos)).toBe(0x97);
      ending.ack(PUBACK, packetId);
      expect(await ending.messages()).toEqual([]);
      for (const payload of ['sent', 'queued']) expect(await publisher.published('t', payload, qos)).toBe(0);
      expect((await watcher.messages()).map((m) => m.payload)).toEqual(['sent', 'queued']);
      expect([(await ending.message()).payload, (await ending.message()).payload]).toEqual(['sent', 'queued']);
    });

    it('leaves the messages of a shared subscription to a member with a longer queue', async () => {
      const { room, publisher } = await resumed('$share/g/t');
      const other = await room.client('other', { properties: { receiveMaximum: 1 } });
      await other.subscribe('$share/g/t', qos);
      const payloads = ['1', '2', '3', '4'];
      for (const payload of payloads) expect(await publisher.published('t', payload, qos)).toBe(0);
      for (const payload of payloads) expect((await other.message()).payload).toBe(payload);
    });
  },
);

it('nothing overtakes a message whose refusal will close the connection', async () => {
  const { room } = await Place.open();
  const taken: string[] = [];
  const holds: Hold[] = [];
  const receiver = {
    refusal: (publication: Publication) => (String(publication.payload()) === 'refused' ? 'store-full' : null),
    receive: (publication: Publication): void => {
      taken.push(String(publication.payload()));
      publication.hold().add();
      holds.push(publication.hold());
    },
  } as const;
  const local = room.broker.attach({ clientId: 'in', username: null, kind: 'api', bridge: null, trusted: true });
  local.subscribe({ topicFilter: 't', qos: 1, receiver, retainHandling: 2 });
  const client = await room.client('old', { version: 4 });
  for (const payload of ['first', 'refused', 'later']) client.publish('t', payload, 1);
  await room.advance(100);
  for (const hold of holds) hold.done();
  expect((await client.untilClosed()).map(({ type }) => type)).toEqual([PUBACK]);
  expect(taken).toEqual(['first']);
});

describe.each(VERSIONS)('while the disk fails, version %i', (version) => {
  it('a new persistent session is refused and not created [MQTT-3.2.2-6]', async () => {
    const place = await Place.open();
    place.fail();
    // The first one finds out that nothing can be written, the second is refused before anything is tried.
    for (const clientId of ['first', 'second']) {
      expect(await place.connect(clientId, keep(version))).toBe(CONNECT_CODE[version]);
      expect(place.room.broker.client(clientId)).toBeUndefined();
    }
    expect(place.room.metric('limited_total', { limit: 'store' })).toBe(2);
    await place.recover();
    expect(await place.connect('first', keep(version))).toBe(0);
  });

  it('the will of a client whose session could not be stored is not published', async () => {
    const place = await Place.open();
    const watcher = await place.room.client('watcher');
    await watcher.subscribe('will');
    place.fail();
    const will = {
      topicName: 'will',
      payload: Buffer.from('x'),
      qos: 0,
      retain: false,
      properties: null,
      delayInterval: 0,
    } as const;
    expect(await place.connect('c', { ...keep(version), will })).toBe(CONNECT_CODE[version]);
    await place.room.advance(1000);
    expect(await watcher.messages()).toEqual([]);
  });

  it('a stored session resumes, and a non-persistent one starts', async () => {
    const place = await Place.open();
    await (await place.room.client('kept', keep(version))).drop();
    place.fail();
    expect(await place.connect('new', keep(version))).toBe(CONNECT_CODE[version]);
    expect((await place.room.client('kept', keep(version))).present).toBe(true);
    const passing = await place.room.client('passing', { cleanStart: true, version });
    await passing.subscribe('t');
    passing.publish('t', 'x');
    expect(await passing.message()).toMatchObject({ payload: 'x' });
  });

  it('a clean start does not end a stored session for one that cannot be stored', async () => {
    const place = await Place.open();
    const first = await place.room.client('c', KEEP);
    await first.subscribe('t', 1);
    place.fail();
    expect(await place.connect('other', KEEP)).toBe(0x97);
    const code = version === 5 ? await place.connect('c', { expiry: 60, cleanStart: true }) : 0x97;
    expect(code).toBe(0x97);
    expect(place.subscriptions('c')).toEqual(['t']);
    expect(await first.messages()).toEqual([]);
  });

  it("a persistent session's new subscription is refused; a stored one is granted again [MQTT-3.9.3-1]", async () => {
    const place = await Place.open();
    const client = await place.room.client('c', keep(version));
    expect(await client.subscribe('stored', 1)).toBe(1);
    place.fail();
    for (const filter of ['first', 'second']) expect(await client.subscribe(filter, 1)).toBe(SUBSCRIBE_CODE[version]);
    expect(await client.subscribe('stored', 1)).toBe(1);
    expect(await client.subscribe('stored', 0)).toBe(SUBSCRIBE_CODE[version]);
    expect(place.subscriptions('c')).toEqual(['stored']);
    expect([...place.room.broker.subscriptions('c')][0].qos).toBe(1);
    await place.recover();
    expect(await client.subscribe('first', 1)).toBe(1);
    expect((await place.crashed()).subscriptions('c')).toEqual(['first', 'stored']);
  });

  it('a subscription delivers no stored messages when it could not be stored', async () => {
    const place = await Place.open();
    const publisher = await place.room.client('p');
    await publisher.published('r', 'x', 1, { retain: true });
    const client = await place.room.client('c', keep(version));
    place.fail();
    expect(await client.subscribe('r', 1)).toBe(SUBSCRIBE_CODE[version]);
    expect(await client.messages()).toEqual([]);
  });

  it('two pending SUBSCRIBE packets for one filter are both refused', async () => {
    const place = await Place.open();
    const client = await place.room.client('c', keep(version));
    place.fail();
    const request = { topicFilter: 't', qos: 1, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
    for (const packetId of [1, 2])
      client.send({ type: SUBSCRIBE, packetId, subscriptions: [request], properties: null });
    for (const packetId of [1, 2])
      expect(await client.packet(SUBACK)).toMatchObject({ packetId, reasonCodes: [SUBSCRIBE_CODE[version]] });
    expect(place.subscriptions('c')).toEqual([]);
  });

  it('UNSUBSCRIBE is not acknowledged, and the subscription stays [MQTT-3.10.4-4]', async () => {
    const place = await Place.open();
    const client = await place.room.client('c', keep(version));
    await client.subscribe('t', 1);
    place.fail();
    if (version === 5) {
      expect(await unsubscribe(client, 't')).toBe(0x80);
      expect(await unsubscribe(client, 't')).toBe(0x80);
    } else {
      client.send({ type: UNSUBSCRIBE, packetId: 7, topicFilters: ['t'], properties: null });
      expect((await client.untilClosed()).filter((p) => p.type === UNSUBACK)).toEqual([]);
    }
    expect(place.subscriptions('c')).toEqual(['t']);
    await place.recover();
    const again = version === 5 ? client : await place.room.client('c', keep(version));
    expect((await unsubscribe(again, 't')) ?? 0).toBe(0);
    expect((await place.crashed()).subscriptions('c')).toEqual([]);
  });

  it('a retained publish is not acknowledged with success', async () => {
    const place = await Place.open();
    const publisher = await place.room.client('p', { version, cleanStart: true });
    await publisher.published('r', 'old', 1, { retain: true });
    place.fail();
    publisher.publish('r', 'new', 1, { retain: true });
    if (version === 5) expect(await publisher.packet(PUBACK)).toMatchObject({ reasonCode: 0x97 });
    else expect((await publisher.untilClosed()).filter((p) => p.type === PUBACK)).toEqual([]);
  });

  it('QoS 0 reaches everybody', async () => {
    const place = await Place.open();
    const reader = await place.room.client('reader', keep(version));
    await reader.subscribe('t', 1);
    place.fail();
    const publisher = await place.room.client('p');
    expect(await place.connect('new', KEEP)).toBe(0x97);
    publisher.publish('t', 'passed');
    const got = (await reader.messages()).map((m) => m.payload);
    expect(got).toContain('passed');
  });
});

describe.each(VERSIONS)('QoS 2, version %i', (version) => {
  const ids = Array.from({ length: 10 }, (_, n) => n + 1);

  async function listeners(place: Place): Promise<{ reader: RoomClient; live: RoomClient }> {
    const reader = await place.room.client('reader', KEEP);
    await reader.subscribe('t', 2);
    const live = await place.room.client('live');
    await live.subscribe('t', 2);
    return { reader, live };
  }

  function publishAll(publisher: RoomClient, dup: boolean): void {
    for (const packetId of ids) publisher.publish('t', `${packetId}`, 2, { packetId, dup });
  }

  /** Sends all again on new connections, as often as it takes, until each has its PUBREC and PUBCOMP. */
  async function insist(place: Place): Promise<void> {
    for (const received = new Set<number>(); received.size < ids.length; ) {
      const publisher = await place.room.client('p', keep(version));
      publishAll(publisher, true);
      for (const packet of await answers(publisher)) {
        if (packet.type !== PUBREC || packet.reasonCode >= 0x80) continue;
        received.add(packet.packetId);
        publisher.ack(PUBREL, packet.packetId);
        await publisher.packet(PUBCOMP);
      }
    }
  }

  /** The requested number, or all until the connection closes. */
  async function answers(publisher: RoomClient): Promise<Came[]> {
    const came: Came[] = [];
    for (let packet = await publisher.next(); packet !== null; packet = await publisher.next()) {
      came.push(packet);
      if (came.length === ids.length) break;
    }
    return came;
  }

  it('a message the disk failed to store arrives once after recovery, connected or not [MQTT-4.3.3-10]', async () => {
    const place = await Place.open();
    const { reader, live } = await listeners(place);
    const publisher = await place.room.client('p', keep(version));
    place.fail();
    publishAll(publisher, false);
    // No negative PUBREC: the messages are already being delivered, and the client would resend them as new ones.
    const came = await publisher.untilClosed();
    expect(came.filter((packet) => packet.type === PUBREC)).toEqual([]);
    await place.recover();
    await insist(place);
    const each = ids.map(String);
    expect((await live.messages()).map((m) => m.payload)).toEqual(each);
    expect((await reader.messages()).map((m) => m.payload)).toEqual(each);
  });

  it('a full store refuses a message before any delivery, and does not keep its identifier', async () => {
    const place = await Place.open(storePath(), { maxSize: 512 * 1024 });
    const { reader, live } = await listeners(place);
    await reader.drop();
    await (await place.room.client('p', keep(version))).drop();
    const filler = await place.room.client('filler');
    while ((await filler.published('t', Buffer.alloc(20_000, 'x'), 1)) === 0);
    while ((await live.messages()).length > 0);
    const publisher = await place.room.client('p', keep(version));
    publishAll(publisher, false);
    const codes = (await answers(publisher)).map((packet) => (packet.type === PUBREC ? packet.reasonCode : -1));
    expect(codes).toEqual(version === 5 ? ids.map(() => 0x97) : []);
    expect(await live.messages()).toEqual([]);
    const drained = await place.room.client('reader', KEEP);
    while ((await drained.messages()).length > 0);
    await until(() => place.journal.accepting);
    await insist(place);
    expect((await live.messages()).map((m) => m.payload)).toEqual(ids.map(String));
  });
});

it('a 3.1.1 publisher to a persistent session gets no PUBACK while the disk fails, and is closed', async () => {
  const place = await Place.open();
  const reader = await place.room.client('reader', KEEP);
  await reader.subscribe('t', 1);
  await reader.drop();
  place.fail();
  const publisher = await place.room.client('p', { version: 4, cleanStart: true });
  publisher.publish('t', 'x', 1);
  const came = await publisher.untilClosed();
  expect(came.filter((p) => p.type === PUBACK || p.type === DISCONNECT)).toEqual([]);
});

it('a hanging disk delays only the clients that depend on it', async () => {
  const place = await Place.open();
  const reader = await place.room.client('reader', KEEP);
  await reader.subscribe('t', 1);
  await reader.drop();
  const live = await place.room.client('live');
  await live.subscribe('#', 1);
  const publisher = await place.room.client('p');
  const other = await place.room.client('other');
  writeFileSync(`${place.path}.fail`, 'hang');
  const packetId = publisher.publish('t', 'kept', 1);
  expect(await live.message()).toMatchObject({ payload: 'kept' });
  // Nothing is stored of these: their acknowledgements do not wait for the disk.
  for (let n = 0; n < 100; n++) {
    expect(await other.published('passing', `${n}`, 1)).toBe(0);
    expect(await live.message()).toMatchObject({ payload: `${n}` });
  }
  expect((await place.room.client('new')).present).toBe(false);
  expect(await publisher.arrived()).toBe(0);
  rmSync(`${place.path}.fail`);
  expect(await publisher.packet(PUBACK)).toMatchObject({ packetId, reasonCode: 0 });
});

describe('while the store is full', () => {
  const payload = Buffer.alloc(20_000, 'x');

  /** A full store and a persistent session with an empty queue. */
  async function full(): Promise<{ place: Place; asker: RoomClient }> {
    const place = await Place.open(storePath(), { maxSize: 512 * 1024 });
    const reader = await place.room.client('reader', KEEP);
    await reader.subscribe('fill', 1);
    await reader.drop();
    const asker = await place.room.client('asker', KEEP);
    await asker.subscribe('own', 1);
    const publisher = await place.room.client('filler');
    await publisher.published('r/known', 'old', 1, { retain: true });
    while ((await publisher.published('fill', payload, 1)) === 0);
    // One queue leaves room for others, so it takes several.
    for (let n = 0; place.journal.accepting; n++) {
      const other = await place.room.client(`other${n}`, KEEP);
      await other.subscribe(`fill${n}`, 1);
      await other.drop();
      while ((await publisher.published(`fill${n}`, payload, 1)) === 0);
    }
    return { place, asker };
  }

  it('new sessions, subscriptions and retained topics are refused, counted and logged once per 10 s', async () => {
    const { place, asker } = await full();
    const { room } = place;
    for (let n = 0; n < 5; n++) expect(await place.connect(`new${n}`, KEEP)).toBe(0x97);
    expect(await asker.subscribe('more', 1)).toBe(0x97);
    expect(room.metric('limited_total', { limit: 'store' })).toBe(6);
    expect(room.log.filter((line) => line.id === 'SES-LIMIT')).toHaveLength(1);
    const publisher = await room.client('p');
    expect(await publisher.published('r/new', 'x', 1, { retain: true })).toBe(0x97);
    publisher.publish('r/new', 'x', 0, { retain: true });
    // Replacing a value is allowed, because nothing grows.
    expect(await publisher.published('r/known', 'new', 1, { retain: true })).toBeLessThan(0x80);
    const seer = await room.client('seer');
    await seer.subscribe('r/#');
    expect((await seer.messages()).map((m) => `${m.topic} ${m.payload}`)).toEqual(['r/known new']);
    const after = await place.crashed();
    const again = await after.room.client('seer');
    await again.subscribe('r/#');
    expect((await again.messages()).map((m) => m.payload)).toEqual(['new']);
  });

  it('unsubscribing and acknowledging still work, and it recovers automatically when there is room', async () => {
    const { place, asker } = await full();
    expect(await unsubscribe(asker, 'own')).toBe(0);
    const reader = await place.room.client('reader', KEEP);
    while ((await reader.messages()).length > 0);
    await until(() => place.journal.accepting);
    expect(await asker.subscribe('more', 1)).toBe(1);
    expect(await place.connect('new', KEEP)).toBe(0);
  });

  it('a shared message still moves to another member when its session ends [MQTT-4.8.2-5]', async () => {
    const place = await Place.open(storePath(), { maxSize: 512 * 1024 });
    const { room } = place;
    for (const clientId of ['gone', 'heir']) {
      const member = await room.client(clientId, { cleanStart: false, expiry: clientId === 'gone' ? 60 : 3600 });
      await member.subscribe('$share/g/t', 1);
      await member.drop();
    }
    const publisher = await room.client('p');
    for (let n = 0; n < 4; n++) expect(await publisher.published('t', `${n}`, 1)).toBe(0);
    const filler = await room.client('filled', KEEP);
    await filler.subscribe('fill', 1);
    await filler.drop();
    while ((await publisher.published('fill', payload, 1)) === 0);
    await room.advance(61_000);
    const heir = await room.client('heir', KEEP);
    expect((await heir.messages()).map((m) => m.payload).sort()).toEqual(['0', '1', '2', '3']);
  });

  it('a will still reaches a persistent session: CONNACK promised it', async () => {
    const place = await Place.open(storePath(), { maxSize: 512 * 1024 });
    const { room } = place;
    const will = {
      topicName: 'will',
      payload: Buffer.from('x'),
      qos: 1,
      retain: false,
      properties: null,
      delayInterval: 0,
    } as const;
    const watcher = await room.client('watcher', KEEP);
    await watcher.subscribe('will', 1);
    await watcher.subscribe('fill', 1);
    await watcher.drop();
    const dying = await room.client('dying', { will });
    const publisher = await room.client('p');
    while ((await publisher.published('fill', payload, 1)) === 0);
    await dying.drop();
    const back = await room.client('watcher', KEEP);
    expect((await back.messages()).map((m) => m.topic)).toContain('will');
  });
});
