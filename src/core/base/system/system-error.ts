// Readable messages for operating system errors. Logs and REST otherwise use errorText(), whose technical form is
// searchable. Unknown codes keep the system's message. Source: errno(3), getaddrinfo(3).
import { errorCode, errorText } from '../errors.ts';

const WORDS: ReadonlyMap<string, string> = new Map([
  ['ENOENT', 'no such file or folder'],
  ['ENOTDIR', 'no such file or folder'],
  ['EACCES', 'permission denied'],
  ['EPERM', 'permission denied'],
  ['EISDIR', 'this is a folder'],
  ['ELOOP', 'too many levels of symbolic links'],
  ['ENOSPC', 'the disk is full'],
  ['EROFS', 'the file system is read-only'],
  ['EBADMSG', 'the file system is damaged'],
  ['EUCLEAN', 'the file system is damaged'],
  ['ECONNREFUSED', 'connection refused'],
  ['ECONNRESET', 'the connection was reset'],
  ['EPIPE', 'the other side has closed the connection'],
  ['ETIMEDOUT', 'no answer in time'],
  ['EHOSTUNREACH', 'no route to host'],
  ['ENETUNREACH', 'network is unreachable'],
  ['EADDRNOTAVAIL', 'not an address of this machine'],
  ['ENOTFOUND', 'no such host name'],
  ['EAI_AGAIN', 'the name cannot be resolved now'],
]);

/** How ext4 reports a wrong checksum (EBADMSG) and a damaged structure (EUCLEAN). Node.js has no names for them. */
const DAMAGE: ReadonlyMap<string, string> = new Map([
  ['Unknown system error -74', 'EBADMSG'],
  ['Unknown system error -117', 'EUCLEAN'],
]);

/** Overrides for errors from listening on an address or socket file. */
const LISTENING: ReadonlyMap<string, string> = new Map([
  ['EADDRINUSE', 'address already in use'],
  ['EACCES', 'no permission'],
  ['ENOENT', 'no such folder'],
]);

export const DISK_ERRORS: readonly string[] = ['EROFS', 'ENOSPC', 'EDQUOT', 'EIO', ...[...DAMAGE].flat()];

function describe(error: unknown, special: ReadonlyMap<string, string> | null): string {
  const first: unknown = error instanceof AggregateError ? (error.errors[0] ?? error) : error;
  const code = DAMAGE.get(errorCode(first)) ?? errorCode(first);
  const words = special?.get(code) ?? WORDS.get(code);
  return words === undefined ? errorText(first) || code : `${words} (${code})`;
}

/** Describes a listen error: "address already in use (EADDRINUSE)". */
export function listenErrorText(error: unknown): string {
  return describe(error, LISTENING);
}

/** Describes a file or connection error: "no such file or folder (ENOENT)". */
export function systemErrorText(error: unknown): string {
  return describe(error, null);
}

/** Whether the file system reports damage. The file then looks as if it did not exist. */
export function isDamageError(error: unknown): boolean {
  return [...DAMAGE].flat().includes(errorCode(error));
}

/** Whether an error, or one of its causes, is the system's "permission denied". */
export function isPermissionError(error: unknown): boolean {
  return error instanceof Error && (['EACCES', 'EPERM'].includes(errorCode(error)) || isPermissionError(error.cause));
}

/** Whether a file could not be used because of its disk, as opposed to its path or its permissions. */
export function isDiskError(error: unknown): boolean {
  return DISK_ERRORS.includes(errorCode(error));
}
