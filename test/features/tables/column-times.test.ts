// The times of the columns of a keyed row outlast a kill of the gateway.
import { connectAsync } from 'mqtt';
import { expect, it, onTestFinished } from 'vitest';
import { gatewayProgram, KillGateway } from '../../harness/kill-gateway.ts';
import { until } from '../../harness/wait.ts';
import { sqlite } from './databases.ts';

const PAST_MS = Date.UTC(2024, 0, 1);

it('an older reading after a kill leaves the newer one, and a rule that lags still fills its column', async () => {
  const db = await sqlite();
  const rule = (name: string): string =>
    `rules.${name} { from = ${name}, to_table = t, set { d = "'x'", ${name} = "payload.n", time = "payload.t" } }`;
  const gateway = new KillGateway(
    await gatewayProgram(),
    `listeners.tcp { bind = "127.0.0.1:0", delay_acks = always }, log.level = info
    persistence { path = "{dir}/t.db", ack_delay = 1s }
    tables.t { ${db.keys()}, key = d, commit_interval = 1ms }\n${rule('a')}\n${rule('b')}`,
  );
  onTestFinished(() => gateway.kill().then(db.stop));
  const rows = async (): Promise<string> => String(await db.sql('SELECT a, b FROM t').catch(() => ''));
  /** Each reading is also its time in seconds. Returns once the table has the last one. */
  const run = async (readings: readonly (readonly [topic: string, n: number])[]): Promise<void> => {
    await gateway.start();
    const device = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { reconnectPeriod: 0 });
    for (const [topic, n] of readings)
      await device.publishAsync(topic, JSON.stringify({ n, t: PAST_MS + 1000 * n }), { qos: 1 });
    await until(async () => (await rows()).split(',').includes(String(readings.at(-1)?.[1])));
    await device.endAsync(true);
  };
  await run([
    ['a', 10],
    ['b', 11],
  ]);
  await gateway.stop();
  // The table takes the second row before the store does, so that row does not come again after the kill.
  await run([
    ['a', 40],
    ['a', 50],
  ]);
  await gateway.kill();
  await run([
    ['a', 45],
    ['b', 21],
  ]);
  expect(await rows()).toBe('50,21');
});
