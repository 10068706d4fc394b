// Peeks at a client's first packet to find a complete CONNECT. After each chunk it reports complete, incomplete or
// invalid. Called by relay.ts. Bounded by the announced length and `maxBytes`: an oversized packet is refused on its
// header alone, other protocols at the first byte that rules out CONNECT. Source: MQTT 5.0 sections 2.1, 3.1.2.1; RFC
// 8446 section 5.1 (TLS record).
import { ProtocolError } from '../../../core/base/errors.ts';
import { type Frame, newFrame } from '../../../core/mqtt/codec/codec.ts';
import { readFrame } from '../../../core/mqtt/codec/frame.ts';
import { CONNECT } from '../../../core/mqtt/packet-type.ts';
import { PACKET_TOO_LARGE } from '../../../core/mqtt/reason.ts';

/** `tls` and `not-mqtt` mean another protocol; `malformed` and `too-large` an unacceptable CONNECT. */
export type PrereadResult = 'more' | 'complete' | 'tls' | 'not-mqtt' | 'malformed' | 'too-large';

/** Reasons for refusing a first packet. */
export const UNTAKEN = {
  tls: 'TLS on a port for plain connections',
  'not-mqtt': 'not MQTT',
  malformed: 'malformed CONNECT',
  'too-large': 'CONNECT is too large',
} as const;

/** The length-prefixed protocol names that start a CONNECT body. */
const NAMES = [Buffer.from('\0\x04MQTT'), Buffer.from('\0\x06MQIsdp')];
/** A handshake record of any version of TLS. */
const TLS_RECORD = 0x16;
const TLS_MAJOR = 0x03;

const SMALLEST_ROOM = 64;
const NONE = Buffer.alloc(0);

export class Preread {
  /** All bytes so far; after 'complete', the packet and anything following it. */
  bytes: Buffer = NONE;
  /** End offset of the packet; 0 until its header is complete. */
  end = 0;
  private readonly maxBytes: number;
  private readonly frame: Frame = newFrame();
  /** Buffer for a packet that arrives in several chunks. */
  private room: Buffer | null = null;
  private filled = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  /** Consumes the next chunk. The first is kept by reference; later ones are copied. */
  push(chunk: Buffer): PrereadResult {
    this.append(chunk);
    return this.look();
  }

  private append(chunk: Buffer): void {
    if (this.bytes.length === 0) {
      this.bytes = chunk;
      this.filled = chunk.length;
      return;
    }
    const total = this.filled + chunk.length;
    if (this.room === null || this.room.length < total) {
      // Grow with the bytes received, not the announced length, which costs an attacker nothing.
      const room = Buffer.allocUnsafe(Math.max(total, SMALLEST_ROOM, Math.min(this.end, 2 * total)));
      this.bytes.copy(room);
      this.room = room;
    }
    chunk.copy(this.room, this.filled);
    this.filled = total;
    this.bytes = this.room.subarray(0, total);
  }

  private look(): PrereadResult {
    const { bytes, frame } = this;
    const length = bytes.length;
    if (length === 0) return 'more';
    if (bytes[0] === TLS_RECORD) return length === 1 ? 'more' : bytes[1] === TLS_MAJOR ? 'tls' : 'not-mqtt';
    if (bytes[0] >> 4 !== CONNECT) return 'not-mqtt';
    let complete: 0 | 1;
    try {
      complete = readFrame(bytes, 0, length, frame, this.maxBytes);
    } catch (error) {
      return error instanceof ProtocolError && error.reasonCode === PACKET_TOO_LARGE ? 'too-large' : 'malformed';
    }
    this.end = frame.end;
    if (frame.end > 0 && !this.nameFits()) return 'not-mqtt';
    return complete === 1 ? 'complete' : 'more';
  }

  /** Whether the body so far matches one of the two protocol names. */
  private nameFits(): boolean {
    const { bytes, frame } = this;
    const end = Math.min(bytes.length, frame.end);
    for (const name of NAMES) {
      const length = Math.min(name.length, end - frame.bodyStart);
      if (bytes.compare(name, 0, length, frame.bodyStart, frame.bodyStart + length) === 0) {
        // A packet too short for its name passes here; the decoder refuses it.
        return true;
      }
    }
    return false;
  }
}
