// Binds a Unix socket: a file or, on Linux, an abstract name. Used by ports.ts. A socket file is created in a private
// folder and moved into place only after its mode and group are set, so nobody can connect earlier. Never touches
// another process's live socket or a file that is not a socket. Source: unix(7), nng_ipc(7).
import { randomBytes } from 'node:crypto';
import {
  chmodSync,
  chownSync,
  linkSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  type Stats,
  statSync,
  unlinkSync,
} from 'node:fs';
import { connect, type Socket } from 'node:net';
import { basename, dirname, join } from 'node:path';
import { GatewayError } from '../base/errors.ts';

export interface PathAddress {
  /** A path, or an abstract name with a leading NUL. */
  readonly path: string;
  /** Permission bits such as 0o660; null leaves them to the umask. Not for abstract names. */
  readonly mode: number | null;
  /** A group name from /etc/group, or a gid; null keeps the default. Not for abstract names. */
  readonly group: string | null;
}

/** Makes a server listen. */
type Listen = (where: { readonly path: string } | { readonly fd: number }) => Promise<unknown>;

/** sun_path has 108 bytes, including the terminating NUL. */
const LONGEST_PATH = 107;
/** The private folder's name: a dot and the six characters that mkdtemp adds; then "/s". */
const PRIVATE_BYTES = 9;
/** Timeout for probing whether an existing socket file has a listener. */
const PROBE_MS = 2000;

export class SocketFile {
  private readonly address: PathAddress;
  /** Identifies the file created here, so that remove() removes no other. */
  private made: Stats | null = null;
  /** The folder's permissions, in case it has to be created again. */
  private folder: Stats | null = null;

  constructor(address: PathAddress) {
    this.address = address;
  }

  /** If this throws, the caller closes the server that `listen` may have made. */
  bind(listen: Listen, backlog: number): Promise<void> {
    return this.address.path.startsWith('\0') ? this.bindAbstract(listen, backlog) : this.bindFile(listen);
  }

  /** Whether the file that bind() made has been removed or replaced. */
  isLost(): boolean {
    try {
      return this.made !== null && !sameFile(this.made, lstatOrNull(this.address.path));
    } catch {
      // A path that cannot be examined cannot be restored either.
      return false;
    }
  }

  /** Like bind(), for a file that is lost; creates its folder too. */
  restore(listen: Listen): Promise<void> {
    const path = dirname(this.address.path);
    const { folder } = this;
    if (folder !== null && mkdirSync(path, { recursive: true }) !== undefined) {
      if (process.geteuid?.() === 0 || process.getgroups?.().includes(folder.gid)) chownSync(path, -1, folder.gid);
      chmodSync(path, folder.mode & 0o7777);
    }
    return this.bindFile(listen);
  }

  remove(): void {
    const { made } = this;
    this.made = null;
    if (made !== null && sameFile(made, lstatOrNull(this.address.path))) unlinkSync(this.address.path);
  }

  private async bindAbstract(listen: Listen, backlog: number): Promise<void> {
    const { path } = this.address;
    if (process.platform !== 'linux') throw new Error('abstract names exist on Linux only');
    if (Buffer.byteLength(path) > LONGEST_PATH + 1) throw new Error('the name is longer than the system allows');
    const { listenDescriptor } = await import('./abstract.ts');
    await listen({ fd: await listenDescriptor(path, backlog) });
  }

  private async bindFile(listen: Listen): Promise<void> {
    const { path, mode, group } = this.address;
    const folder = dirname(path);
    const short = Buffer.byteLength(folder) + 1 + Math.max(PRIVATE_BYTES, Buffer.byteLength(basename(path)));
    if (short > LONGEST_PATH) throw new Error('the path is longer than the system allows');
    const gid = group === null ? null : groupId(group);
    const stale = await staleSocket(path);
    const hidden = mkdtempSync(`${folder}/.`);
    try {
      const made = join(hidden, 's');
      await listen({ path: made });
      if (gid !== null) giveGroup(made, gid, String(group));
      if (mode !== null) chmodSync(made, mode);
      // Connecting takes write permission, which the usual umask denies the group.
      else if (gid !== null) chmodSync(made, (statSync(made).mode & 0o777) | 0o060);
      if (stale !== null) takeAway(path, stale, hidden);
      giveName(made, path);
      this.made = lstatSync(path);
      this.folder = statSync(folder);
    } finally {
      rmSync(hidden, { recursive: true, force: true });
    }
  }
}

function inUse(path: string, more = ''): GatewayError {
  const cause = { code: 'EADDRINUSE' };
  return new GatewayError('TRANSPORT-BIND', `${path}: address already in use (EADDRINUSE)${more}`, cause);
}

function lstatOrNull(path: string): Stats | null {
  return lstatSync(path, { throwIfNoEntry: false }) ?? null;
}

function sameFile(a: Stats, b: Stats | null): boolean {
  return b !== null && a.ino === b.ino && a.dev === b.dev && a.isSocket() && b.isSocket();
}

/** The stale socket file at `path`; null if there is no file. Throws if the file must not be replaced. */
async function staleSocket(path: string): Promise<Stats | null> {
  const found = lstatOrNull(path);
  if (found === null) return null;
  if (!found.isSocket()) throw new GatewayError('TRANSPORT-BIND', `${path}: exists and is not a socket`);
  const outcome = await probe(path);
  if (outcome === 'ECONNREFUSED') return found;
  if (outcome === 'ENOENT') return null;
  throw inUse(path, `, ${outcome}`);
}

/** Connects to a socket file. Returns "answers", "no answer" or an errno name; only ECONNREFUSED means stale. */
function probe(path: string): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect({ path });
    const timer = setTimeout(() => socket.destroy(), PROBE_MS);
    socket.once('connect', () => {
      clearTimeout(timer);
      closeAfterGreeting(socket);
      resolve('answers');
    });
    socket.on('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message));
    socket.once('close', () => {
      clearTimeout(timer);
      resolve('no answer');
    });
  });
}

/**
 * Ends a probing connection, but leaves it open for the other side to write or close. An nng 1.5 listener that finds a
 * connection closed before it could greet, because it was paused or busy, never accepts another.
 */
export function closeAfterGreeting(socket: Socket): void {
  socket.once('data', () => socket.destroy());
  socket.end();
  socket.unref();
}

/** Moves the stale socket aside. If another process has replaced it meanwhile, restores that socket and throws. */
function takeAway(path: string, stale: Stats, hidden: string): void {
  const aside = join(hidden, randomBytes(4).toString('hex'));
  try {
    renameSync(path, aside);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    throw error;
  }
  if (sameFile(stale, lstatOrNull(aside))) return;
  giveName(aside, path);
  throw inUse(path);
}

/** Gives a socket its public name without overwriting an existing file. */
function giveName(made: string, path: string): void {
  try {
    linkSync(made, path);
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code;
    if (code === 'EEXIST') throw inUse(path);
    // No hard links on this file system: fall back to a non-atomic check and rename.
    if (lstatOrNull(path) !== null) throw error;
    renameSync(made, path);
    return;
  }
  unlinkSync(made);
}

const DIGITS = /^[0-9]{1,10}$/;

function groupId(group: string): number {
  if (DIGITS.test(group)) return Number(group);
  for (const line of readFileSync('/etc/group', 'utf8').split('\n')) {
    const [name, , id] = line.split(':');
    if (name === group && id !== undefined && DIGITS.test(id)) return Number(id);
  }
  throw new Error(`no group "${group}" in /etc/group`);
}

function giveGroup(path: string, gid: number, name: string): void {
  try {
    chownSync(path, -1, gid);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EPERM') throw error;
    throw new Error(`the gateway's user is not a member of the group ${name}, so it cannot give the socket to it`);
  }
}
