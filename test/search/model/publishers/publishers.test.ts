// What ack_delay costs publishers of every habit, and what they cost the disk. BURSTS=2000 makes it a long run.
import { describe, expect, test } from 'vitest';
import { sleep } from '../../../../src/core/base/clock.ts';
import { Random } from '../../../harness/random.ts';
import { rounds } from '../../../harness/rounds.ts';
import { DELAY_MS, latenessMs, playBurst, poisson } from './burst.ts';
import { Plant } from './plant.ts';

const ONLINE = { ackDelayMs: DELAY_MS, answerMs: 61 };
const AWAY = { ackDelayMs: DELAY_MS, answerMs: null };
const ONE = { count: 1, window: 1 };

describe.each([AWAY, ONLINE])('with a receiver that answers after $answerMs ms', (site) => {
  const burst = { count: 50, window: 1 };

  test('a burst after reports every 0.25 s ends at most one delay late', async () => {
    const before = [{ count: 40, window: 1, everyMs: () => 250, restMs: 0 }];
    expect(await latenessMs({ ...site, roundTripMs: 1, qos: 1, before, burst })).toBeLessThanOrEqual(DELAY_MS);
  });

  test('so does that of a publisher with a round trip of 600 ms', async () => {
    expect(await latenessMs({ ...site, roundTripMs: 600, qos: 1, before: [], burst })).toBeLessThanOrEqual(DELAY_MS);
  });

  test.each([false, true])('a script that connects again and again stays quick (stored: %s)', async (stored) => {
    const play = (ackDelayMs: number): Promise<number> =>
      Plant.with({ ...site, ackDelayMs }, async (plant) => {
        for (let n = 0; n < 300; n++) await visit(plant, 'script', stored, 20);
        return plant.clock.mono();
      });
    expect(await play(DELAY_MS)).toBeLessThan(1.1 * (await play(0)));
  });
});

test.each([20, 60])('a receiver that takes %i ms does not set the pace of a small window', async (answerMs) => {
  const before = [{ count: 5, window: 1, everyMs: () => 1000, restMs: 0 }];
  for (const window of [2, 5, 20])
    for (const thinkMs of [1, 3, 10]) {
      const lateMs = await latenessMs({
        answerMs,
        roundTripMs: 1,
        qos: 1,
        before,
        burst: { count: 600, window, thinkMs },
      });
      expect.soft(lateMs, `window ${window}, ${thinkMs} ms a message`).toBeLessThanOrEqual(DELAY_MS);
    }
});

test('drawn bursts end at most one delay late, whatever the publisher did before', async () => {
  const first = Number(process.env.SEED ?? 1);
  for (let seed = first; seed < first + Number(process.env.BURSTS ?? rounds(20, 150)); seed++)
    expect.soft(await playBurst(seed)).toBeNull();
}, 600_000);

async function visit(plant: Plant, clientId: string, stored: boolean, roundTripMs = 1): Promise<void> {
  const device = await plant.connect(clientId, roundTripMs, stored);
  await device.send(ONE);
  device.client.disconnect();
}

describe('commits a second', () => {
  test.each([
    {
      what: 'a poll',
      site: ONLINE,
      window: 1000,
      everyMs: (n: number) => (n % 20 === 19 ? 525 : 25),
      messages: 20,
      most: 0,
    },
    { what: 'a slow bridge', site: AWAY, window: 20, everyMs: poisson(1, 50), messages: 20, most: 5 },
    { what: 'a fast bridge', site: AWAY, window: 20, everyMs: poisson(1, 5), messages: 200, most: 20 },
    { what: 'a fast bridge, online', site: ONLINE, window: 20, everyMs: () => 5, messages: 200, most: 0 },
  ])('are at most $most for $what', async ({ site, window, everyMs, messages, most }) => {
    const rate = await Plant.with(site, async (plant) => {
      void (await plant.connect('device', 1)).send({ count: 1e6, window, everyMs });
      return plant.commitRate(5000, 20_000, messages);
    });
    expect(rate).toBeLessThanOrEqual(most);
  });

  test('are at most 4.5 for a bridge, whatever lulls the timers of its 100 devices leave', async () => {
    for (let seed = 1; seed <= rounds(3, 15); seed++) {
      const random = new Random(seed);
      const moments = Array.from({ length: 100 }, () => random.below(5000)).sort((a, b) => a - b);
      const everyMs = (n: number): number => (5000 + moments[(n + 1) % 100] - moments[n % 100]) % 5000;
      const rate = await Plant.with(AWAY, async (plant) => {
        void (await plant.connect('bridge', 1)).send({ count: 1e6, window: 20, everyMs });
        return plant.commitRate(10_000, 30_000, 20);
      });
      expect(rate, `seed ${seed}`).toBeLessThanOrEqual(4.5);
    }
  });

  test.each([1, 35, 500])("are at most 25 for a bridge under Nagle's algorithm that starts after %i ms", async (ms) => {
    const rate = await Plant.with(AWAY, async (plant) => {
      const bridge = await plant.connect('bridge', 1);
      bridge.nagle = true;
      await sleep(plant.clock, ms);
      void bridge.send({ count: 1e6, window: 20, everyMs: poisson(ms, 5) });
      return plant.commitRate(5000, 40_000, 200);
    });
    expect(rate).toBeLessThanOrEqual(25);
  });

  test.each([
    { site: ONLINE, periodMs: 250, most: 0.5 },
    { site: ONLINE, periodMs: 500, most: 0.5 },
    { site: AWAY, periodMs: 500, most: 4.5 },
  ])('are at most $most for a fleet that reports every $periodMs ms with jitter', async ({ site, periodMs, most }) => {
    const random = new Random(1);
    const rate = await Plant.with(site, async (plant) => {
      for (let i = 0; i < 30; i++) {
        const device = await plant.connect(`device ${i}`, 1);
        const lateMs = Array.from({ length: 201 }, () => random.below(30));
        const everyMs = (n: number): number => periodMs + lateMs[n + 1] - lateMs[n];
        void sleep(plant.clock, random.below(periodMs)).then(() => device.send({ count: 200, window: 1000, everyMs }));
      }
      return plant.commitRate(20_000, 45_000, 30_000 / periodMs);
    });
    expect(rate).toBeLessThanOrEqual(most);
  });

  test.each([
    { site: AWAY, periodMs: 490, most: 4.5 },
    { site: AWAY, periodMs: 1000, most: 4.5 },
    { site: ONLINE, periodMs: 300, most: 0.5 },
    { site: ONLINE, periodMs: 490, most: 0.5 },
  ])('are at most $most for 300 devices that set a timer of $periodMs ms at CONNACK', async (fleet) => {
    const { site, periodMs, most } = fleet;
    const random = new Random(1);
    const rate = await Plant.with(site, (plant) => {
      const run = async (clientId: string): Promise<void> => {
        await sleep(plant.clock, random.below(periodMs));
        const device = await plant.connect(clientId, 1);
        await sleep(plant.clock, periodMs + random.below(40));
        await device.send({ count: 200, window: 1000, everyMs: () => periodMs });
      };
      for (let i = 0; i < 300; i++) void run(`device ${i}`);
      return plant.commitRate(10_000, 20_000, 300_000 / periodMs);
    });
    expect(rate).toBeLessThanOrEqual(most);
  });

  test.each([100, 150, 200, 300])(
    'are at most 5.5 after a busy start, for devices that set a timer of %i ms at CONNACK',
    async (periodMs) => {
      const random = new Random(periodMs);
      // For ten seconds, the gateway reads nothing during 300 ms of each.
      const readMs = (ms: number): number => (ms < 10_000 && ms % 1000 < 300 ? ms - (ms % 1000) + 300 : ms);
      const rate = await Plant.with(AWAY, (plant) => {
        const run = async (clientId: string): Promise<void> => {
          await sleep(plant.clock, random.below(5000));
          const device = await plant.connect(clientId, 0);
          const connackMs = plant.clock.mono();
          const dueMs = (n: number): number => readMs(connackMs + (n + 1) * periodMs);
          await sleep(plant.clock, dueMs(0) - connackMs);
          await device.send({ count: 1e6, window: 1000, everyMs: (n) => dueMs(n + 1) - dueMs(n) });
        };
        for (let i = 0; i < 20; i++) void run(`device ${i}`);
        return plant.commitRate(25_000, 30_000, 20_000 / periodMs);
      });
      expect(rate).toBeLessThanOrEqual(5.5);
    },
  );

  test.each([
    { stored: false, most: 4 },
    { stored: true, most: 10 },
  ])('are at most $most for 20 devices a second that publish and leave (stored: $stored)', async ({ stored, most }) => {
    const rate = await Plant.with(ONLINE, async (plant) => {
      const measured = plant.commitRate(10_000, 70_000, 20);
      const visits: Promise<void>[] = [];
      for (let n = 0; plant.clock.mono() < 71_000; n++) {
        visits.push(visit(plant, `device ${n % 100}`, stored));
        await sleep(plant.clock, poisson(1, 50)(n));
      }
      await Promise.all(visits);
      return measured;
    });
    expect(rate).toBeLessThanOrEqual(most);
  });

  test.each([1, 2, 3, 4, 5, 6].slice(0, rounds(2, 6)))(
    'are at most 1 for 100 such devices that each keep a moment (seed %i)',
    async (seed) => {
      const random = new Random(seed);
      const rate = await Plant.with(ONLINE, async (plant) => {
        const measured = plant.commitRate(10_000, 30_000, 20);
        const moments = Array.from({ length: 100 }, () => random.below(5000));
        const visitAt = (ms: number, n: number) =>
          sleep(plant.clock, ms).then(() => visit(plant, `device ${n}`, false));
        await Promise.all([0, 1, 2, 3, 4, 5].flatMap((round) => moments.map((ms, n) => visitAt(5000 * round + ms, n))));
        return measured;
      });
      expect(rate).toBeLessThanOrEqual(1);
    },
  );

  test.each([
    { delayAcks: 'auto', rate: 50, messages: 50 },
    { delayAcks: 'always', rate: 0, messages: 1000 / (ONLINE.answerMs + 20) },
  ] as const)(
    'are $rate for a poller that waits, with delay_acks = $delayAcks',
    async ({ delayAcks, rate, messages }) => {
      const ids = { allowEmptyClientId: true, autoClientIdPrefix: '', useUsernameAsClientId: false };
      const measured = await Plant.with({ ...ONLINE, rules: { maxQos: 2, delayAcks, ...ids } }, async (plant) => {
        void (await plant.connect('poller', 20)).send({ count: 1e6, window: 1 });
        return plant.commitRate(3000, 5000, messages);
      });
      expect(measured).toBeCloseTo(rate, -0.5);
    },
  );
});
