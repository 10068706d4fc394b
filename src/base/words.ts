// Copies of short pieces between buffers that are used again and again, eight bytes at a time. Called where a message
// of 20 to 200 bytes is copied millions of times a second: a typed array's own copy needs an object for each piece,
// which costs three times as much as the bytes (measured on Node 20: 64 bytes in 21 ns instead of 63). Used by sp/,
// broker/, writers and slabs.

/** Below this a plain loop is as good, above it the engine's own copy. */
const FEW_BYTES = 12;
const MANY_BYTES = 256;

/** The view of a buffer, made when the same one comes the second time: what is used once is not worth a view. */
export class WordView {
  private last: Uint8Array | null = null;
  private view: DataView | null = null;

  of(bytes: Uint8Array): DataView | null {
    if (this.last !== bytes) {
      this.last = bytes;
      this.view = null;
    } else if (this.view === null) this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    return this.view;
  }

  /** Lets go of the buffer. */
  clear(): void {
    this.last = null;
    this.view = null;
  }
}

/** Copies `bytes` from source[from..] to target[at..], which lie in different buffers. */
export function copyWords(
  source: Uint8Array,
  sourceView: WordView,
  from: number,
  target: Uint8Array,
  targetView: WordView,
  at: number,
  bytes: number,
): void {
  let i = 0;
  if (bytes > FEW_BYTES) {
    const a = bytes > MANY_BYTES ? null : sourceView.of(source);
    const b = a === null ? null : targetView.of(target);
    if (a === null || b === null) {
      target.set(source.subarray(from, from + bytes), at);
      return;
    }
    for (; i + 8 < bytes; i += 8) {
      b.setUint32(at + i, a.getUint32(from + i, true), true);
      b.setUint32(at + i + 4, a.getUint32(from + i + 4, true), true);
    }
    // The last eight bytes overlap with those before them.
    i = bytes - 8;
    b.setUint32(at + i, a.getUint32(from + i, true), true);
    b.setUint32(at + i + 4, a.getUint32(from + i + 4, true), true);
    return;
  }
  for (; i < bytes; i++) target[at + i] = source[from + i];
}
