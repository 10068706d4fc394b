// What a change over REST or from a desk may not do: name files of its choice, and touch locked keys.
import { existsSync, linkSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { undeclaredFiles } from '../../../scripts/check/keys.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { namedFiles } from '../../../src/gateway/config/named-files.ts';
import { block } from '../../../src/gateway/config/schema/blocks.ts';
import { text } from '../../../src/gateway/config/schema/keys.ts';
import { ROOT } from '../../../src/gateway/config/schema/schema.ts';
import { Site } from '../../gateway/site.ts';
import { problems } from '../../harness/config-files.ts';
import { Fleet, PATIENT } from './fleet.ts';

const STORE = 'persistence { enable = true, path = "{dir}/data/site.db" }';
const PROXY = 'proxy.p { bind = "127.0.0.1:0", default = local }';
const LOG = 'proxy.p.access_log.file';
const OUTSIDE = "outside the gateway's own folders";
const CODE = 'export default { connected() {} };';
const loadOf = (conf: string) => loadConfig({ text: { text: conf, dialect: 'hocon' } });

/** A gateway with REST. Its `set` returns why a change was refused, or "ok". */
async function given(more = STORE) {
  const site = new Site();
  onTestFinished(() => site.remove());
  for (const folder of ['data', 'other']) mkdirSync(`${site.folder}/${folder}`, { mode: 0o755 });
  for (const file of ['other/notes', 'data/acl']) site.write(file, '');
  await site.start(
    `listeners.tcp.bind = "127.0.0.1:0", http_server { port = 0, auth_type = no_auth }\n${PROXY}\n${more}`,
  );
  const post = async (where: string, body: object): Promise<string> => {
    const answer = await site.call('POST', where, JSON.parse(JSON.stringify(body).replaceAll('{dir}', site.folder)));
    return answer.status === 200 ? 'ok' : JSON.stringify(answer);
  };
  const set = (key: string, value: string, query = '') => post(`/config${query}`, { values: { [key]: value } });
  return { site, post, set };
}

describe('a change from afar', PATIENT, () => {
  test('cannot roll out an access log onto any file, or load code from where it writes', async () => {
    const fleet = await Fleet.start();
    const site = await fleet.site('a', `${STORE}\n${PROXY}`);
    const notes = site.write('notes', 'mine');
    const rollOut = async (change: string): Promise<string> =>
      (await fleet.run(`sites rollout --settle 0 ${site.write('change', change)}`)).text;
    expect(await rollOut('proxy.p.access_log { file = "{dir}/notes", format = json }')).toContain(OUTSIDE);
    site.write('data/x.mjs', CODE);
    expect(await rollOut('plugins = ["data/x.mjs"]')).toContain('no code is loaded from there');
    expect(await rollOut('proxy.p.access_log { file = "{dir}/data/access", format = json }')).toContain('1 changed');
    expect([readFileSync(notes, 'utf8'), existsSync(`${site.folder}/data/access`)]).toEqual(['mine', true]);
  });

  test('writes outside the folders of the gateway with no key, and by no call', async () => {
    const { site, post, set } = await given();
    const keys = [LOG, 'log.dir', 'log.file', 'persistence.path', 'record.path', 'auth.dynamic_security.file'];
    for (const key of [...keys, 'sqlite.mounted_file_path'])
      for (const query of ['', '?keep=true', '?dry_run=true'])
        expect(await set(key, '{dir}/other/new.log', query), key + query).toContain(OUTSIDE);
    const patch = { proxy: { p: { access_log: { file: '{dir}/other/new.log' } } } };
    expect(await post('/config/patch', { patch })).toContain(OUTSIDE);
    expect(['other/new.log', 'tidegate.d'].filter((name) => existsSync(`${site.folder}/${name}`))).toEqual([]);
    for (const key of keys) expect(await set(key, `{dir}/data/more/${key}`, '?dry_run=true'), key).toBe('ok');
  });

  test('does not leave them by a link or by ..', async () => {
    const { site, set } = await given();
    const { folder } = site;
    mkdirSync(`${folder}/data/a/b`, { recursive: true });
    const links = { file: '../other/notes', dangling: `${folder}/other/new`, folder: '../other', deep: 'a/b' };
    for (const [name, target] of Object.entries({ ...links, loop: 'loop' }))
      symlinkSync(target, `${folder}/data/${name}`);
    linkSync(`${folder}/other/notes`, `${folder}/data/hard`);
    for (const file of [
      '../other/new',
      'file',
      'dangling',
      'folder/new',
      'folder/../new',
      'deep/../../new',
      '../data2/x',
    ])
      expect(await set(LOG, `{dir}/data/${file}`), file).toContain(OUTSIDE);
    expect(await set(LOG, '{dir}/data/loop')).toContain('too many symbolic links');
    for (const file of ['hard', 'a']) expect(await set(LOG, `{dir}/data/${file}`)).toContain('not an ordinary file');
    expect(await set(LOG, '{dir}/data/deep/../new')).toBe('ok');
  });

  test('leaves the other files in them alone', async () => {
    const { set } = await given(`${STORE}, auth.acl_file = "{dir}/data/acl", remote_changes.folders = "{dir}"`);
    for (const [file, why] of [
      ['data/site.db', 'belongs to persistence.path'],
      ['data/site.db-wal', 'belongs to persistence.path'],
      ['data/site-audit.jsonl', 'belongs to persistence.path'],
      ['data/dynamic-security.json', 'belongs to auth.dynamic_security.file'],
      ['data/acl', 'belongs to auth.acl_file'],
      ...['site.conf', 'tidegate.d/.previous.json', 'data/helper.mjs', 'node_modules/x/index'].map((file) => [
        file,
        'code or configuration',
      ]),
    ])
      expect(await set(LOG, `{dir}/${file}`), file).toContain(why);
    expect(await set('listeners.unix.path', '{dir}/tidegate.d/9.conf')).toContain('code or configuration');
    for (const file of ['data/site.log', 'other/notes']) expect(await set(LOG, `{dir}/${file}`)).toBe('ok');
  });

  test('places only logs and databases in a folder that also holds the configuration', async () => {
    const { site, set } = await given('persistence.path = "{dir}/site.db"');
    for (const file of ['notes', '.profile', 'other/a.log']) expect(await set(LOG, `{dir}/${file}`)).toContain(OUTSIDE);
    expect(await set(LOG, '{dir}/access.log')).toBe('ok');
    site.write('mine.mjs', CODE);
    expect(await set('plugins', 'mine.mjs', '?keep=true')).toBe('ok');
    expect(await set('plugins', 'access.log', '?keep=true')).toContain('no code is loaded from there');
  });

  test('may use the folders of its service, and make sockets elsewhere', async () => {
    const { site, set } = await given('');
    vi.stubEnv('LOGS_DIRECTORY', `${site.folder}/other`);
    onTestFinished(() => void vi.unstubAllEnvs());
    expect([await set(LOG, '{dir}/other/access'), await set('listeners.unix.path', '{dir}/s')]).toEqual(['ok', 'ok']);
  });

  test('does not widen the folders with what it has kept, or run a plugin to try it', async () => {
    const { site, set } = await given(`${STORE}, log { to = file, file = "{dir}/site.log" }`);
    expect(await set('remote_changes.folders', '/')).toContain('is locked');
    mkdirSync(`${site.folder}/tidegate.d`);
    site.write('tidegate.d/50-console.conf', 'record.path = "{dir}/other/a.db"');
    await site.start();
    expect([await set('log.level', 'info'), await set(LOG, '{dir}/other/b.log')]).toEqual([
      'ok',
      expect.stringContaining(OUTSIDE),
    ]);
    site.write('data/x.mjs', `import fs from 'node:fs'; fs.writeFileSync('{dir}/ran', ''); ${CODE}`);
    symlinkSync('data/x.mjs', `${site.folder}/link.mjs`);
    expect(await set('plugins', 'link.mjs', '?keep=true')).toContain('no code is loaded from there');
    expect(existsSync(`${site.folder}/ran`)).toBe(false);
  });

  test('neither sends a file to a server nor shows it in an answer', async () => {
    const { site, post, set } = await given();
    site.write('other/secret', 'hush-hush\nhush-hush hush-hush\n');
    expect(await set('persistence.password_file', '{dir}/other/secret')).toContain('would be sent to a server');
    const keys = [
      'auth.password_file',
      'auth.acl_file',
      'auth.scram_file',
      'auth.jwt.keyfile',
      'listeners.tcp.acl_file',
    ];
    const file = '{dir}/other/secret';
    const answers = [
      ...(await Promise.all(keys.map((key) => set(key, file, '?dry_run=true')))),
      await post('/config/patch', { patch: { validation: { v: { topics: ['a'], schema_file: file } } } }),
      await post('/config/patch', { patch: { listeners: { ssl: { bind: '127.0.0.1:0', psk_file: file } } } }),
      await post('/config/patch', { patch: { upstreams: { u: { discover: { type: 'file', path: file } } } } }),
    ];
    expect(answers.filter((answer) => answer.includes('hush'))).toEqual([]);
    expect(site.logged.filter((line) => JSON.stringify(line).includes('hush'))).toEqual([]);
  });
});

describe('a locked key', PATIENT, () => {
  test('is changed by no call, and only by its file', async () => {
    const bridge = 'bridges.mqtt.b { server = "mqtt-tcp://127.0.0.1:1", enable = false }';
    const locks = 'remote_changes.locked = [plugins, mqtt.max_qos, "bridges.mqtt.*.server", persistence]';
    const { site, post, set } = await given(`${bridge}, mqtt.max_qos = 1, ${locks}`);
    for (const answer of [
      await set('plugins', 'x.mjs'),
      await set('mqtt.max_qos', '2', '?keep=true'),
      await set('sqlite.enable', 'true'),
      await set('remote_changes.locked', 'log'),
      await post('/config/patch', { patch: { mqtt: null } }),
      await post('/config/patch', { patch: { bridges: { mqtt: { b: null } } } }),
      await post('/config/patch', { patch: { bridges: { mqtt: { c: { server: 'mqtt-tcp://127.0.0.1:2' } } } } }),
      JSON.stringify(await site.call('DELETE', '/bridges/b')),
    ])
      expect(answer).toContain('is locked');
    expect([await set('mqtt.max_mqueue_len', '5'), await set('bridges.mqtt.b.clientid', 'x')]).toEqual(['ok', 'ok']);
    site.write('site.conf', readFileSync(`${site.folder}/site.conf`, 'utf8').replace('max_qos = 1', 'max_qos = 0'));
    expect((await site.call('POST', '/reload')).data.changed).toEqual(['mqtt']);
  });

  test('that is misspelt is refused', () => {
    const right = ['plugins', 'auth.password.u', '"*.tls"', '"listeners.*.bind"', '"listeners.tcp.*.bind"'];
    const refused = problems(`remote_changes.locked = [plugin, auth.anonymous, log.level.x, ${right}]`);
    expect(refused.map((line) => /(\S+) is not a key/.exec(line)?.[1])).toEqual([
      'plugin',
      'auth.anonymous',
      'log.level.x',
    ]);
  });
});

describe('the keys that name files', () => {
  test('are all declared', () => {
    const fresh = {
      key_file: text({ text: '' }),
      table: text({ text: '', example: '/etc/t' }),
      name: text({ text: '' }),
    };
    expect(undeclaredFiles(block(fresh, { text: '', unknown: 'error' }))).toEqual(['key_file', 'table']);
    expect(undeclaredFiles(ROOT)).toEqual([]);
  });

  test('are found in lists and named blocks, and known to be idle', () => {
    const { tree } = loadOf(`log.dir = logs, plugins = [a.mjs]
      listeners.ssl { enable = false, keyfile = k, certfile = c }
      listeners.ssl.two { bind = "127.0.0.1:1", keyfile = k2, certfile = c2, cacertfile = ca }
      listeners.ssl.two.verify_peer = false
      listeners.ssl.two.certificates = [{ servername = n, keyfile = k3, certfile = c3 }]
      bridges.nng.pub.p { enable = true, pub_url = ["ipc:///run/p", "tcp://127.0.0.1:1"] }
      bridges.mqtt.b { server = "tls+mqtt-tcp://h:1", ssl { cacertfile = "-----BEGIN X", certfile = bc, keyfile = bk } }`);
    expect(
      namedFiles(tree).map(({ key, path, use, isUsed }) => `${key} ${path} ${use}${isUsed ? '' : ' idle'}`),
    ).toEqual([
      'listeners.ssl.keyfile k secret idle',
      'listeners.ssl.certfile c read idle',
      'listeners.ssl.two.keyfile k2 secret',
      'listeners.ssl.two.certfile c2 read',
      'listeners.ssl.two.cacertfile ca read',
      'listeners.ssl.two.certificates[0].keyfile k3 secret',
      'listeners.ssl.two.certificates[0].certfile c3 read',
      'bridges.nng.pub.p.pub_url /run/p socket',
      'bridges.mqtt.b.ssl.keyfile bk secret',
      'bridges.mqtt.b.ssl.certfile bc read',
      'plugins a.mjs code',
      'log.dir and log.file logs/tidegate.log log idle',
    ]);
  });
});
