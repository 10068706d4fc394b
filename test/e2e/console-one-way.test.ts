// In a real browser: every change of the configuration or the accounts takes one way. The harness fails a page that
// sends a change without its dry run; here each control is used, so that none escapes it.
import { readFileSync } from 'node:fs';
import type { Locator, Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { allRoutes } from '../../src/tools/admin/api/routes.ts';
import { missing, operationOf, picture } from '../harness/browser.ts';
import { freePort } from '../harness/port.ts';
import { press, SKIPPED, save, sees, visits } from './console-visit.ts';

const ROUTES = await allRoutes();

/** NanoMQ's paths, and what only `ctl` calls. */
const NOT_IN_CONSOLE = /^\w+ \/(bridges|restart|config\/patch)/;

function changesSentBy(page: Page): string[] {
  const sent: string[] = [];
  page.on('request', (request) => {
    const operation = operationOf(request);
    if (operation?.hasDryRun && !request.url().includes('dry_run')) sent.push(operation.id);
  });
  return sent;
}

async function enterInEach(within: Locator): Promise<void> {
  const fields = within.locator('input:not([type=file]), select');
  await fields.first().waitFor();
  for (const field of await fields.all()) await field.press('Enter');
}

describe.skipIf(missing !== null)(`a change in the console${SKIPPED}`, { timeout: 240_000 }, () => {
  const visit = visits();

  test('begins with a dry run at every control, and never with Enter in a field that only tests', async () => {
    const { page } = await visit('http_server { username = boss, password = boss-Pw }', 'rules');
    await page.getByLabel('User').fill('boss');
    await page.getByLabel('Password').fill('boss-Pw');
    await press(page, 'Log in');
    const sent = changesSentBy(page);
    const form = page.getByRole('dialog');
    const go = (name: string) => page.getByRole('link', { name, exact: true }).click();
    const flip = async (name: string, told: string | RegExp): Promise<void> => {
      await page.getByRole('switch', { name, exact: true }).click();
      await sees(page, told);
    };
    /** Only the button saves, and only once. */
    const saveAfterEnter = async (testers: Locator): Promise<void> => {
      const before = sent.length;
      await testers.first().waitFor();
      for (const tester of await testers.all()) await enterInEach(tester);
      await page.waitForResponse('**/nodes');
      expect(sent.slice(before)).toEqual([]);
      await save(page);
      expect(sent).toHaveLength(before + 1);
    };
    const remove = async (button: string): Promise<void> => {
      await press(page, button);
      await save(page, 'Remove');
    };
    const switchAndEdit = async (kind: 'Bridge' | 'Rule', name: string): Promise<void> => {
      const subject = `${kind.toLowerCase()} ${name}`;
      await flip(`${kind} ${name} on`, `${kind} ${name} is off.`);
      await page.getByRole('switch', { name: `${kind} ${name} on`, checked: false }).waitFor();
      await flip(`${kind} ${name} on`, `${kind} ${name} is on.`);
      await page.getByRole('switch', { name: `${kind} ${name} on`, checked: true }).waitFor();
      await press(page, `Change ${subject}`);
      await save(page);
      await remove(`Remove ${subject}`);
    };

    await press(page, 'Add a rule');
    await form.getByLabel('Name').fill('r');
    await form.getByLabel('From: topic filters').fill('x/#');
    await form.getByLabel('To: topic', { exact: true }).fill('y/{1}');
    await press(form, 'Test this rule');
    await saveAfterEnter(form.locator('.tester'));
    await switchAndEdit('Rule', 'r');

    await go('Bridges');
    await press(page, 'Add a bridge');
    await form.getByLabel('Name', { exact: true }).fill('n');
    await form.getByLabel(/^Address/).fill('inproc://one-way');
    await form.getByLabel('MQTT topic filter').fill('b');
    await press(form, 'Test this rule');
    await saveAfterEnter(form.locator('.tester'));
    await switchAndEdit('Bridge', 'n');
    await press(page, 'Add a bridge');
    await form.getByLabel('Direction').selectOption('mqtt');
    await form.getByLabel('Name', { exact: true }).fill('m');
    await form.getByLabel('Server', { exact: true }).fill(`mqtt-tcp://127.0.0.1:${await freePort()}`);
    await form.getByLabel('Local MQTT topic filter').fill('b');
    await saveAfterEnter(form.getByLabel('Test message to topic').locator('..'));
    await switchAndEdit('Bridge', 'm');

    await go('Recording');
    await press(page, 'Start recording');
    await page.getByRole('link', { name: 'Change or stop' }).click();
    await press(page, 'Reset record.topics to its default');
    await press(page, 'Apply');
    await sees(page, 'Applied and saved.');
    await press(page, 'Reload the file');
    await sees(page, 'Configuration file reloaded.');

    await go('MQTT users');
    await press(page, 'Switch on MQTT users');
    for (const [list, add, name, field, text] of [
      ['Roles', 'Add a role', 'reader', 'Topic filter', 'a/#'],
      ['Groups', 'Add a group', 'pumps', 'Name', 'pumps'],
      ['Users', 'Add an MQTT user', 'bob', 'Password', 'pw-bob'],
    ]) {
      await press(page, list);
      await press(page, add);
      await form.getByLabel('Name').fill(name);
      await form.getByLabel(field).fill(text);
      await save(page);
      await press(page, `Change ${name}`);
      await save(page);
      if (list === 'Users') await flip('bob may log in', 'bob may not log in.');
      await remove(`Remove ${name}`);
    }
    await flip('subscribe', /^Saved/);

    await go('Security');
    await press(page, 'Add a user');
    await form.getByLabel('Name').fill('ann');
    await form.getByLabel('Password').fill('first-Pw');
    await save(page);
    await press(page, 'Change user ann');
    await save(page);
    await remove('Remove user ann');

    const offered = ROUTES.filter(({ query = {} }) => 'dry_run' in query)
      .map(({ method, path }) => `${method} ${path.replace('/api/v4', '')}`)
      .filter((id) => !NOT_IN_CONSOLE.test(id));
    expect([...new Set(sent)].sort()).toEqual(offered.sort());
  });

  test('waits for an answer if it would do harm', async () => {
    const users = 'auth.password.pump = "pw-pump"';
    const rest = `bridges.nng.pub.p { enable = true, pub_url = "inproc://harm" }
      rules.r { from = a, to_nng = p }`;
    const { site, page, tab } = await visit(`${users}\n${rest}`, 'configuration');
    const declines = async (on: Page, warning: string): Promise<void> => {
      await sees(on.getByRole('alertdialog'), warning);
      await press(on.getByRole('alertdialog'), 'Cancel');
    };
    const device = site.wire();
    await device.connect('pump-1', 'pump');
    const file = readFileSync(`${site.folder}/site.conf`, 'utf8');
    site.write('site.conf', file.replace('pw-pump', 'another'));
    await press(page, 'Reload the file');
    await page.getByRole('alertdialog').waitFor();
    await picture(page, 'reload-question');
    await declines(page, 'pump-1');
    site.write('site.conf', file);

    const bridges = await tab('bridges');
    await press(bridges, 'Remove bridge p');
    await press(bridges.getByRole('dialog'), 'Remove');
    await declines(bridges, 'the rule r would lose a bridge');

    const accounts = await tab('users');
    await press(accounts, 'Switch on MQTT users');
    await declines(accounts, 'neither publish nor subscribe');
    expect(site.logged.filter(({ id }) => id === 'WEB-CHANGE')).toEqual([]);
    expect(await device.ping()).toBe(true);

    await press(accounts, 'Switch on MQTT users');
    await press(accounts, 'Apply anyway');
    await sees(accounts, 'Add an MQTT user');
    await site.call('PUT', '/mqtt/users/pump', { password: 'newer' });
    await accounts.reload();
    await press(accounts, 'Remove pump');
    await press(accounts.getByRole('dialog'), 'Remove');
    await declines(accounts, 'could log in again with the password');
    expect((await site.call('GET', '/mqtt/users/pump')).status).toBe(200);
  });
});
