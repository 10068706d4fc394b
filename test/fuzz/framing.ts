// Fuzz targets for the framing of WebSocket and LDAP, each against a library that reads the same bytes.
import assert from 'node:assert/strict';
import type { Writable } from 'node:stream';
import { InvalidAsn1Error, MessageParser } from 'ldapts';
import * as ws from 'ws';
import { Responses } from '../../src/auth/ldap/responses.ts';
import { BINARY, CLOSE, encodeFrame, FrameDecoder, PING } from '../../src/transport/wsframes.ts';
import { type ByteTarget, unless } from '../harness/fuzz.ts';
import { bytes as hex } from '../harness/packets.ts';

const LIMIT = 1000;
/** Exported by the package, but not by its types. */
const { Receiver } = ws as unknown as { Receiver: new (options: object) => Writable };

/** The binary messages before the first fault, in hex. */
function ownMessages(bytes: Buffer, masked: boolean, chunkBytes: number): string[] {
  const ends = [0];
  let payload = '';
  const messageEnd = (_buffer: Buffer, end: number) => ends.push(payload.length + 2 * end);
  const decoder = new FrameDecoder(masked, LIMIT, { control: () => {}, messageEnd });
  for (let at = 0; at < bytes.length; at += chunkBytes) {
    const chunk = Buffer.from(bytes.subarray(at, at + chunkBytes));
    payload += chunk.toString('hex', 0, decoder.decode(chunk, chunk.length));
  }
  return ends.slice(1).map((end, i) => payload.slice(ends[i], end));
}

/** The same by the package ws. MQTT allows no text message. */
function libraryMessages(bytes: Buffer, masked: boolean): string[] {
  const messages: string[] = [];
  const receiver = new Receiver({ isServer: masked, maxPayload: LIMIT, allowSynchronousEvents: true });
  // It reads nothing behind a fault.
  receiver.on('error', () => {});
  receiver.on('message', (data: Buffer, binary: boolean) => messages.push(binary ? data.toString('hex') : 'text'));
  receiver.write(Buffer.from(bytes));
  return messages.slice(0, [...messages, 'text'].indexOf('text'));
}

/** The same messages as the package ws finds, however the bytes are cut. */
export const websocket: ByteTarget = {
  seeds: () => [
    hex('02 01 61 89 00 80 7f 0000000000000001 62'),
    ...[true, false].map((masked) =>
      Buffer.concat([
        encodeFrame(PING, hex('01'), masked),
        encodeFrame(BINARY, Buffer.alloc(300), masked),
        encodeFrame(CLOSE, hex('03e8'), masked),
      ]),
    ),
  ],
  read(bytes) {
    const masked = bytes[1] > 127;
    const wanted = libraryMessages(bytes, masked);
    for (const chunkBytes of [3, 151, 4096]) assert.deepEqual(ownMessages(bytes, masked, chunkBytes), wanted);
  },
};

/** The parser of ldapts returns from every message that the check lets through. */
export const ldap: ByteTarget = {
  seeds: () => [hex('300c 020101 6107 0a0100 0400 0400'), hex('3014 020102 640f 040161 300a 3008 040162 3103 040163')],
  read(bytes) {
    // Reporting an error is a way to return.
    const parser = new MessageParser().on('error', () => {});
    const messages = unless(InvalidAsn1Error, () => unless(Error, () => [...new Responses().read(bytes)]));
    for (const message of messages ?? []) parser.read(message, new Map());
  },
};
