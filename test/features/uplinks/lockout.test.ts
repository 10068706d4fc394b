// A bridge that is idle or locked out stays quiet, and both ends say which certificate is refused.

import { once } from 'node:events';
import { copyFileSync, readFileSync } from 'node:fs';
import { type AddressInfo, createServer as createPlainServer } from 'node:net';
import { createServer } from 'node:tls';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { StreamConnection } from '../../../src/core/transport/stream.ts';
import { probeMqttBridge } from '../../../src/features/connection-test/probe.ts';
import type { MqttBridgeOptions } from '../../../src/features/uplinks/options.ts';
import { readMqttBridge } from '../../../src/gateway/config/documents.ts';
import { Authority, clientTls, hasOpenssl } from '../../harness/certificates.ts';
import { type TestGateway, testGateway } from '../../harness/gateway.ts';
import { Mosquitto, programPath } from '../../harness/mosquitto.ts';
import { MqttBench, type RemoteCall } from '../../harness/mqtt-remote.ts';

/** A bridge whose remote has answered every attempt in this way for five minutes. */
async function refused(options: Partial<MqttBridgeOptions>, answer: (call: RemoteCall) => void): Promise<MqttBench> {
  const bench = new MqttBench(options);
  bench.clock.setWall(Date.now());
  bench.onCall = answer;
  bench.bridge.take();
  await bench.bridge.start();
  await bench.run(300_000, 500);
  bench.targets.length = 0;
  return bench;
}

async function gateway(conf: string): Promise<TestGateway> {
  const started = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"\npersistence.enable = false\n${conf}`);
  onTestFinished(() => started.stop());
  return started;
}

/** What the log and the connection test say of a gateway's only bridge. */
async function explanations({ gateway, messages }: TestGateway): Promise<unknown[]> {
  const logged = () => messages.find(({ id, fields }) => id === 'MQB-STATE' && fields?.error)?.fields?.error;
  await expect.poll(logged).toBeDefined();
  const steps = await probeMqttBridge(gateway.bridges.list()[0].options as MqttBridgeOptions, null);
  return [logged(), steps.find(({ outcome }) => outcome === 'failed')?.text];
}

it.for([
  ['mqtt', 'HTTP/1.1 400 Bad Request\r\n\r\n', 'a web server'],
  ['mqtt', `HTTP/1.1 400 Bad Request\r\n\r\n${'x'.repeat(200)}`, 'a web server'],
  ['mqtt', '<!DOCTYPE HTML>', 'a web server'],
  ['mqtt', 'SSH-2.0-OpenSSH_9.2\r\n', 'an SSH server'],
  ['mqtt', '\x15\x03\x03\x00\x02\x02\x46', 'expects TLS'],
  ['mqtts', 'HTTP/1.1 400 Bad Request\r\n\r\n', 'speak TLS'],
])('a bridge that dials another kind of server says so (%#)', async ([scheme, answer, text]) => {
  const server = createPlainServer((socket) => socket.on('error', () => {}).once('data', () => socket.end(answer)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const box = await gateway(`bridges.mqtt.up { server = "${scheme}://127.0.0.1:${port}", proto_ver = 5 }`);
  expect(await explanations(box)).toEqual(Array(2).fill(expect.stringContaining(text)));
});

describe('a refused bridge', () => {
  it.each([
    [4, 4, 2],
    [4, 5, 2],
    [5, 0x86, 2],
    [5, 0x87, 2],
    [4, 3, 24],
    [5, 0x88, 24],
    [5, 0x97, 24],
  ] as const)('of version %i with code %i dials %i times in two minutes', async (protoVer, code, attempts) => {
    const bench = await refused({ protoVer }, (call) => call.accept(null, false, code));
    await bench.run(120_000, 500);
    expect(bench.targets).toHaveLength(attempts);
  });

  it.each([
    [4, 5, "right to publish the bridge's will on up/gone"],
    [5, 0x87, "right to publish the bridge's will on up/gone"],
    [5, 0x90, 'up/gone'],
    [5, 0x9a, 'retain_available = false'],
    [5, 0x9b, 'max_qos'],
    [4, 4, null],
    [5, 0x86, null],
  ] as const)('of version %i with code %i says of its will: %s', async (protoVer, code, text) => {
    const read = readMqttBridge('b', { server: 'mqtt://h', will: { topic: 'up/gone', qos: 1, retain: true } }, null);
    const errorWith = async (will: MqttBridgeOptions['will']) =>
      (await refused({ protoVer, will }, (call) => call.accept(null, false, code))).bridge.status().lastError;
    expect(await errorWith(read.ok ? read.value.will : null)).toMatch(text ?? /^(?!.*will)/);
    expect(await errorWith(null)).not.toContain('will');
  });

  it('stays quick when an outage ends with one refusal', async () => {
    const bench = await refused({}, (call) => call.drop());
    bench.onCall = (call) => call.accept(null, false, bench.targets.length === 1 ? 5 : 0);
    await bench.run(10_500, 500);
    expect(bench.bridge.status().state).toBe('connected');
  });

  it('keeps dialling a server that is down while another locks it out', async () => {
    const bench = await refused({ hybridServers: ['mqtt-tcp://spare.test:1'] }, (call) => call.drop());
    const isSpare = (target: object | undefined): boolean => JSON.stringify(target).includes('spare');
    bench.onCall = (call) => call.accept(null, false, isSpare(bench.targets.at(-1)) ? 5 : 3);
    await bench.run(300_000, 500);
    bench.targets.length = 0;
    await bench.run(120_000, 500);
    expect([bench.targets.length, bench.targets.filter(isSpare).length]).toEqual([24, 2]);
  });
});

it('TCP keep-alive follows a long MQTT keep-alive at both ends', async () => {
  const probeAfter = vi.spyOn(StreamConnection.prototype, 'probeAfter');
  const hub = await gateway('');
  await gateway(`bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${hub.port}", keepalive = 1200s }`);
  await expect.poll(() => probeAfter.mock.calls).toEqual([[1_800_000], [1_800_000]]);
});

describe.skipIf(!hasOpenssl())('a client certificate (needs openssl)', () => {
  const authorities: Authority[] = [];
  const authority = (name: string): Authority => authorities[authorities.push(new Authority(name)) - 1];
  afterAll(() => {
    for (const one of authorities) one.remove();
  });

  it('is tried at once when its file changes', async () => {
    const ca = authority('Fleet');
    const old = ca.issue({ name: 'box', expired: true });
    const options = { server: 'tls+mqtt-tcp://remote.test:8883', tls: clientTls(ca.ca, old) };
    const bench = await refused(options, (call) => call.drop());
    while (bench.targets.length === 0) await bench.run(500, 500);
    await bench.run(30_000, 500);
    expect(bench.targets).toHaveLength(1);
    bench.onCall = (call) => call.accept();
    copyFileSync(ca.issue({ name: 'box' }).cert, old.cert);
    await bench.run(1500, 500);
    expect(bench.bridge.status().state).toBe('connected');
  });

  it('is not blamed for an outage behind a load balancer, unless that lasts for ten minutes', async () => {
    const ca = authority('Fleet');
    const tls = clientTls(ca.ca, ca.issue({ name: 'box' }));
    const options = { server: 'tls+mqtt-tcp://remote.test:8883', tls, backoffMaxMs: 2000 };
    const bench = await refused(options, (call) => call.drop());
    while (bench.targets.length === 0) await bench.run(100, 100);
    bench.onCall = (call) => call.accept();
    await bench.run(2100, 100);
    expect(bench.bridge.status().state).toBe('connected');
    const lasting = await refused(options, (call) => call.drop());
    await lasting.run(600_000, 500);
    lasting.targets.length = 0;
    await lasting.run(120_000, 500);
    expect(lasting.targets).toHaveLength(2);
  });

  it.each(['tls-expired', 'tls-unknown-ca'])('is named at both ends: %s', async (reason) => {
    const expired = reason === 'tls-expired';
    const ca = authority('Fleet');
    const server = ca.issue({ name: 'hub', alt: ['IP:127.0.0.1'] });
    const own = (expired ? ca : authority('Other')).issue({ name: 'box-7', expired });
    const hub = await gateway(`listeners.ssl { bind = "127.0.0.1:0", verify_peer = true, fail_if_no_peer_cert = true
      cacertfile = "${ca.ca}", certfile = "${server.cert}", keyfile = "${server.key}" }`);
    const box = await gateway(`bridges.mqtt.up { server = "tls+mqtt-tcp://127.0.0.1:${hub.gateway.bound[1].port}"
      proto_ver = 5, ssl { cacertfile = "${ca.ca}", certfile = "${own.cert}", keyfile = "${own.key}" } }`);
    await expect
      .poll(() => hub.messages.find(({ id }) => id === 'CON-REFUSED'))
      .toMatchObject({ level: 'warn', fields: { reason, certificate: expect.stringContaining('CN=box-7') } });
    await expect
      .poll(() => box.messages.find(({ id }) => id === 'MQB-STATE')?.fields?.error)
      .toMatch(expired ? /certificate \S+ expired on 2020-01-02\S+$/ : `not accept the client certificate ${own.cert}`);
  });

  it('is not what either end blames if the hub sends no intermediate certificate', async () => {
    const root = authority('Root');
    const { cert, key } = new Authority('Servers', root).issue({ name: 'hub', alt: ['IP:127.0.0.1'] });
    const hub = await gateway(`listeners.ssl { bind = "127.0.0.1:0", certfile = "${cert}", keyfile = "${key}" }`);
    const box = await gateway(`bridges.mqtt.up { server = "mqtts://127.0.0.1:${hub.gateway.bound[1].port}"
      ssl.cacertfile = "${root.ca}" }`);
    await expect.poll(() => hub.messages.find(({ id }) => id === 'CON-REFUSED')?.fields?.hint).toMatch('intermediate');
    expect(await explanations(box)).toEqual(Array(2).fill(expect.stringContaining('lacks its intermediate')));
  });

  it.for(['mosquitto', 'TLSv1.2', 'gateway'])('is named if the bridge has none: %s', async (remote, { skip }) => {
    if (remote === 'mosquitto' && programPath('mosquitto') === null) skip('needs mosquitto');
    const ca = authority('Fleet');
    const { cert, key } = ca.issue({ name: 'hub', alt: ['IP:127.0.0.1'] });
    let port: number;
    if (remote === 'mosquitto') {
      const lines = [`cafile ${ca.ca}`, `certfile ${cert}`, `keyfile ${key}`, 'require_certificate true'];
      const mosquitto = await Mosquitto.start(lines);
      onTestFinished(() => mosquitto.stop());
      port = mosquitto.port;
    } else if (remote === 'TLSv1.2') {
      const files = { cert: readFileSync(cert), key: readFileSync(key) };
      const server = createServer({ ...files, requestCert: true, maxVersion: remote });
      await once(server.listen(0, '127.0.0.1'), 'listening');
      onTestFinished(() => void server.close());
      port = (server.address() as AddressInfo).port;
    } else {
      const hub = await gateway(`listeners.ssl { bind = "127.0.0.1:0", verify_peer = true, fail_if_no_peer_cert = true
        cacertfile = "${ca.ca}", certfile = "${cert}", keyfile = "${key}" }`);
      port = hub.gateway.bound[1].port;
    }
    const box = await gateway(
      `bridges.mqtt.up { server = "tls+mqtt-tcp://127.0.0.1:${port}", ssl.cacertfile = "${ca.ca}" }`,
    );
    await expect
      .poll(() => box.messages.find(({ id }) => id === 'MQB-STATE')?.fields?.error)
      .toContain(`; ${remote === 'TLSv1.2' ? 'perhaps ' : ''}it requires a client certificate: set ssl.certfile`);
  });
});
