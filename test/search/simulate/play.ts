// Plays one scenario at real size: a backlog and traffic that goes on, through the real journal, queue, dispatcher and
// sender, to a receiver that is a function of the message and the time. Returns what a user would measure.

import { Random } from '../../harness/random.ts';
import { type Behaviour, WELL } from '../dispatch/receivers.ts';
import { type ReceiverKind, World, type WorldSettings } from '../dispatch/world.ts';
import { simulatedJournal } from './journal.ts';

/** Messages of one shape, at a steady rate or all at once. */
export interface Stream {
  readonly count: number;
  /** When the first one is published; absent = all are in the backlog. */
  readonly fromMs?: number;
  readonly everyMs?: number;
  /** They take turns on this many topics, each with a client of its own. */
  readonly topic: string;
  readonly topics?: number;
  readonly bytes?: number;
  readonly qos?: 1 | 2;
  readonly retain?: boolean;
  /** The receiver never takes one in this many. */
  readonly badEvery?: number;
}

/** When the receiver shows a fault. */
export type Condition =
  | { readonly by: 'message' }
  | { readonly by: 'once'; readonly topic: string }
  | { readonly by: 'chance'; readonly percent: number }
  | { readonly by: 'time'; readonly fromMs: number; readonly forMs: number; readonly sparedPercent?: number }
  | {
      readonly by: 'quota';
      readonly perSecond: number;
      readonly limiter: 'bucket' | 'second' | 'sliding';
      readonly topic?: string;
    };
export type Trouble = Condition & Omit<Behaviour, 'on'>;

export interface Scenario {
  readonly kind: ReceiverKind;
  readonly settings?: Partial<WorldSettings>;
  readonly roundTripMs?: number;
  readonly streams: readonly Stream[];
  /** The first that applies decides. */
  readonly troubles: readonly Trouble[];
  /** The remote broker drops its answer with this number. */
  readonly lostAnswer?: number;
  /** How long it may go on after the last message was published. */
  readonly graceMs: number;
}

export interface Figures {
  /** Good messages that became dead letters, and those still queued at the end. */
  readonly innocent: number;
  readonly stuck: number;
  /** Messages that are neither delivered, queued nor dead letters. */
  readonly lost: number;
  /** Arrivals of a message after its first. */
  readonly repeats: number;
  /** Bad messages that are not dead letters at the end. */
  readonly undecided: number;
  /** Of a good message, from when it was published or the last outage ended. */
  readonly worstDelayMs: number;
  /** The same for the messages that were not in the backlog. */
  readonly liveDelayMs: number;
  readonly sendsPerGood: number;
  readonly sendsPerBad: number;
  readonly connectionsPerBad: number;
  /** Good messages that arrived before an older good one of their topic. */
  readonly overtakers: number;
  /** The most memory that the queue's messages took. */
  readonly memoryMb: number;
}

interface Sent {
  readonly topic: string;
  readonly bad: boolean;
  readonly atMs: number;
  sends: number;
  arrivedMs: number | null;
}

/** Returns whether a request at this time is over the quota. */
function limiterOf({ perSecond, limiter }: Condition & { by: 'quota' }): (nowMs: number) => boolean {
  const times: number[] = [];
  let freeAtMs = 0;
  return (nowMs) => {
    const oldestMs = times.at(-perSecond) ?? -1000;
    if (limiter === 'sliding' && nowMs - oldestMs < 1000) return true;
    if (limiter === 'second' && Math.floor(nowMs / 1000) === Math.floor(oldestMs / 1000)) return true;
    if (limiter === 'bucket' && freeAtMs - nowMs > 500) return true;
    freeAtMs = Math.max(freeAtMs, nowMs) + 1000 / perSecond;
    times.push(nowMs);
    return false;
  };
}

function testOf(condition: Condition, random: Random): (messages: Sent[], nowMs: number) => boolean {
  switch (condition.by) {
    case 'message':
      return (messages) => messages.some(({ bad }) => bad);
    case 'once':
      return (messages) => messages.some(({ topic, sends }) => sends === 1 && topic.includes(condition.topic));
    case 'chance':
      return () => random.below(100) < condition.percent;
    case 'time': {
      const { fromMs, forMs, sparedPercent } = condition;
      const isSpared = (): boolean => sparedPercent !== undefined && random.below(100) < sparedPercent;
      return (_, nowMs) => nowMs >= fromMs && nowMs < fromMs + forMs && !isSpared();
    }
    case 'quota': {
      const exceeds = limiterOf(condition);
      return (messages, nowMs) => messages[0].topic.includes(condition.topic ?? '') && exceeds(nowMs);
    }
  }
}

function countOvertakers(taken: readonly number[], messages: readonly Sent[]): number {
  const oldestLater = new Map<string, number>();
  let count = 0;
  for (const number of [...new Set(taken)].reverse()) {
    const { topic } = messages[number];
    if (number > (oldestLater.get(topic) ?? number)) count++;
    else oldestLater.set(topic, number);
  }
  return count;
}

async function play(world: World, scenario: Scenario, random: Random) {
  const { streams, troubles, roundTripMs = 1, lostAnswer, graceMs } = scenario;
  const { far, clock } = world;
  const messages: Sent[] = [];
  const publish = ({ topic: name, topics = 1, bytes = 100, qos = 1, retain, badEvery }: Stream, i: number): void => {
    const [topic, bad] = [`job/a/${name}${i % topics}`, badEvery !== undefined && i % badEvery === badEvery >> 1];
    messages.push({ topic, bad, atMs: clock.mono(), sends: 0, arrivedMs: null });
    world.publish(topic, bad, qos, bytes, retain);
  };
  await world.behave({ fault: 'away', on: 'all' });
  await world.run(0);
  for (const stream of streams.filter(({ fromMs }) => fromMs === undefined))
    for (let i = 0; i < stream.count; i++) publish(stream, i);
  await world.run(50);

  const [startMs, connections] = [clock.mono(), far.connectionCount];
  const tests = troubles.map((trouble) => testOf(trouble, random));
  far.behaviour = WELL;
  far.roundTripMs = roundTripMs;
  let answers = 0;
  far.dropsAnswer = () => answers++ === lostAnswer;
  far.decide = (numbers) => {
    const arrivals = numbers.map((number) => messages[number]);
    for (const one of arrivals) one.sends++;
    return troubles.find((_, i) => tests[i](arrivals, clock.mono() - startMs)) ?? WELL;
  };
  let [trafficMs, wellFromMs] = [0, startMs];
  for (const trouble of troubles) {
    if (trouble.by !== 'time') continue;
    wellFromMs = Math.max(wellFromMs, startMs + trouble.fromMs + trouble.forMs);
    if (trouble.fault !== 'away') continue;
    clock.after(trouble.fromMs, () => Object.assign(far, { behaviour: { fault: 'away', on: 'all' } }).hangUp());
    clock.after(trouble.fromMs + trouble.forMs, () => Object.assign(far, { behaviour: WELL }));
  }
  for (const stream of streams) {
    const { fromMs, everyMs = 0, count } = stream;
    if (fromMs === undefined || count === 0) continue;
    const next = (i: number): void => {
      publish(stream, i);
      if (i + 1 < count) clock.after(everyMs, () => next(i + 1));
    };
    clock.after(fromMs, () => next(0));
    trafficMs = Math.max(trafficMs, fromMs + everyMs * count);
  }
  let [seen, memoryBytes] = [0, 0];
  await world.run(trafficMs + graceMs, () => {
    for (; seen < far.taken.length; seen++) messages[far.taken[seen]].arrivedMs ??= clock.mono();
    memoryBytes = Math.max(memoryBytes, world.memoryBytes);
    return clock.mono() > startMs + trafficMs && world.queue.depth === 0;
  });

  const [good, bad] = [messages.filter((one) => !one.bad), messages.filter((one) => one.bad)];
  const each = (total: number, of: Sent[]): number => (of.length && Math.round((100 * total) / of.length)) / 100;
  const sends = (of: Sent[]): number => of.reduce((sum, one) => sum + one.sends, 0);
  const delayOf = ({ arrivedMs, atMs }: Sent): number => (arrivedMs ?? 0) - Math.max(atMs, wellFromMs);
  const worstOf = (of: Sent[]): number => Math.round(of.reduce((worst, one) => Math.max(worst, delayOf(one)), 0));
  const cost = {
    worstDelayMs: worstOf(good),
    liveDelayMs: worstOf(good.filter(({ atMs }) => atMs >= startMs)),
    sendsPerGood: each(sends(good), good),
    sendsPerBad: each(sends(bad), bad),
    connectionsPerBad: each(Math.max(0, far.connectionCount - connections - 1), bad),
    overtakers: countOvertakers(far.taken, messages),
    memoryMb: Math.round(memoryBytes / 2 ** 20),
  };
  await world.behave({ fault: 'away', on: 'all' });
  const [queued, dead] = [await world.finish(world.exported()), await world.finish(world.exported(true))];
  const figures: Figures = {
    innocent: dead.filter((number) => !messages[number].bad).length,
    stuck: queued.filter((number) => !messages[number].bad).length,
    lost: messages.length - new Set([...far.taken, ...queued, ...dead]).size,
    repeats: far.taken.length - new Set(far.taken).size,
    undecided: queued.filter((number) => messages[number].bad).length,
    ...cost,
  };
  return figures;
}

export function simulate(scenario: Scenario, seed = 1): Promise<Figures> {
  const { kind, settings = {} } = scenario;
  return World.with(kind, settings, (world) => play(world, scenario, new Random(seed)), simulatedJournal);
}
