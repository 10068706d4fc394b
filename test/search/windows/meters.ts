// Plays a drawn day of real meters against a whole gateway on the fake clock. They send wrong values, are reset,
// buffer, and have bad clocks, as has the gateway. The story keeps what each has really used, and the judge compares.
import { Plant, upTo } from '../../harness/plant.ts';
import { Random } from '../../harness/random.ts';
import { Device, type Outgoing } from '../model/flows/device.ts';

const WINDOW_MS = 10_000;
const PERIOD_MS = 2000;
const HOUR_MS = 3_600_000;
const PER_WINDOW = WINDOW_MS / PERIOD_MS;
/** Each has at most one fault of each kind, and lasts long enough for the gateway to get over it. */
const ACTS = 5;
const ACT_READINGS = 4 * PER_WINDOW;
const RULES = ['timed', 'arrival'] as const;
const CLOCKS = ['right', 'micros', 'buffers', 'back', 'still', 'unset', 'ahead'] as const;
const VALUES = ['none', 'low', 'high', 'near', 'twice', 'reset', 'jump'] as const;
const GATEWAYS = ['none', 'crash', 'behind', '1970', 'set', '2035'] as const;

export interface MeterRecord {
  /** What it has really used since its first reading. */
  used: number;
  readonly sent: Outgoing[];
  /** The true time of each. */
  readonly timesMs: number[];
  readonly clocks: (typeof CLOCKS)[number][];
  readonly values: (typeof VALUES)[number][];
}

export interface MeterResult {
  readonly topic: string;
  readonly start: number;
  readonly count: number;
  readonly increase: number;
}

export interface MeterDay {
  readonly meters: readonly MeterRecord[];
  readonly gateway: readonly (typeof GATEWAYS)[number][];
  readonly results: readonly MeterResult[];
  /** The true time at the end, and what the gateway's clock showed then. */
  readonly endMs: number;
  readonly endWallMs: number;
}

class Meter implements MeterRecord {
  used = 0;
  readonly sent: Outgoing[] = [];
  readonly timesMs: number[] = [];
  readonly clocks: MeterRecord['clocks'] = [];
  readonly values: MeterRecord['values'] = [];
  readonly device = new Device(5, 'server');
  private readonly topic: string;
  private readonly random: Random;
  private readonly isHealthy: boolean;
  private readonly buffer: Outgoing[] = [];
  private counter: number;
  private actMs = 0;

  constructor(number: number, random: Random) {
    this.topic = `in/${number}`;
    this.random = random;
    this.isHealthy = number === 0;
    this.counter = 5000 + random.below(20_000);
  }

  /** @param n the number of the reading within its act */
  read(n: number, trueMs: number): void {
    const { random } = this;
    if (n === 0) {
      const clocks = this.isHealthy || this.clocks.length === 0 ? CLOCKS.slice(0, 3) : CLOCKS;
      // A buffer cannot be told from a clock that is still wrong.
      const wasWrong = CLOCKS.indexOf(this.clocks.at(-1) ?? 'right') >= 3;
      this.clocks.push(random.pick(clocks.filter((one) => !wasWrong || one !== 'buffers')));
      this.values.push(this.isHealthy || this.counter < 4000 ? 'none' : random.pick(VALUES));
      this.actMs = trueMs;
    }
    const payload = JSON.stringify({ v: this.valueAt(n), t: this.shown(trueMs) });
    const message: Outgoing = { topic: this.topic, payload, qos: 2, retain: false };
    this.sent.push(message);
    this.timesMs.push(trueMs);
    this.buffer.push(message);
    if (this.clocks.at(-1) !== 'buffers' || n === ACT_READINGS - 1) this.device.publish(this.buffer.splice(0));
  }

  private valueAt(n: number): number {
    const kind = this.values.at(-1);
    // After the window in which a clock that has gone back loses its readings.
    const fault = n === 2 * PER_WINDOW || (n === 2 * PER_WINDOW + 1 && kind === 'twice') ? kind : 'none';
    const step = fault === 'jump' ? 9000 : this.sent.length === 0 ? 0 : 1 + this.random.below(2);
    this.counter = fault === 'reset' ? step : this.counter + step;
    this.used += step;
    if (fault === 'twice') return this.random.pick([12, 65_535_000]);
    return fault === 'low' ? 12 : fault === 'high' ? 65_535_000 : this.counter + (fault === 'near' ? 3000 : 0);
  }

  private shown(trueMs: number): number {
    const times = {
      micros: trueMs * 1000,
      back: trueMs - HOUR_MS,
      still: this.actMs,
      unset: 8,
      ahead: trueMs + HOUR_MS,
    };
    return (times as Record<string, number>)[this.clocks.at(-1) ?? ''] ?? trueMs;
  }
}

export async function playMeters(seed: number): Promise<MeterDay> {
  const random = new Random(seed);
  const plant = new Plant();
  const { clock } = plant;
  const desk = new Device(5, 'server');
  const meters = upTo(4).map((number) => new Meter(number, random));
  const beganMs = clock.now() - clock.mono();
  const trueMs = (): number => Math.round(beganMs + clock.mono());
  const gateway: MeterDay['gateway'][number][] = [];
  const faults = random.pick([GATEWAYS.slice(0, 2), GATEWAYS.slice(0, 5), GATEWAYS]);
  const start = async (): Promise<void> => {
    await plant.start();
    await plant.rejoin(desk, 'desk', 'out/#');
    for (const [i, { device }] of meters.entries()) await plant.rejoin(device, `meter${i}`);
  };
  const boot = async (wallMs: number): Promise<void> => {
    for (const device of [desk, ...meters.map((meter) => meter.device)]) plant.hangUp(device);
    const downMs = clock.mono();
    await plant.crash();
    clock.setWall(wallMs + Math.round(clock.mono() - downMs));
    await start();
  };
  const set = 'set { start = "millis(start)", count = count, increase = increase }';
  const rule = (name: string): string => `rules.${name} { from = "in/+", window = ${WINDOW_MS}ms, value = "payload.v"
    ${name === 'timed' ? 'time = "payload.t",' : ''} qos = 2, ${set}, to = "out/${name}/{1}" }`;
  plant.write(RULES.map(rule).join('\n'));
  try {
    await start();
    for (const act of upTo(ACTS)) {
      const fault = act === 0 ? 'none' : random.pick(faults);
      // Such a box is corrected while the gateway runs, or while it is stopped.
      if (gateway.at(-1) === '2035' && random.below(2) === 0) await boot(trueMs());
      else if (gateway.at(-1) === '2035' || fault === 'set') clock.setWall(trueMs());
      gateway.push(fault);
      if (fault === 'crash') await boot(clock.now());
      else if (fault === 'behind' || fault === '1970') await boot(fault === '1970' ? 20_000 : trueMs() - 600_000);
      else if (fault === '2035') clock.setWall(Date.UTC(2035, 0, 1));
      for (const n of upTo(ACT_READINGS)) {
        for (const meter of meters) meter.read(n, trueMs());
        await plant.run(PERIOD_MS);
      }
    }
    const [endMs, endWallMs] = [trueMs(), clock.now()];
    for (const _ of upTo(2)) {
      clock.jump(2 * HOUR_MS);
      await plant.run(5000);
    }
    const results = desk.received.map(({ topic, payload }): MeterResult => ({ topic, ...JSON.parse(payload) }));
    return { meters, gateway, results, endMs, endWallMs };
  } finally {
    await plant.crash();
    plant.disk.close();
  }
}

function* judgeMeter(rule: (typeof RULES)[number], number: number, day: MeterDay): Iterable<string> {
  const { used, sent, timesMs, clocks } = day.meters[number];
  const results = day.results.filter(({ topic }) => topic === `out/${rule}/${number}`);
  const total = (name: 'count' | 'increase'): number => results.reduce((sum, one) => sum + one[name], 0);
  if (total('increase') !== used) yield `has an increase of ${total('increase')}, but has used ${used}`;
  if (results.some(({ increase }) => increase < 0)) yield 'has a negative increase';
  // [exception 18] A clock that goes back makes one window of readings late. So does one that the gateway has outrun.
  const hasLeapt = day.gateway.includes('2035');
  const lateActs = clocks.filter((clock, act) => clock === 'back' || (act > 0 && CLOCKS.indexOf(clocks[act - 1]) >= 3));
  const lost = sent.length - total('count');
  if (lost < 0 || lost > (rule === 'timed' ? lateActs.length * (PER_WINDOW + 1) : 0)) yield `has lost ${lost} readings`;
  const starts = results.map(({ start }) => start);
  if (!hasLeapt && starts.some((start, i) => start <= starts[i - 1])) yield `uses a start twice: ${starts}`;
  // The result of an alarm must keep coming. A gateway that is behind cannot know how long it was down.
  const lastMs = starts.at(-1) ?? 0;
  // Nor can it know the time if its last windows are those of 2035. It must then go by its clock, once that shows a
  // date.
  const since = day.gateway.slice(day.gateway.lastIndexOf('2035') + 1);
  const isLost = hasLeapt && (since[0] === 'behind' || since[0] === '1970');
  const endMs = isLost ? day.endWallMs : day.endMs;
  const hasRecovered = since.length > 1 && endMs > Date.UTC(2020, 0);
  // A clock that goes back just when the gateway forgets its times is like one that has always been an hour off.
  const isOff = rule === 'timed' && hasLeapt && clocks[ACTS - since.length] === 'back';
  const misses = (ms: number): boolean => Math.abs(lastMs - ms) > 6 * WINDOW_MS;
  if (hasRecovered && misses(endMs) && (!isOff || misses(day.endMs - HOUR_MS)))
    yield `ends at ${lastMs}, and not at ${endMs}`;
  const isBuffered = rule === 'arrival' && clocks.includes('buffers');
  if (!isBuffered && !hasLeapt && results.some(({ count }) => count > 4 * PER_WINDOW))
    yield 'has a window that stays open';
  if (rule !== 'timed' || number > 0 || hasLeapt) return;
  const exact = new Map<number, number>();
  for (const start of timesMs.map((ms) => ms - (ms % WINDOW_MS))) exact.set(start, (exact.get(start) ?? 0) + 1);
  if (String([...exact]) !== String(results.map(({ start, count }) => [start, count])))
    yield 'is healthy, but its windows are not exact';
}

export function judgeMeters(day: MeterDay): string[] {
  return day.meters.flatMap(({ clocks, values }, number) =>
    RULES.flatMap((rule) =>
      [...judgeMeter(rule, number, day)].map(
        (fault) => `${rule}/${number} (clocks ${clocks}; values ${values}; gateway ${day.gateway}) ${fault}`,
      ),
    ),
  );
}
