// Hot path for bursts of small messages: writes frames with one head into a pipe's output. Called by pipe.ts for runs.
// Copies eight bytes at a time and may overrun by up to that much; the next frame overwrites the excess. Frame layout:
// sp/wire.ts.
import { copyEight } from '../base/words.ts';
import { copyBytes, type Writer } from '../base/writer.ts';
import { writeFrameHeader } from './wire.ts';

const SLACK_BYTES = 8;
/** Bodies up to this size are copied word by word, larger ones natively. */
const WORD_BYTES = 256;

/** Start and end offsets of bodies in their buffer, in pairs. */
export type Spans = Int32Array;

/**
 * Appends a frame of head + source[spans[2i], spans[2i+1]) for each i starting at `from`, while the writer stays within
 * `window` bytes. Returns the first index not written.
 * @param prefixed whether frames begin with the ipc type byte
 */
export function appendFrames(
  writer: Writer,
  window: number,
  prefixed: boolean,
  head: Uint8Array,
  source: Uint8Array,
  spans: Spans,
  from: number,
  count: number,
): number {
  const headerBytes = (prefixed ? 9 : 8) + head.length;
  const words = new DataView(source.buffer, source.byteOffset, source.byteLength);
  let block: Buffer | null = null;
  let view = words;
  let lastAt = 0;
  let lastBytes = -1;
  let i = from;
  for (; i < count; i++) {
    const start = spans[2 * i];
    const bytes = spans[2 * i + 1] - start;
    const total = headerBytes + bytes;
    if (writer.queuedBytes > 0 && writer.queuedBytes + total > window) break;
    writer.reserve(total + SLACK_BYTES);
    const { at } = writer;
    if (writer.block !== block) {
      block = writer.block;
      view = new DataView(block.buffer, block.byteOffset, block.byteLength);
      lastBytes = -1;
    }
    if (bytes === lastBytes) {
      // Same length as the previous frame, so copy its header.
      for (let k = 0; k < headerBytes; k += 8) copyEight(view, lastAt + k, view, at + k);
    } else copyBytes(head, 0, block, writeFrameHeader(block, at, head.length + bytes, prefixed), head.length);
    const to = at + headerBytes;
    if (bytes <= WORD_BYTES && start + bytes + SLACK_BYTES <= source.length) {
      for (let k = 0; k < bytes; k += 8) copyEight(words, start + k, view, to + k);
    } else copyBytes(source, start, block, to, bytes);
    lastAt = at;
    lastBytes = bytes;
    writer.advance(total);
  }
  return i;
}
