// Runs the writers of SQLite tables off the event loop, with one thread for each file. Tables in one file then do not
// lock each other out, and a file that is locked or slow holds up no other.
import { resolve } from 'node:path';
import type { Worker } from 'node:worker_threads';
import { errorText } from '../../core/base/errors.ts';
import { spawnThread } from '../../core/base/system/thread.ts';
import type { TrimOrder } from './pruner.ts';
import { type RowBatch, type RowWriter, unavailable, type WriteOutcome, type WriterSettings } from './writer.ts';

export interface SqliteSettings extends WriterSettings {
  readonly path: string;
  readonly table: string;
}

/** The thread answers each request with a WriteOutcome, in order. */
export interface ThreadRequest extends Omit<SqliteSettings, 'path'> {
  /** Tells the writers of a thread apart. */
  readonly writer: number;
  readonly task: RowBatch | { readonly trim: TrimOrder } | { readonly forecast: TrimOrder } | 'close';
}

/** Rows live for one batch, so a larger young generation would only take memory. */
const YOUNG_MB = 4;

class FileThread {
  readonly writers = new Set<number>();
  private readonly path: string;
  private worker: Worker | null = null;
  private waiting: ((outcome: WriteOutcome) => void)[] = [];

  constructor(path: string) {
    this.path = path;
  }

  /** Starts the thread if there is none, also after it has ended by itself. */
  ask(request: ThreadRequest): Promise<WriteOutcome> {
    return new Promise((answer) => {
      try {
        this.worker ??= this.spawn();
        this.worker.postMessage(request);
        this.waiting.push(answer);
      } catch (error) {
        answer(unavailable(errorText(error)));
      }
    });
  }

  private spawn(): Worker {
    const url = new URL(import.meta.url.endsWith('.ts') ? './worker.ts' : './tables-worker.js', import.meta.url);
    const options = { path: this.path, youngMb: YOUNG_MB };
    const worker = spawnThread('tidegate-table', url, options);
    let reason = 'it has ended';
    worker.on('message', (outcome: WriteOutcome) => this.waiting.shift()?.(outcome));
    worker.on('error', (error) => {
      reason = errorText(error);
    });
    worker.once('exit', () => {
      this.worker = null;
      for (const answer of this.waiting.splice(0)) answer(unavailable(`the thread of ${this.path} failed: ${reason}`));
    });
    return worker;
  }

  /** Ends the thread with its last writer, which releases the file even where the driver's close() does not. */
  async close(request: ThreadRequest): Promise<void> {
    if (!this.writers.delete(request.writer) || this.worker === null) return;
    await this.ask(request);
    if (this.writers.size === 0) await this.worker?.terminate();
  }
}

export class SqliteThreads {
  private readonly byPath = new Map<string, FileThread>();
  private writers = 0;

  /** The thread starts with the first call of the result. */
  writerOf({ path: given, table, keepRows, keepMs, key }: SqliteSettings): RowWriter {
    const path = resolve(given);
    const thread = this.byPath.get(path) ?? new FileThread(path);
    this.byPath.set(path, thread);
    const writer = ++this.writers;
    const ask = (task: ThreadRequest['task']): Promise<WriteOutcome> => {
      thread.writers.add(writer);
      return thread.ask({ writer, table, keepRows, keepMs, key, task });
    };
    return {
      write: ask,
      trim: (trim) => ask({ trim }),
      forecast: (forecast) => ask({ forecast }),
      close: () => thread.close({ writer, table, keepRows, keepMs, key, task: 'close' }),
    };
  }
}
