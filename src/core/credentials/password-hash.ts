// A password hash in any format of hash-formats.ts. For password files, accounts, http_server and `tidegate passwd`.
// Errors must never include a password or hash.
import { HASH_FORMATS, type HashFormat } from './hash-formats.ts';

export interface PasswordHash {
  readonly format: HashFormat;
  /** As written; compared to detect a changed password. */
  readonly text: string;
  /** Hashes of the same format and cost take equally long to verify. */
  readonly cost: string;
}

/** The format that a text claims to have, even if it is damaged. */
export function hashFormatOf(text: string): HashFormat | undefined {
  return HASH_FORMATS.find(({ prefix }) => text.startsWith(prefix));
}

/** Whether the text looks like a hash, even a damaged one or another variant of Argon2: never a plain password. */
export function looksHashed(text: string): boolean {
  return hashFormatOf(text) !== undefined || text.startsWith('$argon2');
}

/** How other programs write hashes. Each ends in a digest of at least 128 bits. */
const FOREIGN: readonly RegExp[] = [
  // crypt(3) and PHC strings: $2y$…, $apr1$…, $pbkdf2-sha256$…
  /^\$[\w-]+\$\S*[\w+/.=-]{22}$/,
  // A name and its fields: PBKDF2$sha512$… of Home Assistant, pbkdf2_sha256$… of Django, scrypt:…$… of Werkzeug.
  /^[a-z][\w:-]*\$\S*[$:][\w+/.=-]{22,}$/i,
  // LDAP and htpasswd: {SSHA}…
  /^\{[\w.-]+\}\S{22,}$/,
  // MySQL and PostgreSQL.
  /^(?:\*[\da-f]{40}|md5[\da-f]{32})$/i,
];
/** A digest without a name, or a random password such as that of `openssl rand -hex 16`. */
const BARE_DIGEST = /^(?:[\da-f]{32}|[\da-f]{40}|[\da-f]{64}|[\da-f]{128})$/i;

/** Whether the text looks like a hash in a format that cannot be verified here. */
export function looksForeign(text: string): boolean {
  return !looksHashed(text) && FOREIGN.some((form) => form.test(text));
}

/** For a file of hashes, where a bare digest counts too: if it were hashed again, its text would log in. */
export function mayBeForeign(text: string): boolean {
  return looksForeign(text) || BARE_DIGEST.test(text);
}

export const FOREIGN_HASH = 'this looks like a hash of another program; set a new password with `tidegate passwd`';

/** Parses an encoded hash, or returns an error message that quotes no part of it. */
export function parseHash(text: string): PasswordHash | string {
  const format = hashFormatOf(text);
  if (format === undefined) return `not a password hash (${HASH_FORMATS.map(({ prefix }) => prefix).join(', ')})`;
  const parsed = format.parse(text);
  return typeof parsed === 'string' ? parsed : { format, text, cost: parsed.cost };
}

/** Whether the password matches. Rejects if the format's package is missing. */
export function verifyHash({ format, text }: PasswordHash, password: Uint8Array): Promise<boolean> {
  return format.verify(text, password);
}

/** The first entry whose format needs a package that is not installed, with an error message; null if there is none. */
export async function missingPackage<T>(
  entries: Iterable<T>,
  formatOf: (entry: T) => HashFormat | undefined,
): Promise<{ readonly entry: T; readonly message: string } | null> {
  const loaded = new Set<HashFormat>();
  for (const entry of entries) {
    const format = formatOf(entry);
    if (format?.package === undefined || loaded.has(format)) continue;
    try {
      await format.package.load();
    } catch {
      return { entry, message: `${format.name} needs the package ${format.package.name}, which is not installed` };
    }
    loaded.add(format);
  }
  return null;
}
