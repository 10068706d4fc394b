// Finds the flood among waiting messages, and the message that it loses next:
//
//   the class of sizes with the most bytes -> its publisher with the most messages -> that one's busiest topic
//
// Sizes tell pictures from readings, whatever their topics. Publishers tell a scan of many tags from another device's
// alarm. Of two equally busy publishers or topics, the one that was served last gives way.
// The flood loses its second oldest message: the oldest holds its place, and the newest is its last value. Of two
// it loses the older, unless there is no room for one of each topic anyway, and it has missed a whole round.
// Where a flood is spread thinly over publishers or topics, a handful of alarms is the busiest group. So a handful
// competes with the next busiest group, and the older message goes.
// add() and remove() cost O(log publishers + log topics). Source of the idea: fq_codel, RFC 8290, section 4.1.
import { Heap, type HeapItem } from '../collections/heap.ts';

/** The memory of a waiting message's member, of a topic without its name, and of a publisher. */
const [MEMBER_BYTES, TOPIC_BYTES, PUBLISHER_BYTES] = [88, 168, 720];
/** The total length of the names whose last tick is remembered. */
const SERVED_CHARACTERS = 32_768;
/** The most that the handfuls of one size class, or of one publisher, have together. */
const HANDFULS = { groups: 4, messages: 64, share: 1 / 4 } as const;

export interface FloodMember<M> {
  /** Rises with each message. */
  readonly serial: number;
  /** Only the index changes these two. */
  group: TopicGroup<M> | null;
  nextOfTopic: M | null;
}

/** The messages of one size class, publisher and topic, oldest first. */
export interface TopicGroup<M> extends HeapItem {
  readonly name: string;
  readonly publisher: PublisherGroup<M>;
  first: M;
  last: M;
  count: number;
  /** The tick at which it was last served; 0 = none that is known. */
  served: number;
}

interface PublisherGroup<M> extends HeapItem {
  readonly name: string;
  readonly topics: Map<string, TopicGroup<M>>;
  readonly busiest: Heap<TopicGroup<M>>;
  count: number;
  served: number;
}

interface SizeClass<M> {
  readonly publishers: Map<string, PublisherGroup<M>>;
  readonly busiest: Heap<PublisherGroup<M>>;
  bytes: number;
  count: number;
  /** The tick after which a topic last lost its only message. */
  starvedAt: number;
  /** Whether any of its messages has been served. */
  moves: boolean;
}

/** Each class spans a factor of four. */
function classOf(bytes: number): number {
  return (32 - Math.clz32(bytes)) >> 1;
}

function topicGivesWay<M extends FloodMember<M>>(a: TopicGroup<M>, b: TopicGroup<M>): boolean {
  return a.served === b.served ? a.first.serial < b.first.serial : a.served > b.served;
}

function publisherGivesWay<M extends FloodMember<M>>(a: PublisherGroup<M>, b: PublisherGroup<M>): boolean {
  return a.served === b.served ? a.busiest.top.first.serial < b.busiest.top.first.serial : a.served > b.served;
}

interface Group extends HeapItem {
  readonly count: number;
  readonly served: number;
}

/** A size class with its publishers, or a publisher with its topics. */
interface Parent<G extends Group> {
  readonly busiest: Heap<G>;
  readonly count: number;
}

/** A group that has been served in this overload is part of it, and the ticks decide. */
function isHandful<G extends Group>({ count, served }: G, busierCount: number, parent: Parent<G>): boolean {
  const standsOut = count > Math.round(parent.count / parent.busiest.length);
  return served === 0 && standsOut && busierCount + count <= Math.min(HANDFULS.messages, HANDFULS.share * parent.count);
}

/** The oldest among the victims of the busiest groups, down to the first one that is no handful. */
function victimAmong<M extends FloodMember<M>, G extends Group>(
  parent: Parent<G>,
  sizes: SizeClass<M>,
  victimOf: (group: G, sizes: SizeClass<M>) => M,
): M {
  const { busiest } = parent;
  let oldest = victimOf(busiest.top, sizes);
  if (!isHandful(busiest.top, 0, parent)) return oldest;
  let [groups, busierCount] = [0, 0];
  for (const group of busiest) {
    const victim = groups === 0 ? oldest : victimOf(group, sizes);
    if (victim.serial < oldest.serial) oldest = victim;
    if (++groups > HANDFULS.groups || !isHandful(group, busierCount, parent)) break;
    busierCount += group.count;
  }
  return oldest;
}

function victimOfTopic<M extends FloodMember<M>>({ first, count, served }: TopicGroup<M>, sizes: SizeClass<M>): M {
  return count > 2 || (count === 2 && sizes.starvedAt - served > sizes.count) ? (first.nextOfTopic as M) : first;
}

function victimOfPublisher<M extends FloodMember<M>>(publisher: PublisherGroup<M>, sizes: SizeClass<M>): M {
  const { busiest } = publisher;
  const { count, served } = busiest.top;
  // With a topic for each message, it is the publisher's oldest that holds the place.
  if (sizes.moves && count === 1 && served === 0 && busiest.length > 2) return busiest.runnerUp.first;
  return victimAmong(publisher, sizes, victimOfTopic);
}

/** The last ticks of names that have nothing waiting. Forgetting them costs only fairness. */
class LastTicks {
  private ticks: Map<string, number> | null = null;
  private characters = 0;

  keep({ name, served }: { readonly name: string; readonly served: number }): void {
    if (served === 0) return;
    if (this.ticks === null || this.characters > SERVED_CHARACTERS) [this.ticks, this.characters] = [new Map(), 0];
    if (!this.ticks.has(name)) this.characters += name.length;
    this.ticks.set(name, served);
  }

  of(name: string): number {
    return this.ticks?.get(name) ?? 0;
  }
}

export class FloodIndex<M extends FloodMember<M>> {
  count = 0;
  /** The memory of the index and its members. */
  overheadBytes = 0;
  private tick = 0;
  private readonly classes: (SizeClass<M> | undefined)[] = [];
  private readonly topicTicks = new LastTicks();
  private readonly publisherTicks = new LastTicks();

  add(member: M, bytes: number, publisherName: string, name: string): void {
    const sizes = (this.classes[classOf(bytes)] ??= {
      publishers: new Map(),
      busiest: new Heap<PublisherGroup<M>>(publisherGivesWay),
      bytes: 0,
      count: 0,
      starvedAt: -1,
      moves: false,
    });
    const publisher: PublisherGroup<M> = sizes.publishers.get(publisherName) ?? this.addPublisher(sizes, publisherName);
    let topic = publisher.topics.get(name);
    if (topic === undefined) {
      const served = this.topicTicks.of(name);
      topic = { name, publisher, first: member, last: member, count: 0, served, heapIndex: -1 };
      publisher.topics.set(name, topic);
      this.overheadBytes += TOPIC_BYTES + name.length;
    } else topic.last.nextOfTopic = member;
    topic.last = member;
    member.group = topic;
    this.book(topic, bytes, 1);
  }

  /**
   * The member must be among the first of its topic, or this is slow.
   * @param tick a rising number if it is served, else 0
   */
  remove(member: M, bytes: number, tick: number): void {
    const topic = member.group as TopicGroup<M>;
    if (topic.first === member) topic.first = member.nextOfTopic ?? member;
    else {
      let before = topic.first;
      while (before.nextOfTopic !== member) before = before.nextOfTopic as M;
      before.nextOfTopic = member.nextOfTopic;
      if (topic.last === member) topic.last = before;
    }
    member.group = null;
    member.nextOfTopic = null;
    const sizes = this.classes[classOf(bytes)] as SizeClass<M>;
    sizes.moves ||= tick > 0;
    if (tick > 0) topic.served = topic.publisher.served = this.tick = tick;
    else if (topic.count === 1) sizes.starvedAt = this.tick;
    this.book(topic, bytes, -1);
  }

  /** The index must not be empty. */
  victim(): M {
    let heaviest: SizeClass<M> | undefined;
    for (const sizes of this.classes)
      if (sizes !== undefined && sizes.busiest.length > 0 && sizes.bytes >= (heaviest?.bytes ?? 0)) heaviest = sizes;
    const sizes = heaviest as SizeClass<M>;
    return victimAmong(sizes, sizes, victimOfPublisher);
  }

  private addPublisher(sizes: SizeClass<M>, name: string): PublisherGroup<M> {
    const busiest = new Heap<TopicGroup<M>>(topicGivesWay);
    const served = this.publisherTicks.of(name);
    const publisher: PublisherGroup<M> = { name, topics: new Map(), busiest, count: 0, served, heapIndex: -1 };
    sizes.publishers.set(name, publisher);
    this.overheadBytes += PUBLISHER_BYTES + name.length;
    return publisher;
  }

  /** The topic has gained (1) or lost (-1) a message. */
  private book(topic: TopicGroup<M>, bytes: number, sign: 1 | -1): void {
    const sizes = this.classes[classOf(bytes)] as SizeClass<M>;
    const { publisher } = topic;
    this.count += sign;
    this.overheadBytes += sign * MEMBER_BYTES;
    sizes.count += sign;
    sizes.bytes += sign * bytes;
    publisher.count += sign;
    topic.count += sign;
    if (topic.count > 0) publisher.busiest.place(topic, topic.count);
    else {
      publisher.busiest.remove(topic);
      publisher.topics.delete(topic.name);
      this.topicTicks.keep(topic);
      this.overheadBytes -= TOPIC_BYTES + topic.name.length;
    }
    if (publisher.count > 0) sizes.busiest.place(publisher, publisher.count);
    else {
      sizes.busiest.remove(publisher);
      sizes.publishers.delete(publisher.name);
      this.publisherTicks.keep(publisher);
      this.overheadBytes -= PUBLISHER_BYTES + publisher.name.length;
    }
  }
}
