// One client's queued and unacknowledged packets for one server. Made by leg.ts, which does the sending. Order is
// preserved; bytes count against the client's memory. Sources: MQTT 5.0 sections 4.3 (exchanges), 4.4 (retransmission),
// 4.9 (Receive Maximum).
import { encodeAck } from '../../../core/mqtt/codec/ack.ts';
import type { Version } from '../../../core/mqtt/packet.ts';
import { PUBACK, PUBCOMP, PUBLISH, PUBREC, PUBREL } from '../../../core/mqtt/packet-type.ts';
import type { ClientMemory } from './held.ts';

const DUP = 8;
/** First byte without DUP and RETAIN. */
const QOS_2_PUBLISH = (PUBLISH << 4) | 4;
export const ID_COUNT = 65_535;
const FULL_BYTES = 128 * 1024;

interface Waiting {
  readonly bytes: Buffer;
  /** 0 = QoS 0. */
  readonly packetId: number;
}

export class ServerOutbox {
  /** The server's limit on QoS 1 and 2 messages in flight. */
  receiveMaximum = ID_COUNT;
  private readonly held: ClientMemory;
  private readonly keepsCopies: boolean;
  private queue: Waiting[] = [];
  /** Bytes of queued packets. */
  private waitingBytes = 0;
  /** Index of the first queued packet. */
  private head = 0;
  /** QoS 1 and 2 PUBLISH, SUBSCRIBE and UNSUBSCRIBE in flight: a copy, or just the first byte if none is kept. */
  private sent = new Map<number, Buffer | number>();
  /** QoS 2 exchanges past PUBREC; true = the client has sent PUBREL. */
  private readonly releasing = new Map<number, boolean>();
  private publishing = 0;
  private readonly onFull: (on: boolean) => void;
  /** State of the first connection attempt, during which a long queue pauses the client. */
  private first: 'opening' | 'full' | 'over' = 'opening';

  /**
   * `keepsCopies`: resend unacknowledged packets after a reconnect. `onFull` is called with true if the client
   * should be paused before settle(), then once with false.
   */
  constructor(held: ClientMemory, keepsCopies: boolean, onFull: (on: boolean) => void) {
    this.held = held;
    this.keepsCopies = keepsCopies;
    this.onFull = onFull;
  }

  /** Number of queued packets. */
  get waitingCount(): number {
    return this.queue.length - this.head;
  }

  get hasQos2(): boolean {
    return this.releasing.size > 0 || this.awaitsPubrec;
  }

  get awaitsPubrec(): boolean {
    for (const one of this.sent.values()) if (isQos2(firstOf(one))) return true;
    return false;
  }

  /** The identifiers of the QoS 2 exchanges that the server may still hold. */
  get openQos2(): number[] {
    const unanswered = [...this.sent].flatMap(([packetId, one]) => (isQos2(firstOf(one)) ? [packetId] : []));
    return [...unanswered, ...this.releasing.keys()];
  }

  /** Whether a packet with this first byte has to wait for acknowledgements [MQTT-3.3.4-9]. */
  mustWait(first: number): boolean {
    return first >> 4 === PUBLISH && (first & 6) !== 0 && this.publishing >= this.receiveMaximum;
  }

  /** Records a packet with an identifier before it is sent. False if out of memory. */
  note(bytes: Buffer, packetId: number): boolean {
    const { held, sent, keepsCopies } = this;
    if (keepsCopies && !held.take(bytes.length)) return false;
    const before = sent.get(packetId);
    if (typeof before === 'object') held.give(before.length);
    if (before === undefined && bytes[0] >> 4 === PUBLISH && !this.releasing.has(packetId)) this.publishing++;
    sent.set(packetId, keepsCopies ? Buffer.from(bytes) : bytes[0]);
    return true;
  }

  /** Queues a packet that cannot be sent now. False if out of memory. */
  put(bytes: Buffer, packetId: number): boolean {
    if (!this.held.take(bytes.length)) return false;
    // Copy, so that one packet does not pin a whole chunk.
    this.queue.push({ bytes: Buffer.from(bytes), packetId });
    this.waitingBytes += bytes.length;
    if (this.first === 'opening' && this.waitingBytes > FULL_BYTES) {
      this.first = 'full';
      this.onFull(true);
    }
    return true;
  }

  /** The first connection attempt has finished, successfully or not. */
  settle(): void {
    const { first } = this;
    this.first = 'over';
    if (first === 'full') this.onFull(false);
  }

  /** Dequeues the next packet; null if there is none or it must still wait. */
  next(): Waiting | null {
    const { queue, head } = this;
    if (head === queue.length || this.mustWait(queue[head].bytes[0])) return null;
    const one = queue[head];
    this.head++;
    this.waitingBytes -= one.bytes.length;
    this.held.give(one.bytes.length);
    if (this.head * 2 >= queue.length) {
      this.queue = queue.slice(this.head);
      this.head = 0;
    }
    return one;
  }

  /** Records the client's PUBREL. */
  release(packetId: number): void {
    if (!this.releasing.has(packetId)) this.publishing++;
    this.releasing.set(packetId, true);
  }

  /** Records an acknowledgement from the server. */
  acknowledged(type: number, packetId: number, code: number): void {
    const sent = this.sent.get(packetId);
    if (sent !== undefined) {
      this.sent.delete(packetId);
      if (typeof sent === 'object') this.held.give(sent.length);
    }
    if (type === PUBREC && code < 0x80) this.releasing.set(packetId, false);
    else if (type === PUBCOMP) {
      if (this.releasing.delete(packetId)) this.publishing--;
    } else if (sent !== undefined && (type === PUBACK || type === PUBREC)) this.publishing--;
  }

  /** The unacknowledged packets, in order, ready for retransmission [MQTT-4.4.0-1]. */
  again(version: Version): Buffer[] {
    const list: Buffer[] = [];
    for (const one of this.sent.values()) {
      if (typeof one === 'number') continue;
      const copy = Buffer.from(one);
      if (copy[0] >> 4 === PUBLISH) copy[0] |= DUP;
      list.push(copy);
    }
    for (const [packetId, released] of this.releasing) if (released) list.push(encodeAck(version, PUBREL, packetId));
    return list;
  }

  /** Removes and returns all queued and unacknowledged packets, so they can be refused. */
  takeBack(): readonly { readonly first: number; readonly packetId: number }[] {
    const list = [...this.sent].map(([packetId, one]) => ({ first: firstOf(one), packetId }));
    for (const { bytes, packetId } of this.waiting) list.push({ first: bytes[0], packetId });
    this.drop();
    return list;
  }

  /** Discards queued and in-flight packets. */
  drop(): void {
    const { held } = this;
    held.give(this.waitingBytes);
    this.waitingBytes = 0;
    for (const one of this.sent.values()) {
      if (typeof one === 'object') held.give(one.length);
      if (firstOf(one) >> 4 === PUBLISH) this.publishing--;
    }
    this.queue = [];
    this.head = 0;
    this.sent = new Map();
  }

  private get waiting(): readonly Waiting[] {
    return this.queue.slice(this.head);
  }
}

/** Whether a packet with this first byte is a PUBLISH of QoS 2. */
export function isQos2(first: number): boolean {
  return (first & 0xf6) === QOS_2_PUBLISH;
}

function firstOf(sent: Buffer | number): number {
  return typeof sent === 'number' ? sent : sent[0];
}
