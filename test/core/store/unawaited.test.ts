// Retained values of QoS 0, which nobody waits for: they keep their order with other values.
import { expect, onTestFinished, test } from 'vitest';
import { FakeClock } from '../../harness/clock.ts';
import { crashCopy, message, storePath, testJournal } from '../../harness/journal.ts';

async function start() {
  const clock = new FakeClock();
  const made = testJournal(storePath(), { clock });
  onTestFinished(() => made.journal.close());
  await made.journal.load();
  return { ...made, clock };
}

async function stored(path: string): Promise<string[]> {
  const { journal } = testJournal(crashCopy(path));
  const { retained } = await journal.load();
  await journal.close();
  return retained.map(({ topic, payload }) => `${topic} ${payload}`).sort();
}

const value = (topic: string, text: string, qos: 0 | 1 = 0) => message(topic, text, { qos, retain: true });

test('a waiting value does not overwrite a later acknowledged one or a deletion, and a stop writes it', async () => {
  const { journal, clock, path } = await start();
  for (let n = 0; n < 16; n++) {
    journal.retainedPut(value('first', 'burst'));
    clock.advance(10);
  }
  for (const topic of ['first', 'replaced', 'deleted']) journal.retainedPut(value(topic, 'old'));
  journal.retainedPut(value('replaced', 'new', 1));
  journal.retainedDelete('deleted');
  clock.advance(1000);
  journal.retainedPut(value('last', 'a'));
  journal.retainedPut(value('last', 'b'));
  await journal.close();
  expect(await stored(path)).toEqual(['first old', 'last b', 'replaced new']);
});
