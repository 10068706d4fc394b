// Files as people save them: every format, with other line ends, encodings, odd spaces and quotes.

import { execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, test } from 'vitest';
import { loadAclFile } from '../../../src/core/auth/acl/file.ts';
import { WRITE } from '../../../src/core/auth/acl/tree.ts';
import { loadPasswordFile } from '../../../src/core/auth/password-file.ts';
import { readKey } from '../../../src/core/base/net/tls-files.ts';
import { parseBook } from '../../../src/core/credentials/accounts-file.ts';
import { PBKDF2 } from '../../../src/core/credentials/hash-formats.ts';
import { readPskFile } from '../../../src/core/transport/tls/psk.ts';
import { KeptText } from '../../../src/features/accounts/kept-text.ts';
import { watchedFiles } from '../../../src/features/proxy/part/watched-files.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { readIfThere } from '../../../src/gateway/edits/kept.ts';
import { passwd } from '../../../src/tools/cli/passwd.ts';
import { load, problems, warnings } from '../../harness/config-files.ts';
import { converted } from '../../harness/converting.ts';
import { tempFolder } from '../../harness/folders.ts';
import { fakeIo } from '../../harness/io.ts';
import { SAVED, WINDOWS_1252 } from '../../harness/saved-as.ts';

const fileOf = (content: string | Uint8Array): string => path.join(tempFolder({ f: content }), 'f');
const ANN = { username: 'ann', clientId: 'c', remoteAddress: '' };
const HASH = `$7$101$${Buffer.alloc(12).toString('base64')}$${Buffer.alloc(64).toString('base64')}`;
const rule = (topic: string): string =>
  `bridges.nng.pub.p { enable = true, pub_url = "inproc://p"\n forwards = [{ local_topic = ${topic}, remote_topic = a }] }`;

async function removeAnn(file: string): Promise<void> {
  const off = { create: false, force: false, batch: false, upgrade: false, password: null, iterations: null };
  await passwd({ ...off, file, user: 'ann', remove: true, hash: PBKDF2 }, fakeIo());
}

describe.each([...SAVED, WINDOWS_1252])('saved as %s', (_, save) => {
  test('HOCON, its includes and tidegate.d', () => {
    const files = {
      'more.conf': save('# Küche\nmqtt.max_qos = 1\n'),
      'tidegate.d/a.conf': save('// Küche\nlog.level = info\n'),
    };
    const { config } = load(save('# Küche\ninclude "more.conf"\nmqtt.max_mqueue_len = 7 # Tür\n'), { files });
    expect(config).toMatchObject({ mqtt: { maxQos: 1, maxMqueueLen: 7 }, log: { level: 'info' } });
    expect(problems(save('# Küche\n\nmqtt.max_qos = 9\n'))[0]).toMatch(/^3:16 mqtt.max_qos/);
  });
  test('TOML', () => {
    expect(load(save('# Küche\n[mqtt]\n# a\nmax_qos = 1 # Tür\n'), { ext: 'toml' }).config.mqtt.maxQos).toBe(1);
    expect(problems(save('# Küche\n[mqtt]\nmax_qos = 9\n'), { ext: 'toml' })[0]).toMatch(/^3:11 mqtt.max_qos/);
  });
  test('mosquitto.conf', () => {
    const { config } = converted(save('# Küche\nlistener 1884 127.0.0.1\nallow_anonymous true\n')).load();
    expect(config.listeners).toMatchObject([{ bind: '127.0.0.1:1884', allowAnonymous: true }]);
  });
  test("NanoMQ's key=value file", () => {
    const { config } = converted(save('# Küche\nurl=nmq-tcp://127.0.0.1:1884\nmsq_len=7\n'), 'old.conf').load();
    expect(config).toMatchObject({ listeners: [{ bind: '127.0.0.1:1884' }], mqtt: { maxMqueueLen: 7 } });
  });
  test('an ACL file', async () => {
    const acl = await loadAclFile(fileOf(save('# Küche\nuser ann\ntopic plant/#\ntopic deny plant/secret\n')));
    expect([acl.allows(ANN, 'plant/open', WRITE), acl.allows(ANN, 'plant/secret', WRITE)]).toEqual([true, false]);
  });
  test('a password file, also after `passwd -D`', async () => {
    const file = fileOf(save(`# Küche: 2\nann:${HASH}\nbob:${HASH}\n`));
    expect([...(await loadPasswordFile(file)).users.keys()]).toEqual(['ann', 'bob']);
    await removeAnn(file);
    expect([...(await loadPasswordFile(file)).users.keys()]).toEqual(['bob']);
  });
  test('pre-shared keys and PEM', () => {
    expect([...readPskFile(fileOf(save('# Küche\na:00ff\nb:01\n'))).keys()]).toEqual(['a', 'b']);
    const pem = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
    expect(readKey(fileOf(save(pem)), null)).toBe(pem);
  });
  test('JSON: users and server lists', async () => {
    const file = fileOf(save('{\n"clients": [{ "username": "ann" }]\n}\n'));
    expect([...parseBook((await new KeptText(file).read()).text ?? '').book.accounts.keys()]).toEqual(['ann']);
    expect(watchedFiles.parse(await watchedFiles.read(file, 1000), 'json')).toEqual({ clients: [{ username: 'ann' }] });
  });
});

test('`passwd` keeps the bytes of other lines, and leaves UTF-16 without a byte order mark alone', async () => {
  const others = `# \xb3\xf8\xb7\xbf\r\nJ\xfcrgen:${HASH}\r\n`;
  const file = fileOf(Buffer.from(`${others}ann:${HASH}\r\n`, 'latin1'));
  await removeAnn(file);
  expect(readFileSync(file, 'latin1')).toBe(others);
  await expect(removeAnn(fileOf(Buffer.from(`ann:${HASH}\n`, 'utf16le')))).rejects.toThrow('without a byte order mark');
});

test('a server list that is a named pipe is refused instead of waited for', async () => {
  const pipe = `${fileOf(Buffer.alloc(0))}.pipe`;
  execFileSync('mkfifo', [pipe]);
  await expect(watchedFiles.read(pipe, 1000)).rejects.toThrow('not a regular file');
});

describe('bytes that are not UTF-8 outside a comment are refused with their line', () => {
  const [, save] = WINDOWS_1252;
  test.each([
    ['conf', '\nlog.file = "Küche"', '2:14'],
    ['conf', '\nlog.file = Küche', '2:13'],
    ['conf', '\nlog.file = """Küche"""', '2:16'],
    ['conf', '\nlog.file\u00a0= a', '2:9'],
    ['toml', '[log]\nfile = "Küche"', '2:10'],
    ['toml', '[auth.password]\n"Jürgen" = "x"', '2:'],
  ])('%s %j', (ext, text, place) => {
    expect(problems(save(text), { ext })[0]).toMatch(new RegExp(`^${place}\\d* syntax: not UTF-8 text; save the file`));
  });
  test('mosquitto.conf, key=value, ACL and pre-shared keys', async () => {
    expect(() => converted(save('listener 1884\nacl_file Küche\n'))).toThrow(/:2:11: syntax: not UTF-8/);
    expect(() => converted(save('msq_len=7\nlog.file=Küche\n'), 'old.conf')).toThrow(/:2:11: syntax: not UTF-8/);
    await expect(loadAclFile(fileOf(save('user ann\ntopic deny Küche\n')))).rejects.toThrow(/:2: not UTF-8/);
    expect(() => readPskFile(fileOf(save('a:00\nKüche:01\n')))).toThrow(/line 2, column 2: not UTF-8/);
  });
  test('includes, drop-ins, accounts and server lists', async () => {
    const bad = save('\nlog.file = "Küche"');
    expect(problems('include "more.conf"', { files: { 'more.conf': bad } })[0]).toMatch(/2:14 syntax: not UTF-8/);
    expect(problems('', { files: { 'tidegate.d/a.conf': bad } })[0]).toMatch(/2:14 syntax: not UTF-8/);
    const json = fileOf(save('{\n"clients": [{ "username": "Jürgen" }] }'));
    await expect(new KeptText(json).read()).rejects.toThrow('line 2, column 29: not UTF-8');
    await expect(watchedFiles.read(json, 1000)).rejects.toThrow('line 2, column 29: not UTF-8');
  });
  test('an edit of the kept changes, which the next change would write back', async () => {
    const cwd = tempFolder({ 'a.conf': '', 'tidegate.d/50-console.conf': save('log.file = "Küche"') });
    const file = path.join(cwd, 'tidegate.d/50-console.conf');
    const kept = (await readIfThere(file)) ?? '';
    const loadKept = () => loadConfig({ file: 'a.conf', cwd, env: {}, kept });
    expect(loadKept).toThrow('50-console.conf:1:14: syntax: not UTF-8');
    // The gateway itself stores U+FFFD if a user has sent it.
    writeFileSync(file, kept);
    expect(loadKept).not.toThrow();
  });
});

describe('odd spaces and quotes', () => {
  test.each([
    'topic deny plant/secret\u00a0',
    'topic deny plant/secret \u200b',
    'topic deny \u3000plant/secret',
    'topic deny\u00a0plant/secret',
    'topic\u00a0deny\u00a0plant/secret',
    'topic deny\tplant/secret',
    'topic deny plant/\u200bsecret',
    'topic deny "plant/secret"',
    'topic deny “plant/secret”',
  ])('%j denies, with a warning', async (line) => {
    const acl = await loadAclFile(fileOf(`user ann\ntopic plant/#\n${line}\n`));
    expect([acl.allows(ANN, 'plant/open', WRITE), acl.allows(ANN, 'plant/secret', WRITE)]).toEqual([true, false]);
    expect(acl.warnings).toEqual([expect.stringMatching(/f:3: /)]);
  });
  test('the rules of a user apply in spite of a no-break space after the name', async () => {
    const acl = await loadAclFile(fileOf('pattern %u/#\nuser ann\u00a0\ntopic deny ann/secret\n'));
    expect(acl.allows(ANN, 'ann/secret', WRITE)).toBe(false);
  });
  test('a no-break space in mosquitto.conf loses neither an address nor an ACL file', () => {
    const result = converted('listener 1884\u00a0127.0.0.1\nacl_file\u00a0/etc/acl\u00a0\n');
    expect(result.load().config).toMatchObject({ listeners: [{ host: '127.0.0.1' }], auth: { aclFile: '/etc/acl' } });
    expect(result.err).toMatch(/1:1: line: has U\+00A0[\s\S]*2:1: line: has U\+00A0/);
  });
  test('TOML names a no-break space', () => {
    expect(problems('[mqtt]\nmax_qos =\u00a01\n', { ext: 'toml' })[0]).toMatch(/^2:.* this line has U\+00A0/);
  });
  test('a no-break space in a key=value file does not lose the line', () => {
    const result = converted('msq_len\u00a0= 7\u00a0\n', 'old.conf');
    expect(result.load().config.mqtt.maxMqueueLen).toBe(7);
    expect(result.err).toContain('msq_len: has U+00A0');
  });
  test.each(["'door'", '‘door’', '“door”', '„door“', "'front door'"])('HOCON %s gets a warning', (topic) => {
    expect(warnings(rule(topic))).toContainEqual(expect.stringMatching(/^2:30 .*local_topic: these quotes are part/));
  });
  test.each(['"door\u00a0"', '"do\u200bor"'])('%j gets a warning', (topic) => {
    expect(warnings(rule(topic))).toContainEqual(expect.stringMatching(/^2:30 .*local_topic: the text includes U\+/));
  });
  test.each(['"\'door\'"', "ann's", '"厨房\u3000门"'])('%j gets none', (topic) => {
    expect(warnings(rule(topic))).toEqual(warnings(rule('door')));
  });
});

describe('dynamic-security.json', () => {
  const convert = (json: string) => {
    const conf = 'listener 1884\nplugin mosquitto_dynamic_security.so\nplugin_opt_config_file d.json\n';
    return converted(conf, 'mosquitto.conf', { 'd.json': json }, { output: 'out.conf' });
  };
  test('a syntax error has its line and column', () => {
    const broken = '{\n  "clients": [\n    { "username": "ann", }\n  ]\n}\n';
    expect(() => parseBook(broken)).toThrow('line 3, column 26: not valid JSON');
    expect(() => convert(broken)).toThrow('d.json:3:26: syntax: not valid JSON');
  });
  test('entries that mosquitto has repeated are read; the last one counts, as there', () => {
    const [ann, group, role] = [
      { username: 'ann' },
      { groupname: 'g', clients: [{ username: 'ann' }] },
      { rolename: 'r' },
    ];
    const json = { clients: [ann, ann, { ...ann, disabled: true }], groups: [group, group], roles: [role, role] };
    const { cwd, err } = convert(JSON.stringify(json));
    expect(JSON.parse(readFileSync(path.join(cwd, 'out.conf.dynamic-security.json'), 'utf8'))).toMatchObject({
      clients: [{ username: 'ann', disabled: true }],
      groups: [group],
      roles: [role],
    });
    expect(err).toContain('/clients/2: ann differs from an earlier entry; this one counts');
  });
});

describe('mosquitto.conf keeps its meaning or says so', () => {
  test('without a listener, ::1 is reported', () => {
    expect(converted('allow_anonymous true\n').err).toMatch(/listener: .*127\.0\.0\.1 and ::1/);
  });
  test('log_dest none logs nowhere, and cancels only the destinations before it', () => {
    expect(converted('log_dest stdout\nlog_dest none\n').load().config.log.to).toEqual([]);
    expect(converted('log_dest stdout\nlog_dest none\nlog_dest file a.log\n').load().config.log.to).toEqual(['file']);
  });
});

describe('check warns of a listener that other machines reach', () => {
  const USERS = 'auth.password { ann = "x" }\n';
  const IN_CLEAR = expect.stringContaining('passwords cross the network in clear');
  test.each([
    `${USERS}listeners.tcp.bind = "0.0.0.0:1883"`,
    `${USERS}listeners.ws.bind = "[::]:8083/mqtt"`,
    'listeners.tcp { bind = "192.0.2.1:1883", password_file = "pw" }',
  ])('with passwords and without TLS: %j', (text) => expect(warnings(text)).toEqual([IN_CLEAR]));
  test.each([
    `${USERS}listeners.tcp.bind = "127.0.0.1:1883"`,
    `${USERS}listeners.ssl { bind = "0.0.0.0:8883", keyfile = k, certfile = c }`,
    `${USERS}listeners.tcp { bind = "0.0.0.0:1883", trusted_network = true }`,
    'auth.scram_file = s\nlisteners.tcp.bind = "0.0.0.0:1883"',
  ])('not of %j', (text) => expect(warnings(text)).toEqual([]));
  test('that admits anonymous clients', () => {
    expect(warnings('listeners.tcp { bind = "0.0.0.0:1883", allow_anonymous = true }')).toEqual([
      expect.stringContaining('listeners.tcp.allow_anonymous: anybody who reaches this listener can connect'),
    ]);
  });
});

test('a server list over its limit is refused with that limit', async () => {
  const file = fileOf('[]'.padEnd(1000));
  expect(await watchedFiles.read(file, 1000)).toHaveLength(1000);
  await expect(watchedFiles.read(file, 999)).rejects.toThrow('larger than 999 bytes');
});
