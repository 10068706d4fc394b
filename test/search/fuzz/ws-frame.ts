// Fuzz target: WebSocket frames, valid or damaged. Invariants: however the bytes are cut, messages, control frames and
// the verdict are those that the ws package reads from the same bytes.
import assert from 'node:assert';
import type { Writable } from 'node:stream';
import * as ws from 'ws';
import { BINARY, CLOSE, encodeFrame, FrameDecoder, PING, PONG } from '../../../src/core/transport/ws/frames.ts';
import type { FuzzTarget } from '../../harness/fuzz.ts';
import type { Random } from '../../harness/random.ts';

const LIMIT = 900;
/** The package exports its reader of frames without a type. */
const Receiver = Reflect.get(ws, 'Receiver') as new (options: object) => Writable;

function stream(random: Random, masked: boolean): Buffer {
  const frames: Buffer[] = [];
  for (let count = 1 + random.below(8), begun = false; count > 0; count--) {
    if (random.below(4) === 0)
      frames.push(encodeFrame(PING + random.below(2), random.bytes(random.below(127)), masked));
    const frame = encodeFrame(begun ? 0 : BINARY, random.bytes(random.below(2 ** random.below(10))), masked);
    begun = random.below(3) === 0;
    if (begun) frame[0] &= 127;
    frames.push(frame);
  }
  if (random.below(2) === 0) frames.push(encodeFrame(CLOSE, Uint8Array.of(3, 228 + random.below(24)), masked));
  const bytes = Buffer.concat(frames);
  // Enough padding to complete any frame, so that both parsers reach a verdict.
  return Buffer.concat([random.below(2) === 0 ? bytes : random.mutated(bytes), Buffer.alloc(LIMIT + 20, 0xff)]);
}

function ours(bytes: Buffer, masked: boolean, random: Random): string[] {
  const seen: string[] = [];
  let message = '';
  let from = 0;
  const decoder = new FrameDecoder(masked, LIMIT, {
    control: (opcode, payload) => seen.push(opcode === CLOSE ? 'close' : `${opcode} ${payload.toString('hex')}`),
    messageEnd: (buffer, end) => {
      seen.push(`${BINARY} ${message}${buffer.toString('hex', from, end)}`);
      message = '';
      from = end;
    },
  });
  for (let at = 0; at < bytes.length; from = 0) {
    const chunk = bytes.subarray(at, at + 1 + random.below(2 ** random.below(11)));
    const gathered = decoder.decode(chunk, chunk.length);
    message += chunk.toString('hex', from, gathered);
    at += chunk.length;
  }
  return decoder.fault === null ? seen : [...seen, decoder.fault === 'ws-text' ? 'text' : 'fault'];
}

function theirs(bytes: Buffer, masked: boolean): string[] {
  const seen: string[] = [];
  const note = (opcode: number) => (payload: Buffer) => seen.push(`${opcode} ${payload.toString('hex')}`);
  const receiver = new Receiver({ isServer: masked, maxPayload: LIMIT, skipUTF8Validation: true });
  receiver.on('message', note(BINARY)).on('ping', note(PING)).on('pong', note(PONG));
  // The error is read from `errored`, which is set at once.
  receiver.on('conclude', () => seen.push('close')).on('error', () => {});
  receiver.write(bytes);
  return receiver.errored === null ? seen : [...seen, 'fault'];
}

export const target: FuzzTarget = {
  once(random) {
    const masked = random.below(2) === 0;
    const bytes = stream(random, masked);
    const [read, expected] = [ours(Buffer.from(bytes), masked, random), theirs(Buffer.from(bytes), masked)];
    // The package accepts text messages; the gateway stops at the first.
    const until = read.at(-1) === 'text' ? read.length - 1 : undefined;
    assert.deepStrictEqual(read.slice(0, until), expected.slice(0, until), bytes.toString('hex'));
  },
};
