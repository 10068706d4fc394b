// In a real browser: each page names what it counts, and shows it as the gateway acts on it.
import { readFileSync } from 'node:fs';
import type { Locator, Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import type { Site } from '../gateway/site.ts';
import { missing, picture } from '../harness/browser.ts';
import { TestClient } from '../harness/client.ts';
import { freePort } from '../harness/port.ts';
import { press, SKIPPED, save, sees, visits } from './console-visit.ts';

const PATIENT = { timeout: 30_000 };
const PHONE = { viewport: { width: 360, height: 740 } };

const fileOf = (site: Site): string => readFileSync(`${site.folder}/site.conf`, 'utf8');
const textsOf = async (table: Locator): Promise<string[]> =>
  (await table.locator('tbody tr').allInnerTexts()).map((row) => row.replace(/\s+/g, ' ').trim());
const rowsOf = (page: Page, name: string): Promise<string[]> => textsOf(page.getByRole('region', { name }));

describe.skipIf(missing !== null)(`what the console counts${SKIPPED}`, { timeout: 120_000 }, () => {
  const visit = visits();

  test('alarms are named with their times, can be forgotten, and the removal of their rule warns', async () => {
    const rule = (name: string, wait: string): string =>
      `rules.${name} { from = "${name}/+", where = "payload == 'open'", for = ${wait}, to = "alarm/{1}" }`;
    const { site, page, tab, get, publish } = await visit(`${rule('door', '1s')}\n${rule('lid', '1h')}`, 'rules');
    const listener = site.wire();
    await listener.connect('listener');
    await listener.subscribe('alarm/#');
    for (const topic of ['door/gate', 'door/back', 'lid/tank']) await publish(topic, 'open');
    await expect
      .poll(() => rowsOf(page, 'Alarms of door'), PATIENT)
      .toEqual([expect.stringMatching(/^door\/gate raised .*\d:\d\d/), expect.stringMatching(/^door\/back raised/)]);
    expect(await rowsOf(page, 'Alarms of lid')).toEqual([
      expect.stringMatching(/^lid\/tank waiting .*\d:\d\d.*\d:\d\d/),
    ]);
    const [{ since, due }] = await get('/rules/lid/alarms');
    expect((Date.parse(due) - Date.parse(since)) / 60_000).toBeCloseTo(60, 1);
    await picture(page, 'alarms-card');

    const overview = await tab('overview');
    await sees(overview.getByRole('list', { name: 'Alarms' }), /door\/gate since/);
    await sees(overview.getByRole('list', { name: 'Alarms' }), /lid\/tank since .*, due at/);
    await picture(overview, 'alarms-overview');

    await press(page, 'Forget door/back');
    await save(page, 'End the alarm');
    await expect.poll(() => rowsOf(page, 'Alarms of door'), PATIENT).toHaveLength(1);
    await expect.poll(() => listener.messages.at(-1), PATIENT).toMatch(/door\/back.*"active":false/);
    await press(page, 'Remove rule door');
    await press(page.getByRole('dialog'), 'Remove');
    await sees(page, 'the rule door has raised alarms (1 in all), and their end would never be reported');
    await picture(page, 'alarms-removal');
    expect(await get('/rules/door/alarms')).toHaveLength(1);
  });

  test('a purge counts what it drops, says what stays, and offers to end the session', async () => {
    const { site, page: queue, get, publish } = await visit('', 'queues');
    const device = new TestClient(site.gateway.bound[0].port, { manual: true });
    await device.connect('away', null, true);
    await device.subscribe('a');
    for (const payload of ['sent-1', 'sent-2']) await publish('a', payload);
    await device.ping();
    device.destroy();
    const client = async () => (await get('/clients/away'))[0];
    await expect.poll(client, PATIENT).toMatchObject({ conn_state: 'disconnected' });
    await publish('a', 'waiting');

    await queue.goto(`${site.url}/#/queues/client%3Aaway`);
    await expect.poll(() => rowsOf(queue, 'First messages'), PATIENT).toHaveLength(3);
    const rows = await rowsOf(queue, 'First messages');
    expect(rows.map((row) => row.includes('In flight'))).toEqual([true, true, false]);
    expect(rows.join()).not.toContain('1970');
    await press(queue, 'Purge');
    await sees(queue, '1 message of client:away is dropped for good.');
    await sees(queue, '2 messages stay: they were sent, and the receiver has yet to acknowledge them.');
    await picture(queue, 'purge-in-flight');
    await save(queue, 'Purge');
    await sees(queue, '1 dropped.');

    await press(queue, 'Purge');
    await sees(queue, '0 messages of client:away are dropped for good.');
    await queue.getByLabel(/^End the session instead/).check();
    await sees(queue, '2 messages of client:away are dropped for good.');
    await save(queue, 'End the session');
    await sees(queue, 'The session of away has ended. Messages dropped: 2');
    expect(site.gateway.broker.client('away')).toBeUndefined();
  });

  test('"Disconnected since" stays over a restart', async () => {
    const { site, page, get } = await visit('', 'clients');
    const device = site.wire();
    await device.connect('away', null, true);
    await device.end();
    const client = async () => (await get('/clients/away'))[0];
    await expect.poll(client, PATIENT).toMatchObject({ conn_state: 'disconnected' });
    const { since } = await client();
    await expect.poll(() => Date.now() - since, PATIENT).toBeGreaterThan(5000);
    await site.start();
    await page.goto(`${site.url}/#/clients/away`);
    const shown = await page.locator('dt:has-text("Disconnected since") + dd').innerText();
    const read = await page.evaluate((text) => Date.parse(text), shown);
    expect(Math.abs(read - since), shown).toBeLessThan(2500);
  });

  test('a question gives a large number exactly', async () => {
    const server = `server = "mqtt-tcp://127.0.0.1:${await freePort()}"`;
    const { site, page } = await visit(
      `bridges.mqtt.up { ${server}, forwards = [{ local_topic = a, qos = 1 }], queue.max_count = 20000 }`,
      'queues/mqtt%3Aup',
    );
    const batch = Array.from({ length: 772 }, () => ({ topic: 'a', payload: '1', qos: 0 }));
    for (let i = 0; i < 16; i++) await site.call('POST', '/mqtt/publish_batch', batch);
    await press(page, 'Purge');
    await sees(page, '12,352 messages of mqtt:up are dropped for good.');
  });

  test('Proxy lists the steps in the order in which they decide, with all that they depend on', async () => {
    const pools = ['a', 'b'].map((name) => `upstreams.${name}.servers = [{ addr = "127.0.0.1:9" }]`).join('\n');
    const { page } = await visit(
      `${pools}
      proxy.front {
        bind = "127.0.0.1:0", default = b, split_key = "$username"
        routes = [{ match { clientid = "~^test-" }, split = [{ percent = 10, upstream = a }] }]
        map {
          source = "$clientid", hostnames = true, ignore_case = true
          values { "~^x" = a, "*.plant" = a, "*.hall.plant" = b, "one.hall.plant" = a }
        }
      }`,
      'proxy',
    );
    await expect
      .poll(() => textsOf(page.locator('.block')), PATIENT)
      .toEqual([
        expect.stringMatching(/a \(10 %\), the rows below \(90 %\) divided by a hash of .*username/),
        expect.stringContaining('= one.hall.plant ignores case a'),
        expect.stringContaining('= *.hall.plant ignores case b'),
        expect.stringContaining('= *.plant ignores case a'),
        expect.stringContaining('= ~^x a'),
        'all other clients b',
      ]);
    await picture(page, 'proxy-order');
  });

  test('a proxy without upstreams has its page, and a reload that would refuse its clients warns', async () => {
    const port = await freePort();
    const { site, page } = await visit(`proxy.front { bind = "127.0.0.1:${port}", default = local }`, 'overview');
    await page.getByRole('link', { name: 'Proxy' }).click();
    await page.getByRole('row', { name: 'all other clients local' }).waitFor();
    await site.wire(port).connect('press-3');
    site.write(
      'site.conf',
      fileOf(site).replace('default = local', 'default = local, deny = [{ clientid = "~^press-" }]'),
    );
    await page.getByRole('link', { name: 'Configuration' }).click();
    await press(page, 'Reload the file');
    await sees(
      page,
      'the proxy front would refuse 1 of its connected clients when they connect again, such as "press-3"',
    );
    await picture(page, 'proxy-refuses');
  });

  test('Recording draws the numbers behind ten topics of text, and its legend has a value for each line', async () => {
    const { page, get, publish } = await visit('record.topics = "m/#"', 'recording');
    for (let i = 0; i < 12; i++) await publish(`m/a${i}`, 'text');
    await publish('m/x', '7');
    await page.getByText('10m', { exact: true }).click();
    // The second line has its point in a later step.
    const first = Date.now();
    await expect.poll(() => Date.now() - first, PATIENT).toBeGreaterThan(3100);
    await publish('m/y', '9');
    await expect.poll(async () => (await get('/recording')).messages, PATIENT).toBe(14);
    await press(page, 'Draw');
    await expect
      .poll(() => page.locator('.legend').textContent(), PATIENT)
      .toMatch(/^mean over 3 ?s:m\/x 7( \(about .* ago\))?m\/y 9/);
    await picture(page, 'recording-numbers');
  });

  test('Configuration marks a key that was reset, and hands it back to the file', async () => {
    const { site, page, get } = await visit('mqtt.max_inflight_window = 5', 'configuration');
    const window = async () => (await get('/config')).mqtt.max_inflight_window;
    await press(page, 'Reset mqtt.max_inflight_window to its default');
    await press(page, 'Apply');
    await sees(page.locator('.setting', { hasText: 'max_inflight_window' }), 'overrides the file');
    await picture(page, 'configuration-overrides');
    await site.reload(fileOf(site).replace('window = 5', 'window = 7'));
    expect(await window()).not.toBe(7);
    await press(page, 'Hand mqtt.max_inflight_window back to the file');
    await expect.poll(window, PATIENT).toBe(7);
    await page.getByText('overrides the file').waitFor({ state: 'hidden' });
  });

  test('Configuration keeps an edit over a change of language, and blames it for no earlier restart', async () => {
    const { site, page, get } = await visit('mqtt.max_inflight_window = 5', 'configuration');
    await site.call('POST', '/config?keep=true', { values: { 'http_server.limit_conn': 40 } });
    await sees(page, 'Still in force: 32');
    await press(page, 'Change mqtt.max_inflight_window');
    await page.locator('.setting input').fill('9');
    await press(page, '中文');
    await page.getByRole('heading', { name: '配置', exact: true }).waitFor();
    expect(await page.locator('.setting input').inputValue()).toBe('9');
    await picture(page, 'configuration-chinese');
    await press(page, 'English');
    await press(page, 'Apply');
    await sees(page, 'Applied and saved.');
    expect(await page.getByText('Requires a restart:').count()).toBe(0);
    expect((await get('/config')).mqtt.max_inflight_window).toBe(9);
  });

  test('the live test of `every` joins its topics, and its row on Drops adds up', async () => {
    const { page, tab, get, publish } = await visit(
      'rules.all { from = "m/+", every = 1s, hold = 1m, to = "joined" }',
      'rules',
    );
    await press(page, 'Test this rule');
    await page.getByRole('button', { name: /^Test with the messages/ }).click();
    await expect
      .poll(async () => {
        for (const [topic, value] of Object.entries({ 'm/a': '1', 'm/b': '2' })) await publish(topic, value);
        return rowsOf(page, 'Live messages');
      }, PATIENT)
      .toContainEqual(expect.stringMatching(/joined.*"a": ?1, ?"b": ?2/));
    await page.getByRole('region', { name: 'Live messages' }).scrollIntoViewIfNeeded();
    await picture(page, 'every-live');

    await expect.poll(async () => (await get('/rules/all')).passed, PATIENT).toBeGreaterThan(1);
    const row = (await tab('drops')).getByRole('row', { name: /^rule:all/ });
    await row.waitFor();
    const [offered, ...rest] = (await row.getByRole('cell').allInnerTexts()).slice(1).map(Number);
    expect(offered).toBeGreaterThan(0);
    expect(rest.reduce((sum, n) => sum + n)).toBe(offered);
  });

  test('a card shows the settings of a rule as they were written', async () => {
    const { page } = await visit(
      `bridges.nng.pub.out.pub_url = "ipc://{dir}/out.ipc"
      rules.slow { from = "a", to = "renamed", to_nng = out, throttle = 1h }
      rules.all { from = "m/+", every = 1m, hold = 0, to = "joined" }`,
      'rules',
    );
    for (const text of ['nng:out (renamed)', 'At most one message every', /^1h$/, /^1m$/, 'until the next message'])
      await sees(page, text);
    await picture(page, 'rule-cards');
  });

  test('Messages says that its list is paused under the pointer', async () => {
    const { page, publish } = await visit('', 'messages');
    await page.getByLabel('Topic filter').fill('a');
    await press(page, 'Subscribe');
    await sees(page, /^Live$/);
    await publish('a', 'first');
    await page.locator('.live-list li').hover();
    await sees(page, 'Paused under the pointer');
    await publish('a', 'second');
    await picture(page, 'messages-held');
    await page.mouse.move(0, 0);
    await sees(page.locator('.live-list'), 'second');
    await sees(page, /^Live$/);
  });

  test('on a phone, Topics keeps the name of a field on one line', async () => {
    const { page, publish } = await visit('', 'topics', PHONE);
    await page.getByRole('searchbox').waitFor();
    const payload = JSON.stringify({ temperature: 21.5, note: 'a long text without an end '.repeat(8) });
    await publish('plant', payload);
    await page.locator('.branch').getByText('plant').click();
    const name = page.locator('.values-box td').getByText('temperature', { exact: true });
    await expect.poll(() => publish('plant', payload).then(() => name.count()), PATIENT).toBe(1);
    await name.scrollIntoViewIfNeeded();
    const lines = await name.evaluate((cell) => {
      const range = cell.ownerDocument.createRange();
      range.selectNodeContents(cell);
      return new Set([...range.getClientRects()].map(({ bottom }) => Math.round(bottom))).size;
    });
    expect(lines).toBe(1);
    await picture(page, 'topics-phone-fields');
  });

  test('"Check a permission" denies an anonymous client that cannot connect', async () => {
    const { page } = await visit('auth { allow_anonymous = false, password { ann = secret } }', 'security');
    await page.getByLabel('Client id').fill('nobody');
    await page.getByLabel('Topic', { exact: true }).fill('a');
    await press(page, 'Explain');
    await sees(page.locator('.verdict'), /denied/i);
    await sees(page, 'clients without a user name cannot connect');
    await page.locator('.verdict').scrollIntoViewIfNeeded();
    await picture(page, 'explain-anonymous');
    await page.getByLabel(/^User/).last().fill('ann');
    await press(page, 'Explain');
    await sees(page.locator('.verdict'), /allowed/i);
  });
});
