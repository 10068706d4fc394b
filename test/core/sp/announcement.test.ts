// Which frames are announced by their header, and what waits behind them. large-frames.test.ts has the real peers.
import { setImmediate as nextRound } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { UNLABELLED } from '../../../src/core/sp/pattern.ts';
import type { PipeGate } from '../../../src/core/sp/sp.ts';
import { FULL, framed, LARGE, listening, PARTS } from './bench.ts';

/** The default limit of stock peers, which includes the header of the protocol. */
const LIMIT = 1 << 20;

test.each([
  ['pair0', 'connect', 'tcp', LIMIT, 8 + LIMIT],
  ['pair0', 'connect', 'unix', LIMIT + 1, 8],
  ['pair0', 'connect', 'tls', LIMIT + 1, 9 + LIMIT],
  ['pair0', 'dial', 'tcp', LIMIT + 1, 9 + LIMIT],
  ['pair1', 'connect', 'tcp', LIMIT - 4, 8 + LIMIT],
  ['pair1', 'connect', 'tcp', LIMIT - 3, 8],
] as const)(
  '%s, %s over %s: for a body of %i bytes, %i leave at once',
  async (protocol, role, kind, bytes, written) => {
    const bench = await listening(protocol);
    const peer = await bench[role](true, { kind });
    bench.send(LARGE.slice(0, bytes));
    expect(peer.output.length).toBe(written);
  },
);

test('a gate does not announce a frame at the limit', async () => {
  const { socket, turn, connectPipe } = await listening('pub0');
  const [peer, pipe] = connectPipe();
  const gate = socket.gateOf?.(pipe) as PipeGate;
  gate.hold();
  gate.send(Buffer.alloc(0), Buffer.alloc(LIMIT), 0, LIMIT, null, UNLABELLED);
  turn.settle();
  expect(peer.output.length).toBe(8 + LIMIT);
});

test('a window of frames may wait behind the header, and one more ends the wait', async () => {
  const { socket, turn, connect, send } = await listening('pub0');
  const peer = connect();
  const filler = 'y'.repeat(1000 - framed('', 'h:body').length);
  send(LARGE);
  expect(socket.ready(1)).toBe(false);
  send(filler);
  socket.send(...PARTS);
  turn.settle();
  expect(peer.output.length).toBe(8);
  send('');
  expect(peer.output.slice(8 + LARGE.length)).toBe(framed(filler, 'h:body', ''));
});

test('a large frame does not pass those that wait', async () => {
  const { connect, send } = await listening('pub0');
  const peer = connect(true, { taken: false });
  send(FULL, 'a');
  peer.catchUp();
  send(LARGE);
  expect(peer.output.slice(0, framed(FULL, 'a').length)).toBe(framed(FULL, 'a'));
});

test('only a frame larger than all before it seems to have been refused', async () => {
  const { clock, watch, connect, send } = await listening('pub0');
  const peer = connect();
  send(LARGE);
  clock.advance(3000);
  send(LARGE);
  peer.close({ by: 'peer' });
  await nextRound();
  expect(watch.events.at(-1)).toMatchObject({ kind: 'pipe-down', refusedBytes: undefined });
});

test('a stop is not taken for a refusal', async () => {
  const { socket, watch, connect, send } = await listening('pub0');
  connect();
  send(LARGE);
  await socket.stop(1000);
  expect(watch.events.at(-1)).toMatchObject({ kind: 'pipe-down', reason: 'stopped', refusedBytes: undefined });
});
