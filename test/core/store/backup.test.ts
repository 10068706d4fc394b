// A backup of a running store: one moment's state, while commits go on.
import { spawnSync } from 'node:child_process';
import { appendFileSync, mkdirSync, rmSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { JournalTables } from '../../../src/core/broker/tables.ts';
import { WINDOW_TABLE } from '../../../src/core/mqtt/client-id.ts';
import type { JournalOptions } from '../../../src/core/store/journal/options.ts';
import type { Journal, StoreBackup } from '../../../src/core/store/store.ts';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { fakeIo } from '../../harness/io.ts';
import {
  crashCopy,
  loadWhole,
  message,
  queued,
  session,
  settled,
  storePath,
  testJournal,
} from '../../harness/journal.ts';

/** 60 of them exceed the size at which the log is checkpointed. */
const PAYLOAD_BYTES = 100_000;

function journalAt(path: string, options: Partial<JournalOptions> = {}): Journal {
  const { journal } = testJournal(path, options);
  onTestFinished(async () => {
    await journal.close();
    rmSync(dirname(dirname(path)), { recursive: true, force: true });
  });
  return journal;
}

function fill(journal: Journal, from: number, to: number): Promise<number> {
  for (let n = from; n <= to; n++) journal.messageQueued('c', queued(n, message('t', Buffer.alloc(PAYLOAD_BYTES, n))));
  return settled(journal);
}

async function running(count: number, options: Partial<JournalOptions> = {}) {
  const path = storePath();
  const journal = journalAt(path, options);
  await journal.load();
  journal.sessionPut(session('c'));
  await fill(journal, 1, count);
  return { path, journal, begin: () => journal.backup?.() ?? Promise.reject(new Error('no backup')) };
}

/** Returns the path of the file. */
async function saved(copy: StoreBackup, between: () => Promise<unknown> = async () => {}): Promise<string> {
  const path = storePath();
  mkdirSync(dirname(path));
  for (let piece = await copy.next(); piece !== null; piece = await copy.next()) {
    appendFileSync(path, piece);
    await between();
  }
  expect(statSync(path).size).toBe(copy.bytes);
  return path;
}

/** Saves the copy and opens it as a store; returns the byte that fills each queued payload. */
async function restored(copy: StoreBackup, between?: () => Promise<unknown>): Promise<number[]> {
  const { sessions } = await loadWhole(journalAt(await saved(copy, between), { onCorrupt: 'stop' }));
  return sessions[0].queue.map(({ message: { payload } }) => payload[PAYLOAD_BYTES - 1]);
}

const numbers = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, n) => from + n);

test('the copy has the state at its start, while later changes are committed', async () => {
  const { journal, begin } = await running(30);
  let last = 30;
  const change = async (): Promise<void> => {
    journal.messagesDone('c', 1, last);
    expect(await fill(journal, last + 1, last + 10)).toBe(0);
    last += 10;
  };
  expect(await restored(await begin(), change)).toEqual(numbers(1, 30));
  expect(last).toBeGreaterThan(130);
  expect(await restored(await begin())).toEqual(numbers(last - 9, last));
});

test('the copy has what was acknowledged before its commit', async () => {
  const { begin } = await running(3, { sync: 'interval', intervalMs: 3_600_000 });
  expect(await restored(await begin())).toEqual([1, 2, 3]);
});

describe('the packet ids of QoS 2 messages that await their PUBREL', () => {
  /** The ids fill several pages. */
  async function backedUp() {
    const { path, journal, begin } = await running(4);
    for (const id of numbers(1, 2000)) journal.inboundPut('c', id);
    const copy = await saved(await begin());
    return { path, journal, copy, begin };
  }

  async function idsIn(path: string, then: (journal: Journal) => void = () => {}): Promise<number> {
    const journal = journalAt(path, { onCorrupt: 'stop' });
    const { sessions } = await loadWhole(journal);
    expect(sessions[0].queue).toHaveLength(4);
    then(journal);
    await journal.close();
    return sessions[0].inbound.length;
  }

  test('are forgotten by each copy, only once, and kept by the store', async () => {
    const { path, journal, copy, begin } = await backedUp();
    const second = await saved(await begin());
    await journal.close();
    expect([await idsIn(path), await idsIn(second)]).toEqual([2000, 0]);
    expect([await idsIn(copy, (opened) => opened.inboundPut('c', 7)), await idsIn(copy)]).toEqual([0, 1]);
  });

  test('are exported from the stopped store, but not from its copy', async () => {
    const { path, journal, copy } = await backedUp();
    await journal.close();
    const idsOf = async (file: string): Promise<number> => {
      const io = fakeIo();
      expect(await runCli(['store', 'check', crashCopy(file)], io)).toBe(0);
      expect(await runCli(['store', 'export', crashCopy(file)], io)).toBe(0);
      return io.stdout.text().split('"inbound"').length - 1;
    };
    expect([await idsOf(path), await idsOf(copy)]).toEqual([2000, 0]);
  });
});

test('one backup runs at a time, and checkpoints resume when its reader leaves', async () => {
  const { path, journal, begin } = await running(1);
  const copy = await begin();
  await expect(begin()).rejects.toThrow('another backup is running');
  await fill(journal, 2, 61);
  expect(statSync(path).size).toBe(copy.bytes);
  copy.close();
  await expect(copy.next()).rejects.toThrow('interrupted');
  await expect.poll(() => statSync(path).size).toBeGreaterThan(60 * PAYLOAD_BYTES);
});

test('closing the store fails a backup', async () => {
  const { journal, begin } = await running(10);
  const copy = await begin();
  await copy.next();
  await journal.close();
  await expect(copy.next()).rejects.toThrow(/stopping|interrupted/);
});

test('the store is still locked against other processes after a backup', async () => {
  const { path, begin } = await running(1);
  await restored(await begin());
  const script = `new (require('libsql'))(process.argv[1]).exec('SELECT 1 FROM format')`;
  expect(spawnSync(process.execPath, ['-e', script, path], { encoding: 'utf8' }).stderr).toContain('locked');
});

test('the copy forgets what rules had yet to send, while the store itself keeps it', async () => {
  const { journal, path, begin } = await running(1);
  const tables = new JournalTables(journal);
  tables.put('other', 'key', 'kept');
  tables.claim(`${WINDOW_TABLE}minute`).put('0', 'half a window');
  const rowsIn = async (file: string): Promise<unknown[]> =>
    (await journalAt(file).load()).sessions.flatMap(({ subscriptions }) => subscriptions.map(({ asked }) => asked));
  expect(await rowsIn(await saved(await begin()))).toEqual(['kept']);
  expect(await rowsIn(crashCopy(path))).toEqual(['kept', 'half a window']);
});
