// Limits on publishes whose acknowledgements wait for a commit or a slow SP peer. Beyond them, a client is paused until
// half of them have settled. This bounds memory per client and overall without refusing anything.

/** Limit on one client's pending publish bytes. */
export const CLIENT_HELD_BYTES = 4 << 20;

/** All clients together. */
export class Held {
  /** Bytes of publishes with pending acknowledgements. */
  bytes = 0;
  /** Above this, every client is paused until its own acknowledgements are sent. */
  limit = Number.POSITIVE_INFINITY;

  get exceeded(): boolean {
    return this.bytes > this.limit;
  }
}

/**
 * The number of pending publishes at which a client is paused. A 5.0 client that obeys the Receive Maximum stays just
 * below it, so its acknowledgements and pings are still read. A `maxAwaitingRel` of 0 means no limit.
 */
export function heldCount(version: 3 | 4 | 5, maxAwaitingRel: number): number {
  if (maxAwaitingRel === 0) return 65_535;
  return version === 5 ? maxAwaitingRel + 1 : maxAwaitingRel;
}
