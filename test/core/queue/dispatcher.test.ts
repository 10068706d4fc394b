// The way out of a queue, for all four kinds of receiver: chosen situations, and the seeded scripts of the contract.
import { describe, expect, test } from 'vitest';
import type { Dispatcher } from '../../../src/core/queue/dispatcher.ts';
import { rounds } from '../../harness/rounds.ts';
import { type Behaviour, WELL } from '../../search/dispatch/receivers.ts';
import { playScript } from '../../search/dispatch/script.ts';
import { KINDS, type ReceiverKind, World } from '../../search/dispatch/world.ts';

const SCRIPTS = rounds(50, 200);

const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
const drained = (world: World, ms: number): Promise<boolean> => world.run(ms, () => world.queue.depth === 0);
const problem = ({ queue }: World): string | null => queue.consumer?.problem ?? null;

/** How each kind of receiver says no. */
const REFUSALS: readonly (readonly [ReceiverKind, Behaviour['fault'], number])[] = [
  ...[0x80, 0x87, 0x90, 0x95, 0x99].map((code) => ['mqtt', 'refuses', code] as const),
  ...[302, 400, 403, 404, 413, 500, 501].map((code) => ['webhook', 'refuses', code] as const),
  ...KINDS.map((kind) => [kind, 'closes', 0] as const),
  ['work', 'refuses', 0],
];

describe.each(REFUSALS)('%s: a receiver that %s (%i)', (kind, fault, code) => {
  test('everything for a while is down: the queue pauses, and all arrives afterwards', () =>
    World.with(kind, {}, async (world) => {
      await world.behave({ fault, code, on: 'all' });
      for (const _ of numbers(1100)) world.publish('job/a/1');
      await world.run(8000);
      // It recovers during a pause, as it nearly always does.
      await world.run(5000, () => !(world.queue.consumer as Dispatcher).ready);
      expect([world.queue.depth, problem(world)]).toEqual([1100, expect.stringContaining('"job/a/1"')]);
      expect([...world.far.attempts.values()].flat().length).toBeLessThan(3 * 1100);
      await world.behave(WELL);
      await drained(world, 10_000);
      expect([world.far.taken, await world.exported(true), problem(world)]).toEqual([numbers(1100), [], null]);
    }));

  test.each([1, 10])('ten messages in a row, on %i topics, holds up the next for seconds', (topics) =>
    World.with(kind, {}, async (world) => {
      await world.behave({ fault, code, on: 'marked' });
      for (const i of numbers(10)) world.publish(`job/a/${i % topics}`, true);
      world.publish('job/a/0');
      await world.run(15_000, () => world.far.taken.length > 0);
      expect(world.far.taken).toEqual([10]);
      await drained(world, 60_000);
      expect((await world.exported(true)).sort()).toEqual(numbers(10));
    }),
  );

  if (kind === 'work' && fault === 'closes') return;
  test('the only message keeps it, also over a restart, until another has passed', () =>
    World.with(kind, {}, async (world) => {
      await world.behave({ fault, code, on: 'marked' });
      world.publish('job/a/1', true);
      await world.kill();
      await world.run(600_000);
      expect([await world.exported(), problem(world)]).toEqual([[0], expect.stringContaining('"job/a/1"')]);
      expect(world.far.attempts.get(0)?.length).toBeLessThan(60);
      world.publish('job/a/1');
      await drained(world, 10_000);
      expect([world.far.taken, await world.exported(true), problem(world)]).toEqual([[1], [0], null]);
    }));
});

test('the only job becomes a dead letter after max_attempts crashes', () =>
  World.with('work', {}, async (world) => {
    await world.behave({ fault: 'closes', on: 'marked' });
    await world.run(100);
    world.publish('job/a/1', true);
    await drained(world, 10_000);
    expect([world.far.attempts.get(0)?.length, await world.exported(true), problem(world)]).toEqual([3, [0], null]);
  }));

test.each(['mqtt', 'webhook'] as const)(
  '%s: a run of refused topics, however many, holds up no other for long',
  (kind) =>
    World.with(kind, {}, async (world) => {
      await world.behave({ fault: 'refuses', on: 'marked' });
      for (const i of numbers(1000)) world.publish(`job/a/bad${i}`, true);
      for (const _ of numbers(3)) world.publish('job/a/good');
      await world.run(10_000, () => world.far.taken.length > 0);
      expect(world.far.taken[0]).toBe(1000);
      await drained(world, 600_000);
      expect([world.far.taken, (await world.exported(true)).length]).toEqual([[1000, 1001, 1002], 1000]);
    }),
);

test.each([1, 10])('the retries of some events of %i clients hold up no others at a webhook', (clients) =>
  World.with('webhook', {}, async (world) => {
    await world.behave({ fault: 'refuses', code: 500, on: 'marked' });
    for (const i of numbers(300)) world.publish(`job/a/${i % clients}`, i % 10 === 3);
    await world.run(10_000, () => world.far.taken.length === 270);
    expect(world.far.taken).toEqual(numbers(300).filter((i) => i % 10 !== 3));
    await drained(world, 60_000);
    expect((await world.exported(true)).length).toBe(30);
  }),
);

test.each(['mqtt', 'webhook'] as const)('%s: thousands on a refused topic are all kept as dead letters', (kind) =>
  World.with(kind, {}, async (world) => {
    await world.behave({ fault: 'refuses', on: 'marked' });
    for (const _ of numbers(1500)) world.publish('job/a/bad', true);
    world.publish('job/a/good');
    await world.run(5000, () => world.far.taken.length > 0);
    expect(world.far.taken).toEqual([1500]);
    await drained(world, 600_000);
    expect(world.queue.deadLetters?.length).toBe(1500);
  }),
);

test.each(KINDS)('%s: a run of bad messages that is longer than the lookahead does not hold up another topic', (kind) =>
  World.with(kind, {}, async (world) => {
    await world.behave({ fault: 'away', on: 'all' });
    for (const _ of numbers(70)) world.publish('job/a/bad', true, 1, 400_000);
    world.publish('job/a/good');
    await world.behave({ fault: 'refuses', on: 'marked' });
    await world.run(15_000, () => world.far.taken.length > 0);
    expect(world.far.taken).toEqual([70]);
  }),
);

test.each([
  ['the only rule in use', ['job/b/1']],
  ['one of two rules', ['job/b/1', 'job/a/1']],
])('all arrives when the mistyped remote topic of %s is taken back', (_name, topics) =>
  World.with('mqtt', { mistyped: true }, async (world) => {
    for (const i of numbers(1200)) world.publish(topics[i % topics.length]);
    await world.run(30_000);
    await world.reload({ mistyped: false });
    await world.run(1000);
    expect([new Set(world.far.taken).size, world.queue.deadLetters?.length ?? 0]).toEqual([1200, 0]);
  }),
);

describe.each([
  ['mqtt', 'mute', { version: 4, session: true }],
  ['mqtt', 'mute', {}],
  ['mqtt', 'ignores', {}],
  ['webhook', 'mute', {}],
  ['work', 'ignores', {}],
  ['work', 'ignores', { ordered: true }],
] as const)('%s: a receiver that is %s on one message (%j)', (kind, fault, settings) => {
  const stuck = async (world: World): Promise<void> => {
    await world.behave({ fault, on: 'marked' });
    for (const i of numbers(100)) world.publish('job/a/1', i === 0);
    await world.run(500);
  };

  test('gets the rest, also after a restart, and that one becomes a dead letter', () =>
    World.with(kind, settings, async (world) => {
      await stuck(world);
      await world.kill();
      world.publish('job/a/1');
      await drained(world, 60_000);
      expect([new Set(world.far.taken).size, await world.exported(true)]).toEqual([100, [0]]);
    }));

  test('has all that it is owed shown and purged', () =>
    World.with(kind, settings, async (world) => {
      await stuck(world);
      const owed = numbers(100).filter((number) => !world.far.taken.includes(number));
      expect([await world.exported(), world.queue.depth]).toEqual([owed, owed.length]);
      expect(world.clock.steady() - world.queue.oldestAt).toBe(500);
      expect([await world.finish(world.queue.purgeUnsent()), world.queue.depth]).toEqual([owed.length, 0]);
      const next = world.publish('job/a/1');
      await drained(world, 30_000);
      expect(world.far.taken.at(-1)).toBe(next);
    }));
});

test.each([
  [{ maxCount: 10, overflow: 'drop_oldest' }, [0, 91, 92, 93, 94, 95, 96, 97, 98, 99]],
  [{ maxAgeMs: 500 }, [0]],
] as const)('jobs that wait for their topic are subject to %j', (queue, left) =>
  World.with('work', { ordered: true, queue }, async (world) => {
    await world.behave({ fault: 'ignores', on: 'marked' });
    await world.run(100);
    for (const i of numbers(100)) {
      world.publish('job/a/1', i === 0);
      await world.run(0);
    }
    await world.run(1500);
    expect(await world.exported()).toEqual(left);
  }),
);

test.each(KINDS)('%s: publishers that wait for room are released when the receiver is disabled', (kind) =>
  World.with(kind, { queue: { maxCount: 2, overflow: 'block' } }, async (world) => {
    await world.behave({ fault: 'away', on: 'all' });
    await world.run(100);
    for (const _ of numbers(5)) world.publish('job/a/1');
    expect(world.waiting.size).toBe(3);
    await world.reload({ enable: false });
    expect([world.acknowledged.size, world.queue.depth]).toEqual([5, 5]);
  }),
);

test('once a reload has mended its rule, a topic no longer waits for the pause that another has caused', () =>
  World.with('mqtt', { mistyped: true }, async (world) => {
    await world.behave({ fault: 'refuses', code: 0x87, on: 'marked' });
    world.publish('job/b/1');
    await world.run(2000);
    await world.finish(world.queue.purgeUnsent());
    await world.reload({ mistyped: false });
    world.publish('job/a/1', true);
    await world.run(30_000);
    // A pause of 5 s begins after the next attempt.
    const attempts = (): number | undefined => world.far.attempts.get(1)?.length;
    const before = attempts();
    await world.run(10_000, () => attempts() !== before);
    const mended = world.publish('job/b/1');
    await world.run(1000);
    expect(world.far.taken).toEqual([mended]);
  }));

test('the result of a job whose rule has been removed has its own topic', () =>
  World.with('work', {}, async (world) => {
    await world.behave({ fault: 'away', on: 'all' });
    world.publish('job/b/1');
    await world.reload({ secondRule: false });
    await world.kill();
    await world.behave(WELL);
    await drained(world, 1000);
    expect([...world.resultTopics.values()]).toEqual(['result/b']);
  }));

test(`${SCRIPTS} seeded scripts keep the contract`, async () => {
  const first = Number(process.env.SEED ?? 1);
  for (let seed = first; seed < first + SCRIPTS; seed++) expect(await playScript(seed)).toBeNull();
});

test.each([
  ['a message that passes while a bad one is retried counts as its witness', 337],
  ['the timeout of a ping starts again once a batch is acknowledged', 648],
])('%s', async (_name, seed) => expect(await playScript(seed)).toBeNull());
