// Asks the kernel about one socket of this network namespace, whichever program has it. Source: sock_diag(7).
import { readSync, writeSync } from 'node:fs';
import type { Socket } from 'node:net';
import { optionalLibc } from './libc.ts';

const [AF_UNIX, AF_INET, AF_INET6, IPPROTO_TCP] = [1, 2, 10, 6];
/** ESTABLISHED and CLOSE_WAIT, in which a program still reads. */
const OPEN_STATES = [1, 8];
const [SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, UDIAG_SHOW_PEER, UDIAG_SHOW_RQLEN] = [20, 1, 4, 16];

export type TcpEnds = Pick<Socket, 'localAddress' | 'localPort' | 'remoteAddress' | 'remotePort'>;

/** What the other end of a Unix socket has yet to read; null if the system does not tell. */
export function unreadByUnixPeer(inode: number): number | null {
  const peer = unixAttribute(inode, UDIAG_SHOW_PEER);
  return peer === null ? null : unixAttribute(peer, UDIAG_SHOW_RQLEN);
}

/** Sends a unix_diag_req, and reads the attribute behind the unix_diag_msg. -1 stands for any state or cookie. */
function unixAttribute(inode: number, show: number): number | null {
  return ask([AF_UNIX, -1, inode, show, -1, -1])?.readUInt32LE(20) ?? null;
}

/**
 * The other end of a TCP connection; null if it is elsewhere or has been closed, or if the system does not tell. Sends
 * an inet_diag_req_v2, and reads the state, idiag_rqueue and idiag_uid of the inet_diag_msg.
 */
export function tcpPeer(ends: TcpEnds): { readonly unreadBytes: number; readonly uid: number } | null {
  const { remoteAddress = '', localAddress = '', remotePort = 0, localPort = 0 } = ends;
  const word = (bytes: number[]): number => Buffer.from(bytes).readInt32LE();
  const isSix = remoteAddress === '::1';
  const addresses = [remoteAddress, localAddress].map((address) => address.match(/\d+\.\d+\.\d+\.\d+$/)?.[0]);
  if (!isSix && addresses.includes(undefined)) return null;
  const words = addresses.flatMap((address) =>
    address === undefined ? [0, 0, 0, word([0, 0, 0, 1])] : [word(address.split('.').map(Number)), 0, 0, 0],
  );
  const ports = word([remotePort >> 8, remotePort, localPort >> 8, localPort]);
  const reply = ask([word([isSix ? AF_INET6 : AF_INET, IPPROTO_TCP, 0, 0]), -1, ports, ...words, 0, -1, -1]);
  if (reply === null || !OPEN_STATES.includes(reply[1])) return null;
  return { unreadBytes: reply.readUInt32LE(56), uid: reply.readUInt32LE(64) };
}

/** Adds and removes the netlink header of 16 bytes. null unless the kernel has found the socket. */
function ask(words: readonly number[]): Buffer | null {
  const [descriptor, reply] = [optionalLibc()?.diagnosticSocket() ?? -1, Buffer.alloc(128)];
  try {
    writeSync(
      descriptor,
      Int32Array.of(16 + 4 * words.length, SOCK_DIAG_BY_FAMILY | (NLM_F_REQUEST << 16), 0, 0, ...words),
    );
    readSync(descriptor, reply);
  } catch {
    return null;
  } finally {
    optionalLibc()?.close(descriptor);
  }
  return reply.readUInt16LE(4) === SOCK_DIAG_BY_FAMILY ? reply.subarray(16) : null;
}
