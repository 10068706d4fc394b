// Bounded, ordered queue for one remote broker, plus messages awaiting PUBACK or PUBCOMP. Used by bridge.ts. Survives
// reconnects, bridge restarts and, through the journal's spool, process restarts. Knows no sockets. Every message is
// either sent and acknowledged, or dropped and counted by reason.
//
//   waiting -> sent (-> doubted) -> done      QoS 1
//   waiting -> sent -> received -> done       QoS 2
//
// The packet id is derived from the sequence number, so after a crash a message is resent with the same id, and a
// remote that kept the session recognizes it (section 4.3.3, 4.4). At QoS 2 each step waits for a commit: PUBLISH for
// the message and its id, PUBREL for "received". At QoS 1 PUBLISH is sent immediately; if it is acknowledged before the
// commit, it is never written. Sources: MQTT 5.0 sections 4.3, 4.4, 4.9; 3.1.1 sections 4.3, 4.4.
import { Fifo } from '../../base/queue.ts';
import type { Message, Publication } from '../../mqtt/message.ts';
import type { AckPacket, Qos } from '../../mqtt/packet.ts';
import { PUBACK, PUBCOMP, PUBREC } from '../../mqtt/packet-type.ts';
import type { Properties } from '../../mqtt/property.ts';
import type { SpoolEntry } from '../../store/store.ts';
import type { DropReason } from '../counters.ts';
import { Crowd } from './crowd.ts';
import { Doubts } from './doubt.ts';
import { RemoteExchanges } from './exchanges.ts';
import { Flights } from './flights.ts';
import { isOpen, type OutLink, type OutMessage, outMessage, packetIdOf, restoredMessages } from './out-message.ts';
import { Passing } from './passing.ts';
import { Records, type RecordsOptions } from './records.ts';
import { encodeSpooled } from './spool.ts';
import { RuleTally } from './tally.ts';
import { Window } from './window.ts';

export interface RemoteOutboxOptions extends Omit<RecordsOptions<OutMessage>, 'stored'> {
  /** Limit on the total size of all messages. */
  readonly maxBytes: number;
}

/** Beyond this queue length, a message may wait a long time. */
const SHORT_QUEUE = 64;

export class MqttOutbox {
  /** Total size of queued and in-flight messages. */
  bytes = 0;
  /** Messages; 0 = no limit. Set by the bridge. */
  maxLength = 0;
  /** In-flight limit; 0 = as many as the remote can handle. Set by the bridge. */
  maxInflight = 0;
  /** Per-rule counters; the bridge sets the rules. */
  readonly tally = new RuleTally();
  /** Spooled messages that could not be read. */
  damaged = 0;
  private readonly options: RemoteOutboxOptions;
  private readonly waiting = new Fifo<OutMessage>();
  private readonly flights = new Flights();
  private readonly passing = new Passing();
  private resumed = false;
  private held = false;
  private readonly exchanges: RemoteExchanges;
  private readonly crowd: Crowd;
  private link: OutLink | null = null;
  private openedMs = 0;
  private readonly window = new Window();
  private readonly records: Records<OutMessage>;
  private readonly doubts: Doubts<OutMessage>;

  /** Restores messages from a previous run, with marks for those the remote had received. */
  constructor(options: RemoteOutboxOptions, restored: readonly SpoolEntry[], marks: readonly SpoolEntry[] = []) {
    this.options = options;
    const stored = (messages: readonly OutMessage[]): void => this.stored(messages);
    this.records = new Records({ ...options, stored }, restored, marks);
    this.doubts = new Doubts(options.clock, (message) => {
      this.sent(message);
      this.settle();
    });
    this.crowd = new Crowd(options.clock);
    this.exchanges = new RemoteExchanges(options.clock);
    this.crowd.expect();
    this.restore(restored, new Set(marks.map(({ sequence }) => sequence)));
  }

  /** Queued and in-flight messages. */
  get length(): number {
    return this.waiting.length + this.flights.byId.size;
  }

  get inflight(): number {
    return this.flights.count;
  }

  /**
   * Enqueues a message. Any result other than 'taken' is already counted as a drop.
   * @param from its acknowledgement is delayed if `maxLength` is reached while the remote is online; null = cannot wait
   */
  take(
    message: Message,
    topic: string,
    qos: Qos,
    retain: boolean,
    rule: number,
    properties: Properties | null = message.properties,
    from: Publication | null = null,
  ): 'taken' | Extract<DropReason, 'queue-full' | 'store-full'> {
    const { records } = this;
    const { maxBytes } = this.options;
    const crowded = this.maxLength > 0 && this.length >= this.maxLength;
    const waits = crowded && qos > 0 && !this.crowd.dispersed ? from : null;
    if ((crowded && waits === null) || this.bytes + message.bytes > maxBytes) {
      this.tally.drop(rule, 'queue-full');
      return 'queue-full';
    }
    const spooled = qos > 0 && records.durable;
    if (spooled && !records.accepting && from?.promised !== true) {
      this.tally.drop(rule, 'store-full');
      return 'store-full';
    }
    if (this.link === null || this.length >= SHORT_QUEUE) message.settle();
    const { payload, expiresAt, bytes } = message;
    const form = { topic, payload, qos, retain, properties, expiresAt, rule };
    const sequence = spooled ? records.put(encodeSpooled(form)) : records.number();
    const taken = outMessage(form, sequence, bytes, spooled);
    this.waiting.push(taken);
    if (spooled && qos === 2) this.commit(taken);
    this.bytes += bytes;
    if (waits !== null) this.crowd.join(waits.hold());
    this.pump();
    return 'taken';
  }

  /** Sends a QoS 0 message without queueing. Returns false if offline, congested, or other messages come first. */
  pass(publication: Publication, topic: string, retain: boolean, properties: Properties | null, rule: number): boolean {
    const { link, passing } = this;
    if (link === null || this.held || !link.room || this.waiting.length > 0 || this.flights.owed.size > 0) return false;
    passing.load(publication, topic, retain, properties);
    if (link.publish(passing, 0, false) < 0) this.tally.drop(rule, 'too-large');
    else this.tally.forwarded(rule, passing.payload.length);
    return true;
  }

  /**
   * Called on connect. `resumed`: the remote still has the session, so in-flight messages are resent with their
   * original packet ids [MQTT-4.4.0-1].
   */
  attach(link: OutLink, resumed: boolean): void {
    this.link = link;
    this.crowd.back();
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
      for (const message of this.flights.order) if (message.state === 'sent') this.flights.owed.add(message);
    } else this.startAgain();
    this.pump();
  }

  /** A new session knows nothing of in-flight messages: requeue them at the front as new ones. */
  private startAgain(): void {
    // A mark that survived a crash would cause a PUBREL for a message the remote does not have.
    const unmarked = this.records.unmark();
    for (const message of [...this.flights.order].reverse()) {
      if (isOpen(message)) {
        message.state = 'waiting';
        if (unmarked && message.qos === 2) this.commit(message);
      }
      this.waiting.unshift(message);
    }
    this.flights.clear();
    for (const message of this.waiting) message.again = false;
  }

  /**
   * Called on disconnect. QoS 0 messages are dropped unless `keepQos0`.
   * @param cut closed by the remote or the network
   */
  detach(keepQos0: boolean, cut: boolean): void {
    if (cut && this.link !== null && this.exchanges.mix) this.doubt();
    this.link = null;
    this.crowd.expect();
    if (keepQos0) return;
    for (let left = this.waiting.length; left > 0; left--) {
      const message = this.waiting.shift();
      if (message === undefined) return;
      if (message.qos > 0 || message.state === 'done') this.waiting.push(message);
      else this.drop(message, 'away');
    }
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
    for (const message of this.doubts.take()) this.sent(message);
    this.settle();
  }

  /** Stops sending on this connection; in-flight messages can still be acknowledged. */
  hold(): void {
    this.held = true;
  }

  /** Sends as much as possible. Called when the window or the connection has room again. */
  pump(): void {
    const { link } = this;
    if (link === null || this.held) return;
    for (const message of this.flights.owed) {
      if (!link.room || !this.fits) return;
      this.flights.owed.delete(message);
      this.flew(message, link.publish(message, packetIdOf(message), true));
    }
    const nowMs = this.options.clock.steady();
    for (let message = this.waiting.peek(); message !== undefined; message = this.waiting.peek()) {
      if (!isOpen(message)) this.flights.order.push(message);
      else if (message.expiresAt > 0 && message.expiresAt <= nowMs && !this.mayBeOpen(message))
        this.skip(message, 'expired');
      else if (!link.room || !this.mayFly(message) || !this.send(message, link)) break;
      this.waiting.shift();
    }
    this.settle();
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
    if (reasonCode >= 0x80 && type !== PUBCOMP) this.finish(message, 'refused-by-remote');
    else if (type === PUBACK || type === PUBCOMP) this.finish(message, null);
    else if (type === PUBREC) this.received(message);
  }

  private received(message: OutMessage): void {
    if (message.state !== 'received') {
      message.state = 'received';
      if (message.spooled) {
        this.records.mark(message.sequence);
        this.commit(message);
      }
    }
    if (message.commits === 0) this.link?.release(packetIdOf(message));
  }

  /** Delays this message's next packet until its journal changes are committed. */
  private commit(message: OutMessage): void {
    message.commits++;
    this.records.settle(message);
  }

  private stored(messages: readonly OutMessage[]): void {
    for (const message of messages) {
      if (--message.commits > 0 || message.state !== 'received') continue;
      if (this.flights.byId.get(packetIdOf(message)) === message) this.link?.release(packetIdOf(message));
    }
    this.pump();
  }

  /** Drops everything, in memory and in the journal, when the bridge is removed. */
  clear(): void {
    this.trust();
    this.crowd.release(0);
    for (const message of this.flights.byId.values()) this.drop(message, 'stopped');
    for (const message of this.waiting) if (message.state !== 'done') this.drop(message, 'stopped');
    this.waiting.clear();
    this.flights.clear();
    this.records.clear();
  }

  // ---- inside

  private restore(entries: readonly SpoolEntry[], marks: ReadonlySet<number>): void {
    for (const message of restoredMessages(entries, marks)) {
      if (message === null) this.damaged++;
      else {
        this.bytes += message.bytes;
        if (message.state === 'waiting') this.waiting.push(message);
        else this.flights.add(message);
      }
    }
  }

  private get fits(): boolean {
    return this.inflight < this.window.size;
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
    const qos = link.publish(message, packetId, message.again && this.resumed && message.qos > 0);
    if (qos < 0) this.skip(message, 'too-large');
    else if (qos === 0) {
      this.sent(message);
      if (message.spooled) this.flights.order.push(message);
    } else {
      message.state = 'sent';
      this.flights.add(message);
      this.flew(message, qos);
    }
    return true;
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

  private skip(message: OutMessage, reason: DropReason): void {
    this.drop(message, reason);
    if (message.spooled) this.flights.order.push(message);
  }

  private finish(message: OutMessage, failure: DropReason | null): void {
    this.flights.byId.delete(packetIdOf(message));
    if (message.sentQos === 2) this.exchanges.end();
    this.window.done();
    if (failure !== null) this.drop(message, failure);
    else if (message.sentQos === 1 && this.mayBeLost && this.doubts.add(message)) message.state = 'doubted';
    else this.sent(message);
    this.settle();
  }

  /** Whether a remote that disconnects now may have dropped messages it acknowledged. */
  private get mayBeLost(): boolean {
    return this.window.untold && this.exchanges.mix;
  }

  private sent(message: OutMessage): void {
    message.state = 'done';
    this.bytes -= message.bytes;
    this.tally.forwarded(message.rule, message.payload.length);
  }

  private drop(message: OutMessage, reason: DropReason): void {
    message.state = 'done';
    this.bytes -= message.bytes;
    this.tally.drop(message.rule, reason);
  }

  /** Removes the leading run of completed messages. */
  private settle(): void {
    const last = this.flights.shiftDone();
    if (last >= 0) this.records.forget(last);
    if (this.crowd.size > 0) this.crowd.release(Math.max(0, this.length - this.maxLength));
  }
}
