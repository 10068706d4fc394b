// When a socket whose peers publish is paused, and when it is read again.
import { expect, test } from 'vitest';
import { SocketThrottle } from '../../../src/bridge/nng/throttle.ts';
import { Hold } from '../../../src/mqtt/message.ts';

function attached(): { throttle: SocketThrottle; socket: { paused: boolean } } {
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
