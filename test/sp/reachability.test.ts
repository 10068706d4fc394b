// When frames may be written to a peer whose machine does not answer: src/sp/reachability.ts.
import { expect, test } from 'vitest';
import { Reachability } from '../../src/sp/reachability.ts';
import type { Connection } from '../../src/transport/transport.ts';
import { FakeClock } from '../harness/clock.ts';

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
