// Encodes PUBLISH and PUBREL for one connected client. Respects its version, aliases and limits. Made by outbox.ts for
// each connection. Writes to the client's output buffer; independent of queues and sessions. Sources: MQTT 5.0 sections
// 3.1.2.11.4, 3.3 and 3.6, 3.1.1 sections 3.3 and 3.6.

import { PIECE_BYTES } from '../../base/bytes/slab.ts';
import type { Writer } from '../../base/bytes/writer.ts';
import type { Clock } from '../../base/clock.ts';
import { ACK_BYTES, encodeAck, writeAck } from '../../mqtt/codec/ack.ts';
import { encodedPropertiesBytes } from '../../mqtt/codec/property.ts';
import { newParts, type PublishParts, publishBytes, writePublishHead } from '../../mqtt/codec/publish.ts';
import { type Message, Publication } from '../../mqtt/message.ts';
import type { Qos, Version } from '../../mqtt/packet.ts';
import { PUBLISH, PUBREL } from '../../mqtt/packet-type.ts';
import type { Properties } from '../../mqtt/property.ts';
import { SUCCESS } from '../../mqtt/reason.ts';
import { isHarmless } from '../../mqtt/topic.ts';
import { AliasTable } from './alias.ts';
import type { Peer, Target } from './delivery.ts';
import type { Tally } from './tally.ts';

export class Sender {
  readonly writer: Writer;
  readonly connection: Peer['connection'];
  private readonly five: boolean;
  private readonly maximumPacketSize: number;
  private readonly clock: Clock;
  private readonly tally: Tally;
  private readonly aliases: AliasTable | null;
  private readonly version: Version;
  private readonly rename: Peer['rename'];
  /** Both are created lazily: most clients only get verbatim packets. */
  private parts: PublishParts | null = null;
  private stored: Publication | null = null;
  /** Messages of shared subscriptions that could not be sent on this connection. */
  private declined: WeakSet<Message> | null = null;

  /** `topicAliases`: how many we would assign; the client's Topic Alias Maximum lowers it. */
  constructor(peer: Peer, topicAliases: number, clock: Clock, tally: Tally) {
    this.writer = peer.writer;
    this.connection = peer.connection;
    this.version = peer.version;
    this.rename = peer.rename;
    this.five = peer.version === 5;
    this.maximumPacketSize = peer.maximumPacketSize;
    this.clock = clock;
    this.tally = tally;
    const aliases = this.five ? Math.min(peer.topicAliasMaximum, topicAliases) : 0;
    this.aliases = aliases > 0 ? new AliasTable(aliases) : null;
  }

  /** A kept message in the form that publish() takes; valid until the next call. */
  view(message: Message): Publication {
    // The reused view holds its last message for as long as the client is idle, so it gets only small ones.
    this.stored ??= new Publication(message.origin);
    const view = message.bytes > PIECE_BYTES ? new Publication(message.origin) : this.stored;
    view.load(message);
    return view;
  }

  /** False if publish() would fail, as far as that is known beforehand. */
  takes(publication: Publication, qos: Qos, identifiers: readonly number[] | null): boolean {
    if (this.declined?.has(publication.message()) === true) return false;
    return this.maximumPacketSize === Number.POSITIVE_INFINITY || this.fits(publication, qos, identifiers);
  }

  /** publish() has failed for this message, so takes() refuses it from now on. */
  decline(message: Message): void {
    (this.declined ??= new WeakSet()).add(message);
  }

  /** Appends a run of QoS 0 packets verbatim; returns false if they must be encoded individually. */
  run(publication: Publication, target: Target, start: number, end: number, count: number, longest: number): boolean {
    if (
      !publication.hasHarmlessTopic ||
      this.five !== (publication.wireVersion === 5) ||
      target.subscriptionIdentifiers !== null ||
      this.aliases !== null ||
      longest > this.maximumPacketSize
    )
      return false;
    if (publication.shared === null) this.writer.spread(publication.buffer, start, end);
    else this.writer.refer(publication.shared, start, end);
    this.tally.wrote(count, end - start);
    return true;
  }

  /** Appends a PUBLISH. Returns false if it is too large for the client; it then counts as sent [MQTT-3.1.2-25]. */
  publish(
    publication: Publication,
    qos: Qos,
    retain: boolean,
    dup: boolean,
    packetId: number,
    identifiers: readonly number[] | null,
  ): boolean {
    const start = publication.packetStart;
    if (
      start < 0 ||
      !publication.hasHarmlessTopic ||
      publication.qos !== qos ||
      this.five !== (publication.wireVersion === 5) ||
      identifiers !== null ||
      this.aliases !== null
    ) {
      return this.encode(publication, qos, retain, dup, packetId, identifiers);
    }
    // Forward the received bytes, patching only the flags and identifier.
    const bytes = publication.payloadEnd - start;
    if (bytes > this.maximumPacketSize) return this.tooLarge(publication);
    const writer = this.writer;
    const shared = publication.large;
    const copied = shared === null ? bytes : publication.payloadStart - start;
    writer.append(publication.buffer, start, start + copied);
    const at = writer.at - copied;
    const block = writer.block;
    block[at] = (PUBLISH << 4) | (dup ? 8 : 0) | (qos << 1) | (retain ? 1 : 0);
    if (qos > 0) {
      const idAt = at + publication.packetIdAt - start;
      block[idAt] = packetId >> 8;
      block[idAt + 1] = packetId & 255;
    }
    if (shared !== null) writer.refer(shared, publication.payloadStart, publication.payloadEnd);
    this.tally.wrote(1, bytes);
    return true;
  }

  /** Appends a PUBREL. */
  release(packetId: number, reasonCode: number): void {
    const writer = this.writer;
    if (this.five && reasonCode !== SUCCESS) {
      const packet = encodeAck(5, PUBREL, packetId, reasonCode);
      writer.append(packet, 0, packet.length);
      return;
    }
    writer.reserve(ACK_BYTES);
    writeAck(writer.block, writer.at, PUBREL, packetId);
    writer.advance(ACK_BYTES);
  }

  // ---- inside

  protected fits(publication: Publication, qos: Qos, identifiers: readonly number[] | null): boolean {
    return bytesOf(this.partsOf(publication, qos, identifiers)) <= this.maximumPacketSize;
  }

  /** The parts of its PUBLISH, without flags and Packet Identifier; valid until the next call. */
  private partsOf(publication: Publication, qos: Qos, identifiers: readonly number[] | null): PublishParts {
    this.parts ??= newParts(this.version);
    const { parts } = this;
    let alias = 0;
    parts.topic = publication.topic;
    parts.topicUtf8 = publication.topicUtf8;
    if (!publication.hasHarmlessTopic && this.rename !== undefined && !isHarmless(parts.topic)) {
      parts.topic = this.rename(parts.topic);
      parts.topicUtf8 = null;
    }
    if (this.aliases !== null) {
      alias = this.aliases.find(parts.topic);
      parts.topicUtf8 = null;
      if (alias > 0) parts.topic = '';
      else alias = this.aliases.nextFree(parts.topic);
    }
    parts.qos = qos;
    parts.topicBytes = parts.topicUtf8 === null ? Buffer.byteLength(parts.topic) : parts.topicUtf8.length;
    parts.properties = this.five ? this.outgoing(publication, identifiers, alias) : null;
    parts.propertyBytes = parts.properties === null ? 0 : encodedPropertiesBytes(parts.properties, PUBLISH);
    parts.payloadStart = publication.payloadStart;
    parts.payloadEnd = publication.payloadEnd;
    return parts;
  }

  private encode(
    publication: Publication,
    qos: Qos,
    retain: boolean,
    dup: boolean,
    packetId: number,
    identifiers: readonly number[] | null,
  ): boolean {
    const parts = this.partsOf(publication, qos, identifiers);
    parts.dup = dup;
    parts.retain = retain;
    parts.packetId = packetId;
    const payloadBytes = parts.payloadEnd - parts.payloadStart;
    const bytes = bytesOf(parts);
    if (bytes > this.maximumPacketSize) return this.tooLarge(publication);
    const alias = parts.properties?.topicAlias ?? 0;
    if (alias > 0 && parts.topicBytes > 0) this.aliases?.assign(parts.topic, alias);
    const writer = this.writer;
    const shared = publication.large;
    writer.reserve(shared === null ? bytes : bytes - payloadBytes);
    writePublishHead(writer.block, writer.at, parts);
    parts.properties = null;
    writer.advance(bytes - payloadBytes);
    if (shared === null) writer.append(publication.buffer, parts.payloadStart, parts.payloadEnd);
    else writer.refer(shared, parts.payloadStart, parts.payloadEnd);
    this.tally.wrote(1, bytes);
    return true;
  }

  private outgoing(publication: Publication, identifiers: readonly number[] | null, alias: number): Properties | null {
    const own = publication.properties;
    if (identifiers === null && alias === 0 && publication.expiresAt === 0) return own;
    const properties: Properties = own === null ? {} : { ...own };
    // Send the remaining lifetime, not the original interval [MQTT-3.3.2-6].
    if (publication.expiresAt > 0) {
      properties.messageExpiryInterval = Math.max(0, Math.ceil((publication.expiresAt - this.clock.steady()) / 1000));
    }
    if (identifiers !== null) properties.subscriptionIdentifiers = [...identifiers];
    if (alias > 0) properties.topicAlias = alias;
    return properties;
  }

  private tooLarge(publication: Publication): false {
    this.tally.drop('too-large', publication);
    return false;
  }
}

function bytesOf({ version, qos, topicBytes, propertyBytes, payloadStart, payloadEnd }: PublishParts): number {
  return publishBytes(version, qos, topicBytes, propertyBytes, payloadEnd - payloadStart);
}
