// The mosquitto password file: `username:hash` lines. Read completely before it replaces anything. As strict as
// mosquitto 2.1: an invalid line aborts the load and is reported by file and line, never by content. Comments start
// with # in the first column. As in mosquitto, lines without a colon, including blank ones, are skipped.

import { asItLooks } from '../base/text/user-text.ts';
import {
  FOREIGN_HASH,
  mayBeForeign,
  missingPackage,
  type PasswordHash,
  parseHash,
} from '../credentials/password-hash.ts';
import { lineError, readTextFile, type TextFile, trim } from './text-file.ts';

export interface PasswordEntry {
  readonly hash: PasswordHash;
  readonly line: number;
}

export interface PasswordFile {
  readonly path: string;
  readonly users: ReadonlyMap<string, PasswordEntry>;
  readonly mode: number;
}

/** Maximum length of an MQTT string (MQTT 5.0 section 1.5.4). */
const LONGEST_NAME_BYTES = 65535;
const PLAIN = '`tidegate passwd -U FILE` hashes the passwords of a file';

/** The first two fields of a line; the rest is ignored. Consecutive colons count as one separator. */
function fields(line: string): [name: string, hash: string] {
  const parts = line.split(':').filter((part) => part !== '');
  return [trim(parts[0] ?? ''), trim(asItLooks(parts[1] ?? ''))];
}

/** Parses a password file. Throws AUTH-SOURCE with file and line at the first invalid line. */
export function parsePasswordFile(file: TextFile): PasswordFile {
  const users = new Map<string, PasswordEntry>();
  for (let i = 0; i < file.lines.length; i++) {
    const text = file.lines[i];
    if (text.startsWith('#') || !text.includes(':')) continue;
    const line = i + 1;
    const [name, encoded] = fields(text);
    if (text.startsWith(':') || name === '') throw lineError(file.path, line, 'no user name');
    if (encoded === '') throw lineError(file.path, line, 'no password hash');
    if (Buffer.byteLength(name) > LONGEST_NAME_BYTES) throw lineError(file.path, line, 'the user name is too long');
    const hash = parseHash(encoded);
    if (typeof hash === 'string') {
      // Some hashes contain colons.
      const isForeign = [encoded, trim(text.slice(text.indexOf(':') + 1))].some(mayBeForeign);
      throw lineError(file.path, line, isForeign ? FOREIGN_HASH : encoded.startsWith('$') ? hash : `${hash}; ${PLAIN}`);
    }
    const twin = users.get(name);
    if (twin !== undefined) throw lineError(file.path, line, `duplicate of the user on line ${twin.line}`);
    users.set(name, { hash, line });
  }
  return { path: file.path, users, mode: file.mode };
}

/** Reads a password file from disk; throws AUTH-SOURCE naming path and line. */
export async function loadPasswordFile(path: string): Promise<PasswordFile> {
  const file = parsePasswordFile(await readTextFile(path));
  const missing = await missingPackage(file.users.values(), ({ hash }) => hash.format);
  if (missing !== null) throw lineError(path, missing.entry.line, missing.message);
  return file;
}
