// The sending side of a session's QoS 1 and 2 exchanges. Tracks each from PUBLISH to its last acknowledgement. Made by
// outbox.ts, which decides what is sent and when. A packet must not be sent until the state it depends on is durable.
// Sources: MQTT 5.0 and 3.1.1 sections 4.3.2, 4.3.3 and 4.4.
import { Hold, type Message, type Publication } from '../../mqtt/message.ts';
import { PACKET_IDENTIFIER_NOT_FOUND, SUCCESS } from '../../mqtt/reason.ts';
import type { Journal } from '../../store/store.ts';
import type { Acknowledgements } from './delivery.ts';
import { type Entry, identifiersOf } from './entry.ts';
import { FREE, type Inflight, RELEASED, SENT_QOS1, SENT_QOS2 } from './inflight.ts';
import type { Sender } from './sender.ts';

/** The outbox, as its exchanges see it. */
export interface FlightOwner {
  readonly clientId: string;
  readonly peer: Sender | null;
  deliverable(entry: Entry): boolean;
  pass(share: string | null, message: Message): boolean;
  forget(entry: Entry, handedOver: boolean): void;
  windowOpened(): void;
}

export class Flight implements Acknowledgements {
  private readonly owner: FlightOwner;
  private readonly inflight: Inflight;
  private readonly journal: Journal;
  /** Messages waiting for their Packet Identifier to be committed. */
  private unsettled = 0;
  /** Identifiers that resume() put back in the queue and that have not been sent again yet. */
  private requeued: Set<number> | null = null;

  constructor(owner: FlightOwner, inflight: Inflight, journal: Journal) {
    this.owner = owner;
    this.inflight = inflight;
    this.journal = journal;
  }

  // ---- from the client

  /** PUBACK. Returns false if none is expected for this identifier. */
  acknowledge(packetId: number): boolean {
    if (this.inflight.state(packetId) !== SENT_QOS1) return false;
    this.finish(packetId);
    return true;
  }

  /**
   * PUBREC: answers PUBREL, or nothing when the client refused the message (reason code 0x80 and above) [MQTT-4.3.3-4].
   */
  received(packetId: number, reasonCode: number): boolean {
    const peer = this.owner.peer;
    const state = this.inflight.state(packetId);
    if (state === SENT_QOS1) return false;
    if (state === SENT_QOS2 && reasonCode >= 0x80) {
      this.finish(packetId);
      return true;
    }
    if (state === SENT_QOS2) {
      this.inflight.setState(packetId, RELEASED);
      const entry = this.inflight.entry(packetId);
      if (entry !== null) entry.state = 'received';
      if (entry?.stored === true) {
        // PUBREL frees the identifier at the client, so a PUBLISH resent after a crash would count as a new message.
        this.journal.messageState(this.owner.clientId, entry.sequence, 'received', packetId);
        this.releaseWhenStored(peer, packetId);
        return true;
      }
    }
    if (peer === null || reasonCode >= 0x80) return true;
    // After a PUBREL the client would take the coming retransmission for a new message [MQTT-4.3.3-6].
    if (state === FREE && this.requeued?.has(packetId)) return true;
    const known = state === SENT_QOS2 || state === RELEASED;
    peer.release(packetId, known ? SUCCESS : PACKET_IDENTIFIER_NOT_FOUND);
    return true;
  }

  waits(packetId: number): boolean {
    return this.inflight.state(packetId) !== FREE;
  }

  /** PUBCOMP. Returns false if none is expected for this identifier. */
  complete(packetId: number): boolean {
    if (this.inflight.state(packetId) !== RELEASED) return false;
    this.finish(packetId);
    return true;
  }

  // ---- from the outbox

  /**
   * Sends an entry that is kept until it is acknowledged. `publication` is its view. True when another session has
   * stored it instead.
   */
  send(peer: Sender, entry: Entry, publication: Publication): boolean {
    entry.packetId = this.inflight.take(entry.qos === 1 ? SENT_QOS1 : SENT_QOS2, entry);
    entry.state = 'sent';
    if (entry.stored) this.journal.messageQueued(this.owner.clientId, entry);
    if (this.mustWait(entry)) {
      this.writeWhenStored(peer, entry, false);
      return false;
    }
    return this.write(peer, publication, entry, false);
  }

  /** Sends a queued QoS 1 or 2 entry; a retransmission keeps its identifier and gets DUP. */
  sendQueued(peer: Sender, entry: Entry): void {
    const again = entry.state !== 'queued';
    this.requeued?.delete(entry.packetId);
    const state = entry.qos === 1 ? SENT_QOS1 : SENT_QOS2;
    if (entry.packetId > 0 && this.inflight.state(entry.packetId) === FREE)
      this.inflight.restore(entry.packetId, state, entry);
    else entry.packetId = this.inflight.take(state, entry);
    entry.state = 'sent';
    if (entry.stored) this.journal.messageState(this.owner.clientId, entry.sequence, 'sent', entry.packetId);
    if (this.mustWait(entry)) this.writeWhenStored(peer, entry, again);
    else this.write(peer, peer.view(entry.message), entry, again);
  }

  /**
   * Resends unacknowledged messages in their original order [MQTT-4.4.0-1]. Returns the entries beyond `window`, the
   * client's current Receive Maximum: they are no longer in flight and belong at the front of the queue.
   */
  resume(peer: Sender, window: number): Entry[] {
    let under = 0;
    const later: Entry[] = [];
    for (const entry of this.inflight.kept()) {
      if (this.inflight.state(entry.packetId) === RELEASED) {
        peer.release(entry.packetId, SUCCESS);
        under++;
      } else if (under < window) {
        under++;
        this.resend(peer, entry);
      } else later.push(entry);
    }
    for (const entry of later) this.inflight.free(entry.packetId);
    for (const { packetId } of later) (this.requeued ??= new Set()).add(packetId);
    return later;
  }

  // ---- inside

  /**
   * A QoS 2 PUBLISH waits until its Packet Identifier is durable: after a crash it must be resent with the same one, or
   * the client would see a new message. Later messages wait too, to preserve order across QoS levels.
   */
  private mustWait(entry: Entry): boolean {
    return entry.stored && (entry.qos === 2 || this.unsettled > 0);
  }

  private writeWhenStored(peer: Sender, entry: Entry, again: boolean): void {
    const { packetId, qos } = entry;
    this.unsettled++;
    this.whenStored(() => {
      this.unsettled--;
      const waits = qos === 1 ? SENT_QOS1 : SENT_QOS2;
      if (
        this.owner.peer !== peer ||
        this.inflight.state(packetId) !== waits ||
        this.inflight.entry(packetId) !== entry
      )
        return;
      this.write(peer, peer.view(entry.message), entry, again);
    });
  }

  /** A separate method: a closure in received() would allocate for every message, stored or not. */
  private releaseWhenStored(peer: Sender | null, packetId: number): void {
    this.whenStored(() => {
      if (this.owner.peer === peer) peer?.release(packetId, SUCCESS);
    });
  }

  /** Calls `then` once all changes so far are durable, or the commit has failed. */
  private whenStored(then: () => void): void {
    const hold = new Hold();
    this.journal.barrierAll(hold);
    hold.whenDone(then);
  }

  /** A message too large for the client counts as done; in a shared subscription it goes to another member. */
  private write(peer: Sender, publication: Publication, entry: Entry, dup: boolean): boolean {
    const { qos, retain, packetId, share } = entry;
    if (peer.publish(publication, qos, retain, dup, packetId, identifiersOf(entry))) return false;
    // A QoS 2 message that this member may have received must not go to another [MQTT-4.8.2-5].
    const stored = !(dup && qos === 2) && this.owner.pass(share, entry.message);
    this.finish(packetId, stored);
    return stored;
  }

  private resend(peer: Sender, entry: Entry): void {
    if (!this.owner.deliverable(entry)) {
      this.finish(entry.packetId);
      return;
    }
    this.write(peer, peer.view(entry.message), entry, true);
  }

  private finish(packetId: number, handedOver = false): void {
    const entry = this.inflight.free(packetId);
    if (entry !== null) this.owner.forget(entry, handedOver);
    this.owner.windowOpened();
  }
}
