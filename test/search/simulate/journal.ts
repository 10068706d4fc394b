// The real journal over SQLite's tables in memory. Its writer runs in this thread, so that the fake clock drives it.
import type { Clock } from '../../../src/core/base/clock.ts';
import { Metrics } from '../../../src/core/base/metrics.ts';
import { packPage } from '../../../src/core/store/format/block.ts';
import { DurableJournal } from '../../../src/core/store/journal/journal.ts';
import type { ToWriter } from '../../../src/core/store/journal/protocol.ts';
import type { StoreWriter, ThreadUser } from '../../../src/core/store/journal/writer.ts';
import { Applier } from '../../../src/core/store/sqlite/apply.ts';
import { openDatabase } from '../../../src/core/store/sqlite/driver.ts';
import { Restorer } from '../../../src/core/store/sqlite/restore.ts';
import { migrate } from '../../../src/core/store/sqlite/schema.ts';
import type { Journal } from '../../../src/core/store/store.ts';

const space = {
  ...{ databaseBytes: 0, freeBytes: 0, roomBytes: 2 ** 33, walBytes: 0 },
  ...{ writtenBytes: 0, checkpoints: 0, full: false },
};

function inlineWriter(clock: Clock, user: ThreadUser): StoreWriter {
  const db = openDatabase(':memory:');
  migrate(db, 0, clock.now());
  const applier = new Applier(db);
  const frames: ArrayBuffer[] = [];
  const handle = (message: ToWriter): void => {
    if (message.kind === 'batch') {
      const { serial, buffer, bytes } = message;
      applier.apply(buffer, bytes);
      frames.push(buffer);
      user.message({ kind: 'done', serial, buffer, applyMs: 0, commitMs: 0, space });
    } else if (message.kind === 'read') {
      const { page } = applier.queues.read(message.slot, message.from, message.maxBytes);
      user.message({ kind: 'page', serial: message.serial, page: packPage(page).packed });
    }
  };
  return {
    link: { frame: () => frames.pop() ?? null, post: (message) => void clock.after(1, () => handle(message)) },
    load: async () => {
      user.message({ kind: 'space', space });
      return { restorer: new Restorer(), steadyMs: clock.steady() };
    },
    ...{ abandon: () => {}, start: () => {}, stop: async () => db.close() },
  };
}

export async function simulatedJournal(clock: Clock): Promise<Journal> {
  const options = { path: '', sync: 'ack', intervalMs: 20, ackDelayMs: 250, maxSize: 0, onCorrupt: 'stop' } as const;
  const parts = { clock, log: () => {}, metrics: new Metrics(), remote: true };
  const journal = new DurableJournal({ ...options, ...parts }, (_log, user) => inlineWriter(clock, user));
  await journal.load();
  return journal;
}
