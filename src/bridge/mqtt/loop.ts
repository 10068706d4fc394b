// Detects possible loops by sampling one forwarded message at a time and counting repeats. Used by guard.ts. It only
// reports; bridges stop the loops they can identify themselves (rules.ts, via.ts, No Local). A device that rapidly
// repeats one value looks the same, so this is never a reason to drop; trial.ts decides.
import type { Clock } from '../../base/clock.ts';

/** Repeats within one sampling period that make a message suspect. */
const SUSPICIOUS = 50;
const LOOK_MS = 1000;
/** Larger payloads are not sampled. */
const MOST_BYTES = 4096;

export class LoopProbe {
  private readonly clock: Clock;
  private topic = '';
  private payload = Buffer.alloc(0);
  private seen = 0;
  private sinceMs = Number.NEGATIVE_INFINITY;
  /** Messages until the next clock read. */
  private patience = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Counts a message with payload bytes[start, end); returns true when it becomes suspect. */
  passes(topic: string, bytes: Uint8Array, start: number, end: number): boolean {
    if (--this.patience < 0) this.look(topic, bytes, start, end);
    else if (topic === this.topic && end - start === this.payload.length && this.equals(bytes, start))
      return ++this.seen === SUSPICIOUS;
    return false;
  }

  private equals(bytes: Uint8Array, start: number): boolean {
    const { payload } = this;
    for (let i = 0; i < payload.length; i++) if (bytes[start + i] !== payload[i]) return false;
    return true;
  }

  /** Samples this message unless the previous sample is still active. Skips 16 messages between clock reads. */
  private look(topic: string, bytes: Uint8Array, start: number, end: number): void {
    this.patience = 16;
    const nowMs = this.clock.mono();
    if (nowMs - this.sinceMs < LOOK_MS || end - start > MOST_BYTES) return;
    this.sinceMs = nowMs;
    this.topic = topic;
    this.payload = Buffer.from(bytes.subarray(start, end));
    this.seen = 1;
  }
}
