// Where a message went, as REST and `ctl` tell it of a whole gateway: refusals, drops, the books and live paths.
import { Command } from 'commander';
import mqtt, { type MqttClient } from 'mqtt';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { DropJson } from '../../src/tools/admin/api/drops.ts';
import type { PathJson } from '../../src/tools/admin/api/follow.ts';
import { registerCtl } from '../../src/tools/cli/ctl/ctl.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { fakeIo } from '../harness/io.ts';
import { HEAD, peerOf } from '../harness/nng-gateway.ts';
import { sendText } from '../harness/sp-sockets.ts';

const CONF = `${HEAD}
http_server { port = 0, username = admin, password = "right-Pw", users.wall { password = "right-Pw", role = viewer } }
mqtt { max_payload_size = 100, retain_available = false, sys_interval = 0 }
auth.no_match = allow
auth.acl.rules = [ { permit = deny, username = "#", action = publish, topics = [ "secret/#" ] } ]
topics.rewrite = [ { from = "old/#", to = "d/{1}" } ]
validation.json { topics = [ "alarm/#" ], content = json }
rules.alarm { from = "d/#", to = "alarm/{1}" }
bridges.nng.pub.out { enable = true, pub_url = "tcp://127.0.0.1:0", forwards = [ { local_topic = "n/#", nng_delimiter = "|" } ] }
bridges.nng.pull.in { enable = true, pull_url = "tcp://127.0.0.1:0", subscription = [ { remote_topic = "up", nng_delimiter = "|" } ] }
`;

let gateway: TestGateway;
let url: string;

beforeAll(async () => {
  gateway = await testGateway(CONF);
  url = `http://${String(gateway.messages.find(({ id }) => id === 'GW-READY')?.fields?.http)}`;
});
afterAll(() => gateway.stop());

function ask(path: string, body?: object, user = 'admin'): Promise<Response> {
  const headers = { authorization: `Basic ${btoa(`${user}:right-Pw`)}`, 'content-type': 'application/json' };
  return fetch(`${url}/api/v4${path}`, { method: body ? 'POST' : 'GET', headers, body: body && JSON.stringify(body) });
}

async function drops(query: string, user = 'admin'): Promise<DropJson[]> {
  return ((await (await ask(`/drops?${query}`, undefined, user)).json()) as { data: DropJson[] }).data;
}

async function client(clientId: string, clean = true): Promise<MqttClient> {
  const made = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { clientId, clean, username: 'u' });
  onTestFinished(() => made.endAsync(true));
  return made;
}

/** The first `limit` paths that the query selects while `act` runs. */
async function follow(query: string, limit: number, act: () => unknown, user = 'admin'): Promise<PathJson[]> {
  const response = await ask(`/follow?${query}&limit=${limit}`, undefined, user);
  await act();
  const text = await response.text();
  expect(text).toContain('event: end\ndata: {"why":"limit"}');
  return [...text.matchAll(/event: path\ndata: (.*)/g)].map(([, data]) => JSON.parse(data));
}

function outline({ source, topic, steps }: PathJson): string[] {
  const lines = steps.map(({ stage, party, result, reason, detail }) => [party || stage, result, reason ?? detail]);
  return [`${source} ${topic}`, ...lines.map((words) => words.join(' ').trim())];
}

function ctl(...words: string[]) {
  const io = fakeIo();
  const program = new Command('tidegate').exitOverride().enablePositionalOptions();
  const env = { TIDEGATE_URL: url, TIDEGATE_USER: 'admin', TIDEGATE_PASSWORD: 'right-Pw' };
  const done = registerCtl(program, { io, exit: () => {} }, env, false)
    .then(() => program.parseAsync(['ctl', ...words], { from: 'user' }))
    .then(() => io.stdout.text());
  return { io, done };
}

test.each([
  [{ topic: 'alarm/1', payload: 'n/a' }, '/payload', 'payload-check', 'validation'],
  [{ topic: 'big', payload: 'x'.repeat(101) }, '/payload', 'payload-too-large', 'mqtt.max_payload_size'],
  [{ topic: 'kept', payload: 'x', retain: true }, '/retain', 'retain-unavailable', 'mqtt.retain_available'],
])('a REST publish that can never succeed is answered with 400 and listed: %j', async (body, pointer, reason, key) => {
  const response = await ask('/mqtt/publish', body);
  expect([response.status, await response.json()]).toMatchObject([
    400,
    { pointer, message: expect.stringContaining(key) },
  ]);
  expect(await drops(`reason=${reason}&limit=1`)).toMatchObject([{ topic: body.topic, receiver: '', key, count: 1 }]);
});

describe('a path', () => {
  test("shows rewriting, rights, each receiver, and what became of a rule's output", async () => {
    const [near, away, sensor] = [await client('near'), await client('away', false), await client('sensor')];
    await near.subscribeAsync('d/#', { qos: 1 });
    await away.subscribeAsync('d/#', { qos: 1 });
    await away.endAsync();
    await expect.poll(() => gateway.gateway.broker.client('away')?.connected).toBe(false);
    const paths = await follow('topic=old/%23', 2, () => sensor.publishAsync('old/1', 'n/a', { qos: 1 }));
    expect(paths.map(outline)).toEqual([
      [
        'client:sensor old/1',
        'rewrite passed d/1',
        'rights passed',
        'rule:alarm taken to alarm/1',
        'client:near sent',
        'client:away queued',
      ],
      ['rule:alarm alarm/1', 'rights passed', 'checks rejected payload-check'],
    ]);
    expect(gateway.messages.some(({ id }) => id === 'MSG-REJECTED')).toBe(true);
    gateway.gateway.broker.kick('away', true);
  });

  test('names a denial with its key, and a topic that nobody has subscribed to', async () => {
    const [sensor, other] = [await client('sensor'), await client('other')];
    const paths = await follow('client=sensor', 2, async () => {
      await other.publishAsync('elsewhere', 'x', { qos: 1 });
      for (const topic of ['secret/1', 'typo/1']) sensor.publish(topic, 'x');
    });
    expect(paths.map(outline)).toEqual([
      ['client:sensor secret/1', 'rights rejected denied'],
      ['client:sensor typo/1', 'rights passed', 'receiver nobody'],
    ]);
    expect(paths[0].steps[0].key).toBe('auth.acl');
  });

  test('through an NNG bridge shows the missing peer, then the frame; viewers get no bytes', async () => {
    const sensor = await client('sensor');
    const send = (): unknown => sensor.publish('n/1', 'hello');
    const [lost] = await follow('bridge=out', 1, send);
    expect(lost.steps[1]).toMatchObject({ party: 'nng:out', reason: 'no-peer', key: 'bridges.nng.pub.out.spool' });
    const { socket } = await peerOf(gateway, 'pub', 'out', 'sub0');
    onTestFinished(() => socket.stop(0));
    const [sent] = await follow('bridge=nng:out', 1, send);
    expect([sent.payload, sent.steps[1].frame_base64]).toEqual(['hello', btoa('n/1|hello')]);
    const [shown] = await follow('bridge=out', 1, send, 'wall');
    expect([shown.bytes, JSON.stringify(shown)]).toEqual([5, expect.not.stringMatching(/payload|frame/)]);
  });

  test('of a frame with the wrong delimiter shows its start, except to viewers', async () => {
    const { socket } = await peerOf(gateway, 'pull', 'in', 'push0');
    onTestFinished(() => socket.stop(0));
    const paths = await follow('topic=up', 1, () => sendText(socket, 'up:21.5'));
    expect(paths.map(outline)).toEqual([['nng:in up:21.5', 'admission dropped unmatched']]);
    expect(await drops('reason=unmatched', 'wall')).toMatchObject([{ topic: '', source: 'nng:in' }]);
    expect(await drops('search=21.5', 'wall')).toEqual([]);
  });

  test('is shown for each message of a burst, which arrives whole and in order', async () => {
    const [near, sensor] = [await client('near'), await client('sensor')];
    const got: string[] = [];
    near.on('message', (topic) => got.push(topic));
    await near.subscribeAsync(['d/#', 'alarm/#']);
    const paths = await follow('topic=d/%23', 20, () => {
      for (let i = 0; i < 10; i++) sensor.publish(`d/${i}`, '1');
    });
    expect(new Set(paths.map(({ topic }) => topic)).size).toBe(20);
    await expect.poll(() => got.length).toBe(20);
    for (const root of ['d', 'alarm'])
      expect(got.filter((topic) => topic.startsWith(root))).toEqual(
        Array.from({ length: 10 }, (_, i) => `${root}/${i}`),
      );
    for (let i = 0; i < 10; i++) expect(got.indexOf(`d/${i}`)).toBeLessThan(got.indexOf(`alarm/${i}`));
  });
});

test.each([
  ['/follow?topic=a/%23/b', 400],
  ['/follow?seconds=601', 400],
  ['/follow?limit=0', 400],
  ['/follow?bridge=none', 404],
  ['/drops?reason=constructor', 400],
  ['/drops?limit=-1', 400],
])('%s is answered with %i', async (path, status) => {
  expect((await ask(path)).status).toBe(status);
});

test('a stream ends after its time, and following stops with the last reader', async () => {
  const response = await ask('/follow?seconds=1&topic=quiet');
  expect(gateway.gateway.metrics.drops.watcher).not.toBeNull();
  expect(await response.text()).toContain('event: end\ndata: {"why":"time"}');
  expect(gateway.gateway.metrics.drops.watcher).toBeNull();
});

test('ctl prints paths, drops and books, with control characters escaped', async () => {
  const sensor = await client('sensor');
  const following = ctl('follow', 'secret/#', '--count', '1');
  await expect.poll(() => following.io.stderr.text()).toContain('following');
  sensor.publish('secret/2', '\u001b[2J');
  expect(await following.done).toMatch(
    /client:sensor -> secret\/2 {2}QoS 0, 4 bytes.*\n {2}rights {2}rejected: The publisher may not .*; see auth\.acl\n$/,
  );
  expect(await following.done).not.toContain('\u001b');
  expect(await ctl('drops', '--search', 'secret/2').done).toMatch(
    / 1 +secret\/2 +client:sensor +- +denied +auth\.acl /,
  );
  expect(await ctl('books').done).toMatch(/RECEIVER +OFFERED +DELIVERED +QUEUED +DROPPED\nclients .*\nnng:out /);
  await expect(ctl('follow', '--bridge', 'none').done).rejects.toThrow('no such bridge');
});
