// Inspects every packet between a client and its server when `inspect` is on. Adds the client's prefix to inbound
// topics and strips it from outbound ones, answers denied requests itself, and adds user properties. Made by guard.ts
// when a client is connected to its server. Buffers only PUBLISH headers and whole SUBSCRIBE, UNSUBSCRIBE and SUBACK
// packets (packet-stream.ts). Throws ProtocolError on invalid MQTT; the session must then end. Source: MQTT 5.0
// sections 3.3, 3.8 to 3.11, 3.3.2.3.4 (Topic Alias), 3.3.2.3.5 (Response Topic); 3.1.1 the same without properties.

import { ProtocolError } from '../../../core/base/errors.ts';
import type { DeniedClient } from '../../../core/base/log/denials.ts';
import type { Cell } from '../../../core/base/metrics.ts';
import { encodeAck } from '../../../core/mqtt/codec/ack.ts';
import {
  decodeSuback,
  decodeSubscribe,
  decodeUnsubscribe,
  encodeSuback,
  encodeSubscribe,
  encodeUnsubscribe,
} from '../../../core/mqtt/codec/subscribe.ts';
import { isText, TEXT_MAX_BYTES } from '../../../core/mqtt/codec/text.ts';
import type { SubscribePacket, Version } from '../../../core/mqtt/packet.ts';
import { CONNECT, PUBACK, PUBLISH, PUBREC, SUBACK, SUBSCRIBE, UNSUBSCRIBE } from '../../../core/mqtt/packet-type.ts';
import type { Properties } from '../../../core/mqtt/property.ts';
import { MALFORMED_PACKET, NOT_AUTHORIZED, PROTOCOL_ERROR, SUCCESS } from '../../../core/mqtt/reason.ts';
import type { ClientFilter } from './filter.ts';
import { type Out, PacketStream } from './packet-stream.ts';
import { type Head, newHead, readHead } from './publish-head.ts';

const SUBACK_FAILURE = 0x80;

export interface InspectCells {
  readonly publishDenied: Cell;
  readonly subscribeDenied: Cell;
  /** Server messages outside the client's prefix or on topics it may not receive. */
  readonly foreign: Cell;
  readonly logDenial?: (action: 'publish' | 'subscribe', client: DeniedClient, topic: string) => void;
}

export class Inspector {
  readonly fromClient: ClientStream;
  readonly fromServer: ServerStream;
  /** Called after each of the filter's own answers to the client. */
  onAnswer: (answer: Buffer) => void = () => {};

  constructor(filter: ClientFilter, version: Version, cells: InspectCells, toServer: Out, toClient: Out) {
    const shared: Inspected = { filter, version, cells, pending: new Map() };
    this.fromClient = new ClientStream(shared, toServer, (own) => {
      this.fromServer.insert(own);
      this.onAnswer(own);
    });
    this.fromServer = new ServerStream(shared, toClient, (own) => this.fromClient.insert(own));
  }
}

/** State that both directions of one client share. */
type Inspected = Pick<FilteredStream, 'filter' | 'version' | 'cells' | 'pending'>;

/** One direction: packets that pass go `onward`; the filter's own replies go back through `answer`. */
abstract class FilteredStream extends PacketStream {
  readonly filter: ClientFilter;
  readonly version: Version;
  readonly cells: InspectCells;
  /** The denied filters of each partly denied SUBSCRIBE, by packet identifier. */
  readonly pending: Map<number, readonly boolean[]>;
  protected readonly answer: Out;

  constructor({ filter, version, cells, pending }: Inspected, onward: Out, answer: Out) {
    super(onward);
    this.filter = filter;
    this.version = version;
    this.cells = cells;
    this.pending = pending;
    this.answer = answer;
  }

  /** Answers a PUBLISH that goes no further. */
  protected acknowledge({ qos, packetId }: Head, reasonCode: number): void {
    if (qos === 0) return;
    if (packetId === 0) throw new ProtocolError(MALFORMED_PACKET, 'packet identifier 0'); // [MQTT-2.2.1-3]
    this.answer(encodeAck(this.version, qos === 1 ? PUBACK : PUBREC, packetId, reasonCode));
  }
}

class ClientStream extends FilteredStream {
  /** PUBLISH packets so far, for the rate limit. */
  messages = 0;
  /** Aliases of denied topics; never forwarded to the server. */
  private readonly deniedAliases = new Set<number>();
  private readonly decode: boolean;
  private first = true;

  constructor(shared: Inspected, toServer: Out, toClient: Out) {
    super(shared, toServer, toClient);
    const { filter, version } = shared;
    this.decode = version === 5 && (filter.prefix !== '' || filter.userProperties.length > 0 || filter.checksTopics);
  }

  protected wantsWhole(type: number): boolean {
    return type === SUBSCRIBE || type === UNSUBSCRIBE;
  }

  protected packet(bytes: Buffer, end: number): number | 'drop' | 'more' {
    const { frame } = this;
    const { first } = this;
    switch (frame.type) {
      case CONNECT:
        if (!first) throw new ProtocolError(PROTOCOL_ERROR, 'CONNECT twice'); // [MQTT-3.1.0-2]
        this.first = false;
        return frame.packetStart;
      case PUBLISH:
        return this.publish(bytes, end);
      case SUBSCRIBE:
        return this.subscribe(bytes);
      case UNSUBSCRIBE:
        return this.unsubscribe(bytes);
      default:
        return frame.packetStart;
    }
  }

  private publish(bytes: Buffer, end: number): number | 'drop' | 'more' {
    const { filter, frame, version } = this;
    const head = readHead(bytes, frame, end, version, this.decode);
    if (head === null) return 'more';
    this.messages++;
    if (!this.allowed(bytes, head)) return this.deny(bytes, head);
    const { prefix, prefixBytes, userProperties } = filter;
    const named = head.topicEnd > head.topicStart;
    if ((prefix === '' || !named) && head.properties?.responseTopic === undefined && userProperties.length === 0)
      return frame.packetStart;
    if (head.topicEnd - head.topicStart + prefixBytes.length > TEXT_MAX_BYTES) {
      const alias = head.properties?.topicAlias;
      if (alias !== undefined) this.deniedAliases.add(alias);
      return this.deny(bytes, head);
    }
    const topic = named ? [prefixBytes, bytes.subarray(head.topicStart, head.topicEnd)] : [];
    this.put(newHead(bytes, frame, head, topic, this.newProperties(head), version));
    return head.end;
  }

  /** undefined = unchanged. */
  private newProperties(head: Head): Properties | null | undefined {
    if (this.version < 5 || head.properties === undefined) return undefined;
    const { prefix, userProperties } = this.filter;
    const properties: Properties = { ...head.properties };
    if (properties.responseTopic !== undefined) properties.responseTopic = prefix + properties.responseTopic;
    if (userProperties.length > 0)
      properties.userProperties = [...(properties.userProperties ?? []), ...userProperties];
    return Object.keys(properties).length === 0 ? null : properties;
  }

  private allowed(bytes: Buffer, head: Head): boolean {
    const alias = head.properties?.topicAlias;
    const named = head.topicEnd > head.topicStart;
    if (!this.filter.checksTopics) {
      if (alias === undefined || !named) return alias === undefined || !this.deniedAliases.has(alias);
      this.deniedAliases.delete(alias);
      return true;
    }
    if (!named) return alias !== undefined && !this.deniedAliases.has(alias);
    if (!isText(bytes, head.topicStart, head.topicEnd))
      throw new ProtocolError(MALFORMED_PACKET, 'topic name is not well-formed UTF-8'); // [MQTT-3.3.2-1]
    const allowed = this.filter.mayPublish(bytes.toString('utf8', head.topicStart, head.topicEnd));
    if (alias !== undefined) {
      if (allowed) this.deniedAliases.delete(alias);
      else this.deniedAliases.add(alias);
    }
    return allowed;
  }

  private deny(bytes: Buffer, head: Head): 'drop' {
    const { version, filter } = this;
    this.cells.publishDenied.value++;
    this.cells.logDenial?.('publish', filter, bytes.toString('utf8', head.topicStart, head.topicEnd));
    if (filter.options.denied === 'disconnect') throw new ProtocolError(NOT_AUTHORIZED, 'topic is not allowed');
    // Before 5.0 there is no negative acknowledgement: acknowledge and drop [MQTT-3.3.5-2 of 3.1.1].
    this.acknowledge(head, version === 5 ? NOT_AUTHORIZED : SUCCESS);
    return 'drop';
  }

  private subscribe(bytes: Buffer): number | 'drop' {
    const { filter, frame, version } = this;
    const packet: SubscribePacket = decodeSubscribe(bytes, frame, version);
    const denied = packet.subscriptions.map(({ topicFilter }) => !filter.maySubscribe(topicFilter));
    const refused = denied.filter(Boolean).length;
    if (refused === 0 && filter.prefix === '') return frame.packetStart;
    this.cells.subscribeDenied.value += refused;
    for (const [i, { topicFilter }] of packet.subscriptions.entries())
      if (denied[i]) this.cells.logDenial?.('subscribe', filter, topicFilter);
    const kept = packet.subscriptions.filter((_, i) => !denied[i]);
    if (kept.length === 0) {
      const reasonCodes = denied.map(() => refusal(version));
      this.answer(encodeSuback(version, { type: SUBACK, packetId: packet.packetId, reasonCodes, properties: null }));
      return 'drop';
    }
    if (refused > 0) this.pending.set(packet.packetId, denied);
    const subscriptions = kept.map((one) => ({ ...one, topicFilter: filter.outside(one.topicFilter) }));
    this.put(encodeSubscribe(version, { ...packet, subscriptions }));
    return 'drop';
  }

  private unsubscribe(bytes: Buffer): number | 'drop' {
    const { filter, frame, version } = this;
    if (filter.prefix === '') return frame.packetStart;
    const packet = decodeUnsubscribe(bytes, frame, version);
    const topicFilters = packet.topicFilters.map((one) => filter.outside(one));
    this.put(encodeUnsubscribe(version, { ...packet, topicFilters }));
    return 'drop';
  }
}

function refusal(version: Version): number {
  return version === 5 ? NOT_AUTHORIZED : SUBACK_FAILURE;
}

class ServerStream extends FilteredStream {
  /** Aliases of topics the client may not receive; never forwarded to it. */
  private readonly foreignAliases = new Set<number>();
  private readonly looksAt = this.filter.prefix !== '' || this.filter.checksDeliveries;

  protected wantsWhole(type: number): boolean {
    return type === SUBACK && this.pending.size > 0;
  }

  protected packet(bytes: Buffer, end: number): number | 'drop' | 'more' {
    const { frame } = this;
    if (frame.type === PUBLISH && this.looksAt) return this.publish(bytes, end);
    if (frame.type === SUBACK && this.pending.size > 0) return this.suback(bytes);
    return frame.packetStart;
  }

  private publish(bytes: Buffer, end: number): number | 'drop' | 'more' {
    const { filter, frame, version } = this;
    const head = readHead(bytes, frame, end, version, version === 5);
    if (head === null) return 'more';
    const { topicStart, topicEnd } = head;
    const alias = head.properties?.topicAlias;
    const named = topicEnd > topicStart;
    const inside = named
      ? this.isInside(bytes, topicStart, topicEnd)
      : alias !== undefined && !this.foreignAliases.has(alias);
    if (named && alias !== undefined) {
      if (inside) this.foreignAliases.delete(alias);
      else this.foreignAliases.add(alias);
    }
    if (!inside) return this.drop(head);
    if (filter.prefix === '') return frame.packetStart;
    const responseTopic = head.properties?.responseTopic;
    const back = responseTopic?.startsWith(filter.prefix) === true && responseTopic.length > filter.prefix.length;
    if (!named && !back) return frame.packetStart;
    const properties = back
      ? { ...head.properties, responseTopic: responseTopic.slice(filter.prefix.length) }
      : undefined;
    const topic = named ? [bytes.subarray(topicStart + filter.prefixBytes.length, topicEnd)] : [];
    this.put(newHead(bytes, frame, head, topic, properties, version));
    return head.end;
  }

  /** Whether the topic is under the client's prefix and the client may receive it. */
  private isInside(bytes: Buffer, start: number, end: number): boolean {
    const { filter } = this;
    const { prefixBytes } = filter;
    const at = start + prefixBytes.length;
    if (end <= at || bytes.subarray(start, at).compare(prefixBytes) !== 0) return false;
    return !filter.checksDeliveries || filter.mayReceive(bytes.toString('utf8', at, end));
  }

  /** Drops a message that the client may not see, and acknowledges it to the server. */
  private drop(head: Head): 'drop' {
    this.cells.foreign.value++;
    this.acknowledge(head, SUCCESS);
    return 'drop';
  }

  /** Puts the refusals of denied filters back where the client expects them. */
  private suback(bytes: Buffer): number | 'drop' {
    const { frame, version } = this;
    const packet = decodeSuback(bytes, frame, version);
    const denied = this.pending.get(packet.packetId);
    if (denied === undefined) return frame.packetStart;
    this.pending.delete(packet.packetId);
    let next = 0;
    const reasonCodes = denied.map((isDenied) =>
      isDenied ? refusal(version) : (packet.reasonCodes[next++] ?? refusal(version)),
    );
    this.put(encodeSuback(version, { ...packet, reasonCodes }));
    return 'drop';
  }
}
