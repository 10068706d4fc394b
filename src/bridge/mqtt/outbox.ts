// Sends the queue of one remote broker (queue.ts) and follows it to PUBACK or PUBCOMP. Used by bridge.ts. Survives
// reconnects, bridge restarts and, through the journal's spool, process restarts. Knows no sockets. Every message is
// either sent and acknowledged, or dropped and counted by reason.
//
//   waiting -> sent (-> doubted) -> done      QoS 1
//   waiting -> sent -> received -> done       QoS 2
//              sent <-> refused               Quota exceeded (refusals.ts)
//
// The packet id is derived from the sequence number, so after a crash a message is resent with the same id, and a
// remote that kept the session recognizes it (section 4.3.3, 4.4). At QoS 2 each step waits for a commit: PUBLISH for
// the message and its id, PUBREL for "received". At QoS 1 PUBLISH is sent immediately; if it is acknowledged before the
// commit, it is never written. Sources: MQTT 5.0 sections 4.3, 4.4, 4.9; 3.1.1 sections 4.3, 4.4.
import type { Publication } from '../../mqtt/message.ts';
import type { AckPacket, Qos } from '../../mqtt/packet.ts';
import { PUBACK, PUBCOMP, PUBREC } from '../../mqtt/packet-type.ts';
import type { Properties } from '../../mqtt/property.ts';
import { QUOTA_EXCEEDED } from '../../mqtt/reason.ts';
import { matches } from '../../mqtt/topic.ts';
import type { SpoolEntry } from '../../store/store.ts';
import type { DropReason } from '../counters.ts';
import { Blockage } from './blockage.ts';
import { Doubts } from './doubt.ts';
import { RemoteExchanges } from './exchanges.ts';
import type { Flights } from './flights.ts';
import { isOpen, type OutLink, type OutMessage, packetIdOf } from './out-message.ts';
import { Passing } from './passing.ts';
import { type QueueSender, type RemoteOutboxOptions, RemoteQueue } from './queue.ts';
import { RemoteRefusals } from './refusals.ts';
import { Window } from './window.ts';

export class MqttOutbox implements QueueSender {
  readonly queue: RemoteQueue;
  readonly blockage = new Blockage();
  /** Filters of remote topics that are dropped instead of sent. Set by the bridge. */
  dropTopics: readonly string[] = [];
  /** In-flight limit; 0 = as many as the remote can handle. Set by the bridge. */
  maxInflight = 0;
  private readonly options: RemoteOutboxOptions;
  private readonly flights: Flights;
  private readonly refusals: RemoteRefusals;
  private readonly passing = new Passing();
  private resumed = false;
  private held = false;
  private readonly exchanges: RemoteExchanges;
  private link: OutLink | null = null;
  private openedMs = 0;
  private readonly window = new Window();
  private readonly doubts: Doubts<OutMessage>;

  /** Restores messages from a previous run, with marks for those the remote had received. */
  constructor(options: RemoteOutboxOptions, restored: readonly SpoolEntry[], marks: readonly SpoolEntry[] = []) {
    this.options = options;
    this.queue = new RemoteQueue(options, restored, marks, this);
    this.flights = this.queue.flights;
    this.refusals = new RemoteRefusals(options.clock, this.flights, () => this.pump());
    this.doubts = new Doubts(options.clock, (message) => {
      this.queue.sent(message);
      this.queue.settle();
    });
    this.exchanges = new RemoteExchanges(options.clock);
  }

  /** Queued and in-flight messages. */
  get length(): number {
    return this.queue.length;
  }

  get bytes(): number {
    return this.queue.bytes;
  }

  get online(): boolean {
    return this.link !== null;
  }

  get inflight(): number {
    return this.flights.count;
  }

  /** Sends a QoS 0 message without queueing. Returns false if offline, congested, or other messages come first. */
  pass(publication: Publication, topic: string, retain: boolean, properties: Properties | null, rule: number): boolean {
    const { link, passing } = this;
    if (link === null || this.held || !link.room || this.queue.waiting.length > 0 || this.flights.owed.size > 0)
      return false;
    passing.load(publication, topic, retain, properties);
    if (this.excludes(topic)) this.queue.tally.drop(rule, 'excluded');
    else if (link.publish(passing, 0, false) < 0) this.queue.tally.drop(rule, 'too-large');
    else this.queue.tally.forwarded(rule, passing.payload.length);
    return true;
  }

  /**
   * Called on connect. `resumed`: the remote still has the session, so in-flight messages are resent with their
   * original packet ids [MQTT-4.4.0-1].
   */
  attach(link: OutLink, resumed: boolean): void {
    this.link = link;
    this.queue.crowd.back();
    this.held = false;
    this.resumed = resumed;
    this.exchanges.open();
    this.openedMs = this.options.clock.mono();
    this.window.open(link.receiveMaximum, this.maxInflight);
    this.flights.owed.clear();
    if (resumed) {
      // Send PUBREL for received messages first, to free up the window.
      for (const message of this.flights.order) {
        if (message.state !== 'received') continue;
        this.exchanges.begin();
        if (message.commits === 0) link.release(packetIdOf(message));
      }
      for (const message of this.flights.order)
        if (message.state === 'sent' || message.state === 'refused') this.flights.owed.add(message);
    } else this.queue.startAgain();
    this.pump();
  }

  /**
   * Called on disconnect. QoS 0 messages are dropped unless `keepQos0`.
   * @param cut closed by the remote or the network
   */
  detach(keepQos0: boolean, cut: boolean): void {
    if (cut && this.link !== null) {
      this.blockage.cut(this.flights.unanswered());
      if (this.exchanges.mix) this.doubt();
    }
    this.refusals.end();
    this.link = null;
    this.queue.crowd.expect();
    if (!keepQos0) this.queue.dropQos0();
  }

  /** Reopens recently acknowledged messages, which the remote may have dropped. */
  private doubt(): void {
    this.window.cut(this.options.clock.mono() - this.openedMs);
    for (const message of this.doubts.take()) {
      message.state = 'sent';
      this.flights.byId.set(packetIdOf(message), message);
    }
  }

  /** Treats all acknowledgements as final. Called when we close the connection ourselves. */
  trust(): void {
    for (const message of this.doubts.take()) this.queue.sent(message);
    this.queue.settle();
  }

  /** Stops sending on this connection; in-flight messages can still be acknowledged. */
  hold(): void {
    this.held = true;
  }

  /** Sends as much as possible. Called when the window or the connection has room again. */
  pump(): void {
    const { link } = this;
    if (link === null || this.held || this.refusals.pausing) return;
    for (const message of this.flights.owed) {
      if (!link.room || !this.fits) return;
      this.flights.owed.delete(message);
      this.resend(message, link);
    }
    if (this.refusals.pending) return;
    const nowMs = this.options.clock.steady();
    for (let message = this.queue.waiting.peek(); message !== undefined; message = this.queue.waiting.peek()) {
      if (!isOpen(message)) this.flights.order.push(message);
      else if (message.expiresAt > 0 && message.expiresAt <= nowMs && !this.mayBeOpen(message))
        this.queue.skip(message, 'expired');
      else if (!link.room || !this.mayFly(message) || !this.send(message, link)) break;
      this.queue.waiting.shift();
    }
    this.queue.settle();
  }

  /** Handles PUBACK, PUBREC or PUBCOMP from the remote. */
  acknowledge(type: AckPacket['type'], packetId: number, reasonCode: number): void {
    const message = this.flights.byId.get(packetId);
    if (message === undefined) {
      // Complete an exchange that only the remote knows about.
      if (type === PUBREC && reasonCode < 0x80) this.link?.release(packetId);
      return;
    }
    // PUBCOMP without a preceding PUBREC does not prove that the remote has the message.
    if (type === PUBCOMP && message.state !== 'received') return;
    this.flights.owed.delete(message);
    if (reasonCode === QUOTA_EXCEEDED && message.state !== 'received' && this.refusals.add(message)) {
      if (message.sentQos === 2) this.exchanges.end();
    } else if (reasonCode >= 0x80 && type !== PUBCOMP) this.finish(message, 'refused-by-remote');
    else if (type === PUBACK || type === PUBCOMP) this.finish(message, null);
    else if (type === PUBREC) this.received(message);
  }

  private received(message: OutMessage): void {
    this.refusals.remove(message);
    if (message.state !== 'received') {
      message.state = 'received';
      if (message.spooled) {
        this.queue.records.mark(message.sequence);
        this.queue.commit(message);
      }
    }
    if (message.commits === 0) this.link?.release(packetIdOf(message));
  }

  stored(messages: readonly OutMessage[]): void {
    for (const message of messages) {
      if (--message.commits > 0 || message.state !== 'received') continue;
      if (this.flights.byId.get(packetIdOf(message)) === message) this.link?.release(packetIdOf(message));
    }
    this.pump();
  }

  /** Drops everything, in memory and in the journal, when the bridge is removed. */
  clear(): void {
    this.trust();
    this.queue.clear();
  }

  // ---- inside

  private get fits(): boolean {
    return this.inflight < (this.blockage.isolating ? 1 : this.window.size);
  }

  /** QoS 0 needs no in-flight slot, but stays in order. */
  private mayFly(message: OutMessage): boolean {
    if (message.qos === 0) return true;
    if (message.commits > 0) return false;
    return this.fits && this.flights.hasIdFor(message);
  }

  /** An exchange from a previous run may be open at the remote; dropping the message would leak its slot there. */
  private mayBeOpen({ again, qos }: OutMessage): boolean {
    return again && qos === 2 && this.resumed;
  }

  /** Returns false if its packet id is still in use. */
  private send(message: OutMessage, link: OutLink): boolean {
    const packetId = packetIdOf(message);
    if (message.qos > 0 && this.flights.byId.has(packetId)) return false;
    if (this.excludes(message.topic)) {
      if (this.mayBeOpen(message)) link.release(packetId);
      this.queue.skip(message, 'excluded');
      return true;
    }
    const qos = link.publish(message, packetId, message.again && this.resumed && message.qos > 0);
    if (qos < 0) this.queue.skip(message, 'too-large');
    else if (qos === 0) {
      this.queue.sent(message);
      if (message.spooled) this.flights.order.push(message);
    } else {
      message.state = 'sent';
      this.flights.add(message);
      this.flew(message, qos);
    }
    return true;
  }

  private resend(message: OutMessage, link: OutLink): void {
    const packetId = packetIdOf(message);
    // A refusal has ended the exchange [MQTT-4.4.0-2]: what follows is a new PUBLISH, not a retransmission.
    const dup = message.state !== 'refused';
    message.state = 'sent';
    if (this.excludes(message.topic)) {
      // The remote may hold the exchange open, and would take the next message with this id for a duplicate.
      if (dup && message.sentQos === 2) link.release(packetId);
      this.finish(message, 'excluded');
    } else if (!dup && message.expiresAt > 0 && message.expiresAt <= this.options.clock.steady())
      this.finish(message, 'expired');
    else this.flew(message, link.publish(message, packetId, dup));
  }

  private excludes(topic: string): boolean {
    for (const topicFilter of this.dropTopics) if (matches(topicFilter, topic)) return true;
    return false;
  }

  /** @param qos the QoS it was sent with, -1 = too large */
  private flew(message: OutMessage, qos: Qos | -1): void {
    if (qos < 0) {
      this.finish(message, 'too-large');
      return;
    }
    message.sentQos = qos as Qos;
    if (qos === 2) this.exchanges.begin();
    // The remote now advertises Maximum QoS 0, so there will be no acknowledgement.
    else if (qos === 0) this.finish(message, null);
  }

  private finish(message: OutMessage, failure: DropReason | null): void {
    this.refusals.remove(message);
    this.flights.byId.delete(packetIdOf(message));
    if (message.sentQos === 2) this.exchanges.end();
    this.window.done();
    if (failure !== null) this.queue.drop(message, failure);
    else if (message.sentQos === 1 && this.mayBeLost && this.doubts.add(message)) message.state = 'doubted';
    else this.queue.sent(message);
    this.queue.settle();
  }

  /** Whether a remote that disconnects now may have dropped messages it acknowledged. */
  private get mayBeLost(): boolean {
    return this.window.untold && this.exchanges.mix;
  }
}
