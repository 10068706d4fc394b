// Permissions for inbound bridge messages: `check` warns in advance; the log and the bridge state report denials.
import { writeFileSync } from 'node:fs';
import { afterEach, expect, it } from 'vitest';
import { bridgeRights } from '../../src/gateway/bridge-rights.ts';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { DRAFTS } from '../../src/tools/cli/init/drafts.ts';
import { build, Folder } from '../core/auth/support.ts';
import { openRoom, type Room } from '../core/broker/room.ts';
import { config as configOf } from '../harness/config-files.ts';

let folder: Folder;
let room: Room | null = null;
afterEach(async () => {
  await room?.stop();
  room = null;
  folder.done();
});

async function warnings(acl: string, rest = ''): Promise<string[]> {
  folder = new Folder();
  const file = folder.at('test.conf');
  writeFileSync(
    file,
    `auth { acl_file = "${folder.put('acl', acl)}" }
     bridges.nng.sub.in { enable = true, sub_url = "tcp://127.0.0.1:7001", subscription = [ { remote_topic = "x", local_topic = "in/x" } ] }
     bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:1", enable = true, proto_ver = 4, subscription = [ { remote_topic = "cmd", local_topic = "cmd", qos = 1 } ] }
     ${rest}`,
  );
  const { config } = loadConfig({ file, set: [], env: {}, cwd: folder.path });
  return (await bridgeRights(config)).map(({ key, message }) => `${key}: ${message}`);
}

it('check warns of every bridge whose messages an ACL file will deny, and of none that it grants', async () => {
  const found = await warnings('user alice\ntopic readwrite #\n');
  expect(found).toEqual([
    'bridges.nng.sub.in: its messages will be denied: user nngproxy_bridge may not publish "in/x"',
    'bridges.mqtt.up: its messages will be denied: user mqtt_bridge may not publish "cmd"',
  ]);
  folder.done();
  const granted = 'user nngproxy_bridge\ntopic write in/#\nuser mqtt_bridge\ntopic write cmd\n';
  expect(await warnings(granted)).toEqual([]);
});

const work = (result: string, from = 'sensor/#'): string =>
  `bridges.nng.req.b { enable = true, req_url = "inproc://b", work = [{ local_topic = "${from}", result_topic = "${result}" }] }`;
const frames = (rule: string): string =>
  `bridges.nng.sub.b { enable = true, sub_url = "inproc://b", subscription = [{ ${rule} }] }`;
const remote = (rule: string): string =>
  `bridges.mqtt.b { enable = true, server = "mqtt-tcp://127.0.0.1:1", subscription = [{ ${rule} }] }`;

async function denials(bridge: string, acl: string | null): Promise<string[]> {
  folder = new Folder();
  const text = acl === null ? bridge : `auth.acl_file = "${folder.put('acl', acl)}"\n${bridge}`;
  return (await bridgeRights(configOf(text))).map(({ key, message }) => `${key}: ${message}`);
}

it('check warns of both bridges of `init worker` under an ACL file that is written for devices', async () => {
  const acl = 'user ops\ntopic readwrite #\n\npattern write device/%u/#\npattern read command/%u/#\n';
  const denied = 'its messages will be denied: user nngproxy_bridge may not publish any topic that';
  expect(await denials(DRAFTS.worker.text, acl)).toEqual([
    `bridges.nng.req.worker: ${denied} "result/{1}" can become`,
    `bridges.nng.rep.publish: ${denied} "result/#" can become`,
  ]);
});

it.each([
  [work('result/{1}'), 'write result/#', 'write result'],
  [work('result/{1}'), 'write result/a/b/c', 'read result/#'],
  [work('result/{1}'), 'write +/kitchen', 'write results/#'],
  [work('result/{1}', 'sensor/+'), 'write result/kitchen', 'write result/a/b'],
  [work('result/{1}'), 'write #, deny result/+', 'write #, deny result/#'],
  [work('result/{1}'), 'write result/+, deny result/a', 'write result/a, deny result/+'],
  [work('{topic}/done'), 'write sensor/a/b/done', 'write other/+/done'],
  [work('{topic}/done'), 'write sensor/done', 'write sensor/+/failed'],
  [work('out-{1}-{2}/x', 's/+/+'), 'write out-a-b/#', 'write out-a/#'],
  [work('$out/{1}'), 'write $out/#', 'write #'],
  [frames('remote_topic = "in", nng_delimiter = "#"'), 'write in/a', 'write out/#'],
  [frames('remote_topic = "in"'), 'write in', 'write in/+'],
  [frames('frame = payload, local_topic = "dev/{json:id}"'), 'write dev/7', 'write dev/7/state'],
  [frames('remote_topic = "in/", nng_delimiter = "#", local_topic = "x/{suffix}"'), 'write x/a/b', 'write in/#'],
  [remote('remote_topic = "down/#"'), 'write down', 'write up/#'],
  [remote('remote_topic = "$share/g/down/+", local_topic = "cmd/+"'), 'write cmd/a', 'write down/#'],
  [remote('remote_topic = "a", local_topic = "b", prefix = "site/"'), 'write site/b', 'write b'],
  [
    'bridges.nng.req.b { enable = true, req_url = "inproc://b", requests = [{ local_topic = "q/+", response_topic = "r/{1}" }] }',
    'write r/a',
    'write q/#',
  ],
])('%s is quiet with "%s", and warned of with "%s"', async (bridge, enough, tooLittle) => {
  const aclOf = (rules: string): string =>
    `user ${bridge.includes('.mqtt.') ? 'mqtt' : 'nngproxy'}_bridge\ntopic ${rules.replaceAll(', ', '\ntopic ')}\n`;
  expect(await denials(bridge, aclOf(enough))).toEqual([]);
  folder.done();
  expect(await denials(bridge, aclOf(tooLittle))).toHaveLength(1);
});

it.each([
  ['no_match = deny, acl.rules = [{ permit = allow, topics = "result/a/+" }]', null, 0],
  [`no_match = deny, acl.rules = [{ permit = allow, topics = "result/\${username}" }]`, null, 0],
  ['no_match = deny, acl.rules = [{ permit = allow, username = ops }]', null, 1],
  ['acl.rules = [{ permit = deny, topics = "result/+" }]', null, 0],
  ['acl.rules = [{ permit = deny, topics = "result/#" }]', null, 1],
  ['no_match = deny, acl.rules = [{ permit = allow, topics = "result/+/b" }]', 'pattern write result/%u/+', 0],
  ['no_match = deny, acl.rules = [{ permit = allow, topics = "result/a/b" }]', 'pattern write result/%u/+', 1],
])('results under %s and the file %s get %i warnings', async (auth, acl, count) => {
  expect(await denials(`auth { ${auth} }\n${work('result/{1}')}`, acl)).toHaveLength(count);
});

const many = (count: number, item: (i: number) => string): string =>
  Array.from({ length: count }, (_, i) => item(i)).join('\n');
const results = (topic: (i: number) => string): string =>
  `bridges.nng.req.b { enable = true, req_url = "inproc://b", work = [
    ${many(500, (i) => `{ local_topic = "s${i}/#", result_topic = "${topic(i)}" }`)}
    { local_topic = "last/#", result_topic = "last/{1}" } ] }`;

it.each(['#', 'only/this'])('the one denied result is found behind 500 and 2,000 grants of %s', async (rest) => {
  const acl = `user nngproxy_bridge\n${many(2000, (i) => `topic write result/r${i}/${rest}`)}`;
  expect(
    await denials(
      results((i) => `result/r${i}/{1}`),
      acl,
    ),
  ).toEqual([expect.stringContaining('"last/{1}"')]);
});

it('a search that is too long ends without a verdict', async () => {
  // Every filter begins like every result, so each pair has to be compared.
  const acl = `user nngproxy_bridge\n${many(2000, (i) => `topic write +/r${i}/only`)}`;
  expect(
    await denials(
      results((i) => `result/r${i}/{1}`),
      acl,
    ),
  ).toEqual([]);
});

it('a bridge whose message is denied says so in the log once a minute, and for a minute in its state', async () => {
  folder = new Folder();
  const control = await build({ aclFile: folder.put('acl', 'user nngproxy_bridge\ntopic write ok/#\n') });
  const made = await openRoom({ control });
  room = made;
  const client = made.broker.attach({
    clientId: 'b',
    username: 'nngproxy_bridge',
    kind: 'bridge',
    bridge: 'nng:in',
    trusted: false,
  });
  const publish = (topic: string) => client.publish(topic, Buffer.from('x'), 0, 1, 1, false);
  expect(publish('ok/1')).toMatchObject({ kind: 'accepted' });
  expect(client.deniedTopic()).toBeNull();
  for (let n = 0; n < 50; n++) expect(publish('no/1')).toMatchObject({ kind: 'rejected', reason: 'denied' });
  const told = (): number => made.log.filter(({ id, level }) => id === 'BRG-DENIED' && level === 'warn').length;
  expect([client.deniedTopic(), told()]).toEqual(['no/1', 1]);
  await made.advance(61_000);
  expect(client.deniedTopic()).toBeNull();
  publish('no/1');
  expect(told()).toBe(2);
  client.close();
});
