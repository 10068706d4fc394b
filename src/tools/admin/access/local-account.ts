// The account of this machine that has opened a connection over loopback. Linux knows the owner of every TCP socket.
// Without koffi or sock_diag, it still lists them all, and the caller's end is the line that mirrors ours. Source: the
// kernel's Documentation/networking/proc_net_tcp.rst.
import { readFile } from 'node:fs/promises';
import { SocketAddress } from 'node:net';
import { endianness } from 'node:os';
import { type TcpEnds, tcpPeer } from '../../../core/base/system/sock-diag.ts';

/** /proc/net is hidden from a service with ProcSubset=pid. */
const TABLES = ['/proc/self/net/tcp', '/proc/self/net/tcp6'];

export function canNameAccounts(): boolean {
  return process.platform === 'linux';
}

/** The user id of the other end; null if the system does not say. */
export async function accountOf(ends: TcpEnds): Promise<number | null> {
  const peer = tcpPeer(ends);
  if (peer !== null) return peer.uid;
  for (const table of canNameAccounts() ? TABLES : []) {
    const owner = ownerIn(await readFile(table, 'latin1').catch(() => ''), ends);
    if (owner !== null) return owner;
  }
  return null;
}

export function ownerIn(table: string, { localAddress, localPort, remoteAddress, remotePort }: TcpEnds): number | null {
  const end = (port = 0): string => `([0-9A-F]+):${port.toString(16).toUpperCase().padStart(4, '0')}`;
  const line = new RegExp(`: ${end(remotePort)} ${end(localPort)}(?: +\\S+){4} +(\\d+) +\\S+ +(\\d+)`, 'g');
  for (const [, own, peer, uid, inode] of table.matchAll(line)) {
    // A socket that its program has closed has no inode, and is listed as root's.
    if (inode !== '0' && isAddress(own, remoteAddress) && isAddress(peer, localAddress)) return Number(uid);
  }
  return null;
}

/** @param listed words of 32 bits, in the byte order of the machine */
function isAddress(listed: string, address = ''): boolean {
  const bytes = Buffer.from(listed, 'hex');
  if (endianness() === 'LE') bytes.swap32();
  const groups = bytes.toString('hex').replace(/.{4}(?!$)/g, '$&:');
  const text = bytes.length === 4 ? bytes.join('.') : new SocketAddress({ address: groups, family: 'ipv6' }).address;
  const unmapped = (one: string): string => one.replace(/^::ffff:/, '');
  return unmapped(text) === unmapped(address);
}
