// The race between the addresses of a name. test/faults/names.test.ts compares the lookup itself with the system's.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { Worker } from 'node:worker_threads';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { lastAddresses, lookupHost } from '../../../src/core/outbound/lookup.ts';
import { dial } from '../../../src/core/transport/dial.ts';
import { onLoopback } from '../../harness/loopback.ts';
import { freePort } from '../../harness/port.ts';
import { needs } from '../../harness/system.ts';

vi.mock('../../../src/core/outbound/lookup.ts');
vi.mocked(lastAddresses).mockReturnValue([]);

function resolveTo(...addresses: string[]): void {
  vi.mocked(lookupHost).mockResolvedValue(addresses);
}

describe('a dial by name', () => {
  it('says that it waits for the name servers, which localhost does not need', async () => {
    vi.mocked(lookupHost).mockReturnValue(new Promise(() => {}));
    const port = await onLoopback(createServer());
    (await dial({ kind: 'tcp', host: 'localhost', port })).destroy();
    await expect(dial({ kind: 'tcp', host: 'far.test', port }, { timeoutMs: 50 })).rejects.toThrow(
      'no answer within 50 ms from the name servers',
    );
  });

  /** A server that drops SYNs until release(): its thread is blocked and its backlog is full. */
  async function slowServer(): Promise<{ port: number; release(): void }> {
    const gate = new Int32Array(new SharedArrayBuffer(4));
    const code = `const { parentPort, workerData } = require('node:worker_threads');
      const server = require('node:net').createServer((socket) => socket.on('error', () => {}));
      server.listen({ host: '127.0.0.1', port: 0, backlog: 1 }, () => {
        parentPort.postMessage(server.address().port);
        Atomics.wait(workerData, 0, 0);
      });`;
    const worker = new Worker(code, { eval: true, workerData: gate });
    const [port] = await once(worker, 'message');
    const fillers = [connect(port, '127.0.0.1'), connect(port, '127.0.0.1')];
    await Promise.all(fillers.map((socket) => once(socket, 'connect')));
    onTestFinished(async () => {
      for (const socket of fillers) socket.destroy();
      await worker.terminate();
    });
    return { port, release: () => Atomics.notify(gate, 0, Atomics.store(gate, 0, 1)) };
  }

  it('keeps trying a slow address after the others have failed', async () => {
    const { port, release } = await slowServer();
    resolveTo('127.0.0.1', '::1', '127.0.0.2');
    const dialing = dial({ kind: 'tcp', host: 'far', port }, { timeoutMs: 20_000 });
    // The round trip of the line.
    setTimeout(release, 600);
    const connection = await dialing;
    expect(connection.remoteAddress).toBe('127.0.0.1');
    connection.destroy();
  });

  it('takes a later address while the first does not answer', async () => {
    await needs('127.0.0.2');
    const { port } = await slowServer();
    await onLoopback(createServer(), '127.0.0.2', port);
    resolveTo('127.0.0.1', '127.0.0.3', '127.0.0.2');
    const connection = await dial({ kind: 'tcp', host: 'far.test', port });
    expect(connection.remoteAddress).toBe('127.0.0.2');
    connection.destroy();
  });

  it('fails with the reason once every address has', async () => {
    resolveTo('::1', '127.0.0.1');
    await expect(dial({ kind: 'tcp', host: 'far', port: await freePort() })).rejects.toThrow('ECONNREFUSED');
  });
});
