// The journal over a real PostgreSQL: the contract, a comparison with SQLite, fencing, commits in doubt, bad input.
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { systemClock } from '../../../src/core/base/clock.ts';
import { nullLog } from '../../../src/core/base/log/log.ts';
import { Metrics } from '../../../src/core/base/metrics.ts';
import { NAMED_QUEUE } from '../../../src/core/mqtt/client-id.ts';
import { QUOTA_EXCEEDED } from '../../../src/core/mqtt/reason.ts';
import type { Journal, Restored } from '../../../src/core/store/store.ts';
import { PostgresConnection } from '../../../src/features/standby/connection.ts';
import { Lease, type Tenure } from '../../../src/features/standby/lease.ts';
import { PostgresJournal } from '../../../src/features/standby/writer.ts';
import { storeContract } from '../../contract/store.ts';
import { FakeClock } from '../../harness/clock.ts';
import {
  loadWhole,
  message,
  queued,
  readQueue,
  session,
  settled,
  storePath,
  subscription,
  testJournal,
  type Whole,
} from '../../harness/journal.ts';
import { freePort } from '../../harness/port.ts';
import {
  hasPgBouncer,
  noPostgres,
  PG_PASSWORD,
  postgresUrl,
  startPooler,
  TestPostgres,
  Wire,
} from '../../harness/postgres.ts';
import { Random } from '../../harness/random.ts';

const why = noPostgres();
const LONG_MS = 60_000;
let server: TestPostgres;
let brokers = 0;
const cleanups: (() => unknown)[] = [];

function connection(url: string, passwordFile: string | null = null): PostgresConnection {
  const db = new PostgresConnection({ url, passwordFile, clock: systemClock, connectMs: LONG_MS });
  cleanups.push(() => db.close());
  return db;
}

async function leaseOf(broker: string, node: string, db = connection(server.url)): Promise<Lease> {
  const lease = new Lease(db, { broker, node, leaseMs: LONG_MS });
  await lease.prepare();
  return lease;
}

function expire(broker: string): Promise<unknown> {
  return server.sql('UPDATE tidegate.broker SET lease_end = now() WHERE name = $1', [broker]);
}

/** Takes the broker from its owner when it loads. */
class Usurper extends PostgresJournal {
  private readonly broker: string;
  private readonly tenure: Tenure;
  readonly seen: { deposed: number };

  constructor(broker: string, { url = server.url, maxSize = 0 } = {}) {
    const tenure = { broker: 0, epoch: 0, instance: '', batch: 0 };
    const seen = { deposed: 0 };
    const [clock, metrics] = [systemClock, new Metrics()];
    super(
      { path: '', sync: 'ack', intervalMs: 20, maxSize, onCorrupt: 'stop', clock, log: nullLog, metrics },
      { connection: connection(url).options, tenure, limitMs: LONG_MS, deposed: () => seen.deposed++ },
    );
    this.broker = broker;
    this.tenure = tenure;
    this.seen = seen;
    cleanups.push(() => this.close());
  }

  override async load(): Promise<Restored> {
    const lease = await leaseOf(this.broker, 'node');
    await expire(this.broker);
    Object.assign(this.tenure, await lease.claim());
    return super.load();
  }
}

async function opened(options = {}): Promise<{ broker: string; journal: Usurper }> {
  const broker = `broker ${++brokers}`;
  const journal = new Usurper(broker, options);
  await journal.load();
  journal.sessionPut(session('c'));
  expect(await settled(journal)).toBe(0);
  return { broker, journal };
}

async function sequencesIn(broker: string): Promise<number[]> {
  return (await loadWhole(new Usurper(broker))).sessions[0].queue.map(({ sequence }) => sequence);
}

function put(journal: Journal, sequence: number, payload: string | Buffer = 'x'): Promise<number> {
  journal.messageQueued('c', queued(sequence, message('t', payload)));
  return settled(journal);
}

const ofBroker = 'broker = (SELECT id FROM tidegate.broker WHERE name = $1)';

describe.skipIf(why !== null)(`PostgreSQL${why === null ? '' : ` (${why})`}`, () => {
  beforeAll(async () => {
    server = await TestPostgres.start();
  });
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });
  afterAll(() => server.stop());

  storeContract('the journal', () => {
    const broker = `broker ${++brokers}`;
    return { make: () => new Usurper(broker), reopen: () => new Usurper(broker) };
  });

  test.each([1, 2, 3])('random changes leave what they leave in SQLite, and then nothing (seed %d)', async (seed) => {
    const [broker, path, random] = [`broker ${++brokers}`, storePath(), new Random(seed)];
    const open = async (): Promise<[Journal[], Whole[]]> => {
      const journals = [new Usurper(broker), testJournal(path).journal];
      return [journals, await Promise.all(journals.map((journal) => loadWhole(journal)))];
    };
    const plain = ({ sessions, retained, queues }: Whole): unknown => {
      // As text, since comparing buffers takes the matcher minutes.
      const timeless = (queue: Whole['sessions'][0]['queue']): string[] =>
        queue.map(({ message, sequence, state, packetId, size }) =>
          [sequence, state, packetId, size, crc32(message.payload)].join(),
        );
      const byKey = new Map<string, unknown>([...queues].map(([key, queue]) => [key, timeless(queue)]));
      for (const one of sessions)
        byKey.set(one.session.clientId, [
          one.session,
          one.subscriptions.map(({ topicFilter }) => crc32(topicFilter)).sort(),
          timeless(one.queue),
        ]);
      return [byKey, new Map(retained.map((one) => [crc32(one.topic), String(one.payload)]))];
    };
    const keys = ['a', 'b', 'c', `${NAMED_QUEUE}q`];
    const topics = ['t', 'u'.repeat(60_000), `${'u'.repeat(59_999)}v`];
    let sequence = 0;
    let [journals] = await open();
    const all = (work: (journal: Journal) => void): void => journals.forEach(work);
    for (let round = 0; round < 3; round++) {
      for (const key of keys.slice(0, 3)) all((j) => j.sessionPut(session(key)));
      for (let step = 0; step < 1500; step++) {
        const [key, topic, roll] = [keys[random.below(4)], topics[random.below(3)], random.below(100)];
        const some = random.below(sequence + 1);
        if (roll < 60) {
          const entry = queued(++sequence, message('t', Buffer.alloc(random.below(3000), sequence)));
          for (const to of keys) if (random.below(2) === 0) all((j) => j.messageQueued(to, entry));
        } else if (roll < 80) all((j) => j.messageDone(key, some));
        else if (roll < 88) all((j) => j.messageState(key, some, 'sent', step + 1));
        else if (roll < 90) all((j) => j.messagesDone(key, some, Math.min(sequence, some + 40)));
        else if (roll < 91) all((j) => j.retainedPut(message(topic, `${step}`, { retain: true })));
        else if (roll < 92) all((j) => j.retainedDelete(topic));
        else if (roll < 93) all((j) => j.subscriptionPut('a', subscription(topic)));
        else if (roll < 94) all((j) => j.subscriptionDelete('a', topic));
        else expect(await Promise.all(journals.map(settled))).toEqual([0, 0]);
      }
      await Promise.all(journals.map((journal) => journal.close()));
      const [next, [found, wanted]] = await open();
      journals = next;
      expect(wanted.sessions.map(({ queue }) => queue.length > 100)).toEqual([true, true, true]);
      expect(plain(found)).toEqual(plain(wanted));
    }
    for (const key of keys) all((j) => j.queueDelete(key));
    for (const topic of topics) all((j) => j.retainedDelete(topic));
    await Promise.all(journals.map((journal) => journal.close()));
    for (const table of ['record', 'block', 'body'])
      expect(await server.sql(`SELECT size FROM tidegate.${table} WHERE ${ofBroker}`, [broker])).toEqual([]);
    expect(await server.sql('SELECT used FROM tidegate.broker WHERE name = $1', [broker])).toEqual([{ used: '0' }]);
  });

  test('a sequence is not used again after the last entry was finished first', async () => {
    const { broker, journal } = await opened();
    for (const sequence of [1, 2]) expect(await put(journal, sequence)).toBe(0);
    journal.messageDone('c', 2);
    await journal.close();
    expect((await new Usurper(broker).load()).sessions[0].queue).toMatchObject({ nextSequence: 3, count: 1 });
  });

  test('a load removes the retained messages that have expired', async () => {
    const { broker, journal } = await opened();
    journal.retainedPut(message('old', 'x', { retain: true, expiresAt: 1 }));
    await journal.close();
    const records = async (): Promise<number> =>
      (await server.sql(`SELECT size FROM tidegate.record WHERE ${ofBroker}`, [broker])).length;
    const before = await records();
    await new Usurper(broker).load();
    expect(await records()).toBe(before - 1);
  });

  test('a load that fails leaves no connection open', async () => {
    const { broker, journal } = await opened();
    await journal.close();
    await server.sql('ALTER TABLE tidegate.record RENAME TO hidden');
    cleanups.push(() => server.sql('ALTER TABLE tidegate.hidden RENAME TO record'));
    const url = `${server.url}${server.url.includes('?') ? '&' : '?'}application_name=failing`;
    await expect(new Usurper(broker, { url }).load()).rejects.toMatchObject({ code: 'STORE-OPEN' });
    await expect
      .poll(() => server.sql("SELECT pid FROM pg_stat_activity WHERE application_name = 'failing'"))
      .toEqual([]);
  });

  test('a damaged block is counted once, and the others are read', async () => {
    const { broker, journal } = await opened();
    for (const sequence of [1, 2, 3]) expect(await put(journal, sequence)).toBe(0);
    await server.sql(`UPDATE tidegate.block SET data = data || 'x' WHERE ${ofBroker} AND last = 2`, [broker]);
    expect(await new Promise((resolve) => journal.read('c', 0, 1e6, resolve))).toMatchObject({ damaged: 1 });
    expect(await sequencesIn(broker)).toEqual([1, 3]);
  });

  test('finishing entries that were just written or read takes no extra round trip', async () => {
    const wire = await Wire.to(server.port);
    cleanups.push(() => wire.close());
    const url = postgresUrl(wire.port);
    const { broker, journal } = await opened({ url });
    const finish = (from: Journal, sequence: number): Promise<number> => {
      from.messageDone('c', sequence);
      return settled(from);
    };
    for (const sequence of [1, 2, 3, 4]) expect(await put(journal, sequence)).toBe(0);
    expect([await finish(journal, 1), wire.headReads]).toEqual([0, 0]);
    const successor = new Usurper(broker, { url });
    await successor.load();
    expect([await finish(successor, 2), wire.headReads]).toEqual([0, 1]);
    await readQueue(successor, 'c');
    expect([await finish(successor, 3), wire.headReads]).toEqual([0, 1]);
    expect(await sequencesIn(broker)).toEqual([4]);
  });

  describe('a connection', () => {
    test('that is closed while it logs in fails its statement', async () => {
      const silent = createServer((socket) => socket.once('data', () => db.close()).on('error', () => {}));
      cleanups.push(() => silent.close());
      await once(silent.listen(0, '127.0.0.1'), 'listening');
      const db = connection(postgresUrl((silent.address() as AddressInfo).port));
      await expect(db.query('SELECT 1', [], LONG_MS)).rejects.toMatchObject({ fault: 'doubt' });
    });

    test('counts as stalled from its first statement without an answer, but gives a large one time', async () => {
      const clock = new FakeClock();
      const wire = await Wire.to(server.port);
      cleanups.push(() => wire.close());
      const db = new PostgresConnection({ url: postgresUrl(wire.port), passwordFile: null, clock, connectMs: 1000 });
      cleanups.push(() => db.close());
      await db.query('SELECT 1', [], 1000);
      wire.dead = true;
      const large = db.query('SELECT length($1::bytea)', [Buffer.alloc(1024 * 1024)], 1000).catch((error) => error);
      for (let n = 0; n < 6; n++) {
        await setImmediate();
        await setImmediate(clock.advance(1000));
      }
      expect(await large).toMatchObject({ fault: 'doubt', message: 'no answer within 5000 ms' });
      expect(db.stalledMs).toBe(2000);
      wire.mend();
      await db.query('SELECT 1', [], 1000);
      expect(db.stalledMs).toBe(0);
    });

    test('that is made like another goes straight to the host which that has found', async () => {
      let dialled = 0;
      const dead = createServer((socket) => socket.destroy()).on('connection', () => dialled++);
      cleanups.push(() => dead.close());
      await once(dead.listen(0, '127.0.0.1'), 'listening');
      const first = connection(postgresUrl((dead.address() as AddressInfo).port, server.port));
      const second = new PostgresConnection(first.options);
      cleanups.push(() => second.close());
      for (const db of [first, second]) await db.query('SELECT 1', [], LONG_MS);
      expect(dialled).toBe(1);
    });

    test('waits longer for a host that has begun to answer', async () => {
      const clock = new FakeClock();
      const slow = createServer((socket) => {
        // AuthenticationCleartextPassword, and then nothing.
        socket.on('error', () => {}).once('data', () => socket.write(Buffer.from('520000000800000003', 'hex')));
        socket.on('data', async (chunk) => {
          if (!chunk.includes(PG_PASSWORD)) return;
          for (let n = 0; n < 20; n++) await setImmediate(clock.advance(1000));
        });
      });
      cleanups.push(() => slow.close());
      await once(slow.listen(0, '127.0.0.1'), 'listening');
      const url = `${postgresUrl((slow.address() as AddressInfo).port)}?sslmode=disable`;
      const db = new PostgresConnection({ url, passwordFile: null, clock, connectMs: 1000 });
      await expect(db.query('SELECT 1', [], LONG_MS)).rejects.toThrow(/no answer within 10000 ms/);
    });
  });

  describe('the lease', () => {
    test('has one holder, who can renew until another has claimed', async () => {
      const leases = await Promise.all(['a', 'b', 'c'].map((node) => leaseOf('contested', node)));
      const tenures = await Promise.all(leases.map((lease) => lease.claim()));
      expect(tenures.filter((tenure) => tenure !== null)).toHaveLength(1);
      const at = tenures.findIndex((tenure) => tenure !== null);
      const [first, tenure, second] = [leases[at], tenures[at] as Tenure, leases[(at + 1) % 3]];
      expect(await first.renew(tenure)).toBe(true);
      expect(await first.renew({ ...tenure, batch: 1 })).toBe(false);
      await expire('contested');
      expect(await second.claim()).toMatchObject({ epoch: tenure.epoch + 1 });
      expect(await first.renew(tenure)).toBe(false);
      await first.release(tenure);
      expect(await first.claim()).toBeNull();
    });

    test('goes to the named successor after a release', async () => {
      const [a, b, c] = await Promise.all(['a', 'b', 'c'].map((node) => leaseOf('handed', node)));
      const tenure = (await a.claim()) as Tenure;
      await a.nominate('c');
      await a.release(tenure);
      expect([await a.claim(), await b.claim()]).toEqual([null, null]);
      expect(await c.claim()).not.toBeNull();
    });

    test('an owner of an old epoch writes and confirms nothing', async () => {
      const { broker, journal } = await opened();
      expect(await put(journal, 1)).toBe(0);
      await new Usurper(broker).load();
      expect(await put(journal, 2)).toBe(QUOTA_EXCEEDED);
      expect(journal.seen.deposed).toBe(1);
      expect(await sequencesIn(broker)).toEqual([1]);
    });
  });

  describe('a lock that is left behind', () => {
    /** As prepare() sees it, a lock of any age is old. */
    async function heir(broker: string): Promise<Lease> {
      const db = connection(server.url);
      const lease = await leaseOf(broker, 'heir', db);
      const impatient = new Lease(db, { broker, node: 'heir', leaseMs: 0 });
      const query = db.query.bind(db);
      db.query = (text, values) => query(text, values, LONG_MS);
      await impatient.prepare();
      await impatient.prepare();
      return lease;
    }
    const holders = (): Promise<unknown[]> =>
      server.sql("SELECT FROM pg_stat_activity WHERE backend_xid IS NOT NULL AND backend_type = 'client backend'");

    test('by a machine that dies at any byte of a commit does not hold up the claim', async () => {
      const wire = await Wire.to(server.port);
      cleanups.push(() => wire.close());
      const broker = `broker ${++brokers}`;
      // The server acts on whole messages only: the last 15 bytes are Execute and Sync, the 7 before them Describe.
      for (const missing of [1, 2, 3, 4, 5, 6, 14, 15, 16, 22, 23, 100]) {
        const journal = new Usurper(broker, { url: postgresUrl(wire.port) });
        await journal.load();
        journal.sessionPut(session('c'));
        expect(await settled(journal)).toBe(0);
        wire.dieAtByte = -missing;
        const stored = put(journal, missing);
        await expect.poll(() => wire.dead).toBe(true);
        await expect.poll(holders).toHaveLength(missing <= 5 ? 1 : 0);
        const lease = await heir(broker);
        await expire(broker);
        expect(await lease.claim()).not.toBeNull();
        journal.writer.abandon();
        expect(await stored).toBe(QUOTA_EXCEEDED);
        wire.mend();
      }
    });

    test.each([
      ['an open transaction on the broker', 'BEGIN; UPDATE tidegate.broker SET used = used'],
      ['an open transaction on the nodes', "BEGIN; INSERT INTO tidegate.node VALUES (0, '', '', '', '', now())"],
      ['a statement that never ends', 'UPDATE tidegate.broker SET used = used; SELECT pg_sleep(1000)'],
    ])('by %s is ended', async (_, statement) => {
      const broker = `broker ${++brokers}`;
      await leaseOf(broker, 'n');
      const holder = connection(server.url)
        .query(statement, [], LONG_MS)
        .catch(() => {});
      await expect.poll(holders).toHaveLength(1);
      expect(await (await heir(broker)).claim()).not.toBeNull();
      await holder;
      await expect.poll(holders).toHaveLength(0);
    });

    test('is not seen in the snapshot of an export', async () => {
      const db = connection(server.url);
      await leaseOf('exported', 'n');
      await db.snapshot(LONG_MS);
      const count = () => db.query('SELECT count(*) FROM tidegate.broker', [], LONG_MS);
      const before = await count();
      await heir('exported');
      expect(await count()).toEqual(before);
    });
  });

  describe('a commit in doubt', () => {
    test.each(['request', 'answer'] as const)('is applied once when its %s is lost', async (lost) => {
      const wire = await Wire.to(server.port);
      cleanups.push(() => wire.close());
      const { broker, journal } = await opened({ url: postgresUrl(wire.port) });
      wire.cutBatch = lost;
      expect(await put(journal, 1)).toBe(0);
      expect(wire.cuts).toBe(1);
      expect(await put(journal, 2)).toBe(0);
      expect(await sequencesIn(broker)).toEqual([1, 2]);
    });

    test('waits through a restart of the server', async () => {
      const { broker, journal } = await opened();
      await server.crash();
      const stored = put(journal, 1);
      await server.up();
      expect(await stored).toBe(0);
      expect(await sequencesIn(broker)).toEqual([1]);
    });

    test('is not confirmed when its wait for the replica is cancelled, although it is visible', async () => {
      const { broker, journal } = await opened();
      const waiting = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
      await server.set('synchronous_standby_names', 'absent');
      cleanups.push(() => server.set('synchronous_standby_names', ''));
      // Commits wait only once the checkpointer has read the setting too.
      await server.sql('CHECKPOINT');
      let outcome: number | null = null;
      const stored = put(journal, 1).then((code) => (outcome = code));
      await expect.poll(() => server.sql(`SELECT pg_cancel_backend(pid) ${waiting}`)).toHaveLength(1);
      await expect
        .poll(() => server.sql(`SELECT last FROM tidegate.block WHERE ${ofBroker}`, [broker]))
        .toHaveLength(1);
      await expect.poll(() => server.sql(`SELECT pid ${waiting}`)).toHaveLength(1);
      expect(outcome).toBeNull();
      await server.set('synchronous_standby_names', '');
      expect(await stored).toBe(0);
    });
  });

  describe('bad input', () => {
    test('a full disk refuses with 0x97, and the batch is written when there is room', async () => {
      const { broker, journal } = await opened();
      await server.sql(`CREATE FUNCTION no_room() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END';
        CREATE TRIGGER no_room BEFORE INSERT ON tidegate.block EXECUTE FUNCTION no_room()`);
      expect(await put(journal, 1)).toBe(QUOTA_EXCEEDED);
      expect(journal.accepting).toBe(false);
      await server.sql('DROP FUNCTION no_room CASCADE');
      await expect.poll(() => journal.accepting).toBe(true);
      expect(await sequencesIn(broker)).toEqual([1]);
    });

    test('max_size stops new messages until old ones are gone', async () => {
      const { journal } = await opened({ maxSize: 100_000 });
      expect(await put(journal, 1, Buffer.alloc(100_000))).toBe(0);
      expect(journal.accepting).toBe(false);
      expect(await readQueue(journal, 'c')).toHaveLength(1);
      journal.messageDone('c', 1);
      await expect.poll(() => journal.accepting).toBe(true);
    });

    test('a wrong or missing password is named, and a password file counts', async () => {
      const withUser = (user: string): string => `postgres://${user}@127.0.0.1:${server.port}/postgres`;
      const attempt = (user: string, file?: string) => leaseOf('b', 'n', connection(withUser(user), file));
      const refused = (text: string) => ({ fault: 'unusable', message: expect.stringContaining(text) });
      await expect(attempt('tidegate:wrong')).rejects.toMatchObject(refused('password authentication failed'));
      await expect(attempt('tidegate')).rejects.toMatchObject(refused('asks for a password'));
      await expect(attempt('tidegate', `${server.folder}/none`)).rejects.toMatchObject(refused('cannot read'));
      await expect(attempt('tidegate', server.write('secret', `${PG_PASSWORD}\r\n`))).resolves.toBeInstanceOf(Lease);
    });

    test('a replica is refused alone, and passed over in a list of hosts', async () => {
      const replica = await server.replica();
      cleanups.push(() => replica.stop());
      await expect(leaseOf('b', 'n', connection(replica.url))).rejects.toThrow(/read-only/);
      const hosts = postgresUrl(await freePort(), replica.port, server.port);
      expect(await (await leaseOf('listed', 'n', connection(hosts))).claim()).not.toBeNull();
    });

    test('a newer schema is refused', async () => {
      await leaseOf('b', 'n');
      await server.sql('INSERT INTO tidegate.format VALUES (99)');
      cleanups.push(() => server.sql('DELETE FROM tidegate.format WHERE version = 99'));
      await expect(leaseOf('b', 'n')).rejects.toThrow(/format 99.*newer Tidegate/);
    });
  });

  describe.skipIf(!hasPgBouncer).each(['transaction', 'session'])('behind PgBouncer in %s mode (pgbouncer)', (mode) => {
    async function pooled(): Promise<string> {
      const pooler = await startPooler(server, mode);
      cleanups.push(pooler.stop);
      return postgresUrl(pooler.port);
    }

    test('every batch is stored, and read again', async () => {
      const url = await pooled();
      const { broker, journal } = await opened({ url });
      for (const sequence of [1, 2, 3, 4, 5, 6]) expect(await put(journal, sequence)).toBe(0);
      const successor = new Usurper(broker, { url });
      await successor.load();
      successor.messageDone('c', 2);
      expect(await settled(successor)).toBe(0);
      expect((await readQueue(successor, 'c')).map(({ sequence }) => sequence)).toEqual([1, 3, 4, 5, 6]);
    });

    test('every statement has its settings, and a snapshot holds', async () => {
      await server.set('synchronous_commit', 'off');
      cleanups.push(() => server.set('synchronous_commit', 'on'));
      const db = connection(await pooled());
      const setting = "SELECT current_setting('synchronous_commit') AS value";
      for (let n = 0; n < 6; n++) expect(await db.query(setting, [], LONG_MS)).toEqual([{ value: 'on' }]);
      await leaseOf('before the snapshot', 'n');
      await db.snapshot(LONG_MS);
      const count = () => db.query('SELECT count(*) FROM tidegate.broker', [], LONG_MS);
      const before = await count();
      await leaseOf(`after the snapshot, ${mode}`, 'n');
      expect(await count()).toEqual(before);
    });

    test('a wrong password needs a person', async () => {
      const url = (await pooled()).replace('%40', 'x');
      await expect(leaseOf('b', 'n', connection(url))).rejects.toMatchObject({ fault: 'unusable' });
    });
  });
});
