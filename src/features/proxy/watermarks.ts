// When a slow receiver pauses its sender, and when the sender resumes.
import type { Connection } from '../../core/transport/transport.ts';

/** High- and low-water marks of unsent bytes. One more chunk, at most 64 KB, may arrive after the pause. */
const HIGH_BYTES = 128 * 1024;
const LOW_BYTES = 16 * 1024;
/** The same marks in chunks, since small chunks cost more than their size. */
const HIGH_PIECES = 256;
const LOW_PIECES = 16;

/** Whether too much waits for `sink`; `pieces` counts its pending writes. */
export function isCongested(sink: Connection, pieces: number): boolean {
  return pieces > HIGH_PIECES || sink.queuedBytes > HIGH_BYTES;
}

/** Whether a congested `sink` has caught up. */
export function hasDrained(sink: Connection, pieces: number): boolean {
  return pieces <= LOW_PIECES && sink.queuedBytes <= LOW_BYTES;
}
