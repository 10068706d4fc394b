// The operators of a site: reads their public keys, and finds out which of them has signed a request.
import { createPublicKey, type KeyObject } from 'node:crypto';
import { compactVerify } from 'jose/jws/compact/verify';
import * as v from 'valibot';
import { GatewayError } from '../../core/base/errors.ts';
import { holdsPrivateKey, isPemText } from '../../core/base/net/pem.ts';
import { readRegularFile } from '../../core/base/system/regular-file.ts';
import { systemErrorText } from '../../core/base/system/system-error.ts';
import { hasMoreValues } from '../../core/base/text/json.ts';
import { decodeText } from '../../core/base/text/user-text.ts';
import type { Role } from '../../tools/admin/admin.ts';
import { TEXT } from '../../tools/admin/http/schema.ts';
import type { SiteConfig } from './keys/schema.ts';
import { REQUEST, REQUEST_TYPE, readJson, type SigningKey, type SiteRequest, signingKey } from './protocol.ts';

const HEADER = v.object({ typ: v.literal(REQUEST_TYPE), kid: TEXT });
/** A request has about ten JSON values. The limit keeps a stranger's message cheap to parse. */
const MOST_VALUES = 100;

export interface SiteOperator extends SigningKey {
  readonly name: string;
  readonly role: Role;
}

/** Throws AUTH-SOURCE if a key cannot be used. */
export async function readOperators(configured: SiteConfig['operators']): Promise<SiteOperator[]> {
  const operators: SiteOperator[] = [];
  for (const [name, { publicKey, role }] of configured) {
    try {
      const key = await signingKey(readPublicKey(publicKey));
      const twin = operators.find(({ kid }) => kid === key.kid);
      if (twin !== undefined) throw new Error(`${twin.name} has the same key`);
      operators.push({ ...key, name, role });
    } catch (error) {
      throw new GatewayError('AUTH-SOURCE', `site.operators.${name}.public_key: ${systemErrorText(error)}`, error);
    }
  }
  return operators;
}

function readPublicKey(value: string): KeyObject {
  const pem = isPemText(value) ? value : decodeText(readRegularFile(value));
  if (holdsPrivateKey(pem))
    throw new Error('this is a private key; a site gets only the output of openssl pkey -pubout');
  try {
    return createPublicKey(pem.replaceAll(/^[ \t]+/gm, ''));
  } catch {
    throw new Error('a public key in PEM form expected');
  }
}

/** What a message claims. Nothing of it may be acted on unless `signer` is an operator. */
export interface ClaimedRequest {
  readonly request: SiteRequest;
  readonly signer: SiteOperator | 'unknown-key' | 'forged';
}

/** Returns null if the text is not a request. */
export async function verifyRequest(jws: string, operators: readonly SiteOperator[]): Promise<ClaimedRequest | null> {
  const segments = jws.split('.', 2).map((segment) => Buffer.from(segment, 'base64url'));
  if (segments.length < 2 || segments.some((segment) => hasMoreValues(segment, MOST_VALUES))) return null;
  const header = readJson(HEADER, segments[0]);
  const request = readJson(REQUEST, segments[1]);
  if (header === null || request === null) return null;
  const operator = operators.find(({ kid }) => kid === header.kid);
  if (operator === undefined) return { request, signer: 'unknown-key' };
  const verified = await compactVerify(jws, operator.key, { algorithms: [operator.alg] }).catch(() => null);
  return { request, signer: verified !== null && segments[1].equals(verified.payload) ? operator : 'forged' };
}
