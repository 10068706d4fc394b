// Proves that a request is new, without a wall clock and without a disk. A ticket is a reading of the site's monotonic
// clock, authenticated by a secret that exists only in this process. A request must contain a recent ticket, and its id
// is remembered for as long as that ticket could be valid. A restart forgets the ids, but also voids all tickets.
import { createHmac, randomBytes } from 'node:crypto';
import type { Clock } from '../../core/base/clock.ts';
import { sameText } from '../../tools/admin/access/login.ts';
import { TICKET_MS } from './protocol.ts';

/** When a valid ticket was issued, in whole monotonic milliseconds. */
export function issueTime(ticket: string): number {
  return Number.parseInt(ticket, 10);
}

export class Tickets {
  private readonly clock: Clock;
  private readonly secret = randomBytes(32);
  /** When each request id was first seen, oldest first. The limit on the rate of requests bounds it. */
  private readonly seenMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  issue(): string {
    return this.ticketAt(Math.floor(this.clock.mono()));
  }

  /** Returns null the first time that a request id comes with a valid ticket. */
  redeem(ticket: string, requestId: string): 'late' | 'repeated' | null {
    const nowMs = this.clock.mono();
    for (const [id, seenMs] of this.seenMs) {
      if (nowMs - seenMs <= TICKET_MS) break;
      this.seenMs.delete(id);
    }
    const issuedMs = issueTime(ticket);
    if (!sameText(ticket, this.ticketAt(issuedMs)) || nowMs - issuedMs > TICKET_MS) return 'late';
    if (this.seenMs.has(requestId)) return 'repeated';
    this.seenMs.set(requestId, nowMs);
    return null;
  }

  private ticketAt(monoMs: number): string {
    const mac = createHmac('sha256', this.secret).update(String(monoMs)).digest();
    return `${monoMs}.${mac.toString('base64url', 0, 16)}`;
  }
}
