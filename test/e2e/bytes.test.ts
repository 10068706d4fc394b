// The file of docs/jobs/bytes.md with a real InfluxDB, a pynng process and the uplinks of ChirpStack.
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import { connectAsync } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { blocksOf } from '../docs/tour.ts';
import { tempFolder } from '../harness/folders.ts';
import { testGateway } from '../harness/gateway.ts';
import { hasInflux, TestInflux } from '../harness/influx.ts';
import { PYTHON } from '../harness/samples.ts';

const SOON = { timeout: 30_000 };
/** Another message of the bus, and one of the engine. It stays connected until its input ends. */
const READER = `
import struct, sys, pynng
with pynng.Push0(dial=sys.argv[1]) as socket:
    for id in 0x98FEEE00, 0x8CF00400:
        socket.send(struct.pack('<IB3xBBBH3x', id, 8, 0xF1, 165, 155, 12002))
    sys.stdin.read()
`;

test.skipIf(!hasInflux || PYTHON === undefined)('frames and uplinks become points (needs influxd)', async () => {
  const [influx, folder] = [await TestInflux.start(), tempFolder()];
  onTestFinished(() => influx.stop());
  const [{ file }] = blocksOf(readFileSync(path.join(import.meta.dirname, '../../docs/jobs/bytes.md'), 'utf8'));
  const conf = String(file?.text)
    .replace(':1883', ':0')
    .replace('for = 1m', 'for = 100ms')
    .replace('"data/', `"${folder}/`)
    .replace('/tmp/tidegate-can.ipc', `${folder}/can.ipc`)
    .replaceAll('http://127.0.0.1:8086/write?db=plant', influx.url);
  const gateway = await testGateway(conf);
  const client = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`);
  const reader = promisify(execFile)(String(PYTHON), ['-c', READER, `ipc://${folder}/can.ipc`]);
  onTestFinished(async () => {
    reader.child.stdin?.end();
    await Promise.all([reader, client.endAsync(true), gateway.stop()]);
  });
  const commands: string[] = [];
  client.on('message', (topic, payload) => commands.push(`${topic} ${payload}`));
  await client.subscribeAsync('cmnd/#');
  const time = '2026-01-04T05:06:07Z';
  for (const uplink of [{ time }, { time, fPort: 2, data: 'Amz/5w==' }])
    await client.publishAsync('application/7/device/a84041/event/up', JSON.stringify(uplink), { qos: 1 });
  await expect
    .poll(() => influx.query('SELECT * FROM engine'), SOON)
    .toEqual([{ time: expect.any(String), vehicle: 'truck-1', mode: 1, demand: 40, torque: 30, rpm: 1500.25 }]);
  await expect
    .poll(() => influx.query('SELECT * FROM pumps'), SOON)
    .toEqual([{ time, device: 'a84041', bar: 6.2, heat: -2.5 }]);
  await expect.poll(() => commands, SOON).toEqual(['cmnd/a84041/POWER OFF']);
});
