// Verifies hashed http_server passwords for console/, which knows no hash formats. Loaded by console.ts with the
// console or the metrics server. Never reveals a password or hash.
import { loadArgon2, makePbkdf2, verifyHash } from '../auth/hash.ts';
import { GatewayError } from '../base/errors.ts';
import { parseHash } from '../base/password-hash.ts';
import type { HttpServerConfig } from '../config/config.ts';

/** Whether a password matches a hash; a malformed hash matches nothing. */
export async function matchesHash(encoded: string, password: string): Promise<boolean> {
  const hash = parseHash(encoded);
  if (typeof hash === 'string') return false;
  const argon2 = hash.kind === 'argon2id' ? await loadArgon2() : null;
  return verifyHash(hash, Buffer.from(password), argon2);
}

/** Throws CFG-INVALID if a console user needs argon2 and it is not installed. */
export async function requireHashes(http: HttpServerConfig | null): Promise<void> {
  const user = http?.users.find(({ password }) => password.startsWith('$argon2'));
  if (user === undefined || (await loadArgon2()) !== null) return;
  throw new GatewayError('CFG-INVALID', `http_server: ${user.username} needs the package @node-rs/argon2`);
}

/** About 50 ms of CPU: logins are rare, and a correct password is cached. */
const ITERATIONS = 100_000;

/** A hash for a new password. */
export function makeHash(password: string): Promise<string> {
  return makePbkdf2(Buffer.from(password), ITERATIONS);
}
