// One message for many sessions, and messages that move from one session to another.
import { rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { systemClock } from '../../../src/core/base/clock.ts';
import { Hold } from '../../../src/core/mqtt/message.ts';
import { compact } from '../../../src/core/store/journal/compact.ts';
import { DONE, Event, QUEUED, SESSION_DELETE, Slot } from '../../../src/core/store/journal/event.ts';
import type { JournalOptions } from '../../../src/core/store/journal/options.ts';
import { openDatabase, SQLITE_IOERR } from '../../../src/core/store/sqlite/driver.ts';
import {
  faultyWriter,
  loadWhole,
  message,
  queued,
  session,
  settled,
  storePath,
  testJournal,
} from '../../harness/journal.ts';

const MB = 2 ** 20;

async function withSessions(count: number, options: Partial<JournalOptions> = {}) {
  const { journal, path } = testJournal(storePath(), options);
  onTestFinished(async () => {
    await journal.close();
    rmSync(dirname(dirname(path)), { recursive: true });
  });
  await loadWhole(journal);
  const ids = Array.from({ length: count }, (_, n) => `c${n}`);
  for (const id of ids) journal.sessionPut(session(id));
  await settled(journal);
  return { journal, path, ids };
}

test.each([1, 5])('%i MB for 200 sessions is accepted for all of them and written once', async (size) => {
  const { journal, path, ids } = await withSessions(200);
  const body = message('t', Buffer.alloc(size * MB));
  for (const id of ids) {
    expect(journal.accepting).toBe(true);
    journal.messageQueued(id, queued(1, body));
  }
  expect(await settled(journal)).toBe(0);
  await journal.close();
  expect(statSync(path).size).toBeLessThan(2 * size * MB);
});

test('a shared message is gone for good once all its sessions have finished it', async () => {
  const { journal, path, ids } = await withSessions(2);
  const shared = message('t', Buffer.alloc(50_000));
  for (const id of ids) journal.messageQueued(id, queued(1, shared));
  await settled(journal);
  for (const id of ids) journal.messageDone(id, 1);
  await settled(journal);
  journal.messageQueued(ids[0], queued(2, message('t')));
  await journal.close();
  const db = openDatabase(path);
  const bodies = db.prepare('SELECT id FROM body', true).all([]);
  db.close();
  expect(bodies).toEqual([]);
});

test('a store that falls behind refuses after the turn, not between two receivers', async () => {
  const { journal, path, ids } = await withSessions(1, { worker: await faultyWriter() });
  writeFileSync(`${path}.fail`, 'hang');
  const payload = Buffer.alloc(5 * MB);
  for (let n = 1; n <= 27; n++) journal.messageQueued(ids[0], queued(n, message('t', payload)));
  const during = journal.accepting;
  await new Promise(setImmediate);
  const after = journal.accepting;
  journal.sessionDelete(ids[0]);
  rmSync(`${path}.fail`);
  expect([during, after]).toEqual([true, false]);
});

test('a store that lags pauses publishers until it has caught up, also with sync = interval', async () => {
  const options = { worker: await faultyWriter(), sync: 'interval', intervalMs: 3_600_000 } as const;
  const { journal, path, ids } = await withSessions(1, options);
  expect(journal.lag()).toBeNull();
  writeFileSync(`${path}.fail`, 'hang');
  for (let n = 1; n <= 40; n++) journal.messageQueued(ids[0], queued(n, message('t', Buffer.alloc(MB))));
  const lag = journal.lag();
  expect(lag).not.toBeNull();
  rmSync(`${path}.fail`);
  await lag;
  expect([journal.lag(), journal.pendingBytes <= 16 * MB]).toEqual([null, true]);
});

test('a store recovers from a failed write although changes arrive during every commit', async () => {
  let change = (): void => {};
  // The store reads this clock whenever it sends a batch.
  const mono = (): number => {
    queueMicrotask(change);
    return systemClock.mono();
  };
  const { journal, path } = await withSessions(1, { worker: await faultyWriter(), clock: { ...systemClock, mono } });
  writeFileSync(`${path}.fail`, `${SQLITE_IOERR}`);
  journal.retainedPut(message('t'));
  expect(await settled(journal)).toBe(0x97);
  rmSync(`${path}.fail`);
  change = () => journal.retainedPut(message('t'));
  onTestFinished(() => {
    change = () => {};
  });
  await expect.poll(() => journal.accepting).toBe(true);
});

test('a new session does not inherit the messages of one whose row is damaged', async () => {
  const { journal, path, ids } = await withSessions(1);
  journal.sessionPut(session(ids[0], { validUntil: 0.5 }));
  journal.messageQueued(ids[0], queued(1, message('private')));
  await journal.close();
  const second = testJournal(path).journal;
  await loadWhole(second);
  second.sessionPut(session('other'));
  await second.close();
  const third = testJournal(path).journal;
  const { sessions } = await loadWhole(third);
  await third.close();
  expect(sessions.map((one) => [one.session.clientId, one.queue.length])).toEqual([['other', 0]]);
});

test.each(['sessionDelete', 'messageDone'])(
  'after a hand-over by %s, the publisher waits for the new copy',
  async (how) => {
    const { journal, ids } = await withSessions(2);
    const body = message('t');
    const hold = new Hold();
    const codes: number[] = [];
    journal.messageQueued(ids[0], queued(1, body));
    journal.barrier(hold);
    hold.whenDone((code) => codes.push(code));
    journal.messageQueued(ids[1], queued(1, body));
    if (how === 'sessionDelete') journal.sessionDelete(ids[0], true);
    else journal.messageDone(ids[0], 1, true);
    expect(codes).toEqual([]);
    await expect.poll(() => codes).toEqual([0]);
  },
);

test.each([SESSION_DELETE, DONE])('a retry writes the deletion of a hand-over after the new copy (kind %i)', (kind) => {
  const [from, to] = [new Slot(1, 'a', 0), new Slot(2, 'b', 0)];
  from.written = true;
  const copy = new Event(QUEUED, to, 2, queued(2, message('t')));
  const moved = new Event(kind, from, 1, null);
  moved.handsOver = true;
  const plain = new Event(DONE, to, 1, null);
  expect(compact([copy, moved, plain])).toEqual([plain, copy, moved]);
});
