// What a gateway for meters has stored while InfluxDB is away: open windows, keyed rows and a backlog of points.
// record-release.ts plays this with a release, and meters.test.ts takes over from it.
import mqtt from 'mqtt';
import { KillGateway, type Program } from '../harness/kill-gateway.ts';
import { freePort } from '../harness/port.ts';
import { dataOf } from './scene.ts';

const FIRST_MS = Date.parse('2026-03-02T10:00:00Z');

/** The second of a reading, counted from 10:00, its power and its counter. */
export type MeterReading = readonly [second: number, power: number, total: number];

/** Two minutes end, and the third stays open. */
const READINGS: readonly MeterReading[] = [
  [0, 100, 5000],
  [30, 200, 5001],
  [60, 300, 5003],
  [120, 400, 5006],
  [150, 600, 5010],
];

export function metersConf(influxUrl: string): string {
  return `
listeners.tcp { bind = "127.0.0.1:0" }
persistence { path = "{dir}/data/t.db" }
tables.newest { path = "{dir}/data/newest.db", key = ["device"] }
rules.newest {
  from = ["tele/+"], set { device = "topic.split('/')[1]", time = "payload.time", power = "double(payload.power)" }
  to_table = newest
}
rules.power { from = ["tele/+"], window = 1m, value = "payload.power", time = "payload.time", to = "minute/{1}/power" }
rules.used {
  from = ["tele/+"], window = 1m, value = "payload.total", time = "payload.time"
  set { time = "start", increase = "increase" }, to = "minute/{1}/used"
}
tables.minutes { url = "${influxUrl}", tags = ["device", "name"] }
rules.influx {
  from = ["minute/+/+"], lenient = true, to_table = minutes
  set {
    device = "topic.split('/')[1]", name = "topic.split('/')[2]", time = "payload.time"
    mean = "payload.mean", increase = "payload.increase"
  }
}`;
}

export async function report({ port }: KillGateway, device: string, readings: readonly MeterReading[]): Promise<void> {
  const client = await mqtt.connectAsync({ host: '127.0.0.1', port, reconnectPeriod: 0 });
  for (const [second, power, total] of readings) {
    const time = new Date(FIRST_MS + 1000 * second).toISOString();
    await client.publishAsync(`tele/${device}`, JSON.stringify({ time, power, total }), { qos: 1 });
  }
  await client.endAsync();
}

/** The files of the data folder. */
export async function recordMeters(program: Program): Promise<Record<string, string>> {
  const gateway = new KillGateway(program, metersConf(`http://127.0.0.1:${await freePort()}/write?db=plant`));
  try {
    await gateway.start();
    for (const device of ['a', 'b']) await report(gateway, device, READINGS);
    await gateway.stop();
    return dataOf(gateway);
  } finally {
    await gateway.remove();
  }
}
