// `tidegate restore`: what it refuses, what it sets aside, and backups that are damaged or forged.

import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  appendFileSync,
  chmodSync,
  chownSync,
  cpSync,
  lchownSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { type Manifest, readManifest } from '../../../src/features/backup/manifest.ts';
import { tempFolder } from '../../harness/folders.ts';
import { canMount } from '../../harness/mounts.ts';
import { CONF, contentsOf, MAIN_FILE, ODD, Plant } from './plant.ts';

async function expectRefusal(plant: Plant, text: string, ...words: string[]): Promise<void> {
  const before = contentsOf(plant.folder);
  expect(await plant.restore(...words)).toMatchObject({ code: 1, stderr: expect.stringContaining(text) });
  expect(contentsOf(plant.folder)).toEqual(before);
}

test('it refuses a running gateway, even one without a store whose files are gone', async () => {
  const plant = await Plant.create('listeners.tcp.bind = "127.0.0.1:0", log.level = info');
  rmSync(plant.at('tidegate.d'), { recursive: true });
  await plant.gateway.start();
  await plant.save();
  rmSync(plant.at(MAIN_FILE));
  await expectRefusal(plant, `running as process ${plant.gateway.pid}`, '--force');
});

test('only --force replaces files, and it keeps the old ones with their logs', async () => {
  const plant = await Plant.afterCrash();
  plant.write('tidegate.d/50-console.conf', 'rules.store.enable = false');
  plant.write('data/t.db.old', 'from an earlier restore');
  await expectRefusal(plant, '--force');
  const before = contentsOf(plant.folder);
  const dry = await plant.restore('--dry-run', '--force');
  expect(contentsOf(plant.folder)).toEqual(before);
  expect(dry.stdout).toMatch(/^replace .*data\/t\.db \(\S+ 0640\), keeping t\.db\.old-2$/m);
  expect(dry.stdout).toContain(`unchanged  ${plant.at(ODD).replace('\n', '\\x0a')}\n`);

  const done = await plant.restore('--force');
  expect(done.stdout.split('\n').slice(0, -2)).toEqual(dry.stdout.split('\n').slice(0, -2));
  expect(contentsOf(plant.folder)).toMatchObject({
    'data/t.db.old': before['data/t.db.old'],
    'data/t.db.old-2': before['data/t.db'],
    'data/t.db.old-2-wal': before['data/t.db-wal'],
    'data/rows.db.old-wal': before['data/rows.db-wal'],
    'tidegate.d/50-console.conf.old': before['tidegate.d/50-console.conf'],
  });
  expect((await plant.restore()).stdout).not.toMatch(/^(create|replace)/m);
  await plant.gateway.start();
  await plant.publish('3');
  await expect.poll(() => plant.rows()).toEqual(['1', '3']);
});

test('one damaged table is restored alone, and gets the rows that have waited for it', async () => {
  const plant = await Plant.create();
  await plant.gateway.start();
  await plant.publish('1');
  await expect.poll(() => plant.rows()).toEqual(['1']);
  await plant.save();
  await plant.gateway.stop();
  for (const ending of ['-wal', '-shm']) rmSync(plant.at(`data/rows.db${ending}`), { force: true });
  plant.write('data/rows.db', 'damaged'.repeat(1000));
  plant.write('tidegate.d/20-later.conf', '');
  await plant.gateway.start();
  await plant.publish('2');
  await plant.gateway.stop();
  await expectRefusal(plant, 'no table other', '--table', 'other', '--force');
  await expectRefusal(plant, 'name it with --workdir', '--table', 'rows', '--workdir', plant.at('moved'));
  const before = contentsOf(plant.folder);
  expect((await plant.restore('--table', 'rows', '--force')).code).toBe(0);
  const changed = Object.entries(contentsOf(plant.folder)).filter(([name, sum]) => before[name] !== sum);
  expect(changed.map(([name]) => name)).toEqual(['data/rows.db', 'data/rows.db.old']);
  await plant.gateway.start();
  await expect.poll(() => plant.rows()).toEqual(['1', '2']);
});

test('tables that share a file are restored only together', async () => {
  const plant = await Plant.create(`${CONF}tables.alarms.path = "./data/rows.db"`);
  plant.write('data/rows.db', '');
  await plant.save();
  await expectRefusal(plant, 'add --table alarms', '--table', 'rows', '--force');
  expect((await plant.restore('--table', 'rows', '--table', 'alarms', '--force')).code).toBe(0);
});

test('a damaged or forged backup changes nothing', async () => {
  const plant = await Plant.afterCrash();
  const [whole, outside] = [tempFolder(), tempFolder()];
  cpSync(plant.backup, whole, { recursive: true });
  const [list, rows] = [plant.copyOf('backup.json'), plant.copyOf('rows.db')];
  const edit = (from: string, to: string) => () => writeFileSync(list, readFileSync(list, 'utf8').replace(from, to));
  const moveTo = (place: string) => () =>
    plant.forge(({ files }) => files.push({ ...files[1], path: place, real: path.resolve(plant.folder, place) }));
  const replaceRows = (make: () => unknown) => () => [rmSync(rows), make()];
  const cases: [string, () => unknown][] = [
    ['the copy is damaged', () => truncateSync(rows, 1024)],
    ['the copy is damaged', () => appendFileSync(plant.copyOf('archive.db'), '\0')],
    ['no such file', () => rmSync(rows)],
    ['not a plain file', replaceRows(() => symlinkSync(path.join(whole, path.basename(rows)), rows))],
    ['not a plain file', replaceRows(() => execFileSync('mkfifo', [rows]))],
    ['no such file', () => rmSync(list)],
    ['not JSON', () => truncateSync(list, 100)],
    ['checksum', () => writeFileSync(list, 'null')],
    ['checksum', edit('"0640"', '"0644"')],
    ['a newer Tidegate', edit('"format": 1', '"format": 2')],
    [
      'files.1.name is not valid',
      () => plant.forge(({ files }) => Object.assign(files[1], { name: `../${files[1].name}` })),
    ],
    ['does not name', moveTo(`${outside}/evil`)],
    ['does not name', moveTo(`../${path.basename(outside)}/evil`)],
    ['does not name', moveTo('tidegate.d/evil.mjs')],
    ['does not name', moveTo('data/t.db-wal')],
  ];
  for (const [text, spoil] of cases) {
    rmSync(plant.backup, { recursive: true });
    cpSync(whole, plant.backup, { recursive: true });
    spoil();
    await expectRefusal(plant, text, '--force');
  }
  expect(contentsOf(outside)).toEqual({});
});

test('a forged list neither leads a file elsewhere nor makes it set-user-id', async () => {
  const plant = await Plant.create();
  const outside = tempFolder();
  await plant.save();
  plant.forge(({ files }) => Object.assign(files[0], { mode: '6755', real: `${outside}/evil` }));
  expect((await plant.restore('--force')).code).toBe(0);
  expect([statSync(plant.at(MAIN_FILE)).mode & 0o7777, contentsOf(outside)]).toEqual([0o755, {}]);
});

test('it writes through no new link to a file, and sets no folder aside', async () => {
  const plant = await Plant.afterCrash();
  const outside = tempFolder({ victim: 'untouched' });
  const untouched = contentsOf(outside);
  rmSync(plant.at('data'), { recursive: true });
  symlinkSync(`${outside}/unmounted`, plant.at('data'));
  await expectRefusal(plant, 'mount its disk', '--force');
  rmSync(plant.at('data'));
  mkdirSync(plant.at('data/rows.db'), { recursive: true });
  await expectRefusal(plant, 'rows.db is not a plain file', '--force');
  rmSync(plant.at('data/rows.db'), { recursive: true });
  for (const name of ['t.db', '.t.db.restoring', 'rows.db-wal'])
    symlinkSync(`${outside}/victim`, plant.at(`data/${name}`));
  symlinkSync(`${outside}/new`, plant.at('data/rows.db'));
  await expectRefusal(plant, 'in the way');
  expect((await plant.restore('--force')).code).toBe(0);
  expect(contentsOf(outside)).toEqual(untouched);
  expect(contentsOf(plant.folder)['data/t.db.old']).toBe(`-> ${outside}/victim`);
});

test('links that the gateway had at the backup stay, and get its files', async () => {
  const plant = await Plant.create();
  const disk = tempFolder();
  symlinkSync(disk, plant.at('data'));
  renameSync(plant.at(ODD), `${disk}/acl`);
  symlinkSync(`${disk}/acl`, plant.at(ODD));
  plant.write('data/rows.db', '');
  await plant.save();
  const before = [contentsOf(plant.folder), contentsOf(disk).acl];
  for (const name of ['acl', 'rows.db']) rmSync(`${disk}/${name}`);
  expect((await plant.restore()).code).toBe(0);
  expect([contentsOf(plant.folder), contentsOf(disk).acl]).toEqual(before);
  expect(contentsOf(disk)).toHaveProperty(['rows.db']);
});

test('a link to a second disk is named if it is lost, and followed once the user has made one', async () => {
  const plant = await Plant.create();
  const [disk, newDisk] = [tempFolder(), tempFolder()];
  symlinkSync(disk, plant.at('data'));
  plant.write('data/rows.db', '');
  await plant.save();
  rmSync(plant.at('data'));
  expect((await plant.restore()).stderr).toContain(`warning: ${plant.at('data')} was a link to ${disk},`);
  rmSync(plant.at('data'), { recursive: true });
  symlinkSync(newDisk, plant.at('data'));
  expect((await plant.restore()).stderr).not.toContain('warning');
  expect(Object.keys(contentsOf(newDisk))).toEqual(['rows.db']);
});

test.skipIf(process.getuid?.() !== 0)(
  "root does not follow a stranger's link to its own folder (needs root)",
  async () => {
    const plant = await Plant.afterCrash();
    rmSync(plant.at('data'), { recursive: true });
    symlinkSync(tempFolder(), plant.at('data'));
    lchownSync(plant.at('data'), 54_321, 54_321);
    await expectRefusal(plant, 'a link of another user', '--force');
  },
);

test.each(['outside', 'inside'])('certificates that another program renews %s the folder stay', async (where) => {
  const system = tempFolder({ 'authorities/0a0a0a0a.0': 'distrusted since', 'authorities/0b0b0b0b.0': 'old' });
  const certbot = where === 'outside' ? tempFolder() : '{dir}/certbot';
  const plant = await Plant.create(`${CONF}bridges.mqtt.off { enable = false, server = "mqtts://h"
    ssl { cacertfile = "${system}/authorities", certfile = "${certbot}/live.pem", keyfile = own.key } }`);
  const folder = certbot.replace('{dir}', plant.folder);
  const renew = (name: string): void => {
    mkdirSync(folder, { recursive: true });
    writeFileSync(`${folder}/${name}`, name);
    rmSync(`${folder}/live.pem`, { force: true });
    symlinkSync(name, `${folder}/live.pem`);
  };
  renew('1.pem');
  plant.write('own.key', 'saved');
  await plant.save();
  renew('2.pem');
  plant.write('own.key', 'spoilt');
  rmSync(`${system}/authorities/0a0a0a0a.0`);
  writeFileSync(`${system}/authorities/0b0b0b0b.0`, 'new');
  const before = [contentsOf(folder), contentsOf(system)];
  const { code, stdout } = await plant.restore('--force');
  expect([code, stdout.match(/^left alone /gm)?.length]).toEqual([0, 3]);
  expect([contentsOf(folder), contentsOf(system)]).toEqual(before);
  expect(readFileSync(plant.at('own.key'), 'utf8')).toBe('saved');

  // On a new machine, the gateway needs the copies.
  for (const gone of [folder, system]) rmSync(gone, { recursive: true });
  expect((await plant.restore()).code).toBe(0);
  expect([readFileSync(`${folder}/live.pem`, 'utf8'), Object.keys(contentsOf(system)).length]).toEqual(['1.pem', 2]);
});

test.skipIf(!canMount())(
  'a file that is mounted stays, and the rest is restored (needs root and loop devices)',
  async () => {
    const plant = await Plant.afterCrash();
    const mounted = plant.at('parts/tables.conf');
    execFileSync('mount', ['--bind', `${tempFolder({ other: '# other' })}/other`, mounted]);
    onTestFinished(() => void execFileSync('umount', [mounted]));
    const { code, stdout } = await plant.restore('--force');
    expect([code, stdout]).toEqual([0, expect.stringContaining(`left alone ${mounted}: it is mounted`)]);
    expect(stdout).toMatch(/^replace .*data\/t\.db /m);
  },
);

test.each([
  ['this version', () => {}],
  ['1.4.0', (manifest: Manifest) => void delete manifest.layout],
])(
  'a backup of %s is restored without its variables and --set, also one table beside a damaged store',
  async (_, age) => {
    const plant = await Plant.create(`${CONF}variables.text = \${PW}`, { PW: 'x' });
    await plant.start();
    await plant.gateway.stop();
    plant.write('users', '');
    await plant.run(['backup', '-c', MAIN_FILE, plant.backup, '--set', 'auth.password_file=users'], {
      env: { PW: 'x' },
    });
    plant.forge(age);
    const before = readManifest(plant.backup).files.map((file) => file.path);
    rmSync(plant.folder, { recursive: true });
    expect((await plant.restore()).code).toBe(0);
    expect(Object.keys(contentsOf(plant.folder)).sort()).toEqual(before.sort());
    expect(before).toEqual(expect.arrayContaining(['users', 'data/t.db', 'data/rows.db']));

    appendFileSync(plant.copyOf('t.db'), '\0');
    plant.write('data/rows.db', 'damaged');
    expect(await plant.restore('--table', 'rows', '--force')).toMatchObject({ code: 0 });
    expect(readFileSync(plant.at('data/rows.db.old'), 'utf8')).toBe('damaged');
  },
);

test('a table of a backup of 1.4.0 is found by its name, although its configuration is refused today', async () => {
  const plant = await Plant.afterCrash();
  const text = `${readFileSync(plant.copyOf(MAIN_FILE), 'utf8')}\ntables.rows.keep = 30m\n`;
  writeFileSync(plant.copyOf(MAIN_FILE), text);
  plant.forge((manifest) => {
    delete manifest.layout;
    Object.assign(manifest.files[0], { bytes: text.length, sha256: createHash('sha256').update(text).digest('hex') });
  });
  plant.write('data/rows.db', 'damaged');
  expect(await plant.restore('--table', 'rows', '--force')).toMatchObject({ code: 0 });
  expect(readFileSync(plant.at('data/rows.db.old'), 'utf8')).toBe('damaged');
});

test('a file is on the disk before it gets its name', async () => {
  const plant = await Plant.afterCrash();
  const spy = `const fs = require('node:fs'), { fsyncSync, renameSync } = fs, synced = new Set();
    fs.fsyncSync = (fd) => (synced.add(fs.fstatSync(fd).ino), fsyncSync(fd));
    fs.renameSync = (from, to) => {
      const stats = fs.lstatSync(from);
      if (stats.isFile()) fs.writeSync(2, synced.has(stats.ino) ? 'synced ' : 'UNSYNCED ');
      renameSync(from, to);
    };
    require('node:module').syncBuiltinESMExports();`;
  const env = { NODE_OPTIONS: `--require ${tempFolder({ 'spy.cjs': spy })}/spy.cjs` };
  const { stderr } = await plant.run(['restore', plant.backup, '--workdir', tempFolder()], { env });
  expect(stderr).toMatch(/^(?:synced ){6,}$/);
});

test.skipIf(process.getuid?.() !== 0)('owners return by name, and a stranger gets nothing (needs root)', async () => {
  const plant = await Plant.create();
  const [daemon, nameless] = [Number(execFileSync('id', ['-u', 'daemon'])), 54_321];
  chownSync(plant.at('tidegate.d'), daemon, nameless);
  chmodSync(plant.at('tidegate.d'), 0o2750);
  chownSync(plant.at(ODD), daemon, nameless);
  chmodSync(plant.at(ODD), 0o640);
  await plant.save();
  plant.forge(({ files }) => Object.assign(files[0], { user: 'no-such-user', group: 'no-such-group', mode: '0660' }));
  rmSync(plant.folder, { recursive: true });
  expect((await plant.restore()).stderr).toMatch(/user no-such-user .*\n.*group no-such-group /);
  const rights = ['tidegate.d', ODD, MAIN_FILE].map((name) => statSync(plant.at(name)));
  expect(rights.map(({ uid, gid, mode }) => [uid, gid, mode & 0o7777])).toEqual([
    [daemon, nameless, 0o2750],
    [daemon, nameless, 0o640],
    [0, 0, 0o600],
  ]);
});
