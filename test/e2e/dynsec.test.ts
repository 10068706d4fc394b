// Dynamic security over MQTT: mosquitto_ctrl drives the gateway, responses are compared with mosquitto's plugin, and
// revocations take effect immediately.
import { execFile } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import type { MqttClient } from 'mqtt';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Accounts } from '../../src/features/accounts/accounts.ts';
import { Folder, line7 } from '../core/auth/support.ts';
import { Administrator, CONTROL, type Command, dial, INITIAL, login } from '../harness/dynsec.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { Mosquitto, programPath } from '../harness/mosquitto.ts';

/** The reason codes of the UNSUBACK. unsubscribeAsync() rejects without them if one is a refusal. */
function unsubscribeCodes(client: MqttClient, filters: string[]): Promise<number[]> {
  return new Promise((resolve, reject) => {
    client.unsubscribe(filters, (error, packet) =>
      packet?.cmd === 'unsuback' ? resolve(packet.granted) : reject(error),
    );
  });
}

const run = promisify(execFile);
const PLUGIN = ['/usr/lib/x86_64-linux-gnu', '/usr/lib/aarch64-linux-gnu', '/usr/lib']
  .map((folder) => path.join(folder, 'mosquitto_dynamic_security.so'))
  .find(existsSync);
const missing = programPath('mosquitto') === null || programPath('mosquitto_ctrl') === null || PLUGIN === undefined;

function conf(more = ''): string {
  return `listeners.tcp { bind = "127.0.0.1:0" }
persistence { enable = false }
auth { allow_anonymous = true, dynamic_security { enable = true } ${more} }
`;
}

/** A gateway whose tidegate.d holds mosquitto_ctrl's initial users. */
async function gatewayWith(more = '', text = INITIAL): Promise<TestGateway> {
  const gateway = await testGateway(conf(more));
  const file = path.join(gateway.folder, 'tidegate.d', 'dynamic-security.json');
  const accounts = gateway.gateway.accounts.control(async () => ({}));
  expect(accounts?.path).toBe(file);
  expect(await accounts?.replace(text, { user: 'test', remote: '' })).toMatchObject({ ok: true });
  return gateway;
}

/** Settles when the connection has ended. */
function closed(client: MqttClient): Promise<void> {
  return new Promise((resolve) => {
    client.once('close', () => resolve());
  });
}

/** Every command of `mosquitto_ctrl dynsec`, some of them twice. */
const WORDS = `listClients
createRole reader
createRole writer
addRoleACL reader subscribePattern plant/# allow 5
addRoleACL reader subscribeLiteral plant/secret deny
addRoleACL reader publishClientReceive plant/# allow
addRoleACL writer publishClientSend plant/# allow
addRoleACL writer unsubscribePattern plant/# allow
addRoleACL writer unsubscribeLiteral plant/x deny
addRoleACL writer publishClientSend plant/# allow
removeRoleACL writer unsubscribeLiteral plant/x
getRole reader
getRole nobody
listRoles
listRoles 1 1
createGroup people
createGroup machines
createClient ann -p secret -c desk
createClient ben -p secret
createClient ben -p secret
addGroupRole people reader 3
addGroupRole people writer
removeGroupRole people writer
addGroupClient people ann 4
addGroupClient people ben
addGroupClient people ben
removeGroupClient people ben
getGroup people
listGroups
addClientRole ann writer 2
addClientRole ben reader
removeClientRole ben reader
setClientPassword ann other
setClientId ann
setClientId ann shelf
getClient ann
disableClient ben
getClient ben
enableClient ben
listClients 1 1
getDefaultACLAccess
setAnonymousGroup people
getAnonymousGroup
setAnonymousGroup machines
deleteClient ben
deleteClient ben
getClient ben`.split('\n');
/** mosquitto 2.0.11 may crash when a role or a group in use is removed. */
const LAST_WORDS = ['deleteGroup people', 'deleteRole writer', 'deleteRole writer', 'listRoles', 'listGroups'];

async function control(port: number, words: string): Promise<string> {
  const argv = ['-h', '127.0.0.1', '-p', String(port), '-u', 'admin', '-P', 'pw', 'dynsec', ...words.split(' ')];
  const { stdout, stderr } = await run('mosquitto_ctrl', argv).catch(
    (error: { stdout: string; stderr: string }) => error,
  );
  return stdout + stderr.replace(/^Warning: You are running[\s\S]*passwords\.\n/, '');
}

describe.skipIf(missing)('mosquitto_ctrl dynsec (needs mosquitto and its plugin)', () => {
  let gateway: TestGateway;
  let mosquitto: Mosquitto;
  beforeAll(async () => {
    gateway = await gatewayWith();
    mosquitto = await Mosquitto.start(
      ['allow_anonymous true', `plugin ${PLUGIN}`, 'plugin_opt_config_file {dir}/ds.json'],
      { 'ds.json': INITIAL },
    );
  });
  afterAll(async () => {
    await gateway.stop();
    await mosquitto.stop();
  });

  it('prints the same for each command as it does for mosquitto', async () => {
    for (const words of WORDS) {
      expect(`${words}: ${await control(gateway.port, words)}`).toBe(
        `${words}: ${await control(mosquitto.port, words)}`,
      );
    }
  });

  it('removes roles and groups that are in use', async () => {
    const said: string[] = [];
    for (const words of LAST_WORDS) said.push(await control(gateway.port, words));
    expect(said).toEqual(['\n', '\n', expect.stringContaining('Role not found'), 'admin\nreader\n\n', 'machines\n\n']);
  });

  it('changes the default access, which mosquitto 2.0.11 confirms but ignores', async () => {
    await control(gateway.port, 'setDefaultACLAccess publishClientSend allow');
    expect(await control(gateway.port, 'getDefaultACLAccess')).toMatch(/publishClientSend\s*: allow/);
    await control(gateway.port, 'setDefaultACLAccess publishClientSend deny');
    expect(await control(gateway.port, 'getDefaultACLAccess')).toMatch(/publishClientSend\s*: deny/);
  });

  it.each([undefined, {}, { subscribe: true }])('reads the default access %j as mosquitto does', async (given) => {
    const text = JSON.stringify({ ...JSON.parse(INITIAL), defaultACLAccess: given });
    const theirs = await Mosquitto.start([`plugin ${PLUGIN}`, 'plugin_opt_config_file {dir}/ds.json'], {
      'ds.json': text,
    });
    const ours = await gatewayWith('', text);
    const [found, expected] = await Promise.all([ours, theirs].map(({ port }) => control(port, 'getDefaultACLAccess')));
    await Promise.all([ours.stop(), theirs.stop()]);
    expect(expected).toMatch(/publishClientReceive\s*: deny/);
    expect(found).toBe(expected);
  });

  it('leaves a file that mosquitto starts with', async () => {
    const text = readFileSync(path.join(gateway.folder, 'tidegate.d', 'dynamic-security.json'), 'utf8');
    const other = await Mosquitto.start([`plugin ${PLUGIN}`, 'plugin_opt_config_file {dir}/ds.json'], {
      'ds.json': text,
    });
    expect(await login(other.port, { username: 'ann', password: 'other', clientId: 'shelf' })).toBe('in');
    expect(await login(other.port, { username: 'ann', password: 'other', clientId: 'desk' })).toBe(135);
    await other.stop();
  });

  /** Input that mosquitto 2.0.11 accepts but ignores, or crashes on; docs/reference/from-mosquitto.md has the table. */
  it.each<[string, Command | string, string | undefined, string | undefined]>([
    ['no JSON', 'x', 'Payload not valid JSON', 'Payload not valid JSON'],
    ['no commands', '{}', 'Invalid/missing commands', 'Invalid/missing commands'],
    ['a command that is not an object', '{"commands":[1]}', 'Command not an object', 'Command not an object'],
    ['a command without a name', '{"commands":[{}]}', 'Missing command', 'Missing command'],
    ['an unknown command', { command: 'constructor' }, 'Unknown command', 'Unknown command'],
    ['an empty name', { command: 'createClient', username: '' }, 'Invalid/missing username', undefined],
    ['groups that are no list', { command: 'createClient', username: 'n1', groups: 'x' }, "'groups' not", undefined],
    [
      'an unknown type',
      { command: 'createRole', rolename: 'n2', acls: [{ acltype: 'x' }] },
      'Unknown acltype',
      undefined,
    ],
    [
      'a wrong filter',
      { command: 'createRole', rolename: 'n3', acls: [{ acltype: 'subscribePattern', topic: '#/a' }] },
      'Invalid ACL topic',
      undefined,
    ],
    [
      'a priority in text',
      { command: 'addClientRole', username: 'ann', rolename: 'reader', priority: '1' },
      'Invalid/missing priority',
      undefined,
    ],
    [
      'a role twice',
      { command: 'addClientRole', username: 'admin', rolename: 'admin' },
      'Client already has this role',
      'Internal error',
    ],
    [
      'an unknown default',
      { command: 'setDefaultACLAccess', acls: [{ acltype: 'x', allow: true }] },
      'Unknown acltype',
      undefined,
    ],
    [
      'a password that is no text',
      { command: 'modifyClient', username: 'ann', password: 5 },
      'Invalid/missing password',
      undefined,
    ],
    [
      'a group that is not there',
      { command: 'modifyClient', username: 'ann', groups: [{ groupname: 'x' }] },
      'Group not found',
      undefined,
    ],
    [
      'a member that is not there',
      { command: 'modifyGroup', groupname: 'machines', clients: [{ username: 'x' }] },
      'Client not found',
      undefined,
    ],
  ])('answers %s', async (_, command, ours, theirs) => {
    const raw = typeof command === 'string' ? command : JSON.stringify({ commands: [command] });
    for (const [port, expected] of [
      [gateway.port, ours],
      [mosquitto.port, theirs],
    ] as const) {
      const admin = await Administrator.open(port);
      const { error } = (await admin.raw(raw)).responses[0];
      await admin.close();
      if (expected === undefined) expect(error).toBeUndefined();
      else expect(error).toContain(expected);
    }
  });
});

describe.skipIf(missing)('permissions beside those in mosquitto (needs mosquitto and its plugin)', () => {
  const role = (rolename: string, allow: boolean) => ({
    rolename,
    acls: [{ acltype: 'publishClientSend', topic: 'x', allow }],
  });
  const user = (username: string, ...roles: string[]) => ({
    ...JSON.parse(INITIAL).clients[0],
    username,
    roles: roles.map((rolename) => ({ rolename })),
  });
  const BOOK = {
    clients: [user('writer', 'z'), user('no-role'), user('tied-roles', 'z', 'a'), user('tied-groups')],
    groups: ['z', 'a'].map((name) => ({
      groupname: name,
      roles: [{ rolename: name }],
      clients: [{ username: 'tied-groups' }],
    })),
    roles: [role('z', true), role('a', false)],
  };
  const succeeds = (answer: Promise<unknown>) =>
    answer.then(
      () => true,
      () => false,
    );

  async function rights(port: number, username?: string) {
    const writer = await dial(port, { username: 'writer', password: 'pw' });
    const client = await dial(port, username === undefined ? {} : { username, password: 'pw' });
    const received = vi.fn();
    const publish = await succeeds(client.publishAsync('x', '', { qos: 1 }));
    const subscribe = await succeeds(client.on('message', received).subscribeAsync('x'));
    await writer.publishAsync('x', '', { qos: 1 });
    const unsubscribe = await unsubscribeCodes(client, ['x']);
    await Promise.all([writer.endAsync(true), client.endAsync(true)]);
    return { username, publish, subscribe, received: received.mock.calls.length, unsubscribe: unsubscribe[0] < 0x80 };
  }

  const USUAL = JSON.parse(INITIAL).defaultACLAccess;
  const DEFAULTS = [{}, USUAL, { ...USUAL, publishClientSend: true, subscribe: true }];
  it.each(DEFAULTS.flatMap((one) => [false, true].map((withAcl) => [withAcl, one])))(
    'are equal, ACL file: %s, default access %j',
    async (withAcl, defaultACLAccess) => {
      const files = {
        ds: JSON.stringify({ ...BOOK, defaultACLAccess }),
        pw: `${line7('no-account', 'pw')}\n`,
        acl: 'user other\ntopic y\n',
      };
      const lines = [
        'allow_anonymous true',
        'password_file {dir}/pw',
        `plugin ${PLUGIN}`,
        'plugin_opt_config_file {dir}/ds',
      ];
      // Beside an ACL file, our default access grants no topic that the file withholds.
      const confined = { ...defaultACLAccess, publishClientSend: false, publishClientReceive: false };
      const theirs = await (withAcl
        ? Mosquitto.start([...lines, 'acl_file {dir}/acl'], {
            ...files,
            ds: JSON.stringify({ ...BOOK, defaultACLAccess: confined }),
          })
        : Mosquitto.start(lines, files));
      onTestFinished(() => theirs.stop());
      const folder = new Folder();
      onTestFinished(() => folder.done());
      const acl = withAcl ? `, acl_file = "${folder.put('acl', files.acl)}"` : '';
      const ours = await gatewayWith(`, password_file = "${folder.put('pw', files.pw)}"${acl}`, files.ds);
      onTestFinished(() => ours.stop());
      for (const name of [undefined, 'no-account', 'no-role', 'tied-roles', 'tied-groups'])
        expect(await rights(ours.port, name)).toEqual(await rights(theirs.port, name));
    },
  );
});

it('the will of a user bound to a client id is sent where the user name replaces that id', async () => {
  const gateway = await gatewayWith('}\nlisteners.tcp { use_username_as_clientid = true');
  onTestFinished(() => gateway.stop());
  const admin = await Administrator.open(gateway.port);
  await admin.done(
    { command: 'createClient', username: 'u', password: 'p', clientid: 'dev-1' },
    { command: 'setDefaultACLAccess', acls: [{ acltype: 'publishClientSend', allow: true }] },
  );
  await admin.close();
  const will = { topic: 'will', payload: Buffer.from('x'), retain: true };
  (await dial(gateway.port, { username: 'u', password: 'p', clientId: 'dev-1', will })).stream.destroy();
  await expect.poll(() => [...gateway.gateway.broker.retained('will')]).toHaveLength(1);
  expect(await login(gateway.port, { username: 'u', password: 'p', clientId: 'u' })).toBe(135);
});

describe('a change of users over MQTT', () => {
  let gateway: TestGateway;
  let admin: Administrator;
  beforeAll(async () => {
    gateway = await gatewayWith();
    admin = await Administrator.open(gateway.port);
    await admin.done(
      {
        command: 'createRole',
        rolename: 'all',
        acls: [
          { acltype: 'publishClientSend', topic: 't/#', allow: true },
          { acltype: 'subscribePattern', topic: 't/#', allow: true },
        ],
      },
      { command: 'createRole', rolename: 'none' },
    );
  });
  afterAll(async () => {
    await admin.close();
    await gateway.stop();
  });

  async function user(name: string, role = 'all', more: Command = {}): Promise<MqttClient> {
    await admin.done({ command: 'createClient', username: name, password: 'p', roles: [{ rolename: role }], ...more });
    return dial(gateway.port, { username: name, password: 'p', clientId: `c-${name}` });
  }

  it.each<[string, Command]>([
    ['disabled', { command: 'disableClient' }],
    ['deleted', { command: 'deleteClient' }],
    ['given another password', { command: 'setClientPassword', password: 'other' }],
    ['bound to another client id', { command: 'setClientId', clientid: 'another' }],
  ])('ends the connection of a user that is %s, and it cannot reconnect', async (word, command) => {
    const name = word.replaceAll(' ', '-');
    const client = await user(name);
    const end = closed(client);
    await admin.done({ ...command, username: name });
    await end;
    expect(await login(gateway.port, { username: name, password: 'p', clientId: `c-${name}` })).toBe(135);
  });

  it('revokes a permission from a connected client, its subscriptions and its offline session', async () => {
    const options = { clean: false, properties: { sessionExpiryInterval: 600 } };
    const client = await user('loses');
    const away = await dial(gateway.port, { username: 'loses', password: 'p', clientId: 'away', ...options });
    for (const one of [client, away]) expect((await one.subscribeAsync('t/#', { qos: 1 }))[0].qos).toBe(1);
    await away.endAsync();
    const came = new Promise((resolve) => client.once('message', resolve));
    await client.publishAsync('t/1', 'x', { qos: 1 });
    await came;
    await admin.done({ command: 'removeClientRole', username: 'loses', rolename: 'all' });
    await expect(client.publishAsync('t/2', 'x', { qos: 1 })).rejects.toMatchObject({ code: 135 });
    expect([...gateway.gateway.broker.subscriptions('c-loses')]).toEqual([]);
    expect([...gateway.gateway.broker.subscriptions('away')]).toEqual([]);
    expect(client.connected).toBe(true);
    await client.endAsync(true);
  });

  it('grants a permission immediately', async () => {
    const client = await user('gains', 'none');
    await expect(client.publishAsync('t/1', 'x', { qos: 1 })).rejects.toMatchObject({ code: 135 });
    await admin.done({ command: 'addClientRole', username: 'gains', rolename: 'all' });
    await expect(client.publishAsync('t/1', 'x', { qos: 1 })).resolves.toBeDefined();
    await client.endAsync(true);
  });

  it('refuses an UNSUBSCRIBE that an entry forbids', async () => {
    await admin.done({
      command: 'createRole',
      rolename: 'kept',
      acls: [
        { acltype: 'subscribePattern', topic: '#', allow: true },
        { acltype: 'unsubscribePattern', topic: 't/#', allow: false },
      ],
    });
    const client = await user('kept', 'kept');
    await client.subscribeAsync(['t/1', 'u/1']);
    expect(await unsubscribeCodes(client, ['t/1', 'u/1'])).toEqual([135, 0]);
    expect([...gateway.gateway.broker.subscriptions('c-kept')].map((one) => one.topicFilter)).toEqual(['t/1']);
    await client.endAsync(true);
  });

  it('judges clients without a name by the anonymous group', async () => {
    await admin.done(
      { command: 'createGroup', groupname: 'guests', roles: [{ rolename: 'all' }] },
      { command: 'setAnonymousGroup', groupname: 'guests' },
    );
    const guest = await dial(gateway.port, { clientId: 'guest' });
    await expect(guest.publishAsync('t/1', 'x', { qos: 1 })).resolves.toBeDefined();
    await expect(guest.publishAsync('u/1', 'x', { qos: 1 })).rejects.toMatchObject({ code: 135 });
    await admin.done({ command: 'setAnonymousGroup', groupname: '' });
    await expect(guest.publishAsync('t/1', 'x', { qos: 1 })).rejects.toMatchObject({ code: 135 });
    await guest.endAsync(true);
  });

  it('is never delivered to other subscribers or retained', async () => {
    const seen: string[] = [];
    const spy = await user('spy', 'admin');
    spy.on('message', (topic) => seen.push(topic));
    await spy.subscribeAsync(['$CONTROL/#', '#']);
    await admin.done({ command: 'createClient', username: 'secret', password: 'very secret' });
    await spy.subscribeAsync('$CONTROL/dynamic-security/v1');
    await spy.publishAsync(CONTROL, '{"commands":[{"command":"getClient","username":"spy"}]}', { qos: 1 });
    // Its response arrives after everything sent earlier.
    await expect.poll(() => seen).toEqual([`${CONTROL}/response`]);
    expect([...gateway.gateway.broker.retained('$CONTROL/#')]).toEqual([]);
    await spy.endAsync(true);
  });

  it('is accepted only from clients that an entry names', async () => {
    const client = await user('nobody');
    await expect(client.publishAsync(CONTROL, '{}', { qos: 1 })).rejects.toMatchObject({ code: 135 });
    await expect(client.subscribeAsync(`${CONTROL}/response`)).rejects.toMatchObject({ packet: { granted: [135] } });
    await client.endAsync(true);
  });

  it('is logged with its author, without the password', async () => {
    await admin.done({ command: 'createClient', username: 'logged', password: 'not to be seen' });
    const line = gateway.messages.findLast(({ id }) => id === 'AUTH-CHANGE');
    expect(line?.fields).toMatchObject({ user: 'admin', via: 'mqtt', command: 'createClient', name: 'logged' });
    expect(JSON.stringify(gateway.messages)).not.toContain('not to be seen');
  });

  it('is refused and has no effect while it cannot be written', async () => {
    const file = path.join(gateway.folder, 'tidegate.d', 'dynamic-security.json');
    const before = readFileSync(file);
    writeFileSync(file, '{}');
    const [{ error }] = await admin.run({ command: 'createClient', username: 'lost', password: 'p' });
    expect(error).toContain('modified by another process');
    expect(gateway.gateway.accounts.control(async () => ({}))?.user('lost')).toBeUndefined();
    writeFileSync(file, before);
    expect(await gateway.gateway.reload()).toMatchObject({ ok: true });
    await admin.done({ command: 'createClient', username: 'kept-again', password: 'p' });
  });

  it('is answered when it fails unexpectedly', async () => {
    const failing = vi.spyOn(Accounts.prototype, 'run').mockRejectedValueOnce(new Error('unexpected'));
    onTestFinished(() => failing.mockRestore());
    expect(await admin.run({ command: 'listClients' })).toMatchObject([{ error: 'Internal error' }]);
  });

  it('is bounded in bytes and in commands', async () => {
    const large = await admin.raw(JSON.stringify({ commands: [{ command: 'x'.repeat(1024 * 1024) }] }));
    expect(large.responses[0].error).toContain('larger than');
    const many = await admin.raw(JSON.stringify({ commands: Array(1001).fill({}) }));
    expect(many.responses[0].error).toBe('More than 1000 commands');
  });
});
