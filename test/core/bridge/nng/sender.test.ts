// The choice of a peer for a frame that goes alone: src/core/bridge/nng/sender.ts over a stub socket.
import { expect, test } from 'vitest';
import { type BridgeParts, PROBATION_MS, type SpLink } from '../../../../src/core/bridge/nng/link.ts';
import { FrameSender } from '../../../../src/core/bridge/nng/sender.ts';
import { Delivery } from '../../../../src/core/queue/delivery.ts';
import type { Entry, Queue } from '../../../../src/core/queue/queue.ts';
import type { SpSocket } from '../../../../src/core/sp/sp.ts';
import { FakeClock } from '../../../harness/clock.ts';

test('a frame that goes alone is not given to a peer that has only just come', () => {
  const clock = new FakeClock();
  const peers = new Map([['stalled', clock.mono() - PROBATION_MS]]).set('new', clock.mono());
  const offered: string[] = [];
  const socket = {
    protocol: 'push0',
    knowsPeers: true,
    ready: () => true,
    onRoom: () => {},
    sendTo: (pipe: string) => {
      offered.push(pipe);
      return null;
    },
  };
  const frame = { head: new Uint8Array(0), bytes: new Uint8Array(1), start: 0, end: 1, shared: null };
  const sender = new FrameSender(
    { peek: () => null, length: 1, inLine: 1 } as Queue,
    { peers, away: false } as unknown as SpLink,
    { clock, log: () => {} } as unknown as BridgeParts,
    {
      frameOf: () => frame,
      sent: () => {},
      delivered: () => {},
      sending() {},
      retained: { active: false, holds: false, send: () => 0 },
    },
  );
  sender.attach(socket as unknown as SpSocket);
  const delivery = new Delivery({} as Entry, null);
  const offer = (): boolean => sender.accepts(delivery.entry, 1) && sender.send(delivery, 1);
  expect([offer(), offered.splice(0)]).toEqual([false, ['stalled']]);
  clock.advance(PROBATION_MS);
  expect([offer(), offered]).toEqual([false, ['stalled', 'new']]);
});
