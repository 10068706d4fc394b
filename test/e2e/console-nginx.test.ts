// In a real browser, behind real nginx with the block of docs/features/console.md. The browser uses plain HTTP and a
// name that is not localhost, as in a plant's network, so it sends no Sec-Fetch-Site.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import mqtt, { type MqttClient } from 'mqtt';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { buildPages, faults, launch, missing, open, picture } from '../harness/browser.ts';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { programPath } from '../harness/mosquitto.ts';
import { HEAD } from '../harness/nng-gateway.ts';
import { freePort } from '../harness/port.ts';
import { poll } from '../harness/wait.ts';

const NGINX = programPath('nginx');
const HOST = 'plant.test';
const MANUAL = readFileSync(new URL('../../docs/features/console.md', import.meta.url), 'utf8');
const BLOCK = /^```nginx\n(.*?)^```/ms.exec(MANUAL)?.[1] ?? '';

interface Served extends TestGateway {
  /** Host and port of the console. */
  readonly http: string;
}

async function served(more = ''): Promise<Served> {
  const made = await testGateway(`${HEAD}\nhttp_server { port = 0, username = admin, password = "right-Pw" }\n${more}`);
  onTestFinished(() => made.stop());
  return { ...made, http: String(made.messages.find(({ id }) => id === 'GW-READY')?.fields?.http) };
}

function blockFor({ http }: Served, path = '/broker'): string {
  return BLOCK.replace('127.0.0.1:8081', http).replaceAll('/broker', path);
}

/** Starts nginx with these locations, and returns its origin. */
async function nginx(locations: string): Promise<string> {
  const [folder, port] = [tempFolder(), await freePort()];
  const places = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${folder};`);
  writeFileSync(
    join(folder, 'nginx.conf'),
    `daemon off; master_process off; pid ${folder}/pid; error_log stderr crit; events {}
    http { access_log off; ${places.join(' ')} server { listen 127.0.0.1:${port}; ${locations} } }`,
  );
  const child = spawn(String(NGINX), ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr'], { stdio: 'inherit' });
  const ended = once(child, 'exit');
  onTestFinished(async () => {
    child.kill();
    await ended;
  });
  await poll(() => fetch(`http://127.0.0.1:${port}/`).then(Boolean, () => child.exitCode !== null));
  return `http://${HOST}:${port}`;
}

async function logIn(page: Page): Promise<void> {
  await page.getByLabel('User').fill('admin');
  await page.getByLabel('Password').fill('right-Pw');
  await page.getByLabel('Password').press('Enter');
}

async function device({ port }: Served, clientId: string): Promise<MqttClient> {
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { clientId, reconnectPeriod: 0 });
  onTestFinished(() => client.endAsync(true));
  return client;
}

const lacking = missing ?? (NGINX === null ? 'needs nginx' : null);

describe.skipIf(lacking !== null)(`the console behind nginx${lacking === null ? '' : ` (${lacking})`}`, () => {
  let browser: Browser;
  beforeAll(async () => {
    await buildPages();
    browser = await launch([`--host-resolver-rules=MAP ${HOST} 127.0.0.1`, '--no-proxy-server']);
  });
  afterAll(() => browser?.close());

  async function visit(url: string): Promise<Page> {
    const { page } = await open(browser, url, { viewport: { width: 1280, height: 1150 } });
    onTestFinished(() => page.context().close());
    await logIn(page);
    return page;
  }

  test('works below a path: login, live messages, CBOR, ids with slashes and the manual', async () => {
    const gateway = await served();
    const origin = await nginx(blockFor(gateway));
    const sensor = await device(gateway, 'hall//1/../a%41 ü?');
    const page = await visit(`${origin}/broker`);
    const failed: string[] = [];
    await page.getByText('Live', { exact: true }).waitFor();
    page.on('response', (response) => response.status() >= 400 && failed.push(response.url()));

    await page.getByRole('link', { name: 'Messages', exact: true }).click();
    await page.getByLabel('with retained messages').check();
    await sensor.publishAsync('s/1', Buffer.from('a16174c11a514b67b0', 'hex'), { qos: 1, retain: true });
    await page.getByLabel('Topic filter').fill('s/#');
    // If nginx buffered the stream, it would hold back so small a message.
    await page.getByRole('button', { name: 'Subscribe', exact: true }).click();
    await page.getByText('s/1', { exact: true }).click();
    await page.getByText('CBOR', { exact: true }).click();
    await page.getByText('"t": 1(1363896240)').waitFor();
    await picture(page, 'nginx-cbor');

    await page.getByRole('link', { name: 'Clients', exact: true }).click();
    await page.getByText('hall//1/../a%41 ü?').click();
    await page.getByText('Connected since').waitFor();
    await page.goto(`${origin}/broker/docs`);
    await page.getByRole('link', { name: 'Web console' }).first().click();
    await page.getByRole('heading', { name: 'Behind a web server' }).waitFor();
    expect(failed).toEqual([]);
  });

  test('names the Host header if nginx does not pass it on', async () => {
    const page = await visit(await nginx(`location / { proxy_pass http://${(await served()).http}; }`));
    await page.getByRole('alert').getByText('proxy_set_header Host $http_host').waitFor();
    await picture(page, 'nginx-host');
  });

  test('keeps the logins to gateways on two ports, and below two paths, of one name', async () => {
    const [a, b, c] = [await served(), await served(), await served()];
    const [first, second] = [await nginx(blockFor(a) + blockFor(b, '/plant/b')), await nginx(blockFor(c))];
    const consoles = [`${first}/broker/`, `${first}/plant/b/`, `${second}/broker/`];
    const page = await visit(consoles[0]);
    const shown = async (url: string): Promise<string | null> => {
      await page.goto(url);
      return page.getByRole('button', { name: /^Log (?:in|out)/ }).evaluate((one) => one.ariaLabel ?? one.textContent);
    };
    await page.getByText('Live', { exact: true }).waitFor();
    for (const url of consoles.slice(1)) {
      await page.goto(url);
      await logIn(page);
      await page.getByText('Live', { exact: true }).waitFor();
    }
    for (const url of consoles) expect(await shown(url)).toMatch(/^Log out/);
    await page.getByRole('button', { name: /^Log out/ }).click();
    await page.getByLabel('Password').waitFor();
    for (const url of consoles.slice(0, 2)) expect(await shown(url)).toMatch(/^Log out/);
  });

  test('gives a work rule a usable delimiter, shows its warnings, and saves only the touched keys', async () => {
    const gateway = await served();
    const page = await visit(`${await nginx(blockFor(gateway))}/broker/#/bridges`);
    const form = page.getByRole('dialog');
    const kept = () => readFileSync(join(gateway.folder, 'tidegate.d/50-console.conf'), 'utf8').match(/\w+(?= = )/g);
    await page.getByRole('button', { name: 'Add a bridge' }).click();
    await form.getByLabel('Direction').selectOption('req');
    await form.getByLabel('Name').fill('jobs');
    await form.getByLabel('Addresses').fill('tcp://127.0.0.1:0');
    await form.getByLabel('Topic filter of jobs').fill('sensor/#');
    await form.getByLabel('Frame', { exact: true }).selectOption('topic');
    expect(await form.getByLabel('Delimiter').inputValue()).toBe('#');
    await form.getByLabel('Delimiter').fill('');
    await form.getByRole('button', { name: 'Test this rule' }).click();
    const warning = form.locator('.outcome').getByText('a peer cannot tell where the topic ends');
    await warning.waitFor();
    await picture(page, 'nginx-work-warning');
    expect(await faults(page)).toEqual([]);
    await form.getByLabel('Delimiter').fill('#');
    await warning.waitFor({ state: 'detached' });
    await form.getByRole('button', { name: 'Save' }).click();
    await page.getByText('Bridge jobs added.').waitFor();
    const first = ['enable', 'frame', 'local_topic', 'nng_delimiter', 'req_url', 'work'];
    expect(kept()?.sort()).toEqual(first);

    await page.getByRole('button', { name: 'Change bridge jobs' }).click();
    await form.getByLabel('Priority').fill('3');
    await picture(page, 'nginx-work-edit');
    await form.getByRole('button', { name: 'Save' }).click();
    await page.getByText('Bridge jobs changed.').waitFor();
    expect(kept()?.sort()).toEqual([...first, 'priority'].sort());
    const { warnings } = loadConfig({ file: join(gateway.folder, 'test.conf'), env: {} });
    expect(warnings.filter(({ key }) => key.startsWith('bridges'))).toEqual([]);
  });

  test('shows dead letters on the overview, and what a disabled bridge means', async () => {
    const remote = await testGateway();
    onTestFinished(() => remote.stop());
    const gateway = await served(`bridges.mqtt.up {
      server = "mqtt-tcp://127.0.0.1:${remote.port}", max_packet_size = 1KB, forwards = [{ local_topic = "s/#" }]
      proto_ver = 5, conn_properties.session_expiry_interval = 500 }`);
    const page = await visit(`${await nginx(blockFor(gateway))}/broker/`);
    const letters = page.getByRole('list', { name: 'Dead letters' });
    await page.getByText('connected', { exact: true }).first().waitFor();
    expect(await letters.count()).toBe(0);
    await (await device(gateway, 'camera')).publishAsync('s/1', Buffer.alloc(2000), { qos: 1 });
    await letters.getByText('tidegate ctl queue retry mqtt:up').waitFor();
    await picture(page, 'nginx-dead-letters');
    expect([await faults(page), gateway.gateway.faults()]).toEqual([[], []]);

    await page.getByRole('link', { name: 'Bridges', exact: true }).click();
    const note = page.getByText('A disabled bridge queues no new messages');
    const toggle = page.getByRole('switch', { name: 'Bridge up on' });
    await toggle.waitFor();
    expect(await note.count()).toBe(0);
    await toggle.click();
    await page.getByRole('button', { name: 'Apply anyway' }).click();
    await note.waitFor();
    await page.getByRole('button', { name: 'Change bridge up' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Save' }).click();
    await page.getByText('Bridge up changed.').waitFor();
    await picture(page, 'nginx-disabled');
    const kept = readFileSync(join(gateway.folder, 'tidegate.d/50-console.conf'), 'utf8');
    expect(kept.match(/\w+ = .*/g)).toEqual(['enable = false']);
  });
});
