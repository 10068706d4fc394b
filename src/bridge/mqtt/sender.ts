// Publishes what the dispatcher hands it to the remote broker, follows each message to PUBACK or PUBCOMP, and reports
// the outcome. window.ts decides how much may be in flight. Sources: MQTT 5.0 sections 4.3, 4.4, 4.9; 3.1.1 4.3, 4.4.
//
//   pending -> sent (-> provisional) -> done      QoS 1
//   pending -> sent -> received -> done           QoS 2
//
// An exchange ends with its connection. Its entry goes back to the queue with its packet id and state, from which the
// next connection continues as it would after a restart. In a session that the remote keeps, QoS 2 waits for a commit
// twice: PUBLISH for the packet id, PUBREL for "received". QoS 1 is sent at once.

import type { Timer } from '../../base/clock.ts';
import { Fifo } from '../../base/collections/fifo.ts';
import { WINDOW_BYTES } from '../../base/flow/fair-backlog.ts';
import { cutText } from '../../base/text/cut.ts';
import type { Message } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import { PUBACK, PUBCOMP, PUBREC, PUBREL } from '../../mqtt/packet-type.ts';
import type { Properties } from '../../mqtt/property.ts';
import { reasonText } from '../../mqtt/reason.ts';
import { Delivery } from '../../queue/delivery.ts';
import type { Entry, Envelope } from '../../queue/queue.ts';
import { BridgeSender, FAILURES, type Obstacle, TOO_LARGE } from './bridge-sender.ts';
import {
  type ConnectionEnd,
  PUBLISH_IDS,
  type RemoteConnection,
  type RemoteMessage,
  WRITE_BUFFER,
} from './connection.ts';
import { ProvenFeatures } from './features.ts';
import { LEAST_UNREAD, LineLimit } from './line-limit.ts';
import type { MqttBridgeOptions } from './options.ts';

/** Limit on the size of the messages in flight. */
const INFLIGHT_BYTES = 8 * 1024 * 1024;
/** Messages accepted ahead of their turn, to share a commit. */
const MOST_PENDING = 256;
/** How long, and how many, acknowledgements stay provisional (window.ts). */
const PROVISIONAL_MS = 1000;
const MOST_PROVISIONAL = 256;
const LEAST_RESEND_MS = 1000;
/** A message's deadline doubles each time it is missed, this often. */
const MOST_DOUBLINGS = 3;
const TOPIC_CHARACTERS = 200;

const NOTHING = new Uint8Array(0);
const EXPIRED: Obstacle = { reason: 'expired', text: null };

/** One message on one connection. */
class Exchange implements RemoteMessage {
  topic = '';
  payload: Uint8Array = NOTHING;
  payloadStart = 0;
  payloadEnd = 0;
  qos: Qos = 0;
  retain = false;
  properties: Properties | null = null;
  expiresAt = 0;
  readonly delivery: Delivery;
  readonly packetId: number;
  state: 'pending' | 'sent' | 'received' | 'provisional' | 'done' = 'pending';
  /** The remote's session may have it, so the next PUBLISH is a retransmission. */
  dup = false;
  /** An older message may wait in the queue: after a restart, sent messages go before refused ones. */
  mayOvertake = false;
  /** At QoS 2: the remote may hold it, and PUBREL has not been sent. */
  unreleased = false;
  /** Commits that its next packet waits for. */
  commits = 0;
  /** Where its packet ended in the output; 0 = not sent. */
  position = 0;
  /** Since when the remote is known to have read it; once provisional, when it was acknowledged. -1 = neither. */
  sinceMs = -1;
  resends = 0;

  constructor(delivery: Delivery, packetId: number) {
    this.delivery = delivery;
    this.packetId = packetId;
  }
}

export class RemoteSender extends BridgeSender {
  inflight = 0;
  /** How much the writer gets at a time. */
  private writerBytes = WINDOW_BYTES;
  private held = false;
  /** By packet id, oldest first. */
  private readonly exchanges = new Map<number, Exchange>();
  private readonly pending = new Fifo<Exchange>();
  private readonly provisional = new Set<Exchange>();
  /** By remote topic: the latest message in flight that has RETAIN. */
  private readonly retaining = new Map<string, Exchange>();
  /** The exchange that nothing may follow, so that it can be blamed for the end of the connection. */
  private alone: Exchange | null = null;
  /** If it was the only message and has failed before: from when it gives way to a new one, whatever its deadline. */
  private yieldMs = Number.POSITIVE_INFINITY;
  private unreleased = 0;
  /** The position of the latest PUBLISH that the remote has answered. */
  private answeredAt = 0;
  /** By packet id: entries back in the queue that the remote's session may hold. */
  private readonly interrupted = new Map<number, Entry>();
  /** Whether the remote still has the session in which an earlier instance left entries. */
  private inherited = true;
  private readonly features = new ProvenFeatures();
  /** How often a message was the oldest in flight when time ran out. */
  private readonly timeouts = new WeakMap<Entry, number>();
  /** Unlikely to be an id that an earlier instance has left open. */
  private lastId = this.clock.now() % PUBLISH_IDS;
  /** Pending exchanges of QoS 2 whose commit waits for a disk that fails. Other messages pass them. */
  private readonly stalled: Exchange[] = [];
  private readonly committing: Exchange[] = [];
  private gathering: Timer | null = null;
  private pacing: Timer | null = null;
  private trusting: Timer | null = null;

  override get length(): number {
    return this.queue.depth - this.provisional.size;
  }

  override configure(options: MqttBridgeOptions): void {
    super.configure(options);
    this.limitLine();
  }

  /** Only where something may overtake or replace a message, which it can only while that has not left. */
  private limitLine(): void {
    const { connection, options, clock } = this;
    const isPrompt = this.mostQueueingMs !== null;
    if (connection === null || !(isPrompt || reorders(options))) this.limit = null;
    else this.limit ??= new LineLimit(connection, clock, isPrompt ? LEAST_UNREAD.narrow : LEAST_UNREAD.wide);
  }

  // ---- the connection

  attach(connection: RemoteConnection, resumed: boolean, discards: boolean): void {
    this.connection = connection;
    this.held = false;
    this.queue.online = true;
    this.limitLine();
    this.window.open(connection.receiveMaximum, connection.roundTripMs, discards);
    if (!resumed) {
      // After a crash, "received" would cause a PUBREL for a message that the remote does not have.
      for (const entry of this.interrupted.values()) this.queue.mark(entry, 'queued', 0);
      this.interrupted.clear();
      this.inherited = false;
    }
    this.pump();
  }

  detach({ kind, reason, reasonCode }: ConnectionEnd, blameless: boolean): boolean {
    const { alone, window, dispatcher } = this;
    const doubtful = window.doubtful(this.unreleased);
    if (kind === 'closed' && alone === null) window.closed(this.inflight, doubtful);
    if (kind !== 'closed' || !doubtful) this.trust(0);
    const unanswered = [...this.exchanges.values()].filter(({ state }) => state === 'sent' || state === 'received');
    const failure = FAILURES.get(reasonCode) ?? (kind === 'abandoned' ? 'silent' : 'closed');
    const blamed = blameless || alone === null || alone !== unanswered[0] ? null : alone;
    const advice = blamed !== null && kind === 'closed' && failure !== 'busy' ? this.adviceOn(blamed) : null;
    const involved = new Set(blameless ? [] : unanswered.map(({ delivery }) => delivery));
    dispatcher.lost(this.disconnect().filter((delivery) => !involved.has(delivery)));
    if (failure === 'silent' && unanswered.length > 0) this.countTimeout(unanswered[0]);
    if (blamed === null) {
      // An end that is not blamed on messages counts against the line, unless one of them has failed before.
      const suspected = unanswered.some(({ delivery }) => delivery.history.failure !== null);
      if (!blameless || !suspected) dispatcher.interrupted([...involved], failure === 'closed');
      return false;
    }
    // A message at QoS 1 starts again, and is subject to limits and expiry meanwhile.
    if (blamed.qos < 2) this.forget(blamed.delivery.entry);
    const hint = advice !== null ? `; ${advice}` : failure === 'closed' ? this.versionAdvice : '';
    const text = `whenever it is sent${renamed(blamed)}, ${reason}${hint}`;
    dispatcher.failed(blamed.delivery, failure === 'rejected' ? 'closed' : failure, text, {
      explained: advice !== null,
    });
    dispatcher.pump();
    return true;
  }

  stopSending(): void {
    this.held = true;
  }

  /** What waits in memory would be lost, which outweighs latency and the caution of the window. */
  hurry(leftMs: number): void {
    this.limit = null;
    if (this.queue.backlogLength > 0) this.writerBytes = WRITE_BUFFER;
    if (!this.queue.durable) this.window.hurry(this.length, leftMs);
  }

  close(): void {
    this.held = true;
    this.gathering?.cancel();
    this.trust(0);
    this.dispatcher.lost(this.disconnect());
    this.dispatcher.stop();
  }

  /** Ends all exchanges and returns their deliveries. */
  private disconnect(): Delivery[] {
    this.connection = null;
    this.limit = null;
    this.queue.online = false;
    this.pacing?.cancel();
    this.pacing = null;
    this.pending.clear();
    this.stalled.length = 0;
    this.answeredAt = 0;
    const all = [...this.exchanges.values()];
    for (const exchange of all) this.interrupt(exchange);
    return all.map(({ delivery }) => delivery);
  }

  private interrupt(exchange: Exchange): void {
    const { delivery, dup, packetId } = exchange;
    this.end(exchange);
    if (dup && !this.options.cleanStart) this.interrupted.set(packetId, delivery.entry);
    else this.forget(delivery.entry);
  }

  // ---- past the queue

  /** Whether the line, or a limit on the rate, takes no more at present. */
  get backedUp(): boolean {
    const { connection, window } = this;
    if ((connection?.unsentBytes ?? 0) >= WINDOW_BYTES || this.limit?.hasRoom === false) return true;
    return window.paced && (this.pacing !== null || window.delayMs() > 0);
  }

  /** Whether a QoS 0 message may go out now, without queueing. */
  get passable(): boolean {
    return this.isClear && (this.limit === null || !this.backedUp);
  }

  private get isClear(): boolean {
    const { connection, window } = this;
    if (connection === null || !connection.room || this.queue.length + this.pending.length > 0) return false;
    return this.open && (!window.paced || window.delayMs() === 0);
  }

  /** Sends a QoS 0 message, if `passable`. Returns false if it is too large. */
  pass(message: RemoteMessage): boolean {
    const size = this.connection?.publish(message, 0, false) ?? 0;
    if (size === 0) return false;
    if (this.window.paced) this.window.spend(size);
    if (message.retain) this.retained.passedUnqueued(message.topic, this.retaining.get(message.topic)?.delivery.entry);
    this.events.sent(message);
    return true;
  }

  /** Whether a QoS 1 message may go out now, without waiting in the queue. */
  get ready(): boolean {
    const { queue } = this;
    if (!this.isClear || !this.dispatcher.flowing || !queue.accepting || queue.fullBy !== null) return false;
    return this.hasRoom && this.admits(1) && (this.connection?.maximumQos !== 0 || this.passable);
  }

  /** Enters a QoS 1 message in the queue as sent, and sends it. Only if `ready`. */
  sendNow(message: Message, envelope: Envelope): void {
    const packetId = this.freeId();
    const exchange = this.begin(this.dispatcher.pass(message, envelope, packetId), packetId);
    const obstacle = this.events.shape(exchange.delivery.entry, exchange);
    if (obstacle === null) this.transmit(exchange);
    else this.giveUp(exchange, obstacle);
  }

  // ---- from the dispatcher

  pump(): void {
    this.limit?.update();
    this.flush();
    this.dispatcher.pump();
  }

  accepts(entry: Entry, together: number): boolean {
    const { connection, pending, window, inflight } = this;
    if (connection === null || !this.open || !this.hasRoom || this.events.withholds?.(entry) === true) return false;
    if (together === 1) return this.exchanges.size === 0 && connection.fence();
    if ((connection.lower(entry.qos) === 0 || entry.flow !== null) && this.limit?.hasRoom === false) {
      this.limit.wait();
      return false;
    }
    const first = pending.peek();
    if (first !== undefined)
      return first.commits > 0 && inflight + pending.length < Math.min(window.size, MOST_PENDING);
    return !this.isPaced() && (entry.qos === 0 || !window.isFull(inflight + this.requests.publishing));
  }

  send(delivery: Delivery, together: number): boolean {
    const { entry } = delivery;
    const resumed = this.isInSession(entry);
    const exchange = this.begin(delivery, resumed ? entry.packetId : this.freeId());
    const expired = entry.message.expiresAt > 0 && entry.message.expiresAt <= this.clock.steady();
    // Dropping an expired message whose exchange may be open would release it, or leak its place at the remote.
    const open = resumed && entry.qos === 2;
    const obstacle = this.events.shape(entry, exchange) ?? (expired && !open ? EXPIRED : null);
    exchange.dup = resumed;
    exchange.mayOvertake = resumed || delivery.history.failure !== null;
    if (together === 1) {
      const stale = delivery.history.failures > 0 && delivery.history.strikes === 0 && this.queue.length === 0;
      this.alone = exchange;
      this.connection?.scaleTimeout(this.timeouts.get(entry) ?? 0);
      this.yieldMs = stale ? this.clock.mono() + this.options.ackTimeoutMs : Number.POSITIVE_INFINITY;
      // It must be answered.
      exchange.qos ||= 1;
    }
    if (resumed && entry.state === 'received') {
      exchange.state = 'received';
      this.inflight++;
      // An earlier instance may not have seen the commit of this state.
      this.commit(exchange);
      this.release(exchange);
      return true;
    }
    this.setUnreleased(exchange, open);
    if (obstacle !== null) this.giveUp(exchange, obstacle);
    else if (open && (this.connection?.lower(exchange.qos) ?? 2) < 2) {
      this.abandon(exchange);
      return this.send(delivery, together);
    } else {
      this.record(exchange, 'sent');
      this.pending.push(exchange);
      this.flush();
    }
    return true;
  }

  cancel(): void {
    this.trust(0);
    for (const exchange of [...this.exchanges.values()]) this.abandon(exchange);
    this.pending.clear();
    this.stalled.length = 0;
  }

  isUnproven(entry: Entry): boolean {
    const shaped = new Exchange(new Delivery(entry, null), 0);
    return this.events.shape(entry, shaped) === null && this.adviceOn(shaped) !== null;
  }

  override givenUp(delivery: Delivery): void {
    const { entry } = delivery;
    super.givenUp(delivery);
    if (entry.qos === 2 && this.isInSession(entry)) {
      // Otherwise QoS 2 itself, or the PUBREL, may be what the remote objects to.
      if (this.features.qos2 && entry.state === 'sent') this.orphans.addHeld(entry.packetId);
      else this.orphans.addDoubtful(entry.packetId);
    }
    this.forget(entry);
  }

  override moving(entry: Entry): void {
    if (this.isInSession(entry)) super.moving(entry);
    this.forget(entry);
  }

  // ---- sending

  private get open(): boolean {
    return !this.held && this.alone === null && !this.requests.isolating;
  }

  private get hasRoom(): boolean {
    const { connection, queue } = this;
    if (connection === null || connection.unsentBytes >= this.writerBytes) return false;
    const hasFreeId = this.exchanges.size + this.interrupted.size + this.orphans.size < PUBLISH_IDS;
    return hasFreeId && queue.depthBytes - queue.bytes < INFLIGHT_BYTES;
  }

  /** A feature that the remote has said it lacks is not used, so it explains nothing. */
  private adviceOn(message: RemoteMessage): string | null {
    const { connection, options } = this;
    const [maxQos, retainAvailable] = [
      connection?.maximumQos ?? options.maxQos,
      (connection ?? options).retainAvailable,
    ];
    return this.features.adviceOn(message, { maxQos, retainAvailable, channel: this.options.channel });
  }

  private admits(qos: Qos): boolean {
    const { window, inflight } = this;
    return !window.isFull(inflight + this.requests.publishing) && window.admits(qos, inflight, this.unreleased);
  }

  /** Whether the rate limits delay the next message; pump() is then called later. */
  private isPaced(): boolean {
    const delayMs = this.window.paced ? this.window.delayMs() : 0;
    if (delayMs <= 0) return false;
    this.pacing ??= this.clock.after(Math.ceil(delayMs), () => {
      this.pacing = null;
      this.resume();
    });
    return true;
  }

  /** Sends the pending messages, in order. */
  private flush(): void {
    const { pending, stalled } = this;
    if (stalled[0]?.commits === 0) for (const exchange of stalled.splice(0).reverse()) pending.unshift(exchange);
    for (let first = pending.peek(); first !== undefined; first = pending.peek()) {
      if (first.commits > 0 && this.queue.diskFails) {
        stalled.push(first);
        pending.shift();
        continue;
      }
      if (first.state === 'pending') {
        const qos = this.connection?.lower(first.qos) ?? 0;
        if (this.held || this.requests.isolating || first.commits > 0 || this.isPaced()) return;
        if (qos > 0 && !this.admits(qos)) return;
      }
      pending.shift();
      if (first.state === 'pending') this.transmit(first);
    }
  }

  private transmit(exchange: Exchange): void {
    const { connection, window } = this;
    if (connection === null) return;
    if (exchange.retain && this.retained.isSuperseded(exchange.topic, exchange.delivery.entry)) exchange.retain = false;
    const size = connection.publish(exchange, exchange.packetId, exchange.dup);
    if (size === 0) {
      this.giveUp(exchange, TOO_LARGE);
      return;
    }
    if (window.paced) window.spend(size);
    if (exchange.retain) this.retained.sending(exchange.topic, exchange.delivery.entry);
    this.events.sent(exchange);
    const qos = connection.lower(exchange.qos);
    if (qos === 0) {
      this.supersede(exchange);
      this.deliver(exchange, false);
      return;
    }
    exchange.state = 'sent';
    exchange.dup = true;
    if (exchange.retain) this.retaining.set(exchange.topic, exchange);
    exchange.position ||= connection.written;
    this.setUnreleased(exchange, qos === 2);
    window.sent(qos, ++this.inflight);
  }

  /** Sends PUBREL, unless "received" is not stored yet. */
  private release(exchange: Exchange): void {
    const { connection } = this;
    if (connection === null || exchange.commits > 0) return;
    connection.acknowledge(PUBREL, exchange.packetId);
    this.setUnreleased(exchange, false);
    exchange.position = connection.written;
    exchange.sinceMs = -1;
  }

  // ---- answers

  acknowledged(type: number, packetId: number, reasonCode: number): void {
    // A SUBACK or UNSUBACK that carries a message's id says nothing about the message.
    if (type !== PUBACK && type !== PUBREC && type !== PUBCOMP) return;
    const exchange = this.exchanges.get(packetId);
    if (exchange === undefined || !exchange.dup || exchange.state === 'provisional') {
      // Complete an exchange that only the remote knows about.
      if (type === PUBREC && reasonCode < 0x80 && !this.interrupted.has(packetId))
        this.connection?.acknowledge(PUBREL, packetId);
      return;
    }
    if (exchange.state === 'received') {
      if (type === PUBREC) this.release(exchange);
      else this.complete(exchange, false);
      return;
    }
    // PUBCOMP without a preceding PUBREC does not prove that the remote has the message.
    if (type === PUBCOMP) return;
    this.connection?.confirm(exchange.position);
    this.answeredAt = Math.max(this.answeredAt, exchange.position);
    if (reasonCode >= 0x80) {
      this.refused(exchange, reasonCode);
      return;
    }
    this.supersede(exchange);
    this.features.accepted(exchange);
    if (type === PUBACK) {
      const holdsQos2 = this.features.qos2 || this.unreleased > 0;
      this.complete(exchange, exchange.qos === 1 && holdsQos2 && this.window.doubtful(this.unreleased));
      return;
    }
    this.window.received();
    this.orphans.received();
    if (exchange.state === 'pending') this.inflight++;
    exchange.state = 'received';
    this.record(exchange, 'received');
    this.release(exchange);
  }

  /** Older messages that are still unanswered or refused must not replace this one as the retained message. */
  private supersede(exchange: Exchange): void {
    if (!exchange.retain) return;
    const [oldest] = this.exchanges.values();
    this.retained.passed(exchange.topic, exchange.delivery.entry, exchange.mayOvertake || oldest !== exchange);
  }

  private complete(exchange: Exchange, provisionally: boolean): void {
    this.window.done();
    this.acknowledgedCount++;
    if (!provisionally || exchange === this.alone) {
      this.deliver(exchange, true);
      return;
    }
    if (exchange.state === 'sent') this.inflight--;
    exchange.state = 'provisional';
    exchange.sinceMs = this.clock.mono();
    this.provisional.add(exchange);
    // They take up room in the queue and in memory, which must not hold up new messages.
    const { limits, depthBytes, bytes } = this.queue;
    const most = Math.min(MOST_PROVISIONAL, limits.maxCount > 0 ? limits.maxCount >> 1 : MOST_PROVISIONAL);
    this.trust(2 * (depthBytes - bytes) > Math.min(INFLIGHT_BYTES, limits.maxBytes || INFLIGHT_BYTES) ? 0 : most);
  }

  /** Makes provisional acknowledgements final: those whose time is over, and all but the newest `most`. */
  private trust(most: number): void {
    const { provisional, clock } = this;
    for (const first of provisional) {
      const leftMs = first.sinceMs + PROVISIONAL_MS - clock.mono();
      if (provisional.size <= most && leftMs > 0) {
        this.trusting ??= clock.after(leftMs, () => {
          this.trusting = null;
          this.trust(MOST_PROVISIONAL);
          this.pump();
        });
        return;
      }
      this.deliver(first, true);
    }
    this.trusting?.cancel();
    this.trusting = null;
  }

  /** A refusal ends the exchange [MQTT-4.4.0-2]: what follows is a new PUBLISH. */
  private refused(exchange: Exchange, reasonCode: number): void {
    const reason = `the remote broker refuses it${renamed(exchange)}: ${reasonText(reasonCode)}`;
    this.window.failed();
    this.end(exchange);
    this.forget(exchange.delivery.entry);
    this.dispatcher.failed(exchange.delivery, FAILURES.get(reasonCode) ?? 'failed', reason);
  }

  // ---- deadlines

  tick(nowMs: number): string | null {
    const { connection, options } = this;
    if (connection === null) return null;
    this.window.tick(nowMs, this.length);
    const resendMs = Math.max(LEAST_RESEND_MS, options.resendIntervalMs);
    let overdue: Exchange | null = null;
    let expired: Exchange | null = null;
    let lost = 0;
    for (const exchange of this.exchanges.values()) {
      const awaited = exchange.state === 'sent' || (exchange.state === 'received' && exchange.commits === 0);
      // The time runs from when the remote is known to have read the packet.
      if (!awaited || exchange.position > connection.confirmed) continue;
      if (exchange.sinceMs < 0) exchange.sinceMs = nowMs;
      const lateMs = nowMs - exchange.sinceMs;
      const timeouts = this.timeouts.get(exchange.delivery.entry) ?? 0;
      if (lateMs >= resendMs) overdue ??= exchange;
      if (lateMs >= options.ackTimeoutMs * 2 ** Math.min(timeouts, MOST_DOUBLINGS)) {
        expired ??= exchange;
        lost++;
      } else if (mayResend(connection, exchange) && lateMs >= resendMs * (2 ** (exchange.resends + 1) - 1)) {
        exchange.resends++;
        exchange.state = 'pending';
        this.inflight--;
        this.pending.push(exchange);
        lost++;
      }
    }
    if (lost > 1) this.window.lost(this.exchanges.size);
    if (expired !== null) this.timedOut(connection, expired);
    else if (this.alone !== null && nowMs >= this.yieldMs && this.queue.length > 0)
      connection.abandon(unacknowledged(this.alone));
    this.pump();
    return overdue === null ? null : unacknowledged(overdue);
  }

  /** If the remote has answered later messages, it ignores this one, which need not be sent alone to show that. */
  private timedOut(connection: RemoteConnection, exchange: Exchange): void {
    const reason = unacknowledged(exchange);
    if (this.answeredAt > exchange.position) {
      this.countTimeout(exchange);
      this.interrupt(exchange);
      this.dispatcher.failed(exchange.delivery, 'silent', reason, { up: true });
    }
    connection.abandon(reason);
  }

  private countTimeout({ delivery: { entry } }: Exchange): void {
    this.timeouts.set(entry, (this.timeouts.get(entry) ?? 0) + 1);
  }

  // ---- bookkeeping

  private freeId(): number {
    do this.lastId = (this.lastId % PUBLISH_IDS) + 1;
    while (this.exchanges.has(this.lastId) || this.interrupted.has(this.lastId) || this.orphans.has(this.lastId));
    return this.lastId;
  }

  /** Whether the remote's session may hold the entry under its packet id. */
  private isInSession(entry: Entry): boolean {
    const { state, packetId } = entry;
    if (state === 'queued' || packetId === 0 || this.exchanges.has(packetId)) return false;
    const known = this.interrupted.get(packetId);
    return known === undefined ? this.inherited : known === entry;
  }

  private begin(delivery: Delivery, packetId: number): Exchange {
    const exchange = new Exchange(delivery, packetId);
    this.interrupted.delete(packetId);
    this.exchanges.set(packetId, exchange);
    return exchange;
  }

  /** Stores how far a message has got, if the session can outlive this connection. */
  private record(exchange: Exchange, state: 'sent' | 'received'): void {
    const { entry } = exchange.delivery;
    if (entry.qos === 0 || (this.options.cleanStart && entry.state === 'queued')) return;
    this.queue.mark(entry, state, exchange.packetId);
    if (exchange.qos === 2) this.commit(exchange);
  }

  /** Delays the next packet of the exchange until all changes so far are durable. Those of one turn share a commit. */
  private commit(exchange: Exchange): void {
    if (!this.queue.durable) return;
    exchange.commits++;
    const { gatherMs } = this.window;
    const isFirst = this.committing.push(exchange) === 1;
    if (gatherMs > 0 && this.queue.length > 0 && this.awaitsPubrec)
      this.gathering ??= this.clock.after(gatherMs, () => this.startCommit());
    else if (isFirst || this.gathering !== null) queueMicrotask(() => this.startCommit());
  }

  private get awaitsPubrec(): boolean {
    for (const { state, unreleased } of this.exchanges.values()) if (state === 'sent' && unreleased) return true;
    return false;
  }

  private startCommit(): void {
    const exchanges = this.committing.splice(0);
    this.gathering?.cancel();
    this.gathering = null;
    if (exchanges.length === 0) return;
    this.queue.whenStored(() => this.committed(exchanges));
    this.queue.whenStored(() => this.queue.diskFails && this.committed([]), true);
  }

  private committed(exchanges: readonly Exchange[]): void {
    this.resume(() => {
      for (const exchange of exchanges) {
        exchange.commits--;
        if (exchange.state === 'received') this.release(exchange);
      }
    });
  }

  private setUnreleased(exchange: Exchange, unreleased: boolean): void {
    if (exchange.unreleased !== unreleased) this.unreleased += unreleased ? 1 : -1;
    exchange.unreleased = unreleased;
  }

  /** The entry will be sent as a new message, if at all. */
  private forget(entry: Entry): void {
    if (this.interrupted.get(entry.packetId) === entry) this.interrupted.delete(entry.packetId);
    this.queue.mark(entry, 'queued', 0);
  }

  private end(exchange: Exchange): void {
    const { state } = exchange;
    if (state === 'sent' || state === 'received') this.inflight--;
    if (state === 'provisional') this.provisional.delete(exchange);
    if (exchange === this.alone) this.alone = null;
    if (this.retaining.size > 0 && this.retaining.get(exchange.topic) === exchange)
      this.retaining.delete(exchange.topic);
    exchange.state = 'done';
    this.setUnreleased(exchange, false);
    this.exchanges.delete(exchange.packetId);
  }

  /** Ends an exchange that the remote has not completed. */
  private abandon(exchange: Exchange): void {
    if (exchange.unreleased || exchange.state === 'received') this.orphans.addHeld(exchange.packetId);
    this.end(exchange);
    this.forget(exchange.delivery.entry);
  }

  private deliver(exchange: Exchange, confirmed: boolean): void {
    this.end(exchange);
    this.events.forwarded(exchange.delivery.entry, exchange.payloadEnd - exchange.payloadStart);
    this.dispatcher.delivered(exchange.delivery, confirmed);
  }

  private giveUp(exchange: Exchange, obstacle: Obstacle): void {
    this.abandon(exchange);
    this.drop(exchange.delivery.entry, obstacle);
  }
}

function reorders({ forwards }: MqttBridgeOptions): boolean {
  return forwards.some(({ priority = 0, conflate }) => priority > 0 || conflate === true);
}

/** 5.0 allows a retransmission only on a new connection [MQTT-4.4.0-1]; some brokers close on one at QoS 2. */
function mayResend(connection: RemoteConnection, { state, unreleased }: Exchange): boolean {
  return connection.version < 5 && state === 'sent' && !unreleased;
}

function quoted(topic: string): string {
  return JSON.stringify(cutText(topic, TOPIC_CHARACTERS));
}

/** Names the remote topic, if it is not the local one. */
function renamed({ topic, delivery }: Exchange): string {
  return topic === delivery.entry.message.topic ? '' : ` as ${quoted(topic)}`;
}

function unacknowledged({ topic, payloadStart, payloadEnd, qos, unreleased }: Exchange): string {
  const hint = unreleased ? '; if it does not support QoS 2, set max_qos = 1' : '';
  const facts = `${payloadEnd - payloadStart} bytes, QoS ${qos}`;
  return `the remote broker does not acknowledge a message to ${quoted(topic)} (${facts})${hint}`;
}
