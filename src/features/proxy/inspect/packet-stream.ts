// Splits an MQTT byte stream into packets to forward, replace or drop. Base class for both directions in inspect.ts.
// Payloads are streamed as they arrive; buffering is limited to HELD_BYTES. Unchanged ranges are not copied. Throws
// ProtocolError on invalid MQTT. Source: MQTT 5.0 section 2.1.
import { ProtocolError } from '../../../core/base/errors.ts';
import { newFrame } from '../../../core/mqtt/codec/codec.ts';
import { readFrame } from '../../../core/mqtt/codec/frame.ts';
import { PACKET_TOO_LARGE, QUOTA_EXCEEDED } from '../../../core/mqtt/reason.ts';
import { VARINT_MAX } from '../../../core/mqtt/varint.ts';

/** Enough for a SUBSCRIBE with thousands of filters, or PUBLISH properties larger than most payloads. */
const HELD_BYTES = 256 * 1024;

/** The output of one direction. */
export type Out = (bytes: Buffer) => void;

/** Subclasses decide on each packet in packet(). */
export abstract class PacketStream {
  private readonly out: Out;
  private held: Buffer | null = null;
  /** Remaining bytes of the current packet, and whether they are forwarded. */
  private left = 0;
  private passing = true;
  private pieces: Buffer[] = [];
  /** The proxy's own packets, queued until the current packet ends. The first `ownBytes` bytes are in use. */
  private own: Buffer | null = null;
  private ownBytes = 0;
  protected readonly frame = newFrame();

  constructor(out: Out) {
    this.out = out;
  }

  /** Whether a packet is only partly forwarded, so nothing else may be written now. */
  get withinPacket(): boolean {
    return this.left > 0 && this.passing;
  }

  /** Bytes until a partly forwarded packet is complete. */
  get missingBytes(): number {
    return this.passing ? this.left : 0;
  }

  /**
   * Sends one of the proxy's own packets at the next packet boundary. Inserted mid-packet, it would displace the end of
   * the payload, which would then be parsed as uninspected packets.
   */
  insert(packet: Buffer): void {
    if (!this.withinPacket) {
      this.put(packet);
      this.flush();
      return;
    }
    const end = this.ownBytes + packet.length;
    if (end > HELD_BYTES) throw new ProtocolError(QUOTA_EXCEEDED, 'too many answers wait for the end of a packet');
    if (this.own === null || end > this.own.length)
      this.own = Buffer.concat([this.own ?? packet], Math.min(2 * end, HELD_BYTES));
    this.ownBytes += packet.copy(this.own, this.ownBytes);
  }

  /** Consumes a chunk, which must not be modified afterwards. Packets before an invalid one are still forwarded. */
  push(chunk: Buffer): void {
    try {
      this.cut(chunk);
    } finally {
      this.flush();
    }
  }

  private cut(chunk: Buffer): void {
    let bytes = chunk;
    let at = 0;
    if (this.held !== null) {
      bytes = Buffer.concat([this.held, chunk]);
      this.held = null;
    } else if (this.left > 0) {
      at = Math.min(this.left, bytes.length);
      this.left -= at;
      if (this.passing) this.pass(bytes, 0, at);
      if (this.left === 0 && this.own !== null) {
        this.put(this.own.subarray(0, this.ownBytes));
        this.own = null;
        this.ownBytes = 0;
      }
    }
    while (at < bytes.length) {
      const next = this.one(bytes, at);
      if (next < 0) {
        this.held = at === 0 ? bytes : bytes.subarray(at);
        break;
      }
      at = next;
    }
  }

  /** Handles the packet at `at`. Returns its end offset (at most the end of `bytes`), or -1 if more is needed. */
  private one(bytes: Buffer, at: number): number {
    const { frame } = this;
    readFrame(bytes, at, bytes.length, frame, VARINT_MAX + 5);
    if (frame.end === 0) return -1;
    const whole = frame.end <= bytes.length;
    if (!whole && this.wantsWhole(frame.type)) {
      if (frame.end - at > HELD_BYTES) throw new ProtocolError(PACKET_TOO_LARGE, 'packet is too large to be inspected');
      return -1;
    }
    const verdict = this.packet(bytes, Math.min(frame.end, bytes.length));
    if (verdict === 'more') {
      if (bytes.length - at > HELD_BYTES)
        throw new ProtocolError(PACKET_TOO_LARGE, 'header is too large to be inspected');
      return -1;
    }
    const end = Math.min(frame.end, bytes.length);
    this.left = frame.end - end;
    this.passing = verdict !== 'drop';
    if (typeof verdict === 'number') this.pass(bytes, verdict, end);
    return end;
  }

  /** Whether packets of this type must be buffered completely. */
  protected abstract wantsWhole(type: number): boolean;

  /**
   * Inspects the packet in `frame`, of which [packetStart, end) is available. Returns the offset from which to forward
   * (earlier bytes were replaced with put()), 'drop', or 'more'.
   */
  protected abstract packet(bytes: Buffer, end: number): number | 'drop' | 'more';

  protected put(bytes: Buffer): void {
    this.pieces.push(bytes);
  }

  private pass(bytes: Buffer, start: number, end: number): void {
    if (start === end) return;
    const last = this.pieces.at(-1);
    // Merge adjacent unchanged packets into one piece.
    if (
      last !== undefined &&
      last.buffer === bytes.buffer &&
      last.byteOffset + last.length === bytes.byteOffset + start
    ) {
      this.pieces[this.pieces.length - 1] = Buffer.from(bytes.buffer, last.byteOffset, last.length + end - start);
    } else this.pieces.push(bytes.subarray(start, end));
  }

  private flush(): void {
    const { pieces } = this;
    if (pieces.length === 0) return;
    this.pieces = [];
    this.out(pieces.length === 1 ? pieces[0] : Buffer.concat(pieces));
  }
}
