// A hub's disk that recovers for a few messages and then fails again, while a box sends batches of two priorities.
// FLAPS=N draws more stories.
import { describe, expect, test } from 'vitest';
import { Random } from '../../harness/random.ts';
import type { Copy } from '../flows/device.ts';
import { ChainSite } from './site.ts';

const SEEDS = Array.from({ length: Number(process.env.FLAPS ?? 12) }, (_, seed) => seed + 1);

const named = (copies: readonly Copy[], name: string): string =>
  copies.flatMap(({ topic, payload }) => (topic.endsWith(`/${name}`) ? payload : [])).join(' ');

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

describe.each([4, 5] as const)('a hub whose disk flaps, over version %i', (version) => {
  test.each(SEEDS)('delivers each priority once and in order: seed %i', async (seed) => {
    const chain = { source: 'client', links: ['batch'], ends: ['session'], qos: 2, alarms: true, version } as const;
    await ChainSite.with(chain, async (site) => {
      await flap(site, new Random(seed));
      expect(await site.settle()).toBeUndefined();
      for (const name of ['alarm', 'a']) expect(named(site.copiesAt('session'), name)).toBe(named(site.sent, name));
    });
  });
});
