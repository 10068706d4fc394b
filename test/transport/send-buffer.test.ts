import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { loadLibc } from '../../src/base/libc.ts';
import { widenSendBuffer } from '../../src/transport/send-buffer.ts';
import { descriptorOf } from '../../src/transport/stream.ts';

async function unreadSocket(): Promise<Socket> {
  const folder = mkdtempSync(join(tmpdir(), 'send-buffer-'));
  const server = createServer({ pauseOnConnect: true }).listen(join(folder, 'socket'));
  const socket = connect(join(folder, 'socket')).on('error', () => {});
  const [[peer]] = await Promise.all([once(server, 'connection'), once(socket, 'connect')]);
  onTestFinished(() => {
    for (const one of [socket, peer]) one.destroy();
    server.close();
    rmSync(folder, { recursive: true });
  });
  return socket;
}

test.runIf(process.platform === 'linux')('a widened Unix socket takes up to 1 MB in one write', async () => {
  const socket = await unreadSocket();
  const granted = Math.min(2 ** 20, 2 * Number(readFileSync('/proc/sys/net/core/wmem_max', 'utf8')));
  await widenSendBuffer(() => descriptorOf(socket));
  const written = writeSync(descriptorOf(socket), Buffer.alloc(4 * 2 ** 20));
  // The kernel counts its own bookkeeping, and lets the last piece exceed the limit.
  expect(Math.abs(written / granted - 1)).toBeLessThan(0.15);
});

test.runIf(process.platform === 'linux')('a larger buffer than the gateway asks for is left as it is', async () => {
  const socket = await unreadSocket();
  const [libc, fd, size] = [await loadLibc('this test needs'), descriptorOf(socket), Int32Array.of(2 ** 21)];
  const bytes = new Uint8Array(size.buffer);
  // SO_SNDBUF, then SO_SNDBUFFORCE, with which root may exceed wmem_max.
  for (const name of [7, 32]) libc.setsockopt(fd, 1, name, bytes, 4);
  libc.getsockopt(fd, 1, 7, bytes, Uint32Array.of(4));
  await widenSendBuffer(() => fd);
  expect(Math.abs(writeSync(fd, Buffer.alloc(2 ** 23)) / size[0] - 1)).toBeLessThan(0.15);
});

test('a socket may close while libc is being loaded', async () => {
  const socket = await unreadSocket();
  const widened = widenSendBuffer(() => descriptorOf(socket));
  socket.destroy();
  await expect(widened).resolves.toBeUndefined();
});
