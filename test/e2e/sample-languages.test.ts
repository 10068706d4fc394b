// The samples that exist in Python, C and TypeScript, with their configurations and the real libraries.
import { writeFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { DRAFTS } from '../../src/tools/cli/init/drafts.ts';
import { BAD_PAYLOADS, burstOf, LANGUAGES, SampleSite, sampleText } from '../harness/samples.ts';

const SOON = { interval: 20 };
const [, C] = LANGUAGES;

for (const { extension, needs, missing } of LANGUAGES)
  describe.skipIf(missing)(`*.${extension} (${needs})`, () => {
    test('the subscriber prints any message, and the publisher counts', async () => {
      const site = await SampleSite.start(sampleText('pubsub/tidegate.conf'));
      const results = await site.watch('result/#');
      const subscriber = site.run(`pubsub/subscriber.${extension}`);
      site.run(`pubsub/publisher.${extension}`);
      await expect.poll(() => site.gateway.gateway.bridges.get('pub', 'local')?.peers.length, SOON).toBe(1);
      await site.client.publishAsync('sensor/empty', '');
      await site.client.publishAsync('sensor/a4:c1/t', '#21.5');
      await expect.poll(() => subscriber.lines, SOON).toEqual(['sensor/empty ', 'sensor/a4:c1/t #21.5']);
      await expect
        .poll(() => results[0], SOON)
        .toEqual({ topic: 'result/count', text: expect.stringMatching(/^\d+$/) });
      await site.burst('sensor/a', [...BAD_PAYLOADS, ...burstOf('1')]);
      await expect.poll(() => subscriber.lines.slice(2 + BAD_PAYLOADS.length), SOON).toEqual(burstOf('sensor/a 1'));
    });

    test('the worker converts, and makes a dead letter of a bad payload', async () => {
      const site = await SampleSite.start(DRAFTS.worker.text);
      const results = await site.watch('result/kitchen');
      const payloads = ['25\r\n', '25\0', '25\n'.padEnd(100, '\0'), '\0', ...BAD_PAYLOADS, ...burstOf('100')];
      await site.burst('sensor/kitchen', payloads);
      site.run(`worker/worker.${extension}`);
      await expect.poll(() => results.map(({ text }) => text), SOON).toEqual(['77', '77', '77', ...burstOf('212')]);
      const bad = BAD_PAYLOADS.length + 1;
      await expect
        .poll(() => site.gateway.gateway.bridges.get('req', 'worker'), SOON)
        .toMatchObject({
          rules: [{ forwarded: payloads.length - bad, dropped: { 'dead-letter': bad } }],
          waiting: { spooled: 0 },
          disconnects: 0,
        });
    });

    test('the worker says "later" until its offset can be read', async () => {
      const site = await SampleSite.start(DRAFTS.worker.text);
      const results = await site.watch('result/kitchen');
      vi.stubEnv('OFFSET_FILE', `${site.folder}/offset`);
      onTestFinished(() => void vi.unstubAllEnvs());
      await site.burst('sensor/kitchen', ['20']);
      site.run(`worker/worker.${extension}`);
      await expect
        .poll(() => site.gateway.gateway.bridges.get('req', 'worker')?.replies?.later, SOON)
        .toBeGreaterThan(3);
      writeFileSync(`${site.folder}/offset`, '5\n');
      await expect.poll(() => results.map(({ text }) => text), SOON).toEqual(['77']);
    });
  });

test.skipIf(C.missing)(`worker.c dials its argument, and reads bytes behind a topic (${C.needs})`, async () => {
  const [rule] = /\{ local_topic.*\}/.exec(sampleText('worker/worker.c')) ?? [];
  const conf = DRAFTS.worker.text.replace('work = [', `$& ${rule},`).replace('tidegate-work.ipc', 'other.ipc');
  const site = await SampleSite.start(conf);
  const results = await site.watch('result/freezer');
  // The valid ones have a sign, a NUL and the delimiter.
  const payloads = ['', '09', '09c400', 'f830', '0000', '2323'].map((hex) => Buffer.from(hex, 'hex'));
  await site.burst('packed/freezer', [Buffer.alloc(100_000), ...payloads]);
  site.run('worker/worker.c', `ipc://${site.folder}/other.ipc`);
  await expect.poll(() => results.map(({ text }) => text), SOON).toEqual(['-4', '32', '193.91']);
});
