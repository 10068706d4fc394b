// Gives a program's frames to the socket in their order, and keeps those that it does not take yet.
import { setImmediate as nextRound } from 'node:timers/promises';
import { SHARE_BYTES, SharedBytes, type SpareBuffers } from '../../../core/base/bytes/shared-bytes.ts';
import type { Turn } from '../../../core/base/flow/turn.ts';
import { nngError } from './errors.ts';

/** Returns whether the socket has taken the bytes. With `shared`, it need not copy them. */
export type FrameOffer = (bytes: Uint8Array, shared?: SharedBytes | null) => boolean;

interface WaitingFrame {
  readonly bytes: Uint8Array;
  readonly shared: SharedBytes | null;
  readonly offer: FrameOffer;
}

/** Only a program that does not await its calls gets here. */
const MAX_WAITING_BYTES = 256 * 1024 * 1024;
/** The memory of a waiting call beside its bytes. */
const CALL_BYTES = 1000;
/** A loop of awaited sends lets the event loop run this often, or it would hold up its own output and all input. */
const BURST_MS = 2;
const AT_ONCE = Promise.resolve();

export class FrameOutbox {
  private readonly turn: Turn;
  private readonly spare: SpareBuffers;
  private readonly waiting = new Set<WaitingFrame>();
  private waitingBytes = 0;
  private isPumping = false;
  /** When the program began to send without a pause; 0 during a pause. */
  private burstMs = 0;
  private readonly endBurst = (): void => {
    this.burstMs = 0;
  };

  constructor(turn: Turn, spare: SpareBuffers) {
    this.turn = turn;
    this.spare = spare;
  }

  /** The first frame after a pause is written at once. Those that follow share their writes. */
  tryNow(bytes: Uint8Array, offer: FrameOffer): boolean {
    if (this.waiting.size > 0) return false;
    if (this.burstMs > 0) return offer(bytes);
    this.turn.enter();
    const isTaken = offer(bytes);
    this.turn.leave();
    this.burstMs = performance.now();
    process.nextTick(this.endBurst);
    return isTaken;
  }

  /** What the program awaits after tryNow(). */
  pause(): Promise<void> {
    return performance.now() - this.burstMs < BURST_MS ? AT_ONCE : nextRound();
  }

  /** Keeps a copy, and returns the function that withdraws it. Throws if too much waits. */
  keep(bytes: Uint8Array, offer: FrameOffer): () => void {
    if (this.waitingBytes > MAX_WAITING_BYTES)
      throw nngError('SP-FULL', 'too many frames wait for a peer: await each call', RangeError);
    const shared = bytes.length < SHARE_BYTES ? null : this.sharedCopyOf(bytes);
    const item = { bytes: shared?.bytes ?? Buffer.from(bytes), shared, offer };
    this.waiting.add(item);
    this.waitingBytes += bytes.length + CALL_BYTES;
    return () => {
      // A smaller frame behind it may fit.
      if (this.remove(item)) queueMicrotask(() => this.pump());
    };
  }

  pump(): void {
    if (this.waiting.size === 0 || this.isPumping) return;
    this.isPumping = true;
    for (const item of this.waiting) {
      if (!item.offer(item.bytes, item.shared)) break;
      this.remove(item);
    }
    this.isPumping = false;
  }

  private sharedCopyOf(bytes: Uint8Array): SharedBytes {
    const memory = this.spare.take(bytes.length);
    memory.set(bytes);
    return new SharedBytes(memory.subarray(0, bytes.length), this.spare, memory);
  }

  private remove(item: WaitingFrame): boolean {
    if (!this.waiting.delete(item)) return false;
    this.waitingBytes -= item.bytes.length + CALL_BYTES;
    item.shared?.handled();
    return true;
  }
}
