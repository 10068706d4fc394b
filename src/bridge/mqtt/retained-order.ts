// Keeps a retained message that was refused or unanswered, and is sent again, from replacing a newer one at the remote.
// The newer one may have left the queue by the next restart, so what is known of it is kept in the store.
import type { StateTables } from '../../broker/broker.ts';
import type { Entry, Queue } from '../../queue/queue.ts';

/** Each queue has a table. A row is "<priority> <remote topic>" -> the sequence of the newest message that overtook. */
const TABLE = 'overtaken:';

export class RetainedOrder {
  private readonly queue: Queue;
  private readonly tables: StateTables;
  private readonly table: string;

  constructor(queue: Queue, tables: StateTables) {
    this.queue = queue;
    this.tables = tables;
    this.table = TABLE + queue.name;
  }

  /** Call before the queue gets new entries: after a restart, it uses the sequences behind its last entry again. */
  restore(): void {
    for (const [key, sequence] of this.newest ?? []) {
      const next = this.queue.lastSequence(Number.parseInt(key, 10)) + 1;
      if (Number(sequence) > next) this.tables.put(this.table, key, String(next));
    }
  }

  /**
   * The remote has the entry, or may get it. Call before it leaves the queue. Returns whether that is being stored.
   * @param overtakes an older message may be in flight, or behind it in the line
   */
  passed(topic: string, entry: Entry, overtakes: boolean): boolean {
    const { queue, tables, table } = this;
    if (queue.depth === 1) for (const key of [...(this.newest?.keys() ?? [])]) tables.delete(table, key);
    if (queue.depth === 1 || (!overtakes && queue.inLine === queue.length)) return false;
    if (entry.sequence <= this.newestOf(topic, entry)) return false;
    tables.put(table, `${entry.priority} ${topic}`, String(entry.sequence));
    return true;
  }

  /** Whether the entry has to go without RETAIN. */
  isSuperseded(topic: string, entry: Entry): boolean {
    return entry.sequence < this.newestOf(topic, entry);
  }

  private get newest(): ReadonlyMap<string, string> | undefined {
    return this.tables.all.get(this.table);
  }

  private newestOf(topic: string, { priority }: Entry): number {
    return Number(this.newest?.get(`${priority} ${topic}`) ?? 0);
  }
}
