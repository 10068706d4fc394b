// Operator tasks in a real browser: testing and adding a TLS bridge to mosquitto with a private CA, using only the
// form; MQTT users, groups and roles; checking the permissions of an offline client.
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import mqtt from 'mqtt';
import type { Browser, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { buildPages, faults, launch, missing, type Opened, open, picture } from '../harness/browser.ts';
import { Authority } from '../harness/certificates.ts';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { Mosquitto, programPath } from '../harness/mosquitto.ts';

const why = missing ?? (programPath('mosquitto') === null ? 'mosquitto is not installed' : null);
const BASE = `listeners.tcp { bind = "127.0.0.1:0" }
persistence { enable = false }
http_server { port = 0, username = "admin", password = "right-Pw" }
`;
const folder = tempFolder();

let authority: Authority;
let broker: Mosquitto;
let gateway: TestGateway;
/** With users that are managed at run time. */
let guarded: TestGateway;
let browser: Browser;
let opened: Opened | null = null;

async function console(at: TestGateway, title: string): Promise<Page> {
  const http = at.messages.find(({ id }) => id === 'GW-READY')?.fields?.http;
  opened = await open(browser, `http://${String(http)}/`);
  const { page } = opened;
  await page.getByLabel('User').fill('admin');
  await page.getByLabel('Password').fill('right-Pw');
  await page.getByRole('button', { name: 'Log in' }).click();
  await show(page, title);
  return page;
}

async function show(page: Page, title: string): Promise<void> {
  const pages = page.getByRole('navigation', { name: 'Pages', exact: true });
  await pages.getByRole('link', { name: title, exact: true }).click();
  await page.getByRole('heading', { level: 1, name: title, exact: true }).waitFor();
}

describe.skipIf(why !== null)(`operator tasks${why === null ? '' : `: ${why}`}`, () => {
  beforeAll(async () => {
    await buildPages();
    authority = new Authority('Plant Authority');
    const pair = authority.issue({ name: 'broker', alt: ['DNS:localhost', 'IP:127.0.0.1'] });
    const users = path.join(folder, 'users');
    writeFileSync(users, 'gw:secret\n');
    const { execFileSync } = await import('node:child_process');
    execFileSync(programPath('mosquitto_passwd') ?? 'mosquitto_passwd', ['-U', users]);
    broker = await Mosquitto.start([
      `certfile ${pair.cert}`,
      `keyfile ${pair.key}`,
      'allow_anonymous false',
      `password_file ${users}`,
    ]);
    gateway =
      await testGateway(`${BASE}bridges.nng.pub.quiet { enable = false, pub_url = "tcp://127.0.0.1:9955", forwards = [ { local_topic = "a" } ] }
`);
    const file = path.join(folder, 'dynsec.json');
    guarded = await testGateway(`${BASE}auth.dynamic_security { enable = true, file = "${file}" }\n`);
    browser = await launch();
  });

  afterEach(async () => {
    await opened?.page.context().close();
    opened = null;
  });

  afterAll(async () => {
    await browser?.close();
    await gateway?.stop();
    await guarded?.stop();
    await broker?.stop();
    authority?.remove();
  });

  test('a bridge over TLS to a broker with a private authority is tested and added in the form alone', async () => {
    const page = await console(gateway, 'Bridges');
    // A disabled listener still shows its address.
    await page.getByText('tcp://127.0.0.1:9955').waitFor();
    await page.getByRole('button', { name: 'Add a bridge' }).click();
    const form = page.getByRole('dialog');
    await form.getByLabel('Direction').selectOption('mqtt');
    await form.getByLabel('Name', { exact: true }).fill('central');
    await form.getByLabel('Server', { exact: true }).fill(`tls+mqtt-tcp://127.0.0.1:${broker.port}`);
    expect(await form.getByLabel('MQTT version').inputValue()).toBe('5');
    expect(await form.getByLabel('Durable session').isChecked()).toBe(true);
    await form.getByLabel('Local MQTT topic filter').fill('up/#');
    const test = form.getByRole('button', { name: 'Test connection' });
    const result = form.getByRole('list', { name: 'Result of the test' });

    await test.click();
    await result.getByText(/authority that is not trusted/).waitFor();
    const field = form.getByRole('textbox', { name: 'Certificate authority' });
    expect(await field.getAttribute('aria-invalid')).toBe('true');
    await picture(page, 'bridge-untrusted');

    await form.getByLabel('Read a file: Certificate authority').setInputFiles(authority.ca);
    await expect.poll(() => field.inputValue()).toContain('BEGIN CERTIFICATE');
    await test.click();
    await result.getByText(/not authorised: user name/).waitFor();
    expect(await form.getByLabel('User').getAttribute('aria-invalid')).toBe('true');

    await form.getByLabel('User').fill('gw');
    await form.getByLabel('Password', { exact: true }).fill('secret');
    await test.click();
    await result.getByText('accepted').waitFor();
    await result.getByText(/localhost, 127\.0\.0\.1 · issued by CN=Plant Authority/).waitFor();
    expect(await faults(page)).toEqual([]);
    await picture(page, 'bridge-tested');

    await form.getByRole('button', { name: 'Save', exact: true }).click();
    await form.waitFor({ state: 'detached' });
    const card = page.locator('section.panel', { hasText: 'central' });
    await card.getByText('connected').first().waitFor();

    // It carries a message, and the session at the broker is durable under its own name.
    const watcher = await mqtt.connectAsync(`mqtts://127.0.0.1:${broker.port}`, {
      ca: readFileSync(authority.ca),
      ...{ username: 'gw', password: 'secret' },
    });
    await watcher.subscribeAsync('up/#', { qos: 1 });
    const arrived = new Promise((resolve) => watcher.once('message', (topic) => resolve(topic)));
    const device = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { reconnectPeriod: 0 });
    await device.publishAsync('up/1', 'x', { qos: 1 });
    expect(await arrived).toBe('up/1');
    await device.endAsync();
    await watcher.endAsync();
    const status = gateway.gateway.bridges.list().find(({ name }) => name === 'central');
    expect(status?.clientId).toBe('tidegate-central');
    expect(status?.options).toMatchObject({
      cleanStart: false,
      connProperties: { sessionExpiryIntervalSeconds: 86_400 },
    });
    const kept = path.join(gateway.folder, 'tidegate.d', '50-console.conf');
    await expect.poll(() => existsSync(kept)).toBe(true);
    expect(statSync(kept).mode & 0o777).toBe(0o600);
    expect(readFileSync(kept, 'utf8')).toContain('BEGIN CERTIFICATE');

    // Tested again as it runs, from its card; the bridge keeps its connection.
    await card.getByRole('button', { name: 'Test connection' }).click();
    await card.getByRole('list', { name: 'Result of the test' }).getByText('does not log in').waitFor();
    expect(gateway.gateway.bridges.list().find(({ name }) => name === 'central')?.remote?.connects).toBe(1);

    // Changed without touching its secrets.
    await page.getByRole('button', { name: 'Change bridge central' }).click();
    expect(
      await page.getByRole('dialog').getByRole('textbox', { name: 'Certificate authority' }).inputValue(),
    ).toContain('CERTIFICATE');
    await page.getByRole('dialog').getByRole('button', { name: 'Save', exact: true }).click();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    await card.getByText('connected').first().waitFor();
    await show(page, 'Overview');
    await page.getByText('central').first().waitFor();
  });

  test('an edit of one key of a bridge changes no other', async () => {
    const hub = 'enable = false, server = "mqtt-tcp://127.0.0.1:1"';
    const bridges = {
      token: 'proto_ver = 5, password = secret',
      durable: 'clean_start = false, username = "", will.topic = w',
      spaced: 'clientid = " a ", username = " b ", password = " c ", conn_properties.session_expiry_interval = 9',
      cleared: 'username = gw, password = secret',
    };
    const blocks = Object.entries(bridges).map(([name, keys]) => `bridges.mqtt.${name} { ${hub}, ${keys} }`);
    const site = await testGateway(BASE + blocks.join('\n'));
    onTestFinished(site.stop);
    const optionsOf = (name: string) => site.gateway.bridges.list().find((one) => one.name === name)?.options;
    const page = await console(site, 'Bridges');
    for (const name of Object.keys(bridges)) {
      const expected = { ...optionsOf(name), keepaliveMs: 17_000, source: expect.anything() };
      await page.getByRole('button', { name: `Change bridge ${name}` }).click();
      const form = page.getByRole('dialog');
      await form.getByLabel('Keep alive').fill('17s');
      // This is how the form removes a login.
      if (name === 'cleared') await form.getByLabel('User', { exact: true }).fill('');
      await form.getByRole('button', { name: 'Save', exact: true }).click();
      await form.waitFor({ state: 'detached' });
      expect(optionsOf(name)).toEqual(name === 'cleared' ? { ...expected, username: null, password: null } : expected);
    }
  });

  test('a role, a group and a user are added, used, disabled and removed', async () => {
    const page = await console(guarded, 'MQTT users');
    await page.getByRole('button', { name: 'Roles', exact: true }).click();
    await page.getByRole('button', { name: 'Add a role' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Name', { exact: true }).fill('sender');
    await dialog.getByLabel('Topic filter').fill('plant/#');
    await picture(page, 'mqtt-role');
    expect(await faults(page)).toEqual([]);
    await dialog.getByRole('button', { name: 'Save', exact: true }).click();
    await page.getByRole('cell', { name: 'sender', exact: true }).waitFor();

    await page.getByRole('button', { name: 'Groups', exact: true }).click();
    await page.getByRole('button', { name: 'Add a group' }).click();
    await dialog.getByLabel('Name', { exact: true }).fill('pumps');
    await dialog.getByLabel('Roles').fill('no-such-role');
    await dialog.getByRole('button', { name: 'Save', exact: true }).click();
    await dialog.getByRole('alert').waitFor();
    await dialog.getByLabel('Roles').fill('sender');
    await dialog.getByRole('button', { name: 'Save', exact: true }).click();
    await page.getByRole('cell', { name: 'pumps', exact: true }).waitFor();
    await page.getByRole('button', { name: 'Add a group' }).click();
    await dialog.getByLabel('Name', { exact: true }).fill('pumps');
    await dialog.getByRole('button', { name: 'Save', exact: true }).click();
    await dialog.getByText('This name is taken.').waitFor();
    await dialog.getByRole('button', { name: 'Cancel' }).click();

    await page.getByRole('button', { name: 'Users', exact: true }).click();
    await page.getByRole('button', { name: 'Add an MQTT user' }).click();
    await dialog.getByLabel('Name', { exact: true }).fill('pump-7');
    await dialog.getByLabel('Password').fill('water');
    await dialog.getByLabel('Groups').fill('pumps');
    await dialog.getByRole('button', { name: 'Save', exact: true }).click();
    await page
      .getByRole('row', { name: /pump-7/ })
      .getByText('pumps')
      .waitFor();
    await picture(page, 'mqtt-users');

    const login = { username: 'pump-7', password: 'water', reconnectPeriod: 0, protocolVersion: 5 as const };
    const device = await mqtt.connectAsync(`mqtt://127.0.0.1:${guarded.port}`, login);
    await device.publishAsync('plant/1', 'x', { qos: 1 });
    await expect(device.publishAsync('other', 'x', { qos: 1 })).rejects.toMatchObject({ code: 0x87 });
    const gone = new Promise((resolve) => device.once('close', () => resolve(null)));
    await page.getByRole('switch', { name: 'pump-7 may log in' }).click();
    await page.getByRole('button', { name: 'Apply anyway' }).click();
    await gone;

    // The permission check also works for an offline client, and shows the identity used.
    await show(page, 'Security');
    const explain = page.locator('section.panel', { hasText: 'Check a permission' });
    await explain.getByLabel('Client id').fill('somebody');
    await explain.getByLabel('Topic').fill('plant/1');
    await explain.getByLabel('User').fill('pump-7');
    await explain.getByRole('button', { name: 'Explain' }).click();
    await explain
      .getByText('This client is not connected. Checked as: user pump-7, any listener, any address.')
      .waitFor();

    await show(page, 'MQTT users');
    await page.getByRole('button', { name: 'Remove pump-7' }).click();
    await dialog.getByRole('button', { name: 'Remove', exact: true }).click();
    await page.getByRole('row', { name: /pump-7/ }).waitFor({ state: 'detached' });
    expect(await faults(page)).toEqual([]);
  });
});

/** Visible and screen-reader texts of the page, excluding code and external data. */
const TEXTS = `(() => {
  const found = [];
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  for (let node = walker.nextNode(); node !== null; node = walker.nextNode()) {
    if (node.parentElement.closest('code, pre, script, style, .payload-box, .log-fields, .setting-key, noscript, main [lang=en], button[lang]') === null)
      found.push(node.data);
  }
  for (const element of document.querySelectorAll('[aria-label], [title], [placeholder]'))
    for (const name of ['aria-label', 'title', 'placeholder']) found.push(element.getAttribute(name) ?? '');
  return found.map((text) => text.trim()).filter((text) => text !== '');
})()`;
/** Two English words in a row; product names, protocol names and configuration values do not count. */
const ENGLISH = /\b[a-z]{3,} [a-z]{2,}\b/i;
/** Property names as MQTT spells them. */
const PROPERTIES = /(?:[A-Z][a-z]+ ){1,3}[A-Z][a-z]+/g;
const NAMES =
  /Tidegate \d|Node\.js|User Property|MQTT|NNG|JSON|PEM|CEL|QoS|WebSocket|\bCN=|tidegate passwd|openssl rehash|Basic Auth/g;

describe.skipIf(why !== null)('the pages in Chinese (needs chromium)', () => {
  test('contain no English sentence, even in dialogs and errors', async () => {
    const browserHere = await launch();
    const dynsec = path.join(tempFolder(), 'ds.json');
    const at = await testGateway(`${BASE}auth.dynamic_security { enable = true, file = "${dynsec}" }
bridges.nng.pub.out { enable = true, pub_url = "tcp://127.0.0.1:0", forwards = [ { local_topic = "a" } ] }
bridges.mqtt.far { server = "mqtts://127.0.0.1:1", forwards = [ { local_topic = "a" } ] }
rules.r { from = "a/#", to = "b" }
upstreams.pool { servers = [ { addr = "127.0.0.1:9" } ] }
proxy.front { bind = "127.0.0.1:0", default = "pool" }
`);
    const http = at.messages.find(({ id }) => id === 'GW-READY')?.fields?.http;
    const { page } = await open(browserHere, `http://${String(http)}/`, { locale: 'zh-CN' });
    const wrong: string[] = [];
    const look = async (where: string): Promise<void> => {
      const texts = (await page.evaluate(TEXTS)) as string[];
      for (const text of texts)
        if (ENGLISH.test(text.replace(PROPERTIES, ' ').replace(NAMES, ' '))) wrong.push(`${where}: ${text}`);
    };
    await look('login');
    await page.getByLabel('用户').fill('admin');
    await page.getByLabel('密码').fill('wrong');
    await page.getByRole('button', { name: '登录' }).click();
    await page.getByRole('alert').waitFor();
    await look('refused');
    await page.getByLabel('密码').fill('right-Pw');
    await page.getByRole('button', { name: '登录' }).click();
    // The documentation opens in a separate window.
    const links = page.getByRole('navigation', { name: '页面', exact: true }).locator('a:not([target])');
    await links.first().waitFor();
    for (const link of await links.all()) {
      const title = ((await link.textContent()) ?? '').trim();
      await link.click();
      await page.getByRole('heading', { level: 1, name: title, exact: true }).waitFor();
      // The page has loaded its data or shows its empty state.
      await page.locator('main .panel, main .empty, main table, main form').first().waitFor();
      if (title === '配置')
        await page.getByRole('checkbox', { name: '仅显示已修改的项' }).or(page.getByRole('checkbox')).first().uncheck();
      await look(title);
      expect(await faults(page)).toEqual([]);
    }
    // The bridge form, a field error, and the steps of a connection test.
    await links.filter({ hasText: '桥接' }).first().click();
    await page.getByRole('button', { name: '修改桥接 far' }).click();
    const form = page.getByRole('dialog');
    await form.getByRole('button', { name: '测试连接' }).click();
    await form.getByText('连接被拒绝').first().waitFor();
    await form.getByLabel('保活时间').fill('soon');
    await form.getByRole('button', { name: '保存' }).click();
    await form.locator('.note.problem').first().waitFor();
    await look('form');
    await at.stop();
    await browserHere.close();
    expect(wrong).toEqual([]);
  }, 240_000);
});
