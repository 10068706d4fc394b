// Abstract Unix sockets with byte-exact names. Node.js pads such a name with NULs to the size of sun_path, which the
// kernel treats as a different name, so nng and others would not find it. The socket is therefore created through libc
// (package koffi, loaded on first use) and its descriptor passed to Node.js. Used by socket-file.ts and dial.ts.
// Source: unix(7).
import { Socket } from 'node:net';
import { loadLibc } from '../base/system/libc.ts';

const AF_UNIX = 1;

/** An unpadded sockaddr_un: the family in host byte order, then NUL and the name. */
function addressOf(name: string): Uint8Array {
  const text = Buffer.from(name);
  const address = Buffer.alloc(2 + text.length);
  new Uint16Array(address.buffer, address.byteOffset, 1)[0] = AF_UNIX;
  text.copy(address, 2);
  return address;
}

/** A descriptor that listens on `name` (with its leading NUL). Rejects with an error whose `code` is the errno name. */
export async function listenDescriptor(name: string, backlog: number): Promise<number> {
  const libc = await loadLibc('abstractSocket');
  const fd = libc.streamSocket(AF_UNIX);
  const address = addressOf(name);
  if (libc.bind(fd, address, address.length) < 0 || libc.listen(fd, backlog) < 0) throw libc.failure('bind', fd);
  return fd;
}

/** A socket connected to `name`. Rejects with an error whose `code` is the errno name. */
export async function connectAbstract(name: string): Promise<Socket> {
  const libc = await loadLibc('abstractSocket');
  const fd = libc.streamSocket(AF_UNIX);
  const address = addressOf(name);
  // A local connect does not block: if the listener's queue is full, it fails with EAGAIN and is retried later.
  if (libc.connect(fd, address, address.length) < 0) throw libc.failure('connect', fd);
  return new Socket({ fd, readable: true, writable: true, allowHalfOpen: true });
}
