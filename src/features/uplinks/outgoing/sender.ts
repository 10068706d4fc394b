// Publishes what the dispatcher hands it to the remote broker, follows each message to PUBACK or PUBCOMP, and reports
// the outcome. window.ts decides how much may be in flight. Sources: MQTT 5.0 sections 4.3, 4.4, 4.9; 3.1.1 4.3, 4.4.
//
// An *exchange* is one message on one connection. It goes through these states:
//
//   pending -> sent (-> provisional) -> done      QoS 1
//   pending -> sent -> received -> done           QoS 2
//
// A pending message waits for a commit or for room in the window. A provisional one has been acknowledged by a remote
// that may have discarded it (see window.ts). It stays in the queue for a second, in case the remote then disconnects.
//
// When the connection ends, so do its exchanges. Their entries go back to the queue with their packet ids and states.
// The next connection continues from those, so a reconnect and a restart of the gateway take the same path.
//
// In a session that the remote keeps, QoS 2 waits for two commits, so that a crash cannot make a duplicate:
//   - PUBLISH waits until its packet id is stored. Under another id, the remote would take a repeat for a new message.
//   - PUBREL waits until "received" is stored. After PUBREL the remote forgets the id, so PUBLISH must not come again.
// QoS 1 may arrive twice anyway, so it is sent at once.

import type { Timer } from '../../../core/base/clock.ts';
import { Fifo } from '../../../core/base/collections/fifo.ts';
import { WINDOW_BYTES } from '../../../core/base/flow/fair-backlog.ts';
import { cutText } from '../../../core/base/text/cut.ts';
import { encodedPropertiesBytes } from '../../../core/mqtt/codec/property.ts';
import type { Message } from '../../../core/mqtt/message.ts';
import type { Qos } from '../../../core/mqtt/packet.ts';
import { PUBACK, PUBCOMP, PUBLISH, PUBREC, PUBREL } from '../../../core/mqtt/packet-type.ts';
import type { Properties } from '../../../core/mqtt/property.ts';
import { reasonText, SESSION_TAKEN_OVER } from '../../../core/mqtt/reason.ts';
import { Delivery } from '../../../core/queue/delivery.ts';
import type { Entry, Envelope } from '../../../core/queue/queue.ts';
import {
  type ConnectionEnd,
  PUBLISH_IDS,
  type RemoteConnection,
  type RemoteMessage,
  WRITE_BUFFER,
} from '../line/connection.ts';
import type { MqttBridgeOptions } from '../options.ts';
import { BridgeSender, FAILURES, type Obstacle, TOO_LARGE } from './bridge-sender.ts';
import { ProvenFeatures } from './features.ts';
import { LEAST_UNREAD, LineLimit } from './line-limit.ts';
import { QOS2_IDS } from './stale-ids.ts';

/** No further message is sent while those in flight are this large together, since they all stay in memory. */
const INFLIGHT_BYTES = 8 * 1024 * 1024;
/** While one message waits for its commit, up to this many are taken from the queue, so that they share a commit. */
const MOST_PENDING = 256;
/** An acknowledgement stays provisional for this long, and at most MOST_PROVISIONAL do so at a time. */
const PROVISIONAL_MS = 1000;
const MOST_PROVISIONAL = 256;
const LEAST_RESEND_MS = 1000;
/** Each time that a message misses its deadline, the deadline doubles, but only this many times. */
const MOST_DOUBLINGS = 3;
const TOPIC_CHARACTERS = 200;
/** The most that a PUBLISH has beside its topic, payload and stored properties. */
const HEADER_BYTES = 18;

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
  /**
   * Whether an older message may still wait in the queue. After a restart, for example, the messages that were in
   * flight go ahead of older ones that had been refused.
   */
  mayOvertake = false;
  /** At QoS 2: the remote may be holding the message, and we have not sent PUBREL yet. */
  unreleased = false;
  /** How many commits its next packet still waits for. */
  commits = 0;
  /** The position in the connection's output at which its packet ended; 0 = it has not been sent. */
  position = 0;
  /**
   * When we learned that the remote has read it, which starts its deadline; -1 = not yet. Once it is provisional, this
   * is when it was acknowledged.
   */
  sinceMs = -1;
  resends = 0;
  packetBytes = 0;

  constructor(delivery: Delivery, packetId: number) {
    this.delivery = delivery;
    this.packetId = packetId;
  }
}

export class RemoteSender extends BridgeSender {
  inflight = 0;
  /** As in DispatchTarget: the remote's rights go by topic. */
  readonly refusesByTopic = true;
  /** As in SenderCounts. */
  answerCount = 0;
  /** As in the terms of the latest connection. */
  private keepsSession = false;
  /** No further message is written while the connection has this much unsent output. */
  private writerBytes = WINDOW_BYTES;
  private held = false;
  /** The open exchanges by packet id, oldest first. */
  private readonly exchanges = new Map<number, Exchange>();
  private readonly pending = new Fifo<Exchange>();
  private readonly provisional = new Set<Exchange>();
  /** For each remote topic, the latest message in flight that has RETAIN. */
  private readonly retaining = new Map<string, Exchange>();
  /** The exchange that has the connection to itself. If the connection ends now, this message is the only suspect. */
  private alone: Exchange | null = null;
  /**
   * When the lone exchange must give way to a new message. It is set if that exchange has failed before and nothing
   * else was queued. Its deadline may have doubled to minutes by then, and a new message should not wait that long.
   */
  private yieldMs = Number.POSITIVE_INFINITY;
  /** How many exchanges are unreleased. */
  private unreleased = 0;
  /** The position of the latest PUBLISH that the remote has answered. */
  private answeredAt = 0;
  /** The entries that went back to the queue while the remote's session may hold them, by their packet ids. */
  private readonly interrupted = new Map<number, Entry>();
  /**
   * The queue may have entries that were sent before a restart or reload. Their packet ids are valid as long as the
   * remote has kept its session, which is what this says.
   */
  private inherited = true;
  /** The remote speaks MQTT 5, where it would announce a lower limit, or it may be mosquitto. */
  private expectsQos2 = false;
  private readonly features = new ProvenFeatures();
  /** How often a message was the oldest in flight when time ran out. */
  private readonly timeouts = new WeakMap<Entry, number>();
  /**
   * The first id comes from the clock, so that it is unlikely to be one that an earlier run left open at the remote.
   */
  private lastId = this.clock.now() % PUBLISH_IDS;
  /** QoS 2 exchanges whose commit cannot finish because the disk fails. They step aside, so that others can pass. */
  private readonly stalled: Exchange[] = [];
  private readonly committing: Exchange[] = [];
  private gathering: Timer | null = null;
  private pacing: Timer | null = null;
  private trusting: Timer | null = null;
  private readonly isUsed = (packetId: number): boolean =>
    this.exchanges.has(packetId) || this.interrupted.has(packetId) || this.orphans.has(packetId);

  override get length(): number {
    return this.queue.depth - this.provisional.size;
  }

  override configure(options: MqttBridgeOptions): void {
    super.configure(options);
    this.limitLine();
  }

  /**
   * Limits the unread output (line-limit.ts) if anything gains from that. An urgent message can overtake others, and a
   * conflated one can be replaced, only while they are still in our queue. Otherwise the limit would only cost pings.
   */
  private limitLine(): void {
    const { connection, options, clock } = this;
    const isPrompt = this.mostQueueingMs !== null;
    if (connection === null || !(isPrompt || reorders(options))) this.limit = null;
    else this.limit ??= new LineLimit(connection, clock, isPrompt ? LEAST_UNREAD.narrow : LEAST_UNREAD.wide);
  }

  // ---- the connection

  attach(connection: RemoteConnection): void {
    const { isResumed: resumed, reportsRefusals, mayDiscard, keepsSession } = connection.terms;
    this.keepsSession = keepsSession;
    this.connection = connection;
    this.held = false;
    this.queue.online = true;
    this.limitLine();
    this.staleIds.attach(resumed);
    this.expectsQos2 = reportsRefusals || mayDiscard;
    this.window.open(connection.receiveMaximum, connection.roundTripMs, mayDiscard);
    if (!resumed) this.startOver();
    this.pump();
  }

  /**
   * The remote may have lost what was in flight, so these messages start again, and the store must know that too. If it
   * still said "received" after a crash, we would send only PUBREL for a message that the remote does not have.
   */
  private startOver(): void {
    for (const entry of this.interrupted.values()) this.queue.mark(entry, 'queued', 0);
    this.interrupted.clear();
    this.inherited = false;
  }

  detach({ kind, reason, reasonCode }: ConnectionEnd, blameless: boolean): boolean {
    const { alone, window, dispatcher } = this;
    const doubtful = window.doubtful(this.unreleased);
    if (kind === 'closed' && alone === null) window.closed(this.inflight, doubtful);
    // Provisional acknowledgements become final, unless the remote has closed the connection amid QoS 2. In that case
    // it may have discarded those messages, and they are sent again.
    if (kind !== 'closed' || !doubtful) this.trust(0);
    const unanswered = [...this.exchanges.values()].filter(({ state }) => state === 'sent' || state === 'received');
    this.marks.closed();
    for (const exchange of unanswered) this.marks.failed(exchange, exchange.delivery.entry);
    const failure = FAILURES.get(reasonCode) ?? (kind === 'abandoned' ? 'silent' : 'closed');
    // A message is blamed for the end of the connection only if it was sent alone and is still unanswered.
    const blamed = blameless || alone === null || alone !== unanswered[0] ? null : alone;
    const advice = blamed !== null && kind === 'closed' && failure !== 'busy' ? this.adviceOn(blamed) : null;
    const involved = new Set(blameless ? [] : unanswered.map(({ delivery }) => delivery));
    dispatcher.lost(this.disconnect().filter((delivery) => !involved.has(delivery)));
    if (reasonCode === SESSION_TAKEN_OVER) {
      // The other client may use the same packet ids, or end the session. A repeat is better than a loss.
      this.startOver();
      this.staleIds.takenOver();
    }
    if (failure === 'silent' && unanswered.length > 0) this.countTimeout(unanswered[0]);
    if (blamed === null) {
      // Report even a blameless end, from which the dispatcher learns that the line is unstable. The exception
      // is when a message that has failed before was in flight, since that may have been the cause after all.
      const suspected = unanswered.some(({ delivery }) => delivery.history.failure !== null);
      if (!blameless || !suspected) dispatcher.interrupted([...involved], failure === 'closed');
      return false;
    }
    // At QoS 1, the next attempt counts as a new message. Until then, the queue's limits and expiry apply to it again,
    // as they do not to a message that is marked as sent.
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

  /**
   * The gateway is stopping, and whatever waits only in memory is about to be lost. That matters more than latency or
   * the caution of the window, so those limits are lifted.
   */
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

  /** Ends all exchanges, and returns their deliveries. */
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

  /** Ends an exchange without an answer. If the remote's session may hold the message, it keeps its packet id. */
  private interrupt(exchange: Exchange): void {
    const { delivery, dup, packetId } = exchange;
    this.end(exchange);
    if (dup && this.keepsSession) this.interrupted.set(packetId, delivery.entry);
    else this.forget(delivery.entry);
  }

  // ---- past the queue

  /** Whether the line, or a limit on the rate, lets nothing more through at present. */
  get backedUp(): boolean {
    const { connection, window } = this;
    if ((connection?.unsentBytes ?? 0) >= WINDOW_BYTES || this.limit?.hasRoom === false) return true;
    return window.paced && (this.pacing !== null || window.delayMs() > 0);
  }

  /** Whether a QoS 0 message may be sent now, without going through the queue. */
  get passable(): boolean {
    return this.isClear && (this.limit === null || !this.backedUp);
  }

  private get isClear(): boolean {
    const { connection, window } = this;
    if (connection === null || !connection.room || this.queue.length + this.pending.length > 0) return false;
    return this.open && (!window.paced || window.delayMs() === 0);
  }

  /** Sends a QoS 0 message. Call it only while `passable`. Returns false if the message is too large for the remote. */
  pass(message: RemoteMessage): boolean {
    const { connection } = this;
    this.marks.shape(message, false, false);
    const size = connection?.publish(message, 0, false) ?? 0;
    if (connection === null || size === 0) return false;
    this.marks.sentUnanswered(connection);
    if (this.window.paced) this.window.spend(size);
    if (message.retain) this.retained.passedUnqueued(message.topic, this.retaining.get(message.topic)?.delivery.entry);
    this.events.sent(message);
    return true;
  }

  /** Whether a QoS 1 message may go out now, without waiting in the queue. */
  get ready(): boolean {
    const { queue } = this;
    if (!this.isClear || !this.dispatcher.flowing || !queue.accepting || queue.fullBy !== null) return false;
    // The size of the message is not known here.
    if (this.inflight > 0 && Number.isFinite(this.maxInflightBytes)) return false;
    if (this.needsRelease(1)) return false;
    return this.hasRoom && this.admits(1) && (this.connection?.maximumQos !== 0 || this.passable);
  }

  /** Sends a QoS 1 message at once, and records it in the queue as sent. Call it only while `ready`. */
  sendNow(message: Message, envelope: Envelope): void {
    const packetId = this.freeId(1);
    const exchange = this.begin(this.dispatcher.pass(message, envelope, packetId), packetId);
    const obstacle = this.events.shape(exchange.delivery.entry, exchange);
    if (obstacle !== null) this.giveUp(exchange, obstacle);
    else this.transmit(exchange);
  }

  // ---- from the dispatcher

  pump(): void {
    this.limit?.update();
    this.marks.confirmed(this.connection?.confirmed ?? 0);
    this.flush();
    this.dispatcher.pump();
  }

  accepts(entry: Entry, together: number): boolean {
    const { connection, pending, window, inflight } = this;
    if (connection === null || !this.open || !this.hasRoom || this.events.withholds?.(entry) === true) return false;
    // A message that must go alone waits until nothing is in flight, and the remote has shown that it has read all
    // earlier output. Otherwise it could be blamed for a close that something else has caused.
    if (together === 1) return this.exchanges.size === 0 && connection.fence();
    if ((connection.lower(entry.qos) === 0 || entry.flow !== null) && this.limit?.hasRoom === false) {
      this.limit.wait();
      return false;
    }
    if (entry.state === 'queued' && this.usesRange(entry.qos) && this.exchanges.size >= QOS2_IDS) return false;
    const first = pending.peek();
    if (first !== undefined)
      return first.commits > 0 && inflight + pending.length < Math.min(window.size, MOST_PENDING);
    return !this.isPaced() && (entry.qos === 0 || !window.isFull(inflight + this.requests.publishing));
  }

  send(delivery: Delivery, together: number): boolean {
    const { entry } = delivery;
    const resumed = this.isInSession(entry);
    const exchange = this.begin(delivery, resumed ? entry.packetId : this.freeId(entry.qos));
    const expired = entry.message.expiresAt > 0 && entry.message.expiresAt <= this.clock.steady();
    // An open QoS 2 exchange is finished even if its message has expired. The remote may hold the message: a PUBREL
    // would deliver it anyway, and without one it would occupy the remote's window for ever.
    const open = resumed && entry.qos === 2;
    const obstacle = this.events.shape(entry, exchange) ?? (expired && !open ? EXPIRED : null);
    exchange.dup = resumed;
    exchange.mayOvertake = resumed || delivery.history.failure !== null;
    if (together === 1) {
      const stale = delivery.history.failures > 0 && delivery.history.strikes === 0 && this.queue.length === 0;
      this.alone = exchange;
      this.connection?.scaleTimeout(this.timeouts.get(entry) ?? 0);
      this.yieldMs = stale ? this.clock.mono() + this.options.ackTimeoutMs : Number.POSITIVE_INFINITY;
      // A message goes alone to find out whether the remote takes it, so even QoS 0 has to ask for an answer.
      exchange.qos ||= 1;
    }
    if (resumed && entry.state === 'received') {
      exchange.state = 'received';
      this.inflight++;
      // The remote has the message, so only PUBREL is left. But "received" may have been set just before a reconnect or
      // reload, and not be on disk yet, so PUBREL waits for a commit again.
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
      // The remote may still hold this packet id, so orphans.ts releases it. If the remote has never taken QoS 2, or
      // the exchange failed at PUBREL, that very PUBREL may be what it objects to, so the id is marked as doubtful.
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

  /**
   * Names the key that would avoid a feature on which the remote may have closed the connection; null if there is none.
   * A feature that the remote has declared unsupported is never sent, so it cannot be the cause.
   */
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

  /** O(messages in flight), but only under a limit, which keeps them few. */
  private fits(exchange: Exchange): boolean {
    if (!Number.isFinite(this.maxInflightBytes)) return true;
    let inflightBytes = 0;
    for (const other of this.exchanges.values()) if (other.state === 'sent') inflightBytes += other.packetBytes;
    const { topic, payloadStart, payloadEnd, properties } = exchange;
    const propertyBytes = properties === null ? 0 : encodedPropertiesBytes(properties, PUBLISH);
    return this.fitsInFlight(
      inflightBytes,
      HEADER_BYTES + Buffer.byteLength(topic) + propertyBytes + payloadEnd - payloadStart,
    );
  }

  /** Whether the rate limits delay the next message. If so, a timer calls pump() when it is due. */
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
        if (!first.dup && this.awaitsRelease(qos)) return;
        if (qos > 0 && !(this.admits(qos) && this.fits(first))) return;
      }
      pending.shift();
      if (first.state === 'pending') this.transmit(first);
    }
  }

  private transmit(exchange: Exchange): void {
    const { connection, window } = this;
    if (connection === null) return;
    if (exchange.retain && this.retained.isSuperseded(exchange.topic, exchange.delivery.entry)) exchange.retain = false;
    const { history, losses } = exchange.delivery;
    this.marks.shape(exchange, history.failure !== null, losses > 0);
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
      this.marks.sentUnanswered(connection);
      this.supersede(exchange);
      this.deliver(exchange, false);
      return;
    }
    exchange.state = 'sent';
    exchange.packetBytes = size;
    exchange.dup = true;
    if (exchange.retain) this.retaining.set(exchange.topic, exchange);
    exchange.position ||= connection.written;
    this.setUnreleased(exchange, qos === 2);
    window.sent(qos, ++this.inflight);
  }

  /**
   * Stale ids are released before the first new message, because only then are the ids of all stored exchanges known.
   * That message may have QoS 1, which mosquitto also discards while such ids fill its window.
   */
  private needsRelease(qos: Qos): boolean {
    if (!this.staleIds.isDue || qos === 0 || !this.usesRange(2) || this.queue.resending) return false;
    return qos === 2 || (sendsQos2(this.options) && !this.staleIds.areUnlikely);
  }

  /** Whether a new message has to wait until stale ids are released. Begins with that if it is due. */
  private awaitsRelease(qos: Qos): boolean {
    const { connection, staleIds, exchanges, interrupted, orphans } = this;
    if (connection !== null && this.needsRelease(qos)) {
      const isOurs = (id: number): boolean => exchanges.get(id)?.dup === true || interrupted.has(id) || orphans.has(id);
      staleIds.release(connection, this.clock.mono(), isOurs);
    }
    return staleIds.isAwaited;
  }

  /** Sends PUBREL. If "received" is not on disk yet, it does nothing, and committed() calls it again. */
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
    if (type === PUBCOMP) this.staleIds.completed(packetId);
    const exchange = this.exchanges.get(packetId);
    if (exchange === undefined || !exchange.dup || exchange.state === 'provisional') {
      // We have no such exchange, but the remote holds a message under this id. Release it, or it would occupy the
      // remote's window for ever. An interrupted exchange is left alone, since it continues in its turn.
      if (type === PUBREC && reasonCode < 0x80 && !this.interrupted.has(packetId))
        this.connection?.acknowledge(PUBREL, packetId);
      return;
    }
    this.answerCount++;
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
    this.marks.accepted(exchange, exchange.delivery.entry);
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

  /**
   * The remote has taken a retained message. An older one of its topic may still be unanswered or deferred. That one
   * must later go without RETAIN, or the remote would end up retaining the older value.
   */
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
    // Provisional messages still take room in the queue and in memory. They may use only half of it, or they would hold
    // up new messages.
    const { limits, depthBytes, bytes } = this.queue;
    const most = Math.min(MOST_PROVISIONAL, limits.maxCount > 0 ? limits.maxCount >> 1 : MOST_PROVISIONAL);
    this.trust(2 * (depthBytes - bytes) > Math.min(INFLIGHT_BYTES, limits.maxBytes || INFLIGHT_BYTES) ? 0 : most);
  }

  /** Makes provisional acknowledgements final: those whose second is over, and all but the newest `most`. */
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

  /** A refusal ends the exchange [MQTT-4.4.0-2], so the next attempt is a new PUBLISH with a new packet id. */
  private refused(exchange: Exchange, reasonCode: number): void {
    const reason = `the remote broker refuses it${renamed(exchange)}: ${reasonText(reasonCode)}`;
    this.window.failed();
    this.end(exchange);
    this.forget(exchange.delivery.entry);
    this.marks.failed(exchange, exchange.delivery.entry);
    this.dispatcher.failed(exchange.delivery, FAILURES.get(reasonCode) ?? 'failed', reason);
  }

  // ---- deadlines

  tick(nowMs: number): string | null {
    const { connection, options } = this;
    if (connection === null) return null;
    this.window.tick(nowMs, this.length);
    this.staleIds.tick(nowMs);
    const resendMs = Math.max(LEAST_RESEND_MS, options.resendIntervalMs);
    let overdue: Exchange | null = null;
    let expired: Exchange | null = null;
    let lost = 0;
    for (const exchange of this.exchanges.values()) {
      const awaited = exchange.state === 'sent' || (exchange.state === 'received' && exchange.commits === 0);
      // A deadline starts only when the remote is known to have read the packet. On a slow line, the packet may wait a
      // long time behind earlier output, and that is not the remote's delay.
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

  /**
   * A message has missed its deadline, so the connection is given up. If the remote has answered later messages, it is
   * up and ignores just this one. The message is then blamed at once, without being sent alone first.
   */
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

  private freeId(qos: Qos): number {
    const inRange = this.usesRange(qos) ? this.staleIds.next(this.isUsed) : null;
    if (inRange !== null) return inRange;
    do this.lastId = (this.lastId % PUBLISH_IDS) + 1;
    while (this.isUsed(this.lastId));
    return this.lastId;
  }

  /** Whether a message gets an id of the range of stale-ids.ts. A remote without QoS 2 would close on their release. */
  private usesRange(qos: Qos): boolean {
    if (qos < 2 || !this.keepsSession || this.connection?.maximumQos !== 2) return false;
    return this.expectsQos2 || this.features.qos2;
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

  /**
   * Stores how far an exchange has got. With `clean_start` there is no need, since no session outlives the connection.
   */
  private record(exchange: Exchange, state: 'sent' | 'received'): void {
    const { entry } = exchange.delivery;
    if (entry.qos === 0 || (!this.keepsSession && entry.state === 'queued')) return;
    this.queue.mark(entry, state, exchange.packetId);
    if (exchange.qos < 2) return;
    this.staleIds.sendingQos2();
    this.commit(exchange);
  }

  /**
   * Holds back the next packet of the exchange until all changes so far are on disk. The exchanges of one turn share a
   * commit. On a long line, it also waits a moment for the PUBRECs that are still to come (SendWindow.gatherMs).
   */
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
    // If the disk keeps failing, that commit never ends. Pump anyway, so that flush() lets other messages pass.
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

  /** Clears the entry's packet id and state. If it is sent again, it goes as a new message. */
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

  /** Gives up an exchange that the remote has not completed. A QoS 2 id that the remote may hold is released later. */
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

function sendsQos2({ forwards }: MqttBridgeOptions): boolean {
  return forwards.some(({ qos, maxQos = 2, conflate }) => (qos ?? 2) === 2 && maxQos === 2 && conflate !== true);
}

function reorders({ forwards }: MqttBridgeOptions): boolean {
  return forwards.some(({ priority = 0, conflate }) => priority > 0 || conflate === true);
}

/**
 * Whether a late message may be sent again on the same connection. MQTT 5.0 allows that only on a new connection
 * [MQTT-4.4.0-1]. Before 5.0 it is allowed, but some brokers close the connection if it happens at QoS 2.
 */
function mayResend(connection: RemoteConnection, { state, unreleased }: Exchange): boolean {
  return !connection.terms.reportsRefusals && state === 'sent' && !unreleased;
}

function quoted(topic: string): string {
  return JSON.stringify(cutText(topic, TOPIC_CHARACTERS));
}

/** The words that name the remote topic in a reason; empty if it is the same as the local topic. */
function renamed({ topic, delivery }: Exchange): string {
  return topic === delivery.entry.message.topic ? '' : ` as ${quoted(topic)}`;
}

function unacknowledged({ topic, payloadStart, payloadEnd, qos, unreleased }: Exchange): string {
  const hint = unreleased ? '; if it does not support QoS 2, set max_qos = 1' : '';
  const facts = `${payloadEnd - payloadStart} bytes, QoS ${qos}`;
  return `the remote broker does not acknowledge a message to ${quoted(topic)} (${facts})${hint}`;
}
