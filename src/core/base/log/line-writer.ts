// Writes lines to a file descriptor without blocking. One write is in flight at a time; lines that arrive meanwhile
// form the next. If the descriptor fails or stalls, lines are dropped and this is reported once. A full disk never
// hangs the process, even in flush(). Source: write(2) on EAGAIN and partial writes.
import { closeSync, write, writeSync } from 'node:fs';
import { errorCode, errorText } from '../errors.ts';
import type { Cell } from '../metrics.ts';

/** What a log may buffer for a slow disk or pipe. */
export const MAX_WAITING_CHARS = 4 * 1024 * 1024;

/** Retry delay for a full pipe. */
const AGAIN_MS = 50;
/** A flush gives up after this many retries: a reader that stalls for a second is considered dead. */
const MOST_TRIES = 20;

/** Each write wakes another thread. After this many within GATHER_MS, lines are gathered for the rest of that time. */
const PROMPT_WRITES = 4;
const GATHER_MS = 20;

function isBusy(error: unknown): boolean {
  return ['EAGAIN', 'EBUSY'].includes(errorCode(error));
}

function linesIn(bytes: Buffer, from: number): number {
  return bytes.toString('latin1', from).split('\n').length - 1;
}

/** Blocks the thread. Only for flush(), before exiting or switching files. */
function sleep(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

export class LineWriter {
  /** Why lines are being lost; null once one has been written again. */
  problem: string | null = null;
  private readonly fd: number;
  private readonly mostChars: number;
  /** Called for the first of consecutive failures. */
  private readonly report: (text: string) => void;
  private readonly lost: Cell;
  private onIdle: (() => void) | null = null;
  private lines: string[] = [];
  /** Characters not yet written, including those in flight. */
  private waitingChars = 0;
  private writes = 0;
  private writesSinceMs = 0;
  private state: 'idle' | 'writing' | 'ending' | 'closed' = 'idle';

  /** @param mostChars limit on pending characters; further lines are dropped. @param lost counts them */
  constructor(fd: number, mostChars: number, report: (text: string) => void, lost: Cell = { value: 0 }) {
    this.fd = fd;
    this.lost = lost;
    this.mostChars = mostChars;
    this.report = report;
  }

  write(line: string): void {
    if (this.state === 'ending' || this.state === 'closed') return;
    if (this.waitingChars + line.length > this.mostChars) {
      this.fail('too slow, lines are lost', 1);
      return;
    }
    this.lines.push(line);
    this.waitingChars += line.length;
    if (this.state === 'idle') this.next();
  }

  /**
   * Writes pending lines synchronously; drops them after about a second without progress. Does not wait for a write in
   * flight.
   */
  flush(): void {
    const { bytes, chars } = this.take();
    this.waitingChars -= chars;
    let at = 0;
    let tries = 0;
    while (at < bytes.length && tries < MOST_TRIES) {
      try {
        at += writeSync(this.fd, bytes, at);
        tries = 0;
      } catch (error) {
        if (!isBusy(error)) {
          this.fail(errorText(error), linesIn(bytes, at));
          return;
        }
        tries++;
        sleep(AGAIN_MS);
      }
    }
    if (at < bytes.length) this.fail('too slow, lines are lost', linesIn(bytes, at));
  }

  /** Resolves when no write is in flight. For one caller at a time. */
  async idle(): Promise<void> {
    if (this.state === 'writing') await new Promise<void>((resolve) => (this.onIdle = resolve));
  }

  /** Flushes, then closes the descriptor once no write is in flight. */
  end(): void {
    this.flush();
    if (this.state === 'writing') this.state = 'ending';
    else this.close();
  }

  private take(): { bytes: Buffer; chars: number } {
    const text = this.lines.join('');
    this.lines = [];
    return { bytes: Buffer.from(text), chars: text.length };
  }

  private next(): void {
    if (this.lines.length === 0) {
      this.state = 'idle';
      return;
    }
    this.state = 'writing';
    const { bytes, chars } = this.take();
    this.put(bytes, 0, chars);
  }

  private put(bytes: Buffer, at: number, chars: number): void {
    write(this.fd, bytes, at, bytes.length - at, null, (error, written) => {
      if (error !== null && isBusy(error)) {
        setTimeout(() => this.put(bytes, at, chars), AGAIN_MS);
        return;
      }
      if (error === null && at + written < bytes.length) {
        this.put(bytes, at + written, chars);
        return;
      }
      if (error === null) this.problem = null;
      else this.fail(errorText(error), linesIn(bytes, at));
      this.waitingChars -= chars;
      const pauseMs = this.pauseMs();
      if (pauseMs > 0) setTimeout(() => this.goOn(), pauseMs);
      else this.goOn();
    });
  }

  private goOn(): void {
    if (this.state === 'ending') this.close();
    else this.next();
    if (this.state !== 'writing') this.onIdle?.();
  }

  /** Counts a write, and returns how long the next one should wait. */
  private pauseMs(): number {
    const nowMs = performance.now();
    if (nowMs - this.writesSinceMs >= GATHER_MS) {
      this.writesSinceMs = nowMs;
      this.writes = 0;
    }
    return ++this.writes < PROMPT_WRITES ? 0 : this.writesSinceMs + GATHER_MS - nowMs;
  }

  private fail(text: string, lines: number): void {
    this.lost.value += lines;
    if (this.problem === null) this.report(text);
    this.problem = text;
  }

  private close(): void {
    if (this.state === 'closed') return;
    this.state = 'closed';
    try {
      closeSync(this.fd);
    } catch (error) {
      this.fail(errorText(error), 0);
    }
  }
}
