// Measurements of one run: a latency histogram, and per-publisher order at each receiver. Fed by subscribers, read at
// the end by run.ts. Constant memory, no allocation per message.

import { readWord } from '../../../core/sp/protocols/backtrace.ts';
import { isOurs, publisherOf } from './payload.ts';

/** Buckets of 1 us up to 100 ms, then of 100 us up to 10 s, then one for the rest. */
const FINE = 100_000;
const COARSE_US = 100;

export class LatencyHistogram {
  private readonly counts = new Uint32Array(2 * FINE + 1);
  private total = 0;
  private largestUs = 0;

  observe(us: number): void {
    const bucket = us < FINE ? us : Math.min(2 * FINE, FINE + Math.floor((us - FINE) / COARSE_US));
    this.counts[bucket]++;
    this.total++;
    if (us > this.largestUs) this.largestUs = us;
  }

  clear(): void {
    this.counts.fill(0);
    this.total = 0;
    this.largestUs = 0;
  }

  get count(): number {
    return this.total;
  }

  get maxUs(): number {
    return this.largestUs;
  }

  /** The `q` quantile (0 to 1) in microseconds; 0 without samples. */
  quantileUs(q: number): number {
    const wanted = Math.max(1, Math.ceil(q * this.total));
    let seen = 0;
    for (let i = 0; i < this.counts.length; i++) {
      seen += this.counts[i];
      if (seen >= wanted) return Math.min(this.largestUs, i < FINE ? i : FINE + (i - FINE) * COARSE_US);
    }
    return 0;
  }
}

/** One receiver's counts. Checks every payload, or only samples, which reveal reordering but not gaps. */
export class Meter {
  received = 0;
  /** Out-of-order or duplicate messages, judged per publisher. */
  disorder = 0;
  /** Skipped sequence numbers; known only when every message is checked. */
  gaps = 0;
  private readonly last: Float64Array;
  private readonly latency: LatencyHistogram;
  private readonly all: boolean;

  constructor(publishers: number, latency: LatencyHistogram, all: boolean) {
    this.last = new Float64Array(publishers).fill(-1);
    this.latency = latency;
    this.all = all;
  }

  /** Records the payload at `at`. Returns false if it is not ours. */
  look(buffer: Uint8Array, at: number, timeUs: number): boolean {
    if (!isOurs(buffer, at)) return false;
    this.latency.observe(((timeUs >>> 0) - readWord(buffer, at)) >>> 0);
    const publisher = publisherOf(buffer, at);
    const sequence = readWord(buffer, at + 4);
    const before = this.last[publisher];
    if (sequence <= before) this.disorder++;
    else {
      if (this.all) this.gaps += sequence - before - 1;
      this.last[publisher] = sequence;
    }
    return true;
  }
}
