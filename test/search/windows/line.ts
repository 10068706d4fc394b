// Plays the line of docs/jobs/shifts.md with the rules that `init shifts` writes, and compares each shift's figures
// with the exact ones. The process must be in the zone Europe/Berlin.
import { DRAFTS } from '../../../src/tools/cli/init/drafts.ts';
import { Plant, upTo } from '../../harness/plant.ts';
import { Random } from '../../harness/random.ts';

const TICK_MS = 10_000;
const STATES = ['run', 'idle', 'fault'];

/** The bounds of the shifts on the days on which the clocks change. The night has 7 hours, and 9. */
export const SPRING = ['2026-03-28T21:00Z', '2026-03-29T04:00Z', '2026-03-29T12:00Z', '2026-03-29T20:00Z'].map(
  Date.parse,
);
export const AUTUMN = ['2026-10-24T20:00Z', '2026-10-25T05:00Z', '2026-10-25T13:00Z', '2026-10-25T21:00Z'].map(
  Date.parse,
);

interface Change {
  readonly atMs: number;
  readonly value: string | number;
}

/** The first machine stands still all the time. The others report their temperature far more often while they run. */
function drawMachine(random: Random, isStill: boolean, fromMs: number, untilMs: number): Record<string, Change[]> {
  const changes: Record<string, Change[]> = {
    state: [{ atMs: fromMs, value: 'idle' }],
    temp: [{ atMs: fromMs, value: 25 }],
    parts: [{ atMs: fromMs, value: 5000 }],
  };
  let [temp, parts] = [25, 5000];
  for (let atMs = fromMs + 60_000; !isStill && atMs < untilMs; ) {
    const state = random.pick(['run', ...STATES]);
    const endMs = atMs + 60_000 + random.below(3_600_000);
    changes.state.push({ atMs, value: state });
    for (; atMs < endMs; atMs += state === 'run' ? 15_000 + random.below(30_000) : 120_000 + random.below(240_000)) {
      temp += ((state === 'run' ? 85 : 25) - temp) / 5;
      changes.temp.push({ atMs, value: Math.round(temp * 10) / 10 });
      if (state === 'run') changes.parts.push({ atMs, value: ++parts });
    }
  }
  return changes;
}

/** The mean of `weigh` over time. */
function meanOf(
  changes: readonly Change[],
  fromMs: number,
  untilMs: number,
  weigh: (value: unknown) => number,
): number {
  const spanMs = (i: number): number =>
    Math.min(changes[i + 1]?.atMs ?? untilMs, untilMs) - Math.max(changes[i].atMs, fromMs);
  return changes.reduce((sum, { value }, i) => sum + weigh(value) * Math.max(spanMs(i), 0), 0) / (untilMs - fromMs);
}

export interface LineErrors {
  /** The largest errors: in degrees, in parts, in intervals for each change of state, and of a shift's minutes. */
  degrees: number;
  parts: number;
  intervals: number;
  total: number;
}

export async function playLine(seed: number, count: number, bounds: readonly number[]): Promise<LineErrors> {
  const random = new Random(seed);
  const [fromMs, untilMs] = [bounds[0] - 60_000, bounds[bounds.length - 1] + 2 * TICK_MS];
  const machines = upTo(count).map((i) => drawMachine(random, i === 0, fromMs, untilMs));
  const results = await run(machines, fromMs, untilMs);
  const errors = { degrees: 0, parts: 0, intervals: 0, total: 0 };
  const note = (name: keyof LineErrors, error: number): void => {
    errors[name] = Math.max(errors[name], Math.abs(error));
  };
  for (const [machine, { state, temp, parts }] of machines.entries())
    for (const [i, endMs] of bounds.slice(1).entries()) {
      const startMs = bounds[i];
      const got = (name: string): number | undefined => results.get(`shift/${machine}/${name} ${startMs}`);
      const within = (all: readonly Change[]): number =>
        all.filter(({ atMs }) => atMs >= startMs && atMs < endMs).length;
      const minutes = (endMs - startMs) / 60_000;
      note('degrees', Number(got('temp')) - meanOf(temp, startMs, endMs, Number));
      // A counter that sends nothing gives no figure.
      note('parts', Number(got('parts') ?? (within(parts) === 0 ? 0 : Number.NaN)) - within(parts));
      note(
        'total',
        STATES.reduce((sum, name) => sum + (got(`minutes_${name}`) ?? 0), -minutes),
      );
      for (const name of STATES) {
        const exact = minutes * meanOf(state, startMs, endMs, (value) => Number(value === name));
        note('intervals', (((got(`minutes_${name}`) ?? 0) - exact) * 6) / Math.max(within(state), 1));
      }
    }
  return errors;
}

/** Returns the figures by their topic and start. */
async function run(
  machines: readonly Record<string, Change[]>[],
  fromMs: number,
  untilMs: number,
): Promise<Map<string, number>> {
  const plant = new Plant();
  const { text } = DRAFTS.shifts;
  plant.clock.setWall(fromMs - 200);
  plant.write(text.slice(text.indexOf('rules.machines'), text.indexOf('bridges.mqtt')));
  await plant.start();
  try {
    const [desk, device] = [await plant.join('desk', 'shift/#'), await plant.join('line')];
    const all = machines
      .flatMap((fields, i) =>
        Object.entries(fields).flatMap(([name, own]) => own.map((one) => ({ ...one, topic: `line/${i}/${name}` }))),
      )
      .sort((a, b) => b.atMs - a.atMs);
    while (plant.clock.now() < untilMs) {
      // Between two ticks, the exact moment of a change makes no difference to the gateway.
      const due = all.splice(all.findLastIndex(({ atMs }) => atMs > plant.clock.now() + TICK_MS) + 1).reverse();
      device.publish(due.map(({ topic, value }) => ({ topic, payload: String(value), qos: 1, retain: false })));
      await plant.run(TICK_MS);
    }
    return new Map(
      desk.received.map(({ topic, payload }) => {
        const { time, value } = JSON.parse(payload);
        return [`${topic} ${Date.parse(time)}`, value];
      }),
    );
  } finally {
    await plant.crash();
    plant.disk.close();
  }
}

/** A figure that is missing makes its error NaN, which fails too. */
export function judgeLine(errors: LineErrors): string[] {
  const limits: LineErrors = { degrees: 0.1, parts: 1, intervals: 1, total: 0.02 };
  return Object.entries(errors).flatMap(([name, error]) =>
    error <= Reflect.get(limits, name) ? [] : `${name}: off by ${error}`,
  );
}
