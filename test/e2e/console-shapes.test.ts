// In a real browser: the data changes its shape while a page is open, and the page still shows what the gateway says.
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { missing, picture } from '../harness/browser.ts';
import { freePort } from '../harness/port.ts';
import { press, SKIPPED, sees, visits } from './console-visit.ts';

const PATIENT = { timeout: 30_000 };
const PHONE = { viewport: { width: 360, height: 740 } };

describe.skipIf(missing !== null)(`an open page${SKIPPED}`, { timeout: 120_000 }, () => {
  const visit = visits();

  test('draws the lines of the filter and period that are chosen now', async () => {
    const { page, get, publish } = await visit('record.topics = "m/#"', 'recording');
    const legend = () => page.locator('[class*="legend-"]').count();
    for (const n of [1, 2, 3, 1, 2, 3]) await publish(`m/${n}`, String(n));
    await expect.poll(async () => (await get('/recording')).messages, PATIENT).toBe(6);
    await press(page, 'Draw');
    await expect.poll(legend, PATIENT).toBe(3);
    await page.getByLabel('Topic filter', { exact: true }).first().fill('m/2');
    await expect.poll(legend, PATIENT).toBe(1);
    await picture(page, 'recording-narrowed');
    await publish('m/4', '4');
    await expect.poll(async () => (await get('/recording')).messages, PATIENT).toBe(7);
    await page.getByLabel('Topic filter', { exact: true }).first().fill('m/#');
    await page.getByText('24h', { exact: true }).click();
    await expect.poll(legend, PATIENT).toBe(4);
    await page.getByLabel('Topic filter', { exact: true }).first().fill('none');
    await sees(page, 'No numbers found.');
  });

  test('lists what waits in a full queue, and ends an absent session with its count', async () => {
    const forwards = 'forwards = [{ local_topic = a, qos = 1 }]';
    const { site, page, tab, publish } = await visit(
      `bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${await freePort()}", ${forwards}, queue { max_count = 2, overflow = drop_oldest } }`,
      'queues/mqtt%3Aup',
    );
    const device = site.wire();
    await device.connect('away', null, true);
    await device.subscribe('a');
    device.destroy();
    for (const payload of ['first', 'second']) await publish('a', payload);
    await sees(page, 'first');
    await publish('a', 'third');
    await sees(page, 'third');
    expect(await page.getByText('first', { exact: true }).count()).toBe(0);

    const clients = await tab('clients');
    await press(clients, 'End the session of away');
    await sees(clients, 'Messages that would be dropped: 3');
    await picture(clients, 'end-session');
    await press(clients.getByRole('dialog'), 'End the session');
    await sees(clients, 'The session of away has ended. Messages dropped: 3');
    expect(site.gateway.broker.client('away')).toBeUndefined();
  });

  test('keeps the retained message of the open topic after another search', async () => {
    const { site, page } = await visit('', 'topics');
    await site.call('POST', '/mqtt/publish', { topic: 'kept', payload: 'stays', retain: true });
    await page.locator('.branch').getByText('kept').click();
    await sees(page, 'Clear the retained message');
    await page.getByRole('searchbox').fill('elsewhere');
    await sees(page, 'No name matches.');
    await sees(page, 'Clear the retained message');
    await site.call('DELETE', '/retained/kept');
    await sees(page, 'No retained message.');
  });

  test('shows a value exactly, the one in force until a restart, and its default again', async () => {
    const { site, page, get } = await visit('listeners.tcp.connect_timeout = 2500ms', 'configuration');
    await sees(page, '2500ms');
    await site.call('POST', '/config?keep=true', { values: { 'http_server.limit_conn': 40 } });
    await sees(page, 'Still in force: 32');
    await page.reload();
    await sees(page.locator('.setting', { hasText: 'limit_conn' }), 'waits for a restart');
    await picture(page, 'configuration-waiting');
    await site.start();
    await page.getByText('Still in force').waitFor({ state: 'hidden' });
    await press(page, 'Reset http_server.limit_conn to its default');
    await press(page, 'Apply');
    await sees(page, 'Still in force: 40');
    expect((await get('/config')).http_server.limit_conn).toBe(32);
  });

  test('follows the routes of a proxy, and marks a drain', async () => {
    const pools = ['a', 'b'].map((name) => `upstreams.${name}.servers = [{ addr = "127.0.0.1:9" }]`).join('\n');
    const { site, page } = await visit(`${pools}\nproxy.front.bind = "127.0.0.1:0", proxy.front.default = a`, 'proxy');
    await page.getByRole('row', { name: 'all other clients a' }).waitFor();
    const file = readFileSync(`${site.folder}/site.conf`, 'utf8');
    const ways = `split = [{ percent = 30, upstream = a }, { percent = "*", upstream = b }]
      map { source = "$username", values.ann = a }`;
    expect(await site.reload(file.replace('proxy.front.default = a', `proxy.front { ${ways} }`))).toMatchObject({
      ok: true,
    });
    await page.getByRole('row', { name: 'all other clients a (30 %), b (70 %)' }).waitFor();
    await page.getByRole('row', { name: /ann a$/ }).waitFor();
    await press(page.getByRole('row', { name: '127.0.0.1:9' }).first(), 'Drain');
    await sees(page, 'until the restart');
    await picture(page, 'proxy-split');
  });

  test('on a phone, tries a window on several messages, and shows its series and readings without a time', async () => {
    const rule = 'rules.w { from = "m/+", window = 1m, value = "payload.v", time = "payload.t", to = "sum/{1}" }';
    const { page, publish } = await visit(rule, 'rules', PHONE);
    const reading = (v: number): string => JSON.stringify({ v, t: Date.now() });
    for (const payload of [reading(1), '{"v":2}']) await publish('m/a', payload);
    await sees(page, /1 series/);
    await sees(page, /1 without a usable time/);
    await press(page, 'Test this rule');
    const time = Date.now();
    await page.getByLabel('Payload').fill([1, 2, 6].map((v) => JSON.stringify({ v, t: time })).join('\n'));
    await sees(page, /"count": ?3, ?"mean": ?3/);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(360);
    await page.getByRole('button', { name: /^Test with the messages/ }).scrollIntoViewIfNeeded();
    await picture(page, 'window-phone');
  });

  test('on a phone, shows the whole topic and the properties of a message, and no gap for a new filter', async () => {
    const { site, page } = await visit('', 'messages', PHONE);
    const topic = 'plant/hall-2/line-14/press-3/hydraulics/temperature';
    for (const filter of ['other', 'plant/#']) {
      await page.getByLabel('Topic filter').fill(filter);
      const opened = page.waitForResponse((response) => response.url().includes(encodeURIComponent(filter)));
      await press(page, 'Subscribe');
      await opened;
    }
    await site.call('POST', '/mqtt/publish', { topic, payload: '1', properties: { response_topic: 'answers/here' } });
    await page.locator('.live-list li').getByText(topic).click();
    await sees(page, 'answers/here');
    await picture(page, 'message-phone');
    expect(await page.getByText('entries may be missing').count()).toBe(0);

    await page.getByLabel('Topic', { exact: true }).fill('a');
    await page.getByText('Properties', { exact: true }).click();
    await page.getByLabel('Expires after (seconds)').fill('soon');
    await page.getByText('Properties', { exact: true }).click();
    await press(page, 'Publish');
    await sees(page, 'A number of seconds.');
  });
});
