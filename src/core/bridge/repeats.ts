// Notices a message that repeats rapidly, as one in a loop does. A device that sends one value rapidly looks the same,
// so repeats are never a reason to drop.
import type { Clock } from '../base/clock.ts';

/** Repeats within one sampling period that make a message suspect. */
const SUSPICIOUS = 50;
const SAMPLE_MS = 1000;
/** Larger payloads are not sampled. */
const SAMPLE_BYTES = 4096;

export class RepeatDetector {
  private readonly clock: Clock;
  private topic = '';
  private payload = Buffer.alloc(0);
  private seen = 0;
  private sinceMs = Number.NEGATIVE_INFINITY;
  /** Messages until the next clock read. */
  private untilSample = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Counts a message with payload bytes[start, end); returns true when it becomes suspect. */
  passes(topic: string, bytes: Uint8Array, start: number, end: number): boolean {
    if (--this.untilSample < 0) this.sample(topic, bytes, start, end);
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
  private sample(topic: string, bytes: Uint8Array, start: number, end: number): void {
    this.untilSample = 16;
    const nowMs = this.clock.mono();
    if (nowMs - this.sinceMs < SAMPLE_MS || end - start > SAMPLE_BYTES) return;
    this.sinceMs = nowMs;
    this.topic = topic;
    this.payload = Buffer.from(bytes.subarray(start, end));
    this.seen = 1;
  }
}
