// Large read-only buffers that are sent without copying, and the rule for their reuse. They are reused because
// allocating one costs more than sending it, and the collector has to run for every few of them.
//
// The rule. A buffer belongs to the reader that filled it, and is lent to the handlers of its message until they
// return. A handler that needs the bytes for longer does one of three things:
//   pin    until a known moment: BlockPool.pin(), then letGo(). Writers and the queues of SP peers do.
//   keep   for an unknown time: keep(), and the buffer is left to the collector. Publication.message() does, for
//          queues, spools, windows and retained messages.
//   copy   everybody else, such as rules, recordings and plugins: as with a small message in a read buffer.
// The buffer is reused when its owner has called handled(), nobody has it pinned and nobody has kept it.

/** Smaller pieces are copied, which is cheaper than sending a second buffer (make bench, 16 KB). */
export const SHARE_BYTES = 16_384;
/** Sizes are rounded up to a multiple of this, so that similar packets can reuse each other's buffers. */
const STEP_BYTES = 16_384;
/** Pool size limit, and the factor by which a buffer may exceed the requested size. */
const SPARE_MOST_BYTES = 16 << 20;
const LARGER_BY = 2;

/** A pool of free large buffers. */
export class SpareBuffers {
  /** Total size of the free buffers. */
  bytes = 0;
  private free: Buffer[] = [];
  /** Low-water mark of free buffers since the last trim(). */
  private unneeded = 0;
  private readonly most: number;
  private loan: SharedBytes | null = null;

  /** @param most maximum bytes in the pool */
  constructor(most = SPARE_MOST_BYTES) {
    this.most = most;
  }

  /** Returns an uninitialized buffer of at least `bytes`. */
  take(bytes: number): Buffer {
    const { free } = this;
    for (let i = free.length - 1; i >= 0; i--) {
      const buffer = free[i];
      if (buffer.length < bytes || buffer.length > LARGER_BY * bytes + STEP_BYTES) continue;
      free[i] = free[free.length - 1];
      free.pop();
      this.bytes -= buffer.length;
      if (free.length < this.unneeded) this.unneeded = free.length;
      return buffer;
    }
    return Buffer.allocUnsafeSlow(Math.ceil(bytes / STEP_BYTES) * STEP_BYTES);
  }

  /** Returns a buffer to the pool. No view of it may remain. */
  give(buffer: Buffer): void {
    if (buffer.length < STEP_BYTES || this.bytes + buffer.length > this.most) return;
    this.free.push(buffer);
    this.bytes += buffer.length;
  }

  /** Says whose handlers run now; null = nobody's. Returns the previous loan, to be restored when they return. */
  lend(message: SharedBytes | null): SharedBytes | null {
    const { loan } = this;
    this.loan = message;
    return loan;
  }

  /** The loan, if `bytes` is its buffer. So a handler can pin or keep what has reached it as plain bytes. */
  lent(bytes: Uint8Array): SharedBytes | null {
    return this.loan?.bytes === bytes ? this.loan : null;
  }

  /** Call periodically to release buffers unused since the last call. */
  trim(): void {
    for (const buffer of this.free.splice(0, this.unneeded)) this.bytes -= buffer.length;
    this.unneeded = this.free.length;
  }
}

export class SharedBytes {
  readonly bytes: Buffer;
  /** Maintained by BlockPool, which accounts for the memory only once. */
  holders = 0;
  private state: 'used' | 'handled' | 'kept' = 'used';
  private readonly home: SpareBuffers | null;
  private readonly memory: Buffer;

  /** `bytes` is a view of `memory`, which is eventually returned to `home`. */
  constructor(bytes: Buffer, home: SpareBuffers | null = null, memory: Buffer = bytes) {
    this.bytes = bytes;
    this.home = home;
    this.memory = memory;
  }

  /** Prevents reuse, because a view of the bytes may live indefinitely. */
  keep(): void {
    this.state = 'kept';
  }

  /** The creator is done; no new references will be taken. */
  handled(): void {
    if (this.state !== 'used') return;
    this.state = 'handled';
    if (this.holders === 0) this.home?.give(this.memory);
  }

  /** Releases one reference. Returns true if it was the last. */
  letGo(): boolean {
    if (--this.holders > 0) return false;
    if (this.state === 'handled') this.home?.give(this.memory);
    return true;
  }
}
