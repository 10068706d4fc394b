// The entries of one priority of a queue: a head in memory, the rest in the store. In the order of their sequence
// numbers, entries are:
//
//   done, taken, parked, shelved or returned | head | spilled (from `unread` on, only in the store)
import { Fifo } from '../base/collections/fifo.ts';
import type { Message } from '../mqtt/message.ts';
import type { Envelope, QueueCursor, QueuePage, QueueStore, StoredMessage } from '../store/store.ts';
import type { Pager } from './pager.ts';
import type { Entry, QueueAccount, ShelvedRun } from './queue.ts';
import { Shelf } from './shelf.ts';

/** The memory of an entry without its message. */
const ENTRY_BYTES = 160;
/** A message behind this many others may wait a long time. */
export const SHORT_QUEUE = 64;
/** A front whose Message Expiry is not known yet is due at once, which reads it. */
const UNKNOWN = 1;

/** The queue, as its lanes see it. */
export interface LaneOwner {
  readonly online: boolean;
  readonly store: QueueStore | null;
  readonly pager: Pager;
  readonly account: QueueAccount;
  /** The most memory that a head may take, however much the pager allows. */
  readonly maxHeadBytes: number;
  /** A page has arrived; `lost` entries of `lostBytes` could not be read. */
  loaded(lost: number, lostBytes: number): void;
}

export function newEntry(sequence: number, message: Message, from: Envelope, size: number, queuedAt: number): Entry {
  return {
    sequence,
    message,
    qos: from.qos,
    retain: from.retain,
    priority: from.priority,
    tag: from.tag,
    label: from.label,
    subscriptionIdentifiers: from.subscriptionIdentifiers,
    reason: from.reason,
    size,
    queuedAt,
    state: 'queued',
    packetId: 0,
    stored: false,
    parked: false,
    flow: null,
  };
}

function entryOf(stored: StoredMessage): Entry {
  const entry = newEntry(stored.sequence, stored.message, stored, stored.size, stored.queuedAt);
  entry.state = stored.state;
  entry.packetId = stored.packetId;
  entry.stored = true;
  return entry;
}

function bySequence(a: Entry, b: Entry): number {
  return a.sequence - b.sequence;
}

function extractFrom(entries: Fifo<Entry>, wanted: (entry: Entry) => boolean): Entry[] {
  const all = [...entries];
  const found: Entry[] = [];
  entries.clear();
  for (const entry of all) (wanted(entry) ? found : entries).push(entry);
  return found;
}

export class Lane {
  readonly priority: number;
  /** Its name in the store. */
  key: string;
  nextSequence = 1;
  /** Entries that were taken before, in ascending order. */
  readonly returned = new Fifo<Entry>();
  /** null until the first entry is shelved. */
  shelf: Shelf | null = null;
  /** The number of parked entries; the queue's consumer has them. */
  parked = 0;
  readonly head = new Fifo<Entry>();
  spilled = 0;
  /** Spilled entries that were sent before the restart. */
  spilledSent = 0;
  /** No entry of `returned` has a higher sequence. */
  private lastReturned = 0;
  private spilledBytes = 0;
  private unread = 0;
  /** When the first spilled entry was queued and when it expires, as far as known. */
  private spilledAt = 0;
  private spilledExpiresAt = 0;
  /** Memory of its waiting and taken entries. */
  private memory = 0;
  /** The last entry that a read put into `returned`, or that was extracted; reading from before it would repeat it. */
  private lastSent = 0;
  /** By sequence: entries from `unread` on that were taken out of turn; null once removed. Reads skip them. */
  private extracted: Map<number, Entry | null> | null = null;
  /** Entries of the latest page: the next is read when fewer are left. */
  private lastPage = 1;
  private loading = false;
  /** Raised when a read in progress becomes obsolete. */
  private epoch = 0;
  private readonly owner: LaneOwner;

  constructor(owner: LaneOwner, key: string, priority: number) {
    this.owner = owner;
    this.key = key;
    this.priority = priority;
  }

  restore(cursor: QueueCursor): void {
    this.nextSequence = cursor.nextSequence;
    this.spilled = cursor.count;
    this.spilledBytes = cursor.bytes;
    this.spilledSent = cursor.sent;
    this.spilledAt = cursor.oldestAt;
    this.spilledExpiresAt = UNKNOWN;
  }

  /** Waiting entries that were never taken. */
  get fresh(): number {
    return this.head.length + this.spilled;
  }

  /** No fresh entry has a lower sequence. */
  get freshSequence(): number {
    return this.head.peek()?.sequence ?? (this.spilled > 0 ? this.unread : this.nextSequence);
  }

  /** Whether an entry in line goes before the place with this priority and sequence in the backlog. */
  isAheadOf(priority: number, sequence: number): boolean {
    const returned = this.returned.peek();
    if (this.spilledSent > 0 || (returned !== undefined && returned.state !== 'queued')) return true;
    if (this.priority < priority) return false;
    if (this.shelf?.nextInLine !== undefined) return true;
    if (returned !== undefined && (this.priority > priority || returned.sequence < sequence)) return true;
    return this.fresh > 0 && (this.priority > priority || this.freshSequence < sequence);
  }

  get evictable(): boolean {
    return this.fresh + this.parked > 0 || this.returned.peek()?.state === 'queued' || this.shelf?.oldest !== undefined;
  }

  /** When the first fresh entry was queued. */
  get frontAt(): number {
    return this.head.peek()?.queuedAt ?? this.spilledAt;
  }

  get frontExpiresAt(): number {
    return this.head.peek()?.message.expiresAt ?? this.spilledExpiresAt;
  }

  /** Whether a new entry would be kept only in the store. */
  get spills(): boolean {
    const { store, pager, online, maxHeadBytes } = this.owner;
    if (store === null) return false;
    return (
      this.spilled > 0 ||
      (this.memory >= Math.min(pager.allowance(online), maxHeadBytes) && (!online || this.head.length > 0))
    );
  }

  /** Adds an entry at the end. `durable`: it is stored even if it stays in memory. */
  push(entry: Entry, durable: boolean): void {
    const { spills } = this;
    if (durable || spills) this.record(entry);
    if (spills) {
      if (this.spilled === 0) this.spillFrom(entry);
      this.spilled++;
      this.spilledBytes += entry.size;
      return;
    }
    if (!this.owner.online || this.head.length >= SHORT_QUEUE) entry.message.settle();
    this.head.push(entry);
    this.bookMemory(entry, 1);
  }

  /** A new entry is taken at once, ahead of those that wait. */
  overtake(entry: Entry): void {
    if (this.spilled > 0) (this.extracted ??= new Map()).set(entry.sequence, entry);
    this.reserve(entry);
  }

  record(entry: Entry): void {
    entry.stored = true;
    this.owner.store?.messageQueued(this.key, entry, this.owner.online);
  }

  /** Books an entry's memory. */
  bookMemory(entry: Entry, sign: 1 | -1): void {
    const { owner } = this;
    owner.account.bookMemory(entry.message, sign);
    if (owner.store === null) return;
    const bytes = sign * (entry.message.bytes + ENTRY_BYTES);
    this.memory += bytes;
    owner.pager.use(bytes);
  }

  /** Forgets an entry that has left `head` or `returned`. */
  remove(entry: Entry, handedOver: boolean): void {
    this.bookMemory(entry, -1);
    if (this.spilled === 0) this.extracted = null;
    else if (this.extracted?.has(entry.sequence) === true) this.extracted.set(entry.sequence, null);
    if (entry.stored) this.owner.store?.messageDone(this.key, entry.sequence, handedOver);
  }

  putBack(entries: readonly Entry[]): void {
    const { returned } = this;
    const all = [...entries].sort(bySequence);
    const last = all.at(-1)?.sequence ?? 0;
    if (all.length > 0 && all[0].sequence > this.lastReturned) for (const entry of all) returned.push(entry);
    else {
      // Only the front is sorted again, however many wait behind it.
      for (let first = returned.peek(); first !== undefined && first.sequence < last; first = returned.peek())
        all.push(returned.shift() ?? first);
      for (const entry of all.sort(bySequence).reverse()) returned.unshift(entry);
    }
    this.lastReturned = Math.max(this.lastReturned, last);
  }

  /** Reads ahead for a connected receiver, as far as memory allows. */
  prefetch(): void {
    if (this.spilled === 0 || this.loading || !this.owner.online) return;
    if (this.memory < this.owner.pager.allowance(true) && this.head.length < this.lastPage) this.load();
  }

  /** Reads the next page, if there is one and no read is in progress. `neededBytes` of it will leave at once. */
  load(neededBytes = 0): void {
    const { store, pager } = this.owner;
    if (this.loading || this.spilled === 0 || store === null) return;
    this.loading = true;
    const { epoch } = this;
    pager.schedule(() => {
      if (epoch !== this.epoch) {
        pager.finished();
        return;
      }
      store.read(this.key, this.unread, pager.pageBytes(this.owner.online, neededBytes), (page) => {
        if (epoch === this.epoch) this.accept(page);
        pager.finished();
      });
    });
  }

  shelve(entry: Entry, onto: ShelvedRun | null): ShelvedRun {
    this.bookMemory(entry, -1);
    return (this.shelf ??= new Shelf()).put(entry, onto);
  }

  /** Reads the first page of a shelved run, unless one is being read. By default its entries go back in line. */
  unshelve(run: ShelvedRun, then = (entries: Entry[]): void => this.putBack(entries)): void {
    const { shelf, owner } = this;
    const { store, pager } = owner;
    if (shelf === null || shelf.reading || store === null) return;
    const accept = (page: QueuePage): void => {
      const { found, lost, lostBytes } = shelf.take(run, page);
      // The store may not have the last change of their state yet.
      const entries = found.map((stored) => entryOf({ ...stored, state: 'queued', packetId: 0 }));
      for (const entry of entries) {
        entry.message.settle();
        this.bookMemory(entry, 1);
      }
      shelf.reading = false;
      then(entries);
      owner.loaded(lost, lostBytes);
    };
    shelf.reading = true;
    pager.schedule(() =>
      store.read(this.key, run.sequence, Math.min(run.bytes, pager.pageBytes(true)), (page) => {
        if (shelf === this.shelf) accept(page);
        pager.finished();
      }),
    );
  }

  /** Forgets the shelved entries and returns their number and size. */
  clearShelf(): { count: number; bytes: number } {
    const cleared = { count: 0, bytes: 0 };
    for (const run of this.shelf?.runs ?? []) {
      this.owner.store?.messagesDone(this.key, run.sequence, run.sequence + run.count - 1);
      cleared.count += run.count;
      cleared.bytes += run.bytes;
      run.count = 0;
    }
    this.shelf = null;
    return cleared;
  }

  /** The receiver has gone: leaves a large head to the store. */
  rest(): void {
    const first = this.head.peek();
    const large = this.owner.store !== null && this.memory > this.owner.pager.allowance(false);
    if (large && first !== undefined && first.sequence > this.lastSent && [...this.head].every((one) => one.stored)) {
      this.cancelRead();
      this.spillFrom(first);
      for (let entry = this.head.shift(); entry !== undefined; entry = this.head.shift()) {
        this.spilled++;
        this.spilledBytes += entry.size;
        this.bookMemory(entry, -1);
      }
    }
    this.settle();
  }

  /** Copies the payloads in memory out of the pages and chunks that they came in. */
  settle(): void {
    for (const entries of [this.returned, this.head]) for (const entry of entries) entry.message.settle();
  }

  /** Forgets the spilled entries and returns their size. */
  clearSpilled(): number {
    const bytes = this.spilledBytes;
    if (this.spilled > 0) this.owner.store?.messagesDone(this.key, this.unread, this.nextSequence - 1);
    for (const entry of this.extracted?.values() ?? [])
      if (entry !== null) entry.stored &&= this.spilled === 0 || entry.sequence < this.unread;
    this.extracted = null;
    this.cancelRead();
    this.spilled = 0;
    this.spilledSent = 0;
    this.spilledBytes = 0;
    return bytes;
  }

  isSpilled({ sequence }: Entry): boolean {
    return this.spilled > 0 && sequence >= this.unread && this.extracted?.has(sequence) !== true;
  }

  /** Takes an entry that browse() has shown out of the line. Returns null if it is not there, or no longer. */
  extract(shown: Entry): Entry | null {
    const { sequence } = shown;
    if (!this.isSpilled(shown)) return this.extractAll((entry) => entry.sequence === sequence)[0] ?? null;
    if (shown.state !== 'queued') this.spilledSent--;
    (this.extracted ??= new Map()).set(sequence, shown);
    this.cancelRead();
    this.spilled--;
    this.spilledBytes -= shown.size;
    this.bookMemory(shown, 1);
    return this.reserve(shown);
  }

  /** Takes entries that are in memory out of the line. */
  extractAll(wanted: (entry: Entry) => boolean): Entry[] {
    const fresh = extractFrom(this.head, wanted);
    this.reserve(fresh.at(-1) ?? null);
    return extractFrom(this.returned, wanted).concat(fresh);
  }

  /** Shows about `maxBytes` of the fresh entries from a sequence on, and the sequence at which the next ones begin. */
  async readFresh(from: number, maxBytes: number): Promise<{ entries: Entry[]; next: number }> {
    const { store } = this.owner;
    const entries = [...this.head].filter(({ sequence }) => sequence >= from);
    if (entries.length > 0) return { entries, next: entries[entries.length - 1].sequence + 1 };
    if (store === null || this.spilled === 0) return { entries, next: this.nextSequence };
    const first = Math.max(from, this.unread);
    const page = await new Promise<QueuePage>((resolve) => store.read(this.key, first, maxBytes, resolve));
    const fresh = page.entries.map(entryOf).filter((entry) => entry.state === 'queued' && this.isSpilled(entry));
    // If the head has taken this page meanwhile, the caller finds its entries there.
    if (this.unread > first) return { entries: [], next: first };
    return { entries: fresh, next: page.last ? this.nextSequence : page.next };
  }

  /** Takes entries that readFresh() has shown out of the line, as far as they are still there. */
  extractFresh(shown: readonly Entry[]): Entry[] {
    const inHead = new Set(shown.filter((entry) => !this.isSpilled(entry)));
    const spilled = shown.flatMap((entry) => (inHead.has(entry) ? [] : (this.extract(entry) ?? [])));
    return inHead.size === 0 ? spilled : this.extractAll((entry) => inHead.has(entry)).concat(spilled);
  }

  /** Call when the removal of these extracted entries is committed. No read can bring them back then. */
  forgetRemoved(sequences: readonly number[]): void {
    for (const sequence of sequences) this.extracted?.delete(sequence);
  }

  /** Shows a page of the store, and the sequence at which the next begins. It may have entries that are done. */
  readStored(from: number, then: (entries: Entry[], next: number) => void): void {
    const { store, pager } = this.owner;
    store?.read(this.key, from, pager.pageBytes(true), ({ entries, last, next }) =>
      then(entries.map(entryOf), last ? this.nextSequence : next),
    );
  }

  /**
   * @param held its entries that are taken or parked; null = leave out those, and the shelved ones
   * @param least spilled entries are read from this sequence on
   */
  async *browse(held: readonly Entry[] | null, least = 0): AsyncIterable<Entry> {
    const end = this.nextSequence;
    const from = this.spilled > 0 ? Math.max(least, this.unread) : end;
    const runs = held === null ? [] : (this.shelf?.runs ?? []).map(({ sequence, count }) => ({ sequence, count }));
    const items = [...(held ?? []), ...this.returned, ...this.head, ...runs];
    for (const item of items.sort((a, b) => a.sequence - b.sequence)) {
      if ('message' in item) yield item;
      else yield* this.readRange(item.sequence, item.sequence + item.count);
    }
    for await (const entry of this.readRange(from, end)) if (this.extracted?.has(entry.sequence) !== true) yield entry;
  }

  // ---- inside

  private async *readRange(first: number, end: number): AsyncIterable<Entry> {
    const { store, pager } = this.owner;
    for (let from = first; store !== null && from < end; ) {
      const maxBytes = end - from === 1 ? 1 : pager.pageBytes(true);
      const page = await new Promise<QueuePage>((resolve) => store.read(this.key, from, maxBytes, resolve));
      for (const stored of page.entries) if (stored.sequence < end) yield entryOf(stored);
      from = page.last ? end : page.next;
    }
  }

  private spillFrom(entry: Entry): void {
    this.unread = entry.sequence;
    this.spilledAt = entry.queuedAt;
    this.spilledExpiresAt = entry.message.expiresAt;
  }

  private reserve(entry: Entry | null): Entry | null {
    this.lastSent = Math.max(this.lastSent, entry?.sequence ?? 0);
    return entry;
  }

  private cancelRead(): void {
    this.epoch++;
    this.loading = false;
  }

  private accept(page: QueuePage): void {
    this.loading = false;
    this.unread = page.next;
    this.lastPage = Math.max(1, page.entries.length);
    const sent: Entry[] = [];
    for (const stored of page.entries) {
      if (this.extracted?.has(stored.sequence) === true) continue;
      const entry = entryOf(stored);
      this.spilled--;
      this.spilledBytes -= entry.size;
      this.spilledAt = entry.queuedAt;
      this.bookMemory(entry, 1);
      if (entry.state === 'queued') this.head.push(entry);
      else sent.push(entry);
    }
    for (const sequence of this.extracted?.keys() ?? []) if (sequence < this.unread) this.extracted?.delete(sequence);
    this.spilledExpiresAt = UNKNOWN;
    if (sent.length > 0) {
      this.spilledSent -= sent.length;
      this.lastSent = Math.max(this.lastSent, sent[sent.length - 1].sequence);
      this.putBack(sent);
    }
    // At the end, whatever has not turned up is lost, for example with a page that SQLite could not read.
    const lost = page.last ? this.spilled : Math.min(page.damaged, this.spilled);
    const lostBytes = lost === this.spilled ? this.spilledBytes : page.damagedBytes;
    this.spilled -= lost;
    this.spilledBytes -= lostBytes;
    this.spilledSent = Math.min(this.spilled, this.spilledSent - page.damagedSent);
    this.owner.loaded(lost, lostBytes);
  }
}
