// Limits, priorities, expiry and dead letters, alike in memory and on disk; and what only a stored queue does.
import { rmSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { JournalTables } from '../../../src/core/broker/tables.ts';
import { Hold, type Message } from '../../../src/core/mqtt/message.ts';
import { laneKey } from '../../../src/core/mqtt/queued.ts';
import { type Entry, limitsOf, newEnvelope, type Queue, type QueueLimits } from '../../../src/core/queue/queue.ts';
import type { JournalOptions } from '../../../src/core/store/journal/options.ts';
import { memoryJournal } from '../../../src/core/store/memory.ts';
import { FakeClock } from '../../harness/clock.ts';
import { crashCopy, message, queued, settled, storeClock, storePath, testJournal } from '../../harness/journal.ts';
import { testQueues } from '../../harness/queues.ts';
import { Random } from '../../harness/random.ts';
import { sampled } from '../../harness/rounds.ts';

const MB = 2 ** 20;

/** `stored`: on disk, with so little memory that nearly everything is read back. */
async function setUp(stored: boolean, options: Partial<JournalOptions> & { clock?: FakeClock; budget?: number } = {}) {
  const { clock = new FakeClock(), path = storePath(), budget = stored ? 1 : 64 * MB } = options;
  const { journal } = testJournal(path, { ...options, clock: storeClock(clock) });
  const tables = new JournalTables(stored ? journal : memoryJournal());
  const made = testQueues({ clock, tables, store: stored ? journal : undefined, budget });
  if (stored) {
    const { queues, sessions } = await journal.load();
    for (const session of sessions) tables.restore(session);
    made.queues.restore(queues);
  }
  onTestFinished(async () => {
    made.queues.stop();
    await journal.close();
    rmSync(dirname(dirname(path)), { recursive: true, force: true });
  });
  const open = (limits: Partial<QueueLimits> = {}, name = 'mqtt:up'): Queue =>
    made.queues.open(name, limitsOf(null, limits));
  return { ...made, clock, journal, path, open };
}

function add(queue: Queue, text: string | Message, priority = 0, hold: Hold | null = null): string {
  return queue.append(typeof text === 'string' ? message('t', text) : text, newEnvelope(1, { priority }), hold);
}

function readable(queue: Queue): Promise<void> {
  return new Promise((resolve) => {
    queue.user = { readable: resolve, dropped: () => {} };
  });
}

async function next(queue: Queue): Promise<Entry | null> {
  while (queue.peek() === null && queue.length > 0) await readable(queue);
  return queue.take();
}

async function drained(queue: Queue): Promise<string[]> {
  const texts: string[] = [];
  for (let entry = await next(queue); entry !== null; entry = await next(queue)) {
    texts.push(Buffer.from(entry.message.payload).toString().trim());
    queue.done(entry);
  }
  return texts;
}

function prioritize(queue: Queue, priorities: readonly number[]): void {
  const list = priorities.map((priority, i) => ({ localTopic: `t/${i}`, priority, identity: '' }));
  queue.prioritize({ list, rulesOf: (topic) => list.filter(({ localTopic }) => localTopic === topic) });
}

const numbers = (from: number, to: number): string[] => Array.from({ length: to - from + 1 }, (_, n) => `${from + n}`);

describe.each([
  ['in memory', false],
  ['on disk', true],
])('%s', (_, stored) => {
  test('drop_newest keeps the first messages and reports the others', async () => {
    const { open, drops } = await setUp(stored);
    const queue = open({ maxCount: 3, overflow: 'drop_newest' });
    expect(numbers(1, 5).map((n) => add(queue, n))).toEqual(['queued', 'queued', 'queued', 'dropped', 'dropped']);
    expect(await drained(queue)).toEqual(numbers(1, 3));
    expect(drops.latest()).toMatchObject([{ reason: 'queue-full', topic: 't', receiver: 'mqtt:up', count: 2 }]);
  });

  test('drop_oldest keeps the last messages', async () => {
    const { open, drops } = await setUp(stored);
    const queue = open({ maxCount: 100 });
    for (const n of numbers(1, 2000)) add(queue, n);
    expect(await drained(queue)).toEqual(numbers(1901, 2000));
    expect(drops.count('evicted')).toBe(1900);
  });

  test('a message larger than the byte limit is dropped alone', async () => {
    const queue = (await setUp(stored)).open({ maxBytes: 10_000 });
    add(queue, 'small');
    expect(add(queue, 'x'.repeat(20_000))).toBe('dropped');
    expect(await drained(queue)).toEqual(['small']);
  });

  test('block makes one publisher wait for each message above the limit, and loses nothing', async () => {
    const queue = (await setUp(stored)).open({ maxCount: 2, overflow: 'block' });
    const holds = numbers(1, 5).map((n) => {
      const hold = new Hold();
      add(queue, n, 0, hold);
      return hold;
    });
    expect(holds.map((hold) => hold.open)).toEqual([false, false, true, true, true]);
    queue.done((await next(queue))!);
    expect(holds.map((hold) => hold.open)).toEqual([false, false, false, true, true]);
    expect(add(queue, 'cannot wait')).toBe('dropped');
    expect(await drained(queue)).toEqual(numbers(2, 5));
    expect([queue.blocking, holds.some((hold) => hold.open)]).toEqual([false, false]);
  });

  test('a higher limit releases the publishers that wait', async () => {
    const { open } = await setUp(stored);
    const [queue, hold] = [open({ maxCount: 1, overflow: 'block' }), new Hold()];
    add(queue, 'fits');
    add(queue, 'waits', 0, hold);
    expect(hold.open).toBe(true);
    open({ maxCount: 2, overflow: 'block' });
    expect(hold.open).toBe(false);
  });

  test('an alarm passes the readings, and displaces the oldest of them from a full queue', async () => {
    const queue = (await setUp(stored)).open({ maxCount: 1000, overflow: 'drop_newest' });
    for (const n of numbers(1, 1000)) add(queue, n);
    for (const text of ['alarm 1', 'alarm 2']) expect(add(queue, text, 9)).toBe('queued');
    expect(await drained(queue)).toEqual(['alarm 1', 'alarm 2', ...numbers(3, 1000)]);
  });

  test('waiting alarms move up when their rule gets a priority, and stay there', async () => {
    const { open, journal, path } = await setUp(stored, { budget: 64 * MB });
    const queue = open();
    const all = numbers(1, 20_000);
    prioritize(queue, [0, 0]);
    for (const n of all) add(queue, message(`t/${Number(n) % 2}`, n));
    if (stored) await settled(journal);
    prioritize(queue, [0, 9]);
    add(queue, message('t/1', 'newest'), 9);
    await expect.poll(() => queue.entryPriority('t/1', newEnvelope(1, { priority: 9 }))).toBe(9);
    if (stored) await settled(journal);
    const restarted = stored ? [(await setUp(true, { path: crashCopy(path), budget: 64 * MB })).open()] : [];
    const [readings, alarms] = [0, 1].map((rest) => all.filter((n) => Number(n) % 2 === rest));
    for (const one of [queue, ...restarted]) expect(await drained(one)).toEqual([...alarms, 'newest', ...readings]);
  });

  test.each(sampled(numbers(1, 30), 4))('topics keep their order while priorities change, seed %s', async (seed) => {
    const random = new Random(Number(seed));
    const queue = (await setUp(stored, { budget: stored ? random.pick([1, MB]) : 64 * MB })).open();
    const shedding = { maxBytes: 64 * MB, dropsNewest: false, reason: 'slow' } as const;
    const priorities = [0, 0, 0, 0];
    const [sent, got]: string[][] = [[], []];
    const publish = (): void => {
      const topic = random.below(priorities.length);
      const [text, priority] = [`${topic} ${sent.length}`, priorities[topic]];
      const made = message(`t/${topic}`, text.padEnd(random.pick([0, 2000])));
      sent.push(text);
      if (random.below(4) === 0) queue.appendToBacklog(made, newEnvelope(0, { priority }), false, shedding);
      else add(queue, made, priority);
    };
    const inFlight: Entry[] = [];
    queue.consumer = { held: () => inFlight };
    const deliver = (): void => {
      if (random.below(10) === 0) queue.putBack(inFlight.splice(0));
      if (queue.peek() !== null) inFlight.push(queue.take()!);
      if (inFlight.length < 4) return;
      const entry = inFlight.shift()!;
      got.push(Buffer.from(entry.message.payload).toString().trim());
      queue.done(entry);
    };
    prioritize(queue, priorities);
    for (let step = 0; step < 60; step++) {
      const action = random.pick([publish, deliver]);
      for (let count = random.below(100); count > 0; count--) action();
      queue.online = random.below(4) > 0;
      if (random.below(2) === 0) await sleep(random.below(3));
      if (random.below(4) === 0) priorities[random.below(priorities.length)] = random.below(4);
      prioritize(queue, priorities);
    }
    queue.putBack(inFlight.splice(0));
    got.push(...(await drained(queue)));
    const byTopic = (texts: string[]): string[] => texts.toSorted((a, b) => Number(a[0]) - Number(b[0]));
    expect(byTopic(got)).toEqual(byTopic(sent));
    expect([queue.depth, queue.depthBytes]).toEqual([0, 0]);
  });

  test('max_age and Message Expiry empty a queue while its receiver is away', async () => {
    const { open, clock, drops } = await setUp(stored);
    const queue = open({ maxAgeMs: 60_000 });
    add(queue, message('t', 'command', { expiresAt: clock.steady() + 1000 }));
    for (const n of numbers(1, 1500)) add(queue, n);
    clock.advance(30_000);
    add(queue, 'young');
    await expect.poll(() => drops.count('expired')).toBe(1);
    clock.advance(31_000);
    await expect.poll(() => queue.length).toBe(1);
    expect([drops.count('max-age'), clock.steady() - queue.oldestAt]).toEqual([1500, 31_000]);
    expect(await drained(queue)).toEqual(['young']);
  });

  test('a message that was sent does not expire', async () => {
    const { open, clock } = await setUp(stored);
    const queue = open({ maxAgeMs: 1000 });
    add(queue, 'sent');
    const entry = (await next(queue))!;
    queue.mark(entry, 'sent', 7);
    queue.putBack([entry]);
    clock.advance(5000);
    expect(await next(queue)).toMatchObject({ state: 'sent', packetId: 7 });
  });

  test('dead letters keep their reason, are bounded, and can be tried again', async () => {
    const { open, drops, logged } = await setUp(stored);
    const queue = open({ deadLetters: 2 });
    for (const n of numbers(1, 4)) add(queue, n);
    for (let n = 1; n <= 3; n++) queue.deadLetter((await next(queue))!, `reason ${n}`);
    const dead = queue.deadLetters!;
    await expect.poll(() => dead.length).toBe(2);
    const reasons = [];
    for await (const entry of dead.browse()) reasons.push(entry.reason);
    expect(reasons).toEqual(['reason 2', 'reason 3']);
    expect([drops.count('dead-letter'), logged[0]]).toEqual([3, 'QUE-DEAD-LETTER']);
    expect(await dead.moveTo(queue)).toBe(2);
    expect(await drained(queue)).toEqual(['4', '2', '3']);
  });

  test('a new limit on dead letters applies to those that follow', async () => {
    const { open } = await setUp(stored);
    for (const deadLetters of [1, 3, 3]) {
      const queue = open({ deadLetters });
      add(queue, 'bad');
      queue.deadLetter((await next(queue))!, 'refused');
    }
    expect(open({ deadLetters: 3 }).deadLetters?.length).toBe(3);
  });

  test('several moves at once all end, and share the messages', async () => {
    const { open, journal } = await setUp(stored);
    const [from, ...targets] = ['from', 'a', 'b', 'c'].map((name) => open({}, `mqtt:${name}`));
    for (const n of numbers(1, 200)) add(from, n.padEnd(4000));
    if (stored) await settled(journal);
    const moved = await Promise.all(targets.map((target) => from.moveTo(target)));
    expect(targets.map(({ length }) => length)).toEqual(moved);
    expect([moved.reduce((sum, count) => sum + count), from.length]).toEqual([200, 0]);
  });

  test('moved messages keep their age, also behind younger ones, and expire by the limit of the target', async () => {
    const { open, clock, drops, journal } = await setUp(stored);
    const [old, renamed] = [open({}, 'mqtt:old'), open({ maxAgeMs: 60_000 }, 'mqtt:new')];
    for (const [age, waitMs] of [
      ['too old', 30_000],
      ['nearly', 30_000],
      ['young', 10_000],
    ] as const) {
      for (const _ of numbers(1, 500)) add(old, age);
      if (stored) await settled(journal);
      clock.advance(waitMs);
    }
    for (const n of numbers(1, 500)) add(renamed, n);
    await old.moveTo(renamed);
    expect([old.length, renamed.length, drops.count('max-age')]).toEqual([0, 1500, 500]);
    clock.advance(30_000);
    expect(await drained(renamed)).toEqual([...numbers(1, 500), ...Array(500).fill('young')]);
    expect(drops.count('max-age')).toBe(1000);
  });

  test('a dead letter that is retried begins its wait again', async () => {
    const { open, clock } = await setUp(stored);
    const queue = open({ maxAgeMs: 1000, deadLetters: 1 });
    add(queue, 'refused');
    queue.deadLetter((await next(queue))!, 'refused');
    clock.advance(5000);
    await queue.deadLetters!.moveTo(queue);
    expect(await drained(queue)).toEqual(['refused']);
  });

  test('an entry that is put back waits for a higher priority, unless it is marked as sent', async () => {
    const queue = (await setUp(stored)).open();
    for (const text of ['sent', 'unsent', 'last']) add(queue, text);
    const taken = [(await next(queue))!, (await next(queue))!];
    queue.mark(taken[0], 'sent', 1);
    add(queue, 'high', 5);
    queue.putBack(taken);
    expect(await drained(queue)).toEqual(['sent', 'high', 'unsent', 'last']);
  });

  test('moving to another queue keeps order and priority, and stops when that is full', async () => {
    const { open } = await setUp(stored);
    const [old, renamed] = [open({}, 'mqtt:old'), open({ maxCount: 2500 }, 'mqtt:new')];
    for (const n of numbers(1, 3000)) add(old, n.padEnd(4));
    add(old, 'high', 5);
    expect(await old.moveTo(renamed)).toBe(2500);
    expect(await drained(renamed)).toEqual(['high', ...numbers(1, 2499)]);
    expect(await drained(old)).toEqual(numbers(2500, 3000));
  });
});

describe('a stored queue', () => {
  test('holds a bounded head in memory, whatever its length, and a start reads no message', async () => {
    const first = await setUp(true, { budget: 4 * MB });
    const queue = first.open();
    for (const n of numbers(1, 30_000)) {
      add(queue, n.padEnd(200));
      if (queue.length % 1000 === 0) await settled(first.journal);
    }
    expect(first.queues.memoryBytes).toBeLessThan(64 * 1024);
    const second = await setUp(true, { budget: 4 * MB, path: crashCopy(first.path) });
    const again = second.open();
    expect([again.length, second.queues.memoryBytes]).toEqual([30_000, 0]);
    again.online = true;
    let [most, count] = [0, 0];
    for (let entry = await next(again); entry !== null; entry = await next(again)) {
      if (Buffer.from(entry.message.payload).toString().trim() === `${count + 1}`) count++;
      most = Math.max(most, second.queues.memoryBytes);
      again.done(entry);
    }
    expect(count).toBe(30_000);
    expect(most).toBeLessThan(MB);
  });

  test.each([1, 20])(
    'for %i receivers takes at most 1.3 times its topics and payloads, plus 10 bytes each',
    async (count) => {
      const { open, journal, path } = await setUp(true);
      const queues = numbers(1, count).map((n) => open({}, `mqtt:${n}`));
      for (let n = 1; n <= 10_000; n++) {
        const body = message(`plant/${n % 100}`, Buffer.alloc(200, n));
        for (const queue of queues) add(queue, body);
        if (n % 100 === 0) await settled(journal);
      }
      await journal.close();
      expect(statSync(path).size).toBeLessThan(10_000 * (1.3 * 208 + 10 * (count - 1)));
    },
  );

  test('after a kill repeats only the message that was not acknowledged', async () => {
    const first = await setUp(true);
    const queue = first.open();
    for (const n of numbers(1, 301)) add(queue, n);
    await settled(first.journal);
    queue.mark((await next(queue))!, 'sent', 1);
    await drained(queue);
    await new Promise<void>((resolve) => queue.whenStored(resolve));
    expect(await drained((await setUp(true, { path: crashCopy(first.path) })).open())).toEqual(['1']);
  });

  test.each(['overflow', 'refuse'] as const)(
    'leaves room for others when it reaches its share (%s)',
    async (atShare) => {
      const { open, journal, drops } = await setUp(true, { maxSize: 4 * MB });
      const dead = open({ atShare }, 'mqtt:dead');
      const outcomes = new Set<string>();
      for (const n of numbers(1, 600)) {
        outcomes.add(add(dead, n.padEnd(10_000)));
        await settled(journal);
      }
      expect([...outcomes]).toEqual(atShare === 'refuse' ? ['queued', 'refused'] : ['queued']);
      expect([journal.accepting, dead.accepting, dead.roomBytes < 50_000]).toEqual([
        true,
        atShare === 'overflow',
        true,
      ]);
      const other = open({ atShare }, 'mqtt:other');
      for (const n of numbers(1, 20)) {
        expect(add(other, n.padEnd(10_000))).toBe('queued');
        await settled(journal);
      }
      expect(await drained(other)).toEqual(numbers(1, 20));
      const kept = await drained(dead);
      expect(kept.length).toBeGreaterThan(280);
      expect(kept).toEqual(atShare === 'refuse' ? numbers(1, kept.length) : numbers(601 - kept.length, 600));
      expect(drops.count(atShare === 'refuse' ? 'store-full' : 'evicted')).toBe(600 - kept.length);
    },
  );

  test('gives an entry out of turn from the store, and then the others once and in order', async () => {
    const { open, journal } = await setUp(true);
    const queue = open();
    const searched: number[] = [];
    const found: Entry[] = [];
    for (const n of numbers(1, 300)) add(queue, message(n.endsWith('50') ? 'other' : 't', n.padEnd(1000)));
    await settled(journal);
    const isOther = ({ message }: Entry): boolean => message.topic === 'other';
    for (let i = 0; i < 4; i++) await queue.takeFirst(isOther, searched, (entry) => found.push(entry));
    expect([found.map(({ sequence }) => sequence), queue.length]).toEqual([[50, 150, 250], 297]);
    queue.done(found[0]);
    queue.putBack([found[1]]);
    expect(await drained(queue)).toEqual(numbers(1, 300).filter((n) => n !== '50' && n !== '250'));
    queue.done(found[2]);
    expect([queue.depth, queue.depthBytes]).toEqual([0, 0]);
  });

  test('keeps dead letters up to its share, where they give way before waiting messages do', async () => {
    const { open, journal, drops, logged, clock } = await setUp(true, { maxSize: 4 * MB });
    const queue = open();
    const fill = async (from: number, to: number, each: () => void): Promise<void> => {
      for (const n of numbers(from, to)) {
        add(queue, n.padEnd(2000));
        each();
        if (Number(n) % 20 === 0) await new Promise<void>((resolve) => queue.whenStored(resolve));
      }
    };
    queue.online = true;
    await fill(1, 1200, () => queue.deadLetter(queue.take() as Entry, 'refused'));
    expect(queue.deadLetters?.length).toBe(1200);
    clock.advance(1000);
    await fill(1201, 2400, () => {});
    const dead = await drained(queue.deadLetters as Queue);
    expect([queue.length, drops.count('evicted'), journal.accepting]).toEqual([1200, 0, true]);
    expect([dead, dead.length < 1200]).toEqual([numbers(1201 - dead.length, 1200), true]);
    expect(logged).toContain('QUE-DEAD-DROPPED');
  });

  test('gives way to other dead receivers until their shares are alike, and the store never fills', async () => {
    const { open, journal } = await setUp(true, { maxSize: 4 * MB });
    const dead = ['a', 'b', 'c', 'd'].map((name) => open({}, `mqtt:${name}`));
    const outcomes = new Set<string>();
    const feed = async (queues: Queue[], count: number): Promise<void> => {
      for (const n of numbers(1, count)) {
        for (const queue of queues) {
          outcomes.add(add(queue, n.padEnd(10_000)));
          // Reads are answered in order, so these wait for the ones that eviction needs.
          for (let i = 0; i < 3; i++) await new Promise((read) => journal.read(laneKey('mqtt:a', 0), 2 ** 40, 1, read));
        }
        await settled(journal);
      }
    };
    add(dead[0], 'alarm', 9);
    await feed(dead.slice(0, 1), 400);
    await feed(dead, 400);
    expect([[...outcomes], journal.accepting]).toEqual([['queued'], true]);
    for (const { bytes } of dead) expect(bytes).toBeGreaterThan(0.6 * MB);
    const kept = await drained(dead[0]);
    // Its share is more than 0.6 MB, in messages of 10 KB.
    expect(kept.length).toBeGreaterThan(55);
    expect(kept).toEqual(['alarm', ...numbers(402 - kept.length, 400)]);
  }, 300_000);

  test('never shrinks to its share at the cost of a higher priority', async () => {
    const { open, journal } = await setUp(true, { maxSize: 4 * MB });
    const [queue, other] = [open(), open({ atShare: 'refuse' }, 'mqtt:other')];
    const feed = async (to: Queue, count: number, priority: number): Promise<void> => {
      for (const n of numbers(1, count)) {
        add(to, n.padEnd(10_000), priority);
        await settled(journal);
      }
    };
    await feed(queue, 300, 9);
    await feed(queue, 3, 0);
    await feed(other, 100, 0);
    await feed(queue, 20, 0);
    expect((await drained(queue)).slice(0, 300)).toEqual(numbers(1, 300));
  });

  test('that nobody opens is kept over starts', async () => {
    const first = await setUp(true);
    add(first.open(), 'kept');
    await settled(first.journal);
    const second = await setUp(true, { path: crashCopy(first.path) });
    expect(second.queues.all().map(({ name, length, user }) => [name, length, user])).toEqual([['mqtt:up', 1, null]]);
    expect(await drained((await setUp(true, { path: crashCopy(second.path) })).open())).toEqual(['kept']);
  });
});

test('a page that is being read during a purge brings nothing back', async () => {
  const { open, journal } = await setUp(true);
  const queue = open();
  for (const n of numbers(1, 100)) add(queue, n.padEnd(4000));
  await settled(journal);
  // Asking for an entry that is only on disk starts the read.
  for (let entry = queue.take(); entry !== null; entry = queue.take()) queue.done(entry);
  expect(queue.purge()).toBeGreaterThan(90);
  // Reads are answered in order.
  await new Promise((read) => journal.read(laneKey('mqtt:up', 0), 2 ** 40, 1, read));
  add(queue, 'new');
  expect(await drained(queue)).toEqual(['new']);
});

test('two purges that wait for the same page both end', async () => {
  const { journal, path } = await setUp(true);
  journal.messageQueued(laneKey('mqtt:up', 0), { ...queued(1, message('t')), state: 'sent', packetId: 1 });
  await settled(journal);
  const queue = (await setUp(true, { path: crashCopy(path) })).open();
  expect((await Promise.all([queue.purgeUnsent(), queue.purgeUnsent()])).sort()).toEqual([0, 1]);
});

describe('a raised priority in a stored queue', () => {
  const all = numbers(1, 6000);
  const [readings, alarms] = [0, 1].map((rest) => all.filter((n) => Number(n) % 2 === rest));
  const entersAt = (queue: Queue, topic = 't/1'): number => queue.entryPriority(topic, newEnvelope(1, { priority: 9 }));

  async function started(priorities: number[], path = storePath()) {
    const made = await setUp(true, { path, budget: 4 * MB });
    const queue = made.open();
    prioritize(queue, priorities);
    if (queue.length === 0) for (const n of all) add(queue, message(`t/${Number(n) % 2}`, n));
    return { ...made, queue };
  }

  test('comes out alike after a crash at any commit, with entries in flight', async () => {
    const { queue, journal, path } = await started([0, 0]);
    const inFlight = [(await next(queue))!, (await next(queue))!, (await next(queue))!];
    queue.consumer = { held: () => inFlight };
    queue.mark(inFlight[0], 'sent', 1);
    await settled(journal);
    const copies = [crashCopy(path)];
    prioritize(queue, [0, 9]);
    for (let moved = 0; entersAt(queue) < 9; await sleep(1)) {
      if (queue.lastSequence(9) === moved) continue;
      moved = queue.lastSequence(9);
      await settled(journal);
      copies.push(crashCopy(path));
    }
    expect(copies.length).toBeGreaterThan(1);
    for (const copy of copies) {
      const again = (await started([0, 9], copy)).queue;
      add(again, message('t/1', 'newest'), 9);
      await expect.poll(() => entersAt(again)).toBe(9);
      expect(await drained(again)).toEqual([...alarms, 'newest', ...readings]);
    }
  });

  test('holds up no rule that is unchanged', async () => {
    const { journal, path } = await started([0, 0, 9]);
    await settled(journal);
    const { queue } = await started([0, 9, 9], crashCopy(path));
    expect([entersAt(queue), entersAt(queue, 't/2')]).toEqual([0, 9]);
  });

  test.each(['a full store', 'a shelved entry'])('waits for %s, and lets nothing pass meanwhile', async (obstacle) => {
    const { queue, journal, clock } = await started([0, 0]);
    await settled(journal);
    const first = (await next(queue))!;
    if (obstacle === 'a full store') {
      queue.putBack([first]);
      Object.defineProperty(journal, 'accepting', { value: false, configurable: true });
    } else {
      queue.park(first);
      queue.shelve(first, null);
    }
    prioritize(queue, [0, 9]);
    for await (const _ of queue.browse());
    expect(entersAt(queue)).toBe(0);
    Reflect.deleteProperty(journal, 'accepting');
    add(queue, message('t/1', 'newest'), 9);
    queue.lineUpShelved();
    queue.putBack([(await next(queue))!]);
    clock.advance(1000);
    await expect.poll(() => entersAt(queue)).toBe(9);
    expect(await drained(queue)).toEqual([...alarms, 'newest', ...readings]);
  });
});
