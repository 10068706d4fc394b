// Shares event loop time fairly: a source or a long walk that has used its slice waits behind the others. There is one
// Pace for a gateway, in its Turn. All deferred work together gets at most ROUND_MS per loop iteration, so other
// sockets are read in between. test/search/limits/turns.test.ts lists everything that runs in slices.
import { Fifo } from '../collections/fifo.ts';

/** How long one client may run without yielding. */
export const SLICE_MS = 4;
/** Total time for deferred work before sockets are read again. */
const ROUND_MS = 8;
/** Reading the processor time is a system call: the watchdog does it at most this often. */
const SAMPLE_MS = 10;
/** Steps of a walk between clock checks. */
const WALK_STEPS = 16;
/** Sources whose time is added up; one that floods is among the first to be read. */
const MOST_SOURCES = 1024;
/** Naming a source costs a saturated loop too much for each short read. A prime does not fall in step with clients. */
const SHORT_READS = { belowMs: 0.5, sampled: 31 } as const;

/** Each has its own end, because slices nest: a packet's work may begin one within that of its read. */
export interface Slice {
  /** The processor time costs more to read than the clock, so it is not read before this time. */
  dueMs: number;
  readonly endCpuMs: number;
}

type WalkStep = (index: number) => boolean | Promise<void> | undefined;

export class Pace {
  /** How often a client's work was deferred. */
  deferredCount = 0;
  /** The milliseconds that each source has taken, by its name; null while nobody asks. */
  sources: Map<string, number> | null = null;
  private readonly waiting = new Fifo<() => void>();
  readonly mono: () => number;
  private readonly cpuMs: () => number;
  private sampledMs = Number.NEGATIVE_INFINITY;
  private sampledCpuMs = 0;
  private scheduled = false;
  private shortReads = 0;

  /**
   * @param mono milliseconds, see Clock
   * @param cpuMs CPU time of this process, so that clients are not charged for other processes' time
   */
  constructor(mono: () => number, cpuMs: () => number = mono) {
    this.mono = mono;
    this.cpuMs = cpuMs;
  }

  /** @param spentMs the time that the work has taken since watch(); it counts as far as the process has run */
  begin(spentMs = 0): Slice {
    const cpuMs = this.cpuMs();
    const leftMs = SLICE_MS - Math.min(spentMs, cpuMs - this.sampledCpuMs);
    return { endCpuMs: cpuMs + leftMs, dueMs: this.mono() + leftMs };
  }

  /** Work on a client's input begins at `nowMs`: see usedMs. */
  watch(nowMs: number): void {
    if (nowMs - this.sampledMs < SAMPLE_MS) return;
    this.sampledMs = nowMs;
    this.sampledCpuMs = this.cpuMs();
  }

  /** CPU time since the last watch(), plus up to SAMPLE_MS before it. */
  get usedMs(): number {
    return this.cpuMs() - this.sampledCpuMs;
  }

  isOver(slice: Slice, nowMs = this.mono()): boolean {
    if (nowMs < slice.dueMs) return false;
    const leftMs = slice.endCpuMs - this.cpuMs();
    slice.dueMs = nowMs + leftMs;
    return leftMs <= 0;
  }

  charge(source: { readonly sourceName: string }, ms: number): void {
    const { sources } = this;
    if (sources === null) return;
    const weight = ms < SHORT_READS.belowMs ? SHORT_READS.sampled : 1;
    if (weight > 1 && ++this.shortReads % weight !== 0) return;
    const name = source.sourceName;
    const before = sources.get(name);
    if (before !== undefined || sources.size < MOST_SOURCES) sources.set(name, (before ?? 0) + weight * ms);
  }

  /**
   * Calls `step` up to `count` times, until it returns false: at once for one slice, and then in later ones. A promise
   * from a step is awaited. Returns true if no wait was needed. The promise is false if `goOn` was, after a wait.
   */
  walk(count: number, step: WalkStep, goOn = (): boolean => true, from = 0): true | Promise<boolean> {
    let slice = from > 0 ? this.begin() : null;
    for (let next = from; next < count; ) {
      const result = step(next++);
      if (result === false) break;
      const isOver = next % WALK_STEPS === 0 && next < count && this.isOver((slice ??= this.begin()));
      if (result instanceof Promise) return result.then(() => this.resume(count, step, goOn, next));
      if (isOver) return this.resume(count, step, goOn, next);
    }
    return true;
  }

  private async resume(count: number, step: WalkStep, goOn: () => boolean, from: number): Promise<boolean> {
    if (from < count) await new Promise<void>((resolve) => this.later(resolve));
    return goOn() && (await this.walk(count, step, goOn, from)) && goOn();
  }

  /** Calls `go` when the others have had their slices. */
  later(go: () => void): void {
    this.deferredCount++;
    this.waiting.push(go);
    this.schedule();
  }

  private schedule(): void {
    if (this.scheduled) return;
    this.scheduled = true;
    setImmediate(() => void this.round());
  }

  private async round(): Promise<void> {
    const endMs = this.mono() + ROUND_MS;
    try {
      for (let left = this.waiting.length; left > 0 && this.mono() < endMs; left--) {
        this.waiting.shift()?.();
        // Let promise continuations run here, within the measured time.
        await Promise.resolve();
        await Promise.resolve();
      }
    } finally {
      this.scheduled = false;
      if (this.waiting.length > 0) this.schedule();
    }
  }
}
