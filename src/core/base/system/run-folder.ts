// Locates the folders that hold the control sockets of local gateways. The callers must check whether a folder can be
// trusted. Source: systemd.exec(5) RUNTIME_DIRECTORY, the XDG Base Directory Specification.

import { existsSync, realpathSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { isAbsolute, join } from 'node:path';
import { namesOrEmpty, textOrEmpty } from './optional-files.ts';

type Env = Readonly<Record<string, string | undefined>>;

/** A control socket is named after its process id. Without http_server, the mark of the configuration follows. */
export const SOCKET_NAME = /^([1-9]\d{0,9})(?:-([0-9a-f]{1,8}))?\.sock$/;

export const SERVICE_FOLDER = '/run/tidegate';
const USERS = '/run/user';

/** Tells the gateways of one machine apart by their main file: FNV-1a of its real path, or of "" without a file. */
export function markOf(file: string | undefined): string {
  const path = file !== undefined && existsSync(file) ? realpathSync(file) : (file ?? '');
  return (Buffer.from(path).reduce((hash, byte) => Math.imul(hash ^ byte, 0x01000193), 0x811c9dc5) >>> 0).toString(16);
}

function absolute(path: string | undefined): string | null {
  return path !== undefined && isAbsolute(path) ? path : null;
}

function ofUser(env: Env, uid: number): string {
  const runtime = absolute(env.XDG_RUNTIME_DIR);
  return runtime === null ? join(tmpdir(), `tidegate-${uid}`) : join(runtime, 'tidegate');
}

/** The folder for a gateway's socket: TIDEGATE_RUN, systemd's runtime directory, or a per-user folder. */
export function runFolder(env: Env, uid: number): string {
  const service = env.RUNTIME_DIRECTORY?.split(':')[0];
  return absolute(env.TIDEGATE_RUN) ?? absolute(service) ?? ofUser(env, uid);
}

function names(folder: string, wanted: RegExp): string[] {
  return namesOrEmpty(folder).filter((name) => wanted.test(name));
}

/** Folders to search: only TIDEGATE_RUN if set, else the service's and the user's; for root, every user's. */
export function runFolders(env: Env, uid: number): string[] {
  const told = absolute(env.TIDEGATE_RUN);
  if (told !== null) return [told];
  const own = [
    SERVICE_FOLDER,
    ofUser(env, uid),
    join(USERS, String(uid), 'tidegate'),
    join(tmpdir(), `tidegate-${uid}`),
  ];
  if (uid === 0) {
    own.push(...names(USERS, /^\d+$/).map((user) => join(USERS, user, 'tidegate')));
    own.push(...names(tmpdir(), /^tidegate-\d+$/).map((name) => join(tmpdir(), name)));
  }
  return [...new Set(own)];
}

/**
 * The folders in which control sockets are bound, for a command that lacks the gateway's environment, as under cron.
 * The kernel lists each under the name that it was bound to, in a hidden folder (admin/http/control-socket.ts).
 */
export function boundFolders(): string[] {
  return [...textOrEmpty('/proc/net/unix').matchAll(/ (\/.*)\/\.\w{6}\/s$/gm)].map(([, folder]) => folder);
}
