import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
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

test('a socket may close while libc is being loaded', async () => {
  const socket = await unreadSocket();
  const widened = widenSendBuffer(() => descriptorOf(socket));
  socket.destroy();
  await expect(widened).resolves.toBeUndefined();
});
