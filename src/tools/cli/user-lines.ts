// Decodes JSON lines that are too many for memory, with the encodings and line ends of base/text/user-text.ts.
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';
import { errorCode, GatewayError } from '../../core/base/errors.ts';
import { NOT_UTF8, plainLines } from '../../core/base/text/user-text.ts';

/** The length of UTF-16's byte order mark. */
const MARK_BYTES = 2;

/** The lines without their ends. Throws CLI-FAILED at bytes that cannot be decoded. */
export async function* decodeLines(chunks: AsyncIterable<Uint8Array | string>): AsyncIterable<string> {
  let rest = '';
  try {
    for await (const text of decodeChunks(chunks)) {
      const end = text.lastIndexOf('\n') + 1;
      if (end > 0)
        yield* plainLines(rest + text.slice(0, end))
          .split('\n')
          .slice(0, -1);
      rest = end > 0 ? text.slice(end) : rest + text;
    }
  } catch (error) {
    if (errorCode(error) !== 'ERR_ENCODING_INVALID_ENCODED_DATA') throw error;
    throw new GatewayError('CLI-FAILED', NOT_UTF8, error);
  }
  if (rest !== '') yield* plainLines(rest).replace(/\n$/, '').split('\n');
}

async function* decodeChunks(chunks: AsyncIterable<Uint8Array | string>): AsyncIterable<string> {
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  let bytes = Buffer.alloc(0);
  for await (const chunk of chunks) {
    bytes = Buffer.concat([bytes, Buffer.from(chunk)]);
    if (decoder === undefined && bytes.length < MARK_BYTES) continue;
    decoder ??= new TextDecoder(getBOMEncoding(bytes) ?? 'utf-8', { fatal: true });
    yield decoder.decode(bytes, { stream: true });
    bytes = Buffer.alloc(0);
  }
  yield decoder?.decode() ?? bytes.toString();
}
