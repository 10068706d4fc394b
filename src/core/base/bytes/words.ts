// Fast copies of short pieces between reused buffers, eight bytes at a time. For messages of 20 to 200 bytes copied
// millions of times a second: the typed array copy needs an object per piece and takes three times as long (Node 20, 64
// bytes: 63 ns versus 21). Used by sp/, broker/, writers and slabs.

/** Below this range a plain loop is as fast; above it, the built-in copy. */
const FEW_BYTES = 12;
const MANY_BYTES = 256;

/** A cached DataView, created on a buffer's second use: it does not pay off for a single use. */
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

  /** Releases the buffer. */
  clear(): void {
    this.last = null;
    this.view = null;
  }
}

/**
 * Copies eight bytes as one double. Every bit pattern survives that except those of NaN, which an engine may change
 * (ECMA-262, NumericToRawBytes): they are copied as integers.
 */
function copyEight(source: DataView, from: number, target: DataView, at: number): void {
  const word = source.getFloat64(from, true);
  if (Number.isNaN(word)) copyHalves(source, from, target, at);
  else target.setFloat64(at, word, true);
}

function copyHalves(source: DataView, from: number, target: DataView, at: number): void {
  target.setInt32(at, source.getInt32(from, true), true);
  target.setInt32(at + 4, source.getInt32(from + 4, true), true);
}

/** Copies `bytes` from source[from..] to target[at..]. The buffers must be different. */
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
    for (; i + 8 < bytes; i += 8) copyEight(a, from + i, b, at + i);
    // The last eight bytes overlap with those before them.
    copyEight(a, from + bytes - 8, b, at + bytes - 8);
    return;
  }
  for (; i < bytes; i++) target[at + i] = source[from + i];
}

/** Longer strings are handled byte by byte: words take twice their memory. */
const WORDS_BYTES = 96;

/**
 * A byte string that is compared or written often, as little-endian words of four bytes, from its end: that is where
 * topics usually differ. The last word overlaps. Empty for very short and for long strings.
 */
export function wordsOf(bytes: Uint8Array): number[] {
  const { length } = bytes;
  const words: number[] = new Array(length < 4 || length > WORDS_BYTES ? 0 : (length + 3) >> 2);
  for (let i = 0; i < words.length; i++) {
    const at = Math.max(0, length - 4 * i - 4);
    words[i] = bytes[at] | (bytes[at + 1] << 8) | (bytes[at + 2] << 16) | (bytes[at + 3] << 24);
  }
  return words;
}

/** Whether view[start, start + length) is the string whose wordsOf(), not empty, are `words`. */
export function hasWords(view: DataView, start: number, length: number, words: readonly number[]): boolean {
  const last = words.length - 1;
  for (let i = 0, at = start + length - 4; i < last; i++, at -= 4)
    if (view.getInt32(at, true) !== words[i]) return false;
  return view.getInt32(start, true) === words[last];
}

/** Whether `buffer` has the bytes of the Latin-1 string `raw` at `start`. Backwards, as in wordsOf(). */
export function hasBytes(raw: string, buffer: Uint8Array, start: number): boolean {
  for (let i = raw.length - 1; i >= 0; i--) if (raw.charCodeAt(i) !== buffer[start + i]) return false;
  return true;
}
