// What has arrived and the program has not taken yet. While it is full, the socket is not read, so senders wait.
import { Fifo } from '../../../core/base/collections/fifo.ts';
import type { SpSocket } from '../../../core/sp/sp.ts';
import { PendingCalls } from './waits.ts';

/** It is small because the sender takes these frames for delivered. One more read can come on top. */
const FULL_BYTES = 128 * 1024;
/** Room for what the kernels hold at a close, even in small frames. It only stops a peer that keeps sending. */
const CLOSING_BYTES = 64 * 1024 * 1024;
/** The memory of a Buffer beside its bytes. */
const ITEM_BYTES = 100;
const DONE = { done: true, value: undefined } as const;

export class FrameInbox<T extends { readonly length: number }> {
  private readonly socket: SpSocket;
  private readonly items = new Fifo<T>();
  private readonly takers = new PendingCalls<IteratorResult<T, undefined>>();
  private bytes = 0;
  private fullBytes = FULL_BYTES;
  private state: 'reading' | 'paused' | 'ended' = 'reading';
  private failure: Error | null = null;

  constructor(socket: SpSocket) {
    this.socket = socket;
  }

  get hasEnded(): boolean {
    return this.state === 'ended';
  }

  get isPaused(): boolean {
    return this.state === 'paused';
  }

  put(value: T): void {
    if (this.state === 'ended') return;
    if (this.takers.size > 0) {
      this.takers.first?.resolve({ done: false, value });
      return;
    }
    this.items.push(value);
    this.bytes += value.length + ITEM_BYTES;
    if (this.bytes < this.fullBytes || this.state === 'paused') return;
    this.state = 'paused';
    this.socket.pause();
  }

  next(signal?: AbortSignal): Promise<IteratorResult<T, undefined>> {
    if (signal?.aborted) return Promise.reject(signal.reason);
    const value = this.items.shift();
    if (value === undefined) {
      if (this.state !== 'ended') return this.takers.add(signal);
      return this.failure === null ? Promise.resolve(DONE) : Promise.reject(this.failure);
    }
    this.bytes -= value.length + ITEM_BYTES;
    this.resumeIfRoom();
    return Promise.resolve({ done: false, value });
  }

  /** Makes room for the frames that are still on their way to a closing socket. */
  widen(): void {
    this.fullBytes = CLOSING_BYTES;
    this.resumeIfRoom();
  }

  /** What has arrived can still be taken. */
  end(failure: Error | null): void {
    this.state = 'ended';
    this.failure = failure;
    if (failure === null) this.takers.resolveAll(DONE);
    else this.takers.rejectAll(failure);
  }

  private resumeIfRoom(): void {
    if (this.state !== 'paused' || this.bytes > this.fullBytes / 2) return;
    this.state = 'reading';
    this.socket.resume();
  }
}
