// A fake clock that only moves with advance(). Used wherever a unit takes a Clock. Timers fire in order of due time,
// ties in the order they were set.
import type { Boot, Clock, Timer } from '../../src/core/base/clock.ts';

interface Pending {
  atMs: number;
  readonly order: number;
  readonly periodMs: number | null;
  readonly fn: () => void;
}

export class FakeClock implements Clock {
  /** The result of boot(); null: every start counts as a new boot. */
  bootId: string | null = null;
  bootedMs = 0;
  private wallMs: number;
  private startMs: number;
  private monoMs = 0;
  private order = 0;
  private readonly pending = new Set<Pending>();

  constructor(wallMs = Date.UTC(2024, 0, 1)) {
    this.wallMs = wallMs;
    this.startMs = wallMs;
  }

  now(): number {
    return this.wallMs;
  }

  mono(): number {
    return this.monoMs;
  }

  steady(): number {
    return this.startMs + this.monoMs;
  }

  /** The starting value of steady(). */
  resume(steadyMs: number): void {
    this.startMs = steadyMs - this.monoMs;
  }

  boot(): Boot {
    return { id: this.bootId, uptimeMs: this.bootedMs + this.monoMs };
  }

  after(delayMs: number, fn: () => void): Timer {
    return this.add(Math.max(0, delayMs), null, fn);
  }

  every(periodMs: number, fn: () => void): Timer {
    return this.add(periodMs, periodMs, fn);
  }

  /** Timers that have not fired and were not cancelled. */
  get waiting(): number {
    return this.pending.size;
  }

  /** Advances time and fires the timers that become due, including those set along the way. */
  advance(byMs: number): void {
    const untilMs = this.monoMs + byMs;
    for (let next = this.next(untilMs); next !== undefined; next = this.next(untilMs)) {
      this.move(next.atMs);
      if (next.periodMs === null) this.pending.delete(next);
      else next.atMs += next.periodMs;
      next.fn();
    }
    this.move(untilMs);
  }

  /** Like advance, for days: the periodic timers leave out their rounds in that time. */
  jump(byMs: number): void {
    for (const timer of this.pending) if (timer.periodMs !== null) timer.atMs += byMs;
    this.advance(byMs);
  }

  /** Advances to the next timer and fires it, but by at most `mostMs`. */
  advanceToTimer(mostMs: number): void {
    const next = this.next(this.monoMs + mostMs);
    this.advance(next === undefined ? mostMs : next.atMs - this.monoMs);
  }

  /** Like advance, but lets promises settle before and after each timer. */
  async advanceAsync(byMs: number): Promise<void> {
    const untilMs = this.monoMs + byMs;
    await settle();
    for (let next = this.next(untilMs); next !== undefined; next = this.next(untilMs)) {
      this.move(next.atMs);
      if (next.periodMs === null) this.pending.delete(next);
      else next.atMs += next.periodMs;
      next.fn();
      await settle();
    }
    this.move(untilMs);
  }

  /** Steps the wall clock; monotonic time is unaffected. */
  setWall(wallMs: number): void {
    this.wallMs = wallMs;
  }

  private move(toMs: number): void {
    this.wallMs += toMs - this.monoMs;
    this.monoMs = toMs;
  }

  private next(untilMs: number): Pending | undefined {
    let first: Pending | undefined;
    for (const entry of this.pending) {
      if (entry.atMs > untilMs) continue;
      const earlier = first === undefined || entry.atMs < first.atMs;
      if (earlier || (first !== undefined && entry.atMs === first.atMs && entry.order < first.order)) first = entry;
    }
    return first;
  }

  private add(delayMs: number, periodMs: number | null, fn: () => void): Timer {
    if (periodMs !== null && !(periodMs > 0)) throw new RangeError('a period must be above 0');
    const entry: Pending = { atMs: this.monoMs + delayMs, order: this.order++, periodMs, fn };
    this.pending.add(entry);
    return { cancel: () => this.pending.delete(entry) };
  }
}

/** Runs pending promise callbacks. */
function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
