// A gateway with its console on a freshly loaded page, for the tests that compare the two.
import type { Browser, BrowserContextOptions, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, onTestFinished } from 'vitest';
import { Site } from '../gateway/site.ts';
import { buildPages, launch, missing, open } from '../harness/browser.ts';
import { freePort } from '../harness/port.ts';

export const SKIPPED = missing === null ? '' : `: ${missing}`;

export const press = (within: Page | Locator, name: string): Promise<void> =>
  within.getByRole('button', { name, exact: true }).click();

/** Call within `describe`. The console keeps its port over restarts, so an open page finds it again. */
export function visits() {
  let browser: Browser;
  beforeAll(async () => {
    await buildPages();
    browser = await launch();
  });
  afterAll(() => browser?.close());

  return async (conf: string, place: string, options?: BrowserContextOptions) => {
    const site = new Site();
    onTestFinished(() => site.remove());
    const login = conf.includes('username') ? '' : 'auth_type = no_auth';
    await site.start(`listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/store.db"
      http_server { port = ${await freePort()}, ${login} }\n${conf}`);
    const tab = async (at = place): Promise<Page> => {
      const { page } = await open(browser, `${site.url}/#/${at}`, options);
      page.setDefaultTimeout(30_000);
      onTestFinished(() => page.context().close());
      return page;
    };
    const get = async (where: string) => (await site.call('GET', where)).data;
    const publish = (topic: string, payload: string) => site.call('POST', '/mqtt/publish', { topic, payload, qos: 1 });
    return { site, page: await tab(), tab, get, publish };
  };
}

/** Saves the open dialog, and waits until it has closed. */
export async function save(page: Page, button = 'Save'): Promise<void> {
  await press(page.getByRole('dialog'), button);
  await page.getByRole('dialog').waitFor({ state: 'hidden' });
}

/** Resolves when the page shows this text. */
export function sees(within: Page | Locator, text: string | RegExp): Promise<void> {
  return within.getByText(text).first().waitFor();
}
