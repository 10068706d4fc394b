// The main thread's link to the writer thread. Starts it, sends it frames, forwards its replies and detects its exit.
// Keeps no events, but pools returned frames for reuse.
import type { Worker } from 'node:worker_threads';
import { spawnThread } from '../../base/system/thread.ts';
import type { JournalOptions } from '../journal/options.ts';
import type { FromWriter, ToWriter, WriterOptions } from '../journal/protocol.ts';

/** Frames kept for reuse; larger ones go to the garbage collector. */
const KEPT_FRAMES = 4;
const KEPT_BYTES = 1024 * 1024;
/** Write-ahead log size that triggers a checkpoint; lower for small stores. */
const CHECKPOINT_BYTES = 4 * 1024 * 1024;
const LEAST_CHECKPOINT_BYTES = 256 * 1024;

export interface LinkEvents {
  onMessage(message: FromWriter): void;
  /** The thread exited unexpectedly. */
  onDeath(reason: string): void;
}

/** The URL of the writer's code: the bundle next to this file, or its source in development and tests. */
function writerUrl(): URL {
  return new URL(import.meta.url.endsWith('.ts') ? './worker.ts' : './worker.js', import.meta.url);
}

export class Link {
  private readonly events: LinkEvents;
  private readonly worker: Worker;
  private readonly frames: ArrayBuffer[] = [];
  private readonly ended: Promise<void>;
  private expected = false;

  constructor(url: URL, options: WriterOptions, events: LinkEvents) {
    this.events = events;
    this.worker = spawnThread('tidegate-store', url, options);
    this.worker.on('message', (message: FromWriter) => this.message(message));
    let reason = 'it ended';
    this.worker.on('error', (error) => {
      reason = (error as Error).message;
    });
    this.ended = new Promise((resolve) => {
      this.worker.once('exit', () => {
        if (!this.expected) this.events.onDeath(reason);
        resolve();
      });
    });
  }

  /** A reusable buffer for the next frame, or null. */
  frame(): ArrayBuffer | null {
    return this.frames.pop() ?? null;
  }

  post(message: ToWriter): void {
    if (message.kind === 'batch') this.worker.postMessage(message, [message.buffer]);
    else if (message.kind === 'backup') this.worker.postMessage(message, [message.port]);
    else this.worker.postMessage(message);
  }

  /** Ends the thread, which releases the file even where the driver's close() does not. */
  async stop(): Promise<void> {
    this.expected = true;
    await this.worker.terminate();
    await this.ended;
  }

  private message(message: FromWriter): void {
    if (message.kind === 'done' && message.buffer.byteLength <= KEPT_BYTES && this.frames.length < KEPT_FRAMES) {
      this.frames.push(message.buffer);
    }
    // The thread ends by itself after this message, which may be before stop() is called.
    if (message.kind === 'closed') this.expected = true;
    this.events.onMessage(message);
  }
}

/**
 * Starts a store's writer thread.
 */
export function openLink(
  options: JournalOptions,
  task: Pick<WriterOptions, 'load' | 'salvage'>,
  events: LinkEvents,
): Link {
  const { path, sync, clock, driver, small = false } = options;
  const maxSize = options.maxSize === 0 ? Number.MAX_SAFE_INTEGER : options.maxSize;
  const checkpointBytes = Math.max(LEAST_CHECKPOINT_BYTES, Math.min(CHECKPOINT_BYTES, Math.floor(maxSize / 4)));
  const synchronous = sync === 'off' ? 'normal' : 'full';
  const now = { wallMs: clock.now(), boot: clock.boot() };
  const writer = { path, maxSize, synchronous, checkpointBytes, now, ...task, driver, small } as const;
  return new Link(options.worker ?? writerUrl(), writer, events);
}
