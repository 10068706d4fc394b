// Draws scenarios for run.ts, each with the bounds that its figures must keep. In every one, nothing is lost or stuck
// and no good message becomes a dead letter. Order has a bound only where few messages are refused [exception 9].
import { Random } from '../../harness/random.ts';
import { type Condition, type Figures, type Scenario, type Stream, simulate, type Trouble } from './play.ts';

export interface Trial extends Scenario {
  readonly most: Partial<Figures>;
}

/** The head of a queue may take about 5 MB here, and what has failed little more. */
const ALWAYS: Partial<Figures> = { innocent: 0, stuck: 0, lost: 0, memoryMb: 24 };
const CODES = {
  mqtt: { busy: [0x97], failed: [0x80, 0x83], rejected: [0x87, 0x90, 0x99] },
  webhook: { busy: [429, 502, 503, 504], failed: [500, 501], rejected: [400, 403, 422] },
} as const;
const BACKLOG_BYTES = 200e6;
const MINUTE = 60_000;
/** A few times the timeouts of the simulated bridge. */
const RECOVERY_MS = 10_000;

class Draw {
  readonly random: Random;
  readonly kind: 'mqtt' | 'webhook';
  readonly roundTripMs: number;
  /** One run in twenty has the full size, and takes seconds. */
  readonly large: boolean;

  constructor(seed: number) {
    this.random = new Random(seed);
    this.kind = this.pick('mqtt', 'webhook');
    this.roundTripMs = this.kind === 'mqtt' ? this.pick(1, 10, 60) : this.pick(1, 2);
    this.large = this.random.below(20) === 0;
  }

  pick<const T>(...choices: T[]): T {
    return this.random.pick(choices);
  }

  get receiver(): Pick<Scenario, 'kind' | 'roundTripMs' | 'settings'> {
    const { kind, roundTripMs } = this;
    return {
      kind,
      roundTripMs,
      settings: kind === 'mqtt' ? { session: this.pick(true, false) } : { poolSize: this.pick(4, 32) },
    };
  }

  refusal(...failures: (keyof typeof CODES.mqtt)[]): Pick<Trouble, 'fault' | 'code'> {
    return { fault: 'refuses', code: this.pick(...CODES[this.kind][this.pick(...failures)]) };
  }

  backlog(topic: string): Stream {
    const count = this.large ? this.pick(20_000, 30_000, 100_000) : this.pick(300, 1000, 2000);
    const bytes = Math.min(BACKLOG_BYTES / count, this.large ? this.pick(1000, 10_000) : this.pick(100, 1000, 4000));
    return { topic, count, bytes, topics: this.pick(1, 1, 20, 300) };
  }

  /** Up to three hours. */
  durationMs(everyMs: number): number {
    return everyMs * (this.large ? 10_000 : this.pick(100, 400));
  }

  traffic(topic: string, everyMs: number, forMs: number): Stream {
    return { topic, everyMs, fromMs: this.random.below(everyMs), count: Math.ceil(forMs / everyMs) };
  }
}

function quota(draw: Draw): Trial {
  const [backlog, perSecond] = [draw.backlog('t'), draw.large ? draw.pick(100, 300) : draw.pick(5, 20, 100, 300)];
  const drainMs = (1000 * backlog.count) / perSecond / 0.8;
  return {
    ...draw.receiver,
    streams: [backlog, draw.traffic('t', Math.round(10_000 / perSecond), drainMs)],
    troubles: [{ by: 'quota', perSecond, limiter: draw.pick('bucket', 'second', 'sliding'), ...draw.refusal('busy') }],
    graceMs: 10 * MINUTE,
    // Messages that an MQTT bridge has in flight behind a refused one may pass it [exception 9].
    most: { worstDelayMs: drainMs + 3000, sendsPerGood: 2, ...(draw.kind === 'webhook' ? { overtakers: 0 } : {}) },
  };
}

/** Only one client, or its topic, has a quota. */
function ownQuota(draw: Draw): Trial {
  const { streams, troubles, most, ...rest } = quota(draw);
  const everyMs = Math.ceil((most.worstDelayMs ?? 0) / 500);
  return {
    ...rest,
    streams: [{ ...streams[0], topic: 'limited', topics: 1 }, draw.traffic('t', everyMs, 400 * everyMs)],
    troubles: troubles.map((trouble) => ({ ...trouble, topic: 'limited' })),
    most: { ...most, liveDelayMs: 5000 },
  };
}

function chance(draw: Draw): Trial {
  const everyMs = draw.pick(20, 1000) + 4 * draw.roundTripMs;
  return {
    ...draw.receiver,
    streams: [{ ...draw.traffic('t', everyMs, draw.durationMs(everyMs)), topics: draw.pick(1, 20) }],
    troubles: [{ by: 'chance', percent: draw.pick(2, 20, 50), ...draw.refusal('failed', 'failed', 'busy') }],
    graceMs: 10 * MINUTE,
    most: { worstDelayMs: MINUTE, sendsPerGood: 3 },
  };
}

function outage(draw: Draw): Trial {
  const forMs = (draw.large ? 60 * MINUTE : draw.pick(300, 3000, 20_000, 4 * MINUTE)) + draw.random.below(1000);
  const [backlog, refusal] = [draw.backlog('t'), draw.refusal('busy', 'failed', 'rejected')];
  const how = draw.pick(refusal, refusal, { fault: 'away' }, { fault: 'closes' }, { fault: 'mute' });
  return {
    ...draw.receiver,
    streams: [backlog, draw.traffic('t', 1000, forMs + 10_000)],
    troubles: [{ by: 'time', fromMs: draw.pick(0, 200), forMs, ...how }],
    graceMs: 10 * MINUTE,
    most: { worstDelayMs: (forMs > MINUTE ? 50_000 : 20_000) + 2.5 * backlog.count, overtakers: 1 },
  };
}

/** A receiver that is nearly full or over its quota, and answers as it would to a bad message. A few still pass. */
function overloaded(draw: Draw): Trial {
  const closes = draw.pick(true, false);
  const how = closes ? ({ fault: 'closes' } as const) : draw.refusal('rejected', 'failed');
  const when = draw.pick<Condition>(
    { by: 'quota', perSecond: draw.pick(5, 20, 100), limiter: draw.pick('bucket', 'second', 'sliding') },
    {
      by: 'time',
      fromMs: draw.pick(0, 20),
      forMs: draw.pick(1000, 5000, MINUTE),
      sparedPercent: draw.pick(1, 5, 20, 50),
    },
  );
  const { settings, ...receiver } = draw.receiver;
  return {
    ...{ ...receiver, settings: closes ? { ...settings, version: 4 } : settings },
    streams: [{ topic: 't', count: draw.pick(300, 1000), topics: draw.pick(1, 20) }, draw.traffic('t', 1000, 20_000)],
    troubles: [{ ...when, ...how }],
    graceMs: 20 * MINUTE,
    most: {},
  };
}

/** All traffic is refused, except for a rare message that fails once. */
function alarm(draw: Draw): Trial {
  const everyMs = draw.pick(200, 1000);
  const forMs = draw.durationMs(everyMs);
  return {
    ...draw.receiver,
    streams: [
      { ...draw.traffic('bad', everyMs, forMs + MINUTE), badEvery: 1, topics: draw.pick(1, 5) },
      { topic: 'alarm', count: 1, fromMs: draw.random.below(forMs) },
    ],
    troubles: [
      { by: 'message', ...draw.refusal('rejected', 'failed') },
      { by: 'once', topic: 'alarm', ...draw.refusal('busy', 'failed') },
    ],
    graceMs: 0,
    most: { worstDelayMs: 5000, sendsPerBad: 8 },
  };
}

/** A long run of bad messages, and good ones behind it. */
function run(draw: Draw): Trial {
  const backlog = { ...draw.backlog('t'), badEvery: 1 };
  const good = { topic: draw.pick('t', 't', 'other'), bytes: backlog.bytes };
  return {
    ...draw.receiver,
    streams: [backlog, { ...good, count: 10 }, { ...draw.traffic('', 1000, draw.pick(0, 3 * MINUTE)), ...good }],
    troubles: [{ by: 'message', ...draw.refusal('rejected', 'rejected', 'failed') }],
    graceMs: 60 * MINUTE,
    most: { worstDelayMs: Math.max(2 * MINUTE, 3 * backlog.count), sendsPerBad: 8, undecided: 0 },
  };
}

/** Bad messages among good ones, for any kind of receiver. */
function scattered(draw: Draw): Trial {
  const kind = draw.pick(draw.kind, draw.kind, draw.kind, 'spool', 'work');
  const remote = kind === draw.kind;
  const forMs = draw.durationMs(100) + 10_000;
  const bad = draw.traffic(draw.pick('t', 'bad'), remote ? draw.pick(50, 1000) : 3000, forMs - 5000);
  const settings = { batch: draw.pick(1, 1, 20), workers: draw.pick(1, 3) };
  return {
    ...{ kind, settings, roundTripMs: draw.roundTripMs },
    streams: [draw.traffic('t', 100, forMs), { ...bad, badEvery: 1 }],
    troubles: [{ by: 'message', ...(remote ? draw.refusal('rejected', 'failed') : { fault: 'closes' }) }],
    graceMs: 10 * MINUTE,
    most: { worstDelayMs: 10_000, undecided: 0 },
  };
}

/** A 3.1.1 remote, which can only refuse a message by closing the connection. */
function closing(draw: Draw): Trial {
  const forMs = draw.durationMs(50) + 30_000;
  const cause = draw.pick<Partial<Stream>>({ bytes: 20_000 }, { retain: true }, { qos: 2 }, { topic: 'bad' });
  const bad = { ...draw.traffic('t', draw.pick(1000, 1000, 10_000), forMs - 10_000), badEvery: 1, ...cause };
  return {
    ...{ kind: 'mqtt', settings: { version: 4, session: draw.pick(true, false) }, roundTripMs: draw.roundTripMs },
    streams: [draw.traffic('t', draw.pick(50, 500), forMs + 10_000), bad],
    troubles: [{ by: 'message', fault: 'closes' }],
    graceMs: 10 * MINUTE,
    most: { worstDelayMs: 10_000, connectionsPerBad: cause.topic === undefined ? 2 : 5, undecided: 0 },
  };
}

/** One topic is busy for good, as when its subscriber at the remote has a full queue. */
function busyTopic(draw: Draw): Trial {
  const forMs = draw.durationMs(200) + 10_000;
  return {
    ...draw.receiver,
    streams: [draw.traffic('t', 200, forMs), { ...draw.traffic('full', 200, forMs), badEvery: 1, bytes: 5000 }],
    troubles: [{ by: 'message', ...draw.refusal('busy') }],
    graceMs: MINUTE,
    most: { worstDelayMs: 15_000, sendsPerBad: 15, overtakers: 1 },
  };
}

/** Some messages are bad while the receiver has a trouble of its own. */
function twoAtOnce(draw: Draw): Trial {
  const { streams, troubles, most, ...rest } = draw.pick(quota, chance, outage)(draw);
  const badEvery = draw.pick(10, 100);
  return {
    ...rest,
    streams: streams.map((stream) => ({ ...stream, badEvery })),
    troubles: [...troubles, { by: 'message', ...draw.refusal('rejected', 'failed') }],
    // Bad messages use up a quota too.
    most: { worstDelayMs: 2 * (most.worstDelayMs ?? 0) },
  };
}

/** Some topics are busy for good, and the receiver is busy for the others now and then. */
function busyTwice(draw: Draw): Trial {
  const { streams, troubles, ...rest } = busyTopic(draw);
  const when = draw.pick<Condition>(
    { by: 'chance', percent: draw.pick(2, 20) },
    { by: 'quota', perSecond: draw.pick(20, 100), limiter: draw.pick('bucket', 'second', 'sliding') },
  );
  return {
    ...rest,
    streams: streams.map((stream) => ({ ...stream, topics: draw.pick(1, 5, 20) })),
    troubles: [{ ...when, ...draw.refusal('busy') }, ...troubles],
    graceMs: 10 * MINUTE,
    most: { worstDelayMs: MINUTE, sendsPerGood: 3, sendsPerBad: 20 },
  };
}

/** Slowing down does not help against chance, so a backlog must drain as fast as one attempt after the other would. */
function chanceBacklog(draw: Draw): Trial {
  const [backlog, percent] = [draw.backlog('t'), draw.pick(5, 15, 30, 50)];
  const attempts = backlog.count / (1 - percent / 100);
  return {
    ...draw.receiver,
    streams: [backlog],
    troubles: [{ by: 'chance', percent, ...draw.refusal('busy') }],
    graceMs: 60 * MINUTE,
    most: { worstDelayMs: 10_000 + attempts * (draw.roundTripMs + 5), sendsPerGood: 3 },
  };
}

const FAMILIES = {
  ...{ quota, chance, outage, alarm, run, scattered, closing, busyTopic, twoAtOnce, ownQuota, overloaded },
  ...{ busyTwice, chanceBacklog },
};

export function drawTrial(seed: number): Trial & { readonly family: string; readonly large: boolean } {
  const all = Object.entries(FAMILIES);
  const [[family, make], draw] = [all[seed % all.length], new Draw(seed)];
  return { family, large: draw.large, ...make(draw) };
}

/**
 * The same trial for an MQTT bridge that sends batches. Nothing may then arrive twice. Sends and connections have no
 * bound, since a search by halves repeats the messages around a bad one, and that search may double the delay.
 */
export function withBatches<T extends Trial>(trial: T, seed: number): T {
  const batchDelayMs = new Random(seed + 1).pick([0, 200, 2000]);
  const { sendsPerGood: _good, sendsPerBad: _bad, connectionsPerBad: _connections, ...most } = trial.most;
  const searches = trial.streams.some(({ badEvery }) => badEvery !== undefined);
  const worstDelayMs = (searches ? 2 : 1) * (most.worstDelayMs ?? Number.POSITIVE_INFINITY) + batchDelayMs;
  return { ...trial, settings: { ...trial.settings, batchDelayMs }, most: { ...most, worstDelayMs, repeats: 0 } };
}

/** The same trial with a remote broker that drops one answer. That may cost a timeout and a connection, but no more. */
export function withLostAnswer<T extends Trial>(trial: T, seed: number): T {
  const random = new Random(seed + 2);
  const worstDelayMs = (trial.most.worstDelayMs ?? Number.POSITIVE_INFINITY) + RECOVERY_MS;
  const lostAnswer = random.below(random.pick([10, 100, 1000]));
  return { ...trial, lostAnswer, graceMs: trial.graceMs + RECOVERY_MS, most: { worstDelayMs } };
}

/** Returns the figures of a trial, and those that are above their bounds. */
export async function judge(trial: Trial, seed = 1): Promise<{ figures: Figures; breaches: string[] }> {
  const figures = await simulate(trial, seed);
  const bounds = Object.entries({ ...ALWAYS, ...trial.most }) as [keyof Figures, number][];
  const over = bounds.filter(([name, most]) => figures[name] > most);
  return { figures, breaches: over.map(([name, most]) => `${name} ${figures[name]} > ${most}`) };
}
