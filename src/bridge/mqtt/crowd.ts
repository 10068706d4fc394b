// Back-pressure on publishers: delays acknowledgements while a bridge's queue is full. Made by queue.ts. Publishers
// are released if the remote stays offline longer than a reconnect takes.
import type { Clock, Timer } from '../../base/clock.ts';
import { Fifo } from '../../base/queue.ts';
import type { Hold } from '../../mqtt/message.ts';

/** A longer outage no longer counts as a reconnect: a full queue then drops new messages. */
const ABSENCE_MS = 5000;

export class Crowd {
  /** The remote has been offline too long: publishers no longer wait. */
  dispersed = false;
  private readonly clock: Clock;
  private readonly holds = new Fifo<Hold>();
  private absence: Timer | null = null;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  get size(): number {
    return this.holds.length;
  }

  /** Delays the acknowledgement behind `hold`. */
  join(hold: Hold): void {
    hold.add();
    this.holds.push(hold);
  }

  /** Releases the oldest holds until `most` remain. */
  release(most: number): void {
    while (this.holds.length > most) this.holds.shift()?.done();
  }

  /** Starts the grace period for a reconnect. */
  expect(): void {
    // Failed attempts to connect do not restart the time.
    this.absence ??= this.clock.after(ABSENCE_MS, () => {
      this.dispersed = true;
      this.release(0);
    });
  }

  /** Called on reconnect. */
  back(): void {
    this.absence?.cancel();
    this.absence = null;
    this.dispersed = false;
  }
}
