// Reads the next item of MessagePack, for binary.ts. Source: the MessagePack specification (Formats).
import { decodeTimestampToTimeSpec, EXT_TIMESTAMP } from '@msgpack/msgpack';
import { listOf, mapOf, type PackedItem, type PackedReader, quotedBytes, quotedText } from './packed-reader.ts';

const TIMESTAMP_SIZES = [4, 8, 12];
const SECOND_NS = 1e9;

/** Throws RangeError if the item is malformed. */
export function nextMessagePack(reader: PackedReader): PackedItem {
  const first = reader.byte();
  // Within a family of formats, each has twice the size of the one before.
  const size = (family: number, smallest = 1): number => smallest * 2 ** (first - family);
  const length = (family: number, smallest = 1): number => Number(reader.unsigned(size(family, smallest)));
  if (first < 0x80) return String(first);
  if (first < 0x90) return mapOf(first & 0x0f);
  if (first < 0xa0) return listOf(first & 0x0f);
  if (first < 0xc0) return quotedText([reader.take(first & 0x1f)]);
  if (first === 0xc0) return 'null';
  if (first === 0xc1) throw new RangeError('this byte is never used');
  if (first < 0xc4) return String(first === 0xc3);
  if (first < 0xc7) return quotedBytes([reader.take(length(0xc4))]);
  if (first < 0xca) return extension(reader, length(0xc7));
  if (first < 0xcc) return reader.float(size(0xca, 4));
  if (first < 0xd0) return String(reader.unsigned(size(0xcc)));
  if (first < 0xd4) return String(BigInt.asIntN(8 * size(0xd0), reader.unsigned(size(0xd0))));
  if (first < 0xd9) return extension(reader, size(0xd4));
  if (first < 0xdc) return quotedText([reader.take(length(0xd9))]);
  if (first < 0xde) return listOf(length(0xdc, 2));
  if (first < 0xe0) return mapOf(length(0xde, 2));
  return String(first - 0x100);
}

function extension(reader: PackedReader, length: number): string {
  const type = Number(BigInt.asIntN(8, reader.unsigned(1)));
  const data = reader.take(length);
  const time = type === EXT_TIMESTAMP && TIMESTAMP_SIZES.includes(length) ? timestampText(data) : null;
  return time === null ? `{"type":${type},"data":${quotedBytes([data])}}` : `"${time}"`;
}

/** A Date would lose the nanoseconds. null if there are more of them than a second has. */
function timestampText(data: Uint8Array): string | null {
  const { sec, nsec } = decodeTimestampToTimeSpec(data);
  if (nsec >= SECOND_NS) return null;
  const iso: string | null = new Date(sec * 1000).toJSON();
  const fraction = String(nsec).padStart(9, '0');
  return iso === null ? `${sec}.${fraction}` : iso.replace('.000Z', `.${fraction}Z`);
}
