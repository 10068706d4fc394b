// Decodes a user's file that is too large for memory, line by line, by the rules of base/text/user-text.ts.
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { decodeText, utf16Order } from '../../base/text/user-text.ts';

/** utf16Order() needs this many bytes. */
const HEAD_BYTES = 4;

/** The lines without their ends. Bytes that are not UTF-8 are marked, see undecodableAt(). */
export async function* decodeLines(chunks: AsyncIterable<Uint8Array | string>): AsyncIterable<string> {
  const input = Readable.from(utf8Bytes(chunks));
  for await (const line of createInterface({ input, crlfDelay: Number.POSITIVE_INFINITY }))
    yield decodeText(Buffer.from(line, 'latin1'));
}

/** The text in UTF-8, one character a byte, so that bytes that are not UTF-8 survive the cutting into lines. */
async function* utf8Bytes(chunks: AsyncIterable<Uint8Array | string>): AsyncIterable<string> {
  let head: Buffer | null = Buffer.alloc(0);
  let utf16: InstanceType<typeof TextDecoder> | null = null;
  for await (const chunk of chunks) {
    let bytes: Buffer = Buffer.from(chunk);
    if (head !== null) {
      head = bytes = Buffer.concat([head, bytes]);
      if (bytes.length < HEAD_BYTES) continue;
      head = null;
      const order = utf16Order(bytes.subarray(0, HEAD_BYTES));
      if (order !== null) utf16 = new TextDecoder(`utf-16${order}`);
    }
    yield (utf16 === null ? bytes : Buffer.from(utf16.decode(bytes, { stream: true }))).toString('latin1');
  }
  if (head !== null) yield head.toString('latin1');
}
