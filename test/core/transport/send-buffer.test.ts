// What waits in the kernel for a peer: the rule with a simulated kernel, then the options on real sockets.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls, TLSSocket } from 'node:tls';
import { describe, expect, it, onTestFinished } from 'vitest';
import { loadLibc } from '../../../src/core/base/system/libc.ts';
import { FIRST_LIMIT_BYTES, limitSendBuffer, PERIOD_MS, SendBuffer } from '../../../src/core/transport/send-buffer.ts';
import { descriptorOf } from '../../../src/core/transport/socket.ts';
import { peerOf, StreamConnection } from '../../../src/core/transport/stream.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { FakeClock } from '../../harness/clock.ts';
import { tempFolder } from '../../harness/folders.ts';
import { onLoopback } from '../../harness/loopback.ts';

const [KB, MB] = [1 << 10, 1 << 20];

/** A kernel that takes bytes up to the limit, in steps of 10 ms. */
class Kernel {
  sentBytes = 0;
  heldBytes = 0;
  waitingBytes = 0;
  limitBytes = FIRST_LIMIT_BYTES;
  changes = 0;
  readonly clock = new FakeClock();
  readonly buffer: SendBuffer;

  constructor(mostBytes = MB) {
    const apply = (bytes: number): void => {
      this.limitBytes = bytes;
      this.changes++;
    };
    this.buffer = new SendBuffer(this, this.clock, apply, [this.limitBytes, mostBytes]);
  }

  get backedUp(): boolean {
    return this.waitingBytes > 0;
  }

  /** Both functions give the bytes of one step. Returns the most that the kernel held in the second half. */
  run(steps: number, written: (step: number) => number, read: (step: number) => number): number {
    let most = 0;
    for (let step = 0; step < steps; step++) {
      this.waitingBytes += written(step);
      this.fill();
      if (written(step) > 0) this.buffer.watch();
      if (2 * step >= steps) most = Math.max(most, this.heldBytes);
      for (let left = read(step); left > 0 && this.heldBytes > 0; this.fill()) {
        const bytes = Math.min(left, this.heldBytes);
        this.heldBytes -= bytes;
        left -= bytes;
      }
      this.clock.advance(10);
    }
    return most;
  }

  private fill(): void {
    const bytes = Math.max(0, Math.min(this.waitingBytes, this.limitBytes - this.heldBytes));
    this.waitingBytes -= bytes;
    this.heldBytes += bytes;
    this.sentBytes += bytes;
  }
}

const always = (bytes: number) => (): number => bytes;
const every =
  (steps: number, bytes: number) =>
  (step: number): number =>
    step % steps === 0 ? bytes : 0;

describe('the limit', () => {
  it.each([200 * KB, MB, 5 * MB])('of a line of %i bytes a second is what it carries in a period', (rate) => {
    const held = new Kernel().run(600, always(rate / 10), always(rate / 100));
    expect(held / ((rate * PERIOD_MS) / 1000)).toBeCloseTo(1, 1);
  });

  it('is less than one picture for a reader that takes five a second, also if it was quick before', () => {
    const kernel = new Kernel();
    kernel.run(100, every(10, 8 * MB), always(8 * MB));
    expect(kernel.limitBytes).toBe(MB);
    expect(kernel.run(600, every(10, 800_000), every(20, 200_000))).toBeLessThan(200_000);
  });

  it('stays low for a slow reader that catches up between bursts', () => {
    expect(new Kernel().run(2000, every(100, 800_000), every(20, 200_000))).toBeLessThan(400_000);
  });

  it('grows until a quick reader gets a picture in one write, and then costs nothing', () => {
    const kernel = new Kernel();
    kernel.run(300, always(MB), always(0));
    expect(kernel.limitBytes).toBe(16 * KB);
    kernel.waitingBytes = 0;
    kernel.run(100, every(20, 700_000), always(8 * MB));
    const { changes } = kernel;
    expect(kernel.run(200, every(20, 700_000), always(8 * MB))).toBe(700_000);
    expect(kernel.changes).toBe(changes);
  });

  it('exceeds the size that the system gave a Unix socket only for larger messages', () => {
    const kernel = new Kernel(208 * KB);
    for (const [bytes, limit] of [
      [200 * KB, 208 * KB],
      [300 * KB, MB],
    ]) {
      kernel.buffer.widenFor(bytes);
      kernel.run(100, every(10, 8 * bytes), always(8 * MB));
      expect(kernel.limitBytes).toBe(limit);
    }
  });

  it('is lifted for the last bytes, and stays so', () => {
    const kernel = new Kernel();
    kernel.run(100, always(MB), always(0));
    kernel.buffer.lift();
    expect(kernel.run(100, always(MB), always(0))).toBe(MB);
  });
});

async function unixPair(): Promise<[Socket, Socket]> {
  const folder = tempFolder();
  const server = createServer({ pauseOnConnect: true }).listen(join(folder, 'socket'));
  const socket = connect(join(folder, 'socket')).on('error', () => {});
  const [[peer]] = await Promise.all([once(server, 'connection'), once(socket, 'connect')]);
  onTestFinished(() => {
    for (const one of [socket, peer]) one.destroy();
    server.close();
  });
  return [socket, peer];
}

/** A connection whose peer does not read yet, and the socket that the kernel knows. */
async function open(kind: 'tcp' | 'tls' | 'unix'): Promise<[StreamConnection, carrier: Socket, reader: Socket]> {
  if (kind === 'unix') {
    const [socket, peer] = await unixPair();
    return [new StreamConnection(kind, socket, peerOf(socket)), socket, peer];
  }
  const server = createServer();
  const plain = connect(await onLoopback(server), '127.0.0.1').on('error', () => {});
  const [carrier] = await once(server, 'connection');
  onTestFinished(() => void plain.destroy());
  if (kind === 'tcp') return [new StreamConnection(kind, carrier, peerOf(carrier)), carrier, plain];
  const authority = new Authority();
  onTestFinished(() => authority.remove());
  const files = authority.issue({ name: 'broker', alt: ['DNS:broker'] });
  const [ca, key, cert] = [authority.ca, files.key, files.cert].map((file) => readFileSync(file));
  const secured = new TLSSocket(carrier, { isServer: true, key, cert });
  const reader = connectTls({ socket: plain, ca, servername: 'broker' }).on('error', () => {});
  await Promise.all([once(reader, 'secureConnect'), once(secured, 'secure')]);
  return [new StreamConnection(kind, secured, peerOf(carrier), null, carrier), carrier, reader];
}

/** SO_SNDBUF of a Unix socket, or TCP_NOTSENT_LOWAT. */
async function limitOf(socket: Socket, kind: string): Promise<number> {
  const [libc, number] = [await loadLibc('sendBuffer'), new Int32Array(1)];
  const [level, name] = kind === 'unix' ? [1, 7] : [6, 25];
  expect(libc.getsockopt(descriptorOf(socket), level, name, new Uint8Array(number.buffer), Uint32Array.of(4))).toBe(0);
  return number[0];
}

describe.runIf(process.platform === 'linux')('in Linux', () => {
  for (const kind of ['tcp', 'tls', 'unix'] as const)
    it.skipIf(kind === 'tls' && !hasOpenssl())(
      `the limit over ${kind} falls for a peer that stops reading, and nothing is lost (needs openssl)`,
      async () => {
        const [connection, carrier, reader] = await open(kind);
        if (connection.offers) connection.offerAll([Buffer.alloc(MB), Buffer.alloc(7 * MB)]);
        else connection.write(Buffer.alloc(8 * MB), () => {});
        await expect.poll(() => limitOf(carrier, kind)).toBe(16 * KB);
        // Without the limit, TCP takes more than 2 MB.
        expect(connection.sentBytes).toBeLessThan(MB);
        // TLS has encrypted only what is about to leave.
        if (kind === 'tls') expect(Reflect.get(carrier, '_handle').bytesWritten).toBeLessThan(MB);
        connection.end(60_000);
        let bytes = 0;
        for await (const chunk of reader) bytes += chunk.length;
        expect(bytes).toBe(8 * MB);
      },
    );

  it('a connection with little output is left alone', async () => {
    const [connection, carrier] = await open('tcp');
    connection.offer(Buffer.alloc(KB));
    expect(await limitOf(carrier, 'tcp')).toBe(0);
  });

  it('a Unix socket is widened to 1 MB for large messages', async () => {
    const [socket] = await unixPair();
    const buffer = limitSendBuffer('unix', () => descriptorOf(socket), new Kernel(), new FakeClock());
    buffer?.widenFor(2 * MB);
    buffer?.lift();
    const granted = Math.min(MB, 2 * Number(readFileSync('/proc/sys/net/core/wmem_max', 'utf8')));
    expect(await limitOf(socket, 'unix')).toBe(granted);
  });

  it('a larger buffer that the operator has chosen stays for a peer that keeps up', async () => {
    const [socket] = await unixPair();
    const libc = await loadLibc('sendBuffer');
    libc.setsockopt(descriptorOf(socket), 1, 7, new Uint8Array(Int32Array.of(2 * MB).buffer), 4);
    const chosen = await limitOf(socket, 'unix');
    const buffer = limitSendBuffer('unix', () => descriptorOf(socket), new Kernel(), new FakeClock());
    buffer?.widenFor(8 * MB);
    buffer?.lift();
    expect(await limitOf(socket, 'unix')).toBe(chosen);
  });

  it.each(['tcp', 'unix'] as const)('a closed %s socket gets no limit', (family) => {
    expect(limitSendBuffer(family, () => -1, new Kernel(), new FakeClock())).toBeNull();
  });
});

it.skipIf(!hasOpenssl())('plain TCP through an HTTPS proxy stays inside its TLS (needs openssl)', async () => {
  const [tunnel, , reader] = await open('tls');
  const socket: Socket = Reflect.get(tunnel, 'socket');
  const connection = new StreamConnection('tcp', socket, peerOf(socket));
  connection.offer(Buffer.from('hello'));
  expect(String(await once(reader, 'data'))).toBe('hello');
  connection.destroy(true);
  expect(socket.destroyed).toBe(true);
});
