// The room of queues without written limits, at real size, on a store that only counts what it is given.
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { Ledger } from '../../../src/core/base/flow/ledger.ts';
import { Message } from '../../../src/core/mqtt/message.ts';
import {
  limitsOf,
  newEnvelope,
  type Queue,
  type QueueLimits,
  type SessionQueue,
} from '../../../src/core/queue/queue.ts';
import { memoryJournal } from '../../../src/core/store/memory.ts';
import type { QueueStore } from '../../../src/core/store/store.ts';
import { testQueues } from '../../harness/queues.ts';

const MB = 1024 * 1024;
const ORIGIN = { kind: 'client', clientId: 'device', username: null, bridge: null } as const;
const PAYLOAD = new Uint8Array(8000);
const UNWRITTEN: QueueLimits = limitsOf(null, {
  assured: { count: 64, bytes: 16 * MB },
  overflow: 'drop_newest',
  atShare: 'refuse',
  isPooled: true,
});
const STORING: Partial<QueueLimits> = { assured: { count: Number.POSITIVE_INFINITY, bytes: 4 * MB } };

/** @param storeBytes 0 = no store */
function rig(storeBytes: number, budget = 256 * MB) {
  const sessions: SessionQueue[] = [];
  const ledger = new Ledger();
  ledger.spareLimit = budget / 2;
  const used = (): number => [...sessions, ...queues.all()].reduce((sum, queue) => sum + queue.depthBytes, 0);
  const disk = { isFull: false };
  const store: QueueStore = Object.create(memoryJournal(), {
    accepting: { get: () => !disk.isFull },
    diskFault: { get: () => (disk.isFull ? 'the disk is nearly full' : null) },
    usedBytes: { get: used },
    freeBytes: { get: () => (disk.isFull ? 0 : storeBytes - used()) },
  });
  const { queues } = testQueues({ store: storeBytes > 0 ? store : undefined, budget, ledger });
  const account = { bookMemory: ({ bytes }: Message, sign: number) => ledger.add('queued', sign * bytes), count() {} };
  const append = (queue: Pick<SessionQueue, 'append'>) =>
    queue.append(new Message('t', PAYLOAD, 1, false, null, 0, ORIGIN), newEnvelope(1));
  return {
    used,
    disk,
    named: (name: string, limits: Partial<QueueLimits> = {}) => queues.open(name, limitsOf(null, limits)),
    ledger,
    append,
    session(online = false, limits = UNWRITTEN): SessionQueue {
      const queue = queues.forSession(`s${sessions.length}`, true, account, limits);
      queue.online = online;
      sessions.push(queue);
      return queue;
    },
    outage(bytes: number): void {
      const uplink = queues.open('mqtt:up', limitsOf(null));
      while (uplink.bytes < bytes) append(uplink);
    },
    /** Until all of them drop. None may refuse. Returns the size of the first in MB. */
    fill(list: readonly SessionQueue[], each = (): void => {}): number {
      for (let outcomes = ['queued']; outcomes.includes('queued'); each()) {
        outcomes = list.map(append);
        if (outcomes.includes('refused') || list.some(({ accepting }) => !accepting)) throw new Error('refused');
      }
      return Math.round(list[0].bytes / MB);
    },
  };
}

type Rig = ReturnType<typeof rig>;
type Fillable = Queue & Pick<SessionQueue, 'isFull'>;

/** Fills the queues in step. Returns the size of the first in MB, and what it does with the next message. */
function filled({ append }: Rig, queues: readonly Fillable[], each = (): void => {}): [string, string] {
  const [first] = queues;
  for (; first.accepting && !first.isFull(first.bytes / first.length || 1); each()) queues.forEach(append);
  const drops = `drops the ${first.limits.overflow === 'drop_oldest' ? 'oldest' : 'newest'}`;
  return [String(Math.round(first.bytes / MB)), first.accepting ? drops : 'refuses'];
}

function acknowledgingNowAndThen(queue: Queue): () => void {
  let offered = 0;
  return () => {
    const entry = ++offered % 1000 === 0 ? queue.take() : null;
    if (entry !== null) queue.done(entry);
  };
}

/** By the first cell of a row in the manual. */
const ROWS: Record<string, (it: Rig) => [string, string]> = {
  'an uplink, a table or the webhook': (it) => filled(it, [it.named('mqtt:up')]),
  'a second one, beside a full one'(it) {
    filled(it, [it.named('mqtt:up')]);
    return filled(it, [it.named('table:t')]);
  },
  '`work`': (it) => filled(it, [it.named('nng:req:w', { overflow: 'block', atShare: 'refuse' })]),
  'a connected session'(it) {
    const slow = it.session(true);
    return filled(it, [slow], acknowledgingNowAndThen(slow));
  },
  'a connected session that acknowledges nothing': (it) => filled(it, [it.session(true)]),
  'an absent session': (it) => filled(it, [it.session()]),
  'an absent session in a store that is a quarter full'(it) {
    it.outage(256 * MB);
    return filled(it, [it.session()]);
  },
  'each of 30 absent sessions'(it) {
    const sessions = Array.from({ length: 30 }, () => it.session());
    return filled(it, sessions);
  },
  // It is the bridge that turns to the backlog: see test/e2e/nng-stored.test.ts.
  'a `push` or `pair` whose peer is away': (it) => [
    filled(it, [it.named('nng:push:p', STORING)])[0],
    'uses its backlog',
  ],
  'a session whose two limits are 0': (it) => filled(it, [it.session(false, limitsOf(null, { atShare: 'refuse' }))]),
  'a connected session in memory': (it) => filled(it, [it.session(true)]),
  'an absent session in memory'(it) {
    it.ledger.readSlack = () => it.ledger.waitingBytes;
    return filled(it, [it.session()]);
  },
};

test('each row of the table in the manual holds', () => {
  const manual = readFileSync(new URL('../../../docs/reference/queue-details.md', import.meta.url), 'utf8');
  const lines = /^\| the queue of .*\n.*\n((?:\|.*\n)+)/m.exec(manual)?.[1].trim().split('\n') ?? [];
  const stated = lines.map((line) => line.slice(2, -2).split(' | ')).map(([name, , mb, then]) => [name, mb, then]);
  const found = Object.entries(ROWS).map(([name, run]) => [name, ...run(rig(name.endsWith('memory') ? 0 : 1024 * MB))]);
  expect(found).toEqual(stated);
});

describe('in a store of 1 GB', () => {
  test('a session on spare room drops nothing because another program has filled the disk', () => {
    const { session, append, disk } = rig(1024 * MB);
    const queue = session(true);
    while (queue.bytes < 32 * MB) append(queue);
    disk.isFull = true;
    expect([queue.fullBy, append(queue)]).toEqual([null, 'refused']);
  });

  test('an absent session keeps its quarter beside a push whose peer is away', () => {
    const it = rig(1024 * MB);
    expect([filled(it, [it.named('nng:push:p', STORING)])[0], it.fill([it.session()])]).toEqual(['256', 256]);
  });

  test('an absent session keeps 16 MB beside a long outage, or beside a subscriber that is far behind', () => {
    const { session, fill, outage, append } = rig(1024 * MB);
    outage(300 * MB);
    const behind = session(true, limitsOf(null));
    while (behind.bytes < 400 * MB) append(behind);
    expect(fill([session()])).toBe(16);
  });

  test('30 abandoned sessions take little more than the quarter, and leave room for a short absence', () => {
    const { session, fill, used } = rig(1024 * MB);
    fill(Array.from({ length: 30 }, () => session()));
    expect(used()).toBeLessThan((256 + 32) * MB);
    expect(fill([session()])).toBeGreaterThanOrEqual(4);
  });

  test.for([1, 5])('%i subscribers that hang take a quarter', (count) => {
    const { session, fill, used } = rig(1024 * MB);
    fill(Array.from({ length: count }, () => session(true)));
    expect(Math.round(used() / MB / 8) * 8).toBe(256);
  });

  test('a subscriber that acknowledges now and then has its share, and is then shown as full', () => {
    const { session, fill } = rig(1024 * MB);
    const slow = session(true);
    const acknowledge = acknowledgingNowAndThen(slow);
    expect([fill([slow], acknowledge), slow.fullBy, slow.atShare]).toEqual([877, 'share', 'overflow']);
  });

  test('a session that has returned takes new messages before it has acknowledged any', () => {
    const { session, fill, append } = rig(1024 * MB);
    const queue = session();
    fill([queue]);
    expect(queue.fullBy).toBe('count');
    queue.online = true;
    expect([queue.fullBy, append(queue)]).toEqual([null, 'queued']);
  });

  test('a written limit holds', () => {
    const { session, fill } = rig(1024 * MB);
    expect(fill([session(true, { ...UNWRITTEN, maxBytes: 4 * MB })])).toBe(4);
  });
});

test.for([false, true])('in a store of 8 MB, a session that outgrows it refuses nobody (connected: %s)', (online) => {
  const { session, fill, outage } = rig(8 * MB);
  const queue = session(online);
  fill([queue]);
  outage(7.4 * MB - queue.bytes);
  expect(queue.accepting).toBe(true);
});

describe('with a memory budget of 256 MB', () => {
  test('drop_oldest keeps the newest messages in the same room', () => {
    const { session, append } = rig(0);
    const queue = session(true, { ...UNWRITTEN, overflow: 'drop_oldest' });
    const outcomes = new Set(Array.from({ length: 12_000 }, () => append(queue)));
    expect([[...outcomes], Math.round(queue.bytes / MB)]).toEqual([['queued'], 64]);
  });

  test('a connected session has a quarter of it, and several always leave spare memory', () => {
    const { session, fill, ledger } = rig(0);
    expect(fill([session(true)])).toBe(64);
    fill([session(true), session(true)]);
    expect(ledger.hasSpareMemory).toBe(true);
  });

  test('the overhead of messages counts against absent sessions, but not against a connected one', () => {
    const { session, fill, ledger } = rig(0);
    ledger.readSlack = () => ledger.waitingBytes;
    expect(fill([session()])).toBe(30);
    expect(fill([session(true)])).toBe(64);
  });

  test('absent sessions stay within a quarter of it together, and leave a connected one nearly as much', () => {
    const { session, fill, ledger } = rig(0);
    fill([session(), session(), session()]);
    expect(ledger.waitingBytes / MB).toBeGreaterThan(56);
    expect(ledger.waitingBytes / MB).toBeLessThan(64);
    expect(fill([session(true)])).toBeGreaterThan(56);
  });
});
