// Asks the kernel how much a program on this machine has yet to read from our connection. Our own end cannot tell: it
// gets room again only after the peer has read most of a buffer, which takes a slow one minutes. Source: sock_diag(7).
import { fstatSync, readSync, writeSync } from 'node:fs';
import type { Socket } from 'node:net';
import { optionalLibc } from '../../base/system/libc.ts';
import { plainAddress } from '../address.ts';
import { descriptorOf } from '../socket.ts';

const [AF_UNIX, AF_INET, AF_INET6, IPPROTO_TCP] = [1, 2, 10, 6];
/** ESTABLISHED and CLOSE_WAIT, in which a program still reads. */
const OPEN_STATES = [1, 8];
const [SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, UDIAG_SHOW_PEER, UDIAG_SHOW_RQLEN] = [20, 1, 4, 16];

/** null if the peer is in another network namespace or on another machine, or if the system does not tell. */
export function unreadByPeer(socket: Socket): number | null {
  try {
    if (socket.remotePort !== undefined) return unreadOverTcp(socket);
    return unixAttribute(unixAttribute(fstatSync(descriptorOf(socket)).ino, UDIAG_SHOW_PEER), UDIAG_SHOW_RQLEN);
  } catch {
    return null;
  }
}

/** Sends a unix_diag_req, and reads the attribute behind the unix_diag_msg. -1 stands for any state or cookie. */
function unixAttribute(inode: number, show: number): number {
  return ask([AF_UNIX, -1, inode, show, -1, -1]).readUInt32LE(20);
}

/** Sends an inet_diag_req_v2 for the peer's end, and reads the state and idiag_rqueue of the inet_diag_msg. */
function unreadOverTcp({
  remoteAddress = '',
  localAddress = '',
  remotePort = 0,
  localPort = 0,
}: Socket): number | null {
  const word = (bytes: number[]): number => Buffer.from(bytes).readInt32LE();
  const isSix = remoteAddress === '::1';
  const addresses = [remoteAddress, localAddress].flatMap((address) =>
    isSix ? [0, 0, 0, word([0, 0, 0, 1])] : [word(plainAddress(address).split('.').map(Number)), 0, 0, 0],
  );
  const ports = word([remotePort >> 8, remotePort, localPort >> 8, localPort]);
  const reply = ask([word([isSix ? AF_INET6 : AF_INET, IPPROTO_TCP, 0, 0]), -1, ports, ...addresses, 0, -1, -1]);
  return OPEN_STATES.includes(reply[1]) ? reply.readUInt32LE(56) : null;
}

/** Adds and removes the netlink header of 16 bytes. Throws unless the kernel has found the socket. */
function ask(words: readonly number[]): Buffer {
  const [descriptor, reply] = [optionalLibc()?.diagnosticSocket() ?? -1, Buffer.alloc(128)];
  try {
    writeSync(
      descriptor,
      Int32Array.of(16 + 4 * words.length, SOCK_DIAG_BY_FAMILY | (NLM_F_REQUEST << 16), 0, 0, ...words),
    );
    readSync(descriptor, reply);
  } finally {
    optionalLibc()?.close(descriptor);
  }
  if (reply.readUInt16LE(4) !== SOCK_DIAG_BY_FAMILY) throw new Error('no such socket');
  return reply.subarray(16);
}
