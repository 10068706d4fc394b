// History in a real browser: long-range charts with tooltips, events, and recorded messages as a list, as a chart and
// replayed. See harness/browser.ts for the screenshot folder.
import mqtt, { type MqttClient } from 'mqtt';
import type { Browser, Page, Route } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { buildPages, faults, launch, missing, type Opened, open, picture } from '../harness/browser.ts';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { freePort } from '../harness/port.ts';

const folder = tempFolder();
const CONF = `listeners.tcp { bind = "127.0.0.1:0" }
persistence { path = "${folder}/data/t.db" }
record { topics = ["plant/#"] }
http_server { port = 0 }
`;
const STOP_MS = 30_000;

let gateway: TestGateway;
let browser: Browser;
let client: MqttClient;
let stoppedMs = 0;
let opened: Opened | null = null;

async function start(): Promise<void> {
  gateway = await testGateway(CONF, STOP_MS);
  client = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { reconnectPeriod: 0 });
}

async function console(title: string, more: Parameters<typeof open>[2] = {}): Promise<Page> {
  const http = String(gateway.messages.find(({ id }) => id === 'GW-READY')?.fields?.http);
  opened = await open(browser, `http://${http}/`, more);
  const { page } = opened;
  const pages = page.getByRole('navigation', { name: 'Pages', exact: true });
  await pages.getByRole('link', { name: title, exact: true }).click();
  await page.getByRole('heading', { level: 1, name: title, exact: true }).waitFor();
  return page;
}

/** Holds the requests for `url` back, for the test to answer. */
async function holdBack(page: Page, url: RegExp): Promise<Route[]> {
  const held: Route[] = [];
  await page.route(url, (route) => void held.push(route));
  return held;
}

describe.skipIf(missing !== null)(`history in the console${missing === null ? '' : `: ${missing}`}`, () => {
  beforeAll(async () => {
    await buildPages();
    await start();
    for (let i = 0; i < 30; i++)
      await client.publishAsync(`plant/${i % 2}`, JSON.stringify({ temperature: 20 + i }), { qos: 1 });
    await client.endAsync();
    // Restart: everything shown from here on was persisted.
    await gateway.stop();
    stoppedMs = Date.now();
    await start();
    browser = await launch();
  });

  afterEach(async () => {
    expect(opened?.complaints).toEqual([]);
    await opened?.page.context().close();
    opened = null;
  });

  afterAll(async () => {
    await client?.endAsync(true);
    await browser?.close();
    await gateway?.stop();
  });

  test('one-hour charts include data from before the restart, and show time and values on hover', async () => {
    const page = await console('Overview');
    const history = page.waitForResponse(/history\?from=-60m/);
    await page.getByRole('group', { name: 'Chart range' }).getByRole('button', { name: '1h' }).click();
    const chart = page.getByRole('img', { name: /^Connections/ });
    await chart.locator('canvas').waitFor();
    const figure = page.locator('figure.chart', { has: chart });
    const { data } = (await (await history).json()) as { data: { times: number[] } };
    expect(data.times[0]).toBeLessThanOrEqual(stoppedMs);
    await page.getByRole('img', { name: /^Connections\. [^:]+: \d/ }).waitFor();
    // A real pointer would leave the chart whenever the page scrolls or an alarm appears above it.
    await page.evaluate(`{
      const over = document.querySelector('[aria-label^=Connections] .u-over');
      const { x, y, width, height } = over.getBoundingClientRect();
      for (const type of ['mouseenter', 'mousemove'])
        over.dispatchEvent(new MouseEvent(type, { clientX: x + width / 2, clientY: y + height / 2 }));
    }`);
    expect(await figure.locator('.chart-time').textContent()).toMatch(/\d\d:\d\d:\d\d/);
    expect(await faults(page)).toEqual([]);
    await picture(page, 'overview-hour');
  });

  test('ten-minute charts show history without any live sample', async () => {
    const page = await console('Overview');
    await page.route('**/api/v4/events*', () => {});
    await page.reload();
    await page.getByRole('img', { name: /^Connections\. [^:]+: \d/ }).waitFor();
  });

  test('events from before the restart are there, by kind and text', async () => {
    const page = await console('Events');
    await expect.poll(() => page.locator('.log-line', { hasText: 'ready' }).count()).toBe(2);
    // Nobody logs in here; an alarm may come from a busy machine.
    await page.getByLabel('Kind').selectOption('login');
    await page.getByText('No events in this period.').waitFor();
    await page.getByLabel('Kind').selectOption('gateway');
    await page.getByLabel('Text or field').fill('stops');
    await expect.poll(() => page.locator('.log-line').count()).toBe(1);
    expect(await faults(page)).toEqual([]);
    await picture(page, 'events');
  });

  test('older events of one search are not appended to the next', async () => {
    const page = await console('Events');
    await page.locator('.log-line').first().waitFor();
    const held = await holdBack(page, /\/happenings\?/);
    const answer = async (n: number, text: string, next: number | null): Promise<void> => {
      await expect.poll(() => held.length).toBeGreaterThan(n);
      const data = [{ id: n, time: 0, kind: 'gateway', level: 'info', text, fields: {} }];
      await held[n].fulfill({ json: { code: 0, data, meta: { next } } });
    };
    await page.getByLabel('Text or field').fill('a');
    await answer(0, 'first of a', 1);
    await page.getByRole('button', { name: 'Older events' }).click();
    await page.getByLabel('Text or field').fill('b');
    await answer(2, 'first of b', 1);
    await page.getByText('first of b').waitFor();
    await answer(1, 'second of a', null);
    await page.getByRole('button', { name: 'Older events' }).click();
    await answer(3, 'second of b', null);
    await page.getByText('second of b').waitFor();
    expect(await page.locator('.log-line [lang=en]').allTextContents()).toEqual(['first of b', 'second of b']);
  });

  test('a paused log counts new lines, also when it keeps no more', async () => {
    const page = await console('Overview');
    const line = { time: 0, level: 'info', msgid: 'GW-READY', text: 'a line', fields: {} };
    await page.route(/\/log\?/, (route) => route.fulfill({ json: { code: 0, data: new Array(2000).fill(line) } }));
    const streams = await holdBack(page, /\/events\?kinds=log$/);
    await page.getByRole('link', { name: 'Log', exact: true }).click();
    await page.locator('.log-line').first().waitFor();
    await page.getByRole('button', { name: 'Pause' }).click();
    await page.getByText('Paused: 0 new lines').waitFor();
    await expect.poll(() => streams.length).toBe(1);
    const body = `event: log\ndata: ${JSON.stringify({ ...line, time: 1 })}\n\n`.repeat(3);
    await streams[0].fulfill({ contentType: 'text/event-stream', body });
    await expect.poll(() => page.getByText('Paused:').textContent()).toBe('Paused: 3 new lines');
  });

  test('a dialog is sent once, however often Save or Enter is pressed', async () => {
    const page = await console('Rules');
    const held = await holdBack(page, /\/rules\/once\?/);
    await page.getByRole('button', { name: 'Add a rule' }).click();
    const form = page.getByRole('dialog');
    await form.getByLabel('Name').fill('once');
    await form.getByRole('button', { name: 'Save' }).dblclick();
    await form.getByLabel('Name').press('Enter');
    await expect.poll(() => held.length).toBeGreaterThan(0);
    await held[0].fulfill({ json: { code: 0 } });
    await expect.poll(() => held.length).toBeGreaterThan(1);
    await held[1].fulfill({ json: { code: 0 } });
    await page.getByText('Rule once added.').waitFor();
    expect(held.map((route) => route.request().url().includes('dry_run'))).toEqual([true, false]);
  });

  test('the disk shows the daily writes from the first minute on', async () => {
    const page = await console('Overview');
    const store = { enable: true, state: 'ok', written_bytes: 1024, written_bytes_per_day: 5e6 };
    const latency = { bounds: [], counts: [] };
    const body = `event: stats\ndata: ${JSON.stringify({ time: Date.now(), uptime_ms: 60_000, latency, store })}\n\n`;
    await page.route(/\/events\?/, (route) => route.fulfill({ contentType: 'text/event-stream', body }));
    await page.reload();
    await expect.poll(() => page.locator('.tile', { hasText: 'Disk' }).textContent()).toMatch(/writes .* a day/);
  });

  test('recorded messages are listed, drawn, and published again', async () => {
    const page = await console('Recording');
    await page.getByLabel('Topic filter').fill('plant/1');
    await expect.poll(() => page.locator('.recorded > li').count()).toBe(15);
    await page.locator('.recorded > li').first().getByRole('button').click();
    await page.locator('.recorded-one').getByText('"temperature": 49').waitFor();
    await page.getByLabel('JSON field').fill('temperature');
    await page.getByRole('button', { name: 'Draw' }).click();
    await page.getByRole('img', { name: /^temperature\. plant\/1: \d+/ }).waitFor();
    await client.subscribeAsync('again/#', { qos: 1 });
    const came: string[] = [];
    client.on('message', (topic, payload) => came.push(`${topic} ${payload}`));
    await page.getByLabel('Topic prefix').fill('again/');
    await page.getByLabel('Speed').selectOption('0');
    await page.getByRole('button', { name: 'Publish again' }).click();
    await page.getByText('15 published').waitFor();
    await expect.poll(() => came.length).toBe(15);
    expect(came[0]).toBe('again/plant/1 {"temperature":21}');
    expect(await faults(page)).toEqual([]);
    await picture(page, 'recording');
  });

  test('a recorded topic shows its history below its values: messages and a numeric chart', async () => {
    const page = await console('Topics');
    await client.publishAsync('plant/9', JSON.stringify({ site: { t: 7 }, name: 'a' }), { qos: 1, retain: true });
    await page.getByRole('searchbox').fill('plant/9');
    await page.getByRole('button', { name: /^9 / }).click();
    await expect
      .poll(async () => {
        const url = new URL('/api/v4/recording/messages?topic=plant/9', page.url());
        return ((await (await page.request.get(url.href)).json()) as { data: unknown[] }).data.length;
      })
      .toBe(1);
    // Selecting a topic loads its history.
    await page.getByRole('searchbox').fill('plant');
    // The branch below again/ is listed before it.
    await page
      .getByRole('button', { name: /^plant/ })
      .last()
      .click();
    await page.getByRole('button', { name: /^9 / }).click();
    const history = page.getByRole('region', { name: 'Recorded messages' });
    await expect.poll(() => history.locator('.recorded > li').count()).toBe(1);
    await history.getByRole('img', { name: /^site\.t\. plant\/9: 7/ }).waitFor();
    await history.locator('.recorded > li').getByRole('button').click();
    await history.locator('.recorded-one').getByText('"t": 7').waitFor();
    const headings = page.locator('h3', { hasText: /^(Retained message|Recorded messages)$/ });
    await expect.poll(() => headings.allTextContents()).toEqual(['Retained message', 'Recorded messages']);
    expect(await faults(page)).toEqual([]);
  });

  test('a topic shows its last message from before it was opened, changed values and a chart', async () => {
    const page = await console('Topics');
    const publish = (t: number): Promise<unknown> =>
      client.publishAsync('hall/1', JSON.stringify({ t, name: 'north' }), { qos: 1 });
    await publish(20);
    await page.getByRole('searchbox').fill('hall/1');
    await page.getByRole('button', { name: /^1 \{"t":20/ }).click();
    const values = page.getByRole('region', { name: 'Values' });
    await values.getByText('20', { exact: true }).waitFor();
    await publish(21);
    await values.locator('tr.changed', { hasText: '21' }).waitFor();
    expect(await values.locator('tr.changed').count()).toBe(1);
    await page.getByRole('img', { name: /^t\. value: 21/ }).waitFor();
    await page.getByRole('group', { name: 'Show payload as' }).first().getByRole('button', { name: 'CBOR' }).click();
    await page.getByText('Not valid CBOR.').waitFor();
    expect(await faults(page)).toEqual([]);
    await picture(page, 'topic-value');
  });

  test.each([
    ['CBOR', 'a3011bffffffffffffffff6162420102617ac101', '"z": 1(1)'],
    ['MessagePack', '8301cfffffffffffffffffa162c4020102a17ad6ff00000001', '"z": "1970-01-01T00:00:01.000000000Z"'],
  ])('%s is shown with its big integers, bytes and keys', async (name, hex, last) => {
    const page = await console('Topics');
    await client.publishAsync(`packed/${name}`, Buffer.from(hex, 'hex'), { qos: 1 });
    await page.getByRole('searchbox').fill(`packed/${name}`);
    await page.getByRole('button', { name: new RegExp(`^${name} `) }).click();
    await page.getByRole('group', { name: 'Show payload as' }).first().getByRole('button', { name }).click();
    await page.getByText(`{ "1": 18446744073709551615, "b": "0x0102", ${last} }`).waitFor();
    expect(await faults(page)).toEqual([]);
    await picture(page, `topic-${name}`);
  });

  test('a message is published with all properties from a template that the browser keeps', async () => {
    const page = await console('Messages');
    await page.getByLabel('Topic', { exact: true }).fill('tpl/1');
    await page.getByLabel('Payload', { exact: true }).fill('hello');
    await page.getByText('Properties', { exact: true }).click();
    await page.getByLabel('User properties').fill('unit: C');
    await page.getByLabel('Expires after (seconds)').fill('60');
    await page.getByText('Templates', { exact: true }).click();
    await page.getByLabel('Save as').fill('greeting');
    await page.getByRole('button', { name: 'Save template' }).click();
    await page.reload();
    await page.getByText('Templates', { exact: true }).click();
    await page.getByLabel('Template', { exact: true }).selectOption('greeting');
    const five = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`, {
      reconnectPeriod: 0,
      protocolVersion: 5,
    });
    await five.subscribeAsync('tpl/1');
    const came = new Promise<{ payload: string; user: unknown; expiry: unknown }>((resolve) =>
      five.once('message', (_topic, payload, packet) =>
        resolve({
          payload: payload.toString(),
          user: { ...packet.properties?.userProperties },
          expiry: packet.properties?.messageExpiryInterval,
        }),
      ),
    );
    await page.getByRole('button', { name: 'Publish', exact: true }).click();
    expect(await came).toEqual({ payload: 'hello', user: { unit: 'C' }, expiry: 60 });
    await five.endAsync(true);
  });

  test('the pages fit a phone', async () => {
    const page = await console('Recording', { viewport: { width: 390, height: 844 } }).catch(() => null);
    if (page === null) throw new Error('the page was not reached');
    await page.locator('.recorded > li').first().waitFor();
    const overflow = await page.evaluate('document.documentElement.scrollWidth - document.documentElement.clientWidth');
    expect(overflow).toBeLessThanOrEqual(0);
    await picture(page, 'recording-phone');
  });
});

describe.skipIf(missing !== null)(`logins across a restart${missing === null ? '' : `: ${missing}`}`, () => {
  const place = tempFolder();
  const conf = (port: number, password: string): string => `listeners.tcp { bind = "127.0.0.1:0" }
persistence { path = "${place}/data/t.db" }
http_server { port = ${port}, username = "admin", password = "${password}" }
`;

  async function logIn(page: Page, password: string): Promise<void> {
    await page.getByLabel('User').fill('admin');
    await page.getByLabel('Password').fill(password);
    await page.getByRole('button', { name: 'Log in' }).click();
  }

  test('logins survive a restart; a new password ends them, and form input survives the next login', async () => {
    const port = await freePort();
    const chromium = await launch();
    let running = await testGateway(conf(port, 'first-Pw'), STOP_MS);
    try {
      const { page } = await open(chromium, `http://127.0.0.1:${port}/`);
      await logIn(page, 'first-Pw');
      await page.getByRole('heading', { level: 1, name: 'Overview' }).waitFor();
      await running.stop();
      running = await testGateway(conf(port, 'first-Pw'), STOP_MS);
      await page.reload();
      await page.getByRole('heading', { level: 1, name: 'Overview' }).waitFor();
      const pages = page.getByRole('navigation', { name: 'Pages', exact: true });
      await pages.getByRole('link', { name: 'Bridges', exact: true }).click();
      await page.getByRole('button', { name: 'Add a bridge' }).click();
      await page.getByRole('dialog').getByLabel('Name').fill('half-typed');
      await running.stop();
      running = await testGateway(conf(port, 'second-Pw'));
      await page.getByText('The session has ended. Log in to continue.').waitFor();
      await picture(page, 'login-again');
      expect(await page.getByLabel('Name').isVisible()).toBe(false);
      await logIn(page, 'second-Pw');
      const name = page.getByRole('dialog').getByLabel('Name');
      await name.waitFor();
      expect(await name.inputValue()).toBe('half-typed');
    } finally {
      await chromium.close();
      await running.stop();
    }
  });
});
