// When frames may be written to a peer whose machine does not answer: src/core/sp/reachability.ts.
import { expect, test, vi } from 'vitest';
import { Reachability } from '../../../src/core/sp/reachability.ts';
import type { PipeView } from '../../../src/core/sp/sp.ts';
import type { Connection } from '../../../src/core/transport/transport.ts';
import { FakeClock } from '../../harness/clock.ts';
import { KNOWN, listening, REMOTE } from './bench.ts';

test('a peer that was passed over for another gets nothing until it answers, even if the other has gone', () => {
  let answers = false;
  const connection = { peerState: { answers: () => answers } } as Connection;
  const pipe = { connection, messagesSent: 1, hasAlternative: false, reachabilityChanged: () => {} };
  const reach = new Reachability(pipe, new FakeClock());
  reach.adopt('write', () => true);
  const writable = [false, true, false].map((hasAlternative) => {
    pipe.hasAlternative = hasAlternative;
    reach.check();
    return reach.isWritable;
  });
  answers = true;
  reach.check();
  expect([...writable, reach.isWritable]).toEqual([true, false, false, true]);
});

test.for(['pub0', 'push0'] as const)(
  'a %s that resets in an outage notices it within a second of a frame without a receipt, and is ready for a kill',
  async (protocol) => {
    const { socket, clock, dial, send } = await listening(protocol);
    let [answers, unacknowledged] = [true, 0];
    const discardOnClose = vi.fn();
    const peerState = { ...KNOWN, answers: () => answers, unacknowledgedBytes: () => unacknowledged, discardOnClose };
    await dial(true, { peerState, remoteAddress: REMOTE });
    const [pipe] = socket.reachablePeers as PipeView[];
    pipe.inOutage?.('reset');
    clock.advance(1000);
    [answers, unacknowledged] = [false, 10];
    expect(send('a')).toEqual([true]);
    clock.advance(1000);
    expect(socket.reachablePeers).toEqual([]);
    expect(discardOnClose).toHaveBeenLastCalledWith(true);

    [answers, unacknowledged] = [true, 0];
    clock.advance(1000);
    expect(socket.reachablePeers).toEqual([pipe]);
    expect(discardOnClose).toHaveBeenLastCalledWith(false);
  },
);

test.for([
  ['no receipt', false],
  ['a receipt for a frame that had arrived', false],
  ['an open receipt', true],
] as const)('two workers that are cut off, with %s: a stop or a kill resets the first: %s', async ([kind, resets]) => {
  const { socket, clock, dial, send } = await listening('push0');
  let [answers, unacknowledged] = [true, 0];
  const discardOnClose = vi.fn();
  const peerState = {
    ...KNOWN,
    answers: () => answers,
    unacknowledgedBytes: () => unacknowledged,
    unreadBytes: () => null,
  };
  const first = await dial(true, { peerState: { ...peerState, discardOnClose }, remoteAddress: REMOTE });
  const [pipe] = socket.reachablePeers as PipeView[];
  pipe.inOutage?.('write');
  send('before');
  if (kind === 'a receipt for a frame that had arrived') {
    const receipt = socket.receipt();
    for (let i = 0; i < 10 && receipt.state() === 'waiting'; i++) await clock.advanceAsync(1000);
    expect(receipt.state()).toBe('taken');
  }
  await clock.advanceAsync(1000);
  [answers, unacknowledged] = [false, 10];
  send('during');
  if (kind === 'an open receipt') socket.receipt();
  await dial(true, { peerState, remoteAddress: REMOTE }, 'tcp://127.0.0.1:3');
  clock.advance(1000);
  expect(pipe.reachable).toBe(false);
  expect(discardOnClose).toHaveBeenLastCalledWith(resets);
  const stopped = socket.stop(1000);
  await clock.advanceAsync(5000);
  await stopped;
  expect(first.wasReset).toBe(resets);
});
