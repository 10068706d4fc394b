// One device's event keeps drawing 502 or 504, behind a rule or a box that is one client for many devices.
import { expect, test } from 'vitest';
import { WELL } from '../../search/dispatch/receivers.ts';
import { World } from '../../search/dispatch/world.ts';
import { simulatedJournal } from '../../search/simulate/journal.ts';

/** Topics are job/BOX/DEVICE. */
function play(batch: number, use: (world: World) => Promise<void>): Promise<void> {
  const boxed = (world: World): Promise<void> => {
    world.clientOf = (topic) => topic.split('/')[1];
    return use(world);
  };
  return World.with('webhook', { batch }, boxed, simulatedJournal);
}

function refuse(world: World, code: number, isRefused: (number: number) => boolean): void {
  world.far.decide = (numbers) => (numbers.some(isRefused) ? { fault: 'refuses', code } : WELL);
}

const byTopic = ({ topics }: World, numbers: readonly number[]): number[] =>
  numbers.toSorted((a, b) => topics[a].localeCompare(topics[b]));

test.for([
  { code: 502, batch: 1, boxes: ['a'], bytes: 8 },
  { code: 504, batch: 5, boxes: ['a'], bytes: 8 },
  { code: 502, batch: 1, boxes: ['a', 'b', 'c'], bytes: 8 },
  { code: 502, batch: 1, boxes: ['a'], bytes: 40_000 },
])('an event that keeps drawing $code holds up only its topic: batches of $batch, $boxes, $bytes bytes', (row) =>
  play(row.batch, async (world) => {
    refuse(world, row.code, (number) => number < row.boxes.length);
    const bad = row.boxes.map((box) => world.publish(`job/${box}/bad`));
    for (let i = 0; i < 600; i++) world.publish('job/a/bad', false, 1, row.bytes);
    const alarms: number[] = [];
    for (let i = 0; i < 20; i++) {
      alarms.push(...row.boxes.map((box) => world.publish(`job/${box}/${i % 4}`)));
      await world.run(3000);
    }
    await world.run(30_000);
    expect(byTopic(world, world.far.taken)).toEqual(byTopic(world, alarms));
    // After its ten minutes, the event is set aside.
    expect(await world.run(900_000, () => world.far.taken.includes(bad.length))).toBe(true);
  }),
);

test.for([429, 503])('an event that keeps drawing %i holds up its whole client', (code) =>
  play(1, async (world) => {
    refuse(world, code, (number) => number === 0);
    world.publish('job/a/bad');
    world.publish('job/a/alarm');
    await world.run(300_000);
    expect(world.far.taken).toEqual([]);
  }),
);

test.for(['passes', 'is purged'])('once that event %s, its client has one order again', (end) =>
  play(1, async (world) => {
    refuse(world, 502, (number) => number === 0);
    const [, alarm] = [world.publish('job/a/bad'), world.publish('job/a/alarm')];
    expect(await world.run(60_000, () => world.far.taken.includes(alarm))).toBe(true);
    if (end === 'is purged') await world.finish(world.queue.purgeUnsent());
    // An event that stays keeps the queue from emptying.
    refuse(world, 429, (number) => number === alarm + 1);
    const staying = world.publish('job/b/busy');
    expect(await world.run(120_000, () => world.queue.depth === 1)).toBe(true);
    let refusals = 3;
    refuse(world, 429, (number) => number === staying || (number === staying + 1 && refusals-- > 0));
    const later = Array.from({ length: 8 }, (_, i) => world.publish(`job/a/${i}`));
    await world.run(300_000, () => world.queue.depth === 1);
    expect(world.far.taken.slice(-8)).toEqual(later);
  }),
);

test('an outage behind a proxy stays reported, keeps the order of each topic, and makes no dead letter', () =>
  play(1, async (world) => {
    refuse(world, 502, () => true);
    const all = Array.from({ length: 300 }, (_, i) => world.publish(`job/${i % 20}/${i % 3}`));
    await world.run(5000);
    expect(await world.run(1_800_000, () => world.queue.consumer?.problem === null)).toBe(false);
    world.far.decide = null;
    expect(await world.run(120_000, () => world.queue.depth === 0)).toBe(true);
    expect([byTopic(world, world.far.taken), world.queue.consumer?.problem]).toEqual([byTopic(world, all), null]);
  }));
