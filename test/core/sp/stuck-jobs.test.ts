// A job that is stuck on a broken line is sent again on the next connection, so it must not outlive this one.
import { expect, test, vi } from 'vitest';
import type { PipeView } from '../../../src/core/sp/sp.ts';
import { frameOf, KNOWN, listening, REMOTE } from './bench.ts';

async function afterJob(remoteAddress: string, isDialed: boolean) {
  const { socket, clock, turn, room, dial, connect } = await listening('req0');
  const pipes: PipeView[] = [];
  socket.onEvent((event) => event.kind === 'pipe-up' && pipes.push(event.pipe));
  const peerState = { ...KNOWN, unacknowledgedBytes: () => 0, answers: () => false, discardOnClose: vi.fn() };
  const peer = await (isDialed ? dial : connect)(true, { remoteAddress, peerState });
  const ask = () => socket.requestFrom(pipes[0], frameOf(Buffer.from('job')), { reply() {}, ended() {} });
  ask();
  turn.settle();
  clock.advance(1000);
  const stop = async () => {
    const stopped = socket.stop(100);
    clock.advance(100);
    await stopped;
  };
  return { clock, room, peer, peerState, ask, stop };
}

test.for([
  ['a dialled worker on a silent machine is reset', REMOTE, true, true],
  ['a worker that dials must hear the close instead', REMOTE, false, false],
  ['a worker on this machine is not watched', '127.0.0.1', true, false],
] as const)('%s', async ([, address, isDialed, isReset]) => {
  const { peer, peerState, stop } = await afterJob(address, isDialed);
  expect(peerState.discardOnClose.mock.lastCall?.[0] ?? false).toBe(isReset);
  await stop();
  expect(peer.wasReset).toBe(isReset);
});

test('a worker gets no job while its machine is silent, and onRoom fires when it answers again', async () => {
  const { clock, room, peer, peerState, ask, stop } = await afterJob(REMOTE, true);
  expect(ask()).toBeNull();
  room.mockClear();
  peerState.answers = () => true;
  clock.advance(1000);
  expect(room).toHaveBeenCalledOnce();
  expect(ask()).toBeTypeOf('function');
  expect(peerState.discardOnClose).toHaveBeenLastCalledWith(false);
  await stop();
  expect(peer.wasReset).toBe(false);
});
