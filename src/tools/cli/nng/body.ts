// Parses and prints message bodies as text, hex or raw bytes. Pure except for the output.
import { isUtf8 } from 'node:buffer';
import { escapeBytes } from '../../../core/bridge/nng/in.ts';
import { hasTrace, TRACE_BYTES, traceHeader } from '../../../core/bridge/trace.ts';
import type { Io } from '../command.ts';
import { printable } from '../lines.ts';
import { usage } from '../usage.ts';
import type { NngSubOptions, Trace } from './options.ts';

/** Converts `text` to bytes. Throws CLI-USAGE on invalid hex. */
export function bodyOf(text: string, hex: boolean): Buffer {
  if (!hex) return Buffer.from(text);
  const digits = text.replaceAll(' ', '');
  if (digits.length % 2 !== 0 || !/^[0-9a-fA-F]*$/.test(digits))
    throw usage('--hex needs an even number of hexadecimal digits');
  return Buffer.from(digits, 'hex');
}

/** Applies `trace` to each body. Each added header gets fresh ids. */
export async function* traced(bodies: AsyncGenerator<Buffer>, trace: Trace): AsyncGenerator<Buffer> {
  for await (const body of bodies) {
    if (trace === 'keep' || (trace === 'add') === hasTrace(body, 0, body.length)) yield body;
    else yield trace === 'add' ? Buffer.concat([traceHeader(null), body]) : body.subarray(TRACE_BYTES);
  }
}

/** Strips a trace header from the start of a message, or else from after the first `delimiter`. */
export function withoutTrace(message: Uint8Array, delimiter: Buffer | null): Uint8Array {
  const bytes = Buffer.from(message.buffer, message.byteOffset, message.length);
  const found = delimiter === null || delimiter.length === 0 ? -1 : bytes.indexOf(delimiter);
  for (const at of found < 0 || delimiter === null ? [0] : [0, found + delimiter.length]) {
    if (!hasTrace(bytes, at, bytes.length)) continue;
    return Buffer.concat([bytes.subarray(0, at), bytes.subarray(at + TRACE_BYTES)]);
  }
  return bytes;
}

/** Prints bytes[start, end) raw, as hex, or as a line of text. */
export function printBody(
  bytes: Uint8Array,
  start: number,
  end: number,
  options: Pick<NngSubOptions, 'raw' | 'hex'>,
  io: Io,
): void {
  const body = Buffer.from(bytes.subarray(start, end));
  if (options.raw) io.stdout.write(body);
  else if (options.hex) io.stdout.write(`${body.toString('hex')}\n`);
  else io.stdout.write(`${isUtf8(body) ? printable(body.toString()) : escapeBytes(body, 0, body.length)}\n`);
}
