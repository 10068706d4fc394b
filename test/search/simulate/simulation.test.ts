// The way out of a queue at real size: chosen situations, and the first of the runs that `make search NAME=simulate`
// draws.
import { expect, test } from 'vitest';
import { rounds } from '../../harness/rounds.ts';
import type { Stream } from './play.ts';
import { drawTrial, judge, type Trial, withBatches } from './scenarios.ts';

const RUNS = rounds(10, 45);
const steady = (topic: string, everyMs: number, count: number): Stream => ({ topic, everyMs, count, fromMs: 500 });
const holds = async (trial: Trial): Promise<void> => expect((await judge(trial)).breaches).toEqual([]);

test.each([
  ['webhook', 429],
  ['mqtt', 0x97],
] as const)('%s: a backlog of 30 MB drains at 0.8 of a quota, with at most two sends a message', (kind, code) =>
  holds({
    ...{
      kind,
      settings: { poolSize: 32 },
      graceMs: 120_000,
      streams: [{ topic: 't', topics: 50, count: 7500, bytes: 4000 }],
    },
    troubles: [{ by: 'quota', perSecond: 100, limiter: 'bucket', fault: 'refuses', code }],
    most: { worstDelayMs: 75_000 / 0.8, sendsPerGood: 2 },
  }),
);

test('a remote that is busy for one message in ten still gets 1,000 a second', () =>
  holds({
    ...{ kind: 'mqtt', roundTripMs: 2, graceMs: 60_000, streams: [{ topic: 't', count: 2000 }] },
    troubles: [{ by: 'chance', percent: 10, fault: 'refuses', code: 0x97 }],
    most: { worstDelayMs: 2000, sendsPerGood: 1.2 },
  }));

test.each([
  ['webhook', 503, 15, 2],
  ['webhook', 503, 50, 10],
  ['mqtt', 0x97, 30, 2.5],
] as const)(
  '%s: answers %i to %i in 100 requests make a long line at most %d times slower',
  async (kind, code, percent, times) => {
    const line = {
      kind,
      roundTripMs: 50,
      settings: { poolSize: 32 },
      streams: [{ topic: 't', topics: 20, count: 1000 }],
    };
    const { figures } = await judge({ ...line, troubles: [], graceMs: 600_000, most: {} });
    const most = { worstDelayMs: times * figures.worstDelayMs, sendsPerGood: 110 / (100 - percent) };
    await holds({
      ...{ ...line, troubles: [{ by: 'chance', percent, fault: 'refuses', code }] },
      ...{ graceMs: 600_000, most: kind === 'webhook' ? { ...most, overtakers: 0 } : most },
    });
  },
);

test.each([502, 429])('a client whose pictures draw %i for an hour holds up no other, and they stay on disk', (code) =>
  holds({
    ...{ kind: 'webhook', graceMs: 60_000, troubles: [{ by: 'message', fault: 'refuses', code }] },
    streams: [steady('t', 2000, 1800), { ...steady('full', 4000, 900), badEvery: 1, bytes: 60_000 }],
    most: { worstDelayMs: 15_000, overtakers: 1 },
  }),
);

test.each([1000, 2000])('events of a client that all draw 502 never stop those that come every %i ms', (everyMs) =>
  holds({
    ...{ kind: 'webhook', graceMs: 60_000, troubles: [{ by: 'message', fault: 'refuses', code: 502 }] },
    streams: [steady('t', everyMs, 900_000 / everyMs), { ...steady('full', 4000, 225), badEvery: 1 }],
    most: { worstDelayMs: 15_000, overtakers: 0 },
  }),
);

test('an outage makes no dead letter of the messages of a busy topic', async () => {
  const { figures } = await judge({
    ...{ kind: 'mqtt', streams: [steady('t', 200, 100), { ...steady('full', 200, 50), badEvery: 1 }] },
    troubles: [
      { by: 'time', fromMs: 21_000, forMs: 120_000, fault: 'closes' },
      { by: 'message', fault: 'refuses', code: 0x97 },
    ],
    ...{ graceMs: 180_000, most: {} },
  });
  expect(figures).toMatchObject({ stuck: 0, undecided: 50 });
});

test.each([1, 50])('one broken server of two makes no dead letter of the events of %i clients', (topics) =>
  holds({
    ...{ kind: 'webhook', graceMs: 600_000, streams: [{ topic: 't', topics, count: 1000 }] },
    troubles: [{ by: 'chance', percent: 50, fault: 'refuses', code: 502 }],
    most: { worstDelayMs: 30_000 },
  }),
);

test.each([
  ['a 3.1.1 remote', { kind: 'mqtt', settings: { version: 4 } }, { fault: 'closes' }],
  ['a service that answers 403', { kind: 'webhook' }, { fault: 'refuses', code: 403 }],
] as const)('%s makes no dead letter while it has room for a message now and then', async (_name, receiver, how) => {
  const troubles = [{ by: 'time', fromMs: 20, forMs: 60_000, sparedPercent: 5, ...how }] as const;
  const trial = { ...receiver, troubles, streams: [{ topic: 't', count: 500 }], graceMs: 600_000, most: {} };
  for (let seed = 1; seed <= rounds(5, 20); seed++)
    expect((await judge(trial, seed)).breaches, `seed ${seed}`).toEqual([]);
});

test('an overloaded remote makes no dead letter when its recoveries lie far apart', async () => {
  const trial: Trial = {
    ...{ kind: 'mqtt', roundTripMs: 60, settings: { session: false }, graceMs: 1_200_000, most: {} },
    streams: [
      { topic: 't', count: 300, topics: 1 },
      { ...steady('t', 1000, 20), fromMs: 599 },
    ],
    troubles: [{ by: 'time', fromMs: 0, forMs: 60_000, sparedPercent: 5, fault: 'refuses', code: 0x87 }],
  };
  for (let seed = 1; seed <= rounds(5, 20); seed++)
    expect((await judge(trial, seed)).breaches, `seed ${seed}`).toEqual([]);
});

test.each([5000, 300_000])('an alarm that meets a busy remote after %i ms of refused traffic is retried', (fromMs) =>
  holds({
    kind: 'mqtt',
    streams: [
      { ...steady('bad', 1000, 400), badEvery: 1 },
      { topic: 'alarm', count: 1, fromMs },
    ],
    troubles: [
      { by: 'message', fault: 'refuses', code: 0x87 },
      { by: 'once', topic: 'alarm', fault: 'refuses', code: 0x97 },
    ],
    ...{ graceMs: 0, most: { worstDelayMs: 5000 } },
  }),
);

test.each([
  ['webhook', 400, 5],
  ['mqtt', 0x99, 100],
] as const)('%s: good payloads pass 20,000 bad ones of their topic, which stay on disk', (kind, code, roundTripMs) =>
  holds({
    ...{ kind, roundTripMs, graceMs: 600_000, troubles: [{ by: 'message', fault: 'refuses', code }] },
    streams: [
      { topic: 't', count: 20_000, bytes: 1000, badEvery: 1 },
      { topic: 't', count: 100, bytes: 1000 },
    ],
    most: { worstDelayMs: 120_000, sendsPerBad: 2.1, undecided: 0, memoryMb: 16 },
  }),
);

test.each([
  ['60 oversize messages', { bytes: 140_000 }],
  ['60 retained messages', { retain: true }],
  ['one retained message', { retain: true, count: 1 }],
  ['60 messages of QoS 2', { qos: 2 }],
] as const)('a 3.1.1 remote that closes on %s gets the others in time, on two connections for each', (_name, cause) =>
  holds({
    ...{ kind: 'mqtt', settings: { version: 4 }, graceMs: 120_000, troubles: [{ by: 'message', fault: 'closes' }] },
    streams: [steady('t', 50, 1200), { ...steady('t', 1000, 60), badEvery: 1, ...cause }],
    most: { worstDelayMs: 10_000, connectionsPerBad: 2, undecided: 0 },
  }),
);

test.each([
  ['webhook', 429, 30_000, 1, 'bucket'],
  ['mqtt', 0x97, 300, 60, 'second'],
] as const)(
  '%s: a backlog with a quota of its own does not hold up live messages',
  (kind, code, count, roundTripMs, limiter) =>
    holds({
      ...{ kind, roundTripMs, graceMs: 600_000 },
      streams: [{ topic: 'limited', count, bytes: 1000 }, steady('t', 14, 400)],
      troubles: [
        { by: 'quota', topic: 'limited', perSecond: Math.max(100, count / 100), limiter, fault: 'refuses', code },
      ],
      most: { liveDelayMs: 5000, sendsPerGood: 2 },
    }),
);

const first = Number(process.env.SEED ?? 1);
const seeds = Array.from({ length: RUNS }, (_, i) => first + i).filter((seed) => !drawTrial(seed).large);
test.each(seeds)('the scenario of seed %i keeps its bounds', async (seed) => {
  expect((await judge(drawTrial(seed), seed)).breaches).toEqual([]);
});

test.each(seeds.filter((seed) => drawTrial(seed).kind === 'mqtt'))('seed %i does so with batches too', async (seed) => {
  expect((await judge(withBatches(drawTrial(seed), seed), seed)).breaches).toEqual([]);
});
