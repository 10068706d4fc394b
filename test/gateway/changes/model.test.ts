// The three promises of going back, over drawn sequences (sequence.ts). SEQUENCES=10000 searches longer.
import { expect, test } from 'vitest';
import { Sequence } from './sequence.ts';

const FIRST = Number(process.env.SEED ?? 1);
const SEQUENCES = Number(process.env.SEQUENCES ?? 500);

test.each([
  ['a power cut on the way back does not confirm the plugin of a failed trial', 626],
  ['after a restart that a full disk has refused, a start runs what was confirmed and is degraded', 1750],
  ['a trial that cannot go back does so once the port is free', 4156],
  ['a restart that a full disk has put off stays the trial of its own operator', 4801],
])('%s', (_, seed) => new Sequence(seed).run());

test('a start after any write runs what was confirmed, and the desk reaches it', { timeout: 1_800_000 }, async () => {
  let cuts = 0;
  for (let seed = FIRST; seed < FIRST + SEQUENCES; seed++) {
    const sequence = new Sequence(seed);
    await sequence
      .run()
      .catch((error: Error) => expect.fail(`SEED=${seed}: ${error.message}\n${sequence.steps.join('\n')}`));
    cuts += sequence.cuts;
  }
  expect(cuts).toBeGreaterThan(5 * SEQUENCES);
});
