// The test of an uplink and the bridge's session, at a remote that gives one session to all logins of a user.
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { dial } from '../../../src/core/transport/dial.ts';
import { probeMqttBridge } from '../../../src/features/connection-test/probe.ts';
import { askBroker } from '../../../src/features/uplinks/line/probe.ts';
import { readMqttBridge } from '../../../src/gateway/config/documents.ts';
import { mqttBridgeOptions } from '../../../src/gateway/options.ts';
import type { ProbeStep } from '../../../src/tools/admin/admin.ts';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { TestClient } from '../../harness/client.ts';
import { type TestGateway, testGateway } from '../../harness/gateway.ts';
import { fakeIo } from '../../harness/io.ts';
import { freePort } from '../../harness/port.ts';
import { until } from '../../harness/wait.ts';

const running: TestGateway[] = [];
afterEach(async () => {
  for (const one of running.splice(0).reverse()) await one.stop();
});

async function started(conf: string): Promise<TestGateway> {
  return running[running.push(await testGateway(conf)) - 1];
}

function hubWith(renames: boolean, more = ''): Promise<TestGateway> {
  return started(`${more}
    listeners.tcp { bind = "127.0.0.1:0", use_username_as_clientid = ${renames} }
    auth { password { plant = pw-plant, backend = pw-backend }
      acl.rules = [{ permit = allow, action = pubsub, topics = ["set/#", "up/#"] }, { permit = deny }] }`);
}

function documentOf(hub: TestGateway, version: number, more: object = {}) {
  return {
    server: `mqtt-tcp://127.0.0.1:${hub.port}`,
    proto_ver: version,
    clientid: 'plant',
    username: 'plant',
    password: 'pw-plant',
    clean_start: false,
    ...(version === 5 ? { conn_properties: { session_expiry_interval: 3600 } } : {}),
    subscription: [
      { remote_topic: 'set/#', qos: 1 },
      { remote_topic: 'secret/#', qos: 1 },
    ],
    ...more,
  };
}

async function probe(document: ReturnType<typeof documentOf>, publishTo: string | null = null): Promise<string[]> {
  const read = readMqttBridge('central', document, null);
  if (!read.ok) throw new Error(JSON.stringify(read.problems));
  return short(await probeMqttBridge(mqttBridgeOptions(read.value), publishTo));
}

function short(steps: readonly Pick<ProbeStep, 'step' | 'outcome'>[]): string[] {
  return steps.slice(1).map(({ step, outcome }) => `${step} ${outcome}`);
}

async function publish(hub: TestGateway, payloads: readonly string[]): Promise<void> {
  const backend = new TestClient(hub.port);
  await backend.connect('backend', 'backend');
  for (const payload of payloads) await backend.publish('set/pump', payload);
  await backend.end();
}

/** Leaves the session that the bridge would, with these messages in it. */
async function leaveSession(hub: TestGateway, payloads: readonly string[]): Promise<void> {
  const plant = new TestClient(hub.port);
  await plant.connect('plant', 'plant', true);
  await plant.subscribe('set/#');
  await plant.end();
  await publish(hub, payloads);
}

/** The sizes of the messages that the bridge would get. */
async function fetched(hub: TestGateway): Promise<number[]> {
  const plant = new TestClient(hub.port);
  await plant.connect('plant', 'plant', true);
  await plant.subscribe('set/#');
  await plant.publish('set/end', '');
  await until(() => plant.messages.at(-1)?.startsWith('set/end'));
  await plant.end();
  return plant.messages.slice(0, -1).map((one) => one.split(' ')[1].length);
}

describe.for([5, 4, 3])('with a stored session in version %i, the test', (version) => {
  test("leaves the bridge's messages and filters as they are, also when it publishes", async () => {
    const hub = await hubWith(true);
    await leaveSession(hub, ['1', '22']);
    const more = { subscription: [{ remote_topic: 'up/#', qos: 1 }] };
    expect(await probe(documentOf(hub, version, more))).toEqual(['mqtt ok', 'subscribe skipped']);
    expect((await probe(documentOf(hub, version, more), 'up/test')).at(-1)).toMatch(/publish (ok|warning)/);
    expect(await probe(documentOf(hub, version, { password: 'wrong' }))).toEqual(['mqtt failed']);
    await publish(hub, ['333']);
    expect(await fetched(hub)).toEqual([1, 2, 3]);
  });

  test.for([true, false])('finds a denied filter, and leaves no session (renamed ids: %s)', async (renames) => {
    const hub = await hubWith(renames);
    const denied = version === 3 ? expect.stringContaining('subscribe') : 'subscribe failed';
    expect(await probe(documentOf(hub, version))).toEqual(['mqtt ok', 'subscribe ok', denied]);
    await expect.poll(() => [...hub.gateway.broker.clients()].length).toBe(0);
  });
});

test('a refused publish is found in the session of the bridge too, and a large message stays in it', async () => {
  const hub = await hubWith(true);
  await leaveSession(hub, ['x'.repeat(9_000_000)]);
  expect((await probe(documentOf(hub, 5), 'other')).at(-1)).toBe('publish failed');
  expect(await fetched(hub)).toEqual([9_000_000]);
});

test.for([{ will: { topic: 'up/state', payload: 'offline' } }, { notifications: { topic: 'up/state' } }])(
  'a test that is cut short does not report the bridge as gone: %j',
  async (more) => {
    const hub = await hubWith(false);
    const backend = new TestClient(hub.port);
    await backend.connect('backend', 'backend');
    await backend.subscribe('up/#');
    const abort = new AbortController();
    let hasLeft = false;
    hub.gateway.broker.onEvent(({ kind }) => {
      if (kind === 'connected') abort.abort();
      hasLeft ||= kind === 'disconnected';
    });
    const read = readMqttBridge('central', documentOf(hub, 4, more), null);
    if (!read.ok) throw new Error(JSON.stringify(read.problems));
    const options = mqttBridgeOptions(read.value);
    const open = () => dial({ kind: 'tcp', host: '127.0.0.1', port: hub.port }, { timeoutMs: 60_000 });
    const question = { dial: open, server: options.server, options, publishTo: null };
    await expect(askBroker({ ...question, signal: abort.signal })).rejects.toThrow();
    await until(() => hasLeft);
    await backend.publish('up/end', 'end');
    await until(() => backend.messages.at(-1)?.startsWith('up/end'));
    await backend.end();
    expect(backend.messages).toHaveLength(1);
  },
);

describe('beside a gateway', () => {
  async function siteAt(hub: TestGateway, enable: boolean, more = {}) {
    const http = await freePort();
    const site = await started(`listeners.tcp.bind = "127.0.0.1:0"
      http_server { ip_addr = "127.0.0.1", port = ${http} }
      bridges.mqtt.central ${JSON.stringify({ ...documentOf(hub, 5, more), enable })}`);
    if (enable) await until(() => site.messages.some(({ id }) => id === 'MQB-REFUSED'));
    return {
      connects: () => site.gateway.metrics.value('tidegate_bridge_connects_total', { bridge: 'central', type: 'mqtt' }),
      async connect(edits: object | null, ...args: string[]) {
        const [io, file] = [fakeIo(), path.join(site.folder, 'edited.json')];
        writeFileSync(file, JSON.stringify(documentOf(hub, 5, edits ?? {})));
        const ctl = ['ctl', '--url', `http://127.0.0.1:${http}`, '--json', 'bridge', 'connect'];
        await runCli([...ctl, ...args, ...(edits === null ? [] : ['--file', file])], io);
        return { steps: short(JSON.parse(io.stdout.text())), note: io.stderr.text() };
      },
    };
  }

  test('whose bridge is connected, the test reports what the bridge knows', async () => {
    const { connect, connects } = await siteAt(await hubWith(true), true);
    const known = ['mqtt ok', 'subscribe ok', 'subscribe failed'];
    expect(await connect(null, 'central')).toEqual({ steps: known, note: '' });
    expect((await connect({ password: '***', queue: { max_count: 5 } }, 'central')).steps).toEqual(known);
    expect(connects()).toBe(1);
  });

  test.skipIf(!hasOpenssl())('a client certificate brings a note on renewals, but no login (openssl)', async () => {
    const [authority, port] = [new Authority(), await freePort()];
    onTestFinished(() => authority.remove());
    const { cert: certfile, key: keyfile } = authority.issue({ name: 'hub', alt: ['IP:127.0.0.1'] });
    const hub = await hubWith(
      true,
      `listeners.ssl ${JSON.stringify({ bind: `127.0.0.1:${port}`, certfile, keyfile })}`,
    );
    const more = { server: `mqtts://127.0.0.1:${port}`, ssl: { cacertfile: authority.ca, certfile, keyfile } };
    const { connect, connects } = await siteAt(hub, true, more);
    expect([(await connect(null, 'central')).note, connects()]).toEqual([expect.stringContaining('renewal'), 1]);
  });

  test('edited settings and a message are really tested, after a note', async () => {
    const { connect } = await siteAt(await hubWith(true), true);
    const note = expect.stringContaining('may then disconnect');
    expect(await connect({ password: 'wrong' }, 'central')).toEqual({ steps: ['mqtt failed'], note });
    expect(await connect(null, 'central', '--publish', 'other')).toMatchObject({
      steps: expect.arrayContaining(['publish failed']),
      note,
    });
  });

  test.for([
    [{ clean_start: true }, ['central']],
    [{ conn_properties: {} }, ['central']],
    [{ clean_start: true, clientid: 'new' }, []],
  ] as const)("a test of %j as %j keeps the present bridge's session", async ([edits, name]) => {
    const hub = await hubWith(true);
    await leaveSession(hub, ['1', '22']);
    const { connect } = await siteAt(hub, false);
    expect((await connect(edits, ...name)).steps[0]).toBe('mqtt ok');
    expect(await fetched(hub)).toEqual([1, 2]);
  });
});
