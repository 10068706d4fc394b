// The configuration of `tidegate init hub`, unchanged except for its addresses and paths.
import { readFileSync } from 'node:fs';
import { connect, type IClientOptions, type MqttClient } from 'mqtt';
import { describe, expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { DRAFTS } from '../../../src/tools/cli/init/drafts.ts';
import { Site } from '../../gateway/site.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { fakeIo } from '../../harness/io.ts';

const EACH = 20_000;
const SLOWLY = { timeout: 200_000, interval: 200 };

async function given(more = '') {
  const authority = new Authority();
  const hub = new Site();
  onTestFinished(() => hub.remove().then(() => authority.remove()));
  const { cert, key } = authority.issue({ name: 'hub', alt: ['IP:127.0.0.1'] });
  const places = {
    'hub.pem': cert,
    'hub.key': key,
    'ca.pem': authority.ca,
    passwd: '{dir}/passwd',
    'data/hub.db': '{dir}/hub.db',
  };
  await runCli(['passwd', '-c', `${hub.folder}/passwd`, 'backend'], fakeIo('secret\n'));
  let text = DRAFTS.hub.text.replaceAll(/0\.0\.0\.0:\d+/g, '127.0.0.1:0').replace('port = 8081', 'port = 0');
  for (const [name, place] of Object.entries(places)) text = text.replaceAll(`"${name}"`, `"${place}"`);
  await hub.start(text + more);
  const [gateways, office] = hub.gateway.bound.map(({ port }) => port);
  const client = (port: number, options: IClientOptions): MqttClient => {
    const made = connect(`mqtts://127.0.0.1:${port}`, {
      ca: readFileSync(authority.ca),
      reconnectPeriod: 0,
      ...options,
    });
    onTestFinished(() => made.endAsync(true));
    return made;
  };
  const backend = () => client(office, { clientId: 'backend', username: 'backend', password: 'secret', clean: false });
  return { authority, hub, gateways, client, backend };
}

describe.skipIf(!hasOpenssl())('a hub (openssl)', { timeout: 400_000 }, () => {
  test.each([
    ['reads', ''],
    ['is away until the store is full', 'persistence.max_size = 8MB'],
  ])('loses none of three backlogs while its subscriber %s', async (_, more) => {
    const { authority, hub, gateways, backend } = await given(more);
    const received = new Set<string>();
    const read = () => backend().on('message', (topic, payload) => received.add(`${topic} ${payload.readUInt32BE()}`));
    const first = read();
    await first.subscribeAsync('plants/#', { qos: 1 });
    if (more !== '') await first.endAsync();
    const sites = [hub];
    const fill = async (name: string): Promise<() => Promise<unknown>> => {
      const box = new Site();
      sites.push(box);
      onTestFinished(() => box.remove());
      const { cert, key } = authority.issue({ name });
      const conf = (port: number) => `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/box.db"
        bridges.mqtt.up { server = "tls+mqtt-tcp://127.0.0.1:${port}", proto_ver = ${name === 'c' ? 4 : 5}
          ssl { cacertfile = "${authority.ca}", certfile = "${cert}", keyfile = "${key}" }
          forwards = [{ local_topic = "s", remote_topic = "plants/${name}/s", qos = 1 }] }`;
      await box.start(conf(1));
      const device = box.gateway.broker.attach({
        clientId: 'd',
        username: null,
        kind: 'api',
        bridge: null,
        trusted: true,
      });
      for (let i = 0; i < EACH; i++) {
        const payload = Buffer.alloc(200);
        payload.writeUInt32BE(i);
        device.publish('s', payload, 0, payload.length, 1, false);
      }
      return () => box.reload(conf(gateways));
    };
    await Promise.all((await Promise.all([...'abc'].map(fill))).map((drain) => drain()));
    if (more !== '') {
      await expect.poll(() => hub.gateway.faults().length, SLOWLY).toBeGreaterThan(0);
      read();
    }
    const deadLetters = () => sites.flatMap(({ logged }) => logged.filter(({ id }) => id === 'QUE-DEAD-LETTER'));
    await expect.poll(() => [received.size, deadLetters()], SLOWLY).toEqual([3 * EACH, []]);
  });

  test('confines a gateway to its topics and its client id', async () => {
    const { authority, hub, gateways, client } = await given();
    const { cert, key } = authority.issue({ name: 'a' });
    const identity = { cert: readFileSync(cert), key: readFileSync(key), clientId: 'backend', username: 'desk' };
    const box = client(gateways, { ...identity, protocolVersion: 5 });
    for (const topic of ['plants/a/x', 'tidegate/sites/a/report']) await box.publishAsync(topic, '', { qos: 1 });
    for (const topic of ['plants/b/x', 'tidegate/sites/b/request', 'x'])
      await expect(box.publishAsync(topic, '', { qos: 1 })).rejects.toThrow('Not authorized');
    for (const filter of ['#', 'plants/+/x', 'tidegate/sites/b/reply', '$SYS/#', '$share/g/plants/#'])
      await expect(box.subscribeAsync(filter)).rejects.toThrow('Not authorized');
    expect([...hub.gateway.broker.clients()].map(({ clientId }) => clientId)).toEqual(['a']);
  });
});
