// Looks at the first packet of a MySQL server before the library does, to learn whether it offers TLS.
// Source: MySQL's "Protocol::HandshakeV10".
//
//   3 bytes  length      1 byte  sequence      1 byte  10      the server's version, ending in NUL
//   4 bytes  connection id      8 bytes  salt      1 byte  0      2 bytes  the low capability flags
import { once } from 'node:events';
import type { Socket } from 'node:net';

const HEAD_BYTES = 4;
const PROTOCOL = 10;
const FLAGS_AFTER_VERSION = 14;
const CLIENT_SSL = 0x0800;
/** A greeting has about a hundred. Another kind of server must not be waited for until it has sent megabytes. */
const MOST_BYTES = 1024;

/** Leaves the bytes in the socket. null if the server has sent something else, such as an error. */
export async function offersTls(socket: Socket): Promise<boolean | null> {
  let bytes = Buffer.alloc(0);
  while (bytes.length < HEAD_BYTES || bytes.length < Math.min(HEAD_BYTES + bytes.readUIntLE(0, 3), MOST_BYTES)) {
    await once(socket, 'readable');
    const chunk: Buffer | null = socket.read();
    if (chunk === null) throw new Error('the server has closed the connection');
    bytes = Buffer.concat([bytes, chunk]);
  }
  socket.unshift(bytes);
  const flagsAt = bytes.indexOf(0, HEAD_BYTES) + FLAGS_AFTER_VERSION;
  if (bytes[HEAD_BYTES] !== PROTOCOL || flagsAt + 2 > bytes.length) return null;
  return (bytes.readUInt16LE(flagsAt) & CLIENT_SSL) !== 0;
}
