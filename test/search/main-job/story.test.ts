// SEED=N draws other stories, and ALL_ROUNDS=1 more of them.
import { expect, test } from 'vitest';
import { DeliveryLedger } from '../../harness/delivery-ledger.ts';
import { rounds } from '../../harness/rounds.ts';
import { playStory } from './story.ts';

test('a slow peer gets every alarm, its messages keep their order, and each drop is counted', async () => {
  const first = Number(process.env.SEED ?? 1);
  let dropped = 0;
  for (let seed = first; seed < first + rounds(8, 300); seed++) {
    const story = await playStory(seed);
    expect(story.faults.slice(0, 5), `seed ${seed}`).toEqual([]);
    dropped += story.dropped;
  }
  expect(dropped).toBeGreaterThan(0);
}, 600_000);

test('the ledger allows a gap in a line, but no step back', () => {
  const ledger = new DeliveryLedger();
  for (const id of ['a1', 'b1', 'a2', 'a3']) ledger.owe({ receiver: 'r', id, lines: [id[0]] });
  for (const id of ['a1', 'a3', 'b1', 'a2']) ledger.arrived(ledger.debts(id));
  expect(ledger.disorders).toEqual(['r got a2 after a3 in a']);
});
