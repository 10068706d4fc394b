// The wire frames that wait for one slow pipe. base/flow/fair-backlog.ts decides their order and which are dropped;
// this file keeps their bytes. Of a large frame it stores only the beginning, and the body is held where it lies.

import type { SharedBytes } from '../base/bytes/shared-bytes.ts';
import type { BlockPool, Writer } from '../base/bytes/writer.ts';
import {
  type BacklogLimits,
  type BacklogOwner,
  FairBacklog,
  type FlowLabel,
  type Reprioritize,
} from '../base/flow/fair-backlog.ts';
import type { Receipt } from './pattern.ts';
import { TCP_HEADER_BYTES } from './wire.ts';

/**
 * Up to this size, a frame is kept as a Latin-1 string. That costs 16 bytes where a Buffer costs 200, and unlike a
 * slice of a common block, it does not keep the frames alive that were dropped around it.
 */
const TEXT_BYTES = 2048;

/** A frame that needs more than a string: stored + shared.bytes[start, end). */
class QueuedFrame implements Receipt {
  readonly stored: string | Buffer;
  readonly shared: SharedBytes | null;
  readonly start: number;
  readonly end: number;
  /** Whether anybody has this frame as a receipt. */
  tracked = false;
  /** Its receipt, once it has left the queue. */
  fate: Receipt | null = null;

  constructor(stored: string | Buffer, shared: SharedBytes | null = null, start = 0, end = 0) {
    this.stored = stored;
    this.shared = shared;
    this.start = start;
    this.end = shared === null ? start : end;
  }

  state(): 'waiting' | 'taken' | 'lost' {
    return this.fate?.state() ?? 'waiting';
  }

  closing(): boolean {
    return this.fate?.closing?.() === true;
  }
}

type Frame = string | QueuedFrame;

export const LOST: Receipt = { state: () => 'lost' };
/** A frame that a newer one has replaced must not be sent again. */
const REPLACED: Receipt = { state: () => 'taken' };

/** The pipe, as its queue sees it. */
export interface FrameQueueUser {
  /** A frame of `bytes` has gone to the transport. Returns its receipt if it is `tracked`. */
  moved(bytes: number, tracked: boolean): Receipt | null;
  displaced(topic: string, cause: 'full' | 'conflated'): void;
}

export class FrameQueue implements BacklogOwner<Frame> {
  frames = 0;
  private readonly pool: BlockPool;
  private readonly user: FrameQueueUser;
  private readonly backlog = new FairBacklog<Frame>(this);
  /** The size of the frames without their held bodies, which the pool counts itself. */
  private storedBytes = 0;
  /** What has been added to the pool's `usedBytes`. */
  private bookedBytes = 0;

  constructor(pool: BlockPool, user: FrameQueueUser) {
    this.pool = pool;
    this.user = user;
  }

  /** Total size of the queued frames, headers included. */
  get bytes(): number {
    return this.backlog.bytes;
  }

  /** The highest priority that waits; -1 if none does. */
  get priority(): number {
    return this.backlog.priority;
  }

  fits(bytes: number, limits: BacklogLimits): boolean {
    return this.backlog.fits(bytes, limits);
  }

  reprioritize(priorityOf: Reprioritize): void {
    this.backlog.reprioritize(priorityOf);
    this.book();
  }

  /** A buffer to write the stored part of the next frame to. push() must follow. */
  reserve(bytes: number): Buffer {
    return bytes > TEXT_BYTES ? Buffer.allocUnsafeSlow(bytes) : this.pool.take(0);
  }

  /** Queues block[0, bytes) + shared.bytes[start, end). Returns false if the frame was dropped at once. */
  push(
    block: Buffer,
    bytes: number,
    shared: SharedBytes | null,
    start: number,
    end: number,
    label: FlowLabel,
    limits: BacklogLimits,
  ): boolean {
    const stored = bytes > TEXT_BYTES ? block : block.toString('latin1', 0, bytes);
    if (stored !== block) this.pool.give(block);
    if (shared !== null) this.pool.pin(shared);
    this.storedBytes += bytes;
    const frame = shared === null && typeof stored === 'string' ? stored : new QueuedFrame(stored, shared, start, end);
    const queued = this.backlog.push(frame, label, limits);
    this.book();
    return queued;
  }

  /** The receipt of the frame that has just been queued. */
  track(): Receipt {
    const frame = this.backlog.amend((last) => (typeof last === 'string' ? new QueuedFrame(last) : last));
    frame.tracked = true;
    return frame;
  }

  /** Moves whole frames to the writer while it stays within `limit`. An empty writer accepts a frame of any size. */
  moveTo(writer: Writer, limit: number, most = Number.POSITIVE_INFINITY): void {
    const { backlog } = this;
    for (let frame = backlog.peek(); frame !== undefined; frame = backlog.peek()) {
      if (most-- === 0 || (writer.queuedBytes > 0 && writer.queuedBytes + this.sizeOf(frame) > limit)) break;
      backlog.shift();
      const stored = storedOf(frame);
      if (typeof stored === 'string') {
        writer.reserve(stored.length);
        writer.advance(writer.block.write(stored, writer.at, 'latin1'));
      } else writer.spread(stored, 0, stored.length);
      if (typeof frame !== 'string' && frame.shared !== null) writer.refer(frame.shared, frame.start, frame.end);
      this.sent(frame);
    }
    this.book();
  }

  /** Removes the next frame and returns its body, which must not be a held one. The queue must not be empty. */
  takeBody(): Buffer {
    const frame = this.backlog.shift() as Frame;
    const stored = storedOf(frame);
    this.sent(frame);
    this.book();
    return (typeof stored === 'string' ? Buffer.from(stored, 'latin1') : stored).subarray(TCP_HEADER_BYTES);
  }

  clear(): void {
    for (let frame = this.backlog.shift(); frame !== undefined; frame = this.backlog.shift()) this.release(frame, LOST);
    this.book();
  }

  // ---- from the backlog

  sizeOf(frame: Frame): number {
    return typeof frame === 'string' ? frame.length : frame.stored.length + frame.end - frame.start;
  }

  dropped(frame: Frame, topic: string, cause: 'full' | 'conflated'): void {
    this.release(frame, cause === 'full' ? LOST : REPLACED);
    this.user.displaced(topic, cause);
  }

  // ---- inside

  private sent(frame: Frame): void {
    this.release(frame, this.user.moved(this.sizeOf(frame), typeof frame !== 'string' && frame.tracked));
  }

  private release(frame: Frame, fate: Receipt | null): void {
    this.storedBytes -= storedOf(frame).length;
    if (typeof frame === 'string') return;
    frame.fate = fate;
    if (frame.shared !== null) this.pool.letGo(frame.shared);
  }

  private book(): void {
    const bytes = this.storedBytes + this.backlog.overheadBytes;
    this.pool.usedBytes += bytes - this.bookedBytes;
    this.bookedBytes = bytes;
    this.frames = this.backlog.length;
  }
}

function storedOf(frame: Frame): string | Buffer {
  return typeof frame === 'string' ? frame : frame.stored;
}
