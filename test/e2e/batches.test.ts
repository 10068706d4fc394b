// Batches between real processes: under kills and cuts, and as bombs.
import { readFileSync } from 'node:fs';
import mqtt from 'mqtt';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { rawBatch, STREAM } from '../harness/batches.ts';
import { gatewayProgram, KillGateway, type Program } from '../harness/kill-gateway.ts';
import { programPath } from '../harness/mosquitto.ts';
import { benchLimit } from '../harness/timing.ts';
import { BATCH_FAULTS, BatchChaos } from '../search/chaos/chaos-batches.ts';

const MB = 1024 * 1024;
let program: Program;
beforeAll(async () => {
  program = await gatewayProgram();
});
afterAll(() => program.remove());

test.skipIf(programPath('mosquitto') === null)(
  'every message arrives once and in order through each fault (needs mosquitto)',
  async () => {
    const { faults, tally } = await new BatchChaos({
      program,
      seed: 1,
      rounds: 6,
      settleEvery: 6,
      faults: BATCH_FAULTS,
    }).run();
    expect(faults).toEqual([]);
    expect(tally.delivered).toBeGreaterThan(0);
  },
  300_000,
);

test('bombs from many clients at once are refused within a cap on memory', async () => {
  const conf = 'listeners.tcp.bind = "127.0.0.1:0", log.format = json, topics.unpack = ["batches/+"]';
  const hub = new KillGateway(program, conf, { nodeArgs: ['--max-old-space-size=64'] });
  onTestFinished(() => hub.remove());
  await hub.start();
  const peakMb = (): number =>
    Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${hub.pid}/status`, 'utf8'))?.[1]) / 1024;
  const zeros = Buffer.alloc(200 * MB);
  const emptyMessages = Buffer.concat([Buffer.from(`08${STREAM}010000`, 'hex'), zeros], 15 * MB);
  const bombs = [rawBatch(zeros), rawBatch(zeros, 16 * MB), rawBatch(emptyMessages)];
  const [beforeMb, beganMs] = [peakMb(), performance.now()];
  const codes = Array.from({ length: 30 }, async (_, i) => {
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${hub.port}`, { protocolVersion: 5, reconnectPeriod: 0 });
    const code = await client.publishAsync(`batches/${i}`, bombs[i % 3], { qos: 1 }).catch((error) => error.code);
    await client.endAsync(true);
    return code;
  });
  expect(new Set(await Promise.all(codes))).toEqual(new Set([0x99]));
  benchLimit(performance.now() - beganMs, 2000);
  // Together they would unpack to 4 GB.
  expect(peakMb() - beforeMb).toBeLessThan(250);
});
