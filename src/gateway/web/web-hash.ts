// Verifies hashed http_server passwords for admin/, which knows no hash formats. Never reveals a password or hash.

import { GatewayError } from '../../core/base/errors.ts';
import { PBKDF2 } from '../../core/credentials/hash-formats.ts';
import { hashFormatOf, missingPackage, parseHash, verifyHash } from '../../core/credentials/password-hash.ts';
import type { HttpServerConfig } from '../config/config.ts';

/** Whether a password matches a hash; a malformed hash matches nothing. */
export async function matchesHash(encoded: string, password: string): Promise<boolean> {
  const hash = parseHash(encoded);
  return typeof hash !== 'string' && verifyHash(hash, Buffer.from(password));
}

/** Throws CFG-INVALID if the hash of a console user needs a package that is not installed. */
export async function requireHashes(http: HttpServerConfig | null): Promise<void> {
  const missing = await missingPackage(http?.users ?? [], ({ password }) => hashFormatOf(password));
  if (missing !== null)
    throw new GatewayError('CFG-INVALID', `http_server: ${missing.entry.username}: ${missing.message}`);
}

/** About 50 ms of CPU: logins are rare, and a correct password is cached. */
const ITERATIONS = 100_000;

/** A hash for a new password. */
export function makeHash(password: string): Promise<string> {
  return PBKDF2.create(Buffer.from(password), ITERATIONS);
}
