// Messages that have failed and left memory are still subject to everything that a queue does.
import { describe, expect, test } from 'vitest';
import { WELL } from '../../search/dispatch/receivers.ts';
import { World } from '../../search/dispatch/world.ts';
import { simulatedJournal } from '../../search/simulate/journal.ts';

const COUNT = 300;
const BYTES = 20_000;
const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i);

describe.each(['mqtt', 'webhook'] as const)('%s: 6 MB that were all refused', (kind) => {
  const refused = (use: (world: World) => Promise<void>): Promise<void> =>
    World.with(
      kind,
      {},
      async (world) => {
        await world.behave({ fault: 'refuses', on: 'all' });
        for (const _ of range(0, COUNT)) world.publish('job/a/1', false, 1, BYTES);
        await world.run(9000);
        expect([world.far.attempts.size, world.queue.depth]).toEqual([COUNT, COUNT]);
        expect(world.memoryBytes).toBeLessThan((COUNT * BYTES) / 4);
        await use(world);
      },
      simulatedJournal,
    );
  const arrivals = async (world: World): Promise<number[]> => {
    await world.behave(WELL);
    await world.run(40_000, () => world.queue.depth === 0);
    expect([world.queue.depthBytes, world.memoryBytes]).toEqual([0, 0]);
    return world.far.taken;
  };

  test('are exported, and arrive, in order', () =>
    refused(async (world) => {
      expect(await world.finish(world.exported())).toEqual(range(0, COUNT));
      expect(await arrivals(world)).toEqual(range(0, COUNT));
    }));

  test.each([0, 1])('keep their order through a reload (new connection: %i)', (generation) =>
    refused(async (world) => {
      await world.behave(WELL);
      await world.reload({ generation, mistyped: true });
      expect(await arrivals(world)).toEqual(range(0, COUNT));
    }),
  );

  test('keep their order through a move', () =>
    refused(async (world) => {
      await world.moveAwayAndBack();
      expect(await world.finish(world.exported())).toEqual(range(0, COUNT));
    }));

  test('are purged', () =>
    refused(async (world) => {
      expect(await world.finish(world.queue.purgeUnsent())).toBe(COUNT);
      world.publish('job/a/1');
      expect(await arrivals(world)).toEqual([COUNT]);
    }));

  test('expire', () =>
    refused(async (world) => {
      world.queue.limits = { ...world.queue.limits, maxAgeMs: 9500 };
      await world.run(2000);
      expect([world.dropped('max-age'), await arrivals(world)]).toEqual([COUNT, []]);
    }));

  test('make room for new ones, the oldest first', () =>
    refused(async (world) => {
      world.queue.limits = { ...world.queue.limits, maxCount: COUNT };
      for (const _ of range(0, 200)) world.publish('job/a/1', false, 1, BYTES);
      await world.run(500);
      expect(await arrivals(world)).toEqual(range(200, 200 + COUNT));
    }));
});
