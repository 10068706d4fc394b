// What a gateway beside a production line has stored: held values, a raised alarm and the types of InfluxDB's fields.
// record-release.ts plays this with a release, and held-values.test.ts takes over from it.
import mqtt, { type MqttClient } from 'mqtt';
import { TestInflux } from '../harness/influx.ts';
import { KillGateway, type Program } from '../harness/kill-gateway.ts';
import { until } from '../harness/wait.ts';
import { dataOf } from './scene.ts';

/** The types of fields are remembered for one address. No other test listens on this host. */
export const INFLUX_AT = { host: '127.0.0.86', port: 8087 };

export function lineConf(influxUrl: string): string {
  return `
listeners.tcp { bind = "127.0.0.1:0" }
persistence { path = "{dir}/data/t.db" }
rules.machines { from = ["line/+/+"], every = 1s, hold = 0, to = "now/{1}" }
rules.open { from = ["door/+"], where = "payload == 'open'", for = 1s, to = "alarm/{1}" }
tables.ovens { url = "${influxUrl}", tags = ["device"] }
rules.ovens { from = ["oven"], set { device = "topic", heat = "payload.heat" }, to_table = ovens }`;
}

/** A client, and the payloads that it has got on each topic. */
export async function watch({ port }: KillGateway): Promise<[MqttClient, Record<string, unknown[]>]> {
  const client = await mqtt.connectAsync({ host: '127.0.0.1', port, reconnectPeriod: 0 });
  const got: Record<string, unknown[]> = {};
  client.on('message', (topic, payload) => {
    got[topic] = [...(got[topic] ?? []), JSON.parse(String(payload))];
  });
  await client.subscribeAsync(['now/#', 'alarm/#'], { qos: 1 });
  return [client, got];
}

/** The files of the data folder. */
export async function recordHeldValues(program: Program): Promise<Record<string, string>> {
  const influx = await TestInflux.start(INFLUX_AT);
  const gateway = new KillGateway(program, lineConf(influx.url));
  try {
    await gateway.start();
    const [client, got] = await watch(gateway);
    const messages = { 'line/m1/state': 'run', 'line/m1/temp': '81.5', 'door/gate': 'open', oven: '{"heat":180}' };
    for (const [topic, payload] of Object.entries(messages)) await client.publishAsync(topic, payload, { qos: 1 });
    await until(async () => 'alarm/gate' in got && (await influx.query('SELECT * FROM ovens')).length > 0);
    await client.endAsync();
    await gateway.stop();
    return dataOf(gateway);
  } finally {
    await gateway.remove();
    await influx.stop();
  }
}
