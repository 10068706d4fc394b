// Passes large writes to a TLS socket in slices. Node.js encrypts a whole write at once, into a buffer that it keeps
// until the connection closes: after one picture of 2 MB, every idle subscriber would hold 2 MB.
// Source: Node.js, src/crypto/crypto_bio.h (set_allocate_tls_hint).
import type { Socket } from 'node:net';

/** Four TLS records. */
const SLICE_BYTES = 65_536;

type Chunks = Parameters<NonNullable<Socket['_writev']>>[0];
type Done = (error?: Error | null) => void;

/** @param wrote called after each slice of a large write has been passed on */
export function sliceWrites(socket: Socket, wrote: () => void): void {
  const { _write: write, _writev: writev } = socket;
  if (writev === undefined) return;
  const writeSlices = (chunks: Chunks, done: Done): void => {
    let [index, at] = [0, 0];
    const next: Done = (error) => {
      if (error || index === chunks.length || socket.destroyed) return done(error);
      const slice: Chunks = [];
      for (let room = SLICE_BYTES; room > 0 && index < chunks.length; ) {
        const whole: Buffer = chunks[index].chunk;
        const chunk = whole.subarray(at, at + room);
        slice.push({ chunk, encoding: chunks[index].encoding });
        room -= chunk.length;
        at += chunk.length;
        if (at === whole.length) [index, at] = [index + 1, 0];
      }
      writev.call(socket, slice, next);
      wrote();
    };
    next();
  };
  socket._write = (chunk, encoding, done) => {
    if (chunk.length <= SLICE_BYTES) write.call(socket, chunk, encoding, done);
    else writeSlices([{ chunk, encoding }], done);
  };
  socket._writev = (chunks, done) => {
    if (socket.writableLength <= SLICE_BYTES) writev.call(socket, chunks, done);
    else writeSlices(chunks, done);
  };
}
