// The calls of libc for what Node.js cannot do, mostly with sockets. Loads the optional package koffi on first use.
import { Module } from 'node:module';
import { constants } from 'node:os';
import { type FeatureName, reportMissing } from './packages.ts';

export interface Libc {
  /** A new stream socket of that address family, which does not block and is not inherited. */
  streamSocket(family: number): number;
  /** The same for AF_NETLINK, SOCK_DGRAM and NETLINK_SOCK_DIAG; -1 if that fails. */
  diagnosticSocket(): number;
  bind(fd: number, address: Uint8Array, bytes: number): number;
  listen(fd: number, backlog: number): number;
  /** The next connection of a listening socket, with the flags of streamSocket(); -1 if there is none. */
  accept(fd: number): number;
  connect(fd: number, address: Uint8Array, bytes: number): number;
  getsockopt(fd: number, level: number, name: number, value: Uint8Array, bytes: Uint32Array): number;
  setsockopt(fd: number, level: number, name: number, value: Uint8Array, bytes: number): number;
  ioctl(fd: number, request: number, value: Int32Array): number;
  poll(entries: Int32Array, count: number, timeoutMs: number): number;
  /** For the descriptors of these calls. In a worker thread, Node.js warns if it closes one that it has not opened. */
  close(fd: number): void;
  /** Gives freed memory back to the system. Does nothing with another libc than GNU's. */
  trim(): void;
  /** After a call has failed: closes `fd` and returns an error whose `code` is the name of errno. */
  failure(call: string, fd: number): Error;
}

/** SOCK_NONBLOCK | SOCK_CLOEXEC, and SOCK_STREAM: the same on every Linux but MIPS. */
const FLAGS = 0o4000 | 0o2000000;
const STREAM = 1 | FLAGS;

type Koffi = typeof import('koffi').default;

/** The outcome of the first call of optionalLibc(). */
let optional: Libc | { readonly error: unknown } | undefined;

/**
 * For tuning that can do without. null on other systems than Linux, and without koffi.
 * @param feature what the log names if koffi is missing; absent = nothing is logged
 */
export function optionalLibc(feature?: FeatureName): Libc | null {
  if (process.platform !== 'linux') return null;
  try {
    optional ??= libcOf(requireKoffi());
  } catch (error) {
    optional = { error };
  }
  if (!('error' in optional)) return optional;
  if (feature !== undefined) reportMissing(feature, 'koffi', optional.error);
  return null;
}

/** Rejects if koffi is missing, and the log then names `feature`. */
export async function loadLibc(feature: FeatureName): Promise<Libc> {
  let koffi: Koffi;
  try {
    koffi = requireKoffi();
  } catch (error) {
    throw reportMissing(feature, 'koffi', error);
  }
  return libcOf(koffi);
}

/** A user's bundler would follow an imported createRequire to the addon. In CommonJS, there is no import.meta. */
function requireKoffi(): Koffi {
  return Module.createRequire(import.meta.url ?? __filename)('koffi');
}

function libcOf(koffi: Koffi): Libc {
  const libc = koffi.load(null);
  const call = (prototype: string): ((...args: unknown[]) => number) => libc.func(prototype);
  const [socket, close] = [call('int socket(int domain, int type, int protocol)'), call('int close(int fd)')];
  const accept = call('int accept4(int fd, void *address, void *bytes, int flags)');
  const failure = (name: string, fd: number): Error => {
    const errno = koffi.errno();
    if (fd >= 0) close(fd);
    const code = Object.entries(constants.errno).find(([, value]) => value === errno)?.[0] ?? `errno ${errno}`;
    return Object.assign(new Error(`${name} ${code}`), { code });
  };
  return {
    streamSocket: (family) => {
      const fd = socket(family, STREAM, 0);
      if (fd < 0) throw failure('socket', fd);
      return fd;
    },
    diagnosticSocket: () => socket(16, 2 | FLAGS, 4),
    bind: call('int bind(int fd, const uint8_t *address, uint32_t bytes)'),
    listen: call('int listen(int fd, int backlog)'),
    accept: (fd) => accept(fd, null, null, FLAGS),
    connect: call('int connect(int fd, const uint8_t *address, uint32_t bytes)'),
    getsockopt: call('int getsockopt(int fd, int level, int name, uint8_t *value, uint32_t *bytes)'),
    setsockopt: call('int setsockopt(int fd, int level, int name, const uint8_t *value, uint32_t bytes)'),
    ioctl: call('int ioctl(int fd, unsigned long request, int32_t *value)'),
    poll: call('int poll(int32_t *entries, unsigned long count, int timeout)'),
    close,
    trim: () => {
      try {
        call('int malloc_trim(size_t pad)')(0);
      } catch {
        // musl has no such function, and keeps little.
      }
    },
    failure,
  };
}
