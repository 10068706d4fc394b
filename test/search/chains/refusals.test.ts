// Refused means not delivered: single stories of a disk that fails, on the gateways of a chain.
import { describe, expect, test } from 'vitest';
import { QUOTA_EXCEEDED } from '../../../src/core/mqtt/reason.ts';
import { sampled } from '../../harness/rounds.ts';
import type { Copy, Device, Outgoing } from '../model/flows/device.ts';
import type { CrashChain } from './chain.ts';
import { ChainJudge } from './judge.ts';
import { intrude } from './play.ts';
import { ChainSite } from './site.ts';

const upTo = (count: number): number[] => Array.from({ length: count }, (_, n) => n);
const numbers = (copies: readonly Copy[]): number[] => copies.map(({ payload }) => Number(payload));

function chainOf(more: Partial<CrashChain>): CrashChain {
  return { source: 'client', links: ['batch'], ends: ['live'], qos: 2, ...more };
}

async function publish(site: ChainSite, count: number, gapMs: number): Promise<void> {
  site.answerMs = 1;
  for (let n = 0; n < count; n++) {
    site.publish('a');
    await site.run(gapMs);
  }
}

async function recover(site: ChainSite): Promise<void> {
  for (const { disk } of site.nodes) disk.set('ok');
  site.comeBack();
  expect(await site.settle()).toBeUndefined();
}

/** Publishes as a program does that repeats each message until it is accepted. */
async function insist(site: ChainSite, device: Device, message: Copy): Promise<void> {
  for (let sent: Outgoing = { ...message, answer: QUOTA_EXCEEDED }; (sent.answer ?? 0x80) >= 0x80; await site.run(200))
    if (sent.answer !== undefined) device.publish([(sent = { ...message })]);
}

describe.each([4, 5] as const)('a hub whose writes fail, over version %i', (version) => {
  test.each([
    [5, 3000],
    [300, 50],
  ])('delivers %i retained values in order, and retains the last, whenever it recovers', async (count, gapMs) => {
    for (const moreMs of sampled([0, 1700, 3300, 4100], 2, version))
      await ChainSite.with(chainOf({ ends: ['live', 'retained'], qos: 1, version }), async (site) => {
        site.last.disk.set('failing');
        await site.run(moreMs);
        await publish(site, count, gapMs);
        await site.run(moreMs);
        expect(site.copiesAt('live')).toEqual([]);
        await recover(site);
        expect(numbers(site.copiesAt('live'))).toEqual(upTo(count));
        expect(numbers(await site.retained())).toEqual([count - 1]);
      });
  });

  test.each(['failing', 'full'] as const)(
    'keeps the order if it restarts around the repair of a %s disk',
    async (state) => {
      for (const isMended of [true, false])
        for (const moreMs of sampled([0, 700, 1700, 3300], 2, version))
          await ChainSite.with(chainOf({ ends: ['session'], version }), async (site) => {
            site.last.disk.set(state);
            await publish(site, 60, 50);
            await site.run(moreMs);
            site.leave('line');
            await site.run(300);
            if (isMended) site.last.disk.set('ok');
            await site.crash(site.last);
            site.comeBack();
            await site.run(moreMs);
            await recover(site);
            expect(numbers(site.copiesAt('session')), `${isMended} ${moreMs}`).toEqual(upTo(60));
          });
    },
  );

  test.each([1, 2] as const)('delivers QoS %i once across its restart', async (qos) => {
    await ChainSite.with(chainOf({ qos, version }), async (site) => {
      site.last.disk.set('failing');
      await publish(site, 20, 0);
      await site.run(8000);
      await site.crash(site.last);
      await recover(site);
      expect(numbers(site.copiesAt('live')).sort((a, b) => a - b)).toEqual(upTo(20));
    });
  });
});

describe("a rule's output for a session that is away", () => {
  async function withReaderOfInput(chain: CrashChain, play: (site: ChainSite) => Promise<unknown>): Promise<number[]> {
    return ChainSite.with(chain, async (site) => {
      const reader = site.join('input', false, `${chain.links.length - 1}/#`);
      await site.run(100);
      site.leave('session');
      await play(site);
      await recover(site);
      expect(numbers(site.copiesAt('session')).sort((a, b) => a - b)).toEqual(upTo(20));
      return numbers(reader.received).sort((a, b) => a - b);
    });
  }

  describe.each(['failing', 'full'] as const)('on a %s disk', (state) => {
    test.each(['batch', 'bridge', 'work'] as const)('makes no copies of the input from a %s', async (link) => {
      const chain = chainOf({ links: [link, 'rule'], ends: ['session'] });
      const got = await withReaderOfInput(chain, async (site) => {
        if (link === 'work') site.workMs = 1000;
        await publish(site, link === 'work' ? 20 : 0, 0);
        await site.run(600);
        site.last.disk.set(state);
        await publish(site, link === 'work' ? 0 : 20, 100);
        await site.run(8000);
      });
      expect(got).toEqual(upTo(20));
    });

    test('makes no copies of the input from a client without a session that repeats it', async () => {
      const got = await withReaderOfInput(chainOf({ links: ['rule'], ends: ['session'] }), async (site) => {
        const device = site.join('publisher', false);
        site.last.disk.set(state);
        site.clock.after(8000, () => site.last.disk.set('ok'));
        for (const n of upTo(20)) await insist(site, device, { topic: '0/a', payload: `${n}`, qos: 2, retain: false });
      });
      expect(got).toEqual(upTo(20));
    });
  });
});

describe('a gateway that knows that its writes fail', () => {
  async function failing(site: ChainSite): Promise<void> {
    site.nodes[0].disk.set('failing');
    await publish(site, 1, 1000);
    expect(site.nodes[0].degraded).toBe(true);
  }

  test('refuses a new retained value without delivering it', async () => {
    await ChainSite.with(chainOf({ links: [], ends: ['live', 'retained'], qos: 1 }), async (site) => {
      await failing(site);
      await publish(site, 1, 1000);
      expect([site.sent[1].answer, numbers(site.copiesAt('live'))]).toEqual([QUOTA_EXCEEDED, [0]]);
    });
  });

  test('leaves QoS 2 with the remote broker, so that a restart repeats none of it', async () => {
    await ChainSite.with(chainOf({ source: 'downlink', links: [] }), async (site) => {
      await failing(site);
      await publish(site, 20, 10);
      expect(numbers(site.copiesAt('live'))).toEqual([0]);
      await recover(site);
      expect(numbers(site.copiesAt('live'))).toEqual(upTo(21));
    });
  });

  test('keeps QoS 2 that it could not store out of its batches', async () => {
    await ChainSite.with(chainOf({ ends: ['session'] }), async (site) => {
      await failing(site);
      await site.run(20_000);
      site.nodes[0].disk.cut();
      site.nodes[0].disk.set('ok');
      await site.crash();
      await recover(site);
      expect(numbers(site.copiesAt('session'))).toEqual([0]);
    });
  });
});

test('a batch inside a batch does not reach a second hub', async () => {
  await ChainSite.with(chainOf({ links: ['bridge'] }), async (site) => {
    await intrude(site, '0123456789abcdef');
    expect(await new ChainJudge(site).breaches()).toEqual([]);
  });
});

test.each(['drop_newest', 'drop_oldest'] as const)(
  'a hub reports the 500 messages that a box has dropped around its restart: %s',
  async (overflow) => {
    await ChainSite.with(chainOf({ ends: ['session'], overflow }), async (site) => {
      site.leave('line');
      await publish(site, 500, 1);
      await site.run(1000);
      await site.crash();
      await publish(site, 8, 1);
      await site.run(1000);
      await recover(site);
      expect(site.copiesAt('session')).toHaveLength(8);
      expect(site.last.life.gateway.broker.boxes?.()).toEqual([{ topic: 'batches/0', missing: 500 }]);
    });
  },
);
