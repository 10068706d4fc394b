// Batches keep their order when the hub's disk refuses some of them, and when the line breaks.
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { SeenSerials } from '../../../src/core/broker/admission/serials.ts';
import { NOTICE_PACKET_ID } from '../../../src/core/mqtt/codec/batch.ts';
import { encodePublish } from '../../../src/core/mqtt/codec/publish.ts';
import { batched, batchOf } from '../../harness/batches.ts';
import type { Copy } from '../model/flows/device.ts';
import { type CrashChain, PICTURE } from './chain.ts';
import { nameOf } from './losses.ts';
import { ChainSite } from './site.ts';

const CHAIN: CrashChain = { source: 'client', links: ['batch'], ends: ['live'], qos: 1 };
const named = (copies: readonly Copy[], name: string): string[] =>
  copies.filter((copy) => nameOf(copy) === name).map(({ payload }) => payload);

describe.each([4, 5] as const)('over version %i', (version) => {
  test.each([
    ['a', 'b'],
    ['b', 'a'],
    ['b', PICTURE],
    [PICTURE, 'a'],
  ])('a nearly full disk that refuses %s keeps it in order, and lets %s pass meanwhile', async (refused, passing) => {
    await ChainSite.with({ ...CHAIN, version, priorities: { a: 0, picture: 3, b: 5 } }, async (site) => {
      site.answerMs = 1;
      const archive = site.join('archive', true, `1/${refused}`);
      await site.run(500);
      site.leave('archive');
      site.last.disk.set('full');
      for (let second = 1; second <= 60; second++) {
        site.publish(refused);
        if (second % 5 === 0) site.publish(passing);
        await site.run(1000);
        expect(named(site.copiesAt('live'), passing)).toEqual(named(site.sent, passing));
      }
      expect(site.nodes[0].life.gateway.broker.queues?.find('mqtt:next')?.consumer?.problem).toMatch(/hub's disk/);
      site.last.disk.set('ok');
      site.comeBack();
      await site.run(7000);
      expect(named(archive.received, refused)).toEqual(named(site.sent, refused).slice(refused === PICTURE ? -1 : 0));
    });
  });

  test.each([[['reload']], [['restart']], [['crash']], [['reload', 'crash']], [['restart', 'restart']]] as const)(
    'a priority that is lowered while the hub refuses it keeps its order, by %j',
    async (steps) => {
      const [before, after] = [9, 0].map((b) => ({ a: 9, b, picture: 0 }));
      await ChainSite.with({ ...CHAIN, version, qos: 2, priorities: before }, async (site) => {
        site.answerMs = 1;
        site.last.disk.set('failing');
        for (const name of 'aabab') site.publish(name);
        await site.run(1000);
        site.edit(0, { priorities: after });
        for (const step of steps) await site[step]();
        await site.run(8000);
        site.last.disk.set('ok');
        for (let count = 0; count < 30; count++) {
          site.publish('b');
          await site.run(200);
        }
        expect(await site.settle()).toBeUndefined();
        for (const name of 'ab') expect(named(site.copiesAt('live'), name)).toEqual(named(site.sent, name));
      });
    },
  );

  test.each([
    ['a restart with the same rules', 0],
    ['the older messages of a lowered priority have left', 5],
  ])('a refused priority holds up no lower one after %s', async (_, a) => {
    await ChainSite.with({ ...CHAIN, version, priorities: { a, b: 5, picture: 0 } }, async (site) => {
      site.answerMs = 1;
      site.join('archive', true, '1/b');
      await site.run(500);
      site.leave('archive');
      site.leave('line');
      for (const name of 'ab') site.publish(name);
      await site.run(1000);
      site.edit(0, { priorities: { a: 0, b: 5, picture: 0 } });
      if (a === 0) site.last.disk.set('full');
      await site.restart();
      site.comeBack();
      site.leave('archive');
      await site.run(8000);
      site.last.disk.set('full');
      for (let second = 1; second <= 20; second++) {
        for (const name of 'ba') site.publish(name);
        await site.run(1500);
        expect(named(site.copiesAt('live'), 'a')).toEqual(named(site.sent, 'a'));
      }
      expect(site.nodes[0].life.gateway.broker.queues?.find('mqtt:next')?.consumer?.problem).toMatch(/hub's disk/);
    });
  });

  test.each([
    ['its own priority is raised', { a: 1, b: 5 }, { a: 2, b: 5 }],
    ['its own priority is lowered', { a: 3, b: 5 }, { a: 1, b: 5 }],
    ['the refused rule is lowered below it', { a: 3, b: 5 }, { a: 3, b: 0 }],
    ['the refused rule is lowered, and stays above it', { a: 1, b: 5 }, { a: 1, b: 3 }],
  ])('a rule passes a refused one after %s', async (_, before, after) => {
    for (const step of ['reload', 'restart'] as const)
      await ChainSite.with({ ...CHAIN, version, priorities: { ...before, picture: 0 } }, async (site) => {
        site.answerMs = 1;
        const archive = site.join('archive', true, '1/b');
        await site.run(500);
        site.leave('archive');
        site.last.disk.set('full');
        for (const name of 'bbb') site.publish(name);
        await site.run(3000);
        site.edit(0, { priorities: { ...after, picture: 0 } });
        await site[step]();
        await site.run(5000);
        for (let round = 0; round < 5; round++) {
          for (const name of 'ba') site.publish(name);
          await site.run(2500);
          expect(named(site.copiesAt('live'), 'a')).toEqual(named(site.sent, 'a'));
        }
        site.last.disk.set('ok');
        site.comeBack();
        expect(await site.settle()).toBeUndefined();
        expect(named(archive.received, 'b')).toEqual(named(site.sent, 'b'));
      });
  });

  test('a priority that is lowered twice while the hub refuses it keeps its order', async () => {
    await ChainSite.with({ ...CHAIN, version, qos: 2, priorities: { a: 0, b: 9, picture: 0 } }, async (site) => {
      site.answerMs = 1;
      site.last.disk.set('failing');
      for (const b of [5, 0]) {
        for (const name of 'bb') site.publish(name);
        await site.run(3000);
        site.edit(0, { priorities: { a: 0, b, picture: 0 } });
        await site.restart();
      }
      await site.run(8000);
      site.last.disk.set('ok');
      for (let count = 0; count < 30; count++) {
        site.publish('b');
        await site.run(200);
      }
      expect(await site.settle()).toBeUndefined();
      expect(named(site.copiesAt('live'), 'b')).toEqual(named(site.sent, 'b'));
    });
  });

  test('a line that breaks under one to six batches in a row changes no order', async () => {
    await ChainSite.with({ ...CHAIN, version }, async (site) => {
      for (let breaks = 1; breaks <= 6; breaks++) {
        site.breaksMs.push(...Array.from({ length: breaks }, () => 0));
        while (site.breaksMs.length > 0) {
          site.publish('a');
          await site.run(400);
        }
        expect(await site.settle()).toBeUndefined();
      }
      expect(named(site.copiesAt('live'), 'a')).toEqual(named(site.sent, 'a'));
    });
  });
});

test.each([
  ['a box that asks for it', [NOTICE_PACKET_ID], ['$tidegate/away']],
  ['no other client, even when its packet ids come round', [NOTICE_PACKET_ID - 1, NOTICE_PACKET_ID, 1], []],
])('the notice of a failing disk goes to %s', async (_, packetIds, topics) => {
  await ChainSite.with({ ...CHAIN, links: [] }, async (site) => {
    const payload = await batchOf([batched(1, { topic: 'batches/x/y' })]);
    site.last.disk.set('failing');
    const content = { topic: 'batches/x', payload, qos: 1, retain: false, properties: null } as const;
    const packets = packetIds.map((packetId) => encodePublish(5, { ...content, dup: false, packetId }));
    const got = await site.intrude(packets, null);
    expect(got.map(({ topic }) => topic)).toEqual(topics);
  });
});

test('after a failing disk, a box that gets no notice goes on with its oldest message', async () => {
  await ChainSite.with({ ...CHAIN, links: [] }, async (site) => {
    const reader = site.join('reader', false, 'batches/x/y');
    const send = async (...serials: number[]): Promise<void> => {
      const content = { topic: 'batches/x', qos: 1, retain: false, properties: null, dup: false } as const;
      for (const serial of serials) {
        const payload = await batchOf([batched(serial, { topic: 'batches/x/y' })]);
        await site.intrude([encodePublish(5, { ...content, payload, packetId: 1 })], null);
      }
    };
    await site.run(500);
    await send(1);
    site.last.disk.set('failing');
    await send(2);
    site.last.disk.set('ok');
    await site.settle();
    // The disk has recovered in the middle of the box's round of probes.
    await send(3, 2, 3);
    expect(reader.received.map(({ payload }) => payload)).toEqual(['1', '2', '3']);
  });
});

test('a box also gets that notice if the disk fails only after its batch has been accepted', async () => {
  await ChainSite.with({ ...CHAIN, links: [] }, async (site) => {
    const payload = await batchOf([batched(1, { topic: 'batches/x/y' })]);
    const add = vi.spyOn(SeenSerials.prototype, 'add');
    onTestFinished(() => add.mockRestore());
    add.mockImplementationOnce(function (this: SeenSerials, ...serials) {
      site.last.disk.set('failing');
      return this.add(...serials);
    });
    const content = { topic: 'batches/x', payload, qos: 1, retain: false, properties: null, dup: false } as const;
    const got = await site.intrude([encodePublish(5, { ...content, packetId: NOTICE_PACKET_ID })], null);
    expect(got.map(({ topic }) => topic)).toEqual(['$tidegate/away']);
  });
});
