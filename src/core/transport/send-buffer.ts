// Limits what waits in the kernel for a slow peer, because no urgent message can overtake what is there. The limit is
// what the peer takes in one period. It is measured only while output is backed up, so a peer that keeps up costs no
// timer and no system call. Over TCP only unsent bytes count: those in flight do not, and a long line stays full.
// The limit is at least 16 KB. For a peer that keeps up it grows to 1 MB over TCP, and further only if the peer takes
// more in a period. A Unix socket keeps the system's default, usually 208 KB; for larger frames of a pub bridge it
// grows to 1 MB, as far as net.core.wmem_max allows, so that a picture leaves in one write.
// Sources: tcp(7) and ip-sysctl.rst, TCP_NOTSENT_LOWAT; socket(7), SO_SNDBUF; Linux's byte queue limits for the idea.
import type { Clock, Timer } from '../base/clock.ts';
import { optionalLibc } from '../base/system/libc.ts';

/** Long enough that a busy event loop refills the kernel before it runs empty. */
export const PERIOD_MS = 100;
/** The first limit over TCP. A connection that has sent less in all needs none. */
export const FIRST_LIMIT_BYTES = 128 * 1024;
/** One TLS record. */
const LEAST_BYTES = 16 * 1024;
/** Bounds the wait when a fast peer turns slow, since the kernel gives nothing back. */
const MOST_BYTES = 1024 * 1024;
/** Above Linux's own limit. Only a TCP peer that has taken that much in a period gets more than MOST_BYTES. */
const MOST_TCP_BYTES = 16 * 1024 * 1024;

const [SOL_SOCKET, SO_SNDBUF] = [1, 7];
const [IPPROTO_TCP, TCP_NOTSENT_LOWAT] = [6, 25];

/** The output of a socket, as the kernel sees it. */
export interface KernelOutput {
  /** Bytes that the kernel has taken so far. */
  readonly sentBytes: number;
  /** Whether bytes wait for room in the kernel. */
  readonly backedUp: boolean;
}

export class SendBuffer {
  private readonly output: KernelOutput;
  private readonly clock: Clock;
  private readonly apply: (bytes: number) => void;
  private limitBytes: number;
  private mostBytes: number;
  private timer: Timer | null = null;
  /** At the start of the running period. */
  private sentBefore = 0;
  private state: 'open' | 'closed' = 'open';

  /** @param bytes the limit now in force, and the highest */
  constructor(output: KernelOutput, clock: Clock, apply: (bytes: number) => void, bytes: [now: number, most: number]) {
    this.output = output;
    this.clock = clock;
    this.apply = apply;
    [this.limitBytes, this.mostBytes] = bytes;
  }

  /** Call after a write that the kernel may not have taken whole. */
  watch(): void {
    if (this.state === 'closed') return;
    if (this.timer === null) {
      if (this.output.backedUp) this.measure(true);
      return;
    }
    // A quick peer need not wait for the end of the period.
    const taken = this.output.sentBytes - this.sentBefore;
    if (taken > 2 * this.limitBytes) this.limit(taken);
  }

  /** Lets a Unix socket grow if messages of this size would not leave in one write. Linux does so only for TCP. */
  widenFor(bytes: number): void {
    if (bytes > this.mostBytes) this.mostBytes = Math.max(this.mostBytes, MOST_BYTES);
  }

  /** Ends the limit, so that the kernel can deliver the last bytes after the socket is closed. */
  lift(): void {
    this.close();
    this.limit(this.mostBytes);
  }

  close(): void {
    this.state = 'closed';
    this.timer?.cancel();
  }

  /** @param first whether output has only just backed up */
  private measure(first: boolean): void {
    this.sentBefore = this.output.sentBytes;
    this.timer = this.clock.after(PERIOD_MS, () => {
      this.timer = null;
      const taken = this.output.sentBytes - this.sentBefore;
      if (this.output.backedUp) {
        // An average, because a peer that reads whole messages takes all or nothing in a period.
        this.limit((this.limitBytes + taken) / 2);
        this.measure(false);
      } else if (first) this.limit(Math.max(Math.min(2 * this.limitBytes, MOST_BYTES), taken));
    });
  }

  private limit(wanted: number): void {
    const bytes = Math.floor(Math.min(this.mostBytes, Math.max(LEAST_BYTES, wanted)));
    if (bytes === this.limitBytes) return;
    this.limitBytes = bytes;
    this.apply(bytes);
  }
}

/**
 * Returns null where the limit cannot be set, as without the package koffi.
 * @param descriptor returns -1 once the socket is closed
 */
export function limitSendBuffer(
  family: 'tcp' | 'unix',
  descriptor: () => number,
  output: KernelOutput,
  clock: Clock,
): SendBuffer | null {
  const libc = optionalLibc(family === 'tcp' ? 'unsentLimit' : 'sendBuffer');
  if (libc === null) return null;
  const number = new Int32Array(1);
  const value = new Uint8Array(number.buffer);
  const set = (level: number, name: number, bytes: number): boolean => {
    number[0] = bytes;
    return libc.setsockopt(descriptor(), level, name, value, value.length) === 0;
  };
  if (family === 'tcp') {
    const apply = (bytes: number): boolean => set(IPPROTO_TCP, TCP_NOTSENT_LOWAT, bytes);
    return apply(FIRST_LIMIT_BYTES) ? new SendBuffer(output, clock, apply, [FIRST_LIMIT_BYTES, MOST_TCP_BYTES]) : null;
  }
  if (libc.getsockopt(descriptor(), SOL_SOCKET, SO_SNDBUF, value, Uint32Array.of(value.length)) !== 0) return null;
  // Linux grants twice what is asked for, up to twice net.core.wmem_max.
  return new SendBuffer(output, clock, (bytes) => set(SOL_SOCKET, SO_SNDBUF, bytes / 2), [number[0], number[0]]);
}
