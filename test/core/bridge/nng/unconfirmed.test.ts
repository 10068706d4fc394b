// The frames that wait for their receipts, apart for each peer.
import { expect, test } from 'vitest';
import { type SentFrame, UnconfirmedFrames } from '../../../../src/core/bridge/nng/unconfirmed.ts';

function frame(series: object, state: string): SentFrame {
  return { receipt: { series, state: () => state } } as unknown as SentFrame;
}

test.for(['shiftTaken', 'removeDecided'] as const)('%s leaves nothing of a peer that has all its frames', (method) => {
  const frames = new UnconfirmedFrames();
  frames.add(frame({}, 'taken'));
  expect(frames.isEmpty).toBe(false);
  frames[method]();
  expect(frames.isEmpty).toBe(true);
});

test('a peer that hangs holds up only its own frames', () => {
  const [frames, hung, quick] = [new UnconfirmedFrames(), {}, {}];
  const sent = [frame(hung, 'waiting'), frame(hung, 'taken'), frame(quick, 'taken'), frame(quick, 'lost')];
  for (const one of sent) frames.add(one);
  expect(frames.removeDecided()).toEqual({ taken: [sent[2]], lost: [sent[3]] });
});

test('the wait that paces the polls is that of the quickest peer', () => {
  const [frames, hung, quick] = [new UnconfirmedFrames(), {}, {}];
  for (const [series, sentMs] of [
    [hung, 10],
    [quick, 500],
    [quick, 600],
    [{}, 20],
  ] as const)
    frames.add({ ...frame(series, 'waiting'), sentMs });
  expect(frames.waitingSinceMs).toBe(500);
});
