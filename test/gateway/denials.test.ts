// A denied PUBLISH or SUBSCRIBE is logged by default, with client, user, topic and rule, at a limited rate.
import path from 'node:path';
import { connectAsync } from 'mqtt';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Denials } from '../../src/core/base/log/denials.ts';
import { tempFolder } from '../harness/folders.ts';
import { testGateway } from '../harness/gateway.ts';
import { freePort } from '../harness/port.ts';

async function scene(conf: string, port?: number) {
  const site = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"\nauth.password.ann = pw\n${conf}`);
  const login = { clientId: 'c1', username: 'ann', password: 'pw' };
  const client = await connectAsync(`mqtt://127.0.0.1:${port ?? site.port}`, login);
  onTestFinished(() => client.endAsync(true).then(site.stop));
  await client.publishAsync('ok/1', 'm', { qos: 1 });
  await client.subscribeAsync('ok/#');
  for (let i = 0; i < 50; i++) client.publish('no/1', 'm');
  await client.publishAsync('no/1', 'm', { qos: 1 });
  await client.subscribeAsync('no/#').catch(() => {});
  const lines = site.messages.filter(({ id }) => id === 'AUTH-DENIED');
  return { site, lines: lines.map(({ level, fields }) => ({ level, ...fields })) };
}

function wanted(publishRule: RegExp, subscribeRule: RegExp) {
  const who = { level: 'warn', clientId: 'c1', username: 'ann' };
  return [
    { ...who, action: 'publish', topic: 'no/1', rule: expect.stringMatching(publishRule) },
    { ...who, action: 'subscribe', topic: 'no/#', rule: expect.stringMatching(subscribeRule) },
  ];
}

describe.each(['native', 'aedes'])('with the engine %s', (engine) => {
  const acl = path.join(tempFolder({ acl: 'user ann\ntopic deny no/1\ntopic readwrite ok/#\n' }), 'acl');

  test.each([
    [
      'auth.acl',
      'auth.acl.rules = [{ permit = deny, topics = ["no/#"] }]',
      /:3: auth\.acl\.rules\[0\]$/,
      /rules\[0\]$/,
    ],
    ['an ACL file', `auth.acl_file = "${acl}"`, /acl:2/, /acl: granted, but no rule lets it receive/],
  ])('denials by %s are logged once each, and the subscription is counted', async (_, conf, publish, subscribe) => {
    const { site, lines } = await scene(`${conf}\nbroker.engine = ${engine}`);
    expect(lines).toMatchObject(wanted(publish, subscribe));
    expect(site.gateway.metrics.value('tidegate_denied_total', { action: 'subscribe' })).toBe(1);
  });
});

test('the log says that a client before MQTT 5 loses its denied messages, and names proto_ver', async () => {
  const { site } = await scene('auth.acl.rules = [{ permit = deny, topics = ["no/#"] }]');
  const fields = { clientId: 'c1', advice: expect.stringContaining('proto_ver = 5') };
  expect(site.messages.filter(({ id }) => id === 'AUTH-LOST')).toMatchObject([{ level: 'warn', fields }]);
});

test('so are those by the filter of a proxy', async () => {
  const [port, far] = [await freePort(), await freePort()];
  const filter = 'filter { publish.deny = ["no/#"], subscribe.deny = ["no/#"] }';
  const conf = `listeners.tcp.far.bind = "127.0.0.1:${far}", upstreams.p.servers = [{ addr = "127.0.0.1:${far}" }]
    proxy.x { bind = "127.0.0.1:${port}", default = p, inspect = true, ${filter} }`;
  expect((await scene(conf, port)).lines).toMatchObject(wanted(/^proxy\.x\.filter\.publish$/, /filter\.subscribe$/));
});

test('a client in a loop does not hide another, and a crowd cannot fill the log', () => {
  const lines: Record<string, unknown>[] = [];
  let nowMs = 0;
  const denials = new Denials(
    (_, __, fields) => lines.push({ ...fields }),
    () => nowMs,
  );
  const deny = (clientId: string, topic: string) =>
    denials.report('publish', { clientId, username: null }, topic, () => 'r');
  for (let i = 0; i < 1000; i++) deny('loop', `t/${i}`);
  deny('other', 't');
  expect(lines.slice(4)).toMatchObject([{ clientId: 'loop' }, { clientId: 'other', suppressed: 995 }]);
  for (let i = 0; i < 1000; i++) deny(`c${i}`, 't');
  expect(lines).toHaveLength(20);
  nowMs = 10_000;
  deny('loop', 't/0');
  expect(lines.at(-1)).toMatchObject({ clientId: 'loop', suppressed: 986 });
});
