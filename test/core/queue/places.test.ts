// After 429, 502, 503 or 504, no event overtakes an earlier one of its client: src/core/queue/retry/places.ts at a
// webhook.
import { expect, test } from 'vitest';
import { Random } from '../../harness/random.ts';
import { rounds } from '../../harness/rounds.ts';
import { WELL } from '../../search/dispatch/receivers.ts';
import { World } from '../../search/dispatch/world.ts';

const STATUSES = [429, 502, 503, 504];
const MINUTE_MS = 60_000;

const drained = (world: World, ms: number): Promise<boolean> => world.run(ms, () => world.queue.depth === 0);

/** The numbers of the events, sorted by client, and otherwise in the order given. */
function byClient({ topics }: World, numbers: readonly number[]): number[] {
  return numbers.toSorted((a, b) => topics[a].localeCompare(topics[b]));
}

/** Outages that begin and end at any moment, with traffic throughout. Some hit one client only, or strike by chance. */
async function playOutages(seed: number): Promise<void> {
  const random = new Random(seed);
  const settings = { batch: random.pick([1, 1, 5]), poolSize: random.pick([1, 4]) };
  const clients = random.pick([1, 2, 5, 30]);
  await World.with('webhook', settings, async (world) => {
    world.far.roundTripMs = random.pick([0, 3, 60]);
    for (let outage = 0; outage < 4; outage++) {
      const code = random.pick(STATUSES);
      const hits = random.pick([
        (): boolean => true,
        (): boolean => true,
        (): boolean => random.below(2) === 0,
        (numbers: number[]): boolean => numbers.some((number) => world.topics[number] === 'job/a/0'),
      ]);
      world.far.decide = (numbers) => (hits(numbers) ? { fault: 'refuses', code } : WELL);
      const stepMs = random.pick([30, 300, 3000]);
      for (let step = 0; step < 60; step++) {
        if (step === 40) world.far.decide = null;
        for (let i = random.below(4); i > 0; i--) world.publish(`job/a/${random.below(clients)}`);
        await world.run(random.below(2 * stepMs));
      }
    }
    await drained(world, 2 * MINUTE_MS);
    expect(byClient(world, world.far.taken), `seed ${seed}`).toEqual(byClient(world, [...world.topics.keys()]));
  });
}

test('the events of each client arrive once and in order through drawn outages', async () => {
  const first = Number(process.env.SEED ?? 1);
  for (let seed = first; seed < first + rounds(40, 600); seed++) await playOutages(seed);
});

test.for([502, 503])('an outage of an hour with %i keeps the order, and makes no dead letter', (code) =>
  World.with('webhook', {}, async (world) => {
    await world.behave({ fault: 'refuses', code, on: 'all' });
    for (let minute = 0; minute < 65; minute++) {
      world.publish(`job/a/${minute % 2}`);
      await world.run(MINUTE_MS);
    }
    await world.behave(WELL);
    await drained(world, 2 * MINUTE_MS);
    expect(byClient(world, world.far.taken)).toEqual(byClient(world, [...world.topics.keys()]));
  }),
);

test.for(STATUSES.flatMap((code) => [[code, 1] as const, [code, 2] as const]))(
  'an event that alone draws %i is set aside after ten minutes, with %i clients',
  ([code, clients]) =>
    World.with('webhook', {}, async (world) => {
      await world.behave({ fault: 'refuses', code, on: 'marked' });
      world.publish('job/a/0', true);
      const takenOf = (topic: string): number => world.far.taken.filter((one) => world.topics[one] === topic).length;
      const pass = async (minutes: number): Promise<void> => {
        for (let minute = 0; minute < minutes; minute++) {
          for (let client = 0; client < clients; client++) world.publish(`job/a/${client}`);
          await world.run(MINUTE_MS);
        }
      };
      await pass(9);
      expect([takenOf('job/a/0'), takenOf('job/a/1')]).toEqual([0, clients === 1 ? 0 : 9]);
      await pass(6);
      const later = [...world.topics.keys()].slice(1);
      expect(byClient(world, world.far.taken)).toEqual(byClient(world, later));
      // A busy service never causes a dead letter.
      const isBusy = code === 429 || code === 503;
      expect([await world.exported(), await world.exported(true)]).toEqual(isBusy ? [[0], []] : [[], [0]]);
    }),
);

test.for(STATUSES.flatMap((code) => [[code, 1] as const, [code, 2] as const]))(
  'the waits do not add up if an event draws %i every two minutes, with %i clients',
  ([code, clients]) =>
    World.with('webhook', {}, async (world) => {
      await world.behave({ fault: 'refuses', code, on: 'marked' });
      const good: number[][] = [];
      for (let minute = 0; minute < 60; minute++) {
        if (minute % 2 === 0) world.publish('job/a/0', true);
        const first = world.topics.length;
        for (let client = 0; client < clients; client++) world.publish(`job/a/${client}`);
        good.push([...world.topics.keys()].slice(first));
        await world.run(MINUTE_MS);
      }
      const due = good.slice(0, 45).flat();
      const taken = world.far.taken.filter((one) => due.includes(one));
      expect(byClient(world, taken)).toEqual(byClient(world, due));
    }),
);

test('the waits do not add up either if such events come in pairs, from the only client', () =>
  World.with('webhook', {}, async (world) => {
    await world.behave({ fault: 'refuses', code: 504, on: 'marked' });
    const good: number[] = [];
    for (let minute = 0; minute < 60; minute++) {
      for (const isBad of [true, true]) world.publish('job/a/0', isBad);
      good.push(world.publish('job/a/0'));
      await world.run(MINUTE_MS);
    }
    expect(world.far.taken.slice(0, 35)).toEqual(good.slice(0, 35));
  }));
