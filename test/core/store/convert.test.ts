// The queues of store format 4 become blocks: whole, once, and also over a kill or on a full disk.
import { mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { encodePublish } from '../../../src/core/mqtt/codec/publish.ts';
import { laneKey, READY_MADE } from '../../../src/core/mqtt/queued.ts';
import type { JournalOptions } from '../../../src/core/store/journal/options.ts';
import { Applier } from '../../../src/core/store/sqlite/apply.ts';
import { Converter } from '../../../src/core/store/sqlite/convert.ts';
import { type Database, openDatabase, SQLITE_FULL } from '../../../src/core/store/sqlite/driver.ts';
import { APPLICATION_ID, migrate, upgrades } from '../../../src/core/store/sqlite/schema.ts';
import {
  crashCopy,
  faultyWriter,
  loadWhole,
  settled,
  storePath,
  testJournal,
  type Whole,
} from '../../harness/journal.ts';

const COUNT = 3000;
const SESSIONS = [1, 2, 3];

/** Three sessions that share COUNT messages; the first of each is in flight. Returns a copy that nobody has open. */
function formatFour(then: (db: Database) => void = () => {}): string {
  const path = storePath();
  mkdirSync(dirname(path), { recursive: true });
  const db = openDatabase(path);
  db.exec(`BEGIN; ${upgrades(0).slice(0, 4).join(';')}; INSERT INTO format VALUES (4, 0)`);
  db.exec(`PRAGMA user_version = 4; PRAGMA application_id = ${APPLICATION_ID}`);
  db.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${COUNT})
    INSERT INTO message SELECT i, 't/' || i, zeroblob(500), 1, 0, NULL, NULL FROM n`);
  for (const id of SESSIONS) {
    db.exec(`INSERT INTO session VALUES (${id}, 'c${id}', NULL, -1, 60, 5, NULL, 0)`);
    db.exec(`INSERT INTO queued SELECT ${id}, id + 10, id, 1, id = 1, (id = 1) * 7, NULL, NULL FROM message`);
  }
  db.exec('COMMIT');
  then(db);
  db.close();
  return crashCopy(path);
}

function journalOn(path: string, options: Partial<JournalOptions> = {}) {
  const { journal } = testJournal(path, options);
  onTestFinished(() => journal.close());
  return journal;
}

function expectWhole({ sessions }: Whole): void {
  const topics = Array.from({ length: COUNT }, (_, n) => `t/${n + 1}`);
  expect(sessions.map(({ queue }) => queue.map((entry) => entry.message.topic))).toEqual(SESSIONS.map(() => topics));
  expect(sessions[1].queue.slice(0, 2)).toMatchObject([
    { state: 'sent', packetId: 7, qos: 1 },
    { state: 'queued', packetId: 0 },
  ]);
}

test('shared messages stay shared, and the file hardly grows', async () => {
  const path = formatFour();
  const before = statSync(path).size;
  const journal = journalOn(path);
  expectWhole(await loadWhole(journal));
  await journal.close();
  expect(statSync(path).size).toBeLessThan(1.4 * before);
  expectWhole(await loadWhole(journalOn(path)));
});

test('the start that migrates says so, and no other', async () => {
  const path = formatFour();
  const said: boolean[] = [];
  for (const file of [path, path, storePath()]) {
    const { journal, logged } = testJournal(file);
    await journal.load();
    await journal.close();
    said.push(logged.includes('STO-MIGRATED'));
  }
  expect(said).toEqual([true, false, false]);
});

test('a start goes on where a killed one stopped', async () => {
  const path = formatFour((db) => {
    const applier = new Applier(db);
    applier.transact(() => migrate(db, 4, 0));
    const converter = new Converter(db, applier, 0);
    applier.transact(() => converter.step());
    expect(converter.pending).toBe(true);
  });
  expectWhole(await loadWhole(journalOn(path)));
});

test('on a full disk the queues are served, and what was delivered is recorded once there is room', async () => {
  const path = formatFour();
  writeFileSync(`${path}.fail`, `${SQLITE_FULL}`);
  const journal = journalOn(path, { worker: await faultyWriter() });
  expectWhole(await loadWhole(journal));
  expect(journal.accepting).toBe(false);
  journal.messageDone('c1', 11);
  rmSync(`${path}.fail`);
  await expect.poll(() => journal.accepting).toBe(true);
  expect(await settled(journal)).toBe(0);
  const { sessions } = await loadWhole(journalOn(crashCopy(path)));
  expect(sessions.map(({ queue }) => queue.length)).toEqual([COUNT - 1, COUNT, COUNT]);
});

test('spools become queues, and exchanges with a remote broker keep their packet ids', async () => {
  const first = 1_700_000_000_000;
  const publish = (n: number, qos: 1 | 2): Buffer => {
    const fields = { topic: `up/${n}`, payload: Buffer.alloc(600), qos, retain: false, dup: false, packetId: 1 };
    return Buffer.concat([Buffer.from([1]), Buffer.alloc(10), encodePublish(5, { ...fields, properties: null })]);
  };
  const path = formatFour((db) => {
    const insert = db.prepare('INSERT INTO spool (bridge, sequence, bytes) VALUES (?, ?, ?)', false);
    db.exec('BEGIN');
    for (let n = 0; n < COUNT; n++) insert.run(['mqtt:up', first + n, publish(n, n < 2 ? 2 : 1)]);
    insert.run(['mqtt-received:up', first, Buffer.from([1])]);
    insert.run(['nng:pub:out', first, Buffer.from('\x01\0\0\0\0\0\x01t:x')]);
    db.exec('COMMIT');
  });
  const { queues } = await loadWhole(journalOn(path));
  expect([...queues.keys()].sort()).toEqual([laneKey('mqtt:up', 0), laneKey('nng:pub:out', 0)]);
  const up = queues.get(laneKey('mqtt:up', 0))!;
  expect(up.map(({ message }) => message.topic)).toEqual(Array.from({ length: COUNT }, (_, n) => `up/${n}`));
  expect(up.slice(0, 3)).toMatchObject([
    { state: 'received', packetId: 1 + (first % 65_000), qos: 2, tag: READY_MADE },
    { state: 'sent', packetId: 2 + (first % 65_000), qos: 2 },
    { state: 'queued', packetId: 0, qos: 1 },
  ]);
  expect(queues.get(laneKey('nng:pub:out', 0))!.map(({ message }) => String(message.payload))).toEqual(['t:x']);
});

test('a queue whose messages were stored in another order keeps its own', async () => {
  const path = formatFour((db) => db.exec(`UPDATE queued SET message = ${COUNT + 1} - message WHERE session = 2`));
  const { sessions } = await loadWhole(journalOn(path));
  expect(sessions.map(({ queue }) => [queue.length, queue[0].message.topic, queue[1].message.topic])).toEqual([
    [COUNT, 't/1', 't/2'],
    [COUNT, `t/${COUNT}`, `t/${COUNT - 1}`],
    [COUNT, 't/1', 't/2'],
  ]);
});
