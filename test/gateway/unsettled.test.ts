// What the console needs from the API to say what is true, where no browser is needed to see it.
import { expect, onTestFinished, test } from 'vitest';
import { load } from '../harness/config-files.ts';
import { Site } from './site.ts';

async function given(conf = '') {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(`listeners.tcp.bind = "127.0.0.1:0", http_server.port = 0\n${conf}`);
  return site;
}

test('only a key that holds a list reads JSON', () => {
  const set = ['record.topics=["a,b", "c"]', 'auth.password.ann=["x"]', 'rules.r.from=[a]', 'rules.r.to=b'];
  expect(load('record.path = a.db', { set }).tree).toMatchObject({
    record: { topics: ['a,b', 'c'] },
    auth: { password: { ann: '["x"]' } },
    rules: { r: { from: ['[a]'] } },
  });
});

test('a dry run tells the warnings that a change brings from those that are there', async () => {
  const site = await given('rules.old { from = a, to_nng = gone }');
  const asked = async (method: string, where: string, body: object) =>
    (await site.call(method, `${where}?dry_run=true&keep=true`, body)).data.new_warnings;
  expect(await asked('POST', '/config', { values: { 'mqtt.max_qos': 1 } })).toEqual([]);
  expect(await asked('PUT', '/rules/old', { from: 'b', to_nng: 'gone' })).toEqual([]);
  expect(await asked('POST', '/config', { values: { 'rules.old.to': 'x/{2}' } })).toEqual([
    expect.stringMatching(/^rules\.old\.to: \{2\} stays/),
  ]);
  const work = [{ local_topic: 'job/#', result_topic: 'result/{2}' }];
  expect(await asked('POST', '/nng/bridges', { name: 'w', type: 'req', req_url: 'inproc://w', work })).toContainEqual(
    expect.stringContaining('{2} stays'),
  );
  const { data } = await site.call('PUT', '/rules/new', { from: 'nng:none', to: 'b', to_webhook: true });
  expect(data.warnings).toEqual([expect.stringContaining('"none" receives'), expect.stringContaining('no webhook')]);
});

test('a change that is undone by another is no longer listed as not kept', async () => {
  const site = await given();
  const notKept = async (qos: number) => {
    await site.call('POST', '/config', { values: { 'mqtt.max_qos': qos } });
    return (await site.call('GET', '/nodes')).data[0].not_kept;
  };
  expect([await notKept(1), await notKept(2)]).toEqual([[['mqtt', 'max_qos']], []]);
});

test.each([
  ['an empty password', 'http_server { username = boss, password = boss-Pw }', 'http_server.password', ''],
  [
    'a lower role',
    'http_server.users.boss { role = admin, password = boss-Pw }',
    'http_server.users.boss.role',
    'viewer',
  ],
  ['a switch', 'http_server.users.boss { role = admin, password = boss-Pw }', 'http_server.users.boss.enable', false],
  ['a first MQTT user', '', 'auth.password.meter', 'secret'],
])('%s does not lock the last admin out', async (_, conf, key, value) => {
  const site = await given(conf);
  const login = conf === '' ? undefined : 'boss:boss-Pw';
  for (const query of ['', '?keep=true'])
    expect(await site.call('POST', `/config${query}`, { values: { [key]: value } }, login)).toMatchObject({
      status: 400,
      message: expect.stringContaining('admin'),
    });
  await site.start();
  expect((await site.call('GET', '/audit', undefined, login)).status).toBe(200);
});

test('the audit trail has no value of a request but a role', async () => {
  const site = await given('http_server.auth_type = no_auth');
  await site.call('POST', '/config', { values: { 'auth.password.ann': 'hush-hush' } });
  await site.call('POST', '/config/patch', { patch: { auth: { password: { bob: 'hush-hush' } } } });
  await site.call('PUT', '/users/eve', { role: 'admin', password: 'hush-hush' });
  const { data } = await site.call('GET', '/audit');
  const keys = ['auth.password.ann', 'auth.password.bob', 'role=admin password'];
  expect(data.map((entry: { keys: string }) => entry.keys).sort()).toEqual(keys);
  expect(JSON.stringify([data, site.logged])).not.toContain('hush');
});
