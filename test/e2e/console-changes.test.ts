// Changing the shipped configuration in a real browser: no page is a dead end, and a change can be previewed and put on
// probation. See harness/browser.ts for the screenshot folder.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Site } from '../gateway/site.ts';
import { buildPages, faults, launch, missing, open, picture } from '../harness/browser.ts';

const SHIPPED = readFileSync(path.join(import.meta.dirname, '../../etc/tidegate.conf'), 'utf8')
  .replaceAll(/127\.0\.0\.1:\d+/g, '127.0.0.1:0')
  .replaceAll('ipc:///tmp/', 'ipc://{dir}/')
  .replace('"data/', '"{dir}/')
  .replace('port = 8081', 'port = 0');

let browser: Browser;

async function given(title: string, conf = SHIPPED) {
  const site = new Site();
  await site.start(conf);
  const { page } = await open(browser, `http://${site.logged.find(({ id }) => id === 'GW-READY')?.fields?.http}/`);
  onTestFinished(async () => {
    await page.context().close();
    await site.remove();
  });
  const show = (name: string): Promise<void> =>
    page.getByRole('navigation', { name: 'Pages', exact: true }).getByRole('link', { name, exact: true }).click();
  await show(title);
  return { site, page, show, press: (name: string) => page.getByRole('button', { name, exact: true }).click() };
}

describe.skipIf(missing !== null)(`the shipped configuration${missing === null ? '' : `: ${missing}`}`, () => {
  beforeAll(async () => {
    await buildPages();
    browser = await launch();
  });
  afterAll(() => browser?.close());

  test('MQTT users and recording are switched on from their pages, and stay on', async () => {
    const { site, page, show, press } = await given('Recording');
    await page.getByLabel('Topics to record').fill('plant/#');
    await page.getByLabel('Keep changes after a restart').waitFor();
    await picture(page, 'switch-on-recording');
    await press('Start recording');
    await page.getByText('Nothing is recorded').waitFor({ state: 'hidden' });
    const device = site.wire();
    await device.connect('anonymous-device');
    await show('MQTT users');
    await press('Switch on MQTT users');
    await page.getByText('first add an admin').waitFor();
    await site.call('PUT', '/users/boss?keep=true', { role: 'admin', password: 'boss-password' });
    await page.getByLabel('User', { exact: true }).fill('boss');
    await page.getByLabel('Password').fill('boss-password');
    await press('Log in');
    await press('Switch on MQTT users');
    await page.getByText('anonymous-device', { exact: true }).waitFor();
    await page.getByText('client "anonymous-device" could not connect again').waitFor();
    await picture(page, 'switch-on-users');
    expect([await faults(page), await device.ping()]).toEqual([[], true]);
    await press('Apply anyway');
    await page.getByRole('button', { name: 'Add an MQTT user' }).waitFor();
    await site.start();
    const get = (where: string) => site.call('GET', where, undefined, 'boss:boss-password');
    expect((await get('/recording')).data.topics).toEqual(['plant/#']);
    expect((await get('/mqtt/users')).status).toBe(200);
  });

  test('the Overview shows the warnings about who gets in, until they are mended', async () => {
    const conf = `${SHIPPED}\nlisteners.tcp.bind = "0.0.0.0:0", auth.allow_anonymous = true, log.dir = idle`;
    const { site, page, press } = await given('Overview', conf);
    const warnings = page.getByRole('list', { name: 'Warnings about access' });
    await warnings.waitFor();
    expect(await warnings.getByRole('listitem').allTextContents()).toEqual([
      expect.stringMatching(/auth.allow_anonymous anybody who reaches/),
    ]);
    await picture(page, 'access-warnings');
    expect(await faults(page)).toEqual([]);
    await press('中文');
    await page.getByText('的人都可以连接').waitFor();
    await site.reload(SHIPPED);
    await page.getByText('的人都可以连接').waitFor({ state: 'hidden' });
  });

  test('an unset key is found; a reload is previewed, put on probation and reverted', async () => {
    const { site, page, show, press } = await given('Configuration');
    await page.getByRole('searchbox').fill('webhook.url');
    await page.getByRole('button', { name: 'Change webhook.url' }).waitFor();
    site.write('site.conf', `${SHIPPED}\nlisteners.tcp.max_connections = 5`);
    await press('Preview');
    await page.getByText('Would restart').waitFor();
    await picture(page, 'preview');
    await page.getByLabel('Revert unless confirmed in 2 minutes').check();
    await press('Reload the file');
    await page.getByText('The previous configuration returns in').waitFor();
    await picture(page, 'probation');
    expect(await faults(page)).toEqual([]);
    await press('Revert');
    await show('Overview');
    await page.getByRole('list', { name: 'Gateway alarms' }).getByText('the files were not confirmed').waitFor();
    await picture(page, 'degraded');
  });
});
