// `tidegate restore`: what it refuses, what it sets aside, and backups that are damaged or forged.
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  chmodSync,
  chownSync,
  cpSync,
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
import { expect, test } from 'vitest';
import { tempFolder } from '../../harness/folders.ts';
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
    [
      'run the install.sh',
      () => [rmSync(list), cpSync(plant.at(MAIN_FILE), `${plant.backup}/saved/etc/tidegate.toml`)],
    ],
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

test('it writes through no new link, and sets no folder aside', async () => {
  const plant = await Plant.afterCrash();
  const outside = tempFolder({ victim: 'untouched' });
  const untouched = contentsOf(outside);
  rmSync(plant.at('data'), { recursive: true });
  symlinkSync(outside, plant.at('data'));
  await expectRefusal(plant, 'through a link', '--force');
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

test('a place that --set has named needs it again', async () => {
  const plant = await Plant.create();
  const set = ['--set', 'auth.password_file=users'];
  plant.write('users', '');
  await plant.run(['backup', '-c', MAIN_FILE, plant.backup, ...set]);
  rmSync(plant.at('users'));
  await expectRefusal(plant, 'does it need --set');
  expect((await plant.restore(...set)).stdout).toMatch(/^create .*\/users /m);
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
