// Variables of the environment that look like ours and have no effect.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: ${...} is HOCON here
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { formatProblem } from '../../../src/gateway/config/problem.ts';
import { entryPointWarnings } from '../../../src/gateway/config/variables.ts';

function warnings(env: Record<string, string>, text = ''): string[] {
  const all = loadConfig({ text: { text, dialect: 'hocon' }, env }).warnings;
  return all.filter(({ at }) => at.file.startsWith('environment')).map(formatProblem);
}

test.for([
  ['TIDEGATE_ALLOW_ANONYMUS', 'TIDEGATE__auth__allow_anonymous'],
  ['TIDEGATE_LOG_LEVEL', 'TIDEGATE__log__level'],
  ['TIDEGATE_LISTENERS_TCP_BIND', 'TIDEGATE__listeners__tcp__bind'],
  ['TIDEGATE_BRIDGES_MQTT_MY_HUB_SSL_KEY_PASSWORD', 'TIDEGATE__bridges__mqtt__my_hub__ssl__key_password'],
  ['TIDEGATE_PASWORD', 'TIDEGATE_PASSWORD'],
  ['TIDEGATE_listen', 'TIDEGATE_LISTEN'],
])('%s is taken for %s, and its value is not shown', ([name, meant]) => {
  expect(warnings({ [name]: 'secret' })).toEqual([`environment ${name}: has no effect: did you mean ${meant}?`]);
});

test.for([
  ['TIDEGATE_AUTH__ALLOW_ANONYMOUS', 'TIDEGATE__auth__allow_anonymous'],
  ['TIDEGATE_ALLOW_ANONYMOUS', 'TIDEGATE__auth__allow_anonymous'],
  ['tidegate__auth__allow_anonymous', 'TIDEGATE__auth__allow_anonymous'],
  ['TIDEGATE_AUTH_PASSWORD_FILE', 'TIDEGATE__auth__password_file'],
  ['TIDEGATE_AUTH__PASSWORD__ANN', 'TIDEGATE__auth__password__ann'],
  ['TIDEGATE_HTTP_SERVER_PASSWORD_FILE', 'TIDEGATE__http_server__password_FILE'],
])('%s spells %s, which guards, so it is an error', ([name, meant]) => {
  const error = new RegExp(`environment ${name}: has no effect: did you mean ${meant}\\?$`);
  expect(() => warnings({ [name]: 'secret' })).toThrow(error);
});

test('a name that resembles no key gets the general form', () => {
  for (const name of ['TIDEGATE_PORT', 'TIDEGATE_COLOUR', `TIDEGATE_BRIDGES_MQTT${'_X'.repeat(500)}`])
    expect(warnings({ [name]: '1883' })).toEqual([expect.stringContaining('TIDEGATE__section__key')]);
});

test('a warning counts among those about access if the variable was meant to keep somebody out', () => {
  const env = { TIDEGATE_ALLOW_ANONYMUS: 'false', TIDEGATE_LOG_LEVEL: 'info', TIDEGATE_PASSWORD: 'x' };
  const all = loadConfig({ text: { text: '', dialect: 'hocon' }, env }).warnings;
  expect(all.map(({ access }) => access === true)).toEqual([true, false, true]);
});

test("the image's login needs TIDEGATE_LISTEN, unless it is there for ctl", () => {
  const WEB = 'http_server { username = admin, password = long-enough-1 }';
  for (const name of ['TIDEGATE_PASSWORD', 'TIDEGATE_PASSWORD_FILE', 'TIDEGATE_USERNAME']) {
    expect(warnings({ [name]: 'x' })).toEqual([expect.stringMatching(/: sets no login: set TIDEGATE_LISTEN/)]);
    // `ctl --user admin` reads the password, but never TIDEGATE_USERNAME.
    expect(warnings({ [name]: 'x' }, WEB)).toHaveLength(name === 'TIDEGATE_USERNAME' ? 1 : 0);
    expect(warnings({ [name]: 'x', TIDEGATE_URL: 'http://gateway:8081' })).toEqual([]);
    expect(warnings({ [name]: 'x', TIDEGATE_USER: 'admin' })).toHaveLength(1);
    expect(warnings({ [name]: 'x', TIDEGATE_USER: 'admin' }, WEB)).toEqual([]);
    expect(warnings({ [name]: 'x', TIDEGATE_LISTEN: '::' })).toEqual([]);
    expect(warnings({ [name]: '' })).toEqual([]);
  }
});

test('a start warns of TIDEGATE_LISTEN if the entry point has not run', () => {
  expect(entryPointWarnings({ TIDEGATE_LISTEN: '::' })).toHaveLength(1);
  expect(entryPointWarnings({ TIDEGATE_LISTEN: '::', TIDEGATE__listeners__tcp__bind: '[::]:1883' })).toEqual([]);
});

test('variables to which the file refers get no warning', () => {
  const text = `auth.password { a = \${TIDEGATE_PASSWORD}, b = \${?TIDEGATE_B} }
    upstreams.u.servers = [{ addr = "127.0.0.1:1" }]
    proxy.p { bind = "127.0.0.1:2", default = u, set.username = "\${env.TIDEGATE_C}" }`;
  expect(warnings({ TIDEGATE_PASSWORD: 'x', TIDEGATE_B: 'y', TIDEGATE_C: 'z' }, text)).toEqual([]);
});

test.for(['TIDEGATE', 'TIDEGATE_MQTT', 'TIDEGATE_LOG'])('nor do those of the Kubernetes service %s', (service) => {
  const url = 'tcp://10.0.0.11:1883';
  const links = {
    ...{ SERVICE_HOST: '10.0.0.11', SERVICE_PORT: '1883', SERVICE_PORT_MQTT_TLS: '8883', PORT: url },
    ...{ PORT_1883_TCP: url, PORT_1883_TCP_PROTO: 'tcp', PORT_1883_TCP_PORT: '1883', PORT_1883_TCP_ADDR: '10.0.0.11' },
  };
  const env = Object.fromEntries(Object.entries(links).map(([name, value]) => [`${service}_${name}`, value]));
  expect(warnings(env)).toEqual([]);
});

test('nor does any variable that a command or a packaged script reads', () => {
  const root = join(import.meta.dirname, '../../..');
  const names = ['src', 'etc'].flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' })
      .filter((file) => /\.(ts|sh|service|yaml)$|-slot$/.test(file))
      .flatMap((file) => readFileSync(join(root, folder, file), 'utf8').match(/TIDEGATE_[A-Z][A-Z_]*/g) ?? []),
  );
  expect(names).toContain('TIDEGATE_SIGNING_KEY');
  expect(warnings(Object.fromEntries(names.map((name) => [name, 'x'])))).toEqual([]);
});
