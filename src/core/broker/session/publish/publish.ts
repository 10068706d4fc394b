// Handles a client's PUBLISH: decodes it, submits it to admission/ and acknowledges it. See MQTT 5.0 and 3.1.1 section
// 3.3. One per connection. This is the hottest path: topics are looked up by their bytes (named.ts) and QoS 0 packets
// with the same targets are delivered as one run, both without allocating.

import type { Access, Identity } from '../../../auth/auth.ts';
import type { SharedBytes } from '../../../base/bytes/shared-bytes.ts';
import { ProtocolError } from '../../../base/errors.ts';
import { heldCount } from '../../../base/flow/held.ts';
import { NOTICE_PACKET_ID } from '../../../mqtt/codec/batch.ts';
import type { Frame } from '../../../mqtt/codec/codec.ts';
import { decodeProperties } from '../../../mqtt/codec/property.ts';
import { newScan, scanPublish } from '../../../mqtt/codec/publish.ts';
import { type Hold, Publication } from '../../../mqtt/message.ts';
import { DISK_FULL, deferred, type PublishOutcome, type Rejected } from '../../../mqtt/outcome.ts';
import type { Qos, Version } from '../../../mqtt/packet.ts';
import { PUBACK, PUBLISH, PUBREC } from '../../../mqtt/packet-type.ts';
import type { Properties } from '../../../mqtt/property.ts';
import {
  NO_MATCHING_SUBSCRIBERS,
  NOT_AUTHORIZED,
  PROTOCOL_ERROR,
  QOS_NOT_SUPPORTED,
  QUOTA_EXCEEDED,
  RECEIVE_MAXIMUM_EXCEEDED,
  RETAIN_NOT_SUPPORTED,
  SUCCESS,
  TOPIC_ALIAS_INVALID,
} from '../../../mqtt/reason.ts';
import type { Recourse } from '../../admission/admission.ts';
import type { KnownTopic } from '../../router/router.ts';
import type { SessionLimits } from '../limits.ts';
import type { Core } from '../session.ts';
import type { Session } from '../state.ts';
import type { Acks } from './acks.ts';
import type { Exchanges } from './exchanges.ts';
import { NamedTopics } from './named.ts';
import { Run } from './run.ts';

/** Returned by publish() while authorization is pending; `waiting` has the promise. */
export const WAIT = -1;

export interface InboundOptions {
  readonly core: Core;
  readonly session: Session;
  readonly identity: Identity;
  readonly access: () => Access;
  readonly acks: Acks;
  readonly exchanges: Exchanges;
  readonly version: Version;
  /** The listener's limit; the global one also applies. */
  readonly maxQos: Qos;
  /** The listener has `delay_acks = always`. */
  readonly alwaysDelays: boolean;
  /** As in Served. */
  readonly granted: SessionLimits | null;
}

/** A refused batch closes a connection before 5.0, so every version can tell. */
function recourseOf(batch: Publication): Recourse {
  return batch.qos > 0 ? 'tells' : 'none';
}

export class Inbound {
  /** Whether acknowledgements may wait for a shared commit. */
  delays = true;
  private readonly core: Core;
  private readonly session: Session;
  private readonly access: () => Access;
  private readonly acks: Acks;
  private readonly exchanges: Exchanges;
  private readonly version: Version;
  private readonly five: boolean;
  private readonly maxQos: Qos;
  private readonly alwaysDelays: boolean;
  /** The Hold.delayMs of the latest message. */
  private delayMs = 0;
  private readonly scan = newScan();
  private readonly publication: Publication;
  /** Properties of the PUBLISH being handled. */
  private decoded: Properties | null = null;
  private readonly names: NamedTopics;
  private readonly run: Run;
  private readonly granted: SessionLimits | null;

  constructor(options: InboundOptions) {
    this.core = options.core;
    this.session = options.session;
    this.access = options.access;
    this.acks = options.acks;
    this.exchanges = options.exchanges;
    this.version = options.version;
    this.five = options.version === 5;
    this.names = new NamedTopics(options.core, options.identity, options.access, this.five);
    this.run = new Run(this.names, this.five, options.session.origin);
    this.maxQos = options.maxQos;
    this.alwaysDelays = options.alwaysDelays;
    this.publication = new Publication(options.session.origin, options.core.slab);
    this.granted = options.granted;
  }

  /**
   * Handles the PUBLISH in `frame` and, at QoS 0, the rest of its run. Returns the next offset, or WAIT. Throws
   * ProtocolError.
   * @param shared the buffer, if it is no longer written to
   */
  publish(buffer: Buffer, frame: Frame, end: number, shared: SharedBytes | null): number {
    const next = this.handle(buffer, frame, end, shared);
    if (this.names.done()) this.publication.topic = '';
    this.publication.release();
    this.decoded = null;
    return next;
  }

  private handle(buffer: Buffer, frame: Frame, end: number, shared: SharedBytes | null): number {
    const scan = this.scan;
    scanPublish(buffer, frame, this.version, scan);
    this.decoded = scan.hasProperties
      ? decodeProperties(buffer, scan.propertiesAt, frame.end, PUBLISH).properties
      : null;
    const { names } = this;
    if (!names.resolve(buffer, scan, this.decoded === null ? 0 : this.readAlias())) return WAIT;
    const topic = names.topic as KnownTopic;
    const { limits } = this.core;
    if (scan.qos > this.maxQos || (scan.qos > limits.maxQos && scan.qos > (this.granted ?? limits).maxQos))
      throw new ProtocolError(QOS_NOT_SUPPORTED, `PUBLISH with QoS ${scan.qos}`); // [MQTT-3.2.2-11]
    if (scan.retain && !limits.retainAvailable && this.granted?.retainAvailable !== true)
      throw new ProtocolError(RETAIN_NOT_SUPPORTED, 'PUBLISH with RETAIN'); // [MQTT-3.2.2-14]
    const publication = this.publication;
    publication.reset();
    publication.topic = topic.name;
    publication.qos = scan.qos;
    publication.retain = scan.retain;
    publication.dup = false; // DUP of an incoming PUBLISH is not passed on [MQTT-3.3.1-3].
    publication.packetId = scan.packetId;
    publication.buffer = buffer;
    publication.shared = shared;
    publication.payloadStart = scan.payloadStart;
    publication.payloadEnd = frame.end;
    publication.wireVersion = this.version;
    publication.packetIdAt = scan.packetIdAt;
    // Forward verbatim only with a topic and a minimally encoded length, i.e. no trailing 0 byte [MQTT-1.5.5-1].
    const minimal = frame.bodyStart === frame.packetStart + 2 || buffer[frame.bodyStart - 1] !== 0;
    publication.packetStart = minimal && scan.topicEnd > scan.topicStart ? frame.packetStart : -1;
    if (this.decoded !== null) this.useProperties(this.decoded);
    if (names.clearance.plan !== null && this.awaitsBatch(publication)) return WAIT;
    if (scan.qos === 0) {
      const plain = !scan.retain && !scan.hasProperties && publication.packetStart >= 0;
      const { admission } = this.core;
      if (plain && frame.end - scan.payloadStart <= admission.runPayloadBytes) {
        if (names.clearance === admission.allowed) return this.alike(buffer, frame, end, topic);
        if (names.clearance === admission.denied) return this.deniedAlike(buffer, frame, end, topic);
      }
      this.count(1, frame.end - frame.packetStart);
      this.submit(publication, topic);
      return frame.end;
    }
    this.count(1, frame.end - frame.packetStart);
    this.delayMs = publication.delayMs = this.chooseDelayMs(scan.qos);
    if (scan.qos === 1) this.atLeastOnce(publication, topic);
    else this.exactlyOnce(publication, topic);
    if (publication.held !== null) this.held(publication.held);
    return frame.end;
  }

  /** Drops a PUBLISH that exceeds a quota, applying only its Topic Alias. Returns the same as publish(). */
  skip(buffer: Buffer, frame: Frame): number {
    const { scan } = this;
    scanPublish(buffer, frame, this.version, scan);
    this.decoded = scan.hasProperties
      ? decodeProperties(buffer, scan.propertiesAt, frame.end, PUBLISH).properties
      : null;
    const { names } = this;
    if (!names.resolve(buffer, scan, this.decoded === null ? 0 : this.readAlias())) return WAIT;
    this.core.drops.report('quota', names.topic?.name ?? '', this.session.origin, '');
    return frame.end;
  }

  /**
   * Publishes with pending acknowledgements. Excludes those awaiting PUBREL, which would deadlock behind a paused
   * PUBLISH.
   */
  get inflight(): number {
    return this.acks.unanswered;
  }

  /** The pending verdict after publish() has returned WAIT. */
  get waiting(): Promise<unknown> | null {
    return this.names.waiting;
  }

  /** Resolves when the pending acknowledgements have halved, or the store has caught up; null = no need to pause. */
  backpressure(): Promise<void> | null {
    if (this.acks.unanswered > 0) {
      const mostHeld = heldCount(this.version, (this.granted ?? this.core.limits).maxAwaitingRel);
      if (this.acks.isFull(mostHeld)) return this.acks.whenDrained(mostHeld);
    }
    return this.publication.stored ? this.core.journal.lag() : null;
  }

  /** PUBREL. */
  release(packetId: number): void {
    this.exchanges.release(packetId, this.publication, this.acks, this.delayMs);
  }

  /** Call when the connection closes. */
  close(): void {
    this.names.close();
  }

  // ---- batches

  private get isBatch(): boolean {
    return this.names.clearance.plan?.unpack === true;
  }

  /** Whether the message is a batch that is still being unpacked. */
  private awaitsBatch(publication: Publication): boolean {
    const { names } = this;
    if (this.isBatch) names.notified ??= publication.qos === 1 && publication.packetId === NOTICE_PACKET_ID;
    const isDuplicate = publication.qos === 2 && this.exchanges.has(publication.packetId);
    if (names.clearance.batchOf === undefined || isDuplicate) return false;
    names.waiting = this.core.admission.unpacker?.prepare(publication, names, recourseOf(publication)) ?? null;
    return names.waiting !== null;
  }

  /** The messages of a batch count towards the client's quota like its others. */
  private submitBatch(publication: Publication): PublishOutcome {
    const { admission, stats } = this.core;
    const { received } = stats;
    const outcome = admission.admit(publication, this.names.clearance, recourseOf(publication), null);
    this.session.messagesIn += stats.received - received;
    return outcome;
  }

  private mayFailByDisk(outcome: PublishOutcome): boolean {
    return this.isBatch && (outcome === DISK_FULL || outcome.kind === 'accepted');
  }

  // ---- QoS

  private atLeastOnce(publication: Publication, topic: KnownTopic): void {
    const outcome = this.submit(publication, topic);
    const bytes = publication.payloadEnd - publication.payloadStart;
    const notifies = this.names.notified === true && this.mayFailByDisk(outcome);
    this.acks.answer(PUBACK, publication.packetId, this.reasonCodeOf(outcome), publication.held, bytes, notifies);
  }

  private exactlyOnce(publication: Publication, topic: KnownTopic): void {
    const packetId = publication.packetId;
    if (this.exchanges.has(packetId)) {
      this.acks.answer(PUBREC, packetId, SUCCESS, this.exchanges.again(packetId, publication));
      return;
    }
    this.checkQuota();
    const { journal, admission } = this.core;
    // The id is journaled after the message, in the same group, so that neither is stored alone.
    publication.commitLater = this.session.outbox.durable;
    journal.gather(true);
    const unable = !journal.writing && this.session.outbox.durable && this.names.clearance.rejection === null;
    const outcome = unable
      ? admission.fail(publication, deferred('store-full'), 'none')
      : this.submit(publication, topic);
    const reasonCode = this.reasonCodeOf(outcome);
    if (reasonCode < 0x80 && publication.held?.refused !== true) this.exchanges.begin(packetId, publication);
    journal.gather(false);
    if (publication.stored && publication.commitLater) journal.barrier(publication.hold());
    const { held } = publication;
    this.exchanges.await(packetId, held);
    this.acks.answer(PUBREC, packetId, reasonCode, held, publication.payloadEnd - publication.payloadStart);
  }

  private chooseDelayMs(qos: Qos): number {
    if (!this.delays) return 0;
    const delayMs = this.alwaysDelays ? this.core.journal.ackDelayMs : this.acks.published();
    // PUBREC and PUBCOMP of a stored session each wait for a commit.
    return qos === 2 && this.session.outbox.durable ? delayMs / 2 : delayMs;
  }

  private held(hold: Hold): void {
    if (this.delays && !this.alwaysDelays) this.acks.waitsFor(hold);
    if (hold.delayMs > 0 && this.windowFull) this.acks.hurry();
  }

  private get windowFull(): boolean {
    // Clients before 5.0 have no Receive Maximum.
    const maximum = this.granted?.maxAwaitingRel ?? 0;
    // QoS 2 publishes are in `exchanges.open` from the PUBLISH on, whether their PUBREC waits or not.
    return maximum > 0 && this.acks.unacknowledged + this.exchanges.open >= maximum;
  }

  /**
   * Too many of QoS 1 only pause the client (backpressure()). That cannot limit QoS 2, whose PUBREL has yet to be read.
   */
  private checkQuota(): void {
    const maximum = this.granted?.maxAwaitingRel ?? 0;
    if (maximum === 0 || this.exchanges.open < maximum) return;
    // ~[MQTT-3.3.4-7]
    throw new ProtocolError(RECEIVE_MAXIMUM_EXCEEDED, `more than ${maximum} publishes without acknowledgement`);
  }

  private submit(publication: Publication, topic: KnownTopic): PublishOutcome {
    // No acknowledgement can say that RETAIN has been turned off since CONNACK: the message goes without it.
    const mayTell = publication.qos > 0 && (!publication.retain || this.core.limits.retainAvailable);
    const recourse = mayTell && (this.five || this.mayClose()) ? 'tells' : 'none';
    const outcome = this.isBatch
      ? this.submitBatch(publication)
      : this.core.admission.admit(publication, this.names.clearance, recourse, topic);
    if (outcome.kind === 'rejected' && outcome.reason === 'denied') this.afterDenial();
    return outcome;
  }

  private reasonCodeOf(outcome: PublishOutcome): number {
    if (outcome.kind !== 'accepted') return this.failureCodeOf(outcome);
    return outcome.heard || !this.five ? SUCCESS : NO_MATCHING_SUBSCRIBERS;
  }

  /**
   * Before 5.0 a failure can only be reported by closing the connection, which acks.ts does for any reason code. That
   * suits a message to try later. A rejected one is acknowledged instead [MQTT-3.3.5-2 of 3.1.1], but see mayClose().
   * A rejected batch is not, since its good messages would be lost with the bad one.
   */
  private failureCodeOf(outcome: Exclude<PublishOutcome, { kind: 'accepted' }>): number {
    if (outcome.kind === 'later') return this.acks.deferral(outcome.reasonCode);
    if (this.five || this.isBatch) return outcome.reasonCode;
    if (outcome.reason === 'denied') this.core.denials.acknowledged(this.session.origin);
    if (outcome.reasonCode !== QUOTA_EXCEEDED || !this.mayClose()) return SUCCESS;
    this.core.caps.closing(this.session.clientId);
    return QUOTA_EXCEEDED;
  }

  /**
   * At the limit of retained or delayed messages, a client before 5.0 is closed rather than sent a false PUBACK, but
   * only once: it will resend the message, which must not block all later ones.
   */
  private mayClose(): boolean {
    return !this.scan.dup && !this.core.caps.closedLately(this.session.clientId);
  }

  private afterDenial(): void {
    if (this.access().denyAction !== 'disconnect') return;
    // The error skips the end of exactlyOnce().
    this.core.journal.gather(false);
    throw new ProtocolError(NOT_AUTHORIZED, `publishing to ${this.publication.topic} is not allowed`);
  }

  // ---- runs

  /** Routes the QoS 0 PUBLISH in `frame`, and those following with the same targets, as one run. */
  private alike(buffer: Buffer, frame: Frame, end: number, topic: KnownTopic): number {
    const { names, run, core, publication } = this;
    const start = frame.packetStart;
    const route = names.route(topic);
    const at = run.extend(buffer, frame, this.scan, names.lasting ? end : frame.end, this.runBytes, topic, route);
    this.count(run.count, at - start);
    if (run.mixed) publication.names = core.router.known;
    core.router.publishRun(publication, route, start, at, run.count, run.longest);
    return at;
  }

  /** Drops a denied QoS 0 PUBLISH and those following on the same topic. */
  private deniedAlike(buffer: Buffer, frame: Frame, end: number, topic: KnownTopic): number {
    const { names, run, publication } = this;
    const at = run.extend(buffer, frame, this.scan, names.lasting ? end : frame.end, this.runBytes, topic, null);
    this.count(run.count, at - frame.packetStart);
    this.core.admission.fail(publication, names.clearance.rejection as Rejected, 'none', run.count);
    this.afterDenial();
    return at;
  }

  /** Maximum packet size in a run; larger ones need their own packet and payload checks. 0 = no limit. */
  private get runBytes(): number {
    const { maxPacketSize, maxPayloadSize } = this.core.limits;
    if (maxPayloadSize === 0 || maxPacketSize === 0) return maxPayloadSize + maxPacketSize;
    return Math.min(maxPacketSize, maxPayloadSize);
  }

  private count(messages: number, bytes: number): void {
    const stats = this.core.stats;
    stats.received += messages;
    stats.receivedBytes += bytes;
    this.session.messagesIn += messages;
  }

  // ---- properties

  private readAlias(): number {
    const alias = this.decoded?.topicAlias;
    if (alias === undefined) return 0;
    if (alias > Math.max(this.core.limits.maxTopicAlias, this.granted?.maxTopicAlias ?? 0)) {
      throw new ProtocolError(TOPIC_ALIAS_INVALID, `topic alias ${alias}`); // [MQTT-3.3.2-9]
    }
    return alias;
  }

  private useProperties(properties: Properties): void {
    const publication = this.publication;
    if (properties.subscriptionIdentifiers !== undefined) {
      throw new ProtocolError(PROTOCOL_ERROR, 'PUBLISH from a client with a Subscription Identifier'); // [MQTT-3.3.4-6]
    }
    if (properties.topicAlias !== undefined) {
      // An alias belongs to this connection only; the receivers get the topic [MQTT-3.3.2-7].
      delete properties.topicAlias;
      publication.packetStart = -1;
    }
    const expiry = properties.messageExpiryInterval;
    if (expiry !== undefined) publication.expiresAt = this.core.clock.steady() + expiry * 1000;
    for (const _ in properties) {
      publication.properties = properties;
      return;
    }
  }
}
