// `check` and `doctor` report what only the parts of a gateway find, and start none of them.
import { once } from 'node:events';
import { chmodSync, chownSync, mkdirSync, readdirSync } from 'node:fs';
import net, { type AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { Site } from '../../gateway/site.ts';
import { fakeIo } from '../../harness/io.ts';

async function run(command: string, conf: string, more: Record<string, string> = {}) {
  const [site, io] = [new Site(), fakeIo()];
  onTestFinished(() => site.remove());
  site.write('junk', 'junk');
  for (const [name, text] of Object.entries(more)) site.write(name, text);
  const file = site.write('site.conf', `listeners.tcp.bind = "127.0.0.1:0"\n${conf}`);
  const code = await runCli([...command.split(' '), '-c', file], io);
  return { code, text: io.stdout.text() + io.stderr.text(), files: readdirSync(site.folder).sort() };
}

test.for([
  ['auth.jwt.secret = short', /a start would fail: .*secret/],
  ['auth.ldap { url = "ldap://127.0.0.1:1", base_dn = "dc=x", user_filter = "(a=" }', /a start would fail: .*filter/],
  ['auth.jwt.keyfile = "{dir}/junk"', /a start would fail: .*(junk|key)/],
  ['listeners.ssl { bind = "127.0.0.1:0", keyfile = "{dir}/junk", certfile = "{dir}/junk" }', /would fail: .*junk/],
  ['webhook { url = "https://127.0.0.1:1", tls.ciphers = NONSENSE }', /a start would fail: .*cipher/],
  ['auth.password_file = "{dir}/none"', /none/],
  ['persistence.path = "{dir}/junk/a.db"', /junk/],
] as const)('%s fails check and doctor', async ([conf, why]) => {
  expect(await run('check', conf)).toMatchObject({ code: 78, text: expect.stringMatching(why) });
  expect(await run('doctor --no-peers', conf)).toMatchObject({ code: 1, text: expect.stringMatching(why) });
});

test.for([
  ['auth.acl_file = "{dir}/acl"', { acl: Buffer.from('topic read a\n', 'utf16le').toString('latin1') }, /UTF-16/],
  ['auth.password_file = "{dir}/pw"', { pw: `a:PBKDF2$sha512$100000$c2FsdA==$${'A'.repeat(86)}==` }, /another program/],
  ['plugins = [a.mjs]', { 'a.mjs': 'export default (' }, /a start would fail: .*plugins/],
] as const)('check fails for the contents of %s', async ([conf, files, why]) => {
  const { code, text } = await run('check', conf, files);
  expect([code, text]).toEqual([78, expect.stringMatching(why)]);
  expect(text).not.toMatch(/: ok|passwd -U/);
  expect((await run('check --files', conf, files)).code).toBe(0);
});

test('check runs no code of a plugin, which may need what the running gateway holds', async () => {
  const plugin = 'throw new Error("the port is in use");\nexport default { authorizePublish: () => true };';
  expect((await run('check', 'plugins = [a.mjs]', { 'a.mjs': plugin })).code).toBe(0);
});

test.runIf(process.getuid?.() === 0)("check as root accepts a plugin of the service's account", async () => {
  const site = new Site();
  onTestFinished(() => site.remove());
  chownSync(site.write('a.mjs', 'export default { authorizePublish: () => true };'), 65534, 65534);
  expect(await runCli(['check', '-c', site.write('site.conf', 'plugins = [a.mjs]')], fakeIo())).toBe(0);
});

/** Runs `check` beside the folder and the file `closed`, which this account may not use. */
async function checkWithoutRights(conf: string) {
  const [site, io] = [new Site(), fakeIo()];
  const file = site.write('site.conf', `listeners.tcp.bind = "127.0.0.1:0"\n${conf}`);
  // This also loads the code, which the other account may not be able to read.
  await runCli(['check', '-c', file], fakeIo());
  mkdirSync(`${site.folder}/folder`, 0o555);
  chmodSync(site.write('closed', ''), 0);
  for (const open of [site.folder, file]) chmodSync(open, 0o755);
  const isRoot = process.getuid?.() === 0;
  if (isRoot) process.seteuid?.(65534);
  try {
    return { code: await runCli(['check', '-c', file], io), text: io.stderr.text() };
  } finally {
    if (isRoot) process.seteuid?.(0);
    await site.remove();
  }
}

test.for([
  'persistence.path = "{dir}/folder/a.db"',
  'listeners.ssl { bind = "127.0.0.1:0", keyfile = "{dir}/closed", certfile = "{dir}/closed" }',
  'auth.password_file = "{dir}/closed"',
  'auth.dynamic_security.file = "{dir}/closed"',
  'http_server { auth_type = jwt, jwt.public.keyfile = "{dir}/closed" }',
])('check only warns if its own account lacks the permission for %s', async (conf) => {
  const { code, text } = await checkWithoutRights(conf);
  expect([code, text]).toEqual([0, expect.stringMatching(/(closed|folder).*\(warning\)/)]);
});

test('a denied permission does not hide a mistake from check', async () => {
  const found = await checkWithoutRights('persistence.path = "{dir}/folder/a.db", auth.jwt.secret = short');
  expect(found).toMatchObject({ code: 78, text: expect.stringMatching(/a start would fail: .*secret/) });
});

test('check says what other accounts may do at a console without users', async () => {
  const note = /other accounts .* viewers; .*tidegate ctl user set admin --role admin --keep; \/metrics then needs/;
  expect(await run('check', 'http_server {}')).toMatchObject({ code: 0, text: expect.stringMatching(note) });
  for (const conf of ['', 'http_server.auth_type = no_auth', 'http_server { username = a, password = long-enough }'])
    expect((await run('check', conf)).text).not.toMatch(note);
});

test('check names the accounts without a role beside an ACL file', async () => {
  const book = {
    clients: [{ username: 'bare' }, { username: 'own', roles: [{ rolename: 'r' }] }, { username: 'member' }],
    groups: [{ groupname: 'g', roles: [{ rolename: 'r' }], clients: [{ username: 'member' }] }],
    roles: [{ rolename: 'r', acls: [] }],
  };
  const files = { acl: 'topic read a', book: JSON.stringify(book) };
  const accounts = 'auth.dynamic_security.file = "{dir}/book"';
  const beside = await run('check', `${accounts}, auth.acl_file = "{dir}/acl"`, files);
  expect([beside.code, beside.text]).toEqual([0, expect.stringMatching(/have no role.*: bare \(warning\)/)]);
  expect((await run('check', accounts, files)).text).not.toContain('no role');
});

test('check names every missing file with its line', async () => {
  const { text } = await run('check', 'auth.scram_file = "/none/a"\nplugins = [none.mjs]');
  expect(text).toMatch(/:2:\d+: auth.scram_file: .* cannot be read.*\n.*:3:\d+: plugins: none.mjs/);
});

test('check writes nothing, binds nothing and connects to nothing', async () => {
  let calls = 0;
  const server = net.createServer((socket) => socket.destroy() && calls++);
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const at = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const conf = `persistence.path = "{dir}/data/a.db", record.topics = ["#"], metrics.bind = "${at}"
    auth { dynamic_security {}, jwt { jwks_url = "http://${at}", audience = a }, ldap { url = "ldap://${at}", base_dn = "dc=x" } }
    proxy.p { bind = "127.0.0.1:0", default = u, access_log.file = "{dir}/a.log" }, upstreams.u.servers = [{ addr = "${at}" }]
    bridges.mqtt.b.server = "mqtt-tcp://${at}", site { name = a, bridge = b }, tracing.url = "http://${at}"`;
  const { code, text, files } = await run('check', conf);
  expect([code, files, calls]).toEqual([0, ['junk', 'site.conf'], 0]);
  expect(text).not.toContain('would fail');
});
