// The messages that wait in memory for one slow receiver, and the one rule for dropping them.
//   1. Messages leave by priority, and within a priority in the order in which they came. A drop only leaves a gap.
//   2. A full backlog drops from the lowest priority, and within it from the flood (flood.ts).
//   3. A conflated topic has one waiting message, whose place a newer one takes. Such topics have a limit of their own.
//   4. While the gateway has memory to spare, the backlog also holds what the kernel would have held for the receiver.
// A limit is exceeded by at most one message, which is its topic's only one. A lowered limit is approached gradually.
import { FloodIndex, type FloodMember, type TopicGroup } from './flood.ts';

/** What a backlog hands to a writer at a time: nothing can overtake it there, yet it keeps any link busy. */
export const WINDOW_BYTES = 256 * 1024;

/** When memory is short, the backlog's own may be twice its limit, and always this large. */
const LEAST_OVERHEAD_BYTES = 2 << 20;
/** One message displaces at most this many, unless they are together less than twice its size. */
const MOST_DISPLACED = 16;

/** What decides a message's place in line. The backlog copies what it needs. */
export interface FlowLabel {
  readonly topic: string;
  /** Its client id. */
  readonly publisher: string;
  readonly priority: number;
  /** Set if a newer message of the topic replaces it. Names its rule, since another rule's copy must not. */
  readonly conflate: string | null;
}

export interface BacklogLimits {
  readonly maxBytes: number;
  /** The room of rule 4, in bytes on the wire. */
  readonly burstBytes: number;
  readonly hasSpareMemory: boolean;
  readonly conflatedBytes: number;
  /** In place of rule 2 within a priority: new messages are dropped until that priority has emptied. */
  readonly dropsNewest: boolean;
}

/** The sizes of a message must not change while it waits. */
export interface BacklogOwner<T> {
  /** What the message counts against `maxBytes`. */
  sizeOf(item: T): number;
  /** Its size on the wire, if that is less. */
  wireSizeOf?(item: T): number;
  /** The backlog is consistent during this call. */
  dropped(item: T, topic: string, cause: 'full' | 'conflated'): void;
}

/** The priority that new rules give to a topic's waiting messages. */
export type Reprioritize = (topic: string, priority: number) => number;

/** A place at the end of a priority. */
interface NewPlace {
  readonly priority: number;
  readonly sequence: number;
}

/** The limit of a backlog that shares `bufferBytes` with a writer. Even beside a full one, small messages find room. */
export function roomBeside(unsentBytes: number, bufferBytes: number): number {
  return Math.max(bufferBytes / 4, bufferBytes - unsentBytes);
}

/** What Linux would hold for a slow peer without transport/send-buffer.ts: the default tcp_wmem and wmem_default. */
export function kernelBytesOf(transport: string): number {
  return transport === 'memory' ? 0 : transport === 'unix' ? 208 * 1024 : 4 * 1024 * 1024;
}

/** The key of a conflated topic. No topic contains U+0000. */
export function flowKey({ topic, conflate }: FlowLabel): string {
  return conflate === null ? topic : `${topic}\0${conflate}`;
}

/** The messages that count against one limit. */
class Account {
  count = 0;
  bytes = 0;
  wireBytes = 0;
  overheadBytes = 0;

  isCrowded(maxBytes: number): boolean {
    return this.overheadBytes > Math.max(2 * maxBytes, LEAST_OVERHEAD_BYTES);
  }
}

interface Place<T> extends FloodMember<Place<T>> {
  item: T;
  /** flowKey() if it is conflated. */
  readonly key: string | null;
  previous: Place<T> | null;
  next: Place<T> | null;
}

/** The messages of one priority. */
class Band<T> {
  readonly priority: number;
  first: Place<T> | null = null;
  private last: Place<T> | null = null;
  readonly plain = new FloodIndex<Place<T>>();
  readonly conflated = new FloodIndex<Place<T>>();
  readonly replaceable = new Map<string, Place<T>>();
  /** With `dropsNewest`: it has been full. */
  closed = false;

  constructor(priority: number) {
    this.priority = priority;
  }

  indexOf(conflated: boolean): FloodIndex<Place<T>> {
    return conflated ? this.conflated : this.plain;
  }

  append(place: Place<T>): void {
    place.previous = this.last;
    if (this.last === null) this.first = place;
    else this.last.next = place;
    this.last = place;
  }

  unlink(place: Place<T>): void {
    const { previous, next, key } = place;
    if (previous === null) this.first = next;
    else previous.next = next;
    if (next === null) this.last = previous;
    else next.previous = previous;
    // Or garbage in the old generation would keep young places alive.
    place.previous = place.next = null;
    if (key !== null && this.replaceable.get(key) === place) this.replaceable.delete(key);
  }
}

function groupOf<T>({ group }: Place<T>): TopicGroup<Place<T>> {
  return group as TopicGroup<Place<T>>;
}

function topicOf<T>(place: Place<T>): string {
  const { key } = place;
  return key === null ? groupOf(place).name : key.slice(0, key.indexOf('\0'));
}

export class FairBacklog<T> {
  /** A bit for each priority that peek() and shift() pass over. */
  paused = 0;
  private readonly owner: BacklogOwner<T>;
  private readonly plain = new Account();
  private readonly conflated = new Account();
  /** Those with messages, highest priority first. */
  private readonly bands: Band<T>[] = [];
  private newest: Place<T> | null = null;
  private serials = 0;
  /** Counts the messages that have left since the first drop, from 1. Without drops, nothing needs it. */
  private tick = 0;

  constructor(owner: BacklogOwner<T>) {
    this.owner = owner;
  }

  get length(): number {
    return this.plain.count + this.conflated.count;
  }

  get bytes(): number {
    return this.plain.bytes + this.conflated.bytes;
  }

  /** The size on the wire of the messages that are not conflated. */
  get plainWireBytes(): number {
    return this.plain.wireBytes;
  }

  /** The memory of the backlog itself. */
  get overheadBytes(): number {
    return this.plain.overheadBytes + this.conflated.overheadBytes;
  }

  /** Whether it has displaced a message since it was last empty. */
  get overloaded(): boolean {
    return this.tick > 0;
  }

  /** The priority of the next message; -1 if there is none. */
  get priority(): number {
    return this.bands.length === 0 ? -1 : this.bands[0].priority;
  }

  /** The `serial` of the place that peek() has just shown. */
  get serial(): number {
    return ((this.front as Band<T>).first as Place<T>).serial;
  }

  /** What fits() would allow; 0 if that is less than an average message, null if all messages are conflated. */
  roomBytes(limits: BacklogLimits): number | null {
    const { count, bytes, wireBytes } = this.plain;
    if (count === 0) return null;
    if (!this.holds(false, bytes / count, limits)) return 0;
    const burstBytes = limits.hasSpareMemory ? (limits.burstBytes * bytes) / wireBytes : 0;
    return Math.floor(limits.maxBytes + burstBytes - bytes);
  }

  /** Whether a message that is not conflated can be added without a drop. */
  fits(bytes: number, limits: BacklogLimits): boolean {
    return this.plain.count === 0 || this.holds(false, bytes, limits);
  }

  /**
   * Adds a message, and drops what exceeds the limits. Returns false if that includes the message itself.
   * @param serial marks its place, for a caller that merges the backlog with another line; rises within a priority
   */
  push(item: T, label: FlowLabel, limits: BacklogLimits, serial = ++this.serials): boolean {
    const key = label.conflate === null ? null : flowKey(label);
    const refuses = limits.dropsNewest && key === null;
    const bytes = this.owner.sizeOf(item);
    if (refuses && !this.admits(bytes, label.priority, limits)) {
      this.owner.dropped(item, label.topic, 'full');
      return false;
    }
    const band = this.bandOf(label.priority) ?? this.addBand(label.priority);
    const taken = key === null ? undefined : band.replaceable.get(key);
    const place = taken ?? { item, key, serial, previous: null, next: null, group: null, nextOfTopic: null };
    const replaced = place.item;
    if (taken !== undefined) this.leave(band, taken, 0);
    else band.append(place);
    if (key !== null) band.replaceable.set(key, place);
    place.item = item;
    this.enter(band, place, label.publisher, label.topic);
    this.newest = place;
    if (taken !== undefined) this.owner.dropped(replaced, label.topic, 'conflated');
    if (!refuses) this.shrink(key !== null, bytes, limits);
    return place.group !== null;
  }

  peek(): T | undefined {
    return this.front?.first?.item;
  }

  shift(): T | undefined {
    const band = this.front;
    if (band === undefined) return undefined;
    return this.remove(band, band.first as Place<T>, this.overloaded ? ++this.tick : 0);
  }

  /** Replaces the message that push() has just accepted by another form of the same size. */
  amend<Amended extends T>(change: (item: T) => Amended): Amended {
    const place = this.newest as Place<T>;
    return (place.item = change(place.item));
  }

  /**
   * After a change of rules: lines the messages up by their new priorities, and lets nothing replace them any more. So
   * no later message of a topic gets ahead of them. Only without serials of the caller's own. O(n log n).
   */
  reprioritize(priorityOf: Reprioritize): void {
    const moves: { place: Place<T>; group: TopicGroup<Place<T>>; priority: number }[] = [];
    while (this.bands.length > 0) {
      const band = this.bands[0];
      const place = band.first as Place<T>;
      moves.push({ place, group: groupOf(place), priority: priorityOf(topicOf(place), band.priority) });
      this.remove(band, place, 0);
    }
    for (const { place, group, priority } of moves.sort((a, b) => a.place.serial - b.place.serial))
      this.lineUp(place, group, priority);
  }

  /** The same with serials of the caller's own, for the messages of one priority whose serials are below `below`. */
  promote(from: number, below: number, placeOf: (item: T, serial: number) => NewPlace): void {
    const band = this.bandOf(from);
    if (band === undefined) return;
    for (let place = band.first, next = place; place !== null && place.serial < below; place = next) {
      next = place.next;
      const { priority, sequence } = placeOf(place.item, place.serial);
      if (priority === from) continue;
      const group = groupOf(place);
      this.remove(band, place, 0);
      this.lineUp({ ...place, serial: sequence }, group, priority);
    }
  }

  /** All messages, in the order in which they would leave. */
  *[Symbol.iterator](): Iterator<T> {
    for (const band of this.bands) for (let place = band.first; place !== null; place = place.next) yield place.item;
  }

  // ---- inside

  private get front(): Band<T> | undefined {
    const { bands, paused } = this;
    for (let i = 0; i < bands.length; i++) if ((paused & (1 << bands[i].priority)) === 0) return bands[i];
    return undefined;
  }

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

  private lineUp(place: Place<T>, { publisher, name }: TopicGroup<Place<T>>, priority: number): void {
    const band = this.bandOf(priority) ?? this.addBand(priority);
    band.append(place);
    this.enter(band, place, publisher.name, name);
  }

  /** The lowest priority that has messages of this kind. */
  private lowest(conflated: boolean): Band<T> | undefined {
    const { bands } = this;
    for (let i = bands.length - 1; i >= 0; i--) if (bands[i].indexOf(conflated).count > 0) return bands[i];
    return undefined;
  }

  /** Whether the messages of one kind would be within their limit with `moreBytes`. */
  private holds(conflated: boolean, moreBytes: number, limits: BacklogLimits): boolean {
    const account = conflated ? this.conflated : this.plain;
    const maxBytes = conflated ? limits.conflatedBytes : limits.maxBytes;
    const excess = account.bytes + moreBytes - maxBytes;
    if (excess <= 0 && !account.isCrowded(maxBytes)) return true;
    return !conflated && excess * account.wireBytes <= limits.burstBytes * account.bytes && limits.hasSpareMemory;
  }

  /** With `dropsNewest`: makes room at the cost of lower priorities, and returns whether there is room. */
  private admits(bytes: number, priority: number, limits: BacklogLimits): boolean {
    const own = this.bandOf(priority);
    if (own?.closed === true && own.plain.count > 0) return false;
    while (!this.fits(bytes, limits)) {
      const band = this.lowest(false);
      if (band === undefined || band.priority >= priority) break;
      this.evict(band, band.plain.victim());
    }
    const fits = this.fits(bytes, limits);
    if (own !== undefined) own.closed = !fits;
    return fits;
  }

  private shrink(conflated: boolean, addedBytes: number, limits: BacklogLimits): void {
    const account = conflated ? this.conflated : this.plain;
    const enoughBytes = account.bytes - 2 * addedBytes;
    for (let count = 0; account.count > 1 && !this.holds(conflated, 0, limits); count++) {
      if (count >= MOST_DISPLACED && account.bytes <= enoughBytes) return;
      const band = this.lowest(conflated) as Band<T>;
      const victim = band.indexOf(conflated).victim();
      // Or a message near the size of the limit could never wait beside another.
      if (groupOf(victim).count === 1 && this.holds(conflated, 1 - this.owner.sizeOf(victim.item), limits)) return;
      this.evict(band, victim);
    }
  }

  private evict(band: Band<T>, place: Place<T>): void {
    const topic = topicOf(place);
    this.tick ||= 1;
    this.owner.dropped(this.remove(band, place, 0), topic, 'full');
  }

  private remove(band: Band<T>, place: Place<T>, tick: number): T {
    this.leave(band, place, tick);
    band.unlink(place);
    if (place === this.newest) this.newest = null;
    if (band.first === null) this.bands.splice(this.bands.indexOf(band), 1);
    if (this.bands.length === 0) this.tick = 0;
    return place.item;
  }

  private enter(band: Band<T>, place: Place<T>, publisher: string, topic: string): void {
    const index = band.indexOf(place.key !== null);
    const { overheadBytes } = index;
    index.add(place, this.wireSizeOf(place.item), publisher, place.key ?? topic);
    this.book(place, 1, index.overheadBytes - overheadBytes);
  }

  private leave(band: Band<T>, place: Place<T>, tick: number): void {
    const index = band.indexOf(place.key !== null);
    const { overheadBytes } = index;
    index.remove(place, this.wireSizeOf(place.item), tick);
    this.book(place, -1, index.overheadBytes - overheadBytes);
  }

  private book({ item, key }: Place<T>, sign: 1 | -1, overheadBytes: number): void {
    const account = key === null ? this.plain : this.conflated;
    account.count += sign;
    account.bytes += sign * this.owner.sizeOf(item);
    account.wireBytes += sign * this.wireSizeOf(item);
    account.overheadBytes += overheadBytes;
  }

  private wireSizeOf(item: T): number {
    return this.owner.wireSizeOf?.(item) ?? this.owner.sizeOf(item);
  }
}
