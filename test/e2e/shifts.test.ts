// The line of docs/jobs/shifts.md, as `tidegate init shifts` writes it, with a central broker and a real InfluxDB.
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
  const { text } = DRAFTS.shifts;
  const page = readFileSync(path.join(import.meta.dirname, '../../docs/jobs/shifts.md'), 'utf8');
  expect(page).toContain(text.slice(text.indexOf('# Every ten seconds'), text.indexOf('\nlog {')));
});

test.skipIf(!hasInflux)(
  'figures and the alarm arrive although the gateway is killed after the last change',
  async () => {
    const [program, influx, hub] = await Promise.all([gatewayProgram(), TestInflux.start(), testGateway()]);
    const conf = DRAFTS.shifts.text
      .replace(/:1883|= 8081/g, (port) => port.replace(/\d+/, '0'))
      .replace(/^( {2}(?:window|for) += ).*/gm, '$11s')
      .replace('every = 10s', 'every = 200ms')
      .replaceAll('"data/', '"{dir}/data/')
      .replace(DRAFTS.shifts.server ?? '', `mqtt-tcp://127.0.0.1:${hub.port}`)
      .replace('http://127.0.0.1:8086/write?db=plant', influx.url);
    const gateway = new KillGateway(program, conf);
    const desk = await connectAsync(`mqtt://127.0.0.1:${hub.port}`);
    onTestFinished(async () => {
      await desk.endAsync(true);
      await Promise.all([gateway.remove().then(program.remove), influx.stop(), hub.stop()]);
    });
    const topics = new Set<string>();
    desk.on('message', (topic) => topics.add(topic.replace('plants/line-1/', '')));
    await desk.subscribeAsync('#', { qos: 1 });
    await gateway.start();
    const machine = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { reconnectPeriod: 0 });
    for (const [name, value] of Object.entries({ state: 'run', temp: '81.5', parts: '7' }))
      await machine.publishAsync(`line/m01/${name}`, value, { qos: 1 });
    await machine.endAsync();
    await gateway.kill();
    await gateway.start();
    const point = { time: expect.any(String), machine: 'm01', minutes_run: expect.any(Number), temp: 81.5 };
    await expect.poll(() => influx.query('SELECT machine, minutes_run, temp FROM shifts'), SOON).toContainEqual(point);
    // Only the window in which the counter has spoken has its figure.
    await expect
      .poll(() => influx.query('SELECT machine, parts FROM shifts'), SOON)
      .toMatchObject([{ machine: 'm01', parts: 0 }]);
    await expect
      .poll(() => topics, SOON)
      .toEqual(new Set(['alarm/m01', 'shift/m01/minutes_run', 'shift/m01/parts', 'shift/m01/temp']));
  },
);
