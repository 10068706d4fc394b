// `tidegate ctl recording` against a gateway that records: tables, a file, a replay.
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { Command } from 'commander';
import mqtt, { type MqttClient } from 'mqtt';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Publication } from '../../../../src/core/mqtt/message.ts';
import { registerCtl } from '../../../../src/tools/cli/ctl/ctl.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { type TestGateway, testGateway } from '../../../harness/gateway.ts';
import { fakeIo } from '../../../harness/io.ts';
import { freePort } from '../../../harness/port.ts';
import { Random } from '../../../harness/random.ts';
import { untilCount } from '../../../harness/wait.ts';

const folder = tempFolder();
let gateway: TestGateway;
let client: MqttClient;

beforeAll(async () => {
  gateway = await testGateway(`listeners.tcp { bind = "127.0.0.1:0" }
record { path = "${folder}/archive.db", topics = ["plant/#"] }
http_server { port = 0 }`);
  client = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { reconnectPeriod: 0 });
  for (const [i, payload] of ['one', 'two', 'three'].entries())
    await client.publishAsync(`plant/${i % 2}`, payload, { qos: 1 });
  for (let messages = 0; messages < 3; ) {
    const shown: unknown = JSON.parse(await ctl('recording', 'status', '--json'));
    messages = (shown as { messages: number }).messages;
  }
});
afterAll(async () => {
  await client?.endAsync(true);
  await gateway?.stop();
});

function ctl(...words: string[]): Promise<string> {
  return ctlOf(gateway, words);
}

async function ctlOf({ messages }: TestGateway, words: readonly string[]): Promise<string> {
  const url = `http://${String(messages.find(({ id }) => id === 'GW-READY')?.fields?.http)}`;
  const io = fakeIo();
  const program = new Command('tidegate').exitOverride().enablePositionalOptions();
  program.configureOutput({ writeErr: () => {}, writeOut: () => {} });
  await registerCtl(program, { io, exit: () => {} }, { TIDEGATE_URL: url }, false);
  await program.parseAsync(['ctl', ...words], { from: 'user' });
  return io.stderr.text() + io.stdout.text();
}

test('messages are shown as a table, newest first by default, up to the limit', async () => {
  const lines = (await ctl('recording', 'messages', 'plant/#', '--from', '-1h', '--limit', '2')).trimEnd().split('\n');
  expect(lines[0]).toMatch(/^TIME +TOPIC +QOS +BYTES +FROM +PAYLOAD$/);
  expect(lines.slice(1).map((line) => line.split(/ {2,}/).at(-1))).toEqual(['three', 'two']);
  const oldest: unknown = JSON.parse(await ctl('recording', 'messages', 'plant/0', '--oldest', '--json'));
  expect((oldest as { payload: string }[]).map(({ payload }) => payload)).toEqual(['one', 'three']);
});

test('status, topics and files are those of the gateway', async () => {
  expect(await ctl('recording', 'status')).toMatch(/^topics +plant\/#\nmessages +3\n/);
  expect(await ctl('recording', 'topics', '--search', '1')).toMatch(/^TOPIC +NEWEST\nplant\/1 +\d{4}-/);
  const lines = (await ctl('recording', 'export', 'plant/+')).trimEnd().split('\n');
  expect(lines.map((line) => (JSON.parse(line) as { payload: string }).payload)).toEqual(['one', 'two', 'three']);
  expect(await ctl('recording', 'export', 'plant/1', '--format', 'csv')).toContain(',two,');
  await expect(ctl('recording', 'export', 'plant/#/x')).rejects.toThrow('is not a topic filter');
});

test('a replay publishes the recorded messages below its prefix and is listed', async () => {
  await client.subscribeAsync('again/#', { qos: 1 });
  const came: string[] = [];
  const all = new Promise<void>((resolve) => {
    client.on('message', (topic, payload) => {
      if (came.push(`${topic} ${payload}`) === 3) resolve();
    });
  });
  const started = await ctl('recording', 'replay', 'plant/#', '--from', '-1h', '--prefix', 'again/', '--speed', '0');
  expect(started).toBe('replay 1 publishes below again/\n');
  await all;
  expect(came).toEqual(['again/plant/0 one', 'again/plant/1 two', 'again/plant/0 three']);
  for (let text = ''; !/^ *1 +finished +plant\/# +again\/ +0 +3 +0/m.test(text); )
    text = await ctl('recording', 'replays');
  await expect(ctl('recording', 'stop', '99')).rejects.toThrow('no such replay');
});

/** What is published on a gateway from now on. */
function heardOn({ gateway: { broker } }: TestGateway): object[] {
  const heard: object[] = [];
  const local = broker.attach({ clientId: 'ear', username: null, kind: 'api', bridge: null, trusted: true });
  const receive = (publication: Publication): void => {
    const { topic, qos, retain, properties, arrived } = publication;
    const payload = Buffer.from(publication.payload()).toString('hex');
    heard.push({ topic, payload, qos, retain, properties, time: arrived?.sinceMs });
  };
  local.subscribe({ topicFilter: '#', qos: 2, retainHandling: 2, receiver: { receive } });
  onTestFinished(() => local.close());
  return heard;
}

test('replays onto the recorded topics repeat exactly, also from an export on another gateway', async () => {
  const local = gateway.gateway.broker.attach({
    clientId: 'c',
    username: null,
    kind: 'api',
    bridge: null,
    trusted: true,
  });
  const random = new Random(1);
  const sent = Array.from({ length: 450 }, (_, n) => {
    const payload = random.pick([random.bytes(random.below(2000)), Buffer.from(`\ufeff${n}`), Buffer.alloc(0)]);
    const userProperties: [string, string][] = [
      ['n', String(n)],
      ['n', '\u6c34'],
    ];
    const properties = random.pick([null, { userProperties, correlationData: random.bytes(3), responseTopic: 're' }]);
    const [topic, qos, retain] = [`plant/any/${n % 7}`, random.pick([0, 1, 2] as const), n % 2 === 0];
    local.publish(topic, payload, 0, payload.length, qos, retain, properties);
    return { topic, payload: payload.toString('hex'), qos, retain, properties };
  });
  local.close();
  const text = await ctl('recording', 'export', 'plant/any/#');
  const recorded = text
    .trimEnd()
    .split('\n')
    .map((line, n) => ({ ...sent[n], time: JSON.parse(line).time }));
  expect(recorded).toHaveLength(sent.length);
  const laptop = await testGateway(
    'listeners.tcp.bind = "127.0.0.1:0", persistence.enable = false, http_server.port = 0',
  );
  onTestFinished(() => laptop.stop());
  const [here, there] = [heardOn(gateway), heardOn(laptop)];
  const replay = ['recording', 'replay', '--prefix', '', '--speed', '0', '--retain'];
  const file = path.join(folder, 'day.jsonl');
  for (const saved of [Buffer.from(text), Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le')]) {
    await ctl(...replay, 'plant/any/#');
    await expect.poll(() => ctl('recording', 'replays')).not.toContain('running');
    writeFileSync(file, saved);
    expect(await ctlOf(laptop, [...replay, '--file', file])).toBe('450 published\n');
    expect([here.splice(0), there.splice(0)]).toEqual([recorded, recorded]);
  }
  await ctl(...replay, '--file', file);
  expect(await ctl('recording', 'export', 'plant/any/#')).toBe(text);
});

test('a replay that matches nothing says so', async () => {
  await expect(ctl('recording', 'replay', 'plnat/#')).rejects.toThrow(/no message recorded from .* matches plnat\/#/);
  await expect.poll(() => ctl('recording', 'replays')).toContain('no recorded message matches');
  const file = path.join(folder, 'one.jsonl');
  writeFileSync(file, '{"topic":"plant/a","payload":"1"}\n');
  await expect(ctl('recording', 'replay', '--file', file, 'plnat/#')).rejects.toThrow('matches plnat/#');
  await expect(ctl('recording', 'replay')).rejects.toThrow('a topic filter or --file is required');
});

test('a file that a user has written is replayed, and its mistakes are named with their lines', async () => {
  const file = path.join(folder, 'own.jsonl');
  const replay = (text: string | Buffer): Promise<string> => {
    writeFileSync(file, text);
    return ctl('recording', 'replay', '--file', file);
  };
  const heard = heardOn(gateway);
  expect(await replay('\ufeff{"topic":"a","payload":1,"retain":true}\n\n{"topic":"b","payload":"2","qso":1}')).toBe(
    `${file}:3: the member "qso" is ignored\n2 published below replay/\n`,
  );
  expect(heard).toMatchObject([
    { topic: 'replay/a', payload: '31', retain: false },
    { topic: 'replay/b', qos: 0 },
  ]);
  await expect(replay('time,at,topic\n')).rejects.toThrow(':1: not a JSON object');
  await expect(replay('\n{"topic":"a"}')).rejects.toThrow(':2: payload or payload_base64 is required');
  await expect(replay('{"topic":"a/#","payload":""}')).rejects.toThrow(':1: topic must be');
  await expect(replay(Buffer.from('{"topic":"\xfc","payload":""}', 'latin1'))).rejects.toThrow('not UTF-8');
  await expect(replay('')).rejects.toThrow('has no messages');
  await expect(ctl('recording', 'replay', '--file', `${file}.absent`)).rejects.toThrow('own.jsonl.absent: ');
});

test('a payload above http_server.max_body is replayed', async () => {
  const file = path.join(folder, 'picture.jsonl');
  const black = Buffer.alloc(1_500_000);
  writeFileSync(file, JSON.stringify({ topic: 'cam', payload_base64: black.toString('base64') }));
  const heard = heardOn(gateway);
  await ctl('recording', 'replay', '--file', file);
  expect(heard).toMatchObject([{ payload: black.toString('hex') }]);
});

test('a number that is played over REST keeps its text', async () => {
  const heard = heardOn(gateway);
  const host = gateway.messages.find(({ id }) => id === 'GW-READY')?.fields?.http;
  const body =
    '{"messages": [{"message": {"topic": "a", "payload": "1"}}, {"message": {"topic": "a", "payload": 1.0}}]}';
  await fetch(`http://${host}/api/v4/recording/play`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body,
  });
  expect(heard).toMatchObject([{ payload: '31' }, { payload: '312e30' }]);
});

test('the recipe for the seconds around an alarm uploads every picture, also over a line that is down', async () => {
  const page = readFileSync(new URL('../../../../docs/features/recording.md', import.meta.url), 'utf8');
  const [, conf, command] = /## The seconds around.*?```hocon\n(.*?)```.*?tidegate ctl ([^\n]*)/s.exec(page) ?? [];
  const port = await freePort();
  const here = conf.replace('hub.example.com:1883', `127.0.0.1:${port}`).replace('"data/', `"${folder}/`);
  const box = await testGateway(`listeners.tcp.bind = "127.0.0.1:0", http_server.port = 0\n${here}`);
  onTestFinished(() => box.stop());
  const camera = box.gateway.broker.attach({ clientId: 'c', username: null, kind: 'api', bridge: null, trusted: true });
  for (let n = 0; n < 100; n++) camera.publish('camera/1', Buffer.alloc(120_000, n), 0, 120_000, 0, false);
  await ctlOf(box, command.replaceAll("'", '').split(' '));
  await expect.poll(() => ctlOf(box, ['recording', 'replays'])).toContain('finished');
  const hub = await testGateway(`listeners.tcp.bind = "127.0.0.1:${port}", persistence.enable = false`);
  onTestFinished(() => hub.stop());
  await untilCount(() => hub.gateway.metrics.value('tidegate_publish_received_total'), 100);
});

test('a replay names the rules that it reaches and that will not act as they did on the site', async () => {
  const laptop = await testGateway(`listeners.tcp.bind = "127.0.0.1:0", http_server.port = 0
    rules.samples { from = ["meter/+"], every = 1s, hold = 0, to = "now/site" }
    rules.minute { from = ["meter/+"], window = ["00:00", "12:00"], to = "half/{1}" }
    rules.open { from = ["door/+"], where = "payload != 'closed'", for = 5m, to = "alarm/{1}" }
    rules.plain { from = ["replay/meter/+"], throttle = 0s, to = "copy/{1}/power" }
    rules.slow { from = ["copy/+/+"], throttle = 1s, to = "slow/{1}" }
    rules.silent { from = ["slow/#"], silent_for = 1m, to = "silent/{1}" }
    rules.off { enable = false, from = ["meter/+"], window = 1m, to = "off/{1}" }`);
  onTestFinished(() => laptop.stop());
  const file = path.join(tempFolder({ 'day.jsonl': '{"topic":"meter/a","payload":"1"}\n' }), 'day.jsonl');
  const named = async (...words: string[]): Promise<string[]> =>
    (await ctlOf(laptop, ['recording', 'replay', '--file', file, ...words])).match(/(?<=^warning: rules\.)\w+/gm) ?? [];
  expect(await named('--prefix', '', '--speed', '50')).toEqual(['samples', 'minute', 'open', 'slow', 'silent']);
  expect(await named('--prefix', '')).toEqual(['minute']);
  expect(await named('--speed', '0')).toEqual(['slow', 'silent']);
  expect(await named('--prefix', 'other/', '--speed', '0')).toEqual([]);
});
