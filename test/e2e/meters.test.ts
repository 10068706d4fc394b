// The plant of docs/jobs/meters.md, as `tidegate init meters` writes it: the built command across kill -9, with a
// central broker and a real InfluxDB.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { DRAFTS } from '../../src/tools/cli/init/drafts.ts';
import { testGateway } from '../harness/gateway.ts';
import { hasInflux, TestInflux } from '../harness/influx.ts';
import { gatewayProgram, KillGateway } from '../harness/kill-gateway.ts';

const SOON = { timeout: 30_000 };

test('the guide shows the rules that init writes', () => {
  const { text } = DRAFTS.meters;
  const page = readFileSync(path.join(import.meta.dirname, '../../docs/jobs/meters.md'), 'utf8');
  expect(page).toContain(text.slice(text.indexOf('# Every message'), text.indexOf('\nlog {')));
});

test.skipIf(!hasInflux)('only the minutes leave, and they are exact although the gateway is killed', async () => {
  const [program, influx, hub] = await Promise.all([gatewayProgram(), TestInflux.start(), testGateway()]);
  const conf = DRAFTS.meters.text
    .replace(/:1883|= 8081/g, (port) => port.replace(/\d+/, '0'))
    // As the guide says for meters that buffer.
    .replace(/^ {2}window = .*/gm, '$&, time = "payload.Time"')
    .replaceAll('"data/', '"{dir}/data/')
    .replace(DRAFTS.meters.server ?? '', `mqtt-tcp://127.0.0.1:${hub.port}`)
    .replace('http://127.0.0.1:8086/write?db=plant', influx.url);
  const gateway = new KillGateway(program, conf);
  const desk = await connectAsync(`mqtt://127.0.0.1:${hub.port}`);
  onTestFinished(async () => {
    await desk.endAsync(true);
    await Promise.all([gateway.remove().then(program.remove), influx.stop(), hub.stop()]);
  });
  // A result may arrive twice at QoS 1, unchanged.
  const sent = new Set<string>();
  desk.on('message', (topic, payload) => sent.add(`${topic} ${payload}`));
  await desk.subscribeAsync('#', { qos: 1 });
  // A reading every 20 s, and a kill after every fourth. The counter is reset in the second minute.
  const totals = [50, 51, 52, 53, 1, 2, 3, 4, 5, 6];
  for (let first = 0; first < totals.length; first += 4) {
    if (first > 0) await gateway.kill();
    await gateway.start();
    const plug = (await connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { reconnectPeriod: 0 })).on('error', () => {});
    for (const [n, Total] of [...totals.entries()].slice(first, first + 4)) {
      const reading = { Time: new Date(Date.UTC(2026, 0, 5, 10, 0, 20 * n)), ENERGY: { Power: n, Total } };
      await plug.publishAsync('tele/plug/SENSOR', JSON.stringify(reading), { qos: 1 });
    }
    await plug.endAsync();
  }
  const minutes = [2, 3, 3].map((increase, n) => ({ time: `2026-01-05T10:0${n}:00`, increase, mean: 3 * n + 1 }));
  const points = async (): Promise<unknown> => influx.query('SELECT device, "name", mean, increase FROM minutes');
  await expect.poll(points, SOON).toEqual(
    minutes.flatMap(({ time, increase, mean }) => [
      { time: `${time}Z`, device: 'plug', name: 'ENERGY_Power', mean, increase: null },
      { time: `${time}Z`, device: 'plug', name: 'kwh', mean: null, increase },
    ]),
  );
  const lines = minutes.flatMap(({ time, increase, mean }) => [
    `ENERGY_Power ${JSON.stringify({ time: `${time}.000Z`, count: 3, mean, min: mean - 1, max: mean + 1, last: mean + 1 })}`,
    `kwh {"time":"${time}.000Z","increase":${increase}}`,
  ]);
  await expect.poll(() => sent, SOON).toEqual(new Set(lines.map((line) => `plants/edge-1/minute/plug/${line}`)));
});
