// An injectable clock, so that tests control time. The fake one is in test/harness/clock.ts. A timer does not keep the
// process alive unless you ask it to.

import { uptime } from 'node:os';
import { textOrEmpty } from './system/optional-files.ts';

export interface Timer {
  cancel(): void;
  /** Keeps the process alive until the timer has fired: for the wait before a retry. Only timers of after() have it. */
  keepAlive?(): void;
}

/** One boot of a machine. */
export interface Boot {
  /** null if the system provides none. */
  readonly id: string | null;
  /** Suspended time included. */
  readonly uptimeMs: number;
}

export interface Clock {
  /** Wall-clock time in milliseconds since the epoch; may jump. */
  now(): number;
  /** Monotonic milliseconds; only differences mean anything. */
  mono(): number;
  /**
   * Epoch milliseconds, read from the wall clock once and monotonic from then on; used for expiry. With a store it
   * continues across restarts (store/journal/time.ts) and may then be unrelated to the wall clock.
   */
  steady(): number;
  /** The machine's current boot. Reads files. */
  boot(): Boot;
  /** Calls `fn` once after `delayMs`, which may exceed setTimeout's maximum. */
  after(delayMs: number, fn: () => void): Timer;
  /** Calls `fn` every `periodMs` until cancelled. */
  every(periodMs: number, fn: () => void): Timer;
}

/** A wall clock earlier than this (1 January 2023) has not been set. */
export const PLAUSIBLE_MS = Date.UTC(2023, 0, 1);

/** setTimeout's delay is a signed 32-bit integer. */
const LONGEST_MS = 0x7fffffff;

/**
 * A timer this late means the event loop stalled (long task, SIGSTOP, suspended machine). Pending socket input is then
 * read first, so that a peer with unread data does not time out.
 */
const LATE_MS = 100;

/** Calls `fn` immediately or, if the event loop is late, after pending input has been read. */
class Punctual {
  private immediate: NodeJS.Immediate | null = null;
  private readonly fn: () => void;

  constructor(fn: () => void) {
    this.fn = fn;
  }

  due(dueMs: number): void {
    if (performance.now() - dueMs < LATE_MS) {
      this.fn();
      return;
    }
    // Immediates run after the loop has polled its sockets.
    this.immediate ??= setImmediate(() => {
      this.immediate = null;
      this.fn();
    });
  }

  cancel(): void {
    if (this.immediate !== null) clearImmediate(this.immediate);
    this.immediate = null;
  }
}

class LongTimer implements Timer {
  private handle: NodeJS.Timeout | null = null;
  private leftMs: number;
  private readonly punctual: Punctual;

  constructor(delayMs: number, fn: () => void) {
    this.leftMs = Math.max(0, delayMs);
    this.punctual = new Punctual(fn);
    this.arm();
  }

  private arm(): void {
    const pieceMs = Math.min(this.leftMs, LONGEST_MS);
    const dueMs = performance.now() + pieceMs;
    this.leftMs -= pieceMs;
    this.handle = setTimeout(() => {
      if (this.leftMs > 0) this.arm();
      else {
        this.handle = null;
        this.punctual.due(dueMs);
      }
    }, pieceMs).unref();
  }

  keepAlive(): void {
    this.handle?.ref();
  }

  cancel(): void {
    if (this.handle !== null) clearTimeout(this.handle);
    this.handle = null;
    this.punctual.cancel();
  }
}

function repeat(periodMs: number, fn: () => void): Timer {
  const punctual = new Punctual(fn);
  let dueMs = performance.now() + periodMs;
  const handle = setInterval(() => {
    punctual.due(dueMs);
    dueMs = performance.now() + periodMs;
  }, periodMs).unref();
  return {
    cancel: () => {
      clearInterval(handle);
      punctual.cancel();
    },
  };
}

/**
 * Detects event loop stalls long enough to make idle timeouts unreliable. The engines in broker/ call it once per
 * period.
 */
export class Absence {
  private readonly periodMs: number;
  private lastMs: number;

  constructor(periodMs: number, nowMs: number) {
    this.periodMs = periodMs;
    this.lastMs = nowMs;
  }

  /** Whether more than two periods have passed since the last call. */
  over(nowMs: number): boolean {
    const wasAway = nowMs - this.lastMs > 2 * this.periodMs;
    this.lastMs = nowMs;
    return wasAway;
  }
}

export function sleep(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => clock.after(delayMs, resolve));
}

/** Resolves when `waits` is false, or after `limitMs`. It polls, so it is meant for stops. */
export async function waitWhile(clock: Clock, limitMs: number, waits: () => boolean): Promise<void> {
  for (const endMs = clock.mono() + limitMs; clock.mono() < endMs && waits(); ) await sleep(clock, 10);
}

/** Resolves when `promise` has settled, or after `limitMs`. */
export function within(clock: Clock, limitMs: number, promise: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.after(limitMs, resolve);
    const done = (): void => {
      timer.cancel();
      resolve();
    };
    promise.then(done, done);
  });
}

function systemBoot(): Boot {
  // Both are empty except on Linux.
  const id = textOrEmpty('/proc/sys/kernel/random/boot_id').trim();
  const uptimeMs = Number.parseFloat(textOrEmpty('/proc/uptime')) * 1000;
  if (id !== '' && Number.isFinite(uptimeMs)) return { id, uptimeMs: Math.round(uptimeMs) };
  return { id: null, uptimeMs: Math.round(uptime() * 1000) };
}

/**
 * A clock whose steady time is set once at startup, to continue where the previous process stopped. Used by
 * gateway/gateway.ts.
 */
export class ResumedClock implements Clock {
  private readonly clock: Clock;
  private shiftMs = 0;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  now(): number {
    return this.clock.now();
  }

  mono(): number {
    return this.clock.mono();
  }

  steady(): number {
    return this.clock.steady() + this.shiftMs;
  }

  boot(): Boot {
    return this.clock.boot();
  }

  after(delayMs: number, fn: () => void): Timer {
    return this.clock.after(delayMs, fn);
  }

  every(periodMs: number, fn: () => void): Timer {
    return this.clock.every(periodMs, fn);
  }

  resume(steadyMs: number): void {
    this.shiftMs = Math.round(steadyMs) - this.clock.steady();
  }
}

export const systemClock: Clock = {
  now: () => Date.now(),
  mono: () => performance.now(),
  // Whole milliseconds, like the wall clock, because the values are persisted.
  steady: () => Math.floor(performance.timeOrigin + performance.now()),
  boot: systemBoot,
  after: (delayMs, fn) => new LongTimer(delayMs, fn),
  every: repeat,
};

/** CPU time used by this process, in milliseconds. */
export function processCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
