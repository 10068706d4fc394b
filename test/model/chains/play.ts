// One seeded run of the crash tests: a chain, traffic whose acknowledgements wait, and kills at drawn steps. After each
// kill, nothing may be lost, QoS 2 must have arrived once, and each receiver's last message on a topic is its newest.
import { Random } from '../../harness/random.ts';
import { drawChain } from './chain.ts';
import { ChainSite } from './site.ts';

const KILLS = 3;
/** Faster than a commit, within ack_delay, and too late for it. */
const ANSWER_MS = [1, 20, 60, 60, 200, 400];

/** Returns the first breach, or null. */
export function playChain(seed: number): Promise<string | null> {
  const random = new Random(seed);
  const chain = drawChain(random);
  return ChainSite.with(chain, async (site) => {
    const publish = (answerMs = random.pick(ANSWER_MS)): void => {
      site.answerMs = answerMs;
      site.workMs = random.pick([1, 1, ...ANSWER_MS]);
      for (let count = random.pick([1, 1, 1, 3]); count > 0; count--) site.publish(random.pick(['a', 'a', 'b']));
    };
    for (let kills = 0; kills < KILLS; kills++) {
      // A quiet store commits everything at once, so some runs keep it busy first.
      for (let count = random.pick([2, 4, 25]); count > 0; count--) {
        const gapMs = random.pick(count > 4 ? [10, 30] : [30, 100, 450, 900, 900]);
        // A line that stalls holds an answer back until after the next message, and then delivers both together.
        publish(random.below(2) === 0 ? gapMs + 100 : undefined);
        await site.run(gapMs);
      }
      publish();
      // The moment after an acknowledgement is the most dangerous, since the publisher will not repeat the message.
      if (random.below(2) === 0) await site.run(2500, random.below(80));
      else for (let steps = 0; steps < 500 && site.sent.at(-1)?.answer === undefined; steps++) await site.run(50, 1);
      await site.crash();
      if (random.below(5) === 0) {
        await site.run(2500, random.below(60));
        await site.crash();
      }
      const [breach] = await site.breaches();
      if (breach !== undefined) return `${breach} (seed ${seed}, ${JSON.stringify(chain)})`;
    }
    return null;
  });
}
