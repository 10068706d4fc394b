// What a pipe does about frames that may exceed the size limit of its peer. SP has no way to refuse one but to close.
//
// A dialer of nanomsg 1.1 that refuses a frame keeps what it had read ahead of the body, and takes that for the
// greeting of its next connections. So the first frame above its default limit is *announced*: the body follows the
// header only after a moment, in which such a peer closes.
//
//   due --a large frame--> withheld --ANNOUNCE_MS, or too much waits--> over
//
// A connection that cannot be such a dialer's starts as `over`. Nothing is written while a body is withheld.
import type { Clock, Timer } from '../base/clock.ts';

/** The default limit of nng and nanomsg for a received message. */
const STOCK_LIMIT_BYTES = 1 << 20;
const ANNOUNCE_MS = 100;
/** A peer that leaves within this time of its largest frame has probably refused it. */
const REFUSAL_MS = 3000;

export class Announcement {
  state: 'due' | 'withheld' | 'over';
  private readonly clock: Clock;
  private body: Buffer | null = null;
  private timer: Timer | null = null;
  /** The largest message above the usual limit of peers, and when it was written. */
  private largestBytes = STOCK_LIMIT_BYTES;
  private largestMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, isDue: boolean) {
    this.clock = clock;
    this.state = isDue ? 'due' : 'over';
  }

  get withheldBytes(): number {
    return this.body?.length ?? 0;
  }

  /** For a peer that has just left: the size of the message that it seems to have refused. */
  get refusedBytes(): number | undefined {
    return this.clock.mono() - this.largestMs < REFUSAL_MS ? this.largestBytes : undefined;
  }

  /** Whether a message of this size cannot simply be written. */
  concerns(bytes: number): boolean {
    return this.state === 'due' ? bytes > STOCK_LIMIT_BYTES : this.state === 'withheld';
  }

  /** A message with a body of this size has gone to the transport. */
  noteSize(bytes: number): void {
    if (bytes <= this.largestBytes) return;
    this.largestBytes = bytes;
    this.largestMs = this.clock.mono();
  }

  /** @param onTime must call release() */
  withhold(body: Buffer, onTime: () => void): void {
    this.state = 'withheld';
    this.body = body;
    this.timer = this.clock.after(ANNOUNCE_MS, onTime);
  }

  /** Returns the withheld body, if there is one. */
  release(): Buffer | null {
    const { body } = this;
    if (body === null) return null;
    this.state = 'over';
    this.body = null;
    this.timer?.cancel();
    return body;
  }
}
