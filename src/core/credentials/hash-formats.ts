// The table of password hash formats: how each is parsed, verified and created. A new row works in password files,
// accounts, http_server and `tidegate passwd`; password-hash.ts picks the row for a text. Must never put a password or
// hash in an error, or compute anything slow on the event loop. Sources: the files of mosquitto 1.6, 2.0 and 2.1.
import { createHash, pbkdf2, randomBytes, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';
import { strictBase64 } from '../base/bytes/base64.ts';

export interface HashFormat {
  /** As in `tidegate passwd -H`. */
  readonly name: string;
  /** The start of every hash of this format. */
  readonly prefix: string;
  /** The optional package that verify() and create() need; load() rejects if it is not installed. */
  readonly package?: { readonly name: string; load(): Promise<unknown> };
  /** Present if create() takes a number of iterations. */
  readonly defaultIterations?: number;
  /** Validates a hash and bounds its cost. Returns the parameters that determine the cost, or an error message. */
  parse(text: string): { readonly cost: string } | string;
  /** Compares in constant time. `text` has passed parse(). */
  verify(text: string, password: Uint8Array): Promise<boolean>;
  /** A hash with a new salt. Absent if the format is only read. */
  create?(password: Uint8Array, iterations?: number): Promise<string>;
}

/** About half a second on one core: the most work an unauthenticated peer may cause. */
export const MOST_ITERATIONS = 1_000_000;
/** mosquitto 2.1 writes 1000; ten times that still checks in 5 ms. */
const DEFAULT_ITERATIONS = 10_000;
const DIGEST_BYTES = 64;
/** Every version of mosquitto reads the short salt; 2.1 writes the long one. */
const SHORT_SALT_BYTES = 12;
const LONG_SALT_BYTES = 64;

const pbkdf2Async = promisify(pbkdf2);

/** The fields behind the prefix. */
function fieldsOf(text: string): string[] {
  return text.split('$').slice(2);
}

function decoded(field: string): Buffer {
  return Buffer.from(field, 'base64');
}

/** Validates the last fields of $6$ and $7$, which are padded base64. */
function wrongSaltOrDigest(fields: readonly string[]): string | null {
  if (fields.length !== 2) return 'not a password hash: wrong number of fields';
  const [saltBytes, digestBytes] = fields.map((field) => strictBase64(field)?.length);
  if (saltBytes !== SHORT_SALT_BYTES && saltBytes !== LONG_SALT_BYTES)
    return `the salt is not base64 of ${SHORT_SALT_BYTES} or ${LONG_SALT_BYTES} bytes`;
  return digestBytes === DIGEST_BYTES ? null : `the hash is not base64 of ${DIGEST_BYTES} bytes`;
}

/** `$6$salt$digest`: one round of SHA-512 over password, then salt. */
const SHA512 = {
  name: 'sha512',
  prefix: '$6$',
  parse: (text) => wrongSaltOrDigest(fieldsOf(text)) ?? { cost: '' },
  async verify(text, password) {
    const [salt, digest] = fieldsOf(text).map(decoded);
    return timingSafeEqual(createHash('sha512').update(password).update(salt).digest(), digest);
  },
} satisfies HashFormat;

/** `$7$iterations$salt$digest`: PBKDF2 with HMAC-SHA-512 (RFC 8018). The format of new passwords. */
export const PBKDF2 = {
  name: 'pbkdf2',
  prefix: '$7$',
  defaultIterations: DEFAULT_ITERATIONS,
  parse(text) {
    const [iterations, ...rest] = fieldsOf(text);
    if (!/^\d{1,9}$/.test(iterations) || +iterations < 1 || +iterations > MOST_ITERATIONS)
      return `the number of iterations is not between 1 and ${MOST_ITERATIONS}`;
    return wrongSaltOrDigest(rest) ?? { cost: iterations };
  },
  async verify(text, password) {
    const [iterations, salt, digest] = fieldsOf(text);
    const made = await pbkdf2Async(password, decoded(salt), +iterations, DIGEST_BYTES, 'sha512');
    return timingSafeEqual(made, decoded(digest));
  },
  async create(password, iterations = DEFAULT_ITERATIONS) {
    const salt = randomBytes(SHORT_SALT_BYTES);
    const digest = await pbkdf2Async(password, salt, iterations, DIGEST_BYTES, 'sha512');
    return `$7$${iterations}$${salt.toString('base64')}$${digest.toString('base64')}`;
  },
} satisfies HashFormat;

const ARGON2_PACKAGE = { name: '@node-rs/argon2', load: () => import('@node-rs/argon2') };
const ARGON2_TEXT = /^\$argon2id\$v=19\$m=(\d{1,9}),t=(\d{1,9}),p=(\d{1,9})\$[A-Za-z0-9+/]{11,}\$[A-Za-z0-9+/]{16,}$/;
/** KiB, passes and lanes. Far above usual values; guards against a file that would exhaust the machine. */
const ARGON2_MOST = { memory: 1_048_576, passes: 64, lanes: 64 } as const;
/** The parameters of mosquitto 2.1. Algorithm 2 is the package's Argon2id. */
const ARGON2_NEW = { algorithm: 2, memoryCost: 47_104, timeCost: 1, parallelism: 1, outputLen: 64 } as const;

/** `$argon2id$v=19$m=,t=,p=$salt$digest`: a PHC string, base64 without padding (RFC 9106). */
export const ARGON2ID = {
  name: 'argon2id',
  prefix: '$argon2id$',
  package: ARGON2_PACKAGE,
  parse(text) {
    const parts = ARGON2_TEXT.exec(text);
    if (parts === null) return 'not a complete argon2id hash';
    const [memory, passes, lanes] = parts.slice(1).map(Number);
    if (memory > ARGON2_MOST.memory || passes > ARGON2_MOST.passes || lanes > ARGON2_MOST.lanes)
      return 'the argon2id hash asks for too much memory or time';
    return { cost: `${memory},${passes},${lanes}` };
  },
  async verify(text, password) {
    return (await ARGON2_PACKAGE.load()).verify(text, password);
  },
  async create(password) {
    return (await ARGON2_PACKAGE.load()).hash(password, { ...ARGON2_NEW, salt: randomBytes(LONG_SALT_BYTES) });
  },
} satisfies HashFormat;

export const HASH_FORMATS: readonly HashFormat[] = [SHA512, PBKDF2, ARGON2ID];
