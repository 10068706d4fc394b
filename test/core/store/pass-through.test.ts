// The bounds of pass-through, in time and in memory. test/faults/disk.test.ts has whole gateways on real disks.
import { writeFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test } from 'vitest';
import { NAMED_QUEUE } from '../../../src/core/mqtt/client-id.ts';
import { Hold } from '../../../src/core/mqtt/message.ts';
import { QUOTA_EXCEEDED } from '../../../src/core/mqtt/reason.ts';
import { compact } from '../../../src/core/store/journal/compact.ts';
import { DONE, Event, QUEUED, Slot } from '../../../src/core/store/journal/event.ts';
import { PassThrough } from '../../../src/core/store/journal/pass-through.ts';
import { SQLITE_FULL } from '../../../src/core/store/sqlite/driver.ts';
import { faultyWriter, message, queued, settled, storePath, testJournal } from '../../harness/journal.ts';

describe('while writes fail', () => {
  test('the very first message of a queue passes, whether or not the fault is known yet', async () => {
    const { journal, path } = testJournal(storePath(), { worker: await faultyWriter() });
    await journal.load();
    onTestFinished(() => journal.close());
    writeFileSync(`${path}.fail`, `${SQLITE_FULL}`);
    for (const key of [`${NAMED_QUEUE}before`, `${NAMED_QUEUE}after`]) {
      journal.messageQueued(key, queued(1, message('t'), 'sent'));
      const answer = settled(journal);
      await expect.poll(() => journal.writing).toBe(false);
      journal.messageDone(key, 1);
      expect(await answer).toBe(0);
    }
  });

  test.for([
    ['older messages leave its queue', 99, 0],
    ['only newer messages leave', 101, QUOTA_EXCEEDED],
  ] as const)('an acknowledgement waits for an hour only with progress: %s', ([, sequence, outcome]) => {
    const [passThrough, slot, hold] = [new PassThrough(), new Slot(1, 'c', 0), new Hold()];
    const event = Object.assign(new Event(QUEUED, slot, 100, null), { hold, online: true });
    hold.add();
    for (let nowMs = 0; nowMs < 3_600_000; nowMs += 4000) {
      passThrough.done(slot, sequence);
      passThrough.review([event], nowMs);
    }
    expect([hold.outcome, hold.open]).toEqual([outcome, outcome === 0]);
  });

  test.for([false, true])('the removals of a backlog become ranges around what is left (work: %s)', (handsOver) => {
    const slot = new Slot(1, 'c', 0);
    let events = [new Event(QUEUED, new Slot(2, 'd', 0), 7, null)];
    for (let n = 1; n <= 20_000; n++) {
      slot.removal = Object.assign(new Event(DONE, slot, n, null), { handsOver, group: n });
      if (n !== 500) events.push(slot.removal);
      if (n % 1000 === 0) events = compact(events);
    }
    const order = handsOver ? '7-null,1-499,501-20000' : '1-499,501-20000,7-null';
    expect(events.map(({ sequence, body }) => `${sequence}-${body}`).join()).toBe(order);
    expect(events).toContain(slot.removal);
  });
});
