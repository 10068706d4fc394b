// The frames that wait for a socket of `tidegate/nng`: src/tools/library/nng/outbox.ts.
import { expect, test } from 'vitest';
import { BlockPool } from '../../../../src/core/base/bytes/writer.ts';
import { Turn } from '../../../../src/core/base/flow/turn.ts';
import { FrameOutbox } from '../../../../src/tools/library/nng/outbox.ts';

test('a socket that reports room while it takes a frame gets each frame once, in order', () => {
  const outbox = new FrameOutbox(new Turn(), new BlockPool().spare);
  const taken: string[] = [];
  const offer = (bytes: Uint8Array): boolean => {
    if (taken.push(String(bytes)) === 1) outbox.pump();
    return true;
  };
  for (const text of 'ab') outbox.keep(Buffer.from(text), offer);
  outbox.pump();
  expect(taken).toEqual(['a', 'b']);
});
