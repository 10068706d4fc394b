// The open log of changes and its compaction: only the latest state of each row is written.
import { describe, expect, test } from 'vitest';
import { Hold } from '../../../src/core/mqtt/message.ts';
import { FrameWriter } from '../../../src/core/store/format/frame.ts';
import { compact } from '../../../src/core/store/journal/compact.ts';
import {
  type Body,
  DONE,
  Event,
  GONE,
  INBOUND_PUT,
  PATIENCE,
  QUEUED,
  RECEIVED,
  RETAINED_PUT,
  ROW,
  SENT,
  SESSION_DELETE,
  SESSION_PUT,
  Slot,
  STATE,
  SUBSCRIPTION_DELETE,
  SUBSCRIPTION_PUT,
} from '../../../src/core/store/journal/event.ts';
import { OpenLog, WriteBatch } from '../../../src/core/store/journal/log.ts';
import { message, queued, session, subscription } from '../../harness/journal.ts';

let serial = 0;

function told(log: OpenLog, kind: number, slot: Slot | null, sequence: number, body: Body = null): Event {
  const event = new Event(kind, slot, sequence, body);
  event.unawaited = kind === DONE;
  event.waitMs = 250;
  log.add(event);
  if (kind === QUEUED) slot?.push(event);
  return event;
}

function sent(log: OpenLog, slot: Slot, sequence: number, body = message('t')): Event {
  const event = told(log, QUEUED, slot, sequence, queued(sequence, body, 'sent'));
  event.state = SENT;
  event.online = true;
  return event;
}

function waiting(log: OpenLog, slot: Slot, sequence: number): Event {
  return told(log, QUEUED, slot, sequence, queued(sequence, message('t')));
}

/** Closes once; returns the sequences written. */
function close(log: OpenLog, all = false, nowMs = 0): { batch: WriteBatch; written: number[]; bytes: number } {
  const batch = new WriteBatch(++serial);
  batch.postedMs = nowMs;
  const frame = new FrameWriter();
  log.take(frame, batch, all, Infinity);
  return { batch, written: batch.events.map((e) => e.sequence), bytes: frame.at };
}

function barrier(log: OpenLog, posted: WriteBatch | null = null, waitMs = 0): Hold {
  const hold = new Hold();
  log.barrier(hold, waitMs, posted);
  return hold;
}

describe('the open log', () => {
  test('a full batch ends between two messages, never between a message and its packet id', () => {
    const log = new OpenLog();
    const [a, b, publisher] = [new Slot(1, 'a', PATIENCE), new Slot(2, 'b', PATIENCE), new Slot(3, 'p', 0)];
    const publish = (packetId: number): void => {
      for (const slot of [a, b]) waiting(log, slot, packetId);
      told(log, INBOUND_PUT, publisher, packetId);
    };
    for (const packetId of [1, 2, 3]) publish(packetId);
    const batch = new WriteBatch(++serial);
    log.take(new FrameWriter(), batch, true, 4);
    expect(batch.events.map((e) => [e.kind, e.sequence])).toEqual(
      [1, 2].flatMap((n) => [
        [QUEUED, n],
        [QUEUED, n],
        [INBOUND_PUT, n],
      ]),
    );
  });

  test('a message of 20 MB stays with its packet id and all its receivers', () => {
    const log = new OpenLog();
    const [a, b, publisher] = [new Slot(1, 'a', PATIENCE), new Slot(2, 'b', PATIENCE), new Slot(3, 'p', 0)];
    const large = message('t', Buffer.alloc(20 << 20));
    for (const slot of [a, b]) told(log, QUEUED, slot, 1, queued(1, large));
    told(log, INBOUND_PUT, publisher, 1);
    waiting(log, a, 2);
    expect(close(log, true).batch.events.map((e) => [e.kind, e.sequence])).toEqual([
      [QUEUED, 1],
      [QUEUED, 1],
      [INBOUND_PUT, 1],
    ]);
  });

  test('a message reported in several parts, each followed by a barrier, stays with its packet id', () => {
    const log = new OpenLog();
    const [a, b, bridge] = [new Slot(1, 'a', PATIENCE), new Slot(2, 'b', PATIENCE), new Slot(3, 'bridge', 0)];
    const publish = (packetId: number): void => {
      log.gather(true);
      for (const slot of [a, b]) {
        waiting(log, slot, packetId);
        log.separate();
        barrier(log);
      }
      told(log, INBOUND_PUT, bridge, packetId);
      log.gather(false);
      barrier(log);
    };
    for (const packetId of [1, 2, 3]) publish(packetId);
    const written: string[][] = [];
    for (let left = 3; left > 0; left--) {
      const batch = new WriteBatch(++serial);
      log.take(new FrameWriter(), batch, true, 2);
      written.push(batch.events.map((e) => `${e.kind} ${e.sequence}`));
    }
    expect(written).toEqual([1, 2, 3].map((n) => [`${QUEUED} ${n}`, `${QUEUED} ${n}`, `${INBOUND_PUT} ${n}`]));
  });

  test('a group that gets no packet id does not affect the next message', () => {
    const log = new OpenLog();
    const [a, p] = [new Slot(1, 'a', PATIENCE), new Slot(3, 'p', 0)];
    log.gather(true);
    waiting(log, a, 1);
    log.gather(false);
    waiting(log, a, 2);
    told(log, INBOUND_PUT, p, 2);
    const batch = new WriteBatch(++serial);
    log.take(new FrameWriter(), batch, true, 1);
    expect(batch.events.map((e) => e.sequence)).toEqual([1]);
  });

  test.each([
    { who: 'waits', waitMs: 0, dueMs: 8 },
    { who: 'does not wait', waitMs: 250, dueMs: 250 },
  ])('a message just sent for a publisher that $who is left out until it is due', ({ waitMs, dueMs }) => {
    const log = new OpenLog();
    sent(log, new Slot(1, 'c', 0), 1);
    barrier(log, null, waitMs);
    log.stamp(1000);
    expect(log.dueMs).toBe(1000 + dueMs);
    expect(close(log, false, 999 + dueMs).written).toEqual([]);
    expect(close(log, false, 1000 + dueMs).written).toEqual([1]);
  });

  test('the messages of a queue are written together or not at all', () => {
    const log = new OpenLog();
    const slot = new Slot(1, 'c', 0);
    sent(log, slot, 1);
    waiting(log, slot, 2);
    sent(log, slot, 3);
    sent(log, new Slot(2, 'd', 0), 9);
    expect(close(log).written).toEqual([1, 2, 3]);
  });

  test('a publisher that waits does not wait for a session that acknowledges late', () => {
    const log = new OpenLog();
    sent(log, new Slot(1, 'c', PATIENCE), 1);
    barrier(log);
    expect(log.urgent).toBe(true);
    expect(close(log).written).toEqual([1]);
  });

  test('a retained value is written without the message, which its receiver may still acknowledge', () => {
    const log = new OpenLog();
    const event = sent(log, new Slot(1, 'a', 0), 1);
    told(log, RETAINED_PUT, null, 5, message('r'));
    const hold = barrier(log, null, 250);
    const { batch, written } = close(log);
    expect([written, batch.holds, event.hold]).toEqual([[5], [hold], hold]);
  });

  test('nothing is carried in a batch with an inbound id', () => {
    const log = new OpenLog();
    sent(log, new Slot(1, 'c', 0), 1);
    told(log, INBOUND_PUT, new Slot(2, 'p', 0), 7);
    expect(close(log).written).toEqual([1, 7]);
  });

  test('a deletion that hands a message over takes the new copy with it; a plain one does not', () => {
    const log = new OpenLog();
    const from = new Slot(2, 'd', 0);
    sent(log, new Slot(1, 'c', 0), 2);
    told(log, DONE, from, 1);
    expect(close(log).written).toEqual([1]);
    log.add(Object.assign(new Event(DONE, from, 3, null), { handsOver: true }));
    expect(close(log).written).toEqual([2, 3]);
  });

  test('a barrier waits for each message reported since the one before', () => {
    const log = new OpenLog();
    const a = waiting(log, new Slot(1, 'a', 0), 1);
    const first = barrier(log);
    const b = waiting(log, new Slot(2, 'b', 0), 1);
    const second = barrier(log);
    expect([a.hold, b.hold]).toEqual([first, second]);
    expect(log.urgent).toBe(true);
  });

  test('a barrier over messages just sent is not urgent', () => {
    const log = new OpenLog();
    sent(log, new Slot(1, 'a', 0), 1);
    expect(barrier(log).open).toBe(true);
    expect(log.urgent).toBe(false);
  });

  test('a barrier over a session joins the batch and lets nothing be carried', () => {
    const log = new OpenLog();
    sent(log, new Slot(1, 'a', 0), 1);
    told(log, SESSION_PUT, new Slot(2, 'b', 0), 5, session('b'));
    const hold = barrier(log);
    const { batch, written } = close(log);
    expect(written).toEqual([1, 5]);
    expect(batch.holds).toEqual([hold]);
  });

  test('a barrier with nothing reported since the last one covers everything', () => {
    const log = new OpenLog();
    sent(log, new Slot(1, 'a', 0), 1);
    barrier(log);
    const hold = barrier(log);
    const { batch, written } = close(log);
    expect(written).toEqual([1]);
    expect(batch.holds).toEqual([hold]);
    const later = barrier(log, batch);
    expect(later.open).toBe(true);
    expect(batch.holds).toEqual([hold, later]);
  });

  test('a barrier called after its events have gone waits for their batch', () => {
    const log = new OpenLog();
    told(log, SESSION_PUT, new Slot(1, 'a', 0), 0, session('a'));
    const { batch } = close(log);
    const hold = barrier(log, batch);
    expect(hold.open).toBe(true);
    expect(batch.holds).toContain(hold);
  });

  test('a barrier with everything durable waits for nothing', () => {
    expect(barrier(new OpenLog()).open).toBe(false);
  });

  test('a message for many sessions is written once', () => {
    const log = new OpenLog();
    const body = message('t', Buffer.alloc(10_000));
    for (let n = 1; n <= 50; n++) told(log, QUEUED, new Slot(n, `c${n}`, 0), 1, queued(1, body));
    expect(close(log).bytes).toBeLessThan(15_000);
  });

  test('a failed batch is requeued in order, without finished messages', () => {
    const log = new OpenLog();
    const slot = new Slot(1, 'c', 0);
    for (const n of [1, 2, 3]) waiting(log, slot, n);
    const hold = barrier(log);
    const { batch } = close(log);
    batch.events[1].place = GONE;
    waiting(log, slot, 4);
    // The hold stays on its messages, since their receivers may still release it.
    expect(log.reopen([batch])).toEqual([]);
    expect(log.held().map((event) => [event.sequence, event.hold])).toEqual([1, 3].map((n) => [n, hold]));
    expect(close(log).written).toEqual([1, 3, 4]);
  });

  test.each([
    ['an earlier turn', true, 0],
    ['its own turn', false, 0x97],
  ])('a failed write of a change of %s gives a message the right answer', (_name, earlier, outcome) => {
    const log = new OpenLog();
    told(log, RETAINED_PUT, null, 0, message('r'));
    if (earlier) log.endTurn();
    waiting(log, new Slot(1, 'c', 0), 1);
    const hold = barrier(log);
    for (const failed of log.reopen([close(log).batch])) failed.unstored(0x97);
    expect([hold.open, hold.outcome]).toEqual([true, outcome]);
  });

  test('a batch stops growing at its limit and the rest keeps its waiters', () => {
    const log = new OpenLog();
    const body = message('r', Buffer.alloc(1024 * 1024));
    for (let n = 1; n <= 6; n++) told(log, RETAINED_PUT, null, n, body);
    const hold = barrier(log);
    const first = close(log);
    expect(first.written).toEqual([1, 2, 3, 4]);
    expect(first.batch.holds).toEqual([]);
    const second = close(log);
    expect(second.written).toEqual([5, 6]);
    expect(second.batch.holds).toEqual([hold]);
  });
});

describe('compaction', () => {
  function written(slot: Slot): Slot {
    slot.written = true;
    return slot;
  }
  function events(fill: (log: OpenLog) => void): Event[] {
    const log = new OpenLog();
    fill(log);
    let found: Event[] = [];
    log.rearrange((all) => (found = compact(all)));
    return found;
  }

  test('keeps the latest state of each row', () => {
    const slot = written(new Slot(1, 'c', 0));
    const left = events((log) => {
      for (let n = 0; n < 10; n++) {
        told(log, SESSION_PUT, slot, 0, session('c', { expiresAt: n }));
        told(log, SUBSCRIPTION_PUT, slot, 0, subscription('a'));
        told(log, SUBSCRIPTION_DELETE, slot, 0, 'a');
        told(log, RETAINED_PUT, null, 0, message('r', `${n}`));
      }
    });
    expect(left.map((e) => e.kind)).toEqual([SUBSCRIPTION_DELETE, SESSION_PUT, RETAINED_PUT]);
    expect(left[1].body).toMatchObject({ expiresAt: 9 });
  });

  test('puts deletions first', () => {
    const slot = written(new Slot(1, 'c', 0));
    const left = events((log) => {
      waiting(log, slot, 5);
      told(log, DONE, slot, 1);
    });
    expect(left.map((e) => e.kind)).toEqual([DONE, QUEUED]);
  });

  test('drops everything of a session that ended', () => {
    const slot = written(new Slot(1, 'c', 0));
    const left = events((log) => {
      told(log, SESSION_PUT, slot, 0, session('c'));
      waiting(log, slot, 1);
      told(log, SESSION_DELETE, slot, 0);
      told(log, SESSION_PUT, new Slot(2, 'c', 0), 0, session('c'));
    });
    expect(left.map((e) => [e.kind, e.slot?.id])).toEqual([
      [SESSION_DELETE, 1],
      [SESSION_PUT, 2],
    ]);
  });

  test('forgets a session the writer never saw', () => {
    const slot = new Slot(1, 'c', 0);
    const left = events((log) => {
      told(log, SESSION_PUT, slot, 0, session('c'));
      told(log, SESSION_DELETE, slot, 0);
    });
    expect(left).toEqual([]);
  });

  test('a later state is merged into its message', () => {
    const slot = written(new Slot(1, 'c', 0));
    const left = events((log) => {
      waiting(log, slot, 1);
      const state = told(log, STATE, slot, 1);
      state.state = RECEIVED;
      state.packetId = 7;
    });
    expect(left.map((e) => [e.kind, e.state, e.packetId])).toEqual([[QUEUED, RECEIVED, 7]]);
  });

  test('a message that is done is dropped and its row deleted', () => {
    const slot = written(new Slot(1, 'c', 0));
    const left = events((log) => {
      waiting(log, slot, 1);
      told(log, DONE, slot, 1);
    });
    expect(left.map((e) => e.kind)).toEqual([DONE]);
  });
});

test('a barrier without events of its own waits for those of the barrier before it', () => {
  const log = new OpenLog();
  waiting(log, new Slot(1, 'away', 0), 1);
  const [first, second] = [new Hold(), new Hold()];
  log.barrier(first, 0, null);
  log.barrier(second, 0, null);
  expect([second.open, close(log).batch.holds]).toEqual([true, [second]]);
});

describe('the rows of a table', () => {
  const table = new Slot(9, 'table', 0);

  function row(log: OpenLog, key: string, value: object | string | null, isAwaited = false): Event {
    const event = new Event(ROW, table, 0, { key, row: value });
    event.unawaited = !isAwaited;
    event.joined = true;
    event.handsOver = value === null;
    log.add(event);
    return event;
  }

  function take(log: OpenLog, limit: number): Event[] {
    const batch = new WriteBatch(++serial);
    log.take(new FrameWriter(), batch, true, limit);
    return batch.events;
  }

  test('only the last value of each is turned into text', () => {
    const log = new OpenLog();
    const written: string[] = [];
    for (const text of ['a1', 'b1', 'a2']) row(log, text[0], { toString: () => String(written.push(text)) });
    close(log);
    expect(written).toEqual(['a2', 'b1']);
  });

  test('one that is awaited forces no message to the disk, but a deletion that hands over does', () => {
    const log = new OpenLog();
    sent(log, new Slot(1, 'c', 0), 1);
    const hold = new Hold(250);
    row(log, 'a', 'value', true);
    log.barrier(hold, 250, null);
    expect(close(log)).toMatchObject({ written: [0], batch: { holds: [hold] } });
    row(log, 'a', null);
    expect(close(log).written).toEqual([1, 0]);
  });

  test('after a failed write, a packet id is not committed before the row that has replaced its own', () => {
    const log = new OpenLog();
    const client = new Slot(1, 'c', 0);
    const ids = [1, 2].map((packetId) => {
      log.gather(true);
      row(log, 'a', `after ${packetId}`, true);
      const id = told(log, INBOUND_PUT, client, packetId);
      waiting(log, client, packetId);
      return id;
    });
    log.rearrange(compact);
    const events = take(log, 1);
    expect(events.filter(({ kind }) => kind === INBOUND_PUT)).toEqual(ids);
    expect(events.filter(({ kind }) => kind === ROW)).toMatchObject([{ body: { row: 'after 2' } }]);
  });
});
