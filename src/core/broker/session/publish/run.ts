// A run: consecutive QoS 0 PUBLISH packets with the same targets, delivered in one piece. Used by publish.ts, one per
// connection. Only finds the end of the run within a chunk and updates topic counts. Anything unusual (incomplete,
// malformed, long, uncached, denied) ends the run and is left to the reader. Layout: mqtt/codec/publish.ts. Allocates
// nothing.
import type { Frame } from '../../../mqtt/codec/codec.ts';
import type { PublishScan } from '../../../mqtt/codec/publish.ts';
import type { Origin } from '../../../mqtt/message.ts';
import type { KnownTopic, Route, TopicCount } from '../../router/router.ts';
import type { NamedTopics } from './named.ts';

/** Maximum route lookups per run. */
const ROUTES_FOUND = 8;
/** Maximum run size for a receiver that decodes payloads. */
const COSTLY_BYTES = 4096;

function isCostly({ receiver }: Route['targets'][number]): boolean {
  return receiver.costly === true;
}

function countPayload(counts: TopicCount, bytes: number): void {
  counts.messages++;
  counts.bytes += bytes;
  if (bytes > counts.largestBytes) counts.largestBytes = bytes;
}

export class Run {
  count = 0;
  /** Bytes of the longest packet. */
  longest = 0;
  /** The run contains several topics. */
  mixed = false;
  private readonly names: NamedTopics;
  private readonly five: boolean;
  private readonly origin: Origin;
  /** Route lookups in this run. */
  private found = 0;
  private topic: KnownTopic | null = null;

  constructor(names: NamedTopics, five: boolean, origin: Origin) {
    this.origin = origin;
    this.names = names;
    this.five = five;
  }

  /**
   * Extends the run from the packet in `frame` (on `topic`, without properties) over following packets with the same
   * `route`, which is null if denied. Updates the topic counts and returns the run's end offset.
   */
  extend(
    buffer: Buffer,
    frame: Frame,
    scan: PublishScan,
    end: number,
    maxBytes: number,
    topic: KnownTopic,
    route: Route | null,
  ): number {
    const first = buffer[frame.packetStart];
    if (end - frame.end > COSTLY_BYTES && route?.targets.some(isCostly)) end = frame.end + COSTLY_BYTES;
    const versionBytes = this.five ? 1 : 0;
    let topicAt = scan.topicStart;
    let topicBytes = scan.topicEnd - topicAt;
    let at = frame.end;
    let lastPayloadAt = scan.payloadStart;
    let count = 1;
    let longest = at - frame.packetStart;
    let counts = route === null ? null : route.count;
    if (counts !== null) countPayload(counts, at - lastPayloadAt);
    this.topic = topic;
    this.mixed = false;
    this.found = 0;
    while (at + 1 < end && buffer[at] === first) {
      let o = at + 1;
      let byte = buffer[o++];
      let length = byte & 127;
      if (byte > 127) {
        byte = buffer[o++];
        if (byte === undefined || byte === 0 || byte > 127) break;
        length |= byte << 7;
      }
      const next = o + length;
      if (next > end || length < 3 || (maxBytes > 0 && next - at > maxBytes)) break;
      const nameBytes = (buffer[o] << 8) | buffer[o + 1];
      o += 2;
      const payloadAt = o + nameBytes + versionBytes;
      if (nameBytes === 0 || payloadAt > next || (versionBytes > 0 && buffer[payloadAt - 1] !== 0)) break;
      // Topics mostly differ at their end.
      let i = nameBytes - 1;
      if (nameBytes === topicBytes) while (i >= 0 && buffer[o + i] === buffer[topicAt + i]) i--;
      if (i >= 0) {
        const others = this.switchTopic(buffer, o, o + nameBytes, route);
        if (others === null) break;
        if (counts?.keeping === true) counts.keep(buffer, lastPayloadAt, at, this.origin, 0, false);
        counts = others;
        topicBytes = nameBytes;
      }
      topicAt = o;
      lastPayloadAt = payloadAt;
      if (counts !== null) countPayload(counts, next - payloadAt);
      if (next - at > longest) longest = next - at;
      at = next;
      count++;
    }
    this.count = count;
    this.longest = longest;
    if (counts?.keeping === true) counts.keep(buffer, lastPayloadAt, at, this.origin, 0, false);
    this.names.topic = this.topic;
    this.topic = null;
    return at;
  }

  /** Switches to another topic and returns its count; null if it cannot join the run. */
  private switchTopic(buffer: Buffer, start: number, end: number, route: Route | null): TopicCount | null {
    const { names, topic } = this;
    // Denied runs and runs to shared subscriptions are limited to one topic.
    if (topic === null || route === null || route.groups.length > 0) return null;
    const other = names.next(buffer, start, end, topic);
    if (other === null) return null;
    // Spread many route lookups over several slices.
    const isCached = names.hasRoute(other);
    if (!isCached && ++this.found > ROUTES_FOUND) return null;
    const { targets, groups, count } = isCached ? (other.route as Route) : names.route(other);
    if (targets !== route.targets || groups.length > 0) return null;
    this.topic = other;
    this.mixed = true;
    return count;
  }
}
