// The system clock when the event loop is late: pending input is read first, and stalls are detected.
import { createConnection, createServer } from 'node:net';
import { expect, test } from 'vitest';
import { Absence, systemClock } from '../../../src/core/base/clock.ts';

/** Blocks the event loop. */
function stall(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

test.each(['after', 'every'] as const)('a %s() timer delayed by a stall runs after pending input', async (kind) => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as { port: number };
  const accepted = new Promise<import('node:net').Socket>((resolve) => server.once('connection', resolve));
  const peer = createConnection(port, '127.0.0.1');
  const socket = await accepted;
  const order: string[] = [];
  socket.on('data', () => order.push('data'));
  const timed = new Promise<void>((resolve) => {
    const timer = systemClock[kind](20, () => {
      order.push('timer');
      timer.cancel();
      resolve();
    });
  });
  // One turn, so that the socket is being read when the loop blocks.
  await new Promise((resolve) => setImmediate(resolve));
  peer.write('x');
  stall(300);
  await timed;
  expect(order).toEqual(['data', 'timer']);
  peer.destroy();
  socket.destroy();
  server.close();
});

test('a late timer that is cancelled by pending input does not run', async () => {
  let ran = false;
  const timer = systemClock.after(10, () => {
    ran = true;
  });
  // Due in the same turn, after the first timer.
  const cancelled = new Promise<void>((resolve) => {
    setTimeout(() => {
      timer.cancel();
      resolve();
    }, 15);
  });
  stall(200);
  await cancelled;
  await new Promise((resolve) => setImmediate(resolve));
  expect(ran).toBe(false);
});

test('a period that takes more than twice its length counts as a stall', () => {
  const absence = new Absence(1000, 0);
  expect([1000, 2900, 4000, 9000, 10_000].map((nowMs) => absence.over(nowMs))).toEqual([
    false,
    false,
    false,
    true,
    false,
  ]);
});
