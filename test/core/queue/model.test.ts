// Random scripts against a model of the queue, on the real journal and tables with a disk that fills, fails and is
// killed. The memory budget is tiny, so that most messages are read back. QUEUE_SCRIPTS=2000 makes it a long run.
import { expect, test } from 'vitest';
import { Metrics } from '../../../src/core/base/metrics.ts';
import { Hold } from '../../../src/core/mqtt/message.ts';
import { type Entry, limitsOf, newEnvelope, type Queue, type QueueLimits } from '../../../src/core/queue/queue.ts';
import type { QueueRegistry } from '../../../src/core/queue/queues.ts';
import { sqliteJournal } from '../../../src/core/store/sqlite/sqlite.ts';
import type { Journal } from '../../../src/core/store/store.ts';
import { FakeClock } from '../../harness/clock.ts';
import { message } from '../../harness/journal.ts';
import { testQueues } from '../../harness/queues.ts';
import { Random } from '../../harness/random.ts';
import { rounds } from '../../harness/rounds.ts';
import { Disk } from '../../search/model/disk.ts';

const SCRIPTS = Number(process.env.QUEUE_SCRIPTS ?? rounds(8, 25));
const STEPS = 150;

interface Item {
  readonly id: number;
  readonly priority: number;
  readonly size: number;
  readonly expiresAt: number;
  readonly queuedAt: number;
  place: 'waiting' | 'returned' | 'taken' | 'gone';
  /** The store has confirmed it. */
  promised: boolean;
  /** It left, and a commit has followed. */
  buried: boolean;
  packetId: number;
  /** The packet id that a commit has confirmed. */
  storedId: number;
}

const payloadOf = (id: number, size: number): Buffer => Buffer.alloc(size, `${id} `);

/** One queue and what it should hold. */
class Receiver {
  readonly items = new Map<number, Item>();
  readonly taken: Entry[] = [];
  readonly faults: string[] = [];
  readonly name: string;
  readonly limits: QueueLimits;
  readonly clock: FakeClock;
  queue!: Queue;

  constructor(name: string, limits: QueueLimits, clock: FakeClock) {
    this.name = name;
    this.limits = limits;
    this.clock = clock;
  }

  /** The waiting items in the order in which they must leave. */
  get waiting(): Item[] {
    const all = [...this.items.values()].filter(({ place }) => place === 'waiting' || place === 'returned');
    const highest = Math.max(
      ...all.flatMap((one) => (one.place === 'waiting' && !this.stale(one) ? one.priority : [])),
    );
    // Behind one that is not marked as sent, the rest of its priority waits for the higher ones too.
    const yields = all.find(
      (one) => one.place === 'returned' && one.packetId === 0 && one.priority < highest && !this.stale(one),
    );
    const rank = ({ place, priority, id }: Item): number =>
      place === 'returned' && !(priority === yields?.priority && id >= yields.id) ? 0 : 1;
    return all.sort((a, b) => rank(a) - rank(b) || b.priority - a.priority || a.id - b.id);
  }

  stale({ expiresAt, queuedAt, packetId }: Item): boolean {
    const { maxAgeMs } = this.limits;
    const nowMs = this.clock.steady();
    return packetId === 0 && ((expiresAt > 0 && expiresAt <= nowMs) || (maxAgeMs > 0 && nowMs - queuedAt >= maxAgeMs));
  }

  open(queues: QueueRegistry): void {
    this.queue = queues.open(this.name, this.limits);
    this.queue.user = {
      readable: () => {},
      dropped: (reason, _count, envelope) => {
        const item = this.items.get(envelope?.tag ?? -1);
        if (item === undefined) return;
        if (!this.mayDrop(item, reason)) this.faults.push(`${item.id} dropped as ${reason}`);
        item.place = 'gone';
      },
    };
  }

  private mayDrop(item: Item, reason: string): boolean {
    const { waiting } = this;
    const full = this.limits.maxCount > 0 && waiting.length > this.limits.maxCount;
    if (reason === 'expired' || reason === 'max-age') return this.stale(item);
    if (reason === 'queue-full') return full;
    if (reason !== 'evicted') return ['purged', 'dead-letter', 'store-full'].includes(reason);
    const before = (other: Item): boolean =>
      other.place === 'waiting' &&
      (other.priority < item.priority || (other.priority === item.priority && other.id < item.id));
    return full && item.packetId === 0 && (item.place === 'returned' || !waiting.some(before));
  }
}

class Script {
  readonly random: Random;
  readonly clock = new FakeClock();
  readonly disk = new Disk();
  readonly receivers: Receiver[];
  readonly seen = { taken: 0, kills: 0, reads: 0 };
  private journal!: Journal;
  private queues!: QueueRegistry;
  private reading = 0;
  private nextId = 1;

  constructor(seed: number) {
    const random = new Random(seed);
    this.random = random;
    this.receivers = ['mqtt:a', 'mqtt:b'].map((name) => {
      const overflow = random.pick(['drop_oldest', 'drop_newest'] as const);
      const limits = { maxCount: random.pick([0, 0, 40]), maxAgeMs: random.pick([0, 0, 20_000]), overflow };
      return new Receiver(name, limitsOf(null, limits), this.clock);
    });
  }

  async start(): Promise<void> {
    const { clock } = this;
    const options = { path: '/nowhere/t.db', sync: 'ack', intervalMs: 100, maxSize: 0, onCorrupt: 'stop' } as const;
    const journal = sqliteJournal({ ...options, clock, log: () => {}, metrics: new Metrics() });
    const read = journal.read.bind(journal);
    journal.read = (key, from, maxBytes, then) => {
      this.reading++;
      this.seen.reads++;
      read(key, from, maxBytes, (page) => {
        if (this.journal === journal) this.reading--;
        if (this.journal === journal) then(page);
      });
    };
    this.journal = journal;
    this.reading = 0;
    this.queues = testQueues({ clock, store: journal, budget: this.random.pick([1, 200_000]) }).queues;
    await this.disk.mount(async () => this.queues.restore((await journal.load()).queues));
    for (const receiver of this.receivers) receiver.open(this.queues);
  }

  async turns(count: number): Promise<void> {
    for (let n = 0; n < count || this.reading > 0; n++) await new Promise(setImmediate);
  }

  async step(): Promise<void> {
    const { random } = this;
    const receiver = random.pick(this.receivers);
    const roll = random.below(100);
    if (roll < 28) this.append();
    else if (roll < 48) await this.take(receiver, 1 + random.below(30));
    else if (roll < 66) this.finish(receiver);
    else if (roll < 70) this.putBack(receiver);
    else if (roll < 76) receiver.queue.online = !receiver.queue.online;
    else if (roll < 84) this.clock.advance(random.pick([4, 4, 300, 5000]));
    else if (roll < 89) await this.commit();
    else if (roll < 92) this.disk.set(random.pick(['ok', 'ok', 'full', 'failing'] as const));
    else if (roll < 93) this.purge(receiver);
    else if (roll < 96) await this.kill();
    if (random.below(2) === 0) for (let n = random.below(5); n > 0; n--) await new Promise(setImmediate);
    for (const { queue, waiting, taken, faults } of this.receivers) {
      expect(faults).toEqual([]);
      expect([queue.length, queue.taken]).toEqual([waiting.length, taken.length]);
      const { offered, delivered, dropped } = queue.totals;
      expect(offered).toBe(delivered + dropped + queue.length + queue.taken);
    }
  }

  append(): void {
    const { random, clock } = this;
    const to = random.below(3) === 0 ? this.receivers : [random.pick(this.receivers)];
    for (let n = 1 + random.below(25); n > 0; n--) {
      const id = this.nextId++;
      const size = random.below(30) === 0 ? 40_000 : random.below(900);
      const expiresAt = random.below(8) === 0 ? clock.steady() + 3000 : 0;
      const priority = random.pick([0, 0, 0, 5]);
      const qos = random.pick([0, 1, 1, 1, 2] as const);
      const body = message(`t/${id}`, payloadOf(id, size), { expiresAt, qos });
      const items = to.map((receiver) => {
        const item: Item = {
          id,
          priority,
          size,
          expiresAt,
          queuedAt: clock.steady(),
          place: 'waiting',
          promised: false,
          buried: false,
          packetId: 0,
          storedId: 0,
        };
        receiver.items.set(id, item);
        receiver.queue.append(body, newEnvelope(qos, { priority, tag: id }));
        return item;
      });
      const hold = new Hold();
      const { journal } = this;
      journal.barrier(hold);
      hold.whenDone((code) => {
        for (const item of items) item.promised = code === 0 && qos > 0 && journal === this.journal;
      });
    }
  }

  async take(receiver: Receiver, count: number): Promise<void> {
    const { queue } = receiver;
    for (let n = 0; n < count && queue.length > 0; ) {
      const entry = queue.take();
      if (entry === null) {
        if (this.reading === 0) {
          // A connected receiver reads on only when it has finished enough of what it took.
          expect(queue.taken > 0 || queue.length === 0).toBe(true);
          return;
        }
        await this.turns(1);
        continue;
      }
      n++;
      this.seen.taken++;
      const [item] = receiver.waiting;
      expect([entry.tag, entry.packetId, receiver.stale(item)]).toEqual([item.id, item.packetId, false]);
      expect(entry.message.topic).toBe(`t/${item.id}`);
      expect(payloadOf(item.id, item.size).equals(entry.message.payload)).toBe(true);
      item.place = 'taken';
      receiver.taken.push(entry);
      if (entry.qos === 0 || this.random.below(4) === 0) continue;
      item.packetId = 1 + this.random.below(65_535);
      queue.mark(entry, this.random.pick(['sent', 'received'] as const), item.packetId);
    }
  }

  finish({ taken, queue, items }: Receiver): void {
    for (let n = this.random.below(40); n > 0 && taken.length > 0; n--) {
      const [entry] = taken.splice(this.random.below(2) === 0 ? 0 : this.random.below(taken.length), 1);
      if (this.random.below(20) === 0) queue.deadLetter(entry, 'refused');
      else queue.done(entry);
      items.get(entry.tag)!.place = 'gone';
    }
  }

  putBack({ taken, queue, items }: Receiver): void {
    for (const entry of taken) items.get(entry.tag)!.place = 'returned';
    queue.putBack(taken.splice(0).reverse());
  }

  purge(receiver: Receiver): void {
    const { waiting } = receiver;
    expect(receiver.queue.purge()).toBe(waiting.length);
    for (const item of waiting) item.place = 'gone';
  }

  /** Mends the disk and waits until everything so far is stored. */
  async commit(): Promise<void> {
    this.disk.set('ok');
    const items = this.receivers.flatMap((receiver) => [...receiver.items.values()]);
    const gone = items.filter(({ place }) => place === 'gone');
    let stored = false;
    this.receivers[0].queue.whenStored(() => {
      stored = true;
    });
    while (!stored) {
      await this.turns(4);
      if (!stored) this.clock.advance(250);
    }
    for (const item of gone) item.buried = true;
    for (const item of items) item.storedId = item.packetId;
  }

  async kill(): Promise<void> {
    this.seen.kills++;
    this.disk.cut();
    this.queues.stop();
    const old = this.journal;
    this.disk.set('ok');
    await this.start();
    void old.close();
    for (const receiver of this.receivers) {
      receiver.taken.length = 0;
      const found = new Map<number, Entry>();
      for await (const entry of receiver.queue.browse()) found.set(entry.tag, entry);
      for (const item of receiver.items.values()) {
        const entry = found.get(item.id);
        if (item.place !== 'gone' && item.promised) expect(entry, `${item.id} is lost`).toBeDefined();
        if (item.buried) expect(entry, `${item.id} is back`).toBeUndefined();
        if (entry !== undefined && item.storedId === item.packetId) expect(entry.packetId).toBe(item.packetId);
        if (entry === undefined) receiver.items.delete(item.id);
        else
          Object.assign(item, {
            place: entry.packetId > 0 ? 'returned' : 'waiting',
            promised: true,
            packetId: entry.packetId,
            storedId: entry.packetId,
          });
      }
      expect(receiver.items.size).toBe(found.size);
    }
  }

  /** Empties every queue; the tables must then be empty too. */
  async end(): Promise<void> {
    await this.commit();
    for (const receiver of this.receivers) {
      while (receiver.queue.length + receiver.taken.length > 0) {
        await this.take(receiver, 100);
        this.finish(receiver);
      }
      receiver.queue.deadLetters?.purge();
    }
    await this.commit();
    const count = (table: string): unknown => this.disk.db.prepare(`SELECT count(*) FROM ${table}`, true).all([])[0][0];
    expect(['block', 'progress', 'body', 'holders'].map(count)).toEqual([0, 0, 0, 0]);
    expect(this.queues.memoryBytes).toBe(0);
    this.queues.stop();
    await this.journal.close();
    this.disk.close();
  }
}

test(`${SCRIPTS} scripts lose nothing acknowledged, keep their order and drop only what they may`, {
  timeout: 180_000 + SCRIPTS * 2000,
}, async () => {
  const seen = { taken: 0, kills: 0, reads: 0 };
  for (let seed = Number(process.env.QUEUE_SEED ?? 1), n = 0; n < SCRIPTS; n++, seed++) {
    const script = new Script(seed);
    try {
      await script.start();
      for (let step = 0; step < STEPS; step++) await script.step();
      await script.end();
    } catch (error) {
      throw new Error(`QUEUE_SEED=${seed}: ${(error as Error).message}`, { cause: error });
    }
    for (const key of ['taken', 'kills', 'reads'] as const) seen[key] += script.seen[key];
  }
  expect(seen.taken).toBeGreaterThan(100 * SCRIPTS);
  expect(seen.kills).toBeGreaterThan(SCRIPTS);
  expect(seen.reads).toBeGreaterThan(10 * SCRIPTS);
});
