// `check` and `doctor` report what only the parts of a gateway find, and start none of them.
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import net, { type AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../src/cli/cli.ts';
import { Site } from '../gateway/site.ts';
import { fakeIo } from '../harness/io.ts';

async function run(command: string, conf: string) {
  const [site, io] = [new Site(), fakeIo()];
  onTestFinished(() => site.remove());
  site.write('junk', 'junk');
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
] as const)('%s is a warning of check and a failure of doctor', async ([conf, why]) => {
  expect(await run('check', conf)).toMatchObject({ code: 0, text: expect.stringMatching(why) });
  expect(await run('doctor --no-peers', conf)).toMatchObject({ code: 1, text: expect.stringMatching(why) });
});

test('check names a missing file of any block once, with its line', async () => {
  const { text } = await run('check', 'auth.scram_file = "/none/a"\nplugins = [none.mjs]');
  expect(text).toMatch(/ok, 2 warnings\n.*:2:\d+: auth.scram_file: .* cannot be read.*\n.*:3:\d+: plugins: none.mjs/);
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
