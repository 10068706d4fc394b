// Faults in quick succession, while a box sends batches of two priorities to a hub.
// FLAPS=N draws more stories.
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Random } from '../../harness/random.ts';
import { rounds } from '../../harness/rounds.ts';
import type { Copy } from '../model/flows/device.ts';
import { ChainSite } from './site.ts';

const SEEDS = Array.from({ length: Number(process.env.FLAPS ?? rounds(3, 12)) }, (_, seed) => seed + 1);

const named = (copies: readonly Copy[], name: string): string =>
  copies.flatMap(({ topic, payload }) => (topic.endsWith(`/${name}`) ? payload : [])).join(' ');

/** The hub's disk recovers for a few messages, and then fails again. */
async function flap(site: ChainSite, random: Random): Promise<void> {
  const alarmsOneIn = random.pick([2, 5, 20]);
  const publish = (): void => site.publish(random.below(alarmsOneIn) === 0 ? 'alarm' : 'a');
  const untilMore = async (count: number): Promise<void> => {
    const wanted = Math.min(site.sent.length, site.copiesAt('session').length + count);
    for (let ms = 0; site.copiesAt('session').length < wanted && ms < 20_000; ms += 8) await site.run(8);
  };
  site.answerMs = 1;
  for (let faults = 2 + random.below(3); faults > 0; faults--) {
    site.last.disk.set(random.pick(['failing', 'full']));
    for (let count = 5 + random.below(25); count > 0; count--) {
      publish();
      await site.run(random.below(200));
    }
    site.last.disk.set('ok');
    await untilMore(1);
    if (random.below(3) > 0) site.publish('alarm');
    await untilMore(random.below(4));
  }
}

/** The line takes 5 ms each way, so the batch or its answer is lost. */
async function cutUnderBatch(site: ChainSite, afterMs: number): Promise<void> {
  for (let ms = 0; site.last.degraded && ms < 5000; ms += 50) await site.run(50);
  const { batchesSent } = site;
  for (let ms = 0; site.batchesSent === batchesSent && ms < 1000; ms += 3) await site.run(3);
  await site.run(afterMs);
  site.leave('line');
  site.comeBack();
}

/** Either disk fails, either gateway restarts, and the line is cut under the first batches after that. */
async function mix(site: ChainSite, random: Random): Promise<void> {
  const traffic = async (most: number): Promise<void> => {
    for (let count = 1 + random.below(most); count > 0; count--) {
      site.publish(random.pick(['alarm', 'a']));
      await site.run(random.below(200));
    }
  };
  site.answerMs = 1;
  for (let faults = 0; faults < 6; faults++) {
    const node = random.pick([site.nodes[0], site.last, site.last]);
    await traffic(4);
    node.disk.set(random.pick(['failing', 'failing', 'full', 'ok']));
    await traffic(node.disk.state === 'ok' ? 1 : 20);
    if (node.disk.state === 'ok' || random.below(3) === 0) {
      site.leave('line');
      await site.run(1200);
      await site.crash(node);
      site.comeBack();
      if (random.below(2) === 0) await traffic(8);
    }
    node.disk.set('ok');
    if (random.below(2) === 0) await cutUnderBatch(site, random.pick([0, 6]));
  }
}

describe.each([4, 5] as const)('each priority arrives once and in order, over version %i', (version) => {
  describe.each(Object.entries({ flap, mix }))('%s', (_, play) => {
    test.each(SEEDS)('seed %i', async (seed) => {
      const chain = { source: 'client', links: ['batch'], ends: ['session'], qos: 2, alarms: true, version } as const;
      // Reconnects have jitter.
      const jitter = new Random(seed);
      const random = vi.spyOn(Math, 'random').mockImplementation(() => jitter.below(1000) / 1000);
      onTestFinished(() => random.mockRestore());
      await ChainSite.with(chain, async (site) => {
        await play(site, new Random(seed));
        expect(await site.settle()).toBeUndefined();
        const accepted = site.sent.filter(({ answer = 0 }) => answer < 0x80);
        for (const name of ['alarm', 'a']) expect(named(site.copiesAt('session'), name)).toBe(named(accepted, name));
      });
    });
  });
});
