// Wire format of the Scalability Protocols: the greeting, and tcp and ipc frames. Called by sp/ for every pipe. Must
// not know about sockets, queues or topics; never throws on peer input. Sources: sp-tcp-mapping-01 and
// sp-ipc-mapping-01 of the nanomsg RFCs, and what nng and nanomsg put on the wire.
//
//   greeting | 00 | 53 'S' | 50 'P' | 00 version | protocol u16 | 00 00 reserved |
//   tcp      | length u64, big-endian | body |
//   ipc      | 01 | length u64, big-endian | body |     (the RFC says type 0; every implementation sends 1)
import { type Claim, PartialMessage, REFUSED } from '../base/bytes/partial-message.ts';
import { SpareBuffers } from '../base/bytes/shared-bytes.ts';

export const GREETING_BYTES = 8;
export const TCP_HEADER_BYTES = 8;
export const IPC_HEADER_BYTES = 9;
/** The only message type of the ipc mapping that is in use. */
const IPC_MESSAGE = 1;

/** The eight bytes that each side sends first. */
export function encodeGreeting(protocol: number): Uint8Array {
  return Uint8Array.of(0, 0x53, 0x50, 0, protocol >> 8, protocol & 0xff, 0, 0);
}

/** Result of reading a greeting. `wrong-protocol`: valid SP, but an incompatible socket type. */
export type GreetingResult = 'more' | 'ok' | 'bad-greeting' | 'wrong-protocol';

/** Reads a peer's greeting incrementally and fails at the first invalid field. */
export class GreetingReader {
  /** Bytes seen so far, at most GREETING_BYTES. */
  have = 0;
  /** The peer's protocol number; valid after 'ok' and 'wrong-protocol'. */
  announced = 0;
  private readonly protocol: number;
  private readonly wanted: Uint8Array;

  /** @param protocol the protocol number the peer must announce */
  constructor(protocol: number) {
    this.protocol = protocol;
    this.wanted = encodeGreeting(protocol);
  }

  /** Consumes bytes from `at` and updates `have`. */
  push(chunk: Uint8Array, at: number): GreetingResult {
    for (let i = at; i < chunk.length && this.have < GREETING_BYTES; i++) {
      const position = this.have++;
      if (position === 4 || position === 5) this.announced = (this.announced << 8) | chunk[i];
      else if (chunk[i] !== this.wanted[position]) return 'bad-greeting';
    }
    if (this.have > 5 && this.announced !== this.protocol) return 'wrong-protocol';
    return this.have < GREETING_BYTES ? 'more' : 'ok';
  }
}

/** Writes a frame header for `bodyBytes` at `at`, which must have room. Returns the end offset. */
export function writeFrameHeader(target: Uint8Array, at: number, bodyBytes: number, ipc: boolean): number {
  if (ipc) target[at++] = IPC_MESSAGE;
  const high = Math.floor(bodyBytes / 0x100000000);
  target[at] = 0;
  target[at + 1] = high >>> 16;
  target[at + 2] = high >>> 8;
  target[at + 3] = high;
  target[at + 4] = bodyBytes >>> 24;
  target[at + 5] = bodyBytes >>> 16;
  target[at + 6] = bodyBytes >>> 8;
  target[at + 7] = bodyBytes;
  return at + 8;
}

/** Reads the u64 at `at`. Returns Infinity from 2^53 up, so that it exceeds every limit and cannot be rounded down. */
export function readLength(bytes: Uint8Array, at: number): number {
  if (bytes[at] !== 0 || bytes[at + 1] >= 0x20) return Number.POSITIVE_INFINITY;
  const low = ((bytes[at + 4] << 24) | (bytes[at + 5] << 16) | (bytes[at + 6] << 8) | bytes[at + 7]) >>> 0;
  const high = ((bytes[at + 1] << 16) | (bytes[at + 2] << 8) | bytes[at + 3]) >>> 0;
  return high * 0x100000000 + low;
}

/** Fatal errors in a stream of frames. */
export type FrameFault = 'too-large' | 'bad-frame' | 'no-memory';

/** Receives each body as bytes[start, end), valid during the call. Return false to stop reading: the pipe is closed. */
export type OnFrame = (bytes: Uint8Array, start: number, end: number) => boolean;

/** The largest body that is skipped. A longer one is taken for a broken stream. */
const SKIPPED_BYTES = 2 ** 32;

/** What an SpFrameReader does beyond handing over bodies one by one. */
export interface FrameReading {
  /** Gets the first four bytes of a body above the limit, which is then skipped. Without it, that is a fault. */
  readonly onSkipped?: ((word: number) => void) | null;
  /** The buffers for partial bodies, and the limit on them. */
  readonly spare?: SpareBuffers;
  readonly claim?: Claim;
}

/**
 * Splits a stream of chunks into bodies. Complete frames are delivered in place, without allocation; one that spans
 * chunks is gathered in `body`. A length above the limit fails before any memory is allocated.
 */
export class SpFrameReader {
  /** Length of the frame that was refused, Infinity when it is beyond 2^53; valid after a fault 'too-large'. */
  refusedBytes = 0;
  /** The body of a frame that spans chunks. */
  readonly body: PartialMessage;
  private readonly ipc: boolean;
  private readonly headerBytes: number;
  private readonly maxBytes: number;
  private readonly onFrame: OnFrame;
  private readonly spare: SpareBuffers;
  /** A partial header. */
  private readonly header = new Uint8Array(IPC_HEADER_BYTES);
  private headerHave = 0;
  private readonly onSkipped: ((word: number) => void) | null;
  /** A body being skipped: the bytes still to come, and its first bytes as a number. */
  private skipLeft = 0;
  private word = 0;
  private wordHave = 0;

  /** @param maxBytes maximum body size, 0 = no limit */
  constructor(ipc: boolean, maxBytes: number, onFrame: OnFrame, reading: FrameReading = {}) {
    this.onSkipped = reading.onSkipped ?? null;
    this.spare = reading.spare ?? new SpareBuffers(0);
    this.body = new PartialMessage(this.spare, reading.claim ?? (() => true));
    this.ipc = ipc;
    this.headerBytes = ipc ? IPC_HEADER_BYTES : TCP_HEADER_BYTES;
    this.maxBytes = maxBytes > 0 ? maxBytes : Number.MAX_SAFE_INTEGER;
    this.onFrame = onFrame;
  }

  /** Whether a frame has begun and not ended. */
  get midFrame(): boolean {
    return this.headerHave > 0 || this.body.need > 0 || this.skipLeft > 0;
  }

  /** Reads chunk[at, end). Returns the fault that ends the stream, or null. */
  push(chunk: Uint8Array, at: number, end: number = chunk.length): FrameFault | null {
    if (this.skipLeft > 0) at = this.skip(chunk, at, end);
    if (this.body.need > 0) {
      at = this.body.add(chunk, at, end);
      if (at === REFUSED) return 'no-memory';
      if (!this.body.complete || !this.giveBody()) return null;
    }
    if (this.headerHave > 0) {
      const missing = this.headerBytes - this.headerHave;
      const take = Math.min(missing, end - at);
      for (let i = 0; i < take; i++) this.header[this.headerHave++] = chunk[at++];
      if (this.header[0] !== IPC_MESSAGE && this.ipc) return 'bad-frame';
      if (take < missing) return null;
      this.headerHave = 0;
      const length = this.lengthAt(this.header, 0);
      if (length < 0) return this.beginSkip() ? this.whole(chunk, this.skip(chunk, at, end), end) : 'too-large';
      if (end - at < length) return this.begin(chunk, at, end, length) ? null : 'no-memory';
      if (!this.onFrame(chunk, at, at + length)) return null;
      at += length;
    }
    return this.whole(chunk, at, end);
  }

  /** Reports that `bytes` were read into the body's region. */
  filled(bytes: number): void {
    this.body.filled(bytes);
    if (this.body.complete) this.giveBody();
  }

  /** The fast path: frames that begin and end in this chunk. */
  private whole(chunk: Uint8Array, at: number, end: number): FrameFault | null {
    const headerBytes = this.headerBytes;
    while (end - at >= headerBytes) {
      if (this.ipc && chunk[at] !== IPC_MESSAGE) return 'bad-frame';
      const length = this.lengthAt(chunk, at);
      at += headerBytes;
      if (length < 0) {
        if (!this.beginSkip()) return 'too-large';
        at = this.skip(chunk, at, end);
        continue;
      }
      if (end - at < length) return this.begin(chunk, at, end, length) ? null : 'no-memory';
      if (!this.onFrame(chunk, at, at + length)) return null;
      at += length;
    }
    if (at < end && this.ipc && chunk[at] !== IPC_MESSAGE) return 'bad-frame';
    while (at < end) this.header[this.headerHave++] = chunk[at++];
    return null;
  }

  /** The body length that the header at `at` announces, -1 when it is above the limit. */
  private lengthAt(bytes: Uint8Array, at: number): number {
    const length = readLength(bytes, this.ipc ? at + 1 : at);
    if (length <= this.maxBytes) return length;
    this.refusedBytes = length;
    return -1;
  }

  private beginSkip(): boolean {
    if (this.onSkipped === null || this.refusedBytes > SKIPPED_BYTES) return false;
    this.skipLeft = this.refusedBytes;
    this.wordHave = 0;
    return true;
  }

  /** Discards what the chunk has of the skipped body; returns the next offset. */
  private skip(chunk: Uint8Array, at: number, chunkEnd: number): number {
    const end = Math.min(chunkEnd, at + this.skipLeft);
    this.skipLeft -= end - at;
    for (let i = at; i < end && this.wordHave < 4; i++) {
      this.word = ((this.word << 8) | chunk[i]) >>> 0;
      if (++this.wordHave === 4) this.onSkipped?.(this.word);
    }
    return end;
  }

  /** Discards a partial body. Nothing is read after this. */
  close(): void {
    this.body.clear();
  }

  /** Buffers the start of a body that continues in a later chunk. Returns false if memory is refused. */
  private begin(chunk: Uint8Array, at: number, end: number, length: number): boolean {
    this.body.need = length;
    return this.body.add(chunk, at, end) !== REFUSED;
  }

  private giveBody(): boolean {
    const { spare } = this;
    const body = this.body.take();
    const outer = spare.lend(body);
    try {
      return this.onFrame(body.bytes, 0, body.bytes.length);
    } finally {
      spare.lend(outer);
      body.handled();
    }
  }
}
