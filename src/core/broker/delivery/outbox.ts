// A session's outgoing messages: queue, flow control and, while connected, output bytes. The engines make one for each
// session. router/ delivers to it. session/ attaches and detaches the client, and passes on its acknowledgements. The
// client's writer says when it has room again. This file must not depend on subscriptions or sockets.
// Sources: MQTT 5.0 sections 4.3 to 4.6 and 4.9, 3.1.1 sections 4.3 to 4.6.
//
// Most messages are written to the client at once. One that cannot be waits in one of three lines:
//   queue    QoS 1 and 2, while the client is away or slow, or its *window* of unacknowledged messages is full. Also
//            QoS 0 for an absent client, if that is configured.
//   backlog  QoS 0, while a connected client is slow. These are *postponed*, and may be dropped (backlog.ts).
//   replays  The retained messages for new subscriptions (retained-first.ts). All other messages are called *live*.
//
// The three lines are sent as one, in the order in which their messages arrived. There is one exception: while the
// window is full, QoS 0 passes the queue. MQTT lets a client withhold its acknowledgements for as long as it likes, and
// that must not stop the messages that need none.
import type { Clock } from '../../base/clock.ts';
import { kernelBytesOf, WINDOW_BYTES } from '../../base/flow/fair-backlog.ts';
import type { Ledger } from '../../base/flow/ledger.ts';
import { Hold, hasExpired, type Message, type Publication } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import { storedSize } from '../../mqtt/queued.ts';
import { QUOTA_EXCEEDED } from '../../mqtt/reason.ts';
import {
  type AssuredRoom,
  type Entry,
  type Envelope,
  type EnvelopeDraft,
  limitsOf,
  newEnvelope,
  type QueueLimits,
  type QueueSet,
  type SessionQueue,
} from '../../queue/queue.ts';
import type { Journal, QueueCursor } from '../../store/store.ts';
import { AlteringSender } from './altering-sender.ts';
import { type BacklogMessage, backlogLimits, SubscriberBacklog } from './backlog.ts';
import type {
  DeliveryBooks,
  MemberPosition,
  OutboxLimits,
  OutboxOptions,
  OutboxOwner,
  OutboxServices,
  Peer,
  Redelivery,
  RetainedReplay,
  SessionOutbox,
  Target,
} from './delivery.ts';
import { Flight, type FlightOwner } from './flight.ts';
import { Inflight, SENT_QOS1, SENT_QOS2 } from './inflight.ts';
import { bequeath, bequeathAll, endedName, type Heir } from './leftovers.ts';
import { RetainedFirst } from './retained-first.ts';
import { RetainedReplays } from './retained-replays.ts';
import { Sender } from './sender.ts';
import { Tally } from './tally.ts';
import { TracedSender } from './traced-sender.ts';

/** While memory is short, a slow client may keep only this much in its writer and in its backlog. */
const SCARCE = { writerBytes: 16 * 1024, backlogBytes: 64 * 1024 } as const;

const ALL_ASSURED: AssuredRoom = { count: Number.POSITIVE_INFINITY, bytes: Number.POSITIVE_INFINITY };

function queueLimits(
  { queueLength, queueBytes, assured, queue, memoryQueueBytes, givesWay = false }: OutboxLimits,
  durable: boolean,
): QueueLimits {
  const limits = limitsOf(queue, {
    maxCount: queueLength,
    maxBytes: queueBytes,
    assured,
    overflow: 'drop_newest',
    atShare: 'refuse',
    isPooled: givesWay,
  });
  if (durable || memoryQueueBytes === undefined) return limits;
  return { ...limits, maxBytes: Math.min(limits.maxBytes || memoryQueueBytes, memoryQueueBytes) };
}

export class Outbox implements SessionOutbox, FlightOwner {
  readonly clientId: string;
  /** True if the session outlives its connection, so unacknowledged messages are kept. */
  resumable: boolean;
  readonly flight: Flight;
  /** The client, while one is connected. */
  peer: Sender | null = null;
  /** Created on first use: most sessions never keep a message. */
  queue: SessionQueue | null = null;
  private envelope: EnvelopeDraft | null = null;
  private journaled = false;
  private current: OutboxLimits;
  private readonly clock: Clock;
  private readonly journal: Journal;
  private readonly queues: QueueSet;
  private readonly ledger: Ledger | undefined;
  private readonly tally: Tally;
  private readonly owner: OutboxOwner;
  private readonly inflight = new Inflight();
  /**
   * The QoS 0 entries in the queue. While there may be any, a new QoS 0 message is queued behind them, or it would
   * overtake them [MQTT-4.6.0-5]. After a restart the number is unknown, and counts as infinite until the queue is
   * empty.
   */
  private qos0Count = 0;
  /** Whether the queue may have messages of shared subscriptions. If the session ends, those go to other members. */
  private shares = false;
  /** Whether a message of a shared subscription waits elsewhere for room here. If so, we report when there is some. */
  private awaited = false;
  /** Set only while retained messages are pending. */
  private replays: RetainedReplays | null = null;
  /** Set only while QoS 0 messages wait for a connected client. */
  private backlog: SubscriberBacklog | null = null;
  /** Numbers the postponed messages, so that a replay can take its place among them. */
  private postponedCount = 0;
  /** How many messages may be unacknowledged. It is 0 while attach() resends, so that nothing else is sent. */
  private window = 0;
  /** The limit that the connected client has announced. */
  private receiveMaximum = 0;
  /**
   * Set while pump() runs. A message that cannot be sent ends its exchange at once, which would call pump() again. A
   * long run of such messages would then overflow the stack.
   */
  private pumping = false;

  constructor(options: OutboxOptions, resumable: boolean, { queues, drops, ledger }: OutboxServices) {
    this.clientId = options.clientId;
    this.clock = options.clock;
    this.journal = options.journal;
    this.queues = queues;
    this.ledger = ledger;
    this.current = options.limits;
    this.owner = options.owner;
    this.tally = new Tally(options, drops);
    this.flight = new Flight(this, this.inflight);
    this.resumable = resumable;
  }

  get limits(): OutboxLimits {
    return this.current;
  }

  set limits(limits: OutboxLimits) {
    this.current = limits;
    if (this.queue !== null) this.queue.limits = queueLimits(limits, this.queue.durable);
    if (this.peer === null || this.window === this.widest) return;
    this.window = this.widest;
    this.pump();
  }

  private get widest(): number {
    return Math.min(this.receiveMaximum, this.current.inflight || 65_534, 65_534);
  }

  get durable(): boolean {
    return this.journaled;
  }

  /**
   * If a session stops being stored, its queue stays in the store under another name until it is empty, so that its
   * messages are not lost. The opposite happens only to a new session, whose queue is empty.
   */
  set durable(durable: boolean) {
    if (this.journaled && !durable) this.queue?.rename(endedName(this.clientId));
    this.journaled = durable;
  }

  get online(): boolean {
    return this.peer !== null;
  }

  /** Whether a message of QoS 1 or 2 can be sent at once, without overtaking one that waits. */
  get ready(): boolean {
    return this.peer !== null && this.queuedCount === 0 && this.inflight.count < this.window && this.keepsUp(this.peer);
  }

  get backlogBytes(): number {
    return this.backlog === null ? 0 : this.backlog.line.bytes;
  }

  get unsaved(): boolean {
    return this.backlog !== null || (this.queuedCount > 0 && (this.qos0Count > 0 || this.queue?.durable === false));
  }

  /**
   * Whether a new message would go into the store. That is also so for a session that is no longer stored, while its
   * old queue still has entries and the message would have to wait behind them.
   */
  get stores(): boolean {
    const { queue } = this;
    return this.journaled || (queue?.durable === true && queue.length + queue.taken > 0 && !this.ready);
  }

  get accepting(): boolean {
    return this.queue === null || this.queue.accepting;
  }

  /** Whether a message can pass through memory while the disk fails. QoS 2 cannot, since its steps need commits. */
  passes(qos: Qos): boolean {
    return qos < 2 && this.online && this.journal.canPassThrough === true && this.accepting;
  }

  get books(): DeliveryBooks {
    return this.tally;
  }

  get sent(): number {
    return this.tally.sent;
  }

  get dropped(): number {
    return this.tally.dropped;
  }

  get inflightCount(): number {
    return this.inflight.count;
  }

  get queuedCount(): number {
    return this.queue === null ? 0 : this.queue.length;
  }

  get queuedBytes(): number {
    return this.queue === null ? 0 : this.queue.bytes;
  }

  mayReceive(topic: string): boolean {
    return this.owner.mayReceive(topic);
  }

  // ---- from the router

  positionFor(publication: Publication, target: Target, handedOver: boolean): MemberPosition {
    const qos = publication.qos < target.qos ? publication.qos : target.qos;
    const { peer } = this;
    if (peer === null && (!this.resumable || (qos === 0 && !this.current.queueQos0))) return 'unfit';
    if (peer !== null && !peer.takes(publication, qos, target.subscriptionIdentifiers)) return 'unfit';
    if (qos > 0 && !publication.promised && this.storeRefuses(qos)) return 'full';
    if (this.ready) return 0;
    if (qos === 0 && peer !== null && !this.hasQos0) {
      if (this.keepsUp(peer)) return 1;
      if (!handedOver) return peer.writer.queuedBytes + this.backlogBytes;
    } else if (this.hasQueueRoom(publication.message(), handedOver ? 2 : 1)) return this.queuedCount + 1;
    this.awaited ||= handedOver;
    return 'full';
  }

  deliver(publication: Publication, target: Target): void {
    const qos = publication.qos < target.qos ? publication.qos : target.qos;
    const retain = publication.retain && target.retainAsPublished; // [MQTT-3.3.1-12] [MQTT-3.3.1-13]
    const { peer, tally } = this;
    tally.offer(1);
    if (qos === 0) {
      if (peer === null && (!this.current.queueQos0 || !this.resumable)) tally.drop('away', publication);
      else if (peer === null || this.hasQos0) this.enqueue(publication, 0, retain, target);
      else if (!this.keepsUp(peer)) this.postpone(peer, publication, retain, target);
      else if (peer.publish(publication, 0, retain, false, 0, target.subscriptionIdentifiers)) tally.deliver(1);
      else if (target.share !== null) this.pass(target.share, publication.message());
    } else if (peer === null || !this.ready) this.enqueue(publication, qos, retain, target);
    else if (!this.resumable && target.share === null) {
      // The session ends with this connection, so the message is never sent again [MQTT-4.4.0-1]. There is no need to
      // keep it, only its packet id.
      const packetId = this.inflight.take(qos === 1 ? SENT_QOS1 : SENT_QOS2, null);
      if (peer.publish(publication, qos, retain, false, packetId, target.subscriptionIdentifiers)) tally.deliver(1);
      else this.inflight.free(packetId);
    } else if (this.journaled && !this.journal.accepting && !this.passes(qos) && !publication.promised)
      this.refuse(publication);
    else {
      const passed = this.flight.send(peer, this.ownQueue(), this.envelopeFor(qos, retain, target), publication);
      if (this.journaled || passed) publication.stored = true;
    }
  }

  deliverRun(
    publication: Publication,
    target: Target,
    start: number,
    end: number,
    count: number,
    longest: number,
  ): void {
    const { peer, tally } = this;
    const lost = peer === null && (!this.current.queueQos0 || !this.resumable);
    const clear = peer !== null && !this.hasQos0 && this.keepsUp(peer);
    if (lost || (clear && peer.run(publication, target, start, end, count, longest))) {
      tally.offer(count);
      if (lost) tally.dropRun('away', publication, count);
      else tally.deliver(count);
      return;
    }
    for (let at = start; at < end; ) {
      at = publication.step(at);
      this.deliver(publication, target);
    }
  }

  addReplay(replay: RetainedReplay): void {
    const pump = (): void => this.pump();
    this.replays ??= new RetainedReplays(
      (go) => this.owner.later(go),
      pump,
      (bytes) => this.tally.weigh(bytes),
      new RetainedFirst(this.clock, this.tally, pump),
    );
    this.replays.add(replay, { sequence: this.lastSequence, serial: this.postponedCount });
  }

  dropReplay(filter: string, only?: RetainedReplay): void {
    if (this.replays?.drop(filter, only)) this.pump();
  }

  // ---- from the session

  /**
   * The client has connected. Resends the unacknowledged messages in order [MQTT-4.4.0-1] [MQTT-4.6.0-1], and then goes
   * on with the queue.
   */
  attach(client: Peer): void {
    this.dropBacklog();
    this.replays?.detach();
    const plain = (client.mount ?? '') === '' && (client.alter ?? null) === null;
    const watched = (client.sent ?? null) !== null;
    const Kind = !plain ? AlteringSender : watched ? TracedSender : Sender;
    const peer = new Kind(client, this.limits.topicAliases, this.clock, this.tally);
    this.peer = peer;
    // Keep the window closed so that queued messages cannot overtake retransmissions.
    this.window = 0;
    this.receiveMaximum = client.receiveMaximum;
    const window = this.widest;
    this.tally.recovered();
    const later = this.flight.resume(peer, window);
    if (this.queue !== null) {
      this.queue.putBack(later);
      this.queue.online = true;
    }
    this.window = window;
    this.pump();
  }

  /** The client has disconnected. A resumable session keeps its unacknowledged messages. */
  detach(): void {
    this.peer = null;
    this.dropBacklog();
    this.replays?.detach();
    if (!this.resumable) {
      this.end();
      return;
    }
    if (this.queue !== null) this.flight.recall(this.queue);
    this.reportRoom();
    for (const entry of this.inflight.kept()) entry.message.settle();
    if (this.queue !== null) this.queue.online = false;
  }

  /**
   * The session has ended. Its messages of shared subscriptions go to other members, and all others are dropped.
   * Returns whether any of those in memory were stored for another member.
   */
  end(byLimit = false): boolean {
    this.tally.isEndedByLimit = byLimit;
    this.peer = null;
    this.dropBacklog();
    this.replays?.clear();
    const { queue, shares } = this;
    if (queue !== null) this.flight.recall(queue);
    const inFlight: Entry[] = [];
    for (const entry of this.inflight.kept()) {
      // After PUBREC the client owns the message, even if the exchange is never completed.
      if (entry.state === 'received') this.forget(entry, true);
      else inFlight.push(entry);
    }
    this.inflight.clear();
    this.queue = null;
    this.shares = false;
    this.qos0Count = 0;
    if (queue === null) return false;
    const heir: Heir = {
      clock: this.clock,
      redeliver: (share, message) => this.owner.redeliver(share, message, queue.durable),
      left: ({ message }, reason) => (reason === null ? this.tally.offer(-1) : this.tally.drop(reason, message)),
    };
    let handedOver = false;
    for (const entry of inFlight) handedOver = bequeath(queue, entry, heir) || handedOver;
    for (let entry = shares ? queue.take() : null; entry !== null; entry = queue.take())
      handedOver = bequeath(queue, entry, heir) || handedOver;
    // The other members' copies must be on disk before this session is removed, or a crash would lose the messages.
    if (shares && this.journal.durable) this.journal.barrierAll(new Hold());
    if (shares && queue.length > 0) {
      if (this.journaled) queue.rename(endedName(this.clientId));
      void bequeathAll(queue, heir).then(() => queue.delete('session-ended'));
    } else if (this.journaled) queue.purge('session-ended');
    else queue.delete('session-ended');
    return handedOver;
  }

  restore(cursor: QueueCursor | null): void {
    if (cursor === null) return;
    this.ownQueue().restore(0, cursor);
    this.tally.offer(cursor.count);
    this.shares = true;
    this.qos0Count = this.current.queueQos0 ? Number.POSITIVE_INFINITY : 0;
  }

  /** Sends waiting messages while there is room. Call it whenever room may have been freed. */
  pump(): void {
    const peer = this.peer;
    if (peer === null || this.window === 0) return;
    this.pumping = true;
    try {
      this.pumpLive(peer);
      if (this.replays !== null) this.pumpReplays(peer, this.replays);
    } finally {
      this.pumping = false;
    }
    this.reportRoom();
    if (this.keepsUp(peer)) this.tally.recovered('slow');
  }

  flush(): void {
    if (this.peer !== null) this.sendAhead(this.peer, () => this.unsaved);
  }

  // ---- from flight.ts

  pass(share: string | null, message: Message): boolean {
    if (share !== null) this.peer?.decline(message);
    return this.handOver(share, message) === 'stored';
  }

  reassign({ label, message }: Entry): boolean {
    const outcome = this.handOver(label, message);
    if (outcome === 'nobody') this.tally.drop('too-large', message);
    else this.tally.offer(-1);
    return outcome === 'stored';
  }

  permitted({ message }: Entry): boolean {
    if (this.owner.mayReceive(message.topic)) return true;
    this.tally.drop('forbidden', message);
    return false;
  }

  forget(entry: Entry, delivered: boolean, handedOver = false): void {
    this.replays?.order.overtakers.delete(entry.sequence);
    if (delivered) {
      this.tally.deliver(1);
      this.queue?.done(entry);
    } else this.queue?.discard(entry, handedOver);
  }

  /** An exchange has ended, so the window has room for a message that waits. */
  windowOpened(): void {
    if ((this.queuedCount > 0 || this.replays !== null || this.awaited) && !this.pumping) this.pump();
  }

  // ---- inside

  private handOver(share: string | null, message: Message): Redelivery {
    // An expired message is not handed on: for another member, its delivery has not started yet [MQTT-3.3.2-5].
    if (share === null || hasExpired(message, this.clock)) return 'nobody';
    const outcome = this.owner.redeliver(share, message, this.queue?.durable ?? false);
    // The other member's entry must be on disk before ours is deleted, or a crash would lose the message.
    if (outcome === 'stored') this.journal.barrierAll(new Hold());
    return outcome;
  }

  private storeRefuses(qos: Qos): boolean {
    return this.stores && !(this.journal.accepting && this.accepting) && !this.passes(qos);
  }

  /**
   * Whether the queue has room for the message. With a `divisor` of 2, it must stay within half of its limits and of
   * its assured room. An empty queue takes a message of any size.
   */
  private hasQueueRoom(message: Message, divisor: number): boolean {
    if (!this.journaled && this.tally.isMemoryScarce(this.current.totalBytes ?? 0)) return false;
    const queue = this.ownQueue();
    const { length, bytes, durable, limits, fullBy, atShare } = queue;
    const size = durable ? storedSize(message) : message.bytes;
    const maxBytes = limits.maxBytes || Number.POSITIVE_INFINITY;
    if (length === 0) return true;
    if (fullBy === 'count' || (fullBy === 'share' && atShare === 'overflow')) return false;
    if (divisor === 1) return bytes + size <= maxBytes && !queue.isFull(size);
    const { count, bytes: assuredBytes } = limits.assured ?? ALL_ASSURED;
    const fitsCount = (length + 1) * divisor <= Math.min(limits.maxCount || count, count);
    return fitsCount && (bytes + size) * divisor <= Math.min(maxBytes, assuredBytes);
  }

  private reportRoom(): void {
    if (!this.awaited) return;
    this.awaited = false;
    this.owner.roomMade();
  }

  /** Whether the client's writer can take another message. */
  private hasRoom({ writer, connection }: Sender): boolean {
    const { writeBuffer } = this.current;
    if (writeBuffer > 0 && writer.queuedBytes >= writeBuffer) return false;
    if (writer.queuedBytes < SCARCE.writerBytes || (connection?.queuedBytes ?? 0) < SCARCE.writerBytes) return true;
    // This client is slow. Every writer has its own copy of a message, whereas queues and backlogs share one. So if all
    // writers together hold too much, messages wait outside this one.
    return this.ledger?.hasTooMuchUnsent !== true;
  }

  /** Whether a new QoS 0 message can be written at once. */
  private keepsUp(peer: Sender): boolean {
    return this.backlog === null && (this.replays === null || !this.replays.order.holds) && this.hasRoom(peer);
  }

  /**
   * How much may wait for the client beyond its write buffer, in place of the kernel's socket buffers; null while
   * memory is short.
   */
  private kernelBytes(peer: Sender): number | null {
    return this.ledger?.hasSpareMemory === false ? null : kernelBytesOf(peer.connection?.kind ?? 'memory');
  }

  private get lastSequence(): number {
    return this.queuedCount === 0 ? 0 : (this.queue?.lastSequence(0) ?? 0);
  }

  /**
   * Puts a QoS 0 message into the backlog. If that is full while live messages wait for a replay, they stop waiting and
   * are sent, so that none is dropped for the sake of the replay.
   */
  private postpone(peer: Sender, publication: Publication, retain: boolean, target: Target): void {
    const message = publication.message();
    const order = this.replays?.order;
    const { writeBuffer, totalBytes = 0 } = this.current;
    const limits = this.tally.isMemoryScarce(totalBytes)
      ? backlogLimits(SCARCE.backlogBytes, 0, null)
      : backlogLimits(writeBuffer, peer.writer.queuedBytes, this.kernelBytes(peer));
    const givesUp = order?.holds === true && this.backlog?.line.fits(message.bytes, limits) === false;
    if (givesUp) this.sendAhead(peer, () => this.hasRoom(peer));
    order?.noteLive(publication, target.share !== null);
    const waiting = { message, retain, target, after: this.lastSequence, serial: ++this.postponedCount };
    (this.backlog ??= new SubscriberBacklog(this.tally)).push(waiting, limits);
  }

  /**
   * Sends the first message of the backlog, unless it has expired or the client has lost the right to read it.
   * @param skips drop it instead of sending it
   */
  private sendPostponed(peer: Sender, backlog: SubscriberBacklog, skips: boolean): void {
    const waiting = backlog.shift() as BacklogMessage;
    if (backlog.line.length === 0) this.backlog = null;
    const { message, retain, target } = waiting;
    if (skips) this.tally.drop('slow', message);
    else if (hasExpired(message, this.clock)) this.tally.drop('expired', message);
    else if (!this.owner.mayReceive(message.topic)) this.tally.drop('forbidden', message);
    else if (peer.publish(peer.view(message), 0, retain, false, 0, target.subscriptionIdentifiers))
      this.tally.deliver(1);
    else this.pass(target.share, message);
  }

  private dropBacklog(): void {
    const { backlog } = this;
    this.backlog = null;
    backlog?.clear();
  }

  private get hasQos0(): boolean {
    if (this.qos0Count > 0 && this.queuedCount === 0) this.qos0Count = 0;
    return this.qos0Count > 0;
  }

  /**
   * The session's queue, which is created on first use. If the session has entered or left the store, the queue is
   * replaced by one of the right kind, but only once it is empty.
   */
  private ownQueue(): SessionQueue {
    let { queue } = this;
    if (queue !== null && (queue.durable === this.journaled || queue.length + queue.taken > 0)) return queue;
    queue?.delete('session-ended');
    queue = this.queues.forSession(
      this.clientId,
      this.journaled,
      this.tally,
      queueLimits(this.current, this.journaled),
    );
    queue.user = {
      readable: () => this.windowOpened(),
      filters: () => this.owner.subscriptions?.keys() ?? [],
      dropped: (reason, count, envelope) => {
        if (envelope?.qos === 0) this.qos0Count--;
        this.tally.countDrop(reason, count);
      },
      detailOf: (reason) => this.tally.detailOf(reason),
    };
    queue.consumer = {
      held: () => this.inflight.kept(),
      makesRoom: () => this.peer !== null && this.inflight.count < this.window,
    };
    queue.online = this.peer !== null;
    this.queue = queue;
    return queue;
  }

  private envelopeFor(qos: Qos, retain: boolean, target: Target): Envelope {
    const envelope = (this.envelope ??= newEnvelope(qos));
    envelope.qos = qos;
    envelope.retain = retain;
    envelope.label = target.share;
    envelope.subscriptionIdentifiers = target.subscriptionIdentifiers;
    if (target.share !== null) this.shares = true;
    return envelope;
  }

  /** The store cannot take it: the publisher gets a refusal, so nothing acknowledged is lost. */
  private refuse(publication: Publication): void {
    this.tally.drop('store-full', publication);
    const hold = publication.hold();
    hold.add();
    hold.done(QUOTA_EXCEEDED);
  }

  private enqueue(publication: Publication, qos: Qos, retain: boolean, target: Target): void {
    if (!this.journaled && this.tally.isMemoryScarce(this.current.totalBytes ?? 0)) {
      this.tally.drop('queue-full', publication);
      return;
    }
    if (this.peer !== null && this.inflight.count < this.window) this.makeRoom(this.peer, publication.message());
    else if (this.replays !== null && !this.hasQueueRoom(publication.message(), 2)) this.releaseLive(this.replays);
    this.replays?.order.noteLive(publication, target.share !== null);
    // Count it before the offer. If the queue drops it, its dropped() callback counts it down again.
    if (qos === 0) this.qos0Count++;
    this.ownQueue().offer(publication, this.envelopeFor(qos, retain, target));
  }

  /**
   * Live messages have filled half of the queue while they wait for a replay. They now go ahead of it, before any is
   * dropped. The window may be full, but those of QoS 0 can go all the same, so we pump.
   */
  private releaseLive({ order }: RetainedReplays): void {
    if (order.holds) this.owner.later(() => this.pump());
    order.giveUp();
  }

  /**
   * The queue is full although the window has room, so only the writer is holding messages up. Rather than drop the new
   * message, send old ones into the writer beyond its usual limit.
   */
  private makeRoom(peer: Sender, message: Message): void {
    if (this.hasQueueRoom(message, 1)) return;
    // Postponed messages may be ahead of them. If the backlog is dropping anyway, those are dropped too, so that the
    // extra room goes to the queue.
    const skips = this.backlog?.line.overloaded === true;
    this.sendAhead(peer, () => this.inflight.count < this.window && !this.hasQueueRoom(message, 1), skips);
  }

  /**
   * Writes live messages for as long as that is `needed`, even beyond the write buffer and ahead of a replay. It is the
   * last resort before they would be lost.
   */
  private sendAhead(peer: Sender, needed: () => boolean, skips = false): void {
    const { pumping } = this;
    const fits = (): boolean => {
      const kernelBytes = this.kernelBytes(peer);
      return (
        this.hasRoom(peer) || (kernelBytes !== null && peer.writer.queuedBytes < this.current.writeBuffer + kernelBytes)
      );
    };
    this.replays?.order.giveUp();
    this.pumping = true;
    try {
      while (this.peer === peer && fits() && needed() && this.sendLive(peer, skips));
    } finally {
      this.pumping = pumping;
    }
  }

  /**
   * Sends live messages while there is room. While there is a backlog, only a little is written at a time. A message in
   * the writer can no longer be dropped, so it is left in the backlog for as long as possible, which can still choose
   * what to drop.
   */
  private pumpLive(peer: Sender): void {
    while (this.peer === peer && this.hasRoom(peer)) {
      if (this.backlog !== null && peer.writer.queuedBytes >= WINDOW_BYTES) return;
      if (!this.sendLive(peer, false)) return;
    }
  }

  /** Sends the oldest live message that may go now, from the backlog or the queue. Returns false if there is none. */
  private sendLive(peer: Sender, skips: boolean): boolean {
    const { queue, backlog } = this;
    const entry = queue === null ? null : queue.peek();
    const place = this.replays?.order.place;
    const closed = entry?.qos !== 0 && this.inflight.count >= this.window;
    if (backlog !== null) {
      const { after, serial } = backlog.line.peek() as BacklogMessage;
      // The postponed message goes first if the window is full, or if it is older than the queue's first entry. A queue
      // that has messages but shows no entry is reading them from the store, and they may be older.
      const isNext = closed || this.queuedCount === 0 || after < (entry?.sequence ?? 1);
      if (isNext && serial <= (place?.serial ?? serial)) {
        this.sendPostponed(peer, backlog, skips);
        return true;
      }
    }
    if (queue === null || entry === null || closed || entry.sequence > (place?.sequence ?? entry.sequence))
      return false;
    queue.take();
    this.sendQueued(peer, queue, entry);
    return true;
  }

  private sendQueued(peer: Sender, queue: SessionQueue, entry: Entry): void {
    this.tally.recovered('queue-full');
    if (entry.qos === 0) this.qos0Count--;
    if (entry.state !== 'received' && !this.permitted(entry)) this.forget(entry, false);
    else if (entry.qos > 0) this.flight.sendQueued(peer, queue, entry);
    else {
      const sent = peer.publish(peer.view(entry.message), 0, entry.retain, false, 0, entry.subscriptionIdentifiers);
      this.forget(entry, sent, !sent && this.pass(entry.label, entry.message));
    }
  }

  private pumpReplays(peer: Sender, replays: RetainedReplays): void {
    const isDue = (target: Target): boolean => {
      // The previous subscription's replay may just have ended. The live messages that waited for it come first.
      this.pumpLive(peer);
      if (this.peer !== peer || !this.hasRoom(peer)) return false;
      return (target.qos === 0 || this.inflight.count < this.window) && this.isReplayNext(replays.order);
    };
    replays.send(isDue, (message, target) => this.deliverStored(peer, message, target, replays.order));
    if (replays.idle && this.replays === replays) this.replays = null;
    this.pumpLive(peer);
  }

  /** Whether all live messages that arrived before the subscription have been sent, so that its replay is next. */
  private isReplayNext({ place }: RetainedFirst): boolean {
    if (place === undefined) return this.queuedCount === 0;
    if (this.queuedCount > 0 && (this.queue?.peek()?.sequence ?? 1) <= place.sequence) return false;
    return (this.backlog?.line.peek()?.serial ?? Number.POSITIVE_INFINITY) > place.serial;
  }

  /** A retained message for a new subscription goes out with RETAIN 1 [MQTT-3.3.1-8]. */
  private deliverStored(peer: Sender, message: Message, target: Target, order: RetainedFirst): void {
    if (!this.owner.mayReceive(message.topic)) return;
    const qos = message.qos < target.qos ? message.qos : target.qos;
    const view = peer.view(message);
    this.tally.offer(1);
    if (qos > 0 && this.resumable && this.queuedCount > 0) order.overtakers.add(this.lastSequence + 1);
    if (qos > 0) this.flight.send(peer, this.ownQueue(), this.envelopeFor(qos, true, target), view);
    else if (peer.publish(view, 0, true, false, 0, target.subscriptionIdentifiers)) this.tally.deliver(1);
  }
}
