// A streaming WebSocket frame codec. Payload is unmasked in place and delivered as it arrives, so an unfinished frame
// holds no memory. Used by connection.ts. Independent of sockets; supports no extensions. Source: RFC 6455 sections 5.2
// to 5.5.
//
//   byte 1    FIN 0x80 | reserved 0x70 | opcode 0x0F
//   byte 2    MASK 0x80 | length; 126: in the next 2 bytes, 127: in the next 8
//   4         masking key, from clients only
//   rest      payload
import { randomInt } from 'node:crypto';

export const CONTINUATION = 0;
const TEXT = 1;
export const BINARY = 2;
export const CLOSE = 8;
export const PING = 9;
export const PONG = 10;

const CONTROL_BYTES = 125;
/** Below this size, creating a typed-array view for word-wise masking does not pay off. */
const FEW_BYTES = 128;
/** 64-bit words halve the masking time (8 us for 64 KB), but on a 32-bit machine each would be allocated. */
const WIDE = process.arch.endsWith('64');
/** Scratch memory for converting a key to words in host byte order. */
const KEY_WIDE = new BigInt64Array(1);
const KEY_WORD = new Int32Array(KEY_WIDE.buffer);
const KEY_BYTES = new DataView(KEY_WIDE.buffer);

/** Protocol faults and the status codes of their Close frames (section 7.4.1). */
export const FAULTS = {
  'ws-text': 1003, // [MQTT-6.0.0-1]
  'ws-mask': 1002,
  'ws-opcode': 1002,
  'ws-reserved': 1002,
  'ws-control': 1002,
  'ws-too-large': 1009,
} as const;
export type Fault = keyof typeof FAULTS;

export interface FrameEvents {
  /** A complete Close, Ping or Pong frame; the callee owns the payload. Nothing is read after a Close. */
  control(opcode: number, payload: Buffer): void;
  /** A binary message ends at offset `end` of the payload that this decode() has gathered. */
  messageEnd(buffer: Buffer, end: number): void;
}

export class FrameDecoder {
  /** Once set, nothing more is read. */
  fault: Fault | null = null;
  private state: 'opcode' | 'length' | 'long' | 'key' | 'payload' | 'over' = 'opcode';
  private readonly masked: boolean;
  private readonly maxMessageBytes: number;
  private readonly events: FrameEvents;
  private opcode = 0;
  private final = true;
  /** Remaining bytes of the extended length or key, and of the payload. */
  private fieldLeft = 0;
  private left = 0;
  /** The masking key, rotated so that its lowest byte applies to the next payload byte. */
  private key = 0;
  /** Bytes announced so far for the current message; -1 between messages. */
  private messageBytes = -1;
  private controlPayload: Buffer | null = null;

  /** @param masked the peer is a client (section 5.1) @param maxMessageBytes 0 = no limit */
  constructor(masked: boolean, maxMessageBytes: number, events: FrameEvents) {
    this.masked = masked;
    this.maxMessageBytes = maxMessageBytes === 0 ? Number.MAX_SAFE_INTEGER : maxMessageBytes;
    this.events = events;
  }

  /** Decodes buffer[0, end) and compacts the binary payload to the start of the buffer. Returns its length. */
  decode(buffer: Buffer, end: number): number {
    let gathered = 0;
    for (let at = 0; at < end && this.state !== 'over'; ) {
      if (this.state === 'payload') {
        const bytes = Math.min(this.left, end - at);
        this.key = moveMasked(buffer, at, gathered, bytes, this.key);
        const control = this.controlPayload;
        if (control === null) gathered += bytes;
        else buffer.copy(control, control.length - this.left, gathered, gathered + bytes);
        this.left -= bytes;
        at += bytes;
      } else this.header(buffer[at++]);
      if (this.state === 'payload' && this.left === 0) this.frameEnds(buffer, gathered);
    }
    return gathered;
  }

  private header(byte: number): void {
    if (this.state === 'opcode') this.firstByte(byte);
    else if (this.state === 'length') this.secondByte(byte);
    else if (this.state === 'long') {
      this.left = this.left * 256 + byte;
      if (--this.fieldLeft === 0) this.lengthKnown();
    } else {
      this.key = (this.key >>> 8) | (byte << 24);
      if (--this.fieldLeft === 0) this.state = 'payload';
    }
  }

  private firstByte(byte: number): void {
    const opcode = byte & 15;
    this.opcode = opcode;
    this.final = byte > 127;
    this.state = 'length';
    if ((byte & 0x70) !== 0) this.fail('ws-reserved');
    else if (opcode >= CLOSE && opcode <= PONG) {
      if (!this.final) this.fail('ws-control');
    } else if (opcode === TEXT) this.fail('ws-text');
    else if (opcode !== (this.messageBytes < 0 ? BINARY : CONTINUATION)) this.fail('ws-opcode');
  }

  private secondByte(byte: number): void {
    const length = byte & 127;
    if (byte > 127 !== this.masked) this.fail('ws-mask');
    else if (length <= CONTROL_BYTES) {
      this.left = length;
      this.lengthKnown();
    } else if (this.opcode >= CLOSE) this.fail('ws-control');
    else {
      this.fieldLeft = length === 126 ? 2 : 8;
      this.state = 'long';
    }
  }

  private lengthKnown(): void {
    this.fieldLeft = 4;
    this.state = this.masked ? 'key' : 'payload';
    if (this.opcode >= CLOSE) this.controlPayload = Buffer.allocUnsafe(this.left);
    else this.messageBytes = Math.max(0, this.messageBytes) + this.left;
    if (this.messageBytes > this.maxMessageBytes) this.fail('ws-too-large');
  }

  private frameEnds(buffer: Buffer, gathered: number): void {
    const { opcode, controlPayload } = this;
    this.controlPayload = null;
    this.state = opcode === CLOSE ? 'over' : 'opcode';
    if (controlPayload !== null) {
      if (opcode === CLOSE && !isClosePayload(controlPayload)) this.fail('ws-control');
      else this.events.control(opcode, controlPayload);
    } else if (this.final) {
      this.messageBytes = -1;
      this.events.messageEnd(buffer, gathered);
    }
  }

  private fail(fault: Fault): void {
    this.fault = fault;
    this.state = 'over';
  }
}

/** Empty, or beginning with a status code that may be sent (sections 5.5.1 and 7.4). The reason is not read. */
function isClosePayload(payload: Buffer): boolean {
  if (payload.length < 2) return payload.length === 0;
  const code = payload.readUInt16BE(0);
  return (code >= 1000 && code <= 1003) || (code >= 1007 && code <= 1014) || (code >= 3000 && code <= 4999);
}

/** Moves `bytes` from `from` down to `to`, masked with `key` (section 5.3). Returns the key for the next byte. */
function moveMasked(buffer: Buffer, from: number, to: number, bytes: number, key: number): number {
  const end = to + bytes;
  if (bytes >= FEW_BYTES) {
    if (from !== to) buffer.copyWithin(to, from, from + bytes);
    if (key === 0) return 0;
    for (; ((buffer.byteOffset + to) & 7) !== 0; key = (key >>> 8) | (key << 24)) buffer[to++] ^= key;
    to = maskWords(buffer, to, end, key);
    from = to;
  }
  for (; to < end; key = (key >>> 8) | (key << 24)) buffer[to++] = buffer[from++] ^ key;
  return key;
}

/** Masks the whole words of buffer[at, end), which must start 8-byte aligned. Returns their end offset. */
function maskWords({ buffer, byteOffset }: Buffer, at: number, end: number, key: number): number {
  KEY_BYTES.setInt32(0, key, true);
  KEY_BYTES.setInt32(4, key, true);
  const wides = new BigInt64Array(buffer, byteOffset + at, WIDE ? ((end - at) >> 5) * 4 : 0);
  const wide = KEY_WIDE[0];
  for (let i = 0, count = wides.length; i < count; i += 4) {
    wides[i] ^= wide;
    wides[i + 1] ^= wide;
    wides[i + 2] ^= wide;
    wides[i + 3] ^= wide;
  }
  at += wides.byteLength;
  const words = new Int32Array(buffer, byteOffset + at, (end - at) >> 2);
  const word = KEY_WORD[0];
  for (let i = 0; i < words.length; i++) words[i] ^= word;
  return at + words.byteLength;
}

/** The header of a final, unmasked frame with `length` bytes of payload, followed by `more` spare bytes. */
export function frameHeader(opcode: number, length: number, more = 0, allocate = Buffer.allocUnsafe): Buffer {
  const long = length <= CONTROL_BYTES ? 0 : length < 65_536 ? 2 : 8;
  const header = allocate(2 + long + more);
  header[0] = 0x80 | opcode;
  header[1] = long === 0 ? length : long === 2 ? 126 : 127;
  if (long === 2) header.writeUInt16BE(length, 2);
  else if (long === 8) header.writeBigUInt64BE(BigInt(length), 2);
  return header;
}

/** A complete frame with a copy of `payload`. If `masked`, the key is unpredictable (section 5.3). */
export function encodeFrame(
  opcode: number,
  payload: Uint8Array,
  masked: boolean,
  allocate = Buffer.allocUnsafe,
): Buffer {
  const frame = frameHeader(opcode, payload.length, (masked ? 4 : 0) + payload.length, allocate);
  const at = frame.length - payload.length;
  frame.set(payload, at);
  if (!masked) return frame;
  const key = randomInt(2 ** 32) | 0;
  frame[1] |= 0x80;
  frame.writeInt32LE(key, at - 4);
  moveMasked(frame, at, at, payload.length, key);
  return frame;
}
