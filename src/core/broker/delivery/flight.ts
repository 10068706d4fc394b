// The sending side of a session's QoS 1 and 2 exchanges. Tracks each from PUBLISH to its last acknowledgement. Made by
// outbox.ts, which decides what is sent and when. A packet must not be sent until the state it depends on is durable.
// Sources: MQTT 5.0 and 3.1.1 sections 4.3.2, 4.3.3 and 4.4.
import type { Message, Publication } from '../../mqtt/message.ts';
import { PACKET_IDENTIFIER_NOT_FOUND, SUCCESS } from '../../mqtt/reason.ts';
import type { Entry, Envelope, SessionQueue } from '../../queue/queue.ts';
import type { Acknowledgements } from './delivery.ts';
import { FREE, type Inflight, RELEASED, SENT_QOS1, SENT_QOS2 } from './inflight.ts';
import type { Sender } from './sender.ts';

/** The outbox, as its exchanges see it. */
export interface FlightOwner {
  readonly peer: Sender | null;
  /** Set while an entry is in flight. */
  readonly queue: SessionQueue | null;
  /** Whether the client may still read it; if not, the drop is counted. */
  permitted(entry: Entry): boolean;
  /** Hands a message that could not be sent, and is counted as dropped, to another member. True if stored there. */
  pass(share: string | null, message: Message): boolean;
  /** Does so for an entry that is too large, and counts it as dropped only if no other member can take it. */
  reassign(entry: Entry): boolean;
  /** An entry's exchange has ended. `handedOver`: another session has stored its message. */
  forget(entry: Entry, delivered: boolean, handedOver: boolean): void;
  windowOpened(): void;
}

interface Unsent {
  readonly peer: Sender;
  readonly again: boolean;
  stored: boolean;
}

export class Flight implements Acknowledgements {
  private readonly owner: FlightOwner;
  private readonly inflight: Inflight;
  /** In order, the PUBLISH packets that wait for a commit. Created on first use. */
  private unsent: Map<Entry, Unsent> | null = null;
  /** Unacknowledged messages that have passed those. */
  private overtakers: Set<Entry> | null = null;
  /** PUBREL packets waiting for their PUBREC to be committed. */
  private unreleased = 0;
  /** For entries that were sent ahead of the queue: where they stand among the sequences of the others. */
  private ranks: WeakMap<Entry, number> | null = null;

  constructor(owner: FlightOwner, inflight: Inflight) {
    this.owner = owner;
    this.inflight = inflight;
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
      if (entry !== null) this.owner.queue?.mark(entry, 'received', packetId);
      if (entry?.stored === true) {
        // PUBREL frees the identifier at the client, so a PUBLISH resent after a crash would count as a new message.
        this.releaseWhenStored(peer, packetId);
        return true;
      }
    }
    if (peer === null || reasonCode >= 0x80) return true;
    // After a PUBREL the client would take the coming retransmission for a new message [MQTT-4.3.3-6].
    if (state === FREE && this.owner.queue?.resending === true) return true;
    if (state === FREE) peer.release(packetId, PACKET_IDENTIFIER_NOT_FOUND);
    else this.release(peer, packetId);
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
   * Sends a new message that is kept until it is acknowledged. `publication` is its view. True when another session has
   * stored it instead.
   */
  send(peer: Sender, queue: SessionQueue, envelope: Envelope, publication: Publication): boolean {
    const packetId = this.inflight.take(envelope.qos === 1 ? SENT_QOS1 : SENT_QOS2, null);
    const entry = queue.pass(publication.message(), envelope, packetId);
    this.inflight.keep(entry);
    if (queue.length > 0) (this.ranks ??= new WeakMap()).set(entry, (queue.peek() ?? entry).sequence - 0.5);
    if (this.mustWait(entry) && !mustMove(peer, publication, entry, false)) {
      this.writeWhenStored(peer, entry, false);
      return false;
    }
    return this.write(peer, publication, entry, false);
  }

  /** Sends a taken QoS 1 or 2 entry; a retransmission keeps its identifier and gets DUP. */
  sendQueued(peer: Sender, queue: SessionQueue, entry: Entry): void {
    const again = entry.state !== 'queued';
    const received = entry.state === 'received';
    const state = received ? RELEASED : entry.qos === 1 ? SENT_QOS1 : SENT_QOS2;
    let { packetId } = entry;
    if (packetId > 0 && this.inflight.state(packetId) === FREE) this.inflight.restore(packetId, state, entry);
    else packetId = this.inflight.take(state, entry);
    const recorded = again && packetId === entry.packetId && this.unsent?.has(entry) !== true;
    queue.mark(entry, received ? 'received' : 'sent', packetId);
    const view = peer.view(entry.message);
    if (received) this.release(peer, packetId);
    else if (recorded || !this.mustWait(entry) || mustMove(peer, view, entry, again))
      this.write(peer, view, entry, again);
    else this.writeWhenStored(peer, entry, again);
  }

  /**
   * Resends unacknowledged messages in their original order [MQTT-4.4.0-1]. Returns the entries beyond `window`, the
   * client's current Receive Maximum: they are no longer in flight and belong at the front of the queue.
   */
  resume(peer: Sender, window: number): Entry[] {
    let under = 0;
    const later: Entry[] = [];
    const rankOf = (entry: Entry): number => this.ranks?.get(entry) ?? entry.sequence;
    for (const entry of this.inflight.kept().sort((a, b) => rankOf(a) - rankOf(b))) {
      if (this.inflight.state(entry.packetId) === RELEASED) {
        this.release(peer, entry.packetId);
        under++;
      } else if (under < window) {
        under++;
        this.resend(peer, entry);
      } else later.push(entry);
    }
    for (const entry of later) this.inflight.free(entry.packetId);
    for (const entry of later) if (this.overtakers?.delete(entry) === true) this.writeStored();
    return later;
  }

  /**
   * The connection has ended: entries whose first PUBLISH still waited for its commit are queued again. They are
   * recorded as unsent, so that another member of a shared subscription may get them, also after a restart.
   */
  recall(queue: SessionQueue): void {
    if (this.unsent === null) return;
    const recalled: Entry[] = [];
    for (const [entry, { again }] of this.unsent) {
      // One that has passed the queue would fall behind it.
      if (again || !this.isOpen(entry) || this.ranks?.has(entry) === true) continue;
      this.unsent.delete(entry);
      this.inflight.free(entry.packetId);
      queue.mark(entry, 'queued', 0);
      recalled.push(entry);
    }
    queue.putBack(recalled);
  }

  // ---- inside

  /**
   * A QoS 2 PUBLISH waits until its Packet Identifier is durable: after a crash it must be resent with the same one, or
   * the client would see a new message. Later messages wait too, to preserve order across QoS levels.
   */
  private mustWait(entry: Entry): boolean {
    return entry.stored && (entry.qos === 2 || (this.unsent?.size ?? 0) > 0);
  }

  private writeWhenStored(peer: Sender, entry: Entry, again: boolean): void {
    const { queue } = this.owner;
    const packet: Unsent = { peer, again, stored: false };
    (this.unsent ??= new Map()).set(entry, packet);
    queue?.whenStored(() => {
      packet.stored = true;
      this.writeStored();
      if (entry.qos === 1 && queue.diskFails) this.overtake();
    }, entry.qos === 1);
  }

  /** QoS 1 waits only for the sake of order, so it does not wait for a disk that keeps failing. */
  private overtake(): void {
    for (const [entry, packet] of this.unsent ?? []) {
      if (entry.qos === 1 && !packet.stored) return;
      if (entry.qos === 2 || packet.peer !== this.owner.peer || this.inflight.entry(entry.packetId) !== entry) continue;
      (this.overtakers ??= new Set()).add(entry);
      this.writeUnsent(entry, packet);
    }
  }

  /** Retransmissions follow the queue's order, so overtakers must be acknowledged first [MQTT-4.6.0-1]. */
  private writeStored(): void {
    for (const [entry, packet] of this.unsent ?? []) {
      if (!packet.stored || (this.overtakers?.size ?? 0) > 0) return;
      this.writeUnsent(entry, packet);
    }
  }

  private writeUnsent(entry: Entry, { peer, again }: Unsent): void {
    this.unsent?.delete(entry);
    if (this.isOpen(entry) && this.owner.peer === peer) this.write(peer, peer.view(entry.message), entry, again);
  }

  /** Whether its PUBLISH has yet to be acknowledged. */
  private isOpen(entry: Entry): boolean {
    return this.inflight.entry(entry.packetId) === entry && this.inflight.state(entry.packetId) !== RELEASED;
  }

  private release(peer: Sender, packetId: number): void {
    if (this.unreleased > 0) this.releaseWhenStored(peer, packetId);
    else peer.release(packetId, SUCCESS);
  }

  /** A separate method: a closure in received() would allocate for every message, stored or not. */
  private releaseWhenStored(peer: Sender | null, packetId: number): void {
    this.unreleased++;
    this.owner.queue?.whenStored(() => {
      this.unreleased--;
      if (this.owner.peer === peer) peer?.release(packetId, SUCCESS);
    });
  }

  /** A message too large for the client counts as done; in a shared subscription it goes to another member. */
  private write(peer: Sender, publication: Publication, entry: Entry, dup: boolean): boolean {
    const { qos, retain, packetId, label } = entry;
    const moves = mustMove(peer, publication, entry, dup);
    if (!moves && peer.publish(publication, qos, retain, dup, packetId, entry.subscriptionIdentifiers)) return false;
    const stored = moves ? this.owner.reassign(entry) : mayMove(entry, dup) && this.owner.pass(label, entry.message);
    this.finish(packetId, false, stored);
    return stored;
  }

  private resend(peer: Sender, entry: Entry): void {
    if (!this.owner.permitted(entry)) this.finish(entry.packetId, false);
    else if (this.unsent?.has(entry) === true) this.writeWhenStored(peer, entry, true);
    else this.write(peer, peer.view(entry.message), entry, true);
  }

  private finish(packetId: number, delivered = true, handedOver = false): void {
    const entry = this.inflight.free(packetId);
    if (entry !== null) this.owner.forget(entry, delivered, handedOver);
    if (entry !== null && this.overtakers?.delete(entry) === true) this.writeStored();
    this.owner.windowOpened();
  }
}

/** A QoS 2 message that this member may have received must not go to another [MQTT-4.8.2-5]. */
function mayMove({ label, qos }: Entry, dup: boolean): boolean {
  return label !== null && (qos < 2 || !dup);
}

/** Asked before the commit too: once it is recorded as sent, a restart would keep it with this member. */
function mustMove(peer: Sender, publication: Publication, entry: Entry, dup: boolean): boolean {
  return mayMove(entry, dup) && !peer.takes(publication, entry.qos, entry.subscriptionIdentifiers);
}
