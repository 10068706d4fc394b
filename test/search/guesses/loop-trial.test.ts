// A device that repeats one value quickly looks like a loop to a 3.1.1 bridge. That must not cost a message in a crash.
import { expect, test } from 'vitest';
import { batched, batchOf } from '../../harness/batches.ts';
import type { CrashChain } from '../chains/chain.ts';
import { ChainSite } from '../chains/site.ts';

test.each<Pick<CrashChain, 'source' | 'links' | 'qos'>>([
  { source: 'client', links: ['bridge'], qos: 1 },
  { source: 'client', links: ['bridge'], qos: 2 },
  { source: 'client', links: ['rule', 'bridge'], qos: 2 },
  { source: 'downlink', links: ['bridge'], qos: 2 },
])('one value among many repeats survives a crash: %j', async (chain) => {
  await ChainSite.with({ ...chain, ends: ['session'], version: 4 }, async (site) => {
    const publish = (payload: string) =>
      site.source.publish([
        { topic: chain.source === 'client' ? '0/door' : 'far/door', payload, qos: chain.qos, retain: false },
      ]);
    site.answerMs = 1;
    for (let n = 0; n < 200; n++) {
      publish(n === 60 ? 'closed' : 'open');
      await site.run(n < 60 ? 1 : 15);
    }
    await site.crash(site.nodes[0]);
    await site.run(30_000);
    expect(site.copiesAt('session').map(({ payload }) => payload)).toContain('closed');
  });
});

test.each<Pick<CrashChain, 'links'>>([{ links: ['bridge'] }, { links: ['rule', 'bridge'] }])(
  'so does one from a batch: %j',
  async ({ links }) => {
    const texts = [...Array(60).fill('open'), 'closed'];
    const batch = await batchOf(
      texts.map((text, n) => batched(n + 1, { topic: '0/door', payload: Buffer.from(text) })),
    );
    await ChainSite.with({ source: 'client', links, qos: 1, ends: ['session'], version: 4 }, async (site) => {
      // The device passes bytes on as they are.
      site.source.publish([{ topic: 'batches/box', payload: batch as unknown as string, qos: 1, retain: false }]);
      await site.run(550);
      await site.crash(site.nodes[0]);
      await site.run(30_000);
      expect(site.copiesAt('session').at(-1)?.payload).toBe('closed');
    });
  },
);
