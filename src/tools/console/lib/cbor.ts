// The items of a CBOR payload, for binary.ts. A tag and an unassigned simple value are written in the diagnostic
// notation, as 1(1363896240) and simple(16). Source: RFC 8949, sections 3 and 8.
import { type Token, Tokenizer, Type } from 'cborg';
import { END, listOf, mapOf, type PackedItem, scalarText } from './packed-item.ts';

const OPTIONS = { allowBigInt: true };
/** First bytes that cborg refuses though they are well-formed: strings in chunks, and unassigned simple values. */
const [CHUNKED_BYTES, CHUNKED_TEXT, SIMPLE_0, SIMPLE_19, SIMPLE_FOLLOWS] = [0x5f, 0x7f, 0xe0, 0xf3, 0xf8];
const LEAST_FOLLOWING_SIMPLE = 32;

/** Throws at an item that is not well-formed. */
export function* cborItems(bytes: Uint8Array): Generator<PackedItem> {
  for (let rest = bytes; rest.length > 0; ) {
    const [item, length] = firstItem(rest);
    yield item;
    rest = rest.subarray(length);
  }
}

function firstItem(bytes: Uint8Array): [item: PackedItem, length: number] {
  const [first, second] = bytes;
  if (first >= SIMPLE_0 && first <= SIMPLE_19) return [`simple(${first - SIMPLE_0})`, 1];
  if (first === SIMPLE_FOLLOWS && second >= LEAST_FOLLOWING_SIMPLE) return [`simple(${second})`, 2];
  if (first === CHUNKED_BYTES || first === CHUNKED_TEXT) return joinChunks(bytes);
  const tokens = new Tokenizer(bytes, OPTIONS);
  return [itemOf(tokens.next()), tokens.pos()];
}

function itemOf({ type, value }: Token): PackedItem {
  if (type === Type.array) return listOf(value);
  if (type === Type.map) return mapOf(value);
  if (type === Type.tag) return { opening: `${value}(`, closing: ')', items: 1 };
  return type === Type.break ? END : scalarText(value);
}

function joinChunks(bytes: Uint8Array): [item: string, length: number] {
  const isText = bytes[0] === CHUNKED_TEXT;
  const tokens = new Tokenizer(bytes.subarray(1), OPTIONS);
  const chunks = [];
  for (let token = tokens.next(); token.type !== Type.break; token = tokens.next()) {
    if (token.type !== (isText ? Type.string : Type.bytes)) throw new RangeError('a chunk of another type');
    chunks.push(token.value);
  }
  return [
    scalarText(isText ? chunks.join('') : Uint8Array.from(chunks.flatMap((chunk) => [...chunk]))),
    1 + tokens.pos(),
  ];
}
