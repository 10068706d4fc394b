// The state of the turn after an exception during a read: src/core/sp/pipe-reader.ts and src/core/base/flow/turn.ts.
import { describe, expect, onTestFinished, test } from 'vitest';
import { Turn } from '../../../src/core/base/flow/turn.ts';
import { SP_DEFAULTS, sendText, testDriver, Watch } from '../../harness/sp-sockets.ts';

function fail(): never {
  throw new Error('broken');
}

describe.each(['tcp://127.0.0.1:0', 'ws://127.0.0.1:0/x'])('over %s', (url) => {
  test.each(['a nested turn', 'the flush'])('output is still flushed after a throw in %s', async (where) => {
    const turn = new Turn();
    const pull = testDriver(undefined, turn).open('pull0', SP_DEFAULTS);
    const push = testDriver().open('push0', SP_DEFAULTS);
    onTestFinished(() => push.stop(0).then(() => pull.stop(0)));
    const [pulling, pushing] = [new Watch(pull), new Watch(push)];
    pull.listen(url);
    push.dial(await pulling.state(url, 'listening'));
    await pushing.until(() => pushing.count('pipe-up') > 0);
    sendText(push, 'x');
    await new Promise<void>((flush) => {
      pull.onMessage(() => {
        if (where === 'the flush') turn.touch({ dirty: false, flush: fail });
        turn.touch({ dirty: false, flush });
        if (where === 'the flush') return;
        turn.enter();
        fail();
      });
    });
    expect(pulling.refused()).toEqual(['internal-error']);
  });
});
