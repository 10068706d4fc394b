// Fans a client's SUBSCRIBE, UNSUBSCRIBE and PUBREL out to its servers and answers once. Sources: MQTT 5.0 sections 3.8
// to 3.11, 4.8.2 (shared subscriptions are routed by their inner filter).
import { ProtocolError } from '../../../core/base/errors.ts';
import { ackPacketId } from '../../../core/mqtt/codec/ack.ts';
import type { Frame } from '../../../core/mqtt/codec/codec.ts';
import {
  decodeSuback,
  decodeSubscribe,
  decodeUnsuback,
  decodeUnsubscribe,
  encodeSubscribe,
  encodeUnsubscribe,
} from '../../../core/mqtt/codec/subscribe.ts';
import type { SubscribePacket, SubscriptionRequest, UnsubscribePacket } from '../../../core/mqtt/packet.ts';
import { PUBREL, SUBACK, SUBSCRIBE, UNSUBSCRIBE } from '../../../core/mqtt/packet-type.ts';
import { PROTOCOL_ERROR, QUOTA_EXCEEDED } from '../../../core/mqtt/reason.ts';
import { type Asked, JointAnswer, unknownRelease } from './answers.ts';
import { type Ends, refusalOf } from './ends.ts';
import type { Leg } from './leg.ts';

/** Memory charged per subscription, in addition to its filter. */
const SUBSCRIPTION_BYTES = 100;

interface Subscribed {
  readonly request: SubscriptionRequest;
  readonly identifiers: number[] | undefined;
}

interface Asking {
  readonly packet: SubscribePacket;
  /** Indexes of its filters, by upstream. */
  readonly places: ReadonlyMap<number, readonly number[]>;
  /** Its filters that no UNSUBSCRIBE has named since. */
  readonly wanted: Set<string>;
}

export class JointRequests {
  private readonly ends: Ends;
  private readonly answers = new Map<number, JointAnswer>();
  /** Pending SUBSCRIBE packets whose grants must be remembered. */
  private readonly asked = new Map<number, Asking>();
  /** Subscriptions the proxy must restore after a reconnect, by upstream and filter. */
  private readonly subscribed = new Map<number, Map<string, Subscribed>>();
  /** Identifiers of the proxy's own SUBSCRIBE packets. */
  private readonly own = new Set<number>();

  constructor(ends: Ends) {
    this.ends = ends;
  }

  subscribe(bytes: Buffer, frame: Frame): void {
    const packet = decodeSubscribe(bytes, frame, this.ends.version);
    const { subscriptions } = packet;
    const filters = subscriptions.map((one) => one.topicFilter);
    const places = this.places(filters);
    if (this.ends.options.topicRouting.lost !== 'close')
      this.asked.set(packet.packetId, { packet, places, wanted: new Set(filters) });
    this.ask(SUBSCRIBE, packet.packetId, subscriptions.length, places, (mine) =>
      encodeSubscribe(this.ends.version, { ...packet, subscriptions: mine.map((i) => subscriptions[i]) }),
    );
  }

  unsubscribe(bytes: Buffer, frame: Frame): void {
    const packet: UnsubscribePacket = decodeUnsubscribe(bytes, frame, this.ends.version);
    const { topicFilters } = packet;
    const places = this.places(topicFilters);
    this.ask(UNSUBSCRIBE, packet.packetId, topicFilters.length, places, (mine) =>
      encodeUnsubscribe(this.ends.version, { ...packet, topicFilters: mine.map((i) => topicFilters[i]) }),
    );
    for (const [upstream, mine] of places) for (const i of mine) this.forget(upstream, topicFilters[i]);
    const withdrawn = new Set(topicFilters);
    for (const { wanted } of this.asked.values())
      for (const filter of wanted.size < withdrawn.size ? wanted : withdrawn)
        if (withdrawn.has(filter)) wanted.delete(filter);
  }

  /** PUBREL for a message not published on this connection: sent to every server, since any may hold it. */
  release(bytes: Buffer, frame: Frame): void {
    const { ends } = this;
    const packetId = ackPacketId(bytes, frame);
    // A server that is down gets it on reconnect: it may be the one with the message.
    const asked = ends.legs().filter((leg) => leg.state !== 'refused' && leg.state !== 'over');
    if (asked.length === 0) {
      ends.toClient(unknownRelease(ends.version, packetId));
      return;
    }
    this.put(packetId, new JointAnswer(PUBREL, packetId, 1, new Map(asked.map((leg) => [leg.index, [0]]))));
    const packet = Buffer.from(bytes.subarray(frame.packetStart, frame.end));
    for (const leg of asked) leg.release(packetId, packet);
  }

  /** Handles a server's SUBACK or UNSUBACK. */
  answered(leg: Leg, bytes: Buffer, frame: Frame): void {
    const { version } = this.ends;
    const { packetId, reasonCodes } =
      frame.type === SUBACK ? decodeSuback(bytes, frame, version) : decodeUnsuback(bytes, frame, version);
    leg.acknowledged(frame.type, packetId, 0);
    if (this.own.delete(packetId)) return;
    const answer = this.answers.get(packetId);
    if (answer === undefined || answer.type === PUBREL) return;
    this.granted(leg, packetId, reasonCodes);
    answer.take(leg.index, reasonCodes);
    this.settle(packetId, answer);
  }

  /** Handles a server's PUBCOMP. False if it does not answer a PUBREL sent from here. */
  completed(leg: Leg, packetId: number, code: number): boolean {
    const answer = this.answers.get(packetId);
    if (answer === undefined || answer.type !== PUBREL || !answer.asks(leg.index)) return false;
    answer.take(leg.index, [code]);
    this.settle(packetId, answer);
    return true;
  }

  /** Fails a request that this server will never answer. */
  failed(upstream: number, packetId: number, code: number): void {
    const answer = this.answers.get(packetId);
    if (answer === undefined) return;
    answer.fail(upstream, code);
    this.settle(packetId, answer);
  }

  /** Resubscribes on a server that lost the subscriptions with the connection. */
  again(leg: Leg): void {
    const mine = this.subscribed.get(leg.index);
    if (mine === undefined) return;
    for (const { request, identifiers } of mine.values()) {
      const packetId = this.freeId();
      this.own.add(packetId);
      const properties = identifiers === undefined ? null : { subscriptionIdentifiers: identifiers };
      // Retained messages have already been sent.
      const subscriptions = [{ ...request, retainHandling: 2 as const }];
      leg.pass(encodeSubscribe(this.ends.version, { type: SUBSCRIBE, packetId, subscriptions, properties }));
    }
  }

  /** Releases the memory of the remembered subscriptions. */
  stop(): void {
    for (const [upstream, kept] of this.subscribed)
      for (const filter of [...kept.keys()]) this.forget(upstream, filter);
  }

  private ask(
    type: Asked,
    packetId: number,
    count: number,
    places: ReadonlyMap<number, readonly number[]>,
    encode: (mine: readonly number[]) => Buffer,
  ): void {
    const { ends } = this;
    const answer = new JointAnswer(type, packetId, count, places);
    this.put(packetId, answer);
    ends.flushToServers();
    for (const [upstream, mine] of places) {
      const leg = ends.leg(upstream);
      const refusal = refusalOf(leg, ends.options.topicRouting.lost);
      if (leg === null || refusal !== 0) answer.fail(upstream, refusal);
      else if (!leg.send(encode(mine), packetId)) answer.fail(upstream, QUOTA_EXCEEDED);
      else continue;
      ends.cells.refused.value++;
    }
    this.settle(packetId, answer);
  }

  private put(packetId: number, answer: JointAnswer): void {
    // [MQTT-2.2.1-3]
    if (this.answers.has(packetId)) throw new ProtocolError(PROTOCOL_ERROR, 'packet identifier is in use');
    this.answers.set(packetId, answer);
  }

  private settle(packetId: number, answer: JointAnswer): void {
    if (!answer.complete || this.answers.get(packetId) !== answer) return;
    this.answers.delete(packetId);
    this.asked.delete(packetId);
    this.ends.toClient(answer.encode(this.ends.version));
  }

  /** Indexes of the filters, by upstream. */
  private places(topicFilters: readonly string[]): Map<number, number[]> {
    const places = new Map<number, number[]>();
    for (const [i, topicFilter] of topicFilters.entries())
      for (const upstream of this.ends.table.reach(topicFilter)) {
        const mine = places.get(upstream);
        if (mine === undefined) places.set(upstream, [i]);
        else mine.push(i);
      }
    return places;
  }

  /** Remembers granted subscriptions if the server's session is not persistent. */
  private granted(leg: Leg, packetId: number, reasonCodes: readonly number[]): void {
    const { ends } = this;
    const asked = this.asked.get(packetId);
    if (asked === undefined || leg.persistent) return;
    const { subscriptions, properties } = asked.packet;
    const kept = this.subscribed.get(leg.index) ?? new Map<string, Subscribed>();
    this.subscribed.set(leg.index, kept);
    for (const [at, i] of (asked.places.get(leg.index) ?? []).entries()) {
      const request = subscriptions[i];
      const { topicFilter } = request;
      if (reasonCodes[at] >= 0x80 || !asked.wanted.has(topicFilter)) continue;
      if (!kept.has(topicFilter) && !ends.held.take(topicFilter.length + SUBSCRIPTION_BYTES)) {
        ends.close(QUOTA_EXCEEDED, 'too much memory in subscriptions');
        return;
      }
      kept.set(topicFilter, { request, identifiers: properties?.subscriptionIdentifiers });
    }
  }

  private forget(upstream: number, topicFilter: string): void {
    if (this.subscribed.get(upstream)?.delete(topicFilter) !== true) return;
    this.ends.held.give(topicFilter.length + SUBSCRIPTION_BYTES);
  }

  /** Allocates from the top, since clients count up from the bottom. */
  private freeId(): number {
    let id = 65_535;
    while (this.answers.has(id) || this.own.has(id)) id--;
    return id;
  }
}
