// Authentication and authorization by a JSON Web Token in the password field. It must be signed by a trusted issuer.
// `jose` is loaded only if tokens are configured. Accepts only configured algorithms that fit the key, never "none".
// Sources: RFC 7519, RFC 8725.
import { createHash, createPublicKey, createSecretKey, type KeyObject } from 'node:crypto';
import type { JWTPayload, JWTVerifyGetKey, JWTVerifyOptions } from 'jose';
import type { Explanation } from '../../../core/auth/acl/file.ts';
import { type AclRuleOptions, AclRules, type Action } from '../../../core/auth/acl/rules.ts';
import type { Credentials, Identity } from '../../../core/auth/auth.ts';
import type { Rights, SourceAnswer, UserSource } from '../../../core/auth/source.ts';
import { readTextFile } from '../../../core/auth/text-file.ts';
import type { Clock } from '../../../core/base/clock.ts';
import { errorCode, errorText, GatewayError } from '../../../core/base/errors.ts';
import { isRecord } from '../../../core/base/text/json.ts';
import { NOT_AUTHORIZED, SERVER_UNAVAILABLE } from '../../../core/mqtt/reason.ts';
import type { Given, JwtConfig } from '../../../gateway/config/config.ts';
import { KeysUnavailable, type RemoteKeys } from './remote-keys.ts';

export type JwtOptions = Given<Omit<JwtConfig, 'enable' | 'issuerDiscovery' | `jwks${string}`>, 'remote'>;

/** Far above any realistic token. Verification time grows with size. */
const LONGEST_TOKEN_BYTES = 16 * 1024;
const MOST_TOPICS = 500;
/** RFC 7518 section 3.2: at least as long as the digest. */
const SHORTEST_SECRET_BYTES = 32;
/** Interval for rechecking permissions, so that they expire with the token. */
const TOKEN_PERIOD_MS = 5000;
const ACL = 'acl';

const FITTING: ReadonlyMap<string, readonly string[]> = new Map([
  ['secret', ['HS256', 'HS384', 'HS512']],
  ['rsa', ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512']],
  ['rsa-pss', ['PS256', 'PS384', 'PS512']],
  // An RSA-PSS key may be restricted to one digest, RFC 4055 section 3.1.
  ['rsa-pss sha256', ['PS256']],
  ['rsa-pss sha384', ['PS384']],
  ['rsa-pss sha512', ['PS512']],
  ['ec', ['ES256', 'ES384', 'ES512']],
  ['ed25519', ['EdDSA', 'Ed25519']],
  ['set', ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512', 'ES256', 'ES384', 'ES512', 'EdDSA', 'Ed25519']],
]);

type Jose = typeof import('jose');

interface Key {
  readonly kind: string;
  readonly key: KeyObject | JWTVerifyGetKey;
  /** The contents of the key file. */
  readonly text: string;
}

async function keyOf(options: JwtOptions, jose: Jose, remote: RemoteKeys | null): Promise<Key> {
  if (remote !== null) return { kind: 'set', key: remote.find, text: '' };
  if (options.secret !== null) {
    const bytes = Buffer.from(options.secret);
    if (bytes.length < SHORTEST_SECRET_BYTES) {
      throw new GatewayError('AUTH-SOURCE', `auth.jwt.secret: shorter than ${SHORTEST_SECRET_BYTES} bytes`);
    }
    return { kind: 'secret', key: createSecretKey(bytes), text: '' };
  }
  if (options.keyfile === null) throw new GatewayError('AUTH-SOURCE', 'auth.jwt: neither secret nor key file');
  const file = await readTextFile(options.keyfile);
  const text = file.lines.join('\n');
  try {
    if (!text.trimStart().startsWith('{')) return publicKey(createPublicKey(text), text);
    const json: unknown = JSON.parse(text);
    if (isRecord(json) && Array.isArray(json.keys)) {
      // Skip symmetric keys: anyone who can read the set could sign with them.
      const keys = json.keys.filter((key: unknown) => isRecord(key) && key.kty !== 'oct');
      return { kind: 'set', key: jose.createLocalJWKSet({ keys }), text };
    }
    if (isRecord(json)) return publicKey(createPublicKey({ key: json, format: 'jwk' }), text);
  } catch (error) {
    throw new GatewayError('AUTH-SOURCE', `${options.keyfile}: not a public key: ${errorText(error)}`, error);
  }
  throw new GatewayError('AUTH-SOURCE', `${options.keyfile}: not a public key`);
}

/** NumericDate counts seconds, RFC 7519 section 2. */
function toleranceSeconds({ clockToleranceMs }: JwtOptions): number {
  return Math.floor(clockToleranceMs / 1000);
}

function publicKey(key: KeyObject, text: string): Key {
  if (key.asymmetricKeyType !== 'rsa-pss') return { kind: key.asymmetricKeyType ?? 'unknown', key, text };
  const digest = key.asymmetricKeyDetails?.hashAlgorithm;
  return { kind: digest === undefined ? 'rsa-pss' : `rsa-pss ${digest}`, key: plainRsa(key), text };
}

/**
 * The same key without its RSA-PSS label, which WebCrypto and therefore jose refuse. It is the content of the last
 * element in SEQUENCE { algorithm, BIT STRING }, RFC 5280 section 4.1.
 */
function plainRsa(key: KeyObject): KeyObject {
  const der = key.export({ type: 'spki', format: 'der' });
  const contentAt = (at: number): number => at + 2 + (der[at + 1] < 0x80 ? 0 : der[at + 1] - 0x80);
  const algorithm = contentAt(0);
  // The algorithm with all its parameters is shorter than 128 bytes; a BIT STRING begins with its count of unused bits.
  const bits = contentAt(contentAt(algorithm) + der[algorithm + 1]) + 1;
  return createPublicKey({ key: der.subarray(bits), type: 'pkcs1', format: 'der' });
}

/** Tries each key of a set that fits the header: `kid` is optional, RFC 7515 section 4.1.4. */
async function verifyWith(jose: Jose, token: string, key: Key['key'], checks: JWTVerifyOptions): Promise<JWTPayload> {
  try {
    return (await jose.jwtVerify(token, typeof key === 'function' ? key : () => key, checks)).payload;
  } catch (error) {
    if (!(error instanceof jose.errors.JWKSMultipleMatchingKeys)) throw error;
    for await (const candidate of error) {
      try {
        return (await jose.jwtVerify(token, candidate, checks)).payload;
      } catch (failure) {
        // Claims are checked after the signature, so this was the token's key.
        if (failure instanceof jose.errors.JWTExpired || failure instanceof jose.errors.JWTClaimValidationFailed)
          throw failure;
      }
    }
    throw new jose.errors.JWSSignatureVerificationFailed();
  }
}

function algorithmsFor(options: JwtOptions, kind: string): string[] {
  const fitting = FITTING.get(kind) ?? [];
  const wanted = options.algorithms.length === 0 ? fitting : options.algorithms;
  for (const algorithm of wanted) {
    if (!fitting.includes(algorithm)) {
      throw new GatewayError('AUTH-SOURCE', `auth.jwt.algorithms: ${algorithm} does not match the key`);
    }
  }
  if (wanted.length === 0) throw new GatewayError('AUTH-SOURCE', 'auth.jwt: no algorithm matches the key');
  return [...wanted];
}

/** Recognizes a token: three base64url parts, the first a JSON object. No ordinary password looks like that. */
function tokenOf(jose: Jose, password: Uint8Array | null): string | null {
  if (password === null || password.length > LONGEST_TOKEN_BYTES) return null;
  const text = Buffer.from(password).toString('latin1');
  if (!/^[\w-]+\.[\w-]+\.[\w-]*$/.test(text)) return null;
  // `{"` in base64url: a damaged token is refused here rather than passed on as a password.
  if (text.startsWith('eyJ')) return text;
  try {
    return jose.decodeProtectedHeader(text).alg === undefined ? null : text;
  } catch {
    return null;
  }
}

function refuse(why: string): SourceAnswer {
  return { kind: 'refuse', reasonCode: NOT_AUTHORIZED, why };
}

/** Converts the acl claim to rules that deny by default. Returns a refusal reason if the claim is invalid. */
function rulesOf(claim: unknown): AclRules | string {
  if (!isRecord(claim)) return 'token-acl';
  const rules: AclRuleOptions[] = [];
  let count = 0;
  for (const [name, action] of [
    ['pub', 'publish'],
    ['sub', 'subscribe'],
    ['all', 'pubsub'],
  ] as const) {
    const topics = claim[name] ?? [];
    if (!Array.isArray(topics) || !topics.every((topic) => typeof topic === 'string')) return 'token-acl';
    count += topics.length;
    if (topics.length > 0) {
      rules.push({ permit: 'allow', action, topics, username: null, clientId: null, ipaddrs: [], and: [], or: [] });
    }
  }
  if (count > MOST_TOPICS) return 'token-acl';
  try {
    return new AclRules({ rules, noMatch: 'deny' }, 'token acl');
  } catch {
    return 'token-acl';
  }
}

type Verify = (password: Uint8Array | null) => Promise<JWTPayload> | null;

export class JwtAuth implements UserSource, Rights {
  readonly periodMs = TOKEN_PERIOD_MS;
  private readonly options: JwtOptions;
  /** null if the password is not a token. */
  private readonly verify: Verify;
  private readonly clock: Clock;
  /** Cache of compiled acl claims. */
  private readonly rules = new WeakMap<ReadonlyMap<string, unknown>, AclRules | 'unknown'>();
  /** Fingerprint of options and key: changes when token validation does. For comparison only. */
  readonly mark: string;

  private constructor(options: JwtOptions, verify: Verify, mark: string, clock: Clock) {
    this.mark = mark;
    this.options = options;
    this.verify = verify;
    this.clock = clock;
  }

  /** Reads the key, or uses the remote keys. Throws AUTH-SOURCE if there is no key or no algorithm fits it. */
  static async load(options: JwtOptions, clock: Clock, remote: RemoteKeys | null = null): Promise<JwtAuth> {
    const jose = await import('jose');
    const { kind, key, text } = await keyOf(options, jose, remote);
    const checks = {
      algorithms: algorithmsFor(options, kind),
      issuer: options.issuer ?? undefined,
      audience: options.audience ?? undefined,
      clockTolerance: toleranceSeconds(options),
    };
    const verify: Verify = (password) => {
      const token = tokenOf(jose, password);
      if (token === null) return null;
      const attempt = (): Promise<JWTPayload> =>
        verifyWith(jose, token, key, { ...checks, currentDate: new Date(clock.now()) });
      return attempt().catch(async (error: unknown) => {
        if (remote === null || !(error instanceof jose.errors.JWSSignatureVerificationFailed)) throw error;
        // Without a key id, a failed signature is the only sign that the issuer has a new key.
        if (jose.decodeProtectedHeader(token).kid !== undefined || !(await remote.renew())) throw error;
        return attempt();
      });
    };
    const mark = createHash('sha256').update(JSON.stringify(options)).update(text).digest('hex');
    return new JwtAuth(options, verify, mark, clock);
  }

  check(credentials: Credentials): SourceAnswer | Promise<SourceAnswer> {
    const verified = this.verify(credentials.password);
    if (verified === null) return { kind: 'unknown' };
    return verified.then(
      (payload) => this.judge(credentials, payload),
      (error: unknown) => refusal(error),
    );
  }

  private judge(credentials: Credentials, payload: JWTPayload): SourceAnswer {
    const { usernameClaims, clientIdClaim, aclClaim, requireExpiry } = this.options;
    // RFC 7519 section 4.1.3: a token that names its audience is for nobody else.
    if (this.options.audience === null && payload.aud !== undefined) return refuse('token-audience');
    if (requireExpiry && payload.exp === undefined) return refuse('token-no-expiry');
    const clientId = Object.hasOwn(payload, clientIdClaim) ? payload[clientIdClaim] : undefined;
    if (clientId !== undefined && clientId !== credentials.clientId) return refuse('token-clientid');
    const claim = usernameClaims.find((name) => Object.hasOwn(payload, name));
    const username = claim === undefined ? null : payload[claim];
    // A user name that the token does not confirm would grant another user's permissions.
    if (username !== null && (typeof username !== 'string' || username === '')) return refuse('token-username');
    if (credentials.username !== null && credentials.username !== username) return refuse('token-username');
    const claims = new Map<string, unknown>();
    if (Object.hasOwn(payload, aclClaim)) {
      const rules = rulesOf(payload[aclClaim]);
      if (typeof rules === 'string') return refuse(rules);
      // Only what has been checked: other members may be nested too deeply to be stored.
      const { pub, sub, all } = Object(payload[aclClaim]);
      claims.set(ACL, { pub, sub, all });
      this.rules.set(claims, rules);
    }
    const accepted = { kind: 'accept', username, claims, via: 'token' } as const;
    if (payload.exp === undefined) return accepted;
    // `exp` may be any number (RFC 7519 section 2); the store keeps integers.
    const validUntil = Math.floor((payload.exp + toleranceSeconds(this.options)) * 1000);
    return { ...accepted, validUntil: Math.min(validUntil, Number.MAX_SAFE_INTEGER) };
  }

  governs(identity: Identity): boolean {
    return this.rulesFor(identity) instanceof AclRules;
  }

  publish(identity: Identity, topicName: string): boolean {
    return this.may(identity, 'publish', topicName);
  }

  subscribe(identity: Identity, topicFilter: string): boolean {
    return this.may(identity, 'subscribe', topicFilter);
  }

  deliver(identity: Identity, topicName: string): boolean {
    return this.may(identity, 'deliver', topicName);
  }

  explain(identity: Identity, action: Action, topic: string): Explanation | null {
    if (this.expired(identity)) return { allowed: false, rule: 'the token has expired' };
    const rules = this.rulesFor(identity);
    if (rules === 'unknown') return { allowed: false, rule: 'the rights granted by its token are unknown' };
    return rules === null ? null : rules.explain(identity, action, topic);
  }

  private may(identity: Identity, action: Action, topic: string): boolean {
    if (this.expired(identity)) return false;
    const rules = this.rulesFor(identity);
    return rules === null || (rules !== 'unknown' && rules.allows(identity, action, topic));
  }

  /** The rules from a client's token; null if it has no acl claim or another source authenticated the client. */
  private rulesFor(identity: Identity): AclRules | 'unknown' | null {
    if (identity.via !== 'token') return null;
    const { claims } = identity;
    if (claims === null) return 'unknown';
    if (!claims.has(ACL)) return null;
    const known = this.rules.get(claims);
    if (known !== undefined) return known;
    // Claims restored from the store: compile them once.
    const made = rulesOf(claims.get(ACL));
    const rules = typeof made === 'string' ? 'unknown' : made;
    this.rules.set(claims, rules);
    return rules;
  }

  private expired({ validUntil }: Identity): boolean {
    return validUntil !== undefined && validUntil <= this.clock.now();
  }
}

function refusal(error: unknown): SourceAnswer {
  if (!(error instanceof KeysUnavailable))
    return refuse(errorCode(error) === 'ERR_JWT_EXPIRED' ? 'token-expired' : 'token-invalid');
  return { kind: 'refuse', reasonCode: SERVER_UNAVAILABLE, why: 'token-keys-unavailable' };
}
