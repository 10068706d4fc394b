// What Node.js keeps inside its sockets and their errors.
import type { Server, Socket } from 'node:net';

/** The name of an error that a socket ended with: an errno name or OpenSSL's code. */
export function errorName(error: Error): string {
  const code = (error as NodeJS.ErrnoException).code;
  return typeof code === 'string' && code !== '' ? code : error.name;
}

/** -1 if the socket has none. */
export function descriptorOf(socket: Socket | Server): number {
  const descriptor: unknown = Reflect.get(socket, '_handle')?.fd;
  return typeof descriptor === 'number' ? descriptor : -1;
}
