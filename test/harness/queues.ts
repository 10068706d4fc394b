// A set of queues for tests, in memory or on a journal, with its drops and its log captured.
import { type Clock, systemClock } from '../../src/core/base/clock.ts';
import { Drops } from '../../src/core/base/drops.ts';
import type { Ledger } from '../../src/core/base/flow/ledger.ts';
import type { MsgId } from '../../src/core/base/log/messages.ts';
import { JournalTables } from '../../src/core/broker/tables.ts';
import { QueueRegistry } from '../../src/core/queue/queues.ts';
import { memoryJournal } from '../../src/core/store/memory.ts';
import type { QueueStore } from '../../src/core/store/store.ts';

export function testQueues(
  options: {
    clock?: Clock;
    store?: QueueStore;
    budget?: number;
    drops?: Drops;
    tables?: JournalTables;
    ledger?: Ledger;
  } = {},
) {
  const { clock = systemClock, store = null, budget = 256 * 1024 * 1024, drops = new Drops() } = options;
  const { tables = new JournalTables(memoryJournal()) } = options;
  const logged: MsgId[] = [];
  const queues = new QueueRegistry({
    tables,
    clock,
    store,
    drops,
    ledger: options.ledger,
    budget: () => budget,
    log: (_level, id) => logged.push(id),
  });
  return { queues, drops, logged };
}
