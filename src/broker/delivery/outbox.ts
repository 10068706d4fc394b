// A session's outgoing messages: queue, flow control and, while connected, output bytes. One per session, made by the
// engines. router/ delivers to it; session/ attaches, detaches and acknowledges; its writer signals free space. Must
// not depend on subscriptions or sockets. Sources: MQTT 5.0 sections 4.3 to 4.6 and 4.9, 3.1.1 sections 4.3 to 4.6.
import type { Clock } from '../../base/clock.ts';
import { Hold, hasExpired, type Message, type Publication } from '../../mqtt/message.ts';
import type { Qos } from '../../mqtt/packet.ts';
import { propertiesMemory } from '../../mqtt/property.ts';
import { QUOTA_EXCEEDED } from '../../mqtt/reason.ts';
import type { Journal, StoredMessage } from '../../store/store.ts';
import { AlteringSender } from './altering-sender.ts';
import { Backlogs } from './backlogs.ts';
import type { Backlog, OutboxLimits, OutboxOptions, OutboxOwner, Peer, SessionOutbox, Target } from './delivery.ts';
import { type Entry, entryOf, identifiersOf, newEntry } from './entry.ts';
import { Flight, type FlightOwner } from './flight.ts';
import { Inflight, RELEASED, SENT_QOS1, SENT_QOS2 } from './inflight.ts';
import { Sender } from './sender.ts';
import { Tally } from './tally.ts';
import { TracedSender } from './traced-sender.ts';
import { Waiting } from './waiting.ts';

/** A message behind this many others may wait a long time. */
const SHORT_QUEUE = 64;

export class Outbox implements SessionOutbox, FlightOwner {
  readonly clientId: string;
  /** True if the session outlives its connection, so unacknowledged messages are kept. */
  resumable: boolean;
  /** True when changes are reported to the journal. */
  durable = false;
  limits: OutboxLimits;
  readonly flight: Flight;
  /** The client, while one is connected. */
  peer: Sender | null = null;
  private readonly clock: Clock;
  private readonly journal: Journal;
  private readonly tally: Tally;
  private readonly owner: OutboxOwner;
  private readonly queue = new Waiting();
  private readonly inflight = new Inflight();
  private nextSequence = 1;
  /** Set only while retained messages are pending. */
  private backlogs: Backlogs | null = null;
  private window = 0;
  /** An unsendable message ends its exchange inside pump(), which must not recurse once for each of them. */
  private pumping = false;

  constructor(options: OutboxOptions, resumable: boolean) {
    this.clientId = options.clientId;
    this.clock = options.clock;
    this.journal = options.journal;
    this.limits = options.limits;
    this.owner = options.owner;
    this.tally = new Tally(options.stats, options.owner);
    this.flight = new Flight(this, this.inflight, options.journal);
    this.resumable = resumable;
  }

  get online(): boolean {
    return this.peer !== null;
  }

  get ready(): boolean {
    return (
      this.peer !== null && this.queue.length === 0 && this.inflight.count < this.window && this.hasRoom(this.peer)
    );
  }

  get stores(): boolean {
    return this.durable;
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
    return this.queue.length;
  }

  get queuedBytes(): number {
    return this.queue.bytes;
  }

  mayReceive(topic: string): boolean {
    return this.owner.mayReceive(topic);
  }

  // ---- from the router

  deliver(publication: Publication, target: Target): void {
    const qos = publication.qos < target.qos ? publication.qos : target.qos;
    const retain = publication.retain && target.retainAsPublished; // [MQTT-3.3.1-12] [MQTT-3.3.1-13]
    const peer = this.peer;
    if (qos === 0) {
      if (peer === null || this.queue.qos0Count > 0) this.queueQos0(publication, target, retain);
      else if (!this.hasRoom(peer)) this.tally.slow(1);
      else if (!peer.publish(publication, 0, retain, false, 0, target.subscriptionIdentifiers))
        this.pass(target.share, publication.message());
      return;
    }
    const direct = peer !== null && this.queue.length === 0 && this.inflight.count < this.window && this.hasRoom(peer);
    if (direct && !this.resumable && target.share === null) {
      // The session ends with this connection and never resends [MQTT-4.4.0-1], so keep only the identifier.
      const packetId = this.inflight.take(qos === 1 ? SENT_QOS1 : SENT_QOS2, null);
      if (!peer.publish(publication, qos, retain, false, packetId, target.subscriptionIdentifiers))
        this.inflight.free(packetId);
      return;
    }
    if (!direct && !this.fits(publication)) return;
    if (this.durable) {
      if (!this.journal.accepting && !publication.promised) {
        this.refuse(publication);
        return;
      }
      publication.stored = true;
    }
    const entry = this.entryFor(publication.message(), qos, retain, target, this.durable);
    if (direct) {
      if (this.send(peer, entry, publication)) publication.stored = true;
    } else {
      this.enqueue(entry);
      if (entry.stored) this.journal.messageQueued(this.clientId, entry);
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
    const peer = this.peer;
    if (peer === null) {
      if (!this.limits.queueQos0 || !this.resumable) {
        this.tally.offline(count);
        return;
      }
    } else if (!this.hasRoom(peer)) {
      this.tally.slow(count);
      return;
    } else if (this.queue.qos0Count === 0 && peer.run(publication, target, start, end, count, longest)) return;
    for (let at = start; at < end; ) {
      at = publication.step(at);
      this.deliver(publication, target);
    }
  }

  /** Sends retained messages to a new subscription, at the client's pace. */
  deliverBacklog(backlog: Backlog, now = true): void {
    this.backlogs ??= new Backlogs(
      (go) => this.owner.later(go),
      () => this.pump(),
      (bytes) => this.tally.weigh(bytes),
    );
    this.backlogs.add(backlog);
    if (now) this.pump();
  }

  dropBacklog(filter: string): void {
    if (this.backlogs?.drop(filter)) this.pump();
  }

  // ---- from the session

  /** On connect: resends unacknowledged messages in order [MQTT-4.4.0-1] [MQTT-4.6.0-1], then the queue. */
  attach(client: Peer): void {
    const plain = (client.mount ?? '') === '' && (client.alter ?? null) === null;
    const watched = (client.sent ?? null) !== null;
    const Kind = !plain ? AlteringSender : watched ? TracedSender : Sender;
    const peer = new Kind(client, this.limits.topicAliases, this.clock, this.tally);
    this.peer = peer;
    // Keep the window closed so that queued messages cannot overtake retransmissions.
    this.window = 0;
    const window = Math.min(client.receiveMaximum, this.limits.inflight === 0 ? 65_534 : this.limits.inflight, 65_534);
    this.tally.recovered();
    for (const entry of this.flight.resume(peer, window).reverse()) this.queue.unshift(entry);
    this.window = window;
    this.pump();
  }

  /** The client has disconnected. A resumable session keeps its unacknowledged messages. */
  detach(): void {
    this.peer = null;
    if (!this.resumable) {
      this.end();
      return;
    }
    for (const entry of this.inflight.kept()) entry.message.settle();
    for (const entry of this.queue) entry.message.settle();
  }

  /** The session has ended: discards everything, and hands shared subscription messages to other members. */
  end(): boolean {
    this.peer = null;
    this.backlogs?.clear();
    const shared: Entry[] = [];
    for (const entries of [this.inflight.kept(), this.queue]) {
      for (const entry of entries) {
        this.tally.hold(entry.message, -1);
        // A QoS 2 message sent to this member must not go to another [MQTT-4.8.2-5].
        if (entry.share !== null && !(entry.qos === 2 && entry.state !== 'queued')) shared.push(entry);
      }
    }
    this.inflight.clear();
    this.queue.clear();
    let handedOver = false;
    for (const { share, message } of shared) if (share !== null && this.redeliver(share, message)) handedOver = true;
    // Persist the reassigned messages before this session's removal.
    if (shared.length > 0 && this.journal.durable) this.journal.barrierAll(new Hold());
    return handedOver;
  }

  /** Restores a session's messages from the store. */
  restore(messages: readonly StoredMessage[]): void {
    for (const stored of messages) {
      const entry = entryOf(stored);
      this.nextSequence = Math.max(this.nextSequence, entry.sequence + 1);
      this.tally.hold(entry.message, 1);
      if (stored.state === 'queued') this.queue.push(entry);
      else {
        const state = stored.state === 'received' ? RELEASED : entry.qos === 1 ? SENT_QOS1 : SENT_QOS2;
        this.inflight.restore(entry.packetId, state, entry);
      }
    }
  }

  /** Sends from the queue and backlogs while there is room. Called whenever space may have been freed. */
  pump(): void {
    const peer = this.peer;
    if (peer === null || this.window === 0) return;
    this.pumping = true;
    try {
      if (this.queue.length > 0) this.pumpQueue(peer);
      if (this.backlogs !== null && this.queue.length === 0) this.pumpBacklogs(peer, this.backlogs);
    } finally {
      this.pumping = false;
    }
    if (this.hasRoom(peer)) this.tally.recovered('slow');
  }

  // ---- from flight.ts

  /** Hands an undeliverable message to another member of the shared subscription. True if stored there. */
  pass(share: string | null, message: Message): boolean {
    if (share === null || !this.redeliver(share, message)) return false;
    // Persist the new entry before this one is deleted.
    this.journal.barrierAll(new Hold());
    return true;
  }

  /** Whether a queued message may still be sent: not expired [MQTT-3.3.2-5] and still permitted. */
  deliverable(entry: Entry): boolean {
    const message = entry.message;
    if (hasExpired(message, this.clock) && entry.state === 'queued') {
      this.tally.expired();
      return false;
    }
    if (this.owner.mayReceive(message.topic)) return true;
    this.tally.forbidden();
    return false;
  }

  /** Releases an entry that was delivered or dropped. */
  forget(entry: Entry, handedOver = false): void {
    this.tally.hold(entry.message, -1);
    if (entry.stored) this.journal.messageDone(this.clientId, entry.sequence, handedOver);
  }

  /** An exchange has ended. */
  windowOpened(): void {
    if ((this.queue.length > 0 || this.backlogs !== null) && !this.pumping) this.pump();
  }

  // ---- inside

  private hasRoom(peer: Sender): boolean {
    return this.limits.writeBuffer === 0 || peer.writer.queuedBytes < this.limits.writeBuffer;
  }

  private entryFor(message: Message, qos: Qos, retain: boolean, target: Target, stored: boolean): Entry {
    return newEntry(this.nextSequence++, message, qos, retain, target, stored);
  }

  /** For another member the delivery has not started: an expired message is dropped [MQTT-3.3.2-5]. */
  private redeliver(share: string, message: Message): boolean {
    const expired = message.expiresAt > 0 && message.expiresAt < this.clock.steady();
    if (expired) this.tally.expired();
    return !expired && this.owner.redeliver(share, message, this);
  }

  private queueQos0(publication: Publication, target: Target, retain: boolean): void {
    if (this.peer === null && (!this.limits.queueQos0 || !this.resumable)) {
      this.tally.offline(1);
    } else if (this.fits(publication)) this.enqueue(this.entryFor(publication.message(), 0, retain, target, false));
  }

  /** Whether the message fits in the queue; counts a drop if not. */
  private fits(publication: Publication): boolean {
    const { limits } = this;
    const bytes = publication.payloadEnd - publication.payloadStart + propertiesMemory(publication.properties);
    if (this.queue.fits(limits, bytes) && !this.tally.crowded(limits.totalBytes ?? 0)) return true;
    this.tally.full();
    return false;
  }

  /** The store cannot take it: the publisher gets a refusal, so nothing acknowledged is lost. */
  private refuse(publication: Publication): void {
    this.tally.refused();
    const hold = publication.hold();
    hold.add();
    hold.done(QUOTA_EXCEEDED);
  }

  private enqueue(entry: Entry): void {
    if (this.peer === null || this.queue.length >= SHORT_QUEUE) entry.message.settle();
    this.queue.push(entry);
    this.tally.hold(entry.message, 1);
  }

  private send(peer: Sender, entry: Entry, publication: Publication): boolean {
    this.tally.hold(entry.message, 1);
    return this.flight.send(peer, entry, publication);
  }

  private pumpQueue(peer: Sender): void {
    while (this.queue.length > 0 && this.hasRoom(peer)) {
      const entry = this.queue.peek() as Entry;
      if (entry.qos > 0 && this.inflight.count >= this.window) return;
      this.queue.shift();
      this.tally.recovered('queue-full');
      if (!this.deliverable(entry)) this.forget(entry);
      else if (entry.qos > 0) this.flight.sendQueued(peer, entry);
      else {
        this.forget(entry);
        if (!peer.publish(peer.view(entry.message), 0, entry.retain, false, 0, identifiersOf(entry)))
          this.pass(entry.share, entry.message);
      }
    }
  }

  private pumpBacklogs(peer: Sender, backlogs: Backlogs): void {
    backlogs.send(
      () => this.inflight.count < this.window && this.hasRoom(peer),
      (message, target) => this.deliverStored(peer, message, target),
    );
    if (backlogs.idle && this.backlogs === backlogs) this.backlogs = null;
    // A deliver hook may have published to this session meanwhile.
    if (this.peer === peer) this.pumpQueue(peer);
  }

  /** A retained message for a new subscription goes out with RETAIN 1 [MQTT-3.3.1-8]. */
  private deliverStored(peer: Sender, message: Message, target: Target): void {
    if (!this.owner.mayReceive(message.topic)) return;
    const qos = message.qos < target.qos ? message.qos : target.qos;
    const view = peer.view(message);
    if (qos === 0) peer.publish(view, 0, true, false, 0, target.subscriptionIdentifiers);
    else this.send(peer, this.entryFor(message, qos, true, target, this.durable), view);
  }
}
