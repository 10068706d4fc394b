// What each release has stored beside a production line (held-values.ts) goes on.
import { describe, expect, it, onTestFinished } from 'vitest';
import { hasInflux, TestInflux } from '../harness/influx.ts';
import { gatewayProgram, KillGateway } from '../harness/kill-gateway.ts';
import { INFLUX_AT, lineConf, watch } from './held-values.ts';
import { restoreData } from './scene.ts';
import { WITH_HELD_VALUES } from './stored.ts';

describe.skipIf(!hasInflux)('the production line (needs influxd)', () => {
  it.each(WITH_HELD_VALUES)('of %s keeps its values, its alarm and the type of its field', async (release) => {
    const [program, influx] = [await gatewayProgram(), await TestInflux.start(INFLUX_AT)];
    const gateway = new KillGateway(program, lineConf(influx.url));
    onTestFinished(async () => {
      await gateway.remove();
      await influx.stop();
      program.remove();
    });
    restoreData(gateway, `held-values-${release}`);
    await gateway.start();
    const [client, got] = await watch(gateway);
    onTestFinished(() => client.endAsync(true));
    await expect.poll(() => got['now/m1']?.[0]).toEqual({ state: 'run', temp: 81.5 });

    // Only an alarm that is raised can end.
    await client.publishAsync('door/gate', 'closed', { qos: 1 });
    await expect.poll(() => got['alarm/gate']).toMatchObject([{ topic: 'door/gate', active: false }]);

    // This server is empty, so only the store knows that the field holds numbers.
    await client.publishAsync('oven', '{"heat":"190.5"}', { qos: 1 });
    await expect.poll(() => influx.query('SELECT heat FROM ovens')).toMatchObject([{ heat: 190.5 }]);
    expect(gateway.log).not.toMatch(/DAMAGED|FAILED|UNCLAIMED|RULE-STATE/);
  });
});
