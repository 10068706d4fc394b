// What a gateway tells the author of a local process, and whom it lets in: ambiguous frames, loops, crashes, the group
// of an ipc socket and web pages. Also the frames of `tidegate init local`.
import { once } from 'node:events';
import { statSync } from 'node:fs';
import path from 'node:path';
import mqtt, { type MqttClient } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { DRAFTS } from '../../src/tools/cli/init/drafts.ts';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { otherGroup } from '../harness/groups.ts';
import { boundOf, HEAD, type Peer, peerOf } from '../harness/nng-gateway.ts';
import { sendText } from '../harness/sp-sockets.ts';

const ANY = 'tcp://127.0.0.1:0';

async function start(conf: string): Promise<TestGateway> {
  const gateway = await testGateway(conf);
  onTestFinished(() => gateway.stop());
  return gateway;
}
async function clientOf({ port }: TestGateway): Promise<MqttClient> {
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`);
  onTestFinished(() => client.endAsync(true));
  return client;
}
async function join(...args: Parameters<typeof peerOf>): Promise<Peer> {
  const peer = await peerOf(...args);
  onTestFinished(() => peer.socket.stop(0));
  return peer;
}
const logged = ({ messages }: TestGateway, id: string): unknown[] =>
  messages.filter((message) => message.id === id).map(({ fields }) => fields);

test('with init local, a process tells the sensors apart, whatever their topics and payloads contain', async () => {
  const bridges = DRAFTS.local.text.slice(DRAFTS.local.text.indexOf('bridges.nng'));
  const gateway = await start(HEAD + bridges.replaceAll(/ipc:[^"]+/g, ANY));
  const [reader, writer] = [await join(gateway, 'pub', 'out', 'sub0'), await join(gateway, 'sub', 'in', 'pub0')];
  const client = await clientOf(gateway);
  await client.subscribeAsync('result/#');
  await client.publishAsync('sensor/kitchen', '21.5');
  await client.publishAsync('sensor/a4:c1:38/t', '#7');
  await reader.watch.until(() => reader.watch.bodies.length === 2);
  expect(reader.watch.bodies).toEqual(['sensor/kitchen#21.5', 'sensor/a4:c1:38/t##7']);
  const result = new Promise((resolve) => client.once('message', (topic, body) => resolve([topic, String(body)])));
  sendText(writer.socket, 'result/a4:c1:38##8');
  expect(await result).toEqual(['result/a4:c1:38', '#8']);
  expect(logged(gateway, 'NNG-DELIMITER')).toEqual([]);
});

test.each([
  ['pub', 'forwards', ''],
  ['req', 'work', ', frame = topic'],
  ['req', 'requests', ', frame = topic'],
])('a %s bridge logs once that a topic contains the delimiter of a rule in %s', async (type, list, frame) => {
  const rule = `{ local_topic = "s/+", nng_delimiter = ":"${frame} }`;
  const gateway = await start(
    `${HEAD}bridges.nng.${type}.b { enable = true, ${type}_url = "${ANY}", ${list} = [${rule}] }`,
  );
  const client = await clientOf(gateway);
  for (const topic of ['s/plain', 's/a4:c1', 's/a4:c2']) await client.publishAsync(topic, '1:2', { qos: 1 });
  expect(logged(gateway, 'NNG-DELIMITER')).toEqual([{ bridge: 'b', type, topic: 's/a4:c1', nng_delimiter: ':' }]);
});

test('the log names a message that a process sends round between two bridges', async () => {
  const rule = 'nng_delimiter = "#"';
  const gateway = await start(`${HEAD}
    bridges.nng.pub.out { enable = true, pub_url = "${ANY}", forwards = [ { local_topic = "a/#", ${rule} } ] }
    bridges.nng.sub.in { enable = true, sub_url = "${ANY}", subscription = [ { remote_topic = a, ${rule} } ] }`);
  const [reader, writer] = [await join(gateway, 'pub', 'out', 'sub0'), await join(gateway, 'sub', 'in', 'pub0')];
  reader.socket.onMessage((bytes, from, to) => writer.socket.send(new Uint8Array(0), bytes, from, to));
  for (let i = 0; i < 64; i++) sendText(writer.socket, 'a/x#1');
  await expect
    .poll(() => logged(gateway, 'NNG-LOOP'))
    .toEqual([{ bridge: 'out', type: 'pub', from: 'in', topic: 'a/x' }]);
  expect(
    gateway.gateway.metrics.value('tidegate_bridge_loops_suspected_total', { bridge: 'out', type: 'pub' }),
  ).toBeGreaterThan(0);
});

test('$SYS and a metric count the crashes of a process, without waiting for the interval', async () => {
  const gateway = await start(`${HEAD}mqtt.sys_interval = 1h
    bridges.nng.pub.b { enable = true, pub_url = "${ANY}", forwards = [ { local_topic = a } ] }`);
  const client = await clientOf(gateway);
  const sys: Record<string, string> = {};
  client.on('message', (topic, body) => (sys[path.basename(topic)] = String(body)));
  await client.subscribeAsync('$SYS/bridges/pub/b/+');
  for (let i = 0; i < 5; i++) {
    const { socket } = await peerOf(gateway, 'pub', 'b', 'sub0');
    await expect.poll(() => sys, { interval: 10 }).toMatchObject({ peers: '1', state: 'connected' });
    await socket.stop(0);
    await expect.poll(() => sys, { interval: 10 }).toMatchObject({ peers: '0', disconnects: String(i + 1) });
  }
  expect(gateway.gateway.metrics.value('tidegate_bridge_peer_disconnects_total', { bridge: 'b', type: 'pub' })).toBe(5);
});

test.for([
  ['', 0o060],
  [', ipc_mode = "0600"', 0],
])('the group of ipc_group may connect, unless ipc_mode says otherwise%s', async ([mode, bits], context) => {
  const folder = tempFolder();
  const { gid } = otherGroup(context);
  await start(
    `${HEAD}bridges.nng.rep.b { enable = true, rep_url = "ipc://${folder}/s", topics = a, ipc_group = "${gid}"${mode} }`,
  );
  const made = statSync(`${folder}/s`);
  expect([made.gid, made.mode & 0o060]).toEqual([gid, bits]);
});

test.each([
  ['', 'https://panel.example', false],
  ['', 'http://127.0.0.1:3000', true],
  [', origins = ["https://panel.example"]', 'https://panel.example', true],
  [', origins = ["https://panel.example"]', 'https://other.example', false],
])('over ws://%s, a page of %s may connect: %s', async (origins, origin, admitted) => {
  const gateway = await start(
    `${HEAD}bridges.nng.pub.b { enable = true, pub_url = "ws://127.0.0.1:0/x", forwards = [ { local_topic = a } ]${origins} }`,
  );
  const page = new WebSocket(boundOf(gateway, 'pub', 'b'), 'pub.sp.nanomsg.org', { origin });
  const outcome = await once(page, 'open').then(() => 'open', String);
  page.terminate();
  expect(outcome).toContain(admitted ? 'open' : '403');
  await expect.poll(() => logged(gateway, 'NNG-REFUSED')).toMatchObject(admitted ? [] : [{ reason: 'ws-origin' }]);
});
