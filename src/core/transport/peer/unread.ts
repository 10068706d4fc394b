// Asks the kernel how much a program on this machine has yet to read from our connection. Our own end cannot tell: it
// gets room again only after the peer has read most of a buffer, which takes a slow one minutes.
import { fstatSync } from 'node:fs';
import type { Socket } from 'node:net';
import { tcpPeer, unreadByUnixPeer } from '../../base/system/sock-diag.ts';
import { descriptorOf } from '../socket.ts';

/** null if the peer is in another network namespace or on another machine, or if the system does not tell. */
export function unreadByPeer(socket: Socket): number | null {
  if (socket.remotePort !== undefined) return tcpPeer(socket)?.unreadBytes ?? null;
  try {
    return unreadByUnixPeer(fstatSync(descriptorOf(socket)).ino);
  } catch {
    return null;
  }
}
