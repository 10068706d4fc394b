// Tracks the reusable read buffers lent to a split session. Code that needs a chunk after handling it sets `kept`, and
// that buffer is not reused. One serves all its connections, since chunks are handled one at a time.
import type { Connection, ReadBuffers } from '../../../core/transport/transport.ts';

export class Loan {
  /** Bytes of the current chunk are still needed: unsent or unprocessed. */
  kept = false;
  /** Reuse is disabled: every chunk gets its own buffer. */
  private own = false;
  private reading = false;
  private readonly gathering: { flush(): void }[] = [];
  private readonly buffers: ReadBuffers;

  constructor(buffers: ReadBuffers) {
    this.buffers = buffers;
  }

  /** Disables reuse, because a filter keeps partial packets without setting `kept`. */
  refuse(): void {
    this.own = true;
  }

  /** Flushes `outlet` at the end of the current chunk. Returns false if no chunk is being handled. */
  gather(outlet: { flush(): void }): boolean {
    if (this.reading) this.gathering.push(outlet);
    return this.reading;
  }

  /** Delivers the chunks of `source` to `take`. */
  read(source: Connection, take: (chunk: Buffer) => void): void {
    const lent = (chunk: Buffer): boolean => {
      this.kept = false;
      this.reading = true;
      try {
        take(chunk);
      } finally {
        this.reading = false;
        while (this.gathering.length > 0) this.gathering.pop()?.flush();
      }
      return this.kept;
    };
    if (!this.own && source.readInto?.(this.buffers, lent) === true) return;
    const { kind } = source;
    const copies = kind === 'memory' || kind === 'ws' || kind === 'wss';
    source.onData(copies ? (chunk) => lent(Buffer.from(chunk)) : lent);
  }
}
