// `tidegate backup`, judged by what a restored gateway has.
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { inventoryOf } from '../../../src/gateway/installation/inventory.ts';
import { tempFolder } from '../../harness/folders.ts';
import { freePort } from '../../harness/port.ts';
import { poll } from '../../harness/wait.ts';
import { CONF, contentsOf, MAIN_FILE, ODD, Plant } from './plant.ts';

async function rebuild(plant: Plant): Promise<void> {
  await plant.gateway.kill();
  rmSync(plant.folder, { recursive: true });
  expect(await plant.restore()).toMatchObject({ code: 0, stderr: '' });
  await plant.start();
}

test.each(['running', 'stopped', 'killed'])('a %s gateway is rebuilt from its backup', async (state) => {
  const plant = await Plant.create();
  chmodSync(plant.at(ODD), 0o640);
  await plant.start();
  const absent = await plant.client('absent', true);
  await absent.subscribe('sensor/#');
  await absent.end();
  await plant.publish('1');
  if (state !== 'running') await (state === 'stopped' ? plant.gateway.stop() : plant.gateway.kill());
  expect(await plant.save()).toMatchObject({ code: 0, stderr: '' });

  const copies = readdirSync(plant.backup).map((name) => path.join(plant.backup, name));
  expect(copies.map((copy) => path.basename(copy)).join(' ')).toMatch(
    /^1-kill.conf 2-tables.conf 3-10-record.conf 4-a_c_l__ (\d-t-realms.json )?\d-t.db \d-rows.db \d-t-archive.db backup.json$/,
  );
  expect([plant.backup, ...copies].filter((one) => statSync(one).mode & 0o077)).toEqual([]);
  // As a disk without modes would bring them.
  for (const copy of copies) chmodSync(copy, 0o777);
  await rebuild(plant);
  expect([ODD, 'data'].map((name) => statSync(plant.at(name)).mode & 0o777)).toEqual([0o640, 0o750]);
  const returned = await plant.client('absent', true);
  await expect.poll(() => returned.messages).toEqual(['sensor/a 1 1']);
  await expect.poll(() => plant.rows()).toEqual(['1']);
});

test('each reading that was acknowledged before a backup is in the rebuilt table once', async () => {
  const plant = await Plant.create(`${CONF}tables.rows.commit_interval = 1500ms`);
  await plant.start();
  const device = await plant.client();
  const sent: string[] = [];
  let isSending = true;
  const sending = (async () => {
    while (isSending)
      if ((await device.publish('sensor/a', String(sent.length))) === 'puback 0') sent.push(String(sent.length));
  })();
  await expect.poll(() => sent.length).toBeGreaterThan(50);
  const before = sent.length;
  expect((await plant.save({ cwd: '/' })).code).toBe(0);
  isSending = false;
  await sending;
  await rebuild(plant);
  await plant.publish('last');
  await expect.poll(async () => (await plant.rows()).at(-1)).toBe('last');
  const rows = await plant.rows();
  expect(rows.slice(0, before)).toEqual(sent.slice(0, before));
  expect(new Set(rows).size).toBe(rows.length);
});

test('a table of the user with a text in double quotes is saved while it is written', async () => {
  const plant = await Plant.create();
  // Our SQLite makes no such table, but other programs do.
  const sql = `CREATE TABLE own (state CHECK (state IN ('on', 'off'))); INSERT INTO own VALUES ('on');
    PRAGMA writable_schema = ON; UPDATE sqlite_master SET sql = replace(sql, '''', '"')`;
  mkdirSync(plant.at('data'), { recursive: true });
  const code = "new (require('libsql'))(process.argv[1]).exec(process.argv[2])";
  execFileSync(process.execPath, ['-e', code, plant.at('data/rows.db'), sql]);
  await plant.start();
  await plant.publish('1');
  await expect.poll(() => plant.rows()).toEqual(['1']);
  expect(await plant.save()).toMatchObject({ code: 0, stderr: '' });
  expect(readFileSync(plant.copyOf('rows.db'), 'latin1')).toContain('IN ("on", "off")');
  await rebuild(plant);
  expect(await plant.rows()).toEqual(['1']);
});

test('the copy of a stopped store forgets the packet ids that clients will use again', async () => {
  const plant = await Plant.create();
  await plant.start();
  const publish = async (payload: string): Promise<void> => {
    const device = await plant.client('device', true);
    // Without its PUBREL, the id stays in the store.
    const packet = {
      cmd: 'publish',
      topic: 'sensor/a',
      payload,
      qos: 2,
      retain: false,
      dup: false,
      messageId: 7,
    } as const;
    device.stream.pause();
    device.send(packet);
    await expect.poll(() => plant.rows()).toContain(payload);
    await plant.publish('barrier');
  };
  await publish('old');
  await plant.gateway.stop();
  await plant.save();
  await rebuild(plant);
  await publish('new');
});

test('a gateway whose control socket is out of reach is asked at its http_server', async () => {
  const plant = await Plant.create(`${CONF}http_server { auth_type = no_auth, port = ${await freePort()} }`);
  await plant.start();
  await plant.publish('1');
  const env = { TIDEGATE_RUN: tempFolder(), TIDEGATE_URL: 'http://127.0.0.1:1' };
  expect(await plant.save({ env })).toMatchObject({ code: 0, stderr: '' });
  const refused = await plant.run(['restore', plant.backup, '--force'], { env });
  expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining('t.db is in use') });
});

test('it names what it cannot copy, and shows no password', async () => {
  const plant = await Plant.create(`persistence { url = "postgres://ann:secret@127.0.0.1:1/plant", password_file = pw }
    tables.far.url = "mysql://ann:secret@127.0.0.1:1/plant"
    tables.new.path = new.db
    plugins = ["plugin.mjs"]
    bridges.mqtt.off { enable = false, server = "tls+mqtt-tcp://127.0.0.1:1", ssl { cacertfile = authorities, keyfile = none, certfile = none } }`);
  for (const name of ['pw', 'authorities/a.0', 'authorities/A.0', 'data/dynamic-security.json', 'data/scram.secret'])
    plant.write(name, name);
  plant.write('data/tidegate-logins.json', '');
  plant.write('plugin.mjs', "import 'node:fs';\nimport { x } from './helper.mjs';");
  const env = { TIDEGATE__tables__far__password: 'secret' };
  const { code, stdout, stderr } = await plant.save({ env });
  expect([code, stderr.replaceAll('not in the backup: ', '').split('\n')]).toEqual([
    0,
    [
      'new.db (tables.new.path), which does not exist',
      'data/tidegate-archive.db (record.path), which does not exist',
      expect.stringMatching(/^postgres:\/\/ann:\*\*\*@.* \(persistence.url\)/),
      expect.stringMatching(/^mysql:\/\/ann:\*\*\*@.* \(tables.far.url\)/),
      'TIDEGATE__tables__far__password; start the restored gateway with the same',
      './helper.mjs, which plugin.mjs imports',
      '',
    ],
  ]);
  const workdir = tempFolder();
  expect((await plant.restore('--workdir', workdir)).code).toBe(0);
  const { [ODD]: _, 'parts/tables.conf': __, 'data/tidegate-logins.json': ___, ...needed } = contentsOf(plant.folder);
  expect(contentsOf(workdir)).toEqual(needed);
  expect(stdout).toMatch(/^8 files saved/m);
});

test('it names the variables that its configuration reads', async () => {
  const plant = await Plant.create(`${CONF}auth.password.ann = \${PW}\nmqtt.max_qos = \${?UNSET}`);
  expect((await plant.save({ env: { PW: 'secret' } })).stderr).toContain(
    'not in the backup: PW; start the restored gateway with the same',
  );
});

test('it makes no backup of a sample with which no gateway has run', async () => {
  const plant = await Plant.create(`${CONF}auth.acl_file = absent.acl`);
  expect(await plant.save()).toMatchObject({ code: 1, stderr: expect.stringContaining('no gateway has run') });
});

test.each([
  ['a table that only it has', CONF],
  ['an unfinished edit', `${CONF}mqtt {`],
])('a running gateway is saved whole without its environment, beside %s', async (_, edited) => {
  const env = { TIDEGATE__persistence__path: 'disk/own.db', PW: 'secret', XDG_RUNTIME_DIR: tempFolder() };
  const conf = `${CONF}tables.extra.path = extra.db\nbridges.mqtt.off { enable = false, server = "mqtt://h", password = \${PW} }`;
  const plant = await Plant.create(conf, { ...env, TIDEGATE_RUN: '' });
  await plant.gateway.start();
  await plant.publish('1');
  await poll(() => existsSync(plant.at('extra.db-shm')) && existsSync(plant.at('disk/own-archive.db-shm')));
  plant.gateway.conf = edited;
  const { code, stderr } = await plant.save({ cwd: '/' });
  expect([code, stderr.includes('the edit of')]).toEqual([0, edited !== CONF]);
  await plant.gateway.kill();
  rmSync(plant.folder, { recursive: true });
  expect((await plant.restore()).stderr).toContain('TIDEGATE__persistence__path; start the restored gateway');
  expect(existsSync(plant.at('extra.db'))).toBe(true);
  await plant.gateway.start();
  const client = await plant.client();
  await client.subscribe('sensor/#');
  await expect.poll(() => client.messages).toHaveLength(1);
});

test.each(['tidegate.d/10.conf', 'tidegate.d'])(
  'a drop-in that runs is saved, although %s has been moved',
  async (moved) => {
    const plant = await Plant.create();
    const text = 'tables.two.path = two.db\n';
    plant.write('tidegate.d/10.conf', text);
    await plant.gateway.start();
    renameSync(plant.at(moved), plant.at('moved'));
    if (moved === 'tidegate.d') plant.gateway.conf = `${CONF}mqtt {`;
    else plant.write('tidegate.d/30.conf', 'mqtt {');
    const { code, stderr } = await plant.save();
    expect([code, stderr.includes('30.conf, which')]).toEqual([0, moved !== 'tidegate.d']);
    await plant.gateway.stop();
    expect((await plant.restore('--force')).code).toBe(0);
    expect(readFileSync(plant.at('tidegate.d/10.conf'), 'utf8')).toBe(text);
    await plant.gateway.start();
  },
);

test('the store of a stopped service is found by the variables of its unit', async () => {
  const plant = await Plant.create(`${CONF}auth.password.ann = \${PW}`, {
    TIDEGATE__persistence__path: 'a b.db',
    PW: 'x',
  });
  await plant.gateway.start();
  await plant.gateway.stop();
  const unit = [
    `ExecStart={ path=tidegate ; argv[]=tidegate start -c ${plant.at(MAIN_FILE)} }`,
    `WorkingDirectory=${plant.folder}`,
    'Environment=MALLOC_ARENA_MAX=1 "TIDEGATE__persistence__path=a b.db"',
    `EnvironmentFiles=${tempFolder({ secrets: 'PW="x"' })}/secrets (ignore_errors=no)`,
    'EnvironmentFiles=/nonexistent (ignore_errors=yes)',
  ];
  const bin = tempFolder();
  writeFileSync(`${bin}/systemctl`, `#!/bin/sh\ncat <<'END'\n${unit.join('\n')}\nEND\n`, { mode: 0o755 });
  const { stdout } = await plant.save({ cwd: '/', env: { PATH: `${bin}:${process.env.PATH}` } });
  expect(stdout).toMatch(/ a b\.db$/m);
});

test('history that waits and the folder of a socket are saved; unkept changes and access lists are named', async () => {
  const plant = await Plant.create(`${CONF}listeners.unix.path = "{dir}/sockets/mqtt"`);
  mkdirSync(plant.at('sockets'));
  chmodSync(plant.at('sockets'), 0o2770);
  // History waits in that file only while nothing is recorded. A running thread would move it into the archive.
  plant.write('tidegate.d/10-record.conf', '');
  await plant.gateway.start();
  await poll(() => existsSync(plant.at('data/rows.db-shm')));
  plant.write('data/t-archive.db-pending', 'rows');
  await plant.run(['ctl', 'set', 'mqtt.max_qos=1']);
  // Not every file system has access control lists, so `ls` only claims one.
  const bin = tempFolder();
  const ls = '#!/bin/sh\ncase "$3" in */rows.db) echo -rw-r-----+ ;; *) echo "-rw-r----- " ;; esac\n';
  writeFileSync(`${bin}/ls`, ls, { mode: 0o755 });
  const { stderr } = await plant.save({ env: { PATH: `${bin}:${process.env.PATH}` } });
  expect(stderr.replaceAll('not in the backup: ', '').split('\n')).toEqual([
    'the change of mqtt.max_qos, which was not kept',
    `the access control list of ${plant.at('data/rows.db')}; save it with getfacl`,
    '',
  ]);
  await plant.gateway.kill();
  rmSync(plant.folder, { recursive: true });
  expect((await plant.restore()).stderr).toBe(stderr);
  expect(readFileSync(plant.at('data/t-archive.db-pending'), 'utf8').split('\n')[0]).toBe('rows');
  expect(statSync(plant.at('sockets')).mode & 0o7777).toBe(0o2770);
});

test('it makes no backup in the wrong working folder, of a damaged database, or over anything', async () => {
  const plant = await Plant.afterCrash();
  const parent = tempFolder();
  const refusal = async (name: string, cwd?: string): Promise<string> => {
    const { code, stderr } = await plant.save({ cwd }, path.join(parent, name));
    expect(code).toBe(1);
    return stderr;
  };
  expect(await refusal('b', parent)).toContain("run backup in the gateway's working folder");
  expect(await refusal('unmounted/b')).toContain('no such file or folder');
  mkdirSync(`${parent}/folder`);
  symlinkSync('nowhere', `${parent}/link`);
  for (const name of ['folder', 'link']) expect(await refusal(name)).toContain('exists');
  for (const name of ['data/rows.db', 'data/t.db']) {
    for (const ending of ['-wal', '-shm']) rmSync(plant.at(name + ending), { force: true });
    writeFileSync(plant.at(name), Buffer.alloc(4096, 1));
    expect(await refusal('b')).toMatch(new RegExp(`cannot copy ${name}: .*move it away`));
  }
  expect(readdirSync(parent)).toEqual(['folder', 'link']);
  expect(existsSync(plant.at('data/t.db'))).toBe(true);
});

test("the store comes before the tables, also if NanoMQ's block names it", () => {
  const folder = tempFolder({
    [MAIN_FILE]: 'tables.a.path = a.db, sqlite.mounted_file_path = old, record.path = r.db',
  });
  const files = inventoryOf([loadConfig({ file: path.join(folder, MAIN_FILE) })], folder).places;
  const databases = files.filter(({ kind }) => kind === 'store' || kind === 'database');
  expect(databases.map((one) => one.path)).toEqual(['old/tidegate.db', 'a.db', 'r.db']);
});
