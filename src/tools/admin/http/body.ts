// Request bodies: bounded reading, JSON parsing, and time-limited draining of refused ones. A body whose declared
// length is too large is refused unread.
import type { IncomingMessage } from 'node:http';
import type { Clock } from '../../../core/base/clock.ts';
import { abortPipeline } from '../../../core/base/net/http-abort.ts';
import { locateJsonError } from '../../../core/base/text/json-error.ts';
import type { HttpSettings, Json } from '../admin.ts';

/** Time and byte limits for draining a refused body, so that the peer sees the response instead of a reset. */
const DISCARD_MS = 2000;
const DISCARD_BYTES = 64 * 1024 * 1024;
/** Each piece of a body costs time and memory, however small: this many, and one more for each 256 bytes. */
const MOST_PIECES = 4096;
/** Maximum JSON nesting; no API document comes close. */
const MAX_DEPTH = 64;

/** Hard body limit when none is configured; no API document is larger. */
const NO_LIMIT_BYTES = 256 * 1024 * 1024;

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: false });

/** Maximum size of a request body, in bytes. */
export function bodyLimit({ maxBodyBytes, maxMessageBytes = 0 }: HttpSettings, carriesMessage = false): number {
  const messageBytes = carriesMessage ? maxMessageBytes || NO_LIMIT_BYTES : 0;
  return maxBodyBytes === 0 ? NO_LIMIT_BYTES : maxBodyBytes + Math.ceil((messageBytes * 4) / 3);
}

/** Whether Content-Length exceeds `limit`. */
export function announcesMore(incoming: IncomingMessage, limit: number): boolean {
  const length = incoming.headers['content-length'];
  return length !== undefined && Number(length) > limit;
}

/** Why a body could not be read in full; 'slow' = timed out. */
export type BodyFault = 'too-large' | 'gone' | 'slow' | 'no-memory';

/** Time for the whole body; 0 = the server's limit for requests. */
export interface BodyTime {
  readonly clock: Clock;
  readonly ms: number;
}

/** Called for each chunk of a body; false = no memory for it. */
export type BodyRoom = (bytes: number) => boolean;

/**
 * The whole body; 'too-large' past `limit` bytes, 'gone' if the peer disconnects early, 'slow' on timeout, 'no-memory'
 * if `room` refuses.
 */
export function readBody(
  incoming: IncomingMessage,
  limit: number,
  time: BodyTime,
  room: BodyRoom = () => true,
): Promise<Buffer | BodyFault> {
  if (announcesMore(incoming, limit)) return Promise.resolve('too-large');
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    let bytes = 0;
    const timer = time.ms > 0 ? time.clock.after(time.ms, () => settle('slow')) : null;
    const settle = (result: Buffer | BodyFault): void => {
      timer?.cancel();
      incoming.off('data', onData).off('end', onEnd).off('close', onClose).off('error', onClose);
      // Ignore later errors.
      incoming.on('error', () => {});
      resolve(result);
    };
    const onData = (chunk: Buffer): void => {
      bytes += chunk.length;
      if (bytes > limit || isSplintered(chunks.length, bytes)) settle('too-large');
      else if (!room(chunk.length)) settle('no-memory');
      else chunks.push(chunk);
    };
    const onEnd = (): void => settle(Buffer.concat(chunks, bytes));
    const onClose = (): void => settle('gone');
    incoming.on('data', onData).on('end', onEnd).on('close', onClose).on('error', onClose);
  });
}

function isSplintered(pieces: number, bytes: number): boolean {
  return pieces > MOST_PIECES + bytes / 256;
}

/** Discards the rest of a body; a peer that keeps sending is disconnected. */
export function discardBody(incoming: IncomingMessage, clock: Clock): void {
  if (incoming.complete || incoming.destroyed) return;
  let bytes = 0;
  let pieces = 0;
  const timer = clock.after(DISCARD_MS, () => incoming.socket.destroy());
  incoming.on('data', (chunk: Buffer) => {
    bytes += chunk.length;
    if (bytes > DISCARD_BYTES || isSplintered(++pieces, bytes)) abortPipeline(incoming);
  });
  incoming.on('end', () => timer.cancel());
  incoming.on('close', () => timer.cancel());
  incoming.resume();
}

/** Whether brackets outside strings nest deeper than MAX_DEPTH. O(n). */
function tooDeep(text: string): boolean {
  let depth = 0;
  let inString = false;
  for (let i = 0; i < text.length; i++) {
    const c = text.charCodeAt(i);
    if (inString) {
      if (c === 0x5c) i++;
      else if (c === 0x22) inString = false;
    } else if (c === 0x22) inString = true;
    else if (c === 0x5b || c === 0x7b) {
      if (++depth > MAX_DEPTH) return true;
    } else if (c === 0x5d || c === 0x7d) depth--;
  }
  return false;
}

/** The parsed body, or an error message. */
export function parseJson(body: Uint8Array): { readonly value: Json } | { readonly problem: string } {
  try {
    const text = utf8.decode(body);
    if (tooDeep(text)) return { problem: 'it is nested too deeply' };
    const value: Json = JSON.parse(text);
    return { value };
  } catch (error) {
    return { problem: error instanceof SyntaxError ? locateJsonError(utf8.decode(body)).message : 'it is not UTF-8' };
  }
}
