// The messages that wait in memory for one slow receiver, and the one rule for dropping them:
//   1. Messages leave by priority, and within a priority in the order of their places in the line.
//   2. A full backlog drops from the lowest priority, and within it from the topic that holds the most bytes, as
//      fq_codel does (RFC 8290, section 4.1). So a flood displaces only itself.
//   3. That topic loses its oldest message, but keeps its earliest place. Otherwise, of several equal sources, the
//      one whose turn comes next would always lose it.
//   4. A conflated topic has one waiting message, which a newer one replaces. Such topics have a limit of their own.
// The messages of a topic always leave in order. A limit is exceeded by at most one message, which is its topic's only
// one. push() and shift() cost O(log topics).
//
// A topic's messages and its places are kept apart, so that nothing has to be removed from the middle of the line:
//
//   places of a topic   `ahead` void | its earliest | `behind` void | one for each further message
import { Heap, type HeapItem } from './heap.ts';
import { Fifo } from './queue.ts';

/** What a backlog hands to a writer at a time: nothing can overtake it there, yet it keeps any link busy. */
export const WINDOW_BYTES = 256 * 1024;

/** The memory of a place and of a slot for its message; that of a topic. */
const PLACE_BYTES = 48;
const FLOW_BYTES = 224;
/** That memory may be as large as the limit, and always this large. */
const LEAST_OVERHEAD_BYTES = 1 << 20;
/** A line is rebuilt when its void places outnumber the others by this much. */
const VOID_PLACES = 1024;

/** What decides a message's turn. The backlog copies what it needs. */
export interface FlowLabel {
  readonly topic: string;
  readonly priority: number;
  /** Set if a newer message of the topic replaces it. Names its rule, since another rule's copy must not. */
  readonly conflate: string | null;
}

export interface BacklogLimits {
  readonly maxBytes: number;
  readonly conflatedBytes: number;
  /** In place of rules 2 and 3 within a priority: new messages are dropped until that priority has emptied. */
  readonly dropsNewest: boolean;
}

export interface BacklogOwner<T> {
  /** What the message counts against its limit; must not change while it waits. */
  sizeOf(item: T): number;
  /** The backlog is consistent during this call. */
  dropped(item: T, topic: string, cause: 'full' | 'conflated'): void;
}

/** The limit of a backlog that shares `bufferBytes` with a writer. Even beside a full one, small messages find room. */
export function roomBeside(unsentBytes: number, bufferBytes: number): number {
  return Math.max(bufferBytes / 4, bufferBytes - unsentBytes);
}

/** The key of a conflated topic. No topic contains U+0000. */
export function flowKey({ topic, conflate }: FlowLabel): string {
  return conflate === null ? topic : `${topic}\0${conflate}`;
}

/** The messages that count against one limit. */
class Account {
  count = 0;
  bytes = 0;
  flows = 0;

  get overheadBytes(): number {
    return this.count * PLACE_BYTES + this.flows * FLOW_BYTES;
  }

  hasRoomForOverhead(maxBytes: number): boolean {
    return this.overheadBytes <= Math.max(maxBytes, LEAST_OVERHEAD_BYTES);
  }
}

/** The messages of one topic. */
class Flow<T> implements HeapItem {
  readonly key: string;
  readonly topic: string;
  readonly conflated: boolean;
  /** Oldest first, from `head` on. */
  items: (T | undefined)[] = [];
  head = 0;
  count = 0;
  bytes = 0;
  ahead = 0;
  behind = 0;
  /** Counts up when it appears or is served. Of equally large topics, the one with the latest turn gives way. */
  turn: number;
  heapIndex = -1;

  constructor(key: string, { topic, conflate }: FlowLabel, turn: number) {
    this.key = key;
    this.topic = topic;
    this.conflated = conflate !== null;
    this.turn = turn;
  }

  get oldest(): T {
    return this.items[this.head] as T;
  }

  append(item: T): void {
    // A literal has no spare slots, and most topics never get a second message.
    if (this.count++ === 0) this.items = [item];
    else this.items.push(item);
  }

  /** Moves the rest within its array: with many topics, new arrays would live long enough to burden the collector. */
  takeOldest(): T {
    const { items, oldest } = this;
    items[this.head++] = undefined;
    const count = --this.count;
    const { head } = this;
    if (head < count) return oldest;
    for (let i = 0; i < count; i++) items[i] = items[head + i];
    items.length = count;
    this.head = 0;
    return oldest;
  }
}

function hasLaterTurn<T>(a: Flow<T>, b: Flow<T>): boolean {
  return a.turn > b.turn;
}

/** The messages of one priority. */
class Band<T> {
  readonly priority: number;
  /** A flow without messages stays here for as long as it keeps its place. */
  readonly flows = new Map<string, Flow<T>>();
  readonly line = new Fifo<Flow<T>>();
  /** The caller's number for each place in `line`. */
  readonly serials = new Fifo<number>();
  readonly plain = new Heap<Flow<T>>(hasLaterTurn);
  readonly conflated = new Heap<Flow<T>>(hasLaterTurn);
  count = 0;
  /** With `dropsNewest`: it has been full. */
  closed = false;

  constructor(priority: number) {
    this.priority = priority;
  }

  heapOf(conflated: boolean): Heap<Flow<T>> {
    return conflated ? this.conflated : this.plain;
  }

  /** The flow whose turn it is. The band must have a message. */
  front(): Flow<T> {
    for (;;) {
      const flow = this.line.peek() as Flow<T>;
      if (flow.ahead === 0 && flow.count > 0) return flow;
      this.passPlace();
    }
  }

  /** Removes the void places, and those kept for topics that have no message. */
  compact(): void {
    for (let left = this.line.length; left > 0; left--) {
      const flow = this.line.peek() as Flow<T>;
      const serial = this.serials.peek() as number;
      if (!this.passPlace()) continue;
      this.line.push(flow);
      this.serials.push(serial);
    }
  }

  forget(flow: Flow<T>): void {
    if (this.flows.get(flow.key) === flow) this.flows.delete(flow.key);
  }

  /** Removes the first place, and returns whether it had a message. */
  private passPlace(): boolean {
    const flow = this.line.shift() as Flow<T>;
    this.serials.shift();
    if (flow.ahead > 0) {
      flow.ahead--;
      return false;
    }
    flow.ahead = flow.behind;
    flow.behind = 0;
    if (flow.count === 0) this.forget(flow);
    return flow.count > 0;
  }
}

export class FairBacklog<T> {
  private readonly owner: BacklogOwner<T>;
  private readonly plain = new Account();
  private readonly conflated = new Account();
  /** Those with messages, highest priority first. */
  private readonly bands: Band<T>[] = [];
  private turns = 0;

  constructor(owner: BacklogOwner<T>) {
    this.owner = owner;
  }

  get length(): number {
    return this.plain.count + this.conflated.count;
  }

  get bytes(): number {
    return this.plain.bytes + this.conflated.bytes;
  }

  /** The memory of the backlog itself. */
  get overheadBytes(): number {
    return this.plain.overheadBytes + this.conflated.overheadBytes;
  }

  /** The priority of the next message; -1 if there is none. */
  get priority(): number {
    return this.bands.length === 0 ? -1 : this.bands[0].priority;
  }

  /** The `serial` of the place that peek() has just shown. */
  get serial(): number {
    return this.bands[0].serials.peek() as number;
  }

  /** Whether a message that is not conflated can be added without a drop. */
  fits(bytes: number, maxBytes: number): boolean {
    const { plain } = this;
    return plain.count === 0 || (plain.bytes + bytes <= maxBytes && plain.hasRoomForOverhead(maxBytes));
  }

  /**
   * Adds a message, and drops what exceeds the limits. Returns false if that includes the message itself.
   * @param serial marks its place, for a caller that merges the backlog with another line
   */
  push(item: T, label: FlowLabel, limits: BacklogLimits, serial = 0): boolean {
    const conflated = label.conflate !== null;
    const refuses = limits.dropsNewest && !conflated;
    if (refuses && !this.admits(this.owner.sizeOf(item), label.priority, limits.maxBytes)) {
      this.owner.dropped(item, label.topic, 'full');
      return false;
    }
    const band = this.bandOf(label.priority) ?? this.addBand(label.priority);
    const flow = this.add(band, label, item, serial);
    if (conflated && flow.count > 1) this.evict(band, flow, 'conflated');
    if (!refuses) this.shrink(conflated, conflated ? limits.conflatedBytes : limits.maxBytes);
    return flow.count > 0;
  }

  peek(): T | undefined {
    return this.bands.length === 0 ? undefined : this.bands[0].front().oldest;
  }

  shift(): T | undefined {
    return this.bands.length === 0 ? undefined : this.serve(this.bands[0], this.bands[0].front());
  }

  /** Takes the oldest message of a topic out of its turn, if it has one and that is wanted. */
  shiftOf(label: FlowLabel, wanted: (item: T) => boolean): T | undefined {
    const band = this.bandOf(label.priority);
    const flow = band?.flows.get(flowKey(label));
    if (band === undefined || flow === undefined || flow.count === 0 || !wanted(flow.oldest)) return undefined;
    return this.serve(band, flow);
  }

  /** Replaces the newest message of a topic, which must have one, by another form of the same size. */
  amend<Amended extends T>(label: FlowLabel, change: (item: T) => Amended): Amended {
    const items = this.bandOf(label.priority)?.flows.get(flowKey(label))?.items ?? [];
    const amended = change(items[items.length - 1] as T);
    items[items.length - 1] = amended;
    return amended;
  }

  /** A message of this topic waits in another line. Later ones must not take the places before it. */
  seal(topic: string, priority: number): void {
    this.bandOf(priority)?.flows.delete(topic);
  }

  /** All messages, by priority and topic. */
  *[Symbol.iterator](): Iterator<T> {
    for (const band of this.bands)
      for (const flow of new Set(band.line)) yield* flow.items.slice(flow.head) as readonly T[];
  }

  // ---- inside

  private bandOf(priority: number): Band<T> | undefined {
    const { bands } = this;
    for (let i = 0; i < bands.length; i++) if (bands[i].priority === priority) return bands[i];
    return undefined;
  }

  private addBand(priority: number): Band<T> {
    const band = new Band<T>(priority);
    this.bands.push(band);
    this.bands.sort((a, b) => b.priority - a.priority);
    return band;
  }

  /** The lowest priority that has messages of this kind. */
  private lowest(conflated: boolean): Band<T> | undefined {
    const { bands } = this;
    for (let i = bands.length - 1; i >= 0; i--) if (bands[i].heapOf(conflated).length > 0) return bands[i];
    return undefined;
  }

  private add(band: Band<T>, label: FlowLabel, item: T, serial: number): Flow<T> {
    const key = flowKey(label);
    let flow = band.flows.get(key);
    if (flow === undefined || flow.count > 0) {
      if (flow === undefined) band.flows.set(key, (flow = new Flow<T>(key, label, ++this.turns)));
      band.line.push(flow);
      band.serials.push(serial);
    }
    flow.append(item);
    this.book(band, flow, item, 1);
    return flow;
  }

  /** With `dropsNewest`: makes room at the cost of lower priorities, and returns whether there is room. */
  private admits(bytes: number, priority: number, maxBytes: number): boolean {
    const own = this.bandOf(priority);
    if (own?.closed === true && own.plain.length > 0) return false;
    while (!this.fits(bytes, maxBytes)) {
      const band = this.lowest(false);
      if (band === undefined || band.priority >= priority) break;
      this.evict(band, band.plain.top, 'full');
    }
    const fits = this.fits(bytes, maxBytes);
    if (own !== undefined) own.closed = !fits;
    return fits;
  }

  private shrink(conflated: boolean, maxBytes: number): void {
    const account = conflated ? this.conflated : this.plain;
    while (account.count > 1) {
      const crowded = !account.hasRoomForOverhead(maxBytes);
      if (account.bytes <= maxBytes && !crowded) return;
      const band = this.lowest(conflated) as Band<T>;
      const flow = band.heapOf(conflated).top;
      // Or a message near the size of the limit could never wait beside another.
      if (flow.count === 1 && account.bytes - flow.bytes < maxBytes && !crowded) return;
      this.evict(band, flow, 'full');
    }
  }

  private evict(band: Band<T>, flow: Flow<T>, cause: 'full' | 'conflated'): void {
    if (flow.count > 1) flow.behind++;
    this.owner.dropped(this.remove(band, flow), flow.topic, cause);
  }

  private serve(band: Band<T>, flow: Flow<T>): T {
    flow.ahead += 1 + flow.behind;
    flow.behind = 0;
    flow.turn = ++this.turns;
    if (flow.count === 1) band.forget(flow);
    return this.remove(band, flow);
  }

  private remove(band: Band<T>, flow: Flow<T>): T {
    const item = flow.takeOldest();
    this.book(band, flow, item, -1);
    if (band.count === 0) this.bands.splice(this.bands.indexOf(band), 1);
    else if (band.line.length > 2 * band.count + VOID_PLACES) band.compact();
    return item;
  }

  /** The flow has gained (1) or lost (-1) this message. */
  private book(band: Band<T>, flow: Flow<T>, item: T, sign: 1 | -1): void {
    const account = flow.conflated ? this.conflated : this.plain;
    const heap = band.heapOf(flow.conflated);
    const bytes = sign * this.owner.sizeOf(item);
    const before = heap.length;
    flow.bytes += bytes;
    if (flow.count === 0) heap.remove(flow);
    else heap.place(flow, flow.bytes);
    band.count += sign;
    account.count += sign;
    account.bytes += bytes;
    account.flows += heap.length - before;
  }
}
