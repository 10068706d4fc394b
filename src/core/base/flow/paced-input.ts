// Hands a connection's input to its reader in pieces that take about one slice of the Pace each. One read can hold
// thousands of messages, and a reader that knows nothing of time would handle them all before anybody else is heard.
// The size of a piece follows the time of the last, so cheap input soon passes whole and is never copied.

import { Fifo } from '../collections/fifo.ts';
import { type Pace, SLICE_MS } from './pace.ts';

const FIRST_BYTES = 4096;
const LEAST_BYTES = 256;

/** The connection's side. */
export interface PacedCarrier {
  /** Passes buffer[0, bytes) to the reader. */
  take(buffer: Buffer, bytes: number): void;
  stop(): void;
  goOn(): void;
}

export class PacedInput {
  /** Reading is stopped until the next slice. */
  waiting = false;
  readonly sourceName: string;
  private readonly pace: Pace;
  private readonly carrier: PacedCarrier;
  private readonly unread = new Fifo<Buffer>();
  private pieceBytes = FIRST_BYTES;

  /** @param source its name in the status and the log */
  constructor(pace: Pace, source: string, carrier: PacedCarrier) {
    this.pace = pace;
    this.sourceName = source;
    this.carrier = carrier;
  }

  /** Takes buffer[0, bytes), which may change afterwards. */
  push(buffer: Buffer, bytes: number): void {
    if (bytes <= LEAST_BYTES && !this.waiting && this.pace.sources === null) {
      this.carrier.take(buffer, bytes);
      return;
    }
    const done = this.waiting ? 0 : this.slice(buffer, bytes);
    if (done < bytes) this.unread.push(Buffer.from(buffer.subarray(done, bytes)));
  }

  /** Hands over what is left at once, because the input has ended. */
  flush(): void {
    for (let rest = this.unread.shift(); rest !== undefined; rest = this.unread.shift())
      this.carrier.take(rest, rest.length);
  }

  /** Returns the bytes that it has handed over. If these are not all, the next slice has been asked for. */
  private slice(buffer: Buffer, bytes: number): number {
    const { pace } = this;
    const beganMs = pace.mono();
    let nowMs = beganMs;
    let at = 0;
    pace.watch(beganMs);
    while (at < bytes && !this.waiting) {
      const size = Math.min(this.pieceBytes, bytes - at);
      const sinceMs = nowMs;
      this.carrier.take(at === 0 ? buffer : buffer.subarray(at), size);
      at += size;
      nowMs = pace.mono();
      // Time in which the process did not run says nothing about the input.
      const usedMs = nowMs - beganMs < SLICE_MS ? nowMs - beganMs : Math.min(nowMs - beganMs, pace.usedMs);
      this.resize(size, Math.min(usedMs, nowMs - sinceMs));
      if (usedMs >= SLICE_MS) this.wait();
    }
    pace.charge(this, nowMs - beganMs);
    return at;
  }

  private resize(bytes: number, ms: number): void {
    if (ms > SLICE_MS) this.pieceBytes = Math.max(LEAST_BYTES, Math.floor((bytes * SLICE_MS) / ms));
    else if (ms < SLICE_MS / 2) this.pieceBytes = Math.max(this.pieceBytes, 2 * bytes);
  }

  private wait(): void {
    this.waiting = true;
    this.carrier.stop();
    this.pace.later(() => this.wake());
  }

  private wake(): void {
    this.waiting = false;
    try {
      const rest = this.unread.shift();
      const done = rest === undefined ? 0 : this.slice(rest, rest.length);
      if (rest !== undefined && done < rest.length) this.unread.unshift(rest.subarray(done));
    } finally {
      if (!this.waiting && this.unread.length > 0) this.wait();
      if (!this.waiting) this.carrier.goOn();
    }
  }
}
