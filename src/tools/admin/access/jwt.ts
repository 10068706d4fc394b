// Verifies externally issued bearer tokens for http_server.auth_type = jwt with a public key. The library is loaded on
// the first token. Asymmetric algorithms only: a public key must never serve as a shared secret (RFC 8725 3.1). Source:
// RFC 7519. A token needs `exp`; its role is the `role` claim, viewer by default.
import { createHash, createPublicKey, type KeyObject } from 'node:crypto';
import type { Clock } from '../../../core/base/clock.ts';
import { GatewayError } from '../../../core/base/errors.ts';
import { readRegularFile } from '../../../core/base/system/regular-file.ts';
import { decodeText } from '../../../core/base/text/user-text.ts';
import type { JwtSettings, Role } from '../admin.ts';
import { ROLES } from '../admin.ts';
import { BY_TOKEN } from './login.ts';

/** Clocks of issuer and gateway may differ by this many seconds. */
const TOLERANCE_SECONDS = 30;
/** RFC 7518 and 8037: signatures with a public key. */
const ALGORITHMS = ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512', 'ES256', 'ES384', 'ES512', 'EdDSA'];

export interface TokenOwner {
  readonly username: string;
  readonly role: Role;
  /** Remaining lifetime of the token, in milliseconds. */
  readonly lifeMs: number;
  /** Digest of the key, issuer and audience that the token was checked against. */
  readonly trust: string;
}

export class TokenChecker {
  private readonly clock: Clock;
  private keyFile: string | null = null;
  private key: KeyObject | null = null;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Reads the key now, so that a bad file fails at startup. Throws GatewayError AUTH-SOURCE. */
  prepare(settings: JwtSettings): void {
    this.keyOf(settings.publicKeyFile);
  }

  /** Drops the key, so that the next token reads the file again. */
  reload(): void {
    this.key = null;
  }

  /** The token's owner, or null if it is invalid. */
  async check(token: string, settings: JwtSettings): Promise<TokenOwner | null> {
    const { jwtVerify } = await import('jose');
    try {
      const trust = this.trustOf(settings);
      const { payload } = await jwtVerify(token, this.keyOf(settings.publicKeyFile), {
        algorithms: ALGORITHMS,
        clockTolerance: TOLERANCE_SECONDS,
        currentDate: new Date(this.clock.now()),
        requiredClaims: ['exp'],
        ...(settings.issuer === null ? {} : { issuer: settings.issuer }),
        ...(settings.audience === null ? {} : { audience: settings.audience }),
      });
      // RFC 7519 section 4.1.3: a token that names its audience is for nobody else.
      if (settings.audience === null && payload.aud !== undefined) return null;
      // An unknown role is an issuer error; do not fall back to viewer.
      const role = payload.role === undefined ? 'viewer' : ROLES.find((known) => known === payload.role);
      const lifeMs = Math.max(0, (payload.exp ?? 0) * 1000 - this.clock.now());
      return role === undefined ? null : { username: payload.sub ?? 'token', role, lifeMs, trust };
    } catch {
      return null;
    }
  }

  /** Whether the `trust` of a TokenOwner still applies. False while the key cannot be read. */
  trusts(trust: string, settings: JwtSettings | null): boolean {
    try {
      return settings !== null && trust === this.trustOf(settings);
    } catch {
      return false;
    }
  }

  private trustOf({ publicKeyFile, issuer, audience }: JwtSettings): string {
    const key = this.keyOf(publicKeyFile).export({ type: 'spki', format: 'pem' });
    const text = JSON.stringify([key, issuer, audience]);
    return BY_TOKEN + createHash('sha256').update(text).digest('base64');
  }

  private keyOf(file: string): KeyObject {
    if (this.key === null || this.keyFile !== file) {
      // A file that cannot be read is tried again with the next token.
      this.key = readKey(file);
      this.keyFile = file;
    }
    return this.key;
  }
}

/** Throws GatewayError AUTH-SOURCE. */
export function readKey(file: string): KeyObject {
  try {
    return createPublicKey(decodeText(readRegularFile(file)));
  } catch (error) {
    throw new GatewayError('AUTH-SOURCE', `http_server.jwt.public.keyfile ${file}`, error);
  }
}
