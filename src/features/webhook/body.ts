// Webhook request bodies in NanoMQ's format, and the type of any other body. Pure.
// Source: NanoMQ's webhook; base62 as in EMQX:
// six bits per character, A-Z a-z 0-8, with 9 as an escape for the remaining values.

import { isUtf8 } from 'node:buffer';
import { cutText } from '../../core/base/text/cut.ts';
import type { BrokerEvent, ClientView } from '../../core/broker/broker.ts';
import type { Publication } from '../../core/mqtt/message.ts';

export type Encoding = 'plain' | 'base64' | 'base62';

/** NanoMQ's placeholder for a missing user name. */
const NOBODY = 'undefined';

/** Length limit for reason strings, which the peer controls. */
const REASON_CHARS = 512;

function bytes(body: object): Buffer {
  return Buffer.from(JSON.stringify(body));
}

/** The body that reports an event of the broker; null for events of other kinds. */
type BodyOf = (event: BrokerEvent) => Buffer | null;

/** The events that are sent besides on_message_publish, by configured name. NanoMQ also accepts more than it sends. */
export const BROKER_EVENTS: ReadonlyMap<string, BodyOf> = new Map([
  ['on_client_connack', connackBody],
  ['on_client_connected', connackBody],
  ['on_client_disconnected', disconnectedBody],
]);

function connackBody(event: BrokerEvent): Buffer | null {
  if (event.kind === 'connected') return acceptedBody(event.client);
  return event.kind === 'refused' ? refusedBody(event) : null;
}

function acceptedBody({ version, keepAlive, username, clientId }: ClientView): Buffer {
  return bytes({
    proto_ver: version,
    keepalive: keepAlive,
    conn_ack: 'success',
    username: username ?? NOBODY,
    clientid: clientId,
    action: 'client_connack',
  });
}

function refusedBody({ clientId, username, reason }: Extract<BrokerEvent, { kind: 'refused' }>): Buffer {
  return bytes({
    conn_ack: cutText(reason, REASON_CHARS),
    username: username ?? NOBODY,
    clientid: clientId,
    action: 'client_connack',
  });
}

function disconnectedBody(event: BrokerEvent): Buffer | null {
  if (event.kind !== 'disconnected') return null;
  const { client, reason, reasonCode } = event;
  return bytes({
    reason: reasonCode === 0 ? 'normal' : cutText(reason, REASON_CHARS),
    username: client.username ?? NOBODY,
    clientid: client.clientId,
    action: 'client_disconnected',
  });
}

/** @param nowMs wall-clock milliseconds */
export function publishBody(publication: Publication, encoding: Encoding, nowMs: number): Buffer {
  const { topic, retain, qos, origin } = publication;
  const payload = publication.payload();
  const isGarbled = encoding === 'plain' && !isUtf8(payload);
  return bytes({
    ts: nowMs,
    topic,
    retain,
    qos,
    action: 'message_publish',
    from_username: origin.username ?? NOBODY,
    from_client_id: origin.clientId,
    payload: encodePayload(payload, encoding),
    payload_base64: isGarbled ? encodePayload(payload, 'base64') : undefined,
  });
}

/** The Content-Type of a rule's result. */
export function contentTypeOf(body: Uint8Array): string {
  if (!isUtf8(body)) return 'application/octet-stream';
  try {
    JSON.parse(Buffer.from(body).toString());
    return 'application/json';
  } catch {
    return 'text/plain; charset=utf-8';
  }
}

const OPEN = Buffer.from('[');
const COMMA = Buffer.from(',');
const CLOSE = Buffer.from(']');

/** A JSON array of one or more bodies. */
export function batchBody(bodies: readonly Uint8Array[]): Buffer {
  return Buffer.concat([...bodies.flatMap((body, i) => [i === 0 ? OPEN : COMMA, body]), CLOSE]);
}

/** `plain` turns invalid UTF-8 into replacement characters, as NanoMQ's receivers expect text there. */
function encodePayload(payload: Uint8Array, encoding: Encoding): string | null {
  const view = Buffer.from(payload.buffer, payload.byteOffset, payload.byteLength);
  if (encoding === 'plain') return view.toString();
  if (view.length === 0) return null;
  return encoding === 'base64' ? view.toString('base64') : base62(view);
}

const DIGITS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz012345678';
const NINE = 0x39;

function writeDigit(text: Buffer, at: number, bits: number): number {
  if (bits >= DIGITS.length) text[at++] = NINE;
  text[at] = DIGITS.charCodeAt(bits % DIGITS.length);
  return at + 1;
}

/** The last character holds the 2 or 4 bits that are left, not shifted. */
export function base62(payload: Uint8Array): string {
  // Appending to a string would take 32 bytes of heap per character.
  const text = Buffer.allocUnsafe(2 * Math.ceil((payload.length * 8) / 6));
  let at = 0;
  let bits = 0;
  let count = 0;
  for (const byte of payload) {
    bits = (bits << 8) | byte;
    count += 8;
    while (count >= 6) {
      count -= 6;
      at = writeDigit(text, at, (bits >> count) & 63);
    }
    bits &= (1 << count) - 1;
  }
  return text.toString('latin1', 0, count > 0 ? writeDigit(text, at, bits) : at);
}
