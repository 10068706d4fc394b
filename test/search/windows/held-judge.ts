// Works out from the acknowledged changes alone which samples and alarms a story of held.ts must give. A change counts
// from some moment between its sending and its acknowledgement.

export const EVERY_MS = 4000;
export const HOLD_MS = 12_000;
export const FOR_MS = 8000;
/** The condition of the alarm is true for numbers from here on, and fails for anything but a number. */
export const HOT = 1000;
/** The story notes a result up to this much after it has left. */
const LAG_MS = 600;
/** A change of a device may have begun a wait again just after the start, and a report takes two slow commits. */
const REPORT_MS = 2000;

interface Change {
  readonly machine: number;
  readonly field: string;
  readonly value: number | string | null;
  readonly qos: 1 | 2;
  readonly sentMs: number;
  ackedMs: number;
  /** The device has sent it again on a new connection. */
  isRepeated: boolean;
}

export interface HeldStory {
  readonly changes: Change[];
  readonly results: { readonly topic: string; readonly fields: Record<string, unknown>; readonly atMs: number }[];
  /** When the gateway ran and all clients were connected. */
  readonly uptimes: { fromMs: number; untilMs: number }[];
  readonly clockSteps: number[];
  readonly powerCutsMs: number[];
}

export function judgeHeld(story: HeldStory): string[] {
  const machines = [...new Set(story.changes.map(({ machine }) => machine))];
  const ticksMs = story.results.flatMap(({ topic, atMs }) => (topic === 'out/lasting/0' ? atMs : []));
  return [
    ...story.changes.flatMap(({ ackedMs, sentMs }) => (ackedMs === Infinity ? `no answer to ${sentMs}` : [])),
    ...judgeTicks(story, ticksMs),
    ...machines.flatMap((machine) => {
      const verdicts = arrivalOrders(story.changes.filter((one) => one.machine === machine)).map((changes) => [
        ...ticksMs.flatMap((atMs) => judgeSample({ ...story, changes }, 'lasting', machine, atMs)),
        ...ticksMs.flatMap((atMs) => judgeSample({ ...story, changes }, 'brief', machine, atMs)),
        ...judgeAlarms({ ...story, changes }, machine),
      ]);
      return verdicts.find((complaints) => complaints.length === 0) ?? verdicts[0];
    }),
  ];
}

/**
 * The orders in which one machine's changes can have arrived last, with that of their sending first. When a device
 * sends again what was not acknowledged, a broker takes QoS 1 anew, but not the QoS 2 behind it that it already has.
 */
function arrivalOrders(changes: readonly Change[]): Change[][] {
  return changes.reduce<Change[][]>(
    (orders, change) =>
      orders.flatMap((order) => {
        const isBehind = (one: Change): boolean => one.qos === 1 && one.isRepeated && one.ackedMs > change.sentMs;
        const from = order.findLastIndex((one) => one.field === change.field && !isBehind(one)) + 1;
        const overtaken = order.slice(from).filter((one) => one.field === change.field);
        const mayLead = change.qos === 2 && change.isRepeated && overtaken.length > 0;
        return [[...order, change], ...(mayLead ? [order.toSpliced(order.indexOf(overtaken[0]), 0, change)] : [])];
      }),
    [[]],
  );
}

function* judgeTicks({ uptimes, clockSteps }: HeldStory, ticksMs: readonly number[]): Generator<string> {
  for (const { fromMs, untilMs } of uptimes) {
    const times = [fromMs, ...ticksMs.filter((ms) => ms > fromMs && ms <= untilMs), untilMs];
    for (let i = 1; i < times.length; i++) {
      const gapMs = times[i] - times[i - 1];
      const isStepped = clockSteps.some((ms) => ms >= times[i - 1] - 2 * EVERY_MS && ms <= times[i]);
      const slackMs = LAG_MS + (isStepped ? EVERY_MS / 2 : 0);
      const isInner = i > 1 && i < times.length - 1;
      if (gapMs > EVERY_MS + slackMs || (isInner && gapMs < EVERY_MS - slackMs))
        yield `a gap of ${gapMs} before ${times[i]}`;
    }
  }
}

function judgeSample(story: HeldStory, rule: 'lasting' | 'brief', machine: number, atMs: number): string[] {
  const holdMs = rule === 'brief' ? HOLD_MS : Infinity;
  const samples = story.results.filter((one) => one.topic === `out/${rule}/${machine}` && one.atMs === atMs);
  if (samples.length > 1) return [`${rule}/${machine}: ${samples.length} samples at ${atMs}`];
  return ['temp', 'state'].flatMap((field) => {
    const sent = story.changes.filter((one) => one.machine === machine && one.field === field && one.sentMs <= atMs);
    const sure = sent.findLastIndex(({ ackedMs }) => ackedMs <= atMs - LAG_MS);
    const allowed = sent.slice(Math.max(sure, 0)).flatMap(({ value, sentMs, ackedMs }) => {
      // Across a power cut, only the wall clock can tell the age.
      const isUnsure =
        rule === 'brief' &&
        [story.clockSteps, story.powerCutsMs].every((all) => all.some((ms) => ms >= sentMs && ms <= atMs));
      const mayHold = isUnsure || atMs - LAG_MS - ackedMs <= holdMs;
      const mayBeOver = isUnsure || atMs - sentMs > holdMs;
      return [...(value !== null && mayHold ? [value] : []), ...(value === null || mayBeOver ? [undefined] : [])];
    });
    const got = samples[0]?.fields[field];
    const isRight = (sure < 0 && got === undefined) || allowed.some((one) => one === got);
    return isRight ? [] : `${rule}/${machine} at ${atMs}: ${field} is ${got}, not one of ${JSON.stringify(allowed)}`;
  });
}

function* judgeAlarms({ changes, results, uptimes }: HeldStory, machine: number): Generator<string> {
  const temps = changes.filter((one) => one.machine === machine && one.field === 'temp');
  const reports = results.filter(({ topic }) => topic === `out/hot/${machine}`);
  const isHot = (i: number): boolean => Number(temps[i]?.value) >= HOT;
  let isActive = false;
  /** The readings with which the wait can have begun at the earliest, and has begun at the latest. */
  let [earliest, latest] = [0, 0];
  for (const [i, { value, sentMs, ackedMs }] of temps.entries()) {
    // A wait goes on through messages without a reading, if the next reading comes within FOR_MS and before a restart.
    const before = temps.findLastIndex((one, at) => at < i && typeof one.value === 'number');
    const gap = before === i - 1 ? null : temps[before + 1];
    const maySpan = gap === null || sentMs - gap.ackedMs <= FOR_MS;
    const isUp = ({ fromMs, untilMs }: HeldStory['uptimes'][number]): boolean =>
      gap !== null && fromMs <= gap.sentMs && ackedMs <= untilMs;
    const mustSpan = gap === null || (ackedMs - gap.sentMs <= FOR_MS && uptimes.some(isUp));
    if (isHot(i) && !(isHot(before) && maySpan)) earliest = i;
    if (isHot(i) && !(isHot(before) && mustSpan)) latest = i;
    const isReported = reports[0]?.fields.n === value && reports[0].fields.active === !isActive;
    if (isActive && typeof value === 'number' && !isHot(i)) {
      if (isReported) reports.shift();
      else yield `hot/${machine}: ${value} has not ended the alarm`;
      isActive = false;
    } else if (!isActive && isHot(i) && isReported) {
      const endMs = Math.min(reports.shift()?.atMs ?? 0, temps[i + 1]?.ackedMs ?? Infinity);
      if (endMs - temps[earliest].sentMs < FOR_MS) yield `hot/${machine}: the alarm of ${value} is early`;
      isActive = true;
    } else if (!isActive && isHot(i)) {
      const [beganMs, endMs] = [temps[latest].ackedMs, temps[i + 1]?.sentMs ?? Infinity];
      if (
        uptimes.some(({ fromMs, untilMs }) => Math.min(untilMs, endMs) - Math.max(fromMs, beganMs) > FOR_MS + REPORT_MS)
      )
        yield `hot/${machine}: ${value} has raised no alarm`;
    }
  }
  for (const { fields } of reports) yield `hot/${machine}: nothing has caused ${JSON.stringify(fields)}`;
}
