// Opens the socket of every outgoing connection: TCP, directly or through a proxy, or a Unix socket. One attempt per
// call; callers retry.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Attempt } from './attempt.ts';
import type { Destination } from './outbound.ts';
import { connectDirect } from './race.ts';

/** Rejects with TRANSPORT-DIAL, or with TRANSPORT-TLS if an https:// proxy is not trusted. */
export async function openSocket(destination: Destination, attempt: Attempt): Promise<Socket> {
  if (!destination.proxy) return connectDirect(destination, attempt);
  const { connectByProxy } = await import('./tunnel.ts');
  return connectByProxy(destination, attempt);
}

/** Rejects with TRANSPORT-DIAL. */
export async function openUnixSocket(path: string, attempt: Attempt): Promise<Socket> {
  const socket = connect({ path, allowHalfOpen: true }).on('error', () => {});
  await attempt.within(socket, once(socket, 'connect'));
  return socket;
}
