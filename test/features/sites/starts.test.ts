// Keys that need a restart: what is refused at once, the start with the last good configuration, and `ctl restart`.
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { describe, test } from 'vitest';
import { type Box, comes } from './boxes.ts';
import { given, hubFor, keptBy, ROLLOUT, running, SLOW, valueAt } from './given.ts';

const FAILS = "export default () => { throw new Error('no licence'); };";
const REFUSES = 'export default { authenticate: () => false };';
const isProven = ({ folder }: Box): boolean => !existsSync(`${folder}/tidegate.d/.previous.json`);

describe('a kept change that would stop the next start', SLOW, () => {
  test('is refused if that can be seen', async (context) => {
    const { box, expect } = await given(context);
    box.write('data/file', '');
    box.write('broken.mjs', 'export default {');
    for (const [settings, why] of [
      ['log.to=file log.dir=data/file/below', /log.dir.*cannot be written/],
      ['persistence.path=data/file/site.db', /persistence.path.*cannot be written/],
      ['plugins=missing.mjs', /missing.mjs is not loaded/],
      ['plugins=broken.mjs', /plugins: .*broken.mjs/],
      [`metrics.bind=127.0.0.1:${box.ports.line}`, /in use/],
    ] as const)
      expect(await box.ctl(`set --keep ${settings}`)).toEqual({ code: 1, text: expect.stringMatching(why) });
    expect(keptBy(box)).toBe('');
  });

  test('is left out of that start, which says why and has the other changes', async (context) => {
    const { box, expect } = await given(context, '', '12s');
    for (const setting of ['persistence.url=postgres://u@127.0.0.1:1/d', 'log.level=info'])
      await box.ctl(`set --keep ${setting}`);
    await box.reboot();
    expect([await box.answers(), await box.carries(), await valueAt(box, 'log.level')]).toEqual([true, true, 'info']);
    expect(keptBy(box)).not.toContain('postgres');
    expect(readFileSync(`${box.folder}/tidegate.d/50-console.conf.failed`, 'utf8')).toContain('postgres');
    await box.reboot();
    await box.answers();
    expect((await box.ctl('status')).text).toMatch(/degraded +configuration: .*last good configuration/);
    await box.ctl('reload');
    expect((await box.ctl('status')).text).not.toContain('degraded');
  });

  test('leaves the box closed if it is a plugin that ends the process, until that is handed back', async (context) => {
    const { box, device, expect } = await given(context);
    box.write('code.mjs', 'export default () => process.exit(1);');
    await box.ctl('set --keep plugins=code.mjs');
    await box.reboot();
    expect([await box.answers(), device.client.connected]).toEqual([true, false]);
    expect((await box.ctl('status')).text).toContain('crashed 3 times');
    await box.ctl('unset plugins');
    expect(await box.carries()).toBe(true);
  });

  test.for(['site.conf', 'tidegate.d/50-console.conf'])('by a person in %s still stops it', async (file, context) => {
    const { box, expect } = await given(context);
    await box.ctl('set --keep log.level=info');
    await box.stop();
    appendFileSync(
      `${box.folder}/${file}`,
      file === 'site.conf' ? '\nplugins = ["missing.mjs"]' : '\nbroker.engine = none',
    );
    expect([await box.start(), box.exitCode, keptBy(box)]).toEqual([false, 78, expect.stringContaining('info')]);
  });
});

describe('a start without the broker', SLOW, () => {
  test('keeps the changes, which count as good once the broker answers', async (context) => {
    const { box, expect } = await given(context, '', '9s');
    await box.ctl('set --keep persistence.sync=off bridges.mqtt.up.keepalive=20s');
    box.cut(true);
    await box.reboot();
    expect(await comes(() => box.output.includes('GW-REVERTED') || isProven(box), 11_000)).toBe(false);
    box.cut(false);
    expect([await comes(() => isProven(box)), await valueAt(box, 'persistence.sync')]).toEqual([true, 'off']);
  });
});

describe('ctl restart', SLOW, () => {
  test('is refused if nothing would start the gateway again, or its files are invalid', async (context) => {
    const hub = await hubFor(context);
    const [alone, edited] = [await hub.box('a'), await hub.box('b')];
    alone.env = {};
    await Promise.all([alone, edited].map((box) => running(box.configure())));
    appendFileSync(`${edited.folder}/site.conf`, '\nmqtt.max_qos = 9');
    context.expect((await alone.ctl('restart')).text).toContain('nothing would start the gateway again');
    context.expect((await edited.ctl('restart')).text).toContain('max_qos');
    const { text } = await hub.run(`${ROLLOUT} --only a --set log.format=json --restart`);
    context.expect(text).toMatch(/a: failed: nothing would start/);
  });

  test('applies what waits for it, and keeps a plugin that refuses a client', async (context) => {
    const { box, device, expect } = await given(context);
    await box.ctl('set --keep persistence.sync=off');
    expect(await box.ctl('restart')).toEqual({ code: 0, text: 'restarted\n' });
    expect([isProven(box), (await box.ctl('reload --dry-run')).text]).toEqual([
      true,
      expect.stringMatching(/need a restart +-/),
    ]);
    box.write('code.mjs', REFUSES);
    await box.ctl('set --keep plugins=code.mjs');
    expect([(await box.ctl('restart')).code, await comes(() => isProven(box))]).toEqual([0, true]);
    expect([device.client.connected, keptBy(box)]).toEqual([false, expect.stringContaining('code.mjs')]);
  });

  test('that has failed counts against the same change only', async (context) => {
    const { hub, box, expect } = await given(context);
    box.write('code.mjs', REFUSES);
    const run = async (words: string) => (await hub.run(`${ROLLOUT} --restart --set ${words}`)).text;
    expect(await run('plugins=code.mjs')).toContain('client device is refused');
    expect(await run('plugins=code.mjs --dry-run')).toContain('cut: in the last trial');
    expect(await run('persistence.sync=off')).toContain('done: 1 changed');
  });

  test("goes back from a person's files that cut the uplink", async (context) => {
    const { box, expect } = await given(context, '', '8s');
    appendFileSync(`${box.folder}/site.conf`, '\nbridges.mqtt.up.server = "mqtt-tcp://127.0.0.1:1"');
    expect((await box.ctl('restart')).text).toContain('the uplink did not answer');
    await box.reboot();
    expect([await box.carries(), (await box.ctl('status')).text]).toEqual([
      true,
      expect.stringContaining('not confirmed'),
    ]);
  });

  test('on trial goes back at the next start, unless it is confirmed', async (context) => {
    const { box, expect } = await given(context);
    await box.ctl('set --keep persistence.sync=off --confirm-within 1h');
    expect((await box.ctl('restart --confirm-within 1h')).text).toMatch(/^restarted\n.*returns in/);
    expect(await valueAt(box, 'persistence.sync')).toBe('off');
    await box.stop();
    await running(box);
    expect([await valueAt(box, 'persistence.sync'), keptBy(box)]).toEqual(['ack', '']);
  });

  test("in a roll-out lists the edits of the site's files that it would load", async (context) => {
    const { hub, box, expect } = await given(context);
    appendFileSync(`${box.folder}/site.conf`, '\nmqtt.max_mqueue_len = 600');
    const dryRun = async (words: string) => (await hub.run(`${ROLLOUT} --restart --dry-run --set ${words}`)).text;
    expect(await dryRun('persistence.sync=off')).toMatch(/mqtt.max_mqueue_len.*600.*persistence.sync.*off/s);
    expect(await dryRun('log.level=error')).not.toContain('max_mqueue_len');
  });

  test('lets a roll-out try keys that need a restart', async (context) => {
    const { hub, box, expect } = await given(context);
    box.write('fails.mjs', FAILS);
    const failed = await hub.run(`${ROLLOUT} --restart --set plugins=fails.mjs --set log.level=info`);
    expect(failed.text).toMatch(/a: failed: .*no licence; it runs its previous configuration again/);
    expect([keptBy(box), await box.carries()]).toEqual(['', true]);
    const words = `${ROLLOUT} --restart --set sparkplug.enable=true`;
    expect((await hub.run(words)).text).toMatch(/would restart the gateway.*done: 1 changed/s);
    expect([(await box.ctl('sparkplug nodes')).code, (await hub.run(words)).text]).toEqual([
      0,
      expect.stringContaining('1 up-to-date'),
    ]);
  });
});

describe('a site without http_server', SLOW, () => {
  test('keeps its events and its audit trail over a restart and a power cut', async (context) => {
    const { box, expect } = await given(context);
    await box.ctl('set log.level=info', 'bob');
    await box.ctl('restart');
    await box.ctl('bridges', 'vic');
    await box.reboot();
    await box.answers();
    expect((await box.ctl('events')).text).toMatch(/gateway .*ends, so that.*user=bob/s);
    expect((await box.ctl('audit')).text).toMatch(
      /vic +uplink +200 +GET \S+bridges.*bob +uplink +200 +POST \S+config/s,
    );
  });
});
