// Reads the next item of CBOR, for binary.ts. A tag and an unassigned simple value are written in the diagnostic
// notation, as 1(1363896240) and simple(16). Source: RFC 8949, sections 3 and 8.
//
//   first byte   3 bits: the major type     5 bits: 0-23 the argument, 24-27 it follows in 1-8 bytes, 31 no length
import { END, listOf, mapOf, type PackedItem, type PackedReader, quotedBytes, quotedText } from './packed-reader.ts';

const [UNSIGNED, NEGATIVE, BYTES, TEXT, ARRAY, MAP, TAG] = [0, 1, 2, 3, 4, 5, 6];
const INDEFINITE = 31;
const BREAK = 0xff;
/** The simple values 20 to 23. */
const NAMES = ['false', 'true', 'null', 'undefined'];

/** Throws RangeError if the item is not well-formed. */
export function nextCbor(reader: PackedReader): PackedItem {
  const first = reader.byte();
  const [major, info] = [first >> 5, first & 0x1f];
  const length = (): number => (info === INDEFINITE ? Number.POSITIVE_INFINITY : Number(argument(reader, info)));
  switch (major) {
    case UNSIGNED:
      return String(argument(reader, info));
    case NEGATIVE:
      return String(-1n - argument(reader, info));
    case BYTES:
      return quotedBytes(chunks(reader, major, info));
    case TEXT:
      return quotedText(chunks(reader, major, info));
    case ARRAY:
      return listOf(length());
    case MAP:
      return mapOf(length());
    case TAG:
      return { opening: `${argument(reader, info)}(`, closing: ')', items: 1 };
    default:
      return first === BREAK ? END : simpleOrFloat(reader, info);
  }
}

function argument(reader: PackedReader, info: number): bigint {
  if (info > 27) throw new RangeError('no such argument');
  return info < 24 ? BigInt(info) : reader.unsigned(2 ** (info - 24));
}

/** A string without a length consists of strings of the same type that have one. */
function chunks(reader: PackedReader, major: number, info: number): Uint8Array[] {
  if (info !== INDEFINITE) return [reader.take(Number(argument(reader, info)))];
  const all: Uint8Array[] = [];
  for (let first = reader.byte(); first !== BREAK; first = reader.byte()) {
    if (first >> 5 !== major) throw new RangeError('a chunk of another type');
    const chunk = reader.take(Number(argument(reader, first & 0x1f)));
    if (chunk.length > 0) all.push(chunk);
  }
  return all;
}

function simpleOrFloat(reader: PackedReader, info: number): string {
  if (info >= 25 && info <= 27) return reader.float(2 ** (info - 24));
  const value = Number(argument(reader, info));
  if (info === 24 && value < 32) throw new RangeError('this simple value must fit into the first byte');
  return NAMES[value - 20] ?? `simple(${value})`;
}
