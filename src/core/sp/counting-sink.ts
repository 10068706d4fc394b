// Wraps a pipe's transport for its writer, counting bytes accepted and bytes lost. Made by pipe.ts, one per stream. Has
// no buffer and no policy.
import { type ByteSink, offerTogether } from '../base/bytes/writer.ts';
import type { Connection } from '../transport/transport.ts';

export class CountingSink implements ByteSink {
  readonly offers: boolean;
  private readonly connection: Connection;
  /** `error` is set if the bytes were lost with the connection. */
  private readonly took: (bytes: number, error: unknown) => void;
  /** Bytes offered but not yet confirmed. */
  private offeredBytes = 0;

  constructor(connection: Connection, took: (bytes: number, error: unknown) => void) {
    this.connection = connection;
    this.took = took;
    this.offers = connection.offers === true;
  }

  get taken(): boolean {
    return this.connection.taken === true;
  }

  write(bytes: Uint8Array, done: () => void): void {
    const size = this.offeredBytes + bytes.length;
    this.offeredBytes = 0;
    this.connection.write(bytes, (error) => {
      this.took(size, error);
      done();
    });
  }

  offer(bytes: Uint8Array): boolean {
    this.offeredBytes += bytes.length;
    const taken = this.connection.offer?.(bytes) === true;
    if (taken) this.count();
    return taken;
  }

  offerAll(pieces: readonly Uint8Array[]): boolean {
    for (let i = 0; i < pieces.length; i++) this.offeredBytes += pieces[i].length;
    const taken = offerTogether(this.connection, pieces);
    if (taken) this.count();
    return taken;
  }

  cork(): void {
    this.connection.cork();
  }

  uncork(): void {
    this.connection.uncork();
  }

  private count(): void {
    const bytes = this.offeredBytes;
    this.offeredBytes = 0;
    if (bytes > 0) this.took(bytes, null);
  }
}
