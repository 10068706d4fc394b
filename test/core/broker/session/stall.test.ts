// A client that reads one large message slowly is served; one that reads nothing is not.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { connect as connectTls, TLSSocket } from 'node:tls';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Stall } from '../../../../src/core/broker/session/stall.ts';
import { peerOf, StreamConnection } from '../../../../src/core/transport/stream.ts';
import { Authority, hasOpenssl } from '../../../harness/certificates.ts';
import { onLoopback } from '../../../harness/loopback.ts';

const MB = 1 << 20;
const TIMEOUT_MS = 30_000;

async function pair(kind: 'tcp' | 'tls'): Promise<{ reader: Socket; connection: StreamConnection }> {
  const server = createServer();
  const plain = connect(await onLoopback(server), '127.0.0.1');
  const [carrier] = await once(server, 'connection');
  onTestFinished(() => void plain.destroy());
  if (kind === 'tcp') return { reader: plain, connection: new StreamConnection(kind, carrier, peerOf(carrier)) };
  const authority = new Authority();
  onTestFinished(() => authority.remove());
  const files = authority.issue({ name: 'broker', alt: ['DNS:broker'] });
  const [ca, key, cert] = [authority.ca, files.key, files.cert].map((file) => readFileSync(file));
  const secured = new TLSSocket(carrier, { isServer: true, key, cert });
  const reader = connectTls({ socket: plain, ca, servername: 'broker' }).on('error', () => {});
  await Promise.all([once(reader, 'secureConnect'), once(secured, 'secure')]);
  return { reader, connection: new StreamConnection(kind, secured, peerOf(carrier), null, carrier) };
}

describe.skipIf(!hasOpenssl()).each(['tcp', 'tls'] as const)('one write of 96 MB over %s (needs openssl)', (kind) => {
  it('is no stall while the client reads, and becomes one when it stops', async () => {
    const { reader, connection } = await pair(kind);
    connection.write(Buffer.alloc(96 * MB), () => {});
    const stall = new Stall();
    let nowMs = 0;
    const lasts = (): boolean => {
      nowMs += TIMEOUT_MS + 1;
      return stall.lasts(nowMs, true, connection, TIMEOUT_MS);
    };
    for (let round = 0, bytes = 0; round < 3; round++) {
      // More than the kernel's buffers hold.
      while (bytes < (round + 1) * 11 * MB) bytes += reader.read()?.length ?? (await once(reader, 'readable')).length;
      expect(lasts()).toBe(false);
    }
    expect(connection.queuedBytes).toBe(96 * MB);
    expect([lasts(), lasts()]).toEqual([false, true]);
    connection.destroy();
  });
});
