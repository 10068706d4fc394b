// A webhook's service is busy for one client, whose backlog is larger than the memory for events that wait for a key.
import { expect, test } from 'vitest';
import { Random } from '../../harness/random.ts';
import { rounds } from '../../harness/rounds.ts';
import { WELL } from '../../search/dispatch/receivers.ts';
import { World } from '../../search/dispatch/world.ts';
import { simulatedJournal } from '../../search/simulate/journal.ts';

const [BUSY, LIVE] = ['job/a/busy', 'job/a/live'];
const BACKLOG = { count: 1000, bytes: 40_000 };
const MOST_MEMORY = 20 * 1024 * 1024;
const TWISTS = ['none', 'quota', 'reload', 'eviction', 'expiry'] as const;

async function play(seed: number): Promise<void> {
  const random = new Random(seed);
  const twist = TWISTS[seed % TWISTS.length];
  const code = random.pick([429, 502, 503, 504]);
  const queue = {
    maxCount: twist === 'eviction' ? BACKLOG.count + 20 : null,
    maxAgeMs: twist === 'expiry' ? 100_000 : null,
    overflow: 'drop_oldest',
  } as const;
  const batch = random.pick([1, 1, 5]);
  const use = async (world: World): Promise<void> => {
    const { far, topics } = world;
    const of = (topic: string, numbers: Iterable<number>): number[] => [...numbers].filter((n) => topics[n] === topic);
    let allowed = 0;
    far.roundTripMs = random.pick([1, 20]);
    far.decide = (numbers) => (of(BUSY, numbers).length > 0 && allowed-- <= 0 ? { fault: 'refuses', code } : WELL);
    for (let i = 0; i < BACKLOG.count; i++) {
      world.publish(BUSY, false, 1, BACKLOG.bytes);
      if (i % 50 === 0) await world.run(random.below(2000));
    }
    for (let step = 0; step < 12; step++) {
      if (twist === 'quota') allowed = random.below(60);
      const reloads = twist === 'reload' && step % 4 === 1;
      if (reloads) await world.reload({ poolSize: 2 + step });
      for (let i = random.below(60); i > 0; i--) world.publish(BUSY, false, 1, BACKLOG.bytes);
      world.publish(LIVE);
      // A reload puts the whole backlog back in line, and it has to be read once more.
      await world.run(reloads ? 30_000 : 7000);
      // The first events of the other client may have to wait for a probe.
      if (step > 2) expect(of(LIVE, far.taken), `seed ${seed}, step ${step}`).toEqual(of(LIVE, topics.keys()));
      expect(world.memoryBytes, `seed ${seed}, step ${step}`).toBeLessThan(MOST_MEMORY);
    }
    far.decide = null;
    expect(await world.run(600_000, () => world.queue.depth === 0), `seed ${seed}`).toBe(true);
    const taken = of(BUSY, far.taken);
    expect(taken, `seed ${seed}`).toEqual([...new Set(taken)].sort((a, b) => a - b));
    const dropped = world.dropped('evicted') + world.dropped('max-age');
    expect([far.taken.length + dropped, dropped > 0]).toEqual([topics.length, ['eviction', 'expiry'].includes(twist)]);
  };
  await World.with('webhook', { batch, queue }, use, simulatedJournal);
}

const first = Number(process.env.SEED ?? 1);
test.for(Array.from({ length: rounds(5, 30) }, (_, i) => first + i))(
  'the backlog of a refused client keeps its order, and holds up no other, with seed %i',
  (seed) => play(seed),
);
