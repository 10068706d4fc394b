// Console users in a real browser: the first one, and one that is removed on a freshly loaded page.
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Site } from '../gateway/site.ts';
import { buildPages, launch, missing, open, picture } from '../harness/browser.ts';

const BASE = 'listeners.tcp.bind = "127.0.0.1:0", http_server.port = 0\n';

describe.skipIf(missing !== null)(`console users${missing === null ? '' : `: ${missing}`}`, () => {
  let browser: Browser;
  beforeAll(async () => {
    await buildPages();
    browser = await launch();
  });
  afterAll(() => browser?.close());

  async function given(conf: string, place = '') {
    const site = new Site();
    onTestFinished(() => site.remove());
    await site.start(BASE + conf);
    return { site, page: (await open(browser, `${site.url}/${place}`)).page };
  }

  test('where the system names no accounts, the page names the first command, and the link logs in', async () => {
    const platform = Object.getOwnPropertyDescriptor(process, 'platform') ?? {};
    onTestFinished(() => void Object.defineProperty(process, 'platform', platform));
    Object.defineProperty(process, 'platform', { value: 'darwin' });
    const { site, page } = await given('');
    await page.getByText('tidegate ctl user set admin').waitFor();
    await picture(page, 'operator-without-login');
    const { page: linked } = await open(browser, /http:\S+$/.exec(site.printed[0])?.[0] ?? '');
    await linked.getByRole('link', { name: 'Security' }).waitFor();
    expect(linked.url()).toBe(`${site.url}/#/overview`);
  });

  test('an admin who is removed on a freshly loaded page cannot log in after a restart', async () => {
    const users = 'http_server { username = boss, password = boss-Pw, users.eve { role = admin, password = eve-Pw } }';
    const { site, page } = await given(users, '#/security');
    await page.getByLabel('User').fill('boss');
    await page.getByLabel('Password').fill('boss-Pw');
    await page.getByRole('button', { name: 'Log in' }).click();
    await page.getByRole('heading', { level: 1, name: 'Security' }).waitFor();
    await page.reload();
    await page.getByRole('button', { name: 'Remove user eve' }).click();
    const removal = page.waitForResponse(
      (response) => response.request().method() === 'DELETE' && !response.url().includes('dry_run'),
    );
    await page.getByRole('dialog').getByRole('button', { name: 'Remove' }).click();
    expect((await removal).url(), 'the page keeps its changes from the start').toContain('keep=true');
    await site.start();
    const statuses = ['eve:eve-Pw', 'boss:boss-Pw'].map((login) => site.call('GET', '/me', undefined, login));
    expect((await Promise.all(statuses)).map(({ status }) => status)).toEqual([401, 200]);
  });

  test('where MQTT needs a password, a console without users names the command that makes the first', async () => {
    const { page } = await given('auth.password.meter = secret');
    await expect
      .poll(() => page.locator('main').innerText())
      .toContain('tidegate ctl user set admin --role admin --keep');
    await picture(page, 'first-user');
  });
});
