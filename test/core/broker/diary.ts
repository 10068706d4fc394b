// A fake journal that writes nothing and commits when the test calls commit(). Used with room.ts. Records the names of
// its calls, in order.
import { Hold } from '../../../src/core/mqtt/message.ts';
import type { Journal, QueueCursor, Restored, StoredMessage } from '../../../src/core/store/store.ts';

export class Diary implements Journal {
  readonly durable = true;
  accepting = true;
  writing = true;
  diskFault: Journal['diskFault'] = null;
  freeBytes = Number.POSITIVE_INFINITY;
  readonly pendingBytes = 0;
  readonly steadyMs = null;
  readonly ackDelayMs = 0;
  /** Every call that reports a change: its name and the client id or topic. */
  readonly told: string[] = [];
  /** Commits succeed immediately, wait for commit(), or fail. */
  mode: 'at once' | 'held' | 'failing' = 'at once';
  private readonly holds: Hold[] = [];
  /** The entries of each queue, for read(). */
  private readonly entries = new Map<string, Map<number, StoredMessage>>();
  private readonly restored: Partial<Restored>;

  hurry(): void {}

  constructor(restored: Partial<Restored> = {}) {
    this.restored = restored;
  }

  async load(): Promise<Restored> {
    return { sessions: [], retained: [], queues: new Map(), ...this.restored };
  }

  async close(): Promise<void> {
    this.commit();
  }

  /** Releases everything that waits. */
  commit(reasonCode = 0): void {
    for (const hold of this.holds.splice(0)) hold.done(reasonCode);
  }

  get waiting(): number {
    return this.holds.length;
  }

  barrier(hold: Hold): void {
    if (this.mode === 'at once') return;
    hold.add();
    if (this.mode === 'failing') hold.done(0x97);
    else this.holds.push(hold);
  }

  gather(): void {}

  join(): void {}

  lag(): null {
    return null;
  }

  whenDurable(then: () => void, _shared?: boolean, orFailed = false): void {
    const hold = new Hold();
    if (this.mode !== 'at once') {
      hold.add();
      this.holds.push(hold);
    }
    hold.whenDone((reasonCode) => (reasonCode === 0 || orFailed ? then() : this.whenDurable(then)));
  }

  /** Puts entries into a queue as an earlier run would have, and returns its cursor. */
  kept(key: string, entries: readonly StoredMessage[]): QueueCursor {
    this.entries.set(key, new Map(entries.map((entry) => [entry.sequence, entry])));
    return {
      nextSequence: entries[entries.length - 1].sequence + 1,
      count: entries.length,
      bytes: entries.reduce((sum, { size }) => sum + size, 0),
      sent: entries.filter(({ state }) => state !== 'queued').length,
      oldestAt: entries[0].queuedAt,
    };
  }

  read: Journal['read'] = (key, from, _maxBytes, then) =>
    queueMicrotask(() => {
      const entries = [...(this.entries.get(key)?.values() ?? [])].filter(({ sequence }) => sequence >= from);
      const next = (entries.at(-1)?.sequence ?? from - 1) + 1;
      then({ entries, damaged: 0, damagedBytes: 0, damagedSent: 0, next, last: true });
    });

  messagesDone: Journal['messagesDone'] = (key) => this.tell('messagesDone', key);
  queueDelete: Journal['queueDelete'] = (key) => this.tell('queueDelete', key);
  queueRename: Journal['queueRename'] = (key, newKey) => {
    this.entries.set(newKey, this.entries.get(key) ?? new Map());
    this.entries.delete(key);
    this.tell('queueRename', key);
  };

  barrierAll(hold: Hold): void {
    this.barrier(hold);
  }

  sessionPut: Journal['sessionPut'] = ({ clientId }) => this.tell('sessionPut', clientId);
  sessionDelete: Journal['sessionDelete'] = (clientId) => this.tell('sessionDelete', clientId);
  subscriptionPut: Journal['subscriptionPut'] = (clientId) => this.tell('subscriptionPut', clientId);
  rowPut: Journal['rowPut'] = (clientId) => this.tell('rowPut', clientId);
  subscriptionDelete: Journal['subscriptionDelete'] = (clientId) => this.tell('subscriptionDelete', clientId);
  messageQueued: Journal['messageQueued'] = (key, entry) => {
    this.entries.set(key, (this.entries.get(key) ?? new Map()).set(entry.sequence, entry));
    this.tell('messageQueued', key);
  };
  messageState: Journal['messageState'] = (clientId) => this.tell('messageState', clientId);
  messageDone: Journal['messageDone'] = (key, sequence) => {
    this.entries.get(key)?.delete(sequence);
    this.tell('messageDone', key);
  };
  inboundPut: Journal['inboundPut'] = (clientId) => this.tell('inboundPut', clientId);
  inboundDelete: Journal['inboundDelete'] = (clientId) => this.tell('inboundDelete', clientId);
  retainedPut: Journal['retainedPut'] = ({ topic }) => this.tell('retainedPut', topic);
  retainedDelete: Journal['retainedDelete'] = (topic) => this.tell('retainedDelete', topic);
  willPut: Journal['willPut'] = (clientId) => this.tell('willPut', clientId);
  willDelete: Journal['willDelete'] = (clientId) => this.tell('willDelete', clientId);

  private tell(what: string, whom: string): void {
    this.told.push(`${what} ${whom}`);
  }
}
