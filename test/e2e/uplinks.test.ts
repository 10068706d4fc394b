// Whole gateways with bridges to the brokers people use: RabbitMQ, nats-server and mosquitto for real, the clouds as
// stand-ins. Each real server is started once.
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { BridgeStatus } from '../../src/core/bridge/bridge.ts';
import { probeMqttBridge } from '../../src/features/connection-test/probe.ts';
import { AWS_IOT, CloudStandIn, EVENT_GRID, iotHub, type Service } from '../harness/cloud-stand-in.ts';
import { FlappyLink } from '../harness/flappy-link.ts';
import { tempFolder } from '../harness/folders.ts';
import { testGateway } from '../harness/gateway.ts';
import { Mosquitto, programPath } from '../harness/mosquitto.ts';
import { freePort } from '../harness/port.ts';
import { hasNats, hasRabbitmq, type RemoteBroker, startNats, startRabbitmq } from '../harness/remote-brokers.ts';

const HEAD = 'listeners.tcp { bind = "127.0.0.1:0" }\n';
const UP = 'forwards = [ { local_topic = "up/#" } ]';
const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));

async function client(
  port: number,
  filter = '',
  options: IClientOptions = {},
): Promise<MqttClient & { got: string[] }> {
  const made = await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { reconnectPeriod: 0, ...options });
  onTestFinished(async () => void (await made.endAsync(true)));
  const got: string[] = [];
  made.on('error', () => {}).on('message', (_topic, payload) => got.push(payload.toString()));
  if (filter !== '') await made.subscribeAsync(filter, { qos: 0 });
  return Object.assign(made, { got });
}

async function gatewayWith(conf: string) {
  const made = await testGateway(HEAD + conf);
  onTestFinished(() => made.stop());
  const status = (): BridgeStatus => made.gateway.bridges.list()[0];
  const probe = () => {
    const { options } = status();
    return options.type === 'mqtt' ? probeMqttBridge(options, 'up/test') : Promise.resolve([]);
  };
  return {
    ...made,
    status,
    logged: (id: string) => made.messages.filter((line) => line.id === id).map(({ fields }) => fields),
    connected: () => expect.poll(() => status().state).toBe('connected'),
    failedSteps: async () => (await probe()).filter(({ outcome }) => outcome === 'failed').map(({ text }) => text),
  };
}

function edge(port: number, keys: string, more = '') {
  return gatewayWith(`${more}\nbridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${port}", clientid = edge\n${keys} }`);
}

for (const [name, installed, start] of [
  ['rabbitmq', hasRabbitmq(), startRabbitmq],
  ['nats', hasNats(), startNats],
] as const) {
  describe.skipIf(!installed)(
    installed ? name : `${name} (skipped: not installed, Debian package ${name}-server)`,
    () => {
      let remote: RemoteBroker;
      beforeAll(async () => {
        remote = await start();
      });
      afterAll(() => remote?.stop());

      test('a default bridge connects, says that it fell back, and copies both ways without echoes', async () => {
        const gateway = await edge(remote.port, `${UP}, subscription = [ { remote_topic = "up/#", qos = 1 } ]`);
        await gateway.connected();
        expect([gateway.logged('MQB-FALLBACK').length, await gateway.failedSteps()]).toEqual([1, []]);
        const [far, near] = [await client(remote.port, 'up/a/#'), await client(gateway.port, 'up/a/#')];
        for (const text of numbers(50)) await near.publishAsync('up/a/1', text, { qos: 1 });
        await expect.poll(() => far.got.length).toBe(50);
        await far.publishAsync('up/a/1', 'last', { qos: 1 });
        await expect.poll(() => near.got.at(-1)).toBe('last');
        expect(near.got).toEqual([...numbers(50), 'last']);
        expect(gateway.status().remote?.fetching[0].dropped).toEqual({ loop: 50 });
      });

      test('the preset connects at the first attempt and passes every QoS', async () => {
        const gateway = await edge(remote.port, `preset = ${name}, ${UP}`);
        await gateway.connected();
        const [far, near] = [await client(remote.port, 'up/b'), await client(gateway.port)];
        for (const qos of [0, 1, 2] as const) await near.publishAsync('up/b', `${qos}`, { qos });
        await expect.poll(() => far.got.toSorted()).toEqual(numbers(3));
        expect(gateway.logged('MQB-STATE')).toMatchObject([{ state: 'connected' }]);
      });

      test('MQTT 5 is named as the reason for not connecting', async () => {
        const gateway = await edge(remote.port, 'proto_ver = 5');
        await expect.poll(() => gateway.status().lastError).toContain('set proto_ver = 4');
        expect(await gateway.failedSteps()).toEqual([expect.stringMatching(/does not speak/)]);
      });

      if (name !== 'nats') return;
      test('a message of QoS 2, on which it closes, becomes a dead letter', async () => {
        const gateway = await edge(remote.port, `backoff_max = 200ms, ${UP}`);
        await gateway.connected();
        const [far, near] = [await client(remote.port, 'up/c'), await client(gateway.port)];
        for (const text of numbers(6)) await near.publishAsync('up/c', text, { qos: text === '2' ? 2 : 1 });
        await expect.poll(() => [...new Set(far.got)]).toEqual(['0', '1', '3', '4', '5']);
        await expect.poll(() => gateway.logged('QUE-DEAD-LETTER')).toMatchObject([{ queue: 'mqtt:up', topic: 'up/c' }]);
      });
    },
  );
}

const missing = programPath('mosquitto') === null;

describe.skipIf(missing)(missing ? 'mosquitto (skipped: not installed)' : 'mosquitto', () => {
  test.each([1, 5, 6])('with max_inflight_messages %i gets a backlog of mixed QoS on one connection', async (most) => {
    const remote = await Mosquitto.start(['allow_anonymous true', `max_inflight_messages ${most}`]);
    const link = new FlappyLink(remote.port);
    onTestFinished(() => remote.stop());
    onTestFinished(() => link.stop());
    link.hold(true);
    const gateway = await edge(await link.start(), `clean_start = false, cancel_timeout = 90s, ${UP}`);
    const [far, near] = [await client(remote.port, 'up/#'), await client(gateway.port)];
    await Promise.all(numbers(240).map((text, i) => near.publishAsync('up/a', text, { qos: i % 3 === 0 ? 1 : 2 })));
    link.hold(false);
    await expect.poll(() => far.got.length).toBe(240);
    expect([new Set(far.got), link.made]).toEqual([new Set(numbers(240)), 1]);
  });
});

describe('stand-ins for the clouds', () => {
  async function cloud(service: Service): Promise<[CloudStandIn, number]> {
    const made = new CloudStandIn(service);
    onTestFinished(() => made.stop());
    return [made, await made.start()];
  }

  test('aws-iot sends a backlog whole, and makes dead letters of what would end the connection', async () => {
    // A busy machine can bunch more messages than the preset allows for; they are sent again.
    const [aws, port] = await cloud(AWS_IOT);
    const gateway = await edge(port, `preset = aws-iot, ack_timeout = 2s, resend_interval = 1s, ${UP}`);
    const near = await client(gateway.port);
    await near.publishAsync('up/large', 'x'.repeat(131_073), { qos: 1 });
    await near.publishAsync('up/1/2/3/4/5/6/7/8', 'deep', { qos: 1 });
    await Promise.all(numbers(200).map((text) => near.publishAsync('up/a', text, { qos: 2 })));
    await expect.poll(() => new Set(aws.taken.map(({ payload }) => payload))).toEqual(new Set(numbers(200)));
    expect([aws.closes, gateway.status().rules[0].dropped]).toEqual([0, { 'too-large': 1, 'invalid-topic': 1 }]);
  });

  test('azure-iot-hub makes its token and sends any topic as telemetry; a wrong key is refused', async () => {
    const key = Buffer.from('a key of thirty-two characters..').toString('base64');
    const [hub, port] = await cloud(iotHub('127.0.0.1', key));
    const gateway = await edge(port, `preset = azure-iot-hub, sas.key = "${key}", ${UP}`);
    await (await client(gateway.port)).publishAsync('up/a b', 'x', { qos: 2 });
    await expect
      .poll(() => hub.taken)
      .toEqual([{ topic: 'devices/edge/messages/events/topic=up%2Fa%20b', payload: 'x' }]);
    expect(await gateway.failedSteps()).toEqual([]);
    const wrong = await edge(port, `preset = azure-iot-hub, sas.key = "${'A'.repeat(44)}"`);
    await expect.poll(() => wrong.status().lastError).toContain('not authorised');
  });

  test('azure-event-grid acknowledges a message that is refused here without a failure code', async () => {
    const [grid, port] = await cloud(EVENT_GRID);
    const rule = 'subscription = [ { remote_topic = "down/#", local_topic = "in/{json:id}", qos = 2 } ]';
    await (await edge(port, `preset = azure-event-grid, ${rule}`)).connected();
    grid.send('down/a', 'no JSON', 1);
    await expect.poll(() => grid.acknowledged).toEqual([0]);
  });
});

describe('a central gateway', () => {
  test('that is slow gets 40 messages of 1 MB through a queue of 16 MB', async () => {
    const large = 'mqtt.max_packet_size = 2MB\n';
    const central = await gatewayWith(large);
    const gateway = await edge(central.port, `max_byte_rate = 16MB, queue.max_size = 16MB, ${UP}`, large);
    await gateway.connected();
    const [far, near] = [await client(central.port), await client(gateway.port)];
    await far.subscribeAsync('up/#', { qos: 1 });
    await Promise.all(numbers(40).map((text) => near.publishAsync('up/a', text.padEnd(1_000_000), { qos: 1 })));
    await expect.poll(() => far.got.length).toBe(40);
    expect(far.got.map((text) => text.trim())).toEqual(numbers(40));
  });

  test("gets all that NanoMQ's cache has kept beyond max_send_queue_len, less what has expired", async () => {
    const folder = tempFolder();
    const cache = `bridges.mqtt.cache { disk_cache_size = 102400, mounted_file_path = "${folder}" }`;
    const nobody = await freePort();
    const away = await testGateway(`${HEAD}${cache}
      bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${nobody}", max_send_queue_len = 32, ${UP} }`);
    const near = await client(away.port, '', { protocolVersion: 5 });
    await near.publishAsync('up/a', 'command', { qos: 1, properties: { messageExpiryInterval: 1 } });
    await Promise.all(numbers(300).map((text) => near.publishAsync('up/a', text, { qos: 1 })));
    await expect.poll(() => away.gateway.bridges.list()[0].rules[0].dropped).toEqual({ expired: 1 });
    await away.stop();
    const central = await gatewayWith('');
    const far = await client(central.port, 'up/#');
    await edge(central.port, `max_send_queue_len = 32, ${UP}`, cache);
    await expect.poll(() => far.got).toEqual(numbers(300));
  });

  test('and local clients see the state of the bridge, which is 0 from the start', async () => {
    const central = await gatewayWith('');
    const link = new FlappyLink(central.port);
    onTestFinished(() => link.stop());
    link.hold(true);
    const gateway = await edge(await link.start(), 'notifications { topic = state }, cancel_timeout = 90s');
    const state = await client(gateway.port, 'state');
    const status = await client(gateway.port, '$SYS/brokers/client_status/edge');
    const far = await client(central.port);
    await far.subscribeAsync('state', { qos: 2 });
    const levels: number[] = [];
    far.on('message', (_topic, _payload, { qos }) => levels.push(qos));
    link.hold(false);
    await expect.poll(() => [state.got, far.got, levels]).toEqual([['0', '1'], ['1'], [1]]);
    await expect.poll(() => status.got.map((text) => JSON.parse(text).status)).toEqual(['offline', 'online']);
  });
});
