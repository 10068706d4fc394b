// The rows of retained values that a bridge fetches from another gateway, again and again.
import { connectAsync } from 'mqtt';
import { expect, it, onTestFinished } from 'vitest';
import { testGateway } from '../../harness/gateway.ts';
import { until } from '../../harness/wait.ts';
import { tableBench, tableConf } from './bench.ts';
import { sqlite } from './databases.ts';

it.each([
  ['proto_ver = 4', ''],
  ['proto_ver = 5', 'retain_as_published = true'],
])('a fetched value gives a row only if it is new, and each live one gives a row: %s', async (version, keys) => {
  const remote = await testGateway('listeners.tcp.bind = "127.0.0.1:0"\npersistence.enable = false');
  const sensor = await connectAsync(`mqtt://127.0.0.1:${remote.port}`, { reconnectPeriod: 0 });
  const [db, bench] = [await sqlite(), await tableBench()];
  onTestFinished(async () => {
    sensor.end(true);
    await Promise.all([bench.stop(), remote.stop()]);
    await db.stop();
  });
  const rules = `${tableConf('direct', db.keys())} ${tableConf('chained', db.keys())}
    rules.copy { from = direct, to = chained }`;
  const bridge = `bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${remote.port}", ${version}
    subscription = [{ remote_topic = direct, local_topic = direct, qos = 1, ${keys} }] }`;
  const publish = (n: number) => sensor.publishAsync('direct', JSON.stringify({ n }), { qos: 1, retain: true });
  let brought = 0;
  const arrives = (): Promise<unknown> => {
    brought++;
    return until(() => bench.gateway.rules.list().every(({ matched }) => matched === brought));
  };
  const reconnect = async (meanwhile?: number): Promise<void> => {
    await bench.use(rules);
    if (meanwhile !== undefined) await publish(meanwhile);
    await bench.use(`${rules}\n${bridge}`).then(arrives);
  };
  await reconnect(1);
  for (let i = 0; i < 3; i++) await reconnect();
  for (let i = 0; i < 2; i++) await publish(1).then(arrives);
  await reconnect(2);
  await reconnect();
  for (const table of ['direct', 'chained']) {
    await bench.drained(table);
    expect((await db.sql(`SELECT n FROM ${table} ORDER BY rowid`)).join()).toBe('1,1,1,2');
  }
});

it.each([
  ['retain_handling = 1', true],
  ['retain_handling = 2 }, { remote_topic = "cmd/#", local_topic = "", qos = 1', true],
  ['retain = true', false],
  ['retain_handling = 0', true],
])('each equal live reading gives a row after a restart of the bridge, with %s', async (keys, retain) => {
  const remote = await testGateway('listeners.tcp.bind = "127.0.0.1:0"\npersistence.enable = false');
  const sensor = await connectAsync(`mqtt://127.0.0.1:${remote.port}`, { reconnectPeriod: 0 });
  const [db, bench] = [await sqlite(), await tableBench()];
  onTestFinished(async () => {
    sensor.end(true);
    await Promise.all([bench.stop(), remote.stop()]);
    await db.stop();
  });
  // The last subscription shows that the remote has answered the others.
  await sensor.publishAsync('ready', '{}', { qos: 1, retain: true });
  const count = async (table: string) => Number((await db.sql(`SELECT count(*) FROM ${table}`))[0][0]);
  const matched = (name: string): number => bench.gateway.rules.list().find((one) => one.name === name)?.matched ?? 0;
  for (let i = 1; i <= 3; i++) {
    await bench.use(`${tableConf('live', db.keys())}\nrules.ready { from = ready, to = seen }
      bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${remote.port}", proto_ver = 5, clientid = box, keepalive = ${60 + i}s
        subscription = [{ remote_topic = live, local_topic = live, qos = 1, ${keys} },
          { remote_topic = ready, local_topic = ready, qos = 1 }] }`);
    await until(() => matched('ready') === i);
    const before = matched('live');
    await sensor.publishAsync('live', '{"n":1}', { qos: 1, retain });
    await until(() => matched('live') > before);
    await bench.drained('live');
    expect(await count('live')).toBe(i);
  }
});
