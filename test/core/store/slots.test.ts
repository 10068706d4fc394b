// Every stored session and delayed message takes a new slot id, so a long life exceeds 32 bits.
import { expect, test } from 'vitest';
import { NAMED_QUEUE } from '../../../src/core/mqtt/client-id.ts';
import { openDatabase } from '../../../src/core/store/sqlite/driver.ts';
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

test("slot ids beyond 2^32 survive a restart, and deleting them spares the uplink's queue", async () => {
  const uplink = `${NAMED_QUEUE}mqtt:up`;
  const young = testJournal(storePath());
  await young.journal.load();
  young.journal.messageQueued(uplink, queued(1, message('t')));
  young.journal.sessionPut(session('old'));
  await young.journal.close();
  const db = openDatabase(young.path);
  db.exec('UPDATE session SET id = 0xffffffff');
  db.close();

  const { journal, path } = testJournal(crashCopy(young.path));
  await journal.load();
  for (const clientId of ['a', 'b', 'c']) {
    journal.sessionPut(session(clientId));
    journal.messageQueued(clientId, queued(1, message(clientId)));
  }
  await settled(journal);
  journal.sessionDelete('b');
  await journal.close();

  const again = testJournal(path).journal;
  const { sessions, queues } = await loadWhole(again);
  await again.close();
  expect(queues.get(uplink)).toHaveLength(1);
  expect(sessions.map((one) => `${one.session.clientId} ${one.queue.length}`)).toEqual(['old 0', 'a 1', 'c 1']);
});
