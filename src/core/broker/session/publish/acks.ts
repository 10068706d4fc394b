// Acknowledges a client's QoS 1 and 2 publishes. Acknowledgements are sent in arrival order [MQTT-4.6.0-2]
// [MQTT-4.6.0-3], and only after the message is accepted: routed and, where required, durable or queued for a peer.
// mqtt/ack-delay.ts says when that is.

import type { Writer } from '../../../base/bytes/writer.ts';
import { InOrder, type Settled } from '../../../base/collections/in-order.ts';
import { CLIENT_HELD_BYTES, type Held } from '../../../base/flow/held.ts';
import { AckDelay } from '../../../mqtt/ack-delay.ts';
import { ACK_BYTES, encodeAck, writeAck } from '../../../mqtt/codec/ack.ts';
import { AWAY_TOPIC } from '../../../mqtt/codec/batch.ts';
import { encodePublish } from '../../../mqtt/codec/publish.ts';
import type { Hold } from '../../../mqtt/message.ts';
import type { AckPacket, Version } from '../../../mqtt/packet.ts';
import { PUBACK, PUBCOMP, PUBREC } from '../../../mqtt/packet-type.ts';
import { PACKET_IDENTIFIER_NOT_FOUND, reasonText, SERVER_BUSY, SUCCESS } from '../../../mqtt/reason.ts';
import type { Core } from '../session.ts';

/** Acknowledgements leave in order, so one that waits for a failing disk holds up all later ones. */
const RECOVERY_MS = 30_000;

interface Waiting extends Settled {
  readonly type: AckPacket['type'];
  readonly packetId: number;
  readonly bytes: number;
  reasonCode: number;
  /** The failure is a refusal: the message was not accepted. */
  refused: boolean;
  notifies: boolean;
}

/** Callbacks to the owner of the acknowledgements. */
export interface AckUser {
  /** The session outlives the connection, and the client resends unacknowledged messages. */
  readonly resumable: boolean;
  /** Called when the hold is released, even if the connection has closed. */
  settled(type: AckPacket['type'], packetId: number, hold: Hold): void;
  /** Called just before the acknowledgement is written. */
  answered(type: AckPacket['type'], packetId: number, reasonCode: number): void;
  /** Closes the connection for a failure that no acknowledgement can report. */
  failed(packetId: number, reasonCode: number): void;
}

type AckParts = Pick<Core, 'held' | 'journal' | 'clock' | 'newConnections'>;

export class Acks {
  /** The client has asked for that in its CONNECT: see mqtt/bridge-mark.ts. */
  keepsOrder = false;
  private readonly waiting = new InOrder<Waiting>((entry) => this.leave(entry));
  private pubacks = 0;
  private bytes = 0;
  private readonly held: Held;
  private readonly parts: AckParts;
  /** null until an acknowledgement has had to wait, so that messages that are not stored never read the clock. */
  private delay: AckDelay | null = null;
  private readonly connackMs: number;
  private roundTripMs = -1;
  private onDrained: (() => void) | null = null;
  private lowWaterMark = 0;
  /** A pending failure will close the connection. Later messages would overtake the one that must be resent. */
  private failing = false;
  private readonly writer: Writer;
  private readonly version: Version;
  private readonly reasonStrings: boolean;
  private readonly user: AckUser;

  constructor(writer: Writer, version: Version, user: AckUser, reasonStrings: boolean, parts: AckParts) {
    this.parts = parts;
    this.held = parts.held;
    this.connackMs = parts.clock.mono();
    this.writer = writer;
    this.version = version;
    this.user = user;
    this.reasonStrings = reasonStrings;
  }

  /** Number of pending acknowledgements. */
  get unanswered(): number {
    return this.waiting.length;
  }

  /** Number of unacknowledged QoS 1 publishes. */
  get unacknowledged(): number {
    return this.pubacks;
  }

  /** The client has made a request. The first one after CONNACK shows how long its round trip is at most. */
  heard(): void {
    if (this.roundTripMs < 0) this.roundTripMs = this.parts.clock.mono() - this.connackMs;
  }

  /** A message of QoS 1 or 2 has arrived. Returns its Hold.delayMs. */
  published(): number {
    if (this.delay !== null) return this.delay.published(this.unanswered);
    this.heard();
    return this.parts.newConnections.delayMs;
  }

  /** The acknowledgement of that message waits for `hold`. */
  waitsFor(hold: Hold): void {
    const { parts } = this;
    if (parts.journal.ackDelayMs === 0 || !hold.open) return;
    if (this.delay === null) {
      this.delay = new AckDelay(parts, this.roundTripMs, parts.newConnections);
      this.delay.published(0);
    }
    this.delay.held(hold);
  }

  /** The code for a failure after which the message may come again. One that no acknowledgement has will close. */
  deferral(reasonCode: number): number {
    return this.keepsOrder && reasonCode >= 0x80 ? SERVER_BUSY : reasonCode;
  }

  /** The client cannot go on until the pending acknowledgements are sent. */
  hurry(): void {
    if (this.waiting.length > 0) this.parts.journal.hurry();
  }

  /**
   * Whether reading should pause: `most` acknowledgements or too many bytes are pending, or any are while the global
   * limit is exceeded or one of them will close the connection.
   */
  isFull(most: number): boolean {
    const count = this.waiting.length;
    return count > 0 && (this.failing || count >= most || this.bytes >= CLIENT_HELD_BYTES || this.held.exceeded);
  }

  /** Resolves when the pending acknowledgements are down to half the limits of isFull(). */
  whenDrained(most: number): Promise<void> {
    this.lowWaterMark = this.failing ? 0 : most >> 1;
    this.hurry();
    return new Promise((resolve) => {
      this.onDrained = resolve;
    });
  }

  /** Resolves when nothing is pending, or on close(). */
  emptied(): Promise<void> {
    return this.waiting.length === 0 ? Promise.resolve() : this.whenDrained(0);
  }

  /**
   * Acknowledges now, or once `hold` is done and all earlier acknowledgements are sent.
   * @param bytes memory charged for the message while it is pending
   * @param notifies a failure is announced on AWAY_TOPIC, unless a receiver refuses the message while the disk works
   */
  answer(
    type: AckPacket['type'],
    packetId: number,
    reasonCode: number,
    hold: Hold | null,
    bytes = 0,
    notifies = false,
  ): void {
    if (this.waiting.length === 0 && (hold === null || (!hold.open && hold.outcome === SUCCESS))) {
      if (notifies) this.notify(reasonCode);
      this.write(type, packetId, reasonCode, true);
    } else this.postpone({ type, packetId, bytes, reasonCode, refused: true, notifies, settled: hold === null }, hold);
  }

  /** Apart from answer(), which would otherwise allocate the scope of the callback for every message. */
  private postpone(entry: Waiting, hold: Hold | null): void {
    const { type, bytes, reasonCode } = entry;
    this.waiting.push(entry);
    this.bytes += bytes;
    if (type === PUBACK) this.pubacks++;
    const heldCode = hold === null || this.isRecoverable(type, hold) ? SUCCESS : this.deferral(hold.outcome);
    this.failing ||= fatal(type, Math.max(reasonCode, heldCode), this.version);
    if (hold === null) return;
    this.held.bytes += bytes;
    hold.whenDone((held) => {
      if (this.isRecoverable(type, hold)) this.awaitStore(entry, hold);
      else this.settle(entry, hold, held);
    });
  }

  /** Discards pending acknowledgements when the connection closes. */
  close(): void {
    this.waiting.clear();
    const { onDrained } = this;
    this.onDrained = null;
    onDrained?.();
  }

  private settle(entry: Waiting, hold: Hold, reasonCode: number): void {
    this.held.bytes -= entry.bytes;
    if (reasonCode > entry.reasonCode) entry.reasonCode = this.deferral(reasonCode);
    entry.refused = hold.refused;
    entry.notifies &&= !hold.refused || (this.parts.journal.diskFault ?? null) !== null;
    this.user.settled(entry.type, entry.packetId, hold);
    this.waiting.settle(entry);
    if (this.onDrained !== null) this.checkDrained();
  }

  /**
   * Whether the write of a QoS 2 message has failed after its delivery, and the client has no session. It could only
   * publish the message as a new one, so its PUBREC waits for the store to recover.
   */
  private isRecoverable(type: AckPacket['type'], hold: Hold): boolean {
    return hold.outcome >= 0x80 && type === PUBREC && !hold.refused && !this.user.resumable;
  }

  private awaitStore(entry: Waiting, hold: Hold): void {
    const settle = (reasonCode: number): void => {
      timer.cancel();
      if (!entry.settled) this.settle(entry, hold, reasonCode);
    };
    const timer = this.parts.clock.after(RECOVERY_MS, () => settle(hold.outcome));
    this.parts.journal.whenDurable(() => settle(SUCCESS));
  }

  private leave(entry: Waiting): void {
    this.bytes -= entry.bytes;
    this.delay?.answered();
    if (entry.type === PUBACK) this.pubacks--;
    if (entry.notifies) this.notify(entry.reasonCode);
    this.write(entry.type, entry.packetId, entry.reasonCode, entry.refused);
  }

  private notify(reasonCode: number): void {
    if (reasonCode < 0x80 || this.writer.closed) return;
    const content = { topic: AWAY_TOPIC, payload: Buffer.alloc(0), qos: 0, retain: false, properties: null } as const;
    const packet = encodePublish(this.version, { ...content, dup: false, packetId: 0 });
    this.writer.append(packet, 0, packet.length);
  }

  private checkDrained(): void {
    const { onDrained, held } = this;
    const count = this.waiting.length;
    if (onDrained === null || count > this.lowWaterMark || this.bytes > CLIENT_HELD_BYTES / 2) return;
    if (count > 0 && held.exceeded) return;
    this.onDrained = null;
    onDrained();
  }

  /**
   * A failing PUBREC would end the exchange although the message is already being delivered, so the client's retry
   * would be a duplicate. A resumable client is instead made to resend the same packet, which is acknowledged once
   * stored [MQTT-4.4.0-1].
   */
  private mustComeAgain(type: AckPacket['type']): boolean {
    return type === PUBREC && this.user.resumable;
  }

  private write(type: AckPacket['type'], packetId: number, reasonCode: number, refused: boolean): void {
    const writer = this.writer;
    if (writer.closed) return;
    if (reasonCode >= 0x80 && (fatal(type, reasonCode, this.version) || (!refused && this.mustComeAgain(type)))) {
      this.user.failed(packetId, reasonCode);
      return;
    }
    this.user.answered(type, packetId, reasonCode);
    if (this.version === 5 && reasonCode !== SUCCESS) {
      this.writeWithReason(type, packetId, reasonCode);
      return;
    }
    writer.reserve(ACK_BYTES);
    writeAck(writer.block, writer.at, type, packetId);
    writer.advance(ACK_BYTES);
  }

  private writeWithReason(type: AckPacket['type'], packetId: number, reasonCode: number): void {
    const properties = this.reasonStrings && reasonCode >= 0x80 ? { reasonString: reasonText(reasonCode) } : null;
    const packet = encodeAck(5, type, packetId, reasonCode, properties);
    this.writer.append(packet, 0, packet.length);
  }
}

/** Whether a failure cannot be reported: none can before 5.0, and PUBCOMP only has "identifier not found". */
function fatal(type: AckPacket['type'], reasonCode: number, version: Version): boolean {
  if (reasonCode < 0x80 || (type === PUBCOMP && reasonCode === PACKET_IDENTIFIER_NOT_FOUND)) return false;
  return type === PUBCOMP || version < 5 || reasonCode === SERVER_BUSY;
}
