// Journal records of one outbox: its messages and which QoS 2 ones the remote has received. Used by queue.ts. Reports
// when a step is durable, which a QoS 2 PUBLISH and PUBREL wait for. Steps of one turn share a commit. Marks go in a
// separate spool under their messages' sequence numbers, so no message is written twice.
import type { Clock } from '../../base/clock.ts';
import { Hold } from '../../mqtt/message.ts';
import type { Journal, SpoolEntry } from '../../store/store.ts';
import { Keeping } from '../keeping.ts';

export type OutboxJournal = Pick<Journal, 'durable' | 'accepting' | 'spoolPut' | 'spoolDelete' | 'barrierAll'>;

/** Retry delay after a failed commit. */
const RETRY_MS = 250;
const MARK = Buffer.from([1]);

export interface RecordsOptions<T> {
  /** Journal keys of the outbox and of its marks. */
  readonly name: string;
  readonly marks: string;
  readonly journal: OutboxJournal;
  readonly clock: Clock;
  /** Called with the items whose commit has completed. */
  readonly stored: (items: readonly T[]) => void;
}

export class Records<T> {
  private readonly options: RecordsOptions<T>;
  private readonly messages: Keeping;
  /** Marks that are in the journal. */
  private marked = 0;
  private waiting: T[] = [];
  private readonly commit = (): void => this.barrier(this.waiting.splice(0));

  constructor(options: RecordsOptions<T>, restored: readonly SpoolEntry[], marks: readonly SpoolEntry[]) {
    const { name, journal, clock } = options;
    this.options = options;
    this.messages = new Keeping(name, journal, clock, restored);
    this.marked = marks.length;
  }

  get durable(): boolean {
    return this.messages.durable;
  }

  get accepting(): boolean {
    return this.messages.accepting;
  }

  /** Allocates a sequence number for a memory-only entry. */
  number(): number {
    return this.messages.number();
  }

  put(bytes: Uint8Array): number {
    return this.messages.put(bytes);
  }

  /** Records that the remote has received this message. */
  mark(sequence: number): void {
    if (!this.durable) return;
    this.options.journal.spoolPut(this.options.marks, sequence, MARK);
    this.marked++;
  }

  /** Deletes all marks after the remote has lost its session. Returns true if there were any. */
  unmark(): boolean {
    if (this.marked === 0) return false;
    this.options.journal.spoolDelete(this.options.marks, Number.POSITIVE_INFINITY);
    this.marked = 0;
    return true;
  }

  /** Calls stored() with `item` once all changes so far are durable; never synchronously. */
  settle(item: T): void {
    this.waiting.push(item);
    if (this.waiting.length === 1) queueMicrotask(this.commit);
  }

  /** Deletes all entries up to this sequence number. */
  forget(upToSequence: number): void {
    this.messages.forget(upToSequence);
    // Delete the marks last: a message without its mark would be resent.
    if (this.marked > 0) this.options.journal.spoolDelete(this.options.marks, upToSequence);
  }

  clear(): void {
    this.messages.clear();
    this.unmark();
  }

  private barrier(items: readonly T[]): void {
    const { journal, clock, stored } = this.options;
    const hold = new Hold();
    journal.barrierAll(hold);
    hold.whenDone((reasonCode) => {
      if (reasonCode === 0) stored(items);
      else clock.after(RETRY_MS, () => this.barrier(items));
    });
  }
}
