// In a real browser: an action has the result that the user has meant, and each page gives the true figure and advice.
// All tests but the last share one gateway and one page, each with names of its own.
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Site } from '../gateway/site.ts';
import { buildPages, launch, missing, open, picture } from '../harness/browser.ts';
import { TestClient } from '../harness/client.ts';
import { freePort } from '../harness/port.ts';
import { press, SKIPPED, save, sees } from './console-visit.ts';

const PATIENT = { timeout: 30_000 };
const alarmRule = (name: string): string =>
  `rules.${name} { from = "${name}/+", where = "payload == 'open'", for = 1s, to = "alarm/${name}/{1}", retain = true }`;

describe.skipIf(missing !== null)(`the results of the console${SKIPPED}`, { timeout: 120_000 }, () => {
  const site = new Site();
  let browser: Browser;
  let page: Page;
  let base: string;
  let proxyPort: number;

  const get = async (where: string) => (await site.call('GET', where)).data;
  const publish = (topic: string, payload: string) => site.call('POST', '/mqtt/publish', { topic, payload, qos: 1 });
  const show = async (place: string): Promise<void> => {
    await page.goto('about:blank');
    await page.goto(`${site.url}/#/${place}`);
  };
  const card = (rule: string): Locator => page.locator('section.panel', { has: page.locator('h2', { hasText: rule }) });
  const focused = (): Promise<string> =>
    page.evaluate('document.activeElement.getAttribute("aria-label") ?? document.activeElement.tagName');
  const raise = async (rule: string, count: number): Promise<void> => {
    for (let i = 0; i < count; i++) await publish(`${rule}/${i}`, 'open');
    await expect.poll(() => get(`/rules/${rule}`), PATIENT).toMatchObject({ active: count });
  };

  beforeAll(async () => {
    await buildPages();
    browser = await launch();
    proxyPort = await freePort();
    base = `listeners.tcp { bind = "127.0.0.1:0", allow_anonymous = true }, persistence.path = "{dir}/store.db"
      http_server { port = 0, auth_type = no_auth }, auth { allow_anonymous = false, password.ann = pw-ann }
      record.topics = "m/#", mqtt.max_topic_alias = 5
      ${alarmRule('door')}
      ${alarmRule('lid')}
      rules.quiet { from = "quiet/one", silent_for = 1s, to = "alarm/quiet" }
      tables.readings.path = "{dir}/readings.db"
      rules.rows { from = "row/+", set.temp = "payload.temp", to_table = readings }
      bridges.nng.push.jobs { enable = true, push_url = "inproc://results", spool = 1MB, forwards = [{ local_topic = job }] }
      upstreams.closed.servers = [{ addr = "127.0.0.1:${await freePort()}", down = true }]
      upstreams.other.servers = [{ addr = "127.0.0.1:${await freePort()}" }]\n`;
    await site.start(base);
    base += `upstreams.own.servers = [{ addr = "127.0.0.1:${site.gateway.bound[0].port}" }]
      proxy.front { bind = "127.0.0.1:${proxyPort}", default = own }\n`;
    expect(await site.reload(base)).toMatchObject({ ok: true });
    ({ page } = await open(browser, site.url));
    page.setDefaultTimeout(30_000);
  }, 240_000);
  afterAll(async () => {
    await browser?.close();
    await site.remove();
  });

  test('a double click on Forget ends one alarm, and only after a question', async () => {
    await raise('door', 3);
    await show('rules');
    await page.getByRole('button', { name: 'Forget door/0' }).dblclick({ delay: 100 });
    await sees(page.getByRole('dialog'), 'sends an all-clear');
    expect(await get('/rules/door/alarms')).toHaveLength(3);
    await page.getByRole('button', { name: 'End the alarm' }).dblclick({ delay: 100 });
    await sees(card('door'), '2 active alarms');
    expect(await get('/rules/door/alarms')).toMatchObject([{ topic: 'door/1' }, { topic: 'door/2' }]);
    await page.getByRole('button', { name: 'Forget door/1' }).dispatchEvent('click', { detail: 2 });
    await press(page, 'Forget door/2');
    await save(page, 'End the alarm');
    await sees(card('door'), /^1 active alarm$/);
    expect(await get('/rules/door/alarms')).toMatchObject([{ topic: 'door/1' }]);
  });

  test.each([
    ['lid', 'lid/1', 2],
    ['quiet', 'quiet/one', 1],
  ])('the alarms of %s stay listed while the rule is off, and its removal warns', async (rule, topic, count) => {
    if (rule === 'lid') await raise(rule, count);
    await show('rules');
    await sees(card(rule), new RegExp(`^${topic}$`));
    await page.getByRole('switch', { name: `Rule ${rule} on` }).click();
    // Only this rule has had messages, so only its dry run lists a cut.
    if (rule === 'lid') await press(page.getByRole('alertdialog'), 'Apply anyway');
    await sees(card(rule), 'These alarms stay raised while the rule is off.');
    await sees(card(rule).getByRole('table'), topic);
    await press(page, `Remove rule ${rule}`);
    await press(page.getByRole('dialog'), 'Remove');
    await sees(page, `the rule ${rule} has raised alarms (${count} in all)`);
    await show('overview');
    await page.locator('main').getByRole('link', { name: rule, exact: true }).first().waitFor();
  });

  test('a key leaves an edit of the file waiting, and a reload says that the kept key overrides an edit', async () => {
    onTestFinished(async () => void (await site.reload(base)));
    site.write('site.conf', `${base}mqtt.max_qos = 1, mqtt.max_topic_alias = 6`);
    await show('configuration/mqtt.max_topic_alias');
    await press(page, 'Reset mqtt.max_topic_alias to its default');
    await press(page, 'Apply');
    const notice = page.locator('.notice.bad');
    await sees(notice, 'edits that are not loaded');
    expect(site.config.mqtt.maxQos).toBe(2);
    const [main, box] = [await page.locator('main').boundingBox(), await notice.boundingBox()];
    expect(box?.y).toBeGreaterThanOrEqual((main?.y ?? 0) + (main?.height ?? 0));
    await picture(page, 'unloaded-edits');
    await press(page, 'Reload the file');
    await sees(page.getByRole('alertdialog'), 'because a kept change removes it');

    await press(page, 'Cancel');
    await page.getByRole('link', { name: 'Drops' }).click();
    await notice.waitFor({ state: 'hidden' });
  });

  test('the audit log names a role, and tells setting a key from resetting it', async () => {
    await site.call('PUT', '/users/eve?dry_run=true', { role: 'operator', password: 'eve-password' });
    await site.call('POST', '/config?dry_run=true', { values: { 'auth.password.role': 'admin' } });
    for (const value of ['info', 'null']) await site.call('POST', '/config', { values: { 'log.level': value } });
    await site.call('POST', '/config/patch', { unset: ['log.level'] });
    await show('security');
    for (const keys of [
      'role=operator password',
      'auth.password.role',
      'log.level',
      'log.level=null',
      'unset:log.level',
    ])
      await page.getByRole('cell', { name: keys, exact: true }).waitFor();
  });

  test('a text of a map goes before the mask that also stands for it', async () => {
    onTestFinished(async () => void (await site.reload(base)));
    await site.reload(`${base}proxy.front.map { hostnames = true, values { ".site.eu" = other, "site.eu" = own } }`);
    await show('proxy');
    await page
      .getByRole('row', { name: /site\.eu.* own/ })
      .first()
      .waitFor();
    const device = site.wire(proxyPort);
    expect(await device.connect('site.eu')).toMatch(/^0 /);
    await device.end();
  });

  test.each([
    ['a pool that is down', 'default = closed'],
    ['the built-in broker, which wants a login', 'default = local'],
    ['a filter that needs a user name', `inspect = true, filter.prefix = "\${username}/"`],
  ])('a reload warns if the proxy would send a device to %s', async (_, keys) => {
    const device = site.wire(proxyPort);
    onTestFinished(async () => void (await device.end().then(() => site.reload(base))));
    expect(await device.connect('press-3')).toMatch(/^0 /);
    const healthy = await site.reload(`${base}proxy.front.default = other`, { dryRun: true });
    expect(JSON.stringify(healthy)).not.toContain('would refuse');
    site.write('site.conf', `${base}proxy.front { ${keys} }`);
    await show('configuration');
    await press(page, 'Reload the file');
    await sees(page, 'the proxy front would refuse 1 of its connected clients');
    await press(page, 'Apply anyway');
    await sees(page, 'Configuration file reloaded.');
    expect(await site.wire(proxyPort).connect('press-4')).not.toMatch(/^0 /);
  });

  test('broken JSON for a table counts as an error, and nobody is advised to retry it', async () => {
    for (const payload of ['{"temp":1}', '{"temp":', '{"temp":2}', '{"te']) await publish('row/a', payload);
    await show('rules');
    for (const text of ['4 received', '2 sent', '2 error']) await sees(card('rows'), text);
    for (const place of ['overview', 'queues/table%3Areadings']) {
      await show(place);
      if (place !== 'overview') await page.getByRole('button', { name: /^Dead letters/ }).click();
      await sees(page, 'Export or purge what a rule could not read.');
    }
  });

  test.each([
    ['m/nul', '10\0'],
    ['m/json-nul', '{"t":10}\0'],
    ['m/quoted', '{"t":"10"}'],
  ])('the chart of %s has its number', async (topic, payload) => {
    await publish(topic, payload);
    await expect.poll(() => get(`/recording/topics?topic=${topic}`), PATIENT).toHaveLength(1);
    await show('topics');
    await page.getByRole('searchbox').fill(topic);
    await page.getByRole('button', { name: new RegExp(`^${topic.slice(2)} `) }).click();
    await sees(page.getByRole('region', { name: 'Recorded messages' }).locator('.legend'), `${topic} 10`);
  });

  test("the legend has a dash long after a topic's last value", async () => {
    await publish('m/line/early', '7');
    const first = Date.now();
    // The second point must lie in a later step of the chart.
    await expect.poll(() => Date.now() - first, PATIENT).toBeGreaterThan(6100);
    await publish('m/line/late', '9');
    await expect.poll(() => get('/recording/topics?topic=m/line/%23'), PATIENT).toHaveLength(2);
    await show('recording');
    await page.getByLabel('Topic filter').fill('m/line/#');
    await page.getByText('10m', { exact: true }).click();
    await press(page, 'Draw');
    const legend = () => page.locator('.legend').textContent();
    await expect.poll(legend, PATIENT).toMatch(/^mean over 3 ?s:m\/line\/early 7( \(about .* ago\))?m\/line\/late 9/);
    const plot = page.locator('.u-over');
    await plot.hover({ position: { x: ((await plot.boundingBox())?.width ?? 0) - 2, y: 20 } });
    await expect.poll(legend, PATIENT).toMatch(/early –m\/line\/late 9/);
  });

  test('the messages in flight that a purge leaves have their age, and the focus stays in the page', async () => {
    const device = new TestClient(site.gateway.bound[0].port, { manual: true });
    onTestFinished(() => device.destroy());
    await device.connect('slow', null, true, { properties: { sessionExpiryInterval: 3600, receiveMaximum: 1 } });
    await device.subscribe('slow');
    for (const payload of ['sent', 'waiting']) await publish('slow', payload);
    await show('queues/client%3Aslow');
    await press(page, 'Purge');
    await save(page, 'Purge');
    await sees(page, '1 dropped.');
    const age = page.locator('dt:has-text("Oldest message") + dd');
    await expect.poll(() => age.innerText(), PATIENT).toMatch(/^[1-9][\d.]* ?s/);
    expect(await focused()).not.toBe('BODY');
  });

  test('a purged message is counted as purged', async () => {
    await publish('job', 'one');
    await show('queues');
    await page.getByRole('link', { name: /jobs$/ }).click();
    await press(page, 'Purge');
    await save(page, 'Purge');
    await page.getByRole('button', { name: 'Purge' }).waitFor({ state: 'hidden' });
    await expect.poll(focused, PATIENT).toBe('MAIN');
    await show('drops');
    await page.getByRole('row', { name: /jobs purged/ }).waitFor();
    await show('bridges');
    await sees(page, '1 dropped: purged');
  });

  test('the form of a push says what each QoS does, and gives the focus back', async () => {
    await show('bridges');
    await press(page, 'Change bridge jobs');
    const choices = page.getByRole('dialog').getByLabel('QoS', { exact: true }).locator('option');
    await expect
      .poll(() => choices.allTextContents(), PATIENT)
      .toEqual(['default: keep until read', '0: do not keep', '1: publishers wait', '2: publishers wait']);
    await picture(page, 'push-qos');
    await save(page, 'Cancel');
    await expect.poll(focused, PATIENT).toBe('Change bridge jobs');
  });

  test('the rule form keeps the focused field in sight, explains tables, and takes hex as it is copied', async () => {
    await page.setViewportSize({ width: 1000, height: 500 });
    onTestFinished(() => page.setViewportSize({ width: 1280, height: 860 }));
    await show('rules');
    await press(page, 'Change rule rows');
    const form = page.getByRole('dialog');
    await sees(form, 'Tables are declared in the configuration file.');
    const footer = await form.locator('footer').boundingBox();
    for (let i = 0; i < 14; i++) {
      await page.keyboard.press('Tab');
      const field = await form.locator(':focus').boundingBox();
      if ((await form.locator('.dialog-body :is(input, select):focus').count()) > 0)
        expect((field?.y ?? 0) + (field?.height ?? 0)).toBeLessThanOrEqual(footer?.y ?? 0);
    }
    await press(form, 'Test this rule');
    await press(form, 'Hex');
    for (const [hex, temp] of [
      ['0x7b2274656d70223a337d', 3],
      ['7b:22:74:65:6d:70:22:3a:34:7d', 4],
    ] as const) {
      await form.locator('.tester').getByLabel('Payload').fill(hex);
      await sees(form.locator('.result'), `"temp":${temp}`);
    }
    await save(page);
    await expect.poll(focused, PATIENT).toBe('Change rule rows');
  });

  test('the login page notices the first user', async () => {
    const closed = new Site();
    onTestFinished(() => closed.remove());
    const conf = 'listeners.tcp.bind = "127.0.0.1:0", http_server { port = 0, auth_type = basic }\n';
    await closed.start(`${conf}http_server.users.old { password = old-password, enable = false }`);
    await page.goto(closed.url);
    await sees(page, 'This console has no user yet.');
    await closed.reload(`${conf}http_server.users.boss { password = boss-password, role = admin }`);
    await page.getByText('This console has no user yet.').waitFor({ state: 'hidden' });
    await page.getByRole('button', { name: 'Log in' }).waitFor();
  });
});
