// Ends the absent sessions that were granted more than today's max_session_expiry. The limit counts from its change,
// which the store remembers, or from a later disconnect. The sessions keep their own ends, so a limit that is taken
// back in time costs nothing.
import type { Clock } from '../../base/clock.ts';
import type { StateTables } from '../../store/store.ts';

const [TABLE, ROW] = ['sessions', 'expiry limit'];

export class ExpiryLimit {
  private readonly clock: Clock;
  private readonly tables: StateTables;
  /** 0 = none. */
  private limitMs = 0;
  /** In steady time. */
  private sinceMs = 0;

  constructor(clock: Clock, tables: StateTables) {
    this.clock = clock;
    this.tables = tables;
  }

  /** Call at the start, and when the limit changes. */
  set(limitMs: number): void {
    const [storedMs, sinceMs] = this.row?.split(' ').map(Number) ?? [];
    this.limitMs = limitMs;
    this.sinceMs = storedMs === limitMs ? sinceMs : this.clock.steady();
    if (storedMs !== limitMs) this.tables.delete(TABLE, ROW);
  }

  /** When a session with this Session Expiry Interval and this end of its own ends. */
  endOf(seconds: number, expiresAt: number): number {
    const { limitMs, sinceMs } = this;
    const leftMs = Number.isFinite(expiresAt) ? expiresAt - seconds * 1000 : sinceMs;
    const endsAt = Math.max(sinceMs, leftMs) + limitMs;
    if (limitMs === 0 || seconds <= Math.ceil(limitMs / 1000) || expiresAt <= endsAt) return expiresAt;
    if (this.row === undefined) this.tables.put(TABLE, ROW, `${limitMs} ${sinceMs}`);
    return endsAt;
  }

  private get row(): string | undefined {
    return this.tables.all.get(TABLE)?.get(ROW);
  }
}
