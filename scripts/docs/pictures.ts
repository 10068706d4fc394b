// `make pictures`: the screenshots of docs/features/console.md, one for each page of the console, as WebP in
// docs/console/. It sets up the recommended site as docs/jobs/whole-site.md does, with its hub, its Python worker and
// some devices, and opens the console in Chromium. The site keeps its usual ports, so it needs a network namespace.
// Not part of `make docs`: screenshots differ from run to run. The language button needs a Chinese font.
import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { getPriority, networkInterfaces, setPriority, tmpdir } from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import mqtt, { type MqttClient } from 'mqtt';
import { chromium, type Page } from 'playwright-core';
import { PLANT } from '../../test/harness/sparkplug.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const MAIN = path.join(ROOT, 'dist/main.js');
const PYTHON = [path.join(ROOT, '.python/bin/python')].find(existsSync) ?? 'python3';
const FOLDER = path.join(ROOT, 'docs/console');
const WIDE = { width: 1440, height: 900 };
/** Two phone screens. */
const NARROW = { width: 390, height: 1688 };
/** Seconds of traffic before the first picture, so that charts show something. */
const WARM_S = Number(process.env.PICTURES_WARM ?? 40);
const QUALITY = 0.8;
/** The pages that are empty until a button is pressed. */
const FILLS: Readonly<Record<string, RegExp>> = { Topics: /^heat/, Messages: /^Subscribe$/, Follow: /^Follow$/ };

/** As in the sample. */
const [SITE_PORT, HUB_PORT, CONSOLE] = [8885, 8884, 'http://127.0.0.1:8082'];
const PASSWORD = 'right-Pw';
/** Each QoS 2 reading costs commits. Many more would rightly cause a warning about the wear of flash memory. */
const READING_MS = 2000;
const DEVICES = ['pump-7', 'pump-8', 'oven-2', 'chiller-1'];

/** The site does not use these features, whose pages would otherwise be empty or missing. */
const MORE = `
[log]
level = "info"

[sparkplug]
enable = true

[record]
topics = ["sensor/#"]

[auth.dynamic_security]
enable = true
file = "users.json"

[rules.hot]
from = "result/+/heat"
where = "payload.alarm"
set = { celsius = "payload.value" }
to = "alarm/{1}"

[upstreams.hub]
servers = [{ addr = "127.0.0.1:${HUB_PORT}" }]

[proxy.front]
bind = "127.0.0.1:1884"
default = "hub"
`;
const MORE_RIGHTS = `
user panel
topic read alarm/#
topic write spBv1.0/#
`;

const site = mkdtempSync(path.join(tmpdir(), 'site-'));
const children: ChildProcess[] = [];
// The control sockets of these gateways must not be found in place of a real one's.
process.env.TIDEGATE_RUN = path.join(site, 'run');

function tidegate(...words: string[]): void {
  const env = { ...process.env, TIDEGATE_USER: 'admin', TIDEGATE_PASSWORD: PASSWORD };
  execFileSync(process.execPath, [MAIN, ...words], { cwd: site, env, stdio: ['ignore', 'ignore', 'inherit'] });
}

/** Throws if the gateway is degraded. */
function checkHealth(): void {
  tidegate('ctl', '--url', CONSOLE, 'wait', '--timeout', '0', '--for', '0');
}

function prepare(): void {
  cpSync(path.join(ROOT, 'etc/examples/site'), site, { recursive: true });
  appendFileSync(path.join(site, 'tidegate.toml'), MORE);
  appendFileSync(path.join(site, 'acl'), MORE_RIGHTS);
  execFileSync('sh', ['certificates.sh', 'localhost', 'localhost'], { cwd: site, stdio: 'pipe' });
  for (const [i, name] of [...DEVICES, 'panel'].entries())
    tidegate('passwd', ...(i === 0 ? ['-c'] : []), '-b', 'devices', name, PASSWORD);
  tidegate('passwd', '-c', '-b', 'passwd', 'backend', PASSWORD);
  tidegate('init', 'hub', '-o', 'hub.toml');
}

/** Runs the built command, so that the console shows the memory and processor time of a gateway alone. */
async function start(file: string, ...settings: string[]): Promise<void> {
  const words = [MAIN, 'start', '-c', file, ...settings.flatMap((setting) => ['--set', setting])];
  const child = spawn(process.execPath, words, { cwd: site, stdio: ['ignore', 'pipe', 'inherit'] });
  children.push(child);
  await new Promise<void>((resolve, reject) => {
    createInterface(child.stdout).on('line', (line) => line.includes('GW-READY') && resolve());
    child.once('exit', () => reject(new Error(`the gateway of ${file} did not start`)));
  });
}

/** With a stored session, as the guide recommends. */
function join(port: number, name: string): Promise<MqttClient> {
  const login = { clientId: name, username: name, password: PASSWORD, ca: readFileSync(path.join(site, 'ca.pem')) };
  const session = { protocolVersion: 5, clean: false, properties: { sessionExpiryInterval: 86_400 } } as const;
  return mqtt.connectAsync(`mqtts://localhost:${port}`, { ...login, ...session });
}

/** Connects a reader at the centre, a panel for alarms, and devices that publish until the process ends. */
async function traffic(): Promise<void> {
  await (await join(HUB_PORT, 'backend')).subscribeAsync('plants/#', { qos: 1 });
  const panel = await join(SITE_PORT, 'panel');
  await panel.subscribeAsync('alarm/#', { qos: 1 });
  for (const [topic, payload] of PLANT) await panel.publishAsync(topic, payload);
  for (const [i, name] of DEVICES.entries()) {
    const device = await join(SITE_PORT, name);
    await device.subscribeAsync(`set/${name}/#`, { qos: 1 });
    let n = 0;
    setInterval(() => {
      n++;
      device.publish(`sensor/${name}/heat`, (20 + 2 * i + 6 * Math.sin(n / 5 + i)).toFixed(1), { qos: 2 });
      if (n % 4 === 0) device.publish(`sensor/${name}/pressure`, (4 + Math.random() / 5).toFixed(2), { qos: 2 });
    }, READING_MS);
  }
}

async function call(method: string, target: string, body: unknown): Promise<void> {
  const authorization = `Basic ${Buffer.from(`admin:${PASSWORD}`).toString('base64')}`;
  const headers = { authorization, 'content-type': 'application/json' };
  const answer = await fetch(`${CONSOLE}/api/v4${target}`, { method, headers, body: JSON.stringify(body) });
  if (!answer.ok) throw new Error(`${target}: ${await answer.text()}`);
}

async function accounts(): Promise<void> {
  await call('PUT', '/mqtt/default_access', { publishClientSend: true, subscribe: true });
  const acls = [{ acltype: 'publishClientSend', topic: 'sensor/%u/#', allow: true }];
  await call('PUT', '/mqtt/roles/publisher', { acls });
  await call('PUT', '/mqtt/groups/meters', { roles: ['publisher'] });
  await call('PUT', '/mqtt/users/meter-1', { password: 'water', groups: ['meters'] });
  await call('PUT', '/mqtt/users/meter-2', { password: 'water', groups: ['meters'], disabled: true });
}

/** Runs in the page: base64 of a PNG becomes a data URL of WebP. */
const PACK = `async (data, quality) => {
  const image = new Image();
  image.src = 'data:image/png;base64,' + data;
  await image.decode();
  const canvas = document.createElement('canvas');
  canvas.width = image.width;
  canvas.height = image.height;
  canvas.getContext('2d').drawImage(image, 0, 0);
  return canvas.toDataURL('image/webp', quality);
}`;

/** A screenshot as WebP, encoded by Chromium. */
async function picture(page: Page, name: string): Promise<void> {
  const png = (await page.screenshot()).toString('base64');
  const webp = String(await page.evaluate(`(${PACK})(${JSON.stringify(png)}, ${QUALITY})`));
  writeFileSync(path.join(FOLDER, `${name}.webp`), Buffer.from(webp.slice(webp.indexOf(',') + 1), 'base64'));
}

async function pages(shot: (page: Page, name: string) => Promise<void>, viewport = WIDE): Promise<void> {
  const browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] });
  const page = await browser.newPage({ viewport, locale: 'en-US', colorScheme: 'light' });
  page.setDefaultTimeout(120_000);
  await page.goto(CONSOLE);
  await page.getByLabel('User').fill('admin');
  await page.getByLabel('Password').fill(PASSWORD);
  await page.getByRole('button', { name: 'Log in' }).click();
  // The documentation opens in a separate window.
  const links = page.getByRole('navigation', { name: 'Pages', exact: true }).locator('a:not([target])');
  // These links appear once the console knows that their features are in use.
  for (const hasText of ['Sparkplug', 'Recording', 'Proxy', 'MQTT users']) await links.filter({ hasText }).waitFor();
  // The overview comes last: by then its charts have something to show.
  const [overview, ...others] = await links.all();
  for (const link of [...others, overview]) {
    const title = ((await link.textContent()) ?? '').trim();
    await link.click();
    await page.getByRole('heading', { level: 1, name: title, exact: true }).waitFor();
    if (title in FILLS) await page.getByRole('button', { name: FILLS[title] }).first().click();
    await page.waitForTimeout(4500);
    await shot(page, title.toLowerCase().replaceAll(' ', '-'));
    if (title === 'Bridges') await bridgeForm(page, shot);
  }
  await browser.close();
}

/** The bridge form with a connection test. */
async function bridgeForm(page: Page, shot: (page: Page, name: string) => Promise<void>): Promise<void> {
  await page.getByRole('button', { name: 'Change bridge central' }).click();
  const form = page.getByRole('dialog');
  await form.getByRole('button', { name: 'Test connection' }).click();
  const result = form.getByRole('list', { name: 'Result of the test' });
  await result.getByRole('listitem').first().waitFor();
  await result.evaluate((list) => list.scrollIntoView({ block: 'center' }));
  await shot(page, 'bridge-form');
  await form.getByRole('button', { name: 'Cancel' }).click();
}

assert.deepEqual(networkInterfaces(), {}, 'run this with unshare -rn, as make pictures does');
execFileSync('ip', ['link', 'set', 'lo', 'up']);
process.once('exit', () => {
  for (const child of children) child.kill('SIGKILL');
  rmSync(site, { recursive: true, force: true, maxRetries: 5 });
});
prepare();
// The sample's socket is outside the namespace, where a real site may be using it.
const workUrl = `ipc://${site}/worker.ipc`;
await start('hub.toml');
const login = ['http_server.username=admin', `http_server.password=${PASSWORD}`];
await start('tidegate.toml', `bridges.nng.req.analytics.req_url=${workUrl}`, ...login);
children.push(spawn(PYTHON, ['worker/worker.py', workUrl], { cwd: site, stdio: 'inherit' }));
// The pictures should not show a gateway that Chromium starves.
setPriority(Math.min(19, getPriority() + 10));
await accounts();
await traffic();
await sleep(WARM_S * 1000);
mkdirSync(FOLDER, { recursive: true });
checkHealth();
await pages(picture);
checkHealth();
// Phone screenshots are for review only and are not kept.
const phones = process.env.PICTURES_PHONE;
if (phones !== undefined) {
  mkdirSync(phones, { recursive: true });
  await pages(async (page, name) => void (await page.screenshot({ path: path.join(phones, `${name}.png`) })), NARROW);
}
process.exit(0);
