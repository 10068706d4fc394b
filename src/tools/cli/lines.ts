// Messages as lines: read from standard input or a file, and made safe to print.
import type { Readable } from 'node:stream';
import { GatewayError } from '../../core/base/errors.ts';

/** Input line limit: the maximum length of an MQTT packet. */
const MAX_LINE = 268_435_455;

/** Yields a stream's lines as bytes, without newlines; the last may be unterminated. */
export async function* lines(input: Readable): AsyncGenerator<Buffer> {
  let pieces: Buffer[] = [];
  let held = 0;
  for await (const read of input) {
    const chunk: Buffer = typeof read === 'string' ? Buffer.from(read) : read;
    let start = 0;
    for (let end = chunk.indexOf(10); end >= 0; end = chunk.indexOf(10, start)) {
      pieces.push(chunk.subarray(start, end));
      yield Buffer.concat(pieces);
      pieces = [];
      held = 0;
      start = end + 1;
    }
    if (start === chunk.length) continue;
    held += chunk.length - start;
    if (held > MAX_LINE) throw new GatewayError('CLI-FAILED', 'a line is longer than 256 MB');
    pieces.push(chunk.subarray(start));
  }
  if (pieces.length > 0) yield Buffer.concat(pieces);
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
const CONTROLS = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u202a-\u202e\u2066-\u2069]/g;

/** Escapes what would control a terminal or reverse its text; tab and line feed stay. */
export function printable(text: string): string {
  return text.replace(CONTROLS, (c) => `\\x${c.charCodeAt(0).toString(16).padStart(2, '0')}`);
}
