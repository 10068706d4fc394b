// Kills along chains of features. `make search NAME=chains` plays more seeds.
import { expect, test } from 'vitest';
import { rounds } from '../../harness/rounds.ts';
import type { CrashChain } from './chain.ts';
import { ChainJudge } from './judge.ts';
import { playChain } from './play.ts';
import { ChainSite } from './site.ts';

/** Plays `traffic` again and again, and kills the gateway one step later each time, until nothing is left to happen. */
async function killAtEveryStep(chain: CrashChain, traffic: (site: ChainSite) => Promise<void>): Promise<void> {
  await ChainSite.with(chain, async (site) => {
    for (let steps = 0, taken = 0; taken >= steps - 1; steps++) {
      await traffic(site);
      taken = await site.run(600, steps);
      await site.crash();
      expect(await new ChainJudge(site).breaches(), `killed after ${steps} steps`).toEqual([]);
    }
  });
}

test.each([1, 2] as const)('a job of QoS %i stays until the output of a rule on its result is safe', async (qos) => {
  await killAtEveryStep({ source: 'client', links: ['work', 'rule'], ends: ['webhook'], qos }, async (site) => {
    // The service is still busy with the first result, so the second has not left when the kill comes.
    site.answerMs = 400;
    site.workMs = 30;
    site.publish('a');
    site.publish('a');
  });
});

test.each(['session', 'uplink', 'webhook'] as const)('repeats to the %s never end on an older message', async (end) => {
  await killAtEveryStep({ source: 'client', links: [], ends: [end], qos: 1 }, async (site) => {
    // "open" is written. Its acknowledgement comes together with that of "close", which is never written.
    site.answerMs = 0;
    await site.run(100);
    site.answerMs = 900;
    site.publish('door');
    await site.run(880);
    site.answerMs = 0;
    site.publish('door');
  });
});

test('drawn chains keep the invariants of judge.ts', async () => {
  const first = Number(process.env.SEED ?? 1);
  for (let seed = first; seed < first + rounds(20, 100); seed++) expect(await playChain(seed)).toBeNull();
}, 300_000);
