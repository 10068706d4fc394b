// When a socket whose peers publish is paused, and when it is read again.
import { expect, test, vi } from 'vitest';
import { SocketThrottle } from '../../../../src/core/bridge/nng/throttle.ts';
import type { LocalClient } from '../../../../src/core/broker/broker.ts';
import { Hold } from '../../../../src/core/mqtt/message.ts';

function attached() {
  const socket = { paused: false, pause: () => (socket.paused = true), resume: () => (socket.paused = false) };
  const throttle = new SocketThrottle();
  throttle.attach(null, socket);
  return { throttle, socket };
}

test('a socket whose message has to wait stays paused when memory is available again', () => {
  const { throttle, socket } = attached();
  throttle.block(true);
  throttle.resume();
  expect(socket.paused).toBe(true);
  throttle.block(false);
  expect(socket.paused).toBe(false);
});

test('reading pauses at 16 MB of unacknowledged publishes and resumes at half', () => {
  const { throttle, socket } = attached();
  const holds = Array.from({ length: 4 }, () => new Hold());
  const paused: boolean[] = [];
  for (const hold of holds) {
    hold.add();
    throttle.track(hold, 4 << 20);
    paused.push(socket.paused);
  }
  for (const hold of holds) {
    hold.done();
    paused.push(socket.paused);
  }
  expect(paused).toEqual([false, false, false, true, true, false, false, false]);
});

test.each([
  [4096, 1],
  [4, 4 << 20],
])('of %i publishes of %i bytes, half may wait for a later commit, and the last pauses', (count, bytes) => {
  const { throttle, socket } = attached();
  const holds: Hold[] = [];
  let unhurried = 0;
  while (!socket.paused && holds.length <= count) {
    if (throttle.delayMs > 0) unhurried++;
    const hold = new Hold();
    hold.add();
    holds.push(hold);
    throttle.track(hold, bytes);
  }
  expect([unhurried, holds.length]).toEqual([count / 2, count]);
  throttle.resume();
  while (socket.paused && holds.length > 0) holds.pop()?.done();
  expect(holds).toHaveLength(count / 2);
});

test('a socket that is paused for a stop stays paused when its publishes are acknowledged', () => {
  const { throttle, socket } = attached();
  const hold = new Hold();
  hold.add();
  throttle.quiet();
  throttle.track(hold, 16 << 20);
  hold.done();
  expect(socket.paused).toBe(true);
  throttle.quiet(false);
  expect(socket.paused).toBe(false);
});

test.each([
  [128, 1],
  [4, 32_768],
])('the memory budget is checked twice in %i frames of %i bytes', (count, bytes) => {
  const { throttle, socket } = attached();
  const client = { relieve: vi.fn(), relieved: vi.fn() };
  throttle.attach(client as unknown as LocalClient, socket);
  for (let i = 0; i < count; i++) throttle.count(bytes);
  throttle.stop();
  expect(client.relieve).toHaveBeenCalledTimes(2);
  expect(client.relieved).toHaveBeenCalledWith(throttle);
});

test('a socket that has stopped is left alone', () => {
  const { throttle, socket } = attached();
  throttle.stop();
  throttle.count(1 << 20);
  throttle.resume();
  throttle.pause();
  expect(socket.paused).toBe(false);
});

test('the publisher learns the reason code of its hold', () => {
  const [hold, settled] = [new Hold(), vi.fn()];
  hold.add();
  attached().throttle.track(hold, 1, settled);
  hold.done(0x97);
  expect(settled.mock.calls).toEqual([[0x97]]);
});
