// The archive's thread while another program uses its file: the size of the log, and the stop.
import { appendFileSync, existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { nullLog } from '../../../src/core/base/log/log.ts';
import { openDatabase } from '../../../src/core/store/sqlite/driver.ts';
import { diskRoom, openArchive, reserveLog } from '../../../src/features/recording/file.ts';
import type { Written } from '../../../src/features/recording/protocol.ts';
import { ArchiveThread } from '../../../src/features/recording/thread.ts';
import { FakeClock } from '../../harness/clock.ts';
import { tempFolder } from '../../harness/folders.ts';

const MAX_BYTES = 4 << 20;

function messages(count: number, bytes: number): Written {
  const each = Array.from({ length: count }, (_, i) => i);
  const batch = {
    times: Float64Array.from(each, () => Date.now()),
    topics: each.map((i) => `t/${i}`),
    flags: new Uint8Array(count),
    ends: Uint32Array.from(each, (i) => (i + 1) * bytes),
    payloads: Buffer.alloc(count * bytes),
    extras: each.map(() => '{"from":"c"}'),
  };
  return { what: 'messages', batch };
}

async function archive() {
  const folder = tempFolder();
  const path = join(folder, 'archive.db');
  const clock = new FakeClock();
  const thread = new ArchiveThread({ path, small: true, keepMs: 0, maxBytes: MAX_BYTES }, clock, nullLog);
  thread.start();
  await thread.write(messages(1, 1));
  const other = openDatabase(path);
  onTestFinished(async () => {
    other.close();
    await thread.stop(0);
  });
  return { thread, other, path, clock, logBytes: () => statSync(`${path}-wal`).size };
}

it.each([
  [1000, 10],
  [100, 2100],
])('batches of %i messages of %i bytes pause below max_size while a reader holds the log', async (count, bytes) => {
  const { thread, other, logBytes } = await archive();
  other.exec('BEGIN');
  other.prepare('SELECT count(*) FROM message', true).all([]);
  const written: boolean[] = [];
  for (let i = 0; i < 80; i++) {
    written.push(
      await thread.write(messages(count, bytes)).then(
        () => true,
        () => false,
      ),
    );
    expect(logBytes()).toBeLessThanOrEqual(MAX_BYTES);
  }
  expect([written[0], written.at(-1)]).toEqual([true, false]);
  expect(thread.problem).toContain('another program is reading');
  other.exec('COMMIT');
  for (let i = 0; i < 30; i++) await thread.write(messages(count, bytes));
  expect([thread.problem, logBytes() <= MAX_BYTES]).toEqual([null, true]);
});

it('a log that a reader holds does not grow into the space kept for the store, whatever max_size is', async () => {
  const { other, path } = await archive();
  other.exec('BEGIN');
  other.prepare('SELECT count(*) FROM message', true).all([]);
  const { db } = openArchive(path, true);
  onTestFinished(() => db.close());
  const tooMuch = 2 * Math.abs(diskRoom(path));
  expect(() => reserveLog(db, path, tooMuch, 0)).toThrow('another program is reading');
  other.exec('COMMIT');
  expect(() => reserveLog(db, path, tooMuch, 0)).not.toThrow();
});

it('a stop ends at its deadline while the thread waits inside SQLite', async () => {
  const { thread, other, clock } = await archive();
  other.exec('BEGIN IMMEDIATE');
  const writing = thread.write(messages(1, 1)).catch((error: Error) => error.message);
  const stopped = thread.stop(100);
  await clock.advanceAsync(100);
  await clock.advanceAsync(1000);
  await stopped;
  expect(await writing).toBe('the gateway is stopping');
  other.exec('ROLLBACK');
});

it('without recording, history waits in a file until a query, and outlives a crash and a torn line', async () => {
  const folder = tempFolder();
  const path = join(folder, 'archive.db');
  const clock = new FakeClock();
  const [crashed, thread] = [0, 1].map(
    () => new ArchiveThread({ path, small: true, keepMs: 0, maxBytes: MAX_BYTES }, clock, nullLog),
  );
  onTestFinished(async () => {
    await thread.stop(0);
  });
  const event = (text: string): Written => ({
    what: 'events',
    rows: [{ time: Date.now(), kind: 'gateway', level: 'info', text, fields: '{}' }],
  });
  const query = { from: 0, to: 2 * Date.now(), kinds: [], search: '', limit: 10, before: 0 };
  const texts = async () => (await thread.ask('events', query)).rows.map(({ text }) => text);
  crashed.startOnDemand();
  await crashed.write(event('first'));
  appendFileSync(`${path}-pending`, '\n{"what":"events","rows":[{"time":1,"text":true}]}\n{"what":"eve');
  thread.startOnDemand();
  await thread.write(event('second'));
  expect(existsSync(path)).toBe(false);
  expect(await texts()).toEqual(['second', 'first']);
  expect(existsSync(`${path}-pending`)).toBe(false);
  await clock.advanceAsync(60_000);
  await thread.write(event('third'));
  expect(existsSync(`${path}-pending`)).toBe(true);
  expect(await texts()).toEqual(['third', 'second', 'first']);
});
