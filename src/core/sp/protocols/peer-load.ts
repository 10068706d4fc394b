// What one peer of a req0 socket has been asked and has not answered.
// A request that has timed out is abandoned, but the peer still works on it. So it keeps its place in the window until
// the peer answers it or a later one. A peer may also ignore a request, so the place is held for a limited time.
import type { Clock, Timer } from '../../base/clock.ts';

/** Requests given up on that still count as a peer's load. */
const MOST_ABANDONED = 1024;
/**
 * A place is held for twice the time of the peer's last answer, within this range of the request's timeout. The least
 * leaves half of its time to a request that a client repeats at once; the most bounds the effect of one long stall.
 */
const [LEAST_TIMEOUTS, MOST_TIMEOUTS] = [1.5, 8];

export interface SentRequest {
  /** Its position among all that the socket has sent. */
  readonly position: number;
  /** Monotonic. */
  readonly sentMs: number;
  /** 0 = no limit. */
  readonly timeoutMs: number;
  /** Runs while an abandoned request keeps its place. */
  hold: Timer | null;
}

export class PeerLoad {
  /** By request number, oldest first. */
  readonly open = new Map<number, SentRequest>();
  /** How long the last answer took. */
  answerMs = 0;
  private readonly abandoned = new Map<number, SentRequest>();
  private heldCount = 0;
  /** The position of the last request it was sent. */
  private last = 0;
  private readonly clock: Clock;
  private readonly onRoom: () => void;

  /** @param onRoom called when an abandoned request gives up its place */
  constructor(clock: Clock, onRoom: () => void) {
    this.clock = clock;
    this.onRoom = onRoom;
  }

  /** The places that are taken in the window. */
  get places(): number {
    return this.open.size + this.heldCount;
  }

  add(number: number, position: number, timeoutMs: number): void {
    this.forget(number);
    this.last = position;
    this.open.set(number, { position, sentMs: this.clock.mono(), timeoutMs, hold: null });
  }

  /** @param keepsPlace has no effect on a request without a time limit */
  abandon(number: number, keepsPlace: boolean): void {
    const sent = this.open.get(number);
    if (sent === undefined) return;
    this.open.delete(number);
    if (this.abandoned.size >= MOST_ABANDONED) this.forget(this.abandoned.keys().next().value ?? 0);
    this.abandoned.set(number, sent);
    const { sentMs, timeoutMs } = sent;
    if (!keepsPlace || timeoutMs === 0) return;
    const holdMs = Math.min(Math.max(2 * this.answerMs, LEAST_TIMEOUTS * timeoutMs), MOST_TIMEOUTS * timeoutMs);
    this.heldCount++;
    sent.hold = this.clock.after(Math.max(0, sentMs + holdMs - this.clock.mono()), () => this.release(sent));
  }

  /** Returns the request, also an abandoned one; undefined if the peer does not have it. */
  answered(number: number): SentRequest | undefined {
    const sent = this.open.get(number) ?? this.abandoned.get(number);
    if (sent === undefined) return undefined;
    this.open.delete(number);
    this.answerMs = this.clock.mono() - sent.sentMs;
    // A reply to a later request shows that the peer has moved on.
    if (this.abandoned.size > 0)
      for (const [earlier, { position }] of this.abandoned) if (position <= sent.position) this.forget(earlier);
    return sent;
  }

  /** Ends the timers. */
  close(): void {
    for (const { hold } of this.abandoned.values()) hold?.cancel();
  }

  /** Among idle peers the one that was asked longest ago comes first; among busy ones, the one busy for least long. */
  precedes(other: PeerLoad): boolean {
    if (this.count !== other.count) return this.count < other.count;
    return this.count === 0 ? this.last < other.last : this.oldest() > other.oldest();
  }

  private get count(): number {
    return this.open.size + this.abandoned.size;
  }

  private oldest(): number {
    return (this.abandoned.values().next().value ?? this.open.values().next().value)?.position ?? 0;
  }

  private forget(number: number): void {
    const sent = this.abandoned.get(number);
    if (sent === undefined) return;
    this.abandoned.delete(number);
    this.release(sent);
  }

  private release(sent: SentRequest): void {
    if (sent.hold === null) return;
    sent.hold.cancel();
    sent.hold = null;
    this.heldCount--;
    this.onRoom();
  }
}
