// In a real browser: the console refuses what would do harm or is wrong, shows why, and claims only what is so.
import type { Locator } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { missing, picture } from '../harness/browser.ts';
import { press, SKIPPED, save, sees, visits } from './console-visit.ts';

const RULE = 'rules.own { from = ["in/#"], to = "out/{1}", set.a = "payload.temp" }';
const ACCOUNTS = 'auth.dynamic_security.enable = true';

/** Whether it has the focus, and lies within the window. */
const isInView = (element: Locator): Promise<boolean> =>
  element.evaluate((one) => {
    const { top, bottom } = one.getBoundingClientRect();
    return (
      one.ownerDocument.activeElement === one && top >= 0 && bottom <= (one.ownerDocument.defaultView?.innerHeight ?? 0)
    );
  });

describe.skipIf(missing !== null)(`the console${SKIPPED}`, { timeout: 120_000 }, () => {
  const visit = visits();

  test('refuses a form that is older than a change or a removal', async () => {
    const bridge = 'bridges.nng.pub.p { enable = true, pub_url = "inproc://p", forwards = [{ local_topic = a }] }';
    const { site, page, tab, get } = await visit(`${RULE}\n${ACCOUNTS}\n${bridge}`, 'rules');
    const other = await tab();
    for (const one of [page, other]) await press(one, 'Change rule own');
    await page.getByLabel('Where (CEL)').fill('qos > 0');
    await save(page);
    await other.getByLabel('To: topic', { exact: true }).fill('else');
    await press(other, 'Save');
    await sees(other, 'This was changed meanwhile');
    await press(other, 'Save');
    await other.locator('main').getByText('qos > 0').waitFor();
    expect(await get('/rules/own')).toMatchObject({ where: 'qos > 0', to: 'out/{1}' });
    await press(other, 'Cancel');
    await press(other, 'Change rule own');
    await other.getByLabel('To: topic', { exact: true }).fill('else');
    await save(other);
    expect(await get('/rules/own')).toMatchObject({ where: 'qos > 0', to: 'else' });

    await site.call('PUT', '/mqtt/users/ann', { password: 'pw-ann' });
    const users = await tab('users');
    await press(users, 'Change ann');
    await site.call('DELETE', '/mqtt/users/ann');
    await press(users, 'Save');
    await sees(users, 'This was removed meanwhile');
    expect(await get('/mqtt/users')).toEqual([]);

    const bridges = await tab('bridges');
    await press(bridges, 'Change bridge p');
    await bridges.getByRole('dialog').waitFor();
    await site.call('POST', '/nng/bridges/p/disable');
    await press(bridges, 'Save');
    await sees(bridges, 'This was changed meanwhile');

    const keys = await tab('configuration/mqtt.max_qos');
    await press(keys, 'Change mqtt.max_qos');
    await site.call('POST', '/config', { values: { 'mqtt.max_qos': 1 } });
    await press(keys, 'Apply');
    await sees(keys, 'This was changed meanwhile');
  });

  test('takes neither traffic nor a backlog for a change of a bridge', async () => {
    const forwards = 'forwards = [{ local_topic = a, qos = 1 }]';
    const { page, get, publish } = await visit(
      `bridges.nng.pub.p { enable = true, pub_url = "inproc://busy", ${forwards} }
      bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:1", ${forwards} }`,
      'bridges',
    );
    for (const [name, place] of [
      ['p', '/nng/bridges/p'],
      ['up', '/mqtt/bridges/up'],
    ]) {
      await press(page, `Change bridge ${name}`);
      await page.getByRole('dialog').getByLabel('MQTT topic filter').first().fill('a/#');
      await publish('a', 'meanwhile');
      await save(page);
      expect((await get(place)).forwards).toMatchObject([{ local_topic: 'a/#' }]);
    }
  });

  test('refuses a wrong right at its field', async () => {
    const { page, get } = await visit(ACCOUNTS, 'users');
    await press(page, 'Roles');
    await press(page, 'Add a role');
    await page.getByRole('dialog').getByLabel('Name').fill('r');
    await press(page, 'Save');
    await sees(page, 'a topic filter is required');
    await page.getByLabel('Topic filter').fill('a');
    for (const priority of ['1.5', 'high']) {
      await page.getByLabel('Priority').fill(priority);
      await press(page, 'Save');
      await expect.poll(() => isInView(page.getByLabel('Priority'))).toBe(true);
      await sees(page, 'a whole number expected');
    }
    expect(await get('/mqtt/roles')).toEqual([]);
  });

  test('brings the refusal of a long form into view, and asks before it saves what check warns of', async () => {
    const { page, get } = await visit('', 'rules', { viewport: { width: 1000, height: 500 } });
    const question = page.getByRole('alertdialog');
    const form = page.getByRole('dialog');
    await press(page, 'Add a rule');
    await form.getByLabel('From: topic filters').fill('job/#');
    await form.getByLabel('To: topic', { exact: true }).fill('result/{2}');
    await press(form, 'Save');
    await expect.poll(() => isInView(form.getByLabel('Name'))).toBe(true);
    await form.getByLabel('Name').fill('r');
    for (const n of [1, 2]) {
      await press(form, 'Add a key');
      await form.getByLabel(`Key ${n}`, { exact: true }).fill('a');
      await form.getByLabel(`Expression ${n}`).fill(String(n));
    }
    await press(form, 'Save');
    await sees(form, 'The key a comes twice.');
    await form.getByLabel('Key 2', { exact: true }).fill('b');
    await press(form, 'Save');
    await sees(question, '{2} stays as it is');
    await press(question, 'Cancel');
    await form.getByLabel('From: topic filters').fill('job/a, job/b');
    await press(form, 'Save');
    await sees(question, 'this is one filter with a comma in it');
    await press(question, 'Cancel');
    await form.getByLabel('To: topic', { exact: true }).fill('');
    await form.getByLabel('To: NNG bridge').fill('nowhere');
    await form.getByRole('button', { name: 'Save', exact: true }).dblclick();
    await sees(question, 'no NNG bridge named "nowhere" sends');
    await picture(page, 'second-thought');
    expect(await get('/rules')).toEqual([]);
    await press(page, 'Apply anyway');
    await form.waitFor({ state: 'hidden' });
    expect(await get('/rules/r')).toMatchObject({ set: { a: '1', b: '2' } });
  });

  test('forgets a verdict after an edit, previews what is staged, and audits both by their keys', async () => {
    const { site, page, tab } = await visit('', 'configuration/mqtt.max_qos');
    const field = page.getByLabel('mqtt.max_qos', { exact: true });
    await press(page, 'Change mqtt.max_qos');
    await field.fill('1');
    await press(page, 'Validate');
    await sees(page, 'These values are valid.');
    await field.fill('9');
    await page.getByText('These values are valid.').waitFor({ state: 'hidden' });
    await press(page, 'Apply');
    await sees(page, /^mqtt\.max_qos: /);
    await page.getByLabel('Keep changes after a restart').uncheck();
    await field.fill('8');
    await press(page, 'Apply');
    await sees(page, /^mqtt\.max_qos: /);
    await field.fill('0');
    await press(page, 'Preview');
    await sees(page.locator('.panel', { hasText: 'If these changes were applied' }), '2 → 0');
    await press(page, 'Apply');
    await sees(page, 'Applied until the next restart.');
    await site.call('POST', '/config', { values: { 'log.level': 'loud' } });
    await site.call('POST', '/config', { values: { 'log.level': 'info' }, check: true });
    expect(site.logged.filter(({ id }) => id === 'WEB-CHANGE')).toMatchObject([{ fields: { keys: 'mqtt.max_qos' } }]);

    await site.start();
    const audit = await tab('security');
    for (const row of ['mqtt.max_qos done', 'mqtt.max_qos only checked', 'log.level refused', 'log.level only checked'])
      await audit.getByRole('row', { name: row }).first().waitFor();
  });

  test('tests a rule anew after an edit, and shows its error, its silent sensors and no drop for them', async () => {
    const watch = 'rules.quiet { from = ["in/+"], silent_for = 100ms, to = "alarm/{1}" }';
    const { site, page, tab, get, publish } = await visit(`${RULE}\n${watch}`, 'rules');
    await page.getByRole('button', { name: 'Test this rule' }).first().click();
    await sees(page, '{"a":21.5}');
    await site.call('PUT', '/rules/own', { from: ['in/#'], to: 'out/{1}', set: { b: 'payload.temp' } });
    await sees(page, '{"b":21.5}');

    const follow = await tab('follow/in%2F%23');
    await sees(follow, 'Following, for five minutes');
    await publish('in/1', '{"other":1}');
    await sees(follow.locator('.path-detail'), (await get('/rules/own')).last_error.text);
    await sees((await tab('overview')).getByRole('list', { name: 'Silent topics' }), '1 silent of 1');
    const { receivers } = await get('/books');
    expect(receivers).toContainEqual(expect.objectContaining({ receiver: 'rule:quiet', dropped: 0 }));
  });

  test('shows new recorded messages and all their topics, and replays once for a double click', async () => {
    const { page, get, publish } = await visit('record.topics = "m/#"', 'recording');
    await sees(page, 'No messages in this period.');
    await press(page, 'Draw');
    await sees(page, 'No numbers found.');
    for (let n = 1; n <= 5; n++) await publish(`m/${n}`, String(n));
    await sees(page.locator('.recorded'), 'm/5');
    await press(page, 'Draw');
    await expect.poll(() => page.locator('[class*="legend-"]').count()).toBe(5);
    await page.getByRole('button', { name: 'Publish again' }).dblclick({ delay: 50 });
    await sees(page, '5 published');
    expect(await get('/recording/replays')).toHaveLength(1);
  });

  test('marks where its live lists have missed something', async () => {
    const { site, page, publish } = await visit('', 'messages');
    const list = page.locator('.live-list li');
    await press(page, 'Subscribe');
    await page.locator('.panel .badge', { hasText: 'Live' }).waitFor();
    await publish('first', '1');
    await sees(list, 'first');
    await press(page, 'Pause');
    await sees(page, 'Paused');
    for (const n of [1, 2]) await publish('unseen', String(n));
    // They reach the page before a later answer does.
    await page.waitForResponse('**/nodes');
    await press(page, 'Resume');
    await sees(list, 'Not shown here: 2');
    await site.start();
    await sees(list, 'The page was not connected here');
  });

  test('lists every MQTT user, and opens a client whose id is ..', async () => {
    const { site, page, tab } = await visit(`${ACCOUNTS}, auth.allow_anonymous = true`, 'clients');
    const commands = Array.from({ length: 205 }, (_, n) => ({ command: 'createClient', username: `u${1000 + n}` }));
    await site.call('POST', '/mqtt/dynamic_security/commands', { commands });
    const users = await tab('users');
    for (const shown of ['101–200 of 205', 'u1204']) {
      await press(users, 'Next');
      await sees(users, shown);
    }
    const device = site.wire();
    await device.connect('..');
    await page.reload();
    await press(page, '..');
    await sees(page.getByRole('dialog'), 'Connected since');
    await press(page.getByRole('dialog'), 'Disconnect');
    await press(page.getByRole('dialog', { name: 'Disconnect ..?' }), 'Disconnect');
    await device.closed();
  });
});
