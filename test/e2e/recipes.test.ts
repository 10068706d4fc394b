// The recipes of docs/features/ekuiper-neuron.md and etc/examples, verbatim except for their addresses: eKuiper's and
// Neuron's side is played by libnng.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import mqtt, { type MqttClient } from 'mqtt';
import { afterAll, afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { createGateway } from '../../src/tools/library/library.ts';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { NngPeers } from '../harness/nng-peer.ts';

const page = ['ekuiper-neuron', 'requests']
  .map((name) => readFileSync(new URL(`../../docs/features/${name}.md`, import.meta.url), 'utf8'))
  .join('\n');
const block = (language: string, nth = 0): string =>
  [...page.matchAll(new RegExp(`\`\`\`${language}\\n([\\s\\S]*?)\`\`\``, 'g'))].map((found) => found[1])[nth] ?? '';
const example = (name: string): string =>
  readFileSync(new URL(`../../etc/examples/${name}.conf`, import.meta.url), 'utf8');
const folder = tempFolder();
const url = `ipc://${folder}/w.ipc`;
const peers = new NngPeers();
let gateway: TestGateway | null = null;
let client: MqttClient | null = null;
const children: ChildProcess[] = [];

afterEach(async () => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
  await peers.clear();
  await client?.endAsync(true);
  await gateway?.stop();
  client = null;
  gateway = null;
});
afterAll(async () => {
  await peers.remove();
});

interface Watcher {
  readonly client: MqttClient;
  /** Resolves with the messages so far, once there are `count` of them. */
  next(count: number): Promise<string[]>;
}

/** Starts an example with a local socket and a free port; records the messages on `filter`. */
async function start(conf: string, filter: string): Promise<Watcher> {
  const here = conf.replace(/pair_url = ".*?"/, `pair_url = "${url}"`).replace('127.0.0.1:1883', '127.0.0.1:0');
  gateway = await testGateway(`${here}\npersistence { enable = false }\n`);
  return watch(`127.0.0.1:${gateway.port}`, filter);
}

async function watch(address: string, filter: string): Promise<Watcher> {
  const connected = await mqtt.connectAsync(`mqtt://${address}`);
  client = connected;
  const seen: string[] = [];
  let look = (): void => {};
  connected.on('message', (topic, payload) => {
    seen.push(`${topic} ${payload}`);
    look();
  });
  await connected.subscribeAsync(filter, { qos: 1 });
  const next = (count: number): Promise<string[]> =>
    new Promise((resolve) => {
      look = () => seen.length >= count && resolve(seen);
      look();
    });
  return { client: connected, next };
}
/** The bridge settings that recipe and example share. */
const bridgeOf = (text: string): string => /bridges\.nng\.pair[\s\S]*?\n\}/.exec(text)?.[0] ?? '';

describe.skipIf(peers.missing !== null)(`recipes${peers.missing === null ? '' : ` (${peers.missing})`}`, () => {
  test('eKuiper receives and sends JSON', async () => {
    expect(bridgeOf(example('ekuiper'))).toBe(bridgeOf(block('hocon', 0)));
    const { client: mqttClient, next } = await start(example('ekuiper'), 'ekuiper/#');
    const ekuiper = peers.start('pair0', 'dial', url, '--json');
    await ekuiper.line('up');
    await mqttClient.publishAsync('sensor/k1', '{"t":1}', { qos: 1 });
    await ekuiper.line('ok {"t":1}');
    ekuiper.send('[{"avg":2}]');
    expect(await next(1)).toEqual(['ekuiper/result [{"avg":2}]']);
  });
  test('Neuron sends data by node and group, and gets write commands', async () => {
    expect(bridgeOf(example('neuron'))).toBe(bridgeOf(block('hocon', 1)));
    const neuron = peers.start('pair0', 'listen', url, '--json', '--trace');
    await neuron.line('ready');
    const { client: mqttClient, next } = await start(example('neuron'), 'neuron/+/+');
    await neuron.line('up');
    const data = '{"node_name":"plc1","group_name":"g/1","timestamp":1,"values":{"t":1},"errors":{},"metas":{}}';
    neuron.send(data);
    expect(await next(1)).toEqual([`neuron/plc1/g_1 ${data}`]);
    const command = '{"node_name":"plc1","group_name":"g","tag_name":"setpoint","value":21}';
    await mqttClient.publishAsync('write/neuron', command, { qos: 1 });
    await neuron.line(`ok ${command}`);
  });

  test('the example in TOML carries messages from MQTT to NNG and back', async () => {
    const [outUrl, inUrl] = [`ipc://${folder}/out.ipc`, `ipc://${folder}/in.ipc`];
    const file = path.join(folder, 'mqtt-nng.toml');
    const toml = readFileSync(new URL('../../etc/examples/mqtt-nng.toml', import.meta.url), 'utf8')
      .replace('127.0.0.1:1883', '127.0.0.1:0')
      .replaceAll('tcp://127.0.0.1:9900', outUrl)
      .replaceAll('tcp://127.0.0.1:9901', inUrl);
    writeFileSync(file, toml);
    const embedded = createGateway({ file });
    onTestFinished(() => embedded.stop());
    await embedded.start();
    const { client: mqttClient, next } = await watch(embedded.addresses[0].address, 'analytics/#');
    const subscriber = peers.start('sub0', 'dial', outUrl);
    const publisher = peers.start('pub0', 'dial', inUrl);
    await Promise.all([subscriber.line('up'), publisher.line('up')]);
    await expect.poll(() => embedded.bridges().map(({ state }) => state)).toEqual(['connected', 'connected']);

    await mqttClient.publishAsync('sensor/kitchen/temperature', '21.5');
    await subscriber.line('ok temp/kitchen:21.5');
    await mqttClient.publishAsync('alarm/door', 'open', { qos: 1 });
    await subscriber.line('ok alarm/door:open');
    publisher.send('other:1', 'result/average:21.4');
    expect(await next(1)).toEqual(['analytics/result/average 21.4']);
  });

  test('a rule in front of a pair passes only high temperatures to the process', async () => {
    const { client: mqttClient, next } = await start(example('worker'), 'result/#');
    const worker = peers.start('pair0', 'dial', url, '--json');
    await worker.line('up');
    await mqttClient.publishAsync('sensor/k1/data', '{"temp":10}', { qos: 1 });
    await mqttClient.publishAsync('sensor/k1/data', '{"temp":25}', { qos: 1 });
    await worker.line('ok {"device":"k1","temp":25}');
    expect(worker.messages).toHaveLength(1);
    worker.send('{"device":"k1","fahrenheit":77}');
    expect(await next(1)).toEqual(['result/k1 {"device":"k1","fahrenheit":77}']);
  });
});

const LIBRARY_WORKER = `import { createGateway } from 'tidegate';
const socket = createGateway({ tree: { listeners: { tcp: { enable: false } } } }).socket('pair0');
socket.onMessage((bytes, start, end) => {
  const message = JSON.parse(Buffer.from(bytes.subarray(start, end)).toString());
  const answer = Buffer.from(JSON.stringify({ ...message, fahrenheit: message.temp * 1.8 + 32 }));
  socket.send(new Uint8Array(0), answer, 0, answer.length);
});
socket.dial(process.env.WORKER_URL);`;

describe('a socket of this library without a broker', () => {
  test('waits for a gateway that is down, and redials after a restart', async () => {
    const file = path.join(folder, 'worker.mjs');
    const library = new URL('../../dist/index.js', import.meta.url);
    // The last line reports the first failed dial; its timer does not keep the process alive.
    const report = `setInterval(() => socket.endpoints()[0].state === 'retrying' && console.log('down'), 10).unref();`;
    writeFileSync(file, `${LIBRARY_WORKER.replace("'tidegate'", `'${library}'`)}\n${report}`);
    const worker = spawn(process.execPath, [file], { env: { WORKER_URL: url }, stdio: ['ignore', 'pipe', 'inherit'] });
    children.push(worker);
    await Promise.race([once(worker.stdout, 'data'), once(worker, 'exit')]);
    for (const device of ['before', 'after']) {
      expect(worker.exitCode).toBeNull();
      const { client: mqttClient, next } = await start(example('worker'), 'result/#');
      await expect.poll(() => gateway?.gateway.bridges.get('pair', 'worker')?.peers.length, { interval: 5 }).toBe(1);
      await mqttClient.publishAsync(`sensor/${device}/data`, '{"temp":25}', { qos: 1 });
      expect(await next(1)).toEqual([`result/${device} {"device":"${device}","temp":25,"fahrenheit":77}`]);
      await mqttClient.endAsync(true);
      await gateway?.stop();
      gateway = null;
    }
  });
});
