// `tidegate store`: check, export and import of databases.
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { Readable } from 'node:stream';
import { gunzipSync } from 'node:zlib';
import { afterAll, afterEach, expect, test } from 'vitest';
import { systemClock } from '../../../../src/core/base/clock.ts';
import { laneKey } from '../../../../src/core/mqtt/queued.ts';
import { openDatabase } from '../../../../src/core/store/sqlite/driver.ts';
import type { Journal } from '../../../../src/core/store/store.ts';
import { runCli } from '../../../../src/tools/cli/cli.ts';
import { checkStore, exportStore, importStore } from '../../../../src/tools/cli/store/store.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { fakeIo, Sink } from '../../../harness/io.ts';
import {
  crashCopy,
  loadWhole,
  message,
  queued,
  session,
  settled,
  storePath,
  subscription,
  testJournal,
  type Whole,
} from '../../../harness/journal.ts';
import { SAVED } from '../../../harness/saved-as.ts';
import { bundledScript } from '../../../harness/script.ts';

let open: Journal[] = [];
afterEach(async () => {
  await Promise.all(open.map((journal) => journal.close()));
  open = [];
});

async function command(...argv: string[]): Promise<{ code: number; stderr: string }> {
  const io = fakeIo();
  const code = await runCli(argv, io);
  return { code, stderr: io.stderr.text() };
}

async function load(path: string): Promise<Whole> {
  const { journal } = testJournal(path);
  open.push(journal);
  return loadWhole(journal);
}

async function filled(): Promise<string> {
  const { journal, path } = testJournal(storePath());
  open.push(journal);
  await loadWhole(journal);
  const body = message('t/\u{1F6AA}', Buffer.from([0, 255, 10]), {
    qos: 2,
    properties: { correlationData: Buffer.from([1, 2]), userProperties: [['a', 'b']], contentType: 'x' },
  });
  journal.sessionPut(session("c'); --", { expiresAt: Number.POSITIVE_INFINITY, username: 'u' }));
  journal.sessionPut(session('d', { version: 4 }));
  journal.subscriptionPut('d', subscription('a/#', { qos: 2, subscriptionIdentifier: 5 }));
  journal.messageQueued('d', queued(3, body, 'sent', { qos: 2, subscriptionIdentifiers: [5] }));
  journal.messageQueued("c'); --", queued(9, body));
  journal.inboundPut('d', 77);
  journal.willPut('d', { message: message('w'), dueAt: 12 });
  journal.retainedPut(message('r', 'v', { retain: true }));
  journal.messageQueued(laneKey('mqtt:up', 3), queued(4, body, 'sent', { priority: 3, tag: 2, label: 'up/#' }));
  journal.messageQueued(laneKey('mqtt:up', 'dead'), queued(1, body, 'queued', { priority: 3, reason: 'too large' }));
  expect(await settled(journal)).toBe(0);
  return path;
}

test('export and import give the same store', async () => {
  const path = await filled();
  const out = new Sink();
  await exportStore(crashCopy(path), out);
  const copy = storePath();
  expect(await importStore(copy, Readable.from([out.text()]), false)).toBe(out.text().trimEnd().split('\n').length);
  expect(await load(copy)).toEqual(await load(crashCopy(path)));
});

test.each(SAVED)('import reads an export that was saved as %s, however it is cut', async (_, save) => {
  const path = await filled();
  const out = new Sink();
  await exportStore(crashCopy(path), out);
  const bytes = save(out.text());
  const copy = storePath();
  await importStore(copy, Readable.from([bytes.subarray(0, 1), bytes.subarray(1, 101), bytes.subarray(101)]), false);
  expect(await load(copy)).toEqual(await load(crashCopy(path)));
});

test('import refuses a line that is not UTF-8', async () => {
  const input = Readable.from([Buffer.from('\n{"type":"retained","topic":"Küche"}\n', 'latin1')]);
  await expect(importStore(storePath(), input, false)).rejects.toThrow('not UTF-8 text');
});

test('a store created before the clock was set keeps its remaining times through export and import', async () => {
  const { journal, path } = testJournal(storePath(), { clock: { ...systemClock, now: () => 5000 } });
  open.push(journal);
  await loadWhole(journal);
  const expiresAt = 5000 + 3_600_000;
  journal.sessionPut(session('c', { expiresAt }));
  journal.messageQueued('c', queued(1, message('q', 'v', { expiresAt })));
  journal.willPut('c', { message: message('w'), dueAt: expiresAt });
  journal.retainedPut(message('r', 'v', { retain: true, expiresAt }));
  expect(await settled(journal)).toBe(0);
  const out = new Sink();
  await exportStore(crashCopy(path), out);
  const copy = storePath();
  await importStore(copy, Readable.from([out.text()]), false);
  const { sessions, retained } = await load(copy);
  const [{ session: stored, queue, will }] = sessions;
  const times = [stored.expiresAt, queue[0]?.message.expiresAt, will?.dueAt, retained[0]?.expiresAt];
  expect(times.map((ms) => Math.round((Number(ms) - Date.now()) / 60_000))).toEqual([60, 60, 60, 60]);
  expect(will?.message.expiresAt).toBe(0);
});

test('import reads a named pipe from its first byte', async () => {
  const path = storePath();
  mkdirSync(dirname(path), { recursive: true });
  spawnSync('mkfifo', [`${path}.pipe`]);
  const written = writeFile(`${path}.pipe`, `${SESSION}\n`);
  expect(await command('store', 'import', path, `${path}.pipe`)).toEqual({ code: 0, stderr: '' });
  await written;
  expect((await load(path)).sessions).toHaveLength(1);
});

test('import refuses a store that is not empty', async () => {
  const copy = crashCopy(await filled());
  await expect(importStore(copy, Readable.from(['']), false)).rejects.toMatchObject({ code: 'CLI-FAILED' });
});

const SESSION = JSON.stringify({ type: 'session', ...session('c') });
for (const [what, line] of Object.entries({
  'is not JSON': '{',
  'has an unknown type': '{"type":"x"}',
  'has an unknown field': SESSION.replace('}', ',"__proto__x":1}'),
  'has a field of the wrong type': SESSION.replace('3600', '"long"'),
  'is of a newer format': '{"type":"tidegate-store","format":3}',
  'names a session that is not there': '{"type":"inbound","clientId":"nobody","packetId":1}',
})) {
  test(`import refuses a line that ${what} and names its number`, async () => {
    const input = Readable.from([`${SESSION}\n${line}\n`]);
    await expect(importStore(storePath(), input, false)).rejects.toThrow(/line 2: /);
  });
}

test('check counts the contents of an intact store', async () => {
  const out = new Sink();
  expect(checkStore(crashCopy(await filled()), out)).toBe(true);
  expect(out.text()).toMatch(/^session +2$/m);
  expect(out.text()).toMatch(/^ok$/m);
});

test('check says that a damaged store is damaged and leaves it alone', async () => {
  const path = storePath();
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, 'not a database at all, but long enough to look at\n'.repeat(100));
  const before = readFileSync(path);
  const out = new Sink();
  expect(checkStore(path, out)).toBe(false);
  expect(out.text()).toMatch(/damaged/);
  expect(readFileSync(path).equals(before)).toBe(true);
});

/** A file in the previous format. */
function ofFormat1(): string {
  const path = storePath();
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, gunzipSync(readFileSync(resolve(import.meta.dirname, '../../../vectors/store-format-1.db.gz'))));
  // Its spool entry lacks the head that a bridge writes, and would count as damaged.
  const db = openDatabase(path);
  db.exec("UPDATE spool SET bytes = x'010000000000016672616d65'; PRAGMA wal_checkpoint(TRUNCATE)");
  db.close();
  return crashCopy(path);
}

test('check and export of an older format read it and do not change it', async () => {
  const path = ofFormat1();
  const before = readFileSync(path);
  const out = new Sink();
  expect(checkStore(path, out)).toBe(true);
  expect(out.text()).toMatch(/^format +1 \(the next start migrates it to 5\)$/m);
  const lines = new Sink();
  expect(await exportStore(ofFormat1(), lines)).toEqual([]);
  expect(readFileSync(path).equals(before)).toBe(true);
  const copy = storePath();
  await importStore(copy, Readable.from([lines.text()]), false);
  expect((await load(copy)).sessions.map((s) => s.queue.length)).toEqual([2, 1]);
});

test('export of a damaged store writes the readable data and reports the rest', async () => {
  const { journal, path } = testJournal(storePath());
  open.push(journal);
  await loadWhole(journal);
  journal.sessionPut(session('c'));
  for (let n = 1; n <= 200; n++) journal.retainedPut(message(`r/${n}`, Buffer.alloc(3000, n)));
  expect(await settled(journal)).toBe(0);
  await journal.close();
  const bytes = readFileSync(path);
  // The second half of the pages holds retained messages; the first rows stay readable.
  bytes.fill(0xff, bytes.length >> 1);
  writeFileSync(path, bytes);
  const out = new Sink();
  const faults = await exportStore(path, out);
  expect(faults.join()).toMatch(/retained/);
  expect(out.text()).toMatch(/"clientId":"c"/);
  const checked = new Sink();
  // The driver locks a file until the process exits, so a second read needs another file.
  expect(checkStore(crashCopy(path), checked)).toBe(false);
  expect(checked.text()).toMatch(/^damaged: /m);
});

test('check and export refuse a store that a gateway has open', async () => {
  const { journal, path } = testJournal(storePath());
  open.push(journal);
  await loadWhole(journal);
  expect(() => checkStore(path, new Sink())).toThrow(/in use by another process/);
});

const folder = tempFolder();
const mounted =
  process.geteuid?.() === 0 && spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'tmpfs', folder]).status === 0;
afterAll(() => {
  if (mounted) spawnSync('umount', ['-l', folder]);
});

test.skipIf(!mounted)(
  'an old store on a read-only disk is checked and exported, and no gateway starts on it (needs root to mount)',
  async () => {
    const path = join(folder, 't.db');
    copyFileSync(ofFormat1(), path);
    spawnSync('mount', ['-o', 'remount,ro', folder]);
    expect(checkStore(path, new Sink())).toBe(true);
    const lines = new Sink();
    expect(await exportStore(path, lines)).toEqual([]);
    expect(lines.text()).toMatch(/"clientId":"a"/);
    await expect(load(path)).rejects.toThrow(/has to be migrated, but the file system is read-only/);
  },
);

test('export to a file never writes over the database itself', async () => {
  const path = crashCopy(await filled());
  const before = readFileSync(path);
  const { stderr, code } = await command('store', 'export', path, '-o', path);
  expect([code, stderr]).toEqual([1, expect.stringMatching(/is the database itself/)]);
  expect(readFileSync(path).equals(before)).toBe(true);
});

test('import of a missing file says so in one line', async () => {
  const { stderr, code } = await command('store', 'import', storePath(), '/nowhere/lines');
  expect(code).toBe(1);
  expect(stderr.trimEnd().split('\n')).toEqual([expect.stringMatching(/cannot read \/nowhere\/lines: no such file/)]);
});

test('import refuses a folder', async () => {
  const { code, stderr } = await command('store', 'import', storePath(), tmpdir());
  expect(code).toBe(1);
  expect(stderr.trimEnd().split('\n')).toEqual([expect.stringMatching(/cannot read .*: it is a folder$/)]);
});

test('check refuses a path that does not exist', () => {
  expect(() => checkStore(storePath(), new Sink())).toThrow(/does not exist/);
});

test('check prints no warning of Node.js about its SQLite', async () => {
  const path = storePath();
  await importStore(path, Readable.from([`${SESSION}\n`]), false);
  const main = resolve(import.meta.dirname, '../../../../src/main.ts');
  const argv = ['--no-deprecation', await bundledScript(main), 'store', 'check', path];
  expect(spawnSync(process.execPath, argv, { encoding: 'utf8' })).toMatchObject({ status: 0, stderr: '' });
});

test('import does not quote a line that is not JSON', async () => {
  const imported = importStore(storePath(), Readable.from(['{"payload": secret}\n']), false);
  await expect(imported).rejects.toThrow(/line 1: not valid JSON at column 13: invalid symbol$/);
});
