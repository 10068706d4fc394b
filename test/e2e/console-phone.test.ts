// Every page at 360 px with real content: no text is squeezed, and none lies beyond the edge.
import type { Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { missing, picture } from '../harness/browser.ts';
import { PLANT } from '../harness/sparkplug.ts';
import { press, SKIPPED, sees, visits } from './console-visit.ts';

const LONG = 'plant-7/packaging-line-12/palletiser/motor_temperature_bearing_drive_end';
const CONF = `auth { allow_anonymous = true, dynamic_security.enable = true }
record.topics = "#", sparkplug.enable = true, sites.enable = true
rules.convert { from = ["plant-7/#"], to = "fahrenheit/{1}", set.f = "payload.celsius * 1.8 + 32.0" }
rules.quiet { from = ["plant-7/#"], silent_for = 100ms, to = "alarm/{1}" }
tables.rows.path = "{dir}/rows.db", rules.store { from = ["row"], set.v = "payload.v", to_table = rows }
bridges.nng.pub.analytics { enable = true, pub_url = "inproc://phone", forwards = [{ local_topic = "plant-7/#" }] }
bridges.mqtt.centre { server = "mqtt-tcp://127.0.0.1:1", forwards = [{ local_topic = "plant-7/#", qos = 1 }] }
upstreams.pool.servers = [{ addr = "127.0.0.1:9" }], proxy.front { bind = "127.0.0.1:0", default = pool }`;

/** Runs in the page. Text that scrolls in its own line or block, or is cut with an ellipsis, is within reach. */
const FLAWS = `[...document.querySelectorAll('main *, dialog *')].flatMap((element) => {
  const text = [...element.childNodes].filter((one) => one.nodeType === 3).map((one) => one.data).join('').trim();
  if (text === '' || !element.checkVisibility() || element.closest('pre, .hidden, option, textarea')) return [];
  const { left, right, width, height } = element.getBoundingClientRect();
  const isCut = (one) => one !== null && (getComputedStyle(one).textOverflow === 'ellipsis' || isCut(one.parentElement));
  if ((left < 0 || right > innerWidth + 1) && !isCut(element)) return 'beyond the edge: ' + text;
  const lines = height / parseFloat(getComputedStyle(element).fontSize) / 1.5;
  return lines > 2.5 && width < 90 ? 'squeezed to ' + Math.round(width) + ' px: ' + text : [];
})`;

describe.skipIf(missing !== null)(`on a phone${SKIPPED}`, { timeout: 180_000 }, () => {
  const visit = visits();

  test('every page and dialog can be read', async () => {
    const { site, page, get, publish } = await visit(CONF, 'follow/%23', { viewport: { width: 360, height: 1400 } });
    const flaws: string[] = [];
    const look = async (name: string, text: string, at: Page = page): Promise<void> => {
      await sees(at.locator('main').filter({ visible: true }), text);
      await picture(at, `phone-${name.replace(/\W+/g, '-')}`);
      flaws.push(...((await at.evaluate(FLAWS)) as string[]).map((flaw) => `${name}: ${flaw}`));
    };
    const acls = ['publishClientSend', 'subscribePattern'].map((acltype) => ({ acltype, topic: LONG, allow: true }));
    await site.call('PUT', '/mqtt/default_access', { publishClientSend: true, subscribe: true });
    await site.call('PUT', '/mqtt/roles/maintenance', { acls });
    await site.call('PUT', '/mqtt/users/palletiser-controller-12', { password: 'secret', roles: ['maintenance'] });
    await sees(page, 'Following, for five minutes');
    const device = site.wire();
    await device.connect('palletiser-controller-12-a3f9c2e1');
    await device.subscribe(LONG);
    await device.publish(LONG, '{"kelvin":300}', true);
    for (const v of ['1', '"broken"']) await publish('row', `{"v":${v}}`);
    for (const [topic, payload] of PLANT)
      await site.call('POST', '/mqtt/publish', {
        topic,
        payload: Buffer.from(payload).toString('base64'),
        decoding: 'base64',
      });
    await expect.poll(async () => (await get('/queues/table:rows')).dead_letters, { timeout: 20_000 }).toBe(1);
    await look('follow', 'An expression of the rule failed');
    await site.call('POST', '/config?confirm_within=10m', { values: { 'mqtt.max_qos': 1 } });

    await site.call('POST', '/recording/replays', { topic: 'plant-7/#', from: '-1h', prefix: 'replay/', speed: 0.001 });

    const pages: [place: string, text: string, button?: string, then?: string][] = [
      ['overview', 'Messages in'],
      ['sites', 'Sites'],
      ['bridges', 'analytics', 'Change bridge centre', 'More keys'],
      ['rules', 'Last error', 'Change rule convert', 'New JSON object'],
      ['clients', 'Subscriptions'],
      ['clients/palletiser-controller-12-a3f9c2e1', 'motor_temperature'],
      ['topics', 'plant-7'],
      ['messages', 'Subscribe to a topic filter'],
      ['queues', 'mqtt:centre'],
      ['queues/table:rows', 'Survives a restart', 'Dead letters (1)', 'broken'],
      ['drops', 'motor_temperature'],
      ['sparkplug', 'line1'],
      ['recording', 'replay/'],
      ['events', 'ready'],
      ['proxy', '127.0.0.1:9'],
      ['users', 'maintenance', 'Roles', 'motor_temperature'],
      ['security', 'mqtt.max_qos'],
      ['configuration', 'record.topics', 'Change record.topics', 'Validate'],
      ['log', 'Log'],
    ];
    for (const [place, text, button, then] of pages) {
      await page.goto(`${site.url}/#/${place}`);
      await page.reload();
      await sees(page, 'That would take back');
      await look(place, text);
      if (button === undefined || then === undefined) continue;
      await press(page, button);
      await look(`${place} 2`, then);
    }
    const offered = await page.getByRole('navigation', { name: 'Pages', exact: true }).locator('[href^="#"]').count();
    expect(new Set(pages.map(([place]) => place.split('/')[0])).size + 1, 'Follow and these are all pages').toBe(
      offered,
    );
    expect(flaws).toEqual([]);
  });
});
