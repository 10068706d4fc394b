// The REST API through an MQTT broker that nobody trusts: the messages between a desk (features/sites/cli) and a site.
// Sources: RFC 7515 (JWS), RFC 7638 (key thumbprints).
//
//   1. The desk sends a bare exchange id. The site answers with a ticket (tickets.ts), as it does in every reply.
//   2. The desk sends a signed `call`: an HTTP request, with the site's name, the ticket and a unique id.
//   3. The site runs it and sends part 0 of the HTTP response.
//   4. The desk asks for each further part with a signed `poll`, which it repeats while it waits.
//
// Any message may be lost. Each reply says how many parts have been sent, so the desk notices a lost part and asks for
// it again; the site then sends a shorter one, since the broker may limit the size of a message without saying so. A
// call is never sent twice: the broker could fake the reply that claims it has not arrived.
//
// A reply is one line of JSON, followed by the deflated bytes of the part if it has one. Replies are not signed.
import { createPublicKey, type KeyObject } from 'node:crypto';
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { calculateJwkThumbprint } from 'jose/jwk/thumbprint';
import * as v from 'valibot';
import { FLAG, type Schema, TEXT, type TypeOf, whole } from '../../tools/admin/http/schema.ts';

/** The JWS header `typ`, so that nothing else that an operator's key has signed passes for a request. */
export const REQUEST_TYPE = 'tidegate-request';
export const MAX_REQUEST_BYTES = 1024 * 1024;
/** A part delays the site's other messages, so it must not take long on a slow line. */
export const PART_BYTES = 32 * 1024;
/** The smallest part that is worth sending. */
export const LEAST_PART_BYTES = 256;
/** How long a ticket is valid, and thus how long a broker can hold a request back. */
export const TICKET_MS = 30_000;

export const RANDOM_ID = v.pipe(TEXT, v.regex(/^[\w-]{16,40}$/));
const TICKET = v.pipe(TEXT, v.maxLength(100));
const COUNT = whole(0, Number.MAX_SAFE_INTEGER);

const ACTION = v.variant('kind', [
  v.object({
    kind: v.literal('call'),
    method: v.pipe(TEXT, v.regex(/^(?:GET|POST|PUT|DELETE)$/)),
    // It becomes part of a request line, so it may hold no blank and no line break.
    target: v.pipe(TEXT, v.regex(/^\/[!-~]{0,16000}$/)),
    body: v.optional(TEXT),
  }),
  v.object({ kind: v.literal('poll'), part: COUNT, again: FLAG }),
  v.object({ kind: v.literal('cancel') }),
]);
export type SiteAction = TypeOf<typeof ACTION>;

/** The payload of the JWS. */
export const REQUEST = v.object({ aud: TEXT, jti: RANDOM_ID, ticket: TICKET, exchange: RANDOM_ID, action: ACTION });
export type SiteRequest = TypeOf<typeof REQUEST>;

/** Why a site refuses a request, with the status for its audit log. */
export const REFUSALS = {
  malformed: { status: 400, text: 'the request is malformed' },
  'too-large': { status: 413, text: 'the signed request is larger than 1 MB' },
  'unknown-key': { status: 401, text: 'the signing key is not among its site.operators' },
  forged: { status: 401, text: 'the signature is wrong' },
  redirected: { status: 421, text: 'the request was meant for another site' },
  late: { status: 408, text: 'the gateway has restarted, or the request took too long to arrive' },
  repeated: { status: 409, text: 'the request has been received before' },
  busy: { status: 429, text: 'too many requests; try again later' },
  lost: { status: 404, text: 'the request was lost on its way, or the gateway has restarted since' },
} as const;
export type SiteRefusal = keyof typeof REFUSALS;

const REPLY_HEAD = v.object({
  exchange: RANDOM_ID,
  ticket: TICKET,
  refused: v.optional(v.picklist(Object.keys(REFUSALS) as SiteRefusal[])),
  /** The number of parts that have been sent, including the one in this reply. */
  sent: v.optional(COUNT),
  last: v.optional(FLAG),
});
export type SiteReply = TypeOf<typeof REPLY_HEAD> & { readonly part?: Buffer };

export function encodeReply({ part, ...head }: SiteReply): Buffer {
  const line = Buffer.from(`${JSON.stringify(head)}\n`);
  return part === undefined ? line : Buffer.concat([line, deflateRawSync(part)]);
}

/** Returns null for anything that is not a reply. */
export function decodeReply(payload: Buffer): SiteReply | null {
  const end = payload.indexOf('\n') + 1;
  const head = readJson(REPLY_HEAD, payload.subarray(0, end));
  if (head === null || end === payload.length) return head;
  try {
    return { ...head, part: inflateRawSync(payload.subarray(end), { maxOutputLength: PART_BYTES }) };
  } catch {
    return null;
  }
}

/** Returns null unless the bytes are JSON that fits the schema. */
export function readJson<S extends Schema>(schema: S, bytes: Uint8Array): TypeOf<S> | null {
  try {
    return v.parse(schema, JSON.parse(new TextDecoder().decode(bytes)), { abortEarly: true });
  } catch {
    return null;
  }
}

/** A public or private key with its JWS header values. The key decides the algorithm; a request never does. */
export interface SigningKey {
  readonly key: KeyObject;
  readonly alg: string;
  readonly kid: string;
}

/** Throws if the key is of a kind that is not supported. */
export async function signingKey(key: KeyObject): Promise<SigningKey> {
  const alg = algorithmOf(key);
  const publicKey = key.type === 'public' ? key : createPublicKey(key);
  return { key, alg, kid: await calculateJwkThumbprint(publicKey.export({ format: 'jwk' })) };
}

function algorithmOf({ asymmetricKeyType: type, asymmetricKeyDetails: details }: KeyObject): string {
  if (type === 'ed25519') return 'EdDSA';
  if (type === 'ec' && details?.namedCurve === 'prime256v1') return 'ES256';
  if (type === 'rsa' && (details?.modulusLength ?? 0) >= 2048) return 'PS256';
  throw new Error('an Ed25519 key, a P-256 key or an RSA key of at least 2048 bits expected');
}
