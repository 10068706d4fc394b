// What a bridge to a real mosquitto makes up for after an outage or a restart, and what it leaves at the remote.
import mqtt, { type MqttClient } from 'mqtt';
import { describe, expect, onTestFinished, test } from 'vitest';
import { converted } from '../harness/converting.ts';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { Mosquitto, programPath } from '../harness/mosquitto.ts';
import { freePort } from '../harness/port.ts';
import { Line } from './move-in-bridge/line.ts';

const HEAD = 'listeners.tcp { bind = "127.0.0.1:0" }\n';
const RETAINED = { retain: true, qos: 1 } as const;

async function client(port: number): Promise<MqttClient & { got: string[] }> {
  const made = await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { reconnectPeriod: 0 });
  onTestFinished(async () => void (await made.endAsync(true)));
  const got: string[] = [];
  made.on('error', () => {}).on('message', (topic, payload) => got.push(`${topic} ${payload}`));
  await made.subscribeAsync('#', { qos: 1 });
  return Object.assign(made, { got });
}

async function remoteBehind(line: Line): Promise<MqttClient & { got: string[] }> {
  const remote = await Mosquitto.start(['allow_anonymous true', 'set_tcp_nodelay true']);
  onTestFinished(() => remote.stop());
  line.remotePort = remote.port;
  return client(remote.port);
}

/** A remote with a client, and a line to it that is still cut. */
async function farSide() {
  const line = new Line(await freePort(), { busy: () => {}, connect: () => {} });
  onTestFinished(() => line.cut());
  const reconnect = async (): Promise<void> => {
    await line.reconnect();
    await line.ping();
  };
  return { line, reconnect, far: await remoteBehind(line) };
}

async function started(conf: string): Promise<TestGateway> {
  const gateway = await testGateway(conf);
  onTestFinished(() => gateway.stop());
  return gateway;
}

function native(line: Line, keys: string): string {
  return `${HEAD}bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${line.port}", backoff_max = 100ms, clientid = edge\n${keys} }`;
}

async function movedIn(lines: string, first = '') {
  const side = await farSide();
  const bridge = `connection up\naddress 127.0.0.1:${side.line.port}\nrestart_timeout 1\n${lines}\n`;
  const { out } = converted(`${first}\nlistener ${await freePort()} 127.0.0.1\nallow_anonymous true\n${bridge}`);
  const near = await client((await started(out)).port);
  await side.reconnect();
  return { ...side, near };
}

describe.skipIf(programPath('mosquitto') === null)('beside a remote mosquitto (needs mosquitto)', () => {
  describe('a converted bridge', () => {
    test.each([0, 1])('at QoS %i catches up with the retained messages of an outage', async (qos) => {
      const { line, reconnect, far, near } = await movedIn(`topic state/# in ${qos}`);
      await far.publishAsync('state/plug', 'Online', { retain: true });
      await expect.poll(() => near.got).toEqual(['state/plug Online']);
      await line.cut();
      await far.publishAsync('state/plug', 'Offline', { retain: true });
      await far.publishAsync('state/new', 'Online', { retain: true });
      await expect.poll(() => far.got).toHaveLength(3);
      await reconnect();
      await expect.poll(() => near.got.slice(1).sort()).toEqual(['state/new Online', 'state/plug Offline']);
    });

    test.each([
      ['queues QoS 0 with queue_qos0_messages', 'topic up/# out 0', 10],
      ['queues nothing with cleansession true', 'topic up/# out 1\ncleansession true', 0],
      ['queues with local_cleansession false', 'topic up/# out 1\ncleansession true\nlocal_cleansession false', 10],
    ])('%s', async (_, lines, count) => {
      const { line, reconnect, far, near } = await movedIn(lines, 'queue_qos0_messages true');
      await line.cut();
      const texts = Array.from({ length: 10 }, (_, i) => `${i}`);
      for (const text of texts) await near.publishAsync('up/a', text, { qos: 1 });
      await reconnect();
      await near.publishAsync('up/a', 'last', { qos: 1 });
      await expect.poll(() => far.got).toEqual([...texts.slice(0, count), 'last'].map((text) => `up/a ${text}`));
    });

    test('sends a message that several lines match once, by the first line with a prefix', async () => {
      const { far, near } = await movedIn('topic # out 1\ntopic a/# out 1 "" x/\ntopic a/b out 1 "" y/');
      for (const topic of ['a/b', 'c']) await near.publishAsync(topic, 'm', { qos: 1 });
      await expect.poll(() => far.got).toEqual(['x/a/b m', 'c m']);
    });

    test('does not fetch the retained 0 of its own will', async () => {
      const { line, reconnect, far, near } = await movedIn('topic # in 1\nnotification_topic up');
      await line.cut();
      await reconnect();
      await far.publishAsync('last', 'm', { qos: 1 });
      await expect.poll(() => near.got.slice(-2)).toEqual(['up 1', 'last m']);
    });

    test('tells its state where nothing may be retained', async () => {
      const { near } = await movedIn('topic a out\nnotification_topic up', 'retain_available false');
      await expect.poll(() => near.got).toEqual(['up 1']);
    });

    test('returns retained messages only to a remote that has lost them', async () => {
      const { line, reconnect, far, near } = await movedIn('topic state/# both 1');
      await far.publishAsync('state/a', 'old', RETAINED);
      await expect.poll(() => near.got).toHaveLength(1);
      await line.cut();
      await far.publishAsync('state/a', 'new', RETAINED);
      await reconnect();
      await expect.poll(() => near.got).toHaveLength(3);
      await near.publishAsync('state/b', 'last', { qos: 1 });
      await expect.poll(() => far.got).toEqual(['state/a old', 'state/a new', 'state/b last']);
      await line.cut();
      const next = await remoteBehind(line);
      await reconnect();
      await expect.poll(() => next.got).toContain('state/a new');
    });
  });

  test('a subscription at QoS 0 catches up in a kept session', async () => {
    const { line, reconnect, far } = await farSide();
    const near = await client(
      (await started(native(line, 'clean_start = false, subscription = [{ remote_topic = a }]'))).port,
    );
    await reconnect();
    await line.cut();
    await far.publishAsync('a', 'new', RETAINED);
    await reconnect();
    await expect.poll(() => near.got).toEqual(['a new']);
  });

  test.each([4, 5])(
    'a filter that is narrowed over a restart leaves the kept session (version %i)',
    async (version) => {
      const { line, reconnect, far } = await farSide();
      const store = `persistence.path = "${tempFolder()}/tidegate.db"\n`;
      const session = `proto_ver = ${version}, clean_start = false, conn_properties.session_expiry_interval = 600`;
      const conf = (filter: string): string =>
        store + native(line, `${session}, subscription = [{ remote_topic = "${filter}", qos = 1 }]`);
      const before = await testGateway(conf('site/#'), 30_000);
      await reconnect();
      line.refuse();
      await before.stop();
      await line.cut();
      await far.publishAsync('site/1/a', 'queued', { qos: 1 });
      const after = await started(conf('site/1/#'));
      const near = await client(after.port);
      await reconnect();
      for (const topic of ['site/1/a', 'site/2/a', 'site/1/b']) await far.publishAsync(topic, 'live', { qos: 1 });
      await expect.poll(() => near.got).toEqual(['site/1/a queued', 'site/1/a live', 'site/1/b live']);
      expect(after.gateway.bridges.list()[0].unmatched).toBe(0);
    },
  );

  test.each(['aws-iot', 'azure-iot-hub', 'azure-event-grid', 'rabbitmq', 'rabbitmq, proto_ver = 5', 'nats'])(
    'the preset %s gets the commands that were sent while it was away',
    async (preset) => {
      const { line, reconnect, far } = await farSide();
      const conf = native(line, `preset = ${preset}, subscription = [{ remote_topic = "set/#", qos = 1 }]`);
      const near = await client((await started(conf)).port);
      await reconnect();
      await line.cut();
      await far.publishAsync('set/valve', 'close', { qos: 1 });
      await reconnect();
      await expect.poll(() => near.got).toEqual(['set/valve close']);
    },
  );
});
