// Every path of a gateway under every fault: nothing acknowledged is lost, QoS 2 arrives once, order is kept. The long
// form is `make search NAME=chaos`. A different fault each round: kill, orderly stop, flapping link, stalls on either
// side, reload, jumping clock, full store.
import { afterAll, beforeAll, expect, test } from 'vitest';
import { gatewayProgram, type Program } from '../harness/kill-gateway.ts';
import { programPath } from '../harness/mosquitto.ts';
import { noRedis } from '../harness/redis.ts';
import { Chaos, FAULTS } from '../search/chaos/chaos.ts';
import { REDIS_FAULTS, RedisChaos } from '../search/chaos/chaos-redis.ts';

const SEED = Number(process.env.CHAOS_SEED ?? 1);

let program: Program;
beforeAll(async () => {
  program = await gatewayProgram();
});
afterAll(() => program.remove());

test.skipIf(programPath('mosquitto') === null)(
  `mixed traffic over all paths survives every fault (seed ${SEED}) (needs mosquitto)`,
  async () => {
    const rounds = FAULTS.length;
    const chaos = new Chaos({ program, seed: SEED, rounds, settleEvery: 4, faults: FAULTS });
    const { tally, faults } = await chaos.run();
    expect(faults).toEqual([]);
    expect(tally).toMatchObject({ rounds, lost: 0, duplicatesQos2: 0, outOfOrder: 0, wrongRetained: 0 });
    expect(tally.acknowledged).toBeGreaterThan(0);
  },
);

const missing = noRedis();

test.skipIf(missing !== null)(
  `two gateways over Redis keep their promises under every fault (${missing ?? `seed ${SEED}`})`,
  async () => {
    const rounds = REDIS_FAULTS.length;
    const chaos = new RedisChaos({ program, seed: SEED, rounds, settleEvery: 4, faults: REDIS_FAULTS });
    const { tally, faults } = await chaos.run();
    expect(faults).toEqual([]);
    expect(tally).toMatchObject({ rounds, lost: 0, duplicatesQos2: 0, outOfOrder: 0 });
    expect(tally.acknowledged).toBeGreaterThan(0);
  },
);
