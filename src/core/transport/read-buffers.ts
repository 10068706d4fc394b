// Reusable read buffers, for readers that are done with a chunk when they return. Reads allocate nothing, so forwarding
// creates no garbage. Used by stream.ts. Every connection has a small buffer; one that fills it borrows a large one
// until its traffic drops. Large buffers are limited across all connections; when none is left, small ones are used.
// Must never share a buffer between connections or reuse one that a reader has kept.
import type { Socket } from 'node:net';
import type { LentReader, ReadBuffers } from './transport.ts';

/** Fits most telemetry in one read; 10,000 idle clients cost 40 MB (two directions each). */
const SMALL_BYTES = 2048;
/** The same as Node's default read size. */
const LARGE_BYTES = 65_536;
/** While large buffers are scarce, a read below this size returns one. Otherwise the threshold is SMALL_BYTES. */
const LITTLE_BYTES = LARGE_BYTES / 4;
/** 32 MB. */
const LARGE_MOST = 512;
/** Large buffers kept for reuse: 1 MB. */
const SPARE_MOST = 16;

/** The large buffers of a group of connections. */
export class LargeBuffers implements ReadBuffers {
  private readonly spare: Buffer[] = [];
  private lentCount = 0;

  /** Large buffers currently lent out. */
  get lent(): number {
    return this.lentCount;
  }

  get scarce(): boolean {
    return this.lentCount > LARGE_MOST / 2;
  }

  take(): Buffer | null {
    if (this.lentCount >= LARGE_MOST) return null;
    this.lentCount++;
    return this.spare.pop() ?? Buffer.allocUnsafeSlow(LARGE_BYTES);
  }

  giveBack(buffer: Buffer, kept: boolean): void {
    this.lentCount--;
    if (!kept && this.spare.length < SPARE_MOST) this.spare.push(buffer);
  }
}

/**
 * Makes the socket read into the caller's buffers: `first`, then whatever `next` returns after each read. `read`
 * receives the data. Returns false, changing nothing, if this Node.js version cannot do it. Node supports this only for
 * outgoing sockets (`onread` of net.connect); this sets the same internal fields on accepted ones.
 */
export function readInto(
  socket: Socket,
  first: Buffer,
  read: (bytes: number, into: Buffer) => void,
  next: () => Buffer,
): boolean {
  const handle: unknown = Reflect.get(socket, '_handle');
  const slots = Object.getOwnPropertySymbols(socket);
  const slot = (name: string): symbol | undefined => slots.find((symbol) => symbol.description === name);
  const [buffer, callback, generate] = [slot('kBuffer'), slot('kBufferCb'), slot('kBufferGen')];
  if (typeof handle !== 'object' || handle === null || buffer === undefined || callback === undefined) return false;
  const use: unknown = Reflect.get(handle, 'useUserBuffer');
  if (generate === undefined || typeof use !== 'function' || Reflect.get(socket, buffer) !== null) return false;
  Reflect.set(socket, buffer, first);
  Reflect.set(socket, callback, read);
  Reflect.set(socket, generate, next);
  Reflect.apply(use, handle, [first]);
  return true;
}

/** The buffer of one connection. */
export class ReadBuffer {
  private readonly buffers: ReadBuffers;
  private readonly reader: LentReader;
  private current: Buffer = Buffer.allocUnsafeSlow(SMALL_BYTES);
  private small: Buffer | null = this.current;
  private filled = 0;
  private kept = false;
  private over = false;

  constructor(buffers: ReadBuffers, reader: LentReader) {
    this.buffers = buffers;
    this.reader = reader;
  }

  /** Makes the socket read into this buffer. Returns false, changing nothing, if this Node.js version cannot. */
  attach(socket: Socket): boolean {
    return readInto(
      socket,
      this.current,
      (bytes, into) => this.take(bytes, into),
      () => this.next(),
    );
  }

  /** Releases the buffer after the connection has closed. */
  close(): void {
    if (this.over) return;
    this.over = true;
    if (this.current !== this.small) this.buffers.giveBack(this.current, this.kept);
  }

  private take(bytes: number, into: Buffer): void {
    this.filled = bytes;
    this.kept = this.reader(into.subarray(0, bytes));
  }

  /** Chooses the buffer for the next read. */
  private next(): Buffer {
    const { current, filled, kept } = this;
    if (this.over) return current;
    this.kept = false;
    if (current === this.small) {
      if (kept) this.small = null;
      if (filled < SMALL_BYTES && !kept) return current;
      this.current = (filled < SMALL_BYTES ? null : this.buffers.take()) ?? this.smallOne();
      return this.current;
    }
    const much = filled >= (this.buffers.scarce ? LITTLE_BYTES : SMALL_BYTES);
    if (much && !kept) return current;
    this.buffers.giveBack(current, kept);
    this.current = (much ? this.buffers.take() : null) ?? this.smallOne();
    return this.current;
  }

  private smallOne(): Buffer {
    this.small ??= Buffer.allocUnsafeSlow(SMALL_BYTES);
    return this.small;
  }
}
