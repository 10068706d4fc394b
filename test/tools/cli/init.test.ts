// `tidegate init`: the generated configuration passes the checks and starts.
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { check } from '../../../src/tools/cli/check.ts';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { KINDS } from '../../../src/tools/cli/init/drafts.ts';
import { tempFolder } from '../../harness/folders.ts';
import { fakeIo } from '../../harness/io.ts';

let folder: string;
beforeAll(() => {
  folder = tempFolder();
});

async function run(...argv: string[]) {
  const io = fakeIo();
  const code = await runCli(argv, io);
  return { code, out: io.stdout.text(), err: io.stderr.text() };
}

describe('tidegate init', () => {
  it.each(KINDS)('%s is a configuration that check accepts, readable only by its owner', async (kind) => {
    const file = path.join(folder, `${kind}.conf`);
    expect(await run('init', kind, '-o', file)).toMatchObject({ code: 0, err: '' });
    expect(statSync(file).mode & 0o777).toBe(0o600);
    for (const name of ['passwd', 'postgres.password', 'ca.pem', 'hub.pem', 'hub.key'])
      writeFileSync(path.join(folder, name), '');
    const io = fakeIo();
    const env = { CENTRAL_USER: 'u', CENTRAL_PASSWORD: 'p' };
    expect(await check({ config: file }, io, { env, cwd: folder })).toBe(0);
    // A draft with passwords for MQTT cannot know one for the console.
    expect(io.stderr.text()).toMatch(/^(?:.*http_server\.users: .*ctl user set.*\n)?$/);
    expect(await check({ config: file }, fakeIo(), { env: {}, cwd: folder })).toBe(0);
  });

  it.each([
    ['nats', { 'set/#': false, 'setpoint/#': true }],
    ['rabbitmq', { 'set/#': false, 'setpoint/pump': true }],
    ['azure-iot-hub', { 'set/cloud': false }],
  ])('%s, which uses MQTT 3.1.1, retains setpoints and no command', async (kind, retained) => {
    const file = path.join(folder, `retains-${kind}.conf`);
    await run('init', kind, '-o', file);
    const [{ subscription }] = loadConfig({ file, env: {}, cwd: folder }).config.bridges.mqtt;
    expect(Object.fromEntries(subscription.map(({ localTopic, retain }) => [localTopic, retain]))).toEqual(retained);
  });

  it('prints without -o and does not overwrite an existing file', async () => {
    const file = path.join(folder, 'own.conf');
    writeFileSync(file, '# mine\n');
    expect((await run('init', 'local')).out).toContain('listeners.tcp');
    expect(await run('init', 'local', '-o', file)).toMatchObject({ code: 1, err: expect.stringContaining('--force') });
    expect(readFileSync(file, 'utf8')).toBe('# mine\n');
    expect((await run('init', 'local', '-o', file, '--force')).code).toBe(0);
  });

  it.each(['central', 'rabbitmq', 'nats'])('%s with a server without TLS has no warning', async (kind) => {
    const file = path.join(folder, `plain-${kind}.conf`);
    const { out } = await run('init', kind, '-o', file, '--server', 'mqtt-tcp://b.local:1883');
    expect(out).toContain(`in ${file}: clientid, topics`);
    const io = fakeIo();
    expect(await check({ config: file }, io, { env: {}, cwd: folder })).toBe(0);
    expect(io.stderr.text()).toMatch(/^.*\(note\).*\n$/);
  });

  it('accepts the address of a central broker, and refuses other arguments', async () => {
    expect((await run('init', 'central', '--server', 'tls+mqtt-tcp://b.local:8883')).out).toContain(
      'server    = "tls+mqtt-tcp://b.local:8883"',
    );
    expect((await run('init', 'central', '--server', 'x"y')).code).toBe(64);
    expect((await run('init', 'local', '--server', 'mqtt://b')).code).toBe(64);
    expect((await run('init', 'nothing')).code).toBe(64);
  });
});

describe('tidegate init in place of another file', () => {
  async function replace(old: string, kind = 'database', [from, to] = ['tidegate.conf', 'tidegate.conf']) {
    const own = tempFolder();
    writeFileSync(path.join(own, from), old);
    const { code, err } = await run('init', kind, '-o', path.join(own, to), '--force');
    expect(code).toBe(0);
    return { err, store: loadConfig({ file: path.join(own, to) }).config.persistence };
  }
  const packaged = readFileSync('etc/debian/tidegate.conf', 'utf8');

  it.each(KINDS.filter((kind) => kind !== 'standby'))("%s goes on with the service's store", async (kind) => {
    for (const to of ['tidegate.conf', 'tidegate.toml']) {
      const { err, store } = await replace(packaged, kind, ['tidegate.conf', to]);
      expect([store.path, err]).toEqual([
        '/var/lib/tidegate/tidegate.db',
        expect.stringMatching(/^note: .*goes on.*\n$/),
      ]);
    }
  });

  it.each([
    ['persistence { path = "a \\"b\\" $&.db", max_size = 5 GB }', 'a "b" $&.db', 5 * 2 ** 30],
    ['persistence { path = old.db, max_size = 0 }, no_such_key = 1', 'old.db', 0],
    [`persistence.path = old.db, log.dir = \${ONLY_THE_SERVICE_HAS_THIS}`, 'old.db', 2 ** 30],
    ['sqlite { mounted_file_path = "/data" }', '/data/tidegate.db', 2 ** 30],
    ['persistence { enable = false, path = old.db, max_size = 5MB }', 'data/tidegate.db', 2 ** 30],
  ])('after %s, the store is %s', async (old, file, maxSize) => {
    for (const to of ['tidegate.conf', 'tidegate.toml'])
      expect((await replace(old, 'database', ['tidegate.conf', to])).store).toMatchObject({ path: file, maxSize });
  });

  it('names the data that it leaves behind, and a file that it cannot read', async () => {
    const rows = 'tables.t.path = rows.db, rules.r { from = [a], set.a = topic, to_table = t }';
    expect((await replace(`${packaged}\n${rows}`)).err).toContain('does not use rows.db');
    expect((await replace(packaged, 'standby')).err).toContain('does not use /var/lib/tidegate/tidegate.db');
    expect((await replace('persistence.url = "postgres://u:secret@db/a"')).err).toMatch(/^[^@]*persistence\.url[^@]*$/);
    expect((await replace('persistence {')).err).toContain('could not be read');
  });

  it('a second gateway in the same folder gets a store of its own', async () => {
    const { err, store } = await replace(packaged, 'hub', ['tidegate.conf', 'hub.conf']);
    expect([store.path, err]).toEqual(['data/hub.db', '']);
  });
});
