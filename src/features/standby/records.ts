// The rows of the table `record`: their kinds, keys and bytes, and how they become the packs that
// store/sqlite/restore.ts reads. A record's data is the values of its SQLite row, packed; values that were added later
// are read as null.
import { createHash } from 'node:crypto';
import { FrameReader, FrameWriter } from '../../core/store/format/frame.ts';
import type { Row, Value } from '../../core/store/sqlite/driver.ts';
import { packValue, unpackValue } from '../../core/store/sqlite/restore.ts';

/** Stored numbers. Those up to 4 end with their session (schema.ts). Retained messages and files have slot 0. */
export const RECORD_KINDS = {
  session: 1,
  subscription: 2,
  inbound: 3,
  will: 4,
  /** The name of a queue without a session. */
  name: 5,
  /** The last sequence of a queue, where its blocks no longer tell. */
  top: 6,
  /** The MESSAGE_COLUMNS, then the publisher's arrival. */
  retained: 7,
  /** A file that moves with the owner: name and text. */
  file: 8,
} as const;
export type RecordKind = keyof typeof RECORD_KINDS;

/** An index entry holds at most 2,704 bytes, a topic 65,535. */
const LONGEST_KEY = 200;

export function recordKey(key: Value): Buffer {
  const bytes = key instanceof Uint8Array ? Buffer.from(key) : Buffer.from(String(key ?? ''));
  if (bytes.length <= LONGEST_KEY) return bytes;
  // FF does not occur in UTF-8, so a digest never equals a short key.
  return Buffer.concat([Buffer.of(0xff), createHash('sha256').update(bytes).digest()]);
}

export function packRow(row: Row): Buffer {
  const writer = new FrameWriter(new ArrayBuffer(256));
  for (const value of row) packValue(writer, value);
  return writer.written();
}

/** Text comes back as bytes. Returns null if the data is damaged. */
export function unpackRow(data: Uint8Array, width: number): Row | null {
  const end = data.byteOffset + data.length;
  const reader = new FrameReader(data.buffer as ArrayBuffer, end);
  reader.at = data.byteOffset;
  try {
    const row = Array.from({ length: width }, () => (reader.more ? unpackValue(reader) : null));
    return reader.at === end ? row : null;
  } catch {
    return null;
  }
}
