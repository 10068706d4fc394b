// What the gateway works out for the console's forms and pages, so that they need not.
import { expect, onTestFinished, test } from 'vitest';
import { Site } from './site.ts';

const ACCOUNTS = 'auth.dynamic_security.enable = true';

async function started(conf: string, login = 'auth_type = no_auth'): Promise<Site> {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(`listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/store.db"
    http_server { port = 0, ${login} }\n${conf}`);
  return site;
}

test.each([
  ['/rules/r', (n: number) => ({ from: ['a'], to: `b/${n}` })],
  ['/nng/bridges/p', (n: number) => ({ type: 'pub', enable: true, pub_url: `inproc://forms-${n}` })],
  ['/mqtt/bridges/m', (n: number) => ({ enable: false, server: 'mqtt-tcp://127.0.0.1:1', clientid: `c${n}` })],
  ['/mqtt/users/ann', (n: number) => ({ textname: `Ann ${n}` })],
  ['/mqtt/roles/reader', (n: number) => ({ textname: `Reader ${n}` })],
])('of overlapping saves of %s, one succeeds', async (place, body) => {
  const site = await started(ACCOUNTS);
  const statuses = async (etag: string, numbers: number[]): Promise<number[]> =>
    (await Promise.all(numbers.map((n) => site.call('PUT', `${place}?if_match=${etag}`, body(n)))))
      .map(({ status }) => status)
      .sort();
  const [, list, name] = /^(.*)\/(.*)$/.exec(place) ?? [];
  if (list.endsWith('bridges')) await site.call('POST', list, { name, ...body(0) });
  else expect(await statuses('new', [0, 0])).toEqual([201, 409]);
  const { etag } = (await site.call('GET', place)).data;
  expect(await statuses(etag, [1, 2, 3])).toEqual([200, 412, 412]);
  await site.call('DELETE', place);
  expect(await statuses(etag, [4])).toEqual([404]);
});

test('of overlapping changes of a key, one succeeds', async () => {
  const site = await started('');
  const set = (qos: number) =>
    site.call('POST', '/config', { values: { 'mqtt.max_qos': qos }, expected: { 'mqtt.max_qos': 2 } });
  expect((await Promise.all([0, 1].map(set))).map(({ status }) => status).sort()).toEqual([200, 412]);
});

test('a dry run of an account only names whom it disconnects, and whose old password returns', async () => {
  const site = await started(`${ACCOUNTS}, auth.password.pump = old`);
  await site.call('PUT', '/mqtt/users/pump', { password: 'pw-pump' });
  const device = site.wire();
  await device.connect('pump-1', 'pump');
  expect((await site.call('DELETE', '/mqtt/users/pump?dry_run=true')).data).toMatchObject({
    new_warnings: expect.arrayContaining([expect.stringContaining('could log in again')]),
    disconnects: [{ client_id: 'pump-1' }],
  });
  await site.call('PUT', '/mqtt/users/other?dry_run=true', { password: 'pw' });
  expect((await site.call('GET', '/mqtt/users')).data).toMatchObject([{ username: 'pump' }]);
  expect(await device.ping()).toBe(true);
});

test('a disabled account is allowed nothing, is audited as such, and is no change of users at a reload', async () => {
  const site = await started(ACCOUNTS);
  await site.call('PUT', '/mqtt/roles/all', { acls: [{ acltype: 'publishClientSend', topic: '#', allow: true }] });
  await site.call('PUT', '/mqtt/users/ann', { password: 'pw', roles: [{ rolename: 'all' }] });
  const explain = async () =>
    (await site.call('GET', '/access/explain?clientid=c&username=ann&action=publish&topic=a')).data;
  expect(await explain()).toMatchObject({ allowed: true });
  await site.call('PUT', '/mqtt/users/ann', { disabled: true });
  expect(await explain()).toMatchObject({ allowed: false });
  expect(JSON.stringify((await site.call('GET', '/audit')).data)).toContain('disabled=true');
  expect((await site.call('POST', '/reload')).data).toMatchObject({ users_added: 0, users_removed: 0 });
});

test('a reload counts the users that it adds, removes and changes', async () => {
  const site = new Site();
  onTestFinished(() => site.remove());
  const conf = (users: string): string => `listeners.tcp.bind = "127.0.0.1:0", auth.password { ${users} }`;
  await site.start(conf('ann = one, bob = two, cy = three'));
  expect(await site.reload(conf('ann = other, di = four, ed = five, flo = six'))).toMatchObject({
    report: { usersAdded: 3, usersRemoved: 2, usersChanged: 1 },
  });
});

test("the audit log has a viewer's refused change", async () => {
  const site = await started('', 'username = boss, password = boss-Pw, users.wall { role = viewer, password = looks }');
  expect((await site.call('DELETE', '/rules/r', undefined, 'wall:looks')).status).toBe(403);
  expect((await site.call('GET', '/audit', undefined, 'boss:boss-Pw')).data).toContainEqual(
    expect.objectContaining({ user: 'wall', status: 403 }),
  );
});

test('a rule may be named sqlite, and one named repub is told why not', async () => {
  const site = await started('');
  const rule = { from: ['a'], to: 'b' };
  expect((await site.call('PUT', '/rules/sqlite?keep=true', rule)).status).toBe(201);
  expect((await site.call('PUT', '/rules/repub', rule)).message).toContain('reserved');
  await site.start();
  expect((await site.call('GET', '/rules')).data).toMatchObject([{ name: 'sqlite', enable: true }]);
});

test('the live test of a window sums up the messages of each topic', async () => {
  const site = await started('');
  const rule = { from: ['m/+'], window: '1h', to: 'sum/{1}' };
  let isOver = false;
  const tried = site.call('POST', '/rules/test', { rule, live: { seconds: 10, count: 3 } }).finally(() => {
    isOver = true;
  });
  while (!isOver) await site.call('POST', '/mqtt/publish', { topic: 'm/a', payload: '2' });
  expect((await tried).data).toMatchObject([{ messages: 3, payload: expect.stringContaining('"count":3') }]);
});
