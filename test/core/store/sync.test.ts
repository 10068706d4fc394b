// sync = interval and off: nothing waits for the disk, loss in a crash is bounded, a graceful stop loses nothing, and
// disk failures are still handled.
import { rmSync, writeFileSync } from 'node:fs';
import { afterEach, describe, expect, test } from 'vitest';
import { SQLITE_FULL } from '../../../src/core/store/sqlite/driver.ts';
import type { Journal } from '../../../src/core/store/store.ts';
import {
  crashCopy,
  faultyWriter,
  loadWhole,
  message,
  queued,
  session,
  settled,
  storePath,
  testJournal,
} from '../../harness/journal.ts';
import { until } from '../../harness/wait.ts';

let open: Journal[] = [];
afterEach(async () => {
  await Promise.all(open.map((journal) => journal.close()));
  open = [];
});

async function start(path: string, options = {}): Promise<Journal> {
  const { journal } = testJournal(path, options);
  open.push(journal);
  await loadWhole(journal);
  return journal;
}

async function count(path: string): Promise<number> {
  const { journal } = testJournal(path);
  open.push(journal);
  return (await loadWhole(journal)).sessions[0]?.queue.length ?? 0;
}

describe.each(['interval', 'off'] as const)('sync = %s', (sync) => {
  test('acknowledges at once, and an orderly stop writes everything', async () => {
    const path = storePath();
    const journal = await start(path, { sync, intervalMs: 60_000 });
    journal.sessionPut(session('c'));
    for (let n = 1; n <= 500; n++) {
      journal.messageQueued('c', queued(n, message('t', `${n}`)));
      expect(await settled(journal)).toBe(0);
    }
    await journal.close();
    expect(await count(path)).toBe(500);
  });

  test('writes after its interval, which bounds the loss in a crash', async () => {
    const path = storePath();
    const journal = await start(path, { sync, intervalMs: 20 });
    journal.sessionPut(session('c'));
    journal.messageQueued('c', queued(1, message('t')));
    await until(async () => (await count(crashCopy(path))) !== 0, 'the change is stored', { everyMs: 50 });
  });

  test('accepts nothing new while the disk fails, and loses nothing it has accepted', async () => {
    const path = storePath();
    const journal = await start(path, { sync, intervalMs: 20, worker: await faultyWriter() });
    journal.sessionPut(session('c'));
    writeFileSync(`${path}.fail`, `${SQLITE_FULL}`);
    journal.messageQueued('c', queued(1, message('t')));
    await until(() => !journal.accepting);
    rmSync(`${path}.fail`);
    await until(() => journal.accepting);
    await journal.close();
    expect(await count(path)).toBe(1);
  });
});

test('a stop while the disk fails logs that changes are lost', async () => {
  const { journal, path, logged } = testJournal(storePath(), { worker: await faultyWriter() });
  await loadWhole(journal);
  writeFileSync(`${path}.fail`, String(SQLITE_FULL));
  journal.sessionPut(session('c'));
  expect(await settled(journal)).toBe(0x97);
  await journal.close();
  expect(logged).toContain('STO-LOST');
});
