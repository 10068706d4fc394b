// Judges the results of a story from the readings and their acknowledgements alone. The n-th reading of a meter has the
// value BASE^n, so the digits of a sum say how often each reading is in it.
import type { Copy, Outgoing } from '../model/flows/device.ts';

export const BASE = 8;
export const WINDOW_MS = 10_000;

export const RULES = ['timed', 'arrival', 'second', 'slow'] as const;
export type RuleName = (typeof RULES)[number];

export interface SentReading {
  readonly meter: number;
  readonly number: number;
  readonly timeMs: number;
  /** It says 1970 instead. It must count once, in any window, and make no other reading late. */
  readonly isUntimed: boolean;
  /** The gateway's clock cannot have shown less when it arrived. */
  sentMs: number;
  /** Monotonic: it has arrived between these two. */
  readonly fromMs: number;
  untilMs: number;
  readonly message: Outgoing;
  /** How often its meter may have sent it. */
  sends: number;
}

export interface Observed {
  readonly readings: readonly SentReading[];
  readonly results: readonly Copy[];
  readonly rules: readonly RuleName[];
  readonly resultQos: 1 | 2;
  readonly mayRepeatStart: boolean;
}

type Result = Record<'start' | 'count' | 'sum' | 'min' | 'max' | 'last', number>;
type Rule = Exclude<RuleName, 'slow'>;

export function isAcknowledged({ message }: SentReading): boolean {
  return message.qos > 0 && message.answer !== undefined && message.answer < 0x80;
}

function startOf({ timeMs }: SentReading): number {
  return timeMs - (timeMs % WINDOW_MS);
}

function mostOf({ message, sends }: SentReading): number {
  return message.qos === 1 ? sends : 1;
}

function timesIn({ sum }: Result, { number }: SentReading): number {
  return Math.floor(sum / BASE ** number) % BASE;
}

/**
 * The number of the first reading that may end a whole window in which the meter's time has not moved on. It then
 * counts by its arrival, and the times of the meter's buffer say nothing more. meters.ts judges such clocks.
 */
function firstAstray(readings: readonly SentReading[]): number {
  let [reachedMs, sinceMs, doubtful] = [0, Infinity, 0];
  for (const reading of readings) {
    const movesOn = !reading.isUntimed && reading.timeMs > reachedMs;
    const isRepeated = reading.message.qos === 1 && reading.sends > 1;
    if (!reading.isUntimed) reachedMs = Math.max(reachedMs, reading.timeMs);
    if (movesOn && !isRepeated) {
      if (isAcknowledged(reading)) [sinceMs, doubtful] = [Infinity, 0];
      continue;
    }
    sinceMs = Math.min(sinceMs, reading.fromMs);
    doubtful += mostOf(reading) - (movesOn ? 1 : 0);
    if (doubtful >= 3 && reading.untilMs - sinceMs >= WINDOW_MS) return reading.number;
  }
  return Number.POSITIVE_INFINITY;
}

/** How often a reading may count, at least and at most. */
function allowed(rule: Rule, reading: SentReading, earlier: readonly SentReading[], mayRepeatStart: boolean): number[] {
  // [exception 18] A reading for a later window has closed its own.
  const closers =
    rule === 'timed' && !reading.isUntimed
      ? earlier.filter((one) => !one.isUntimed && startOf(one) > startOf(reading))
      : [];
  if (closers.some(isAcknowledged) && !mayRepeatStart) return [0, 0];
  return [isAcknowledged(reading) && closers.length === 0 ? 1 : 0, mostOf(reading)];
}

function* judgeResult(rule: Rule, result: Result, readings: readonly SentReading[], astray: number): Iterable<string> {
  const inside = readings.filter((reading) => timesIn(result, reading) > 0);
  const values = inside.map(({ number }) => BASE ** number);
  const count = inside.reduce((sum, reading) => sum + timesIn(result, reading), 0);
  if (count !== result.count || result.min !== values[0] || result.max !== values.at(-1))
    yield 'is not of its readings';
  const placed = inside.filter(({ isUntimed, number }) => rule !== 'timed' || (!isUntimed && number < astray));
  if (placed.some((one) => (rule === 'timed' ? startOf(one) !== result.start : one.sentMs >= result.start + WINDOW_MS)))
    yield 'has a reading of another window';
  const latest = rule === 'timed' ? inside.toSorted((a, b) => a.timeMs - b.timeMs).at(-1) : inside.at(-1);
  const hasRepeats = inside.some(({ sends }) => sends > 1);
  if (!hasRepeats && placed.length === inside.length && result.last !== BASE ** (latest?.number ?? 0))
    yield 'has the wrong last value';
}

function* judgeSeries(rule: Rule, meter: number, observed: Observed): Iterable<string> {
  const readings = observed.readings.filter((one) => one.meter === meter);
  const astray = rule === 'timed' ? firstAstray(readings) : Number.POSITIVE_INFINITY;
  const payloads = observed.results
    .filter(({ topic }) => topic === `out/${rule}/${meter}`)
    .map(({ payload }) => payload);
  // At QoS 1, a message may arrive again, unchanged.
  const distinct = observed.resultQos === 1 && rule !== 'second' ? [...new Set(payloads)] : payloads;
  const results: Result[] = distinct.map((payload) => JSON.parse(payload));
  for (const [i, result] of results.entries()) {
    const isOrderly = observed.mayRepeatStart || i === 0 || result.start > results[i - 1].start;
    if (!isOrderly) yield `${distinct[i]} repeats a start, or is out of order`;
    for (const fault of rule === 'second' ? [] : judgeResult(rule, result, readings, astray))
      yield `${distinct[i]} ${fault}`;
  }
  for (const reading of readings) {
    const times = results.reduce((sum, result) => sum + timesIn(result, reading), 0);
    const [least, inTime] = allowed(rule, reading, readings.slice(0, reading.number), observed.mayRepeatStart);
    // By its arrival, a reading may count although its own window has closed.
    const most = reading.number >= astray ? mostOf(reading) : inTime;
    if (times < least || times > most) yield `${JSON.stringify(reading)} counts ${times} times`;
  }
}

/** Behind a throttle, the last value must not be older than the last acknowledged one. */
function* judgeThrottle(meter: number, { readings, results }: Observed): Iterable<string> {
  const own = readings.filter((one) => one.meter === meter);
  const owed = own.findLast(isAcknowledged);
  if (owed === undefined) return;
  // The meter's own repeat at QoS 1 comes after a later reading of QoS 2, whose repeat the gateway recognizes.
  const isRepeat = ({ message, sends }: SentReading): boolean => message.qos === 1 && sends > 1;
  const repeats = owed.message.qos === 2 ? own.slice(0, owed.number).filter(isRepeat) : [];
  const last = results.findLast(
    ({ topic, payload }) =>
      topic === `out/slow/${meter}` && repeats.every(({ message }) => message.payload !== payload),
  );
  if (!(JSON.parse(last?.payload ?? '{}').v >= BASE ** owed.number))
    yield `ends on ${last?.payload}, not on ${owed.message.payload}`;
}

export function judge(observed: Observed): string[] {
  return [...new Set(observed.readings.map(({ meter }) => meter))].flatMap((meter) =>
    observed.rules.flatMap((rule) => {
      const faults = rule === 'slow' ? judgeThrottle(meter, observed) : judgeSeries(rule, meter, observed);
      return [...faults].map((fault) => `${rule}/${meter}: ${fault}`);
    }),
  );
}
