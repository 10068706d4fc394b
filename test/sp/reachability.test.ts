// When frames may be written to a peer whose machine does not answer: src/sp/reachability.ts.
import { expect, test, vi } from 'vitest';
import { Reachability } from '../../src/sp/reachability.ts';
import type { PipeView } from '../../src/sp/sp.ts';
import type { Connection } from '../../src/transport/transport.ts';
import { FakeClock } from '../harness/clock.ts';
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
