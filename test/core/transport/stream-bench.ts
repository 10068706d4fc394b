// A StreamConnection over a real socket, with the socket of its peer.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../src/core/base/clock.ts';
import { peerOf, StreamConnection } from '../../../src/core/transport/stream.ts';
import type { TransportKind } from '../../../src/core/transport/transport.ts';
import { FakeClock } from '../../harness/clock.ts';
import { tempFolder } from '../../harness/folders.ts';

/** The peer reads nothing until it is resumed. */
export async function socketPair(kind: TransportKind = 'tcp') {
  const server = createServer({ allowHalfOpen: true, pauseOnConnect: true });
  const at = kind === 'unix' ? { path: `${tempFolder({})}/s` } : { host: '127.0.0.1', port: 0 };
  await once(server.listen(at), 'listening');
  const socket = connect({ ...at, port: (server.address() as AddressInfo).port, allowHalfOpen: true });
  const [[peer]]: Socket[][] = await Promise.all([once(server, 'connection'), once(socket, 'connect')]);
  onTestFinished(() => {
    vi.restoreAllMocks();
    peer.destroy();
    socket.destroy();
    server.close();
  });
  return { socket, peer };
}

/** Whatever the kind, nothing is encrypted. */
export async function connected(kind: TransportKind = 'tcp') {
  const { socket, peer } = await socketPair(kind);
  const connection = new StreamConnection(kind, socket, peerOf(socket));
  const closed = new Promise((resolve) => connection.onClose(resolve));
  return { connection, socket, peer, closed };
}

export function fakeTimers(): FakeClock {
  const clock = new FakeClock();
  vi.spyOn(systemClock, 'after').mockImplementation((ms, then) => clock.after(ms, then));
  return clock;
}
