// How long the last output keeps a socket open whose peer does not close: src/core/transport/stream.ts.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { LINGER_MS, peerOf, StreamConnection } from '../../../src/core/transport/stream.ts';
import { needs } from '../../harness/system.ts';

const HOUR_MS = 3_600_000;

test.concurrent.for([
  ['tcp', 'nothing', 100, false],
  ['tcp', 'nothing', 500_000, true],
  ['tcp', 'messages', 100, true],
  ['tcp', 'acknowledgements', 100, true],
  ['unix', 'nothing', 100, false],
  ['unix', 'acknowledgements', 100, true],
] as const)(
  'over %s, to a peer that sends %s, %i unread bytes keep the socket open: %s',
  async ([kind, input, bytes, waits], context) => {
    if (input !== 'nothing') await needs('sock_diag', context);
    else if (kind === 'tcp') await needs('Linux and koffi', context);
    const server = createServer({ allowHalfOpen: true, pauseOnConnect: true });
    const path = `${tmpdir()}/${randomUUID()}`;
    await once(kind === 'tcp' ? server.listen(0, '127.0.0.1') : server.listen(path), 'listening');
    const where = kind === 'tcp' ? { host: '127.0.0.1', port: (server.address() as AddressInfo).port } : { path };
    const socket = connect({ ...where, allowHalfOpen: true });
    const [[peer]]: Socket[][] = await Promise.all([once(server, 'connection'), once(socket, 'connect')]);
    context.onTestFinished(() => void [peer.destroy(), socket.destroy(), server.close()]);
    const connection = new StreamConnection(kind, socket, peerOf(socket));
    const closed = new Promise((resolve) => connection.onClose(resolve));
    connection.liftSendLimit(input);
    connection.offer(Buffer.alloc(bytes));
    connection.end(HOUR_MS);

    await (waits ? sleep(1.5 * LINGER_MS) : closed);
    expect(socket.destroyed).toBe(!waits);
    await Promise.all([once(peer.resume(), 'end'), closed]);
    expect(peer.bytesRead).toBe(bytes);
  },
);
