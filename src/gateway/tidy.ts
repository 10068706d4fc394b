// Releases memory after a load peak. V8 collects on allocation, so an idle gateway would keep its peak memory: 147 MB
// instead of 87, measured after 14,000 connections. Never runs in an embedded gateway.
//
// A forced collection stops all traffic, and under steady traffic V8 collects in small steps by itself. So only two
// things count as left over from a peak: what the heap grew by under several times the present load, and what peers
// have released. They are collected under light load, and from a large heap only when idle. Source:
// https://nodejs.org/docs/latest-v20.x/api/v8.html (setFlagsFromString, getHeapStatistics).

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { performance } from 'node:perf_hooks';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { Backoff } from '../core/base/backoff.ts';
import { LARGE_MESSAGES } from '../core/base/bytes/partial-message.ts';
import { type Clock, processCpuMs, type Timer } from '../core/base/clock.ts';
import { optionalLibc } from '../core/base/system/libc.ts';

const LOOK_MS = 5000;
/** CPU thresholds, as fractions of one core: light load and idle. */
const LITTLE = 0.15;
const NOTHING = 0.03;
/** A peak took at least this many times the present processor time. */
const PEAK = 4;
/** Shares of the time in which the event loop is busy. A starved process is busy with little processor time. */
const BUSY = 0.5;
const SATURATED = 0.9;
/** New connections between two checks that make a burst: about 30 with TLS, or 150 without. */
const BURST_BYTES = 1024 * 1024;
/** Minimum gain that justifies a collection: as a share of what remains, and in bytes. */
const WORTH = 0.2;
const WORTH_BYTES = 8 * 1024 * 1024;
/** A starved process pauses for longer, so it needs a larger gain, up to this factor. */
const MOST_SLOWDOWN = 4;
/** Growth is recorded in steps of at least this size. */
const STEP_BYTES = 1024 * 1024;
/** Growth outside V8 that justifies trimming, which loads a package. The optimiser alone accounts for half of it. */
const TRIM_BYTES = 24 * 1024 * 1024;
/** A used heap of this size is collected in about 100 ms. */
const SMALL_BYTES = 64 * 1024 * 1024;
/** A larger heap always doubles: on a slow box, each of its collections holds up messages for half a second. */
const THRIFTY_BYTES = SMALL_BYTES / 2;
/** The pause after a collection doubles while peaks recur: they are then the ordinary traffic. */
const PAUSES = { firstMs: 30_000, maxMs: 600_000 };

export interface TidyParts {
  readonly clock: Clock;
  /** Runs a full garbage collection; null if the runtime does not allow it. */
  readonly collect: (() => Promise<void> | undefined) | null;
  /** Makes the allocator give back what is free. */
  readonly trim: () => void;
  /** V8's heap together with its buffers, and the used part of the heap. */
  readonly heap: () => { readonly total: number; readonly used: number };
  readonly residentBytes: () => number;
  /** Microseconds of processor time that this process has used. */
  readonly cpuUs: () => number;
  /** Milliseconds in which the event loop has not waited for input. */
  readonly busyMs: () => number;
}

export class Tidy {
  private readonly parts: TidyParts;
  private timer: Timer | null = null;
  private last = { atMs: 0, cpuUs: 0, busyMs: 0, share: 1 };
  /** Elapsed time for each unit of processor time, when the event loop was last busy. */
  private slowdown = 1;
  /** The sizes that heap and buffers have reached since the last collection, rising, each with the load of its time. */
  private steps: { bytes: number; share: number }[] = [];
  /** Peak of `counted` since then. */
  private mostCounted = 0;
  /** The least resident memory outside of those since the allocator was last trimmed. */
  private settledOutside = 0;
  private pausedUntilMs = 0;
  private readonly pauses = new Backoff(PAUSES);

  constructor(parts: TidyParts) {
    this.parts = parts;
  }

  /** @param counted bytes currently held on behalf of peers (base/flow/ledger.ts) */
  start(counted: () => number = () => 0): void {
    const { clock, cpuUs, busyMs, heap } = this.parts;
    this.last = { atMs: clock.mono(), cpuUs: cpuUs(), busyMs: busyMs(), share: 1 };
    this.steps = [{ bytes: heap().total, share: 0 }];
    this.settledOutside = this.outsideBytes();
    this.timer = clock.every(LOOK_MS, () => void this.look(counted()));
  }

  stop(): void {
    this.timer?.cancel();
    this.timer = null;
  }

  private async look(counted: number): Promise<void> {
    const { clock, collect, heap } = this.parts;
    // Of the last two checks, so that a short lull does not count.
    const share = Math.max(this.last.share, this.measure());
    const { total, used } = heap();
    this.record(total, share);
    // Memory released by peers is garbage that does not show as growth.
    this.mostCounted = Math.max(this.mostCounted, counted);
    const freed = this.mostCounted - counted;
    if (share >= LITTLE) return;
    this.trimIfGrown();
    const nowMs = clock.mono();
    if (collect === null || nowMs < this.pausedUntilMs) return;
    const gain = Math.max(freed, this.grownUnder(PEAK * share));
    if (gain < Math.max((total - gain) * WORTH, WORTH_BYTES * this.slowdown)) return;
    if (used - freed > SMALL_BYTES && share > NOTHING) return;
    this.mostCounted = counted;
    if (nowMs - this.pausedUntilMs > PAUSES.maxMs) this.pauses.reset();
    this.pausedUntilMs = nowMs + this.pauses.next();
    const collecting = collect();
    if (collecting !== undefined) await collecting;
    this.steps = [{ bytes: heap().total, share: 0 }];
  }

  private record(bytes: number, share: number): void {
    const { steps } = this;
    const reached = steps.findIndex((step) => step.bytes >= bytes);
    if (reached >= 0) steps.splice(reached, steps.length, { bytes, share: steps[reached].share });
    else if (bytes - steps[steps.length - 1].bytes >= STEP_BYTES) steps.push({ bytes, share });
  }

  /** The bytes that were added under at least this load. */
  private grownUnder(share: number): number {
    const { steps } = this;
    return steps.slice(1).reduce((sum, step, i) => sum + (step.share >= share ? step.bytes - steps[i].bytes : 0), 0);
  }

  /** glibc keeps freed buffers that lie below one in use. Unlike a collection, trimming costs no optimised code. */
  private trimIfGrown(): void {
    const bytes = this.outsideBytes();
    this.settledOutside = Math.min(this.settledOutside, bytes);
    if (bytes - this.settledOutside < TRIM_BYTES) return;
    this.parts.trim();
    this.settledOutside = this.outsideBytes();
  }

  private outsideBytes(): number {
    return this.parts.residentBytes() - this.parts.heap().total;
  }

  /** The load since the last check: the fraction of one core, or of the time if the event loop was busy. */
  private measure(): number {
    const { last, parts } = this;
    const [atMs, cpuUs, busyMs] = [parts.clock.mono(), parts.cpuUs(), parts.busyMs()];
    const elapsedMs = Math.max(1, atMs - last.atMs);
    const cpu = (cpuUs - last.cpuUs) / 1000 / elapsedMs;
    const busy = (busyMs - last.busyMs) / elapsedMs;
    if (busy > BUSY) this.slowdown = Math.min(MOST_SLOWDOWN, Math.max(1, busy / cpu));
    this.last = { atMs, cpuUs, busyMs, share: busy > BUSY ? Math.max(busy, cpu) : cpu };
    return this.last.share;
  }
}

/** Grows the heap in small steps: more frequent collections, and never twice the live size. */
export function thrift(): void {
  setFlagsFromString('--heap-growing-percent=20');
}

/** Lets the heap double between full collections, as main.ts does. */
function letHeapDouble(): void {
  setFlagsFromString('--heap-growing-percent=100');
}

/** By version of Node.js. Later ones have a middle tier (Maglev), which begins early by itself. */
const THRESHOLDS: Readonly<Record<number, { flag: string; early: number; usual: number } | undefined>> = {
  20: { flag: '--interrupt-budget', early: 1024, usual: 67_584 },
  22: { flag: '--invocation-count-for-turbofan', early: 50, usual: 3000 },
};
const EARLY_MESSAGES = 200;

/**
 * V8 optimises a function after thousands of calls, which take a camera minutes. So the threshold is low for the first
 * large messages, which costs about 4 MB. If it stayed low, the code of every timer would be optimised too.
 */
function optimiseLargeMessagesEarly(): void {
  const threshold = THRESHOLDS[Number.parseInt(process.versions.node, 10)];
  if (threshold === undefined) return;
  let count = 0;
  const counted = (): void => {
    if (++count === 1) setFlagsFromString(`${threshold.flag}=${threshold.early}`);
    if (count < EARLY_MESSAGES) return;
    setFlagsFromString(`${threshold.flag}=${threshold.usual}`);
    unsubscribe(LARGE_MESSAGES, counted);
  };
  subscribe(LARGE_MESSAGES, counted);
}

/**
 * Turns on the optimiser, which main.ts has turned off. The young generation may grow only while the event loop is
 * saturated, and never in the small profile or during a burst of new connections, for which V8 would grow it to 32 MB.
 * Under a light load of small messages, full collections are rare anyway, so the old generation grows in small steps.
 * @param connectionBytes the memory of all connections
 */
export function fullSpeed(small: boolean, connectionBytes: () => number): void {
  setFlagsFromString('--opt');
  let before = performance.eventLoopUtilization();
  let cpuMs = processCpuMs();
  let connected = 0;
  let grows = false;
  const apply = (): void => setFlagsFromString(`--semi-space-growth-factor=${grows ? 2 : 1}`);
  apply();
  // V8 resets the factor whenever it creates a heap.
  process.on('worker', (worker) => worker.once('online', apply));
  if (small) return;
  optimiseLargeMessagesEarly();
  let wasLoaded = false;
  // Each large message is a buffer that counts towards the next full collection, so a camera would cause many.
  let hadLargeMessage = false;
  subscribe(LARGE_MESSAGES, () => {
    hadLargeMessage = true;
  });
  setInterval(() => {
    const cpu = (processCpuMs() - cpuMs) / LOOK_MS;
    const busy = performance.eventLoopUtilization(before).utilization;
    const isLoaded = cpu >= LITTLE || busy > SATURATED;
    // Of two checks in a row, so that a reload or a short backlog does not raise the peak.
    if ((isLoaded && wasLoaded) || hadLargeMessage || getHeapStatistics().used_heap_size > THRIFTY_BYTES)
      letHeapDouble();
    else thrift();
    wasLoaded = isLoaded;
    hadLargeMessage = false;
    const isBurst = connectionBytes() - connected > BURST_BYTES;
    // The pauses of broker.coalesce count as utilisation, but take no processor time.
    const isSaturated = cpu > BUSY && !isBurst && busy > SATURATED;
    cpuMs = processCpuMs();
    connected = connectionBytes();
    before = performance.eventLoopUtilization();
    if (isSaturated === grows) return;
    grows = isSaturated;
    apply();
  }, LOOK_MS).unref();
}

/** TidyParts for the real process. */
export function processParts(clock: Clock): TidyParts {
  return {
    clock,
    // Node's permission model forbids the inspector.
    collect: process.features.inspector && !('permission' in process) ? collectAll : null,
    trim: () => optionalLibc()?.trim(),
    heap: () => {
      const { total_heap_size: heap, external_memory: buffers, used_heap_size: used } = getHeapStatistics();
      return { total: heap + buffers, used };
    },
    residentBytes: () => process.memoryUsage.rss(),
    cpuUs: () => processCpuMs() * 1000,
    busyMs: () => performance.eventLoopUtilization().active,
  };
}

/**
 * Runs a low-memory collection. Unlike gc(), it also shrinks the young generation, by up to 32 MB. The inspector
 * session is in-process and opens no port.
 */
async function collectAll(): Promise<void> {
  const { Session } = await import('node:inspector/promises');
  const session = new Session();
  session.connect();
  try {
    await session.post('HeapProfiler.collectGarbage');
  } finally {
    session.disconnect();
  }
}
