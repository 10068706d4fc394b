// What a reload does to listeners and their clients, and what it reports.
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import mqtt, { type IClientOptions } from 'mqtt';
import { describe, expect, onTestFinished, test } from 'vitest';
import { renderMetrics } from '../../src/tools/admin/metrics/prometheus.ts';
import { createGateway } from '../../src/tools/library/library.ts';
import { tempFolder } from '../harness/folders.ts';
import { testGateway } from '../harness/gateway.ts';
import { freePort } from '../harness/port.ts';

const BASE = 'persistence.enable = false\nlisteners.tcp { bind = "127.0.0.1:0" }\n';

async function start(conf: string) {
  const made = await testGateway(BASE + conf);
  onTestFinished(() => made.stop());
  const reload = (next: string) => {
    writeFileSync(path.join(made.folder, 'test.conf'), BASE + next);
    return made.gateway.reload();
  };
  /** Connects to the second listener. */
  const connect = async (scheme: string, options: IClientOptions = {}) => {
    const url = `${scheme}://127.0.0.1:${made.gateway.bound[1].port}/mqtt`;
    const client = await mqtt.connectAsync(url, { reconnectPeriod: 0, ...options });
    onTestFinished(() => client.endAsync(true));
    return client;
  };
  return { ...made, reload, connect };
}

test.each(['renamed', 'removed'])('clients of a %s listener do not escape its ACL file', async (how) => {
  const listener = (name: string) =>
    `listeners.tcp.${name} { bind = "127.0.0.1:0", acl_file = "${tempFolder({ acl: '' })}/acl" }`;
  const { gateway, reload, connect } = await start(listener('a'));
  const client = await connect('mqtt', { will: { topic: 'secret', payload: Buffer.from('x'), retain: true } });
  expect(await reload(how === 'renamed' ? listener('b') : '')).toMatchObject({ report: { clientsDropped: 1 } });
  await expect.poll(() => client.connected).toBe(false);
  expect([...gateway.broker.retained('secret')]).toEqual([]);
});

test('clients of a removed listener stay if it had no users or rights of its own', async () => {
  const { reload, connect } = await start('listeners.tcp.a { bind = "127.0.0.1:0" }');
  await connect('mqtt');
  expect(await reload('')).toMatchObject({ report: { clientsDropped: 0 } });
});

test('a reload logs and reports the warnings of the new file', async () => {
  const { reload, messages } = await start('');
  expect(await reload('mqtt.maxqos = 1')).toMatchObject({
    report: { warnings: [expect.stringContaining('max_qos')] },
  });
  expect(messages.map(({ id }) => id)).toContain('CFG-WARNING');
});

test('a reload that a stop overtakes opens nothing', async () => {
  const { gateway, reload, messages } = await start('');
  const reloading = reload(
    `auth.acl_file = "${tempFolder({ acl: '' })}/acl"\nlisteners.tcp.a { bind = "127.0.0.1:0" }`,
  );
  await Promise.resolve();
  await gateway.stop(1000);
  expect(await reloading).toMatchObject({ ok: false });
  expect(messages.filter(({ id }) => id === 'LSN-UP')).toHaveLength(1);
});

test('a raised max_packet_size reaches WebSocket listeners', async () => {
  const ws = 'listeners.ws { bind = "127.0.0.1:0/mqtt" }\nmqtt.max_packet_size = ';
  const { gateway, reload, connect } = await start(`${ws}1KB`);
  await reload(`${ws}10MB`);
  (await connect('ws')).publish('t', Buffer.alloc(3_000_000), { retain: true });
  await expect.poll(() => [...gateway.broker.retained('t')].length).toBe(1);
});

test('the library reloads by the same route, and rejects what cannot be applied', async () => {
  const file = path.join(tempFolder({ 'a.conf': BASE }), 'a.conf');
  const gateway = createGateway({ file });
  await gateway.start();
  onTestFinished(() => gateway.stop());
  const second = (port: number): string => `${BASE}listeners.tcp.second.bind = "127.0.0.1:${port}"`;
  writeFileSync(file, second(gateway.addresses[0].port));
  await expect(gateway.reload()).rejects.toMatchObject({ code: 'CFG-INVALID' });
  expect(gateway.addresses).toHaveLength(1);
  writeFileSync(file, second(0));
  await gateway.reload();
  expect(gateway.addresses).toHaveLength(2);
});

describe.each([
  ['names it', (name: string) => `listener = "tcp.${name}", per = user`],
  ['counts by listener', () => 'per = listener'],
])('a renamed listener, under a quota that %s', (_, scope) => {
  async function renamed(limit: string) {
    const bind = `127.0.0.1:${await freePort()}`;
    const conf = (name: string): string =>
      `listeners.tcp.${name}.bind = "${bind}"\nquotas.q { ${scope(name)}, ${limit} }`;
    const { reload, connect } = await start(conf('a'));
    const another = () => connect('mqtt', { protocolVersion: 5 });
    const client = await another();
    await client.subscribeAsync('first');
    await client.publishAsync('first', 'x', { qos: 1, retain: true });
    for (const name of ['b', 'c']) expect(await reload(conf(name))).toMatchObject({ report: { clientsDropped: 0 } });
    return { client, another };
  }

  test('keeps counting its sessions', async () => {
    await expect((await renamed('sessions = 1')).another()).rejects.toMatchObject({ code: 0x97 });
  });

  test('keeps counting its subscriptions', async () => {
    const { client, another } = await renamed('subscriptions = 1');
    for (const one of [client, await another()]) await expect(one.subscribeAsync('second')).rejects.toThrow(/Quota/);
  });

  test('keeps counting its retained messages, and frees their room', async () => {
    const { client, another } = await renamed('retained = 1');
    const retained = { qos: 1, retain: true } as const;
    for (const one of [client, await another()])
      await expect(one.publishAsync('second', 'x', retained)).rejects.toMatchObject({ code: 0x97 });
    await client.publishAsync('first', '', retained);
    await client.publishAsync('second', 'x', retained);
  });
});

test('a disabled bridge loses the series that alerts watch, until it is enabled again', async () => {
  const conf = (enable: boolean): string => `
    bridges.nng.pub.out { enable = ${enable}, pub_url = "tcp://127.0.0.1:0" }
    bridges.mqtt.up { enable = ${enable}, server = "mqtt-tcp://127.0.0.1:1", queue.max_count = 1
      forwards = [{ local_topic = t }] }
    listeners.tcp.side.bind = "127.0.0.1:0"`;
  const { gateway, reload, connect } = await start(conf(true));
  const watched = () => renderMetrics(gateway.metrics).match(/^tidegate_bridge_(connected|stalled|peers)\b/gm) ?? [];
  const queue = (name: string) => gateway.metrics.value(`tidegate_queue_${name}`, { queue: 'mqtt:up' });
  await (await connect('mqtt')).publishAsync('t', 'x', { qos: 1 });
  await reload(conf(false));
  expect([watched(), queue('disabled'), queue('messages')]).toEqual([[], 1, 1]);
  await reload(conf(true));
  expect([watched().length, queue('disabled')]).toEqual([3, 0]);
});
