// Keeps a retained message that was refused or unanswered, and is sent again, from replacing a newer one at the remote.
// The newer one may have left the queue by the next restart, so what is known of it is kept in the store.
//
// A dead letter that is retried goes to the end of the queue, where its place says nothing about its age. So a topic
// with dead letters also remembers which of them is its last value, if any is.
import { createHash } from 'node:crypto';
import { wasDeadLetter } from '../../../core/bridge/stamps.ts';
import type { StateTables } from '../../../core/broker/broker.ts';
import type { Entry, Queue } from '../../../core/queue/queue.ts';
import type { QueuePosition } from '../../../core/queue/sorted.ts';

/** Each queue has a table. A row is "<priority> <remote topic>" -> the sequence of the newest message that overtook. */
const TABLE = 'overtaken:';
/** A row is "<remote topic>" -> "<queuedAt> <sequence> <digest>" of that dead letter, or REPLACED. */
const DEAD_TABLE = 'dead-values:';
const REPLACED = '0 0 -';
const MOST_DEAD_TOPICS = 100_000;

export class RetainedOrder {
  private readonly queue: Queue;
  private readonly tables: StateTables;
  private readonly table: string;
  private readonly deadTable: string;

  constructor(queue: Queue, tables: StateTables) {
    this.queue = queue;
    this.tables = tables;
    this.table = TABLE + queue.name;
    this.deadTable = DEAD_TABLE + queue.name;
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
    if (wasDeadLetter(entry.label) || entry.sequence <= this.newestOf(topic, entry)) return false;
    tables.put(table, `${entry.priority} ${topic}`, String(entry.sequence));
    return true;
  }

  /** A message of QoS 0 has been sent without queueing. @param ahead the latest of its topic that is in flight */
  passedUnqueued(topic: string, ahead: Entry | undefined): void {
    this.sending(topic, null);
    if (ahead === undefined) return;
    const next = this.queue.lastSequence(ahead.priority) + 1;
    if (next > this.newestOf(topic, ahead)) this.tables.put(this.table, `${ahead.priority} ${topic}`, String(next));
  }

  /** An entry that was overtaken remains so at its new place. */
  moved(topic: string, from: QueuePosition, to: QueuePosition): void {
    if (from.sequence < this.newestOf(topic, from))
      this.tables.put(this.table, `${to.priority} ${topic}`, String(to.sequence + 1));
  }

  /** Call when a message is sent with RETAIN. @param entry null if it has just come, and was not queued */
  sending(topic: string, entry: Entry | null): void {
    const { queue, tables, deadTable, deadValues } = this;
    if (deadValues === undefined || wasDeadLetter(entry?.label ?? null)) return;
    if (queue.depth + (queue.deadLetters?.depth ?? 0) === Number(entry !== null))
      for (const key of [...deadValues.keys()]) tables.delete(deadTable, key);
    const row = deadValues.get(topic) ?? REPLACED;
    if (row !== REPLACED && (entry === null || isNewer(entry, row))) tables.put(deadTable, topic, REPLACED);
  }

  /** Call before a retained message becomes a dead letter. */
  givenUp(topic: string, entry: Entry): void {
    const { deadValues } = this;
    const row = deadValues?.get(topic);
    if (wasDeadLetter(entry.label) && row !== undefined) return;
    if (row === undefined ? (deadValues?.size ?? 0) >= MOST_DEAD_TOPICS : !isNewer(entry, row)) return;
    const value = `${entry.queuedAt} ${entry.sequence} ${digestOf(entry)}`;
    this.tables.put(this.deadTable, topic, this.isSuperseded(topic, entry) ? REPLACED : value);
  }

  /** Whether the entry has to go without RETAIN. */
  isSuperseded(topic: string, entry: Entry): boolean {
    if (entry.sequence < this.newestOf(topic, entry)) return true;
    return wasDeadLetter(entry.label) && this.deadValues?.get(topic)?.endsWith(digestOf(entry)) === false;
  }

  private get deadValues(): ReadonlyMap<string, string> | undefined {
    return this.tables.all.get(this.deadTable);
  }

  private get newest(): ReadonlyMap<string, string> | undefined {
    return this.tables.all.get(this.table);
  }

  private newestOf(topic: string, { priority }: QueuePosition): number {
    return Number(this.newest?.get(`${priority} ${topic}`) ?? 0);
  }
}

/** The time comes first, since a restart uses sequences again. */
function isNewer(entry: Entry, row: string): boolean {
  const [queuedAt, sequence] = row.split(' ').map(Number);
  return (entry.queuedAt - queuedAt || entry.sequence - sequence) > 0;
}

function digestOf({ message }: Entry): string {
  return createHash('sha256').update(message.payload).digest('base64');
}
