// Ends long-lived responses (event streams) whose reader is no longer authorized. A user's streams stop within seconds
// of removal or a change of password or role.
import type { ServerResponse } from 'node:http';
import type { Clock, Timer } from '../../../core/base/clock.ts';

/** Recheck interval: how long a revoked user can keep reading. */
const LOOK_MS = 2000;

export class OpenStreams {
  private readonly clock: Clock;
  private readonly streams = new Map<ServerResponse, () => boolean>();
  private timer: Timer | null = null;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** @param mayRead polled while the response is open */
  watch(response: ServerResponse, mayRead: () => boolean): void {
    if (response.destroyed) return;
    this.streams.set(response, mayRead);
    response.once('close', () => this.forget(response));
    this.timer ??= this.clock.every(LOOK_MS, () => this.look());
  }

  private look(): void {
    // Not end(): a download that is cut short must not look complete.
    for (const [response, mayRead] of this.streams) if (!mayRead()) response.destroy();
  }

  private forget(response: ServerResponse): void {
    this.streams.delete(response);
    if (this.streams.size > 0) return;
    this.timer?.cancel();
    this.timer = null;
  }
}
