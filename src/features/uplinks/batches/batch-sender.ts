// The sender of a bridge with `batch`: gathers what the dispatcher hands it, publishes each batch as
// one message at QoS 1, and reports the outcome for all its messages. Source: docs/features/metered-lines.md.
//
//   open -> sealed (it is compressed, and its QoS 2 messages are committed) -> sent -> answered
//
// Nothing about a batch is stored. After a cut its messages are packed again, and their stamps make that harmless.
// Batches leave in order. A hub that refuses one of several messages refuses those behind it too, so only the first
// refusal counts. outgoing/window.ts applies the remote's limits, and batch-window.ts those of the line and of
// failures.
//
// The dispatcher lets later messages overtake one that has failed, so it learns only of failures that a message may
// have caused. It does not learn of a hub's disk (refused-priorities.ts), or of the first few breaks of the line.

import { backoffMs } from '../../../core/base/backoff.ts';
import { errorText } from '../../../core/base/errors.ts';
import { WakeUp } from '../../../core/base/wake-up.ts';
import type { Stamper } from '../../../core/bridge/stamps.ts';
import { chain, NOTICE_PACKET_ID, recordRoom } from '../../../core/mqtt/codec/batch.ts';
import { type LostSpan, REPORT_BYTES } from '../../../core/mqtt/codec/loss-report.ts';
import { PUBACK } from '../../../core/mqtt/packet-type.ts';
import { reasonText } from '../../../core/mqtt/reason.ts';
import type { Delivery, DeliveryFailure } from '../../../core/queue/delivery.ts';
import type { Entry } from '../../../core/queue/queue.ts';
import { type ConnectionEnd, newRemoteMessage, PUBLISH_IDS, type RemoteConnection } from '../line/connection.ts';
import type { MqttBridgeOptions } from '../options.ts';
import { BridgeSender, type BridgeSenderParts, FAILURES, TOO_LARGE } from '../outgoing/bridge-sender.ts';
import { LEAST_UNREAD, LineLimit } from '../outgoing/line-limit.ts';
import { LINE_BREAKS } from '../outgoing/orphans.ts';
import { OutgoingBatch } from './batch.ts';
import { BatchWindow } from './batch-window.ts';
import type { UnreportedLosses } from './losses.ts';
import { RefusedPriorities } from './refused-priorities.ts';

/** A PUBLISH without its topic and payload. */
const HEADER_BYTES = 10;
/** A deadline doubles each time it is missed, up to this multiple of ack_timeout. */
const MOST_TIMEOUTS = 8;
/** Under a limit on queueing, batches shrink with the line's limit, but no further: small ones compress badly. */
const LEAST_BATCH_BYTES = 8192;

/** The `batch` block, with its topic as the remote takes it. */
export interface Batching extends NonNullable<MqttBridgeOptions['batch']> {
  readonly stamper: Stamper;
  readonly losses: UnreportedLosses;
}

export class BatchSender extends BridgeSender {
  private readonly batching: Batching;
  private readonly line = new BatchWindow();
  /** held: no further batch leaves. hurried: no batch waits for more messages. */
  private state: 'sending' | 'held' | 'hurried' = 'sending';
  private open: OutgoingBatch | null = null;
  /** The sealed batches, oldest first. A refused one stays until those behind it are answered. */
  private sealed: OutgoingBatch[] = [];
  /** Messages of QoS 2 that wait for a disk that fails. Other messages pass them. */
  private stalled: Delivery[] = [];
  private timeouts = 0;
  private readonly priorities = new RefusedPriorities(this.queue, this.clock);
  /** How many connections have ended while a message was in the oldest unanswered batch. */
  private readonly breaks = new WeakMap<Delivery, number>();
  /** Of the latest batch on this connection; 0 = there has been none. */
  private lastId = 0;
  private readonly wakeUp = new WakeUp(this.clock, () => this.woken());

  constructor(options: MqttBridgeOptions, parts: BridgeSenderParts, batching: Batching) {
    super(options, parts);
    this.batching = batching;
  }

  // ---- for the bridge

  get inflight(): number {
    return this.unanswered.reduce((sum, { items }) => sum + items.length, 0);
  }

  attach(connection: RemoteConnection): void {
    this.connection = connection;
    this.limit = new LineLimit(connection, this.clock, LEAST_UNREAD.narrow);
    this.lastId = 0;
    this.state = 'sending';
    this.queue.online = true;
    this.window.open(connection.receiveMaximum, connection.roundTripMs, false);
    this.pump();
  }

  detach({ kind, reason, reasonCode }: ConnectionEnd, blameless: boolean): boolean {
    const away = this.sealed.find((batch) => batch.away);
    const isExplained = blameless || away !== undefined;
    const breaks = isExplained || FAILURES.has(reasonCode) ? Number.POSITIVE_INFINITY : this.countBreak();
    const isBreak = breaks <= LINE_BREAKS;
    // The timeout of a ping grows for a slow line, but must be short again when the search for a bad message begins.
    if (isBreak && kind === 'abandoned') this.connection?.scaleTimeout(breaks % (LINE_BREAKS / 2));
    const involved = isExplained || isBreak ? [] : this.unanswered;
    const blamed = involved.find(({ alone }) => alone);
    const failure = FAILURES.get(reasonCode) === 'busy' ? 'busy' : kind === 'abandoned' ? 'silent' : 'closed';
    const why = reason + (failure === 'closed' ? this.versionAdvice : '');
    this.connection = this.limit = null;
    this.queue.online = false;
    this.recall(involved, blamed === undefined ? 'closed' : failure);
    if (away !== undefined) this.pause(away);
    if (blamed !== undefined) this.fail(blamed, failure, `whenever it is sent in ${this.describe(blamed)}, ${why}`);
    else if (involved.length > 0)
      this.dispatcher.interrupted(
        involved.flatMap(({ deliveries }) => deliveries),
        true,
      );
    this.dispatcher.pump();
    return blamed !== undefined || away !== undefined || isBreak;
  }

  override away(): void {
    const [oldest] = this.unanswered;
    if (oldest !== undefined && this.refused === undefined) oldest.away = true;
  }

  stopSending(): void {
    this.state = 'held';
  }

  hurry(): void {
    if (this.state === 'sending') this.state = 'hurried';
  }

  close(): void {
    this.connection = this.limit = null;
    this.queue.online = false;
    this.wakeUp.cancel();
    this.dispatcher.stop();
  }

  pump(): void {
    this.limit?.update();
    if (this.stallIsOver) this.dispatcher.lost(this.stalled.splice(0));
    this.dispatcher.pump();
  }

  acknowledged(type: number, packetId: number, reasonCode: number): void {
    const { connection, window } = this;
    const batch = this.unanswered.find((one) => one.packetId === packetId);
    if (type !== PUBACK || batch === undefined || connection === null) return;
    connection.confirm(batch.position);
    this.timeouts = 0;
    connection.scaleTimeout(0);
    if (reasonCode >= 0x80) {
      window.failed();
      batch.refusal = reasonCode;
    } else {
      window.done();
      this.deliver(batch, true);
    }
    const { refused } = this;
    if (refused === undefined || ((refused.away || refused.items.length > 1) && this.unanswered.length > 0)) return;
    if (refused.away) {
      this.recall([], 'busy');
      this.pause(refused);
      return;
    }
    const failure = FAILURES.get(refused.refusal) ?? 'failed';
    const reason = `the remote broker refuses it in ${this.describe(refused)}: ${reasonText(refused.refusal)}`;
    if (refused.items.length > 1) this.recall([refused], failure);
    else this.remove(refused);
    this.fail(refused, failure, reason);
  }

  tick(nowMs: number): string | null {
    const { connection, options } = this;
    const oldest = this.unanswered.at(0);
    this.window.tick(nowMs, this.length);
    this.priorities.update();
    this.pump();
    // The time runs from when the remote is known to have read the packet.
    if (connection === null || oldest === undefined || oldest.position > connection.confirmed) return null;
    oldest.readMs ??= nowMs;
    const lateMs = nowMs - oldest.readMs;
    const reason = `the remote broker does not acknowledge ${this.describe(oldest)}`;
    const { ackTimeoutMs: firstMs } = options;
    if (lateMs >= backoffMs(this.timeouts, { firstMs, maxMs: MOST_TIMEOUTS * firstMs })) {
      this.timeouts++;
      connection.abandon(reason);
    }
    return lateMs >= options.resendIntervalMs ? reason : null;
  }

  // ---- for the dispatcher

  get problem(): string | null {
    return this.priorities.problem;
  }

  joins(entry: Entry, together: number): boolean {
    return this.open?.hasRoomFor(entry, this.groupOf(entry, together)) === true;
  }

  accepts(entry: Entry, together: number): boolean {
    const { open } = this;
    if (!this.sending || this.stallIsOver) return false;
    return open === null || this.joins(entry, together) || this.maySeal(open, entry.priority > 0);
  }

  send(delivery: Delivery, together: number): boolean {
    const { entry, history } = delivery;
    const { batching } = this;
    if (entry.state !== 'queued' && this.endExchange(delivery)) return true;
    if (this.awaitsDisk(entry)) return this.stalled.push(delivery) > 0;
    const message = newRemoteMessage();
    const obstacle = this.events.shape(entry, message);
    if (obstacle !== null) {
      this.drop(entry, obstacle);
      return true;
    }
    if (this.open !== null && !this.joins(entry, together)) this.seal(this.open);
    const open = (this.open ??= new OutgoingBatch(this.batchBytes));
    const nowMs = this.clock.steady();
    const waits = entry.priority === 0 && history.failures === 0 && !Number.isFinite(together);
    open.leaveBy(waits ? Math.min(entry.queuedAt, nowMs) + batching.maxDelayMs : nowMs);
    message.retain &&= !this.retained.isSuperseded(message.topic, entry);
    // Not only once it is acknowledged: a hub may have it without that, and then drops its repeat.
    if (message.retain && this.retained.passed(message.topic, entry, this.stalled.length > 0)) open.awaitsCommit = true;
    if (message.retain) this.retained.sending(message.topic, entry);
    if (this.isUnstored(entry)) open.awaitsCommit = true;
    const stamp = { ...batching.stamper.read(entry), losses: this.lossesWith(entry) };
    this.priorities.sent(entry.priority);
    return open.add(delivery, message, stamp, this.groupOf(entry, together), nowMs);
  }

  /** Even a batch that is due waits for a timer, so that the messages of one turn leave together. */
  pumped(): void {
    const { open, window } = this;
    this.transmit();
    if (open === null || !this.sending) return;
    const pauseMs = window.paced ? window.delayMs() : 0;
    if (pauseMs > 0 || this.maySeal(open, open.urgent)) this.wakeAfter(Math.max(pauseMs, this.waitMs(open)));
    else if (this.limit?.hasRoom === false) this.limit.wait();
  }

  cancel(): void {
    this.forgetBatches();
    this.priorities.clear();
  }

  private forgetBatches(): void {
    this.open = null;
    this.sealed = [];
    this.stalled = [];
    this.window.failed();
  }

  // ---- sealing and sending

  private get unanswered(): OutgoingBatch[] {
    return this.sealed.filter(({ packetId, refusal }) => packetId > 0 && refusal === 0);
  }

  private get refused(): OutgoingBatch | undefined {
    return this.sealed.find(({ refusal }) => refusal > 0);
  }

  private get sending(): boolean {
    return this.connection !== null && this.state !== 'held' && !this.requests.isolating && this.refused === undefined;
  }

  /** A batch stays open, and goes on filling, until there is room for it on the line. */
  private maySeal(open: OutgoingBatch, urgent: boolean): boolean {
    const { sealed, window, line, limit } = this;
    if (window.paced && (window.delayMs() > 0 || sealed.at(-1)?.packetId === 0)) return false;
    if (limit === null || window.isFull(sealed.length + this.requests.publishing)) return false;
    return line.admits(open, sealed) && line.fits(sealed, urgent, limit);
  }

  private groupOf(entry: Entry, together: number): number {
    return this.priorities.has(entry.priority) ? 1 : this.line.groupOf(entry, together);
  }

  /** The size of the next batch, before compression. One that has the line to itself may take the room of two. */
  private get batchBytes(): number {
    const mostBytes = Math.min(this.batching.maxSize, this.roomBytes);
    if (this.mostQueueingMs === null || this.limit === null) return mostBytes;
    return Math.min(mostBytes, Math.max(this.limit.bytes, LEAST_BATCH_BYTES * (this.sealed.length === 0 ? 2 : 1)));
  }

  /** How long the open batch waits for more messages; Infinity = until the next answer. */
  private waitMs(open: OutgoingBatch): number {
    const { queue } = this;
    // While the disk fails, publishers are acknowledged only when the remote has their messages.
    if (open.urgent || open.full || queue.diskFails) return 0;
    // More are being read from the store, unless the memory of this batch is what holds them up.
    if (queue.inLine > 0) return this.sealed.length > 0 ? Number.POSITIVE_INFINITY : 0;
    // The batch counts towards the limits of the queue, and must not make it overflow.
    if (this.state === 'hurried' || queue.roomBytes <= queue.depthBytes) return 0;
    return Math.max(0, open.dueMs - this.clock.steady());
  }

  private wakeAfter(delayMs: number): void {
    if (Number.isFinite(delayMs)) this.wakeUp.after(Math.max(1, delayMs));
  }

  private woken(): void {
    const { open } = this;
    if (open !== null && this.sending && this.waitMs(open) === 0 && this.maySeal(open, open.urgent)) this.seal(open);
    this.resume();
  }

  /** The size of the records for which a packet has room. */
  private get roomBytes(): number {
    return recordRoom(
      (this.connection?.maximumPacketSize ?? 0) - HEADER_BYTES - Buffer.byteLength(this.batching.topic),
    );
  }

  /** QoS 2 is stored before it leaves: after a crash its publisher would repeat it, and it would get a new stamp. */
  private isUnstored(entry: Entry): boolean {
    return entry.qos === 2 && !this.queue.isCommitted(entry);
  }

  private awaitsDisk(entry: Entry): boolean {
    return this.queue.diskFails && this.isUnstored(entry);
  }

  /** No message may pass the stalled ones then. The next pump() returns them to their places. */
  private get stallIsOver(): boolean {
    return this.stalled.length > 0 && !this.awaitsDisk(this.stalled[0].entry);
  }

  /** Losses are reported with the last message of a queue. Before that, the hub would miss those that still wait. */
  private lossesWith(entry: Entry): readonly LostSpan[] {
    if (this.queue.length > 0 || entry.size + REPORT_BYTES > this.roomBytes) return [];
    return [this.open, ...this.sealed].some((one) => one?.losses.length) ? [] : this.batching.losses.next();
  }

  private seal(batch: OutgoingBatch): void {
    this.open = null;
    this.sealed.push(batch);
    batch.alone = this.line.isAlone(batch);
    batch.seal(this.queue).then(
      () => this.resume(() => this.recallIfStalled(batch)),
      (error: unknown) => this.connection?.abandon(`a batch could not be compressed: ${errorText(error)}`),
    );
  }

  /** The disk has failed under one of its messages, so the others are packed again. */
  private recallIfStalled(batch: OutgoingBatch): void {
    const stalls = this.sealed.includes(batch) && batch.deliveries.some(({ entry }) => this.awaitsDisk(entry));
    if (stalls) this.recall([], 'busy');
  }

  private transmit(): void {
    const { connection, window, events } = this;
    for (const batch of this.sealed) {
      const { payload } = batch;
      if (batch.packetId > 0) continue;
      if (connection === null || !this.sending || payload === null || (batch.alone && !connection.fence())) return;
      const { topic } = this.batching;
      const bytesOf = (one: OutgoingBatch): number =>
        HEADER_BYTES + Buffer.byteLength(topic) + (one.payload?.length ?? 0);
      const inflightBytes = this.unanswered.reduce((sum, one) => sum + bytesOf(one), 0);
      if (!this.fitsInFlight(inflightBytes, bytesOf(batch))) return;
      if (batch !== this.sealed[0]) chain(payload);
      const message = { ...newRemoteMessage(), topic, payload, payloadEnd: payload.length, qos: 1 } as const;
      batch.packetId = this.nextPacketId();
      const size = connection.publish(message, batch.packetId, false);
      batch.position = connection.written;
      if (window.paced) window.spend(size);
      if (size === 0) {
        // Only a batch of one message can be too large.
        this.remove(batch);
        for (const { entry } of batch.deliveries) this.drop(entry, TOO_LARGE);
        continue;
      }
      this.lastId = batch.packetId;
      events.sent(message);
      if (connection.maximumQos === 0) this.deliver(batch, false);
      else window.sent(1, this.unanswered.length);
    }
  }

  private nextPacketId(): number {
    return this.lastId === 0 ? NOTICE_PACKET_ID : (this.lastId % PUBLISH_IDS) + 1;
  }

  /** Ends an exchange that began before the bridge had `batch`. Returns whether the remote has the message. */
  private endExchange(delivery: Delivery): boolean {
    const { entry } = delivery;
    const received = entry.state === 'received';
    if (entry.qos === 2) this.orphans.addHeld(entry.packetId);
    this.queue.mark(entry, 'queued', 0);
    if (!received) return false;
    this.events.forwarded(entry, entry.message.payloadBytes);
    this.dispatcher.delivered(delivery, false);
    return true;
  }

  // ---- outcomes

  private remove(batch: OutgoingBatch): void {
    this.sealed = this.sealed.filter((one) => one !== batch);
    this.priorities.delete(batch.items[0].delivery.priority);
    // Without an answer from the remote, nothing else would ask for the next messages.
    this.wakeAfter(0);
  }

  private deliver(batch: OutgoingBatch, confirmed: boolean): void {
    const overtakes = batch !== this.sealed[0];
    this.remove(batch);
    this.acknowledgedCount += batch.items.length;
    this.batching.losses.reported(batch.losses);
    for (const { delivery, payloadBytes, retainedTopic } of batch.items) {
      if (retainedTopic !== null) this.retained.passed(retainedTopic, delivery.entry, overtakes);
      this.line.delivered(delivery.entry);
      this.events.forwarded(delivery.entry, payloadBytes);
      this.dispatcher.delivered(delivery, confirmed);
    }
  }

  private fail(batch: OutgoingBatch, failure: DeliveryFailure, reason: string): void {
    const [first] = batch.deliveries;
    if (batch.items.length === 1) this.line.failed(first.entry, failure);
    this.dispatcher.batchFailed(batch.deliveries, failure, reason);
  }

  /** The hub's disk has refused the batch, and probably also the messages that have failed just before. */
  private pause({ deliveries }: OutgoingBatch): void {
    for (const delivery of deliveries) this.breaks.delete(delivery);
    this.priorities.add(new Set(deliveries.map(({ priority }) => priority)));
    this.dispatcher.retryNow(false);
  }

  /** Returns the highest count in the oldest batch; Infinity if there is none, or the remote has ignored it. */
  private countBreak(): number {
    const [oldest] = this.unanswered;
    if (oldest === undefined || (oldest.readMs !== null && this.timeouts > 0)) return Number.POSITIVE_INFINITY;
    let most = 0;
    for (const delivery of oldest.deliveries) {
      const count = (this.breaks.get(delivery) ?? 0) + 1;
      this.breaks.set(delivery, count);
      most = Math.max(most, count);
    }
    return most;
  }

  /** Forgets all batches, and returns the messages of those that are not in `reported` to the queue. */
  private recall(reported: readonly OutgoingBatch[], failure: DeliveryFailure): void {
    const { sealed, open, stalled } = this;
    const others = [...sealed, open].flatMap((one) => (one === null || reported.includes(one) ? [] : one.deliveries));
    this.line.recalled(failure);
    this.forgetBatches();
    this.priorities.recalled();
    this.dispatcher.lost([...others, ...stalled]);
  }

  private describe({ payload }: OutgoingBatch): string {
    return `a batch to ${JSON.stringify(this.batching.topic)} (${payload?.length} bytes)`;
  }
}
