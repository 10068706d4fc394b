// Every control of the console that changes the configuration or the accounts, on a freshly loaded page. After a
// restart, the gateway must do what the page has said.
import { describe, expect, test } from 'vitest';
import { missing } from '../harness/browser.ts';
import { press, SKIPPED, save, sees, visits } from './console-visit.ts';

const RULE = 'rules.own { from = ["in/#"], to = "out/{1}", where = "payload.t > 1", set { a = topic, b = qos } }';
const BRIDGE = 'bridges.nng.pub.own { enable = true, pub_url = "inproc://own", forwards = [{ local_topic = a }] }';
const ACCOUNTS = 'auth.dynamic_security.enable = true';

describe.skipIf(missing !== null)(`the controls${SKIPPED}`, { timeout: 120_000 }, () => {
  const visit = visits();

  test('of rules: add, switch, edit and remove, also for one of the file', async () => {
    const { site, page, get } = await visit(RULE, 'rules');
    const form = page.getByRole('dialog');
    const afterRestart = async () => {
      await site.start();
      await page.reload();
      return Object.fromEntries((await get('/rules')).map((rule: { name: string }) => [rule.name, rule]));
    };
    await press(page, 'Add a rule');
    await form.getByLabel('Name').fill('new');
    await form.getByLabel('From: topic filters').fill('x/#');
    await form.getByLabel('To: topic', { exact: true }).fill('y/{1}');
    await save(page);
    expect(await afterRestart()).toMatchObject({ new: { enable: true, to: 'y/{1}' } });

    await page.getByRole('switch', { name: 'Rule new on' }).click();
    await sees(page, 'Rule new is off.');
    expect(await afterRestart()).toMatchObject({ new: { enable: false } });

    await press(page, 'Change rule own');
    await press(form, 'Remove key 2');
    await form.getByLabel('Where (CEL)').fill('');
    await save(page);
    const { own } = await afterRestart();
    expect([own.set, own.where ?? '']).toEqual([{ a: 'topic' }, '']);

    await press(page, 'Remove rule new');
    await save(page, 'Remove');
    await press(page, 'Remove rule own');
    await save(page, 'Remove');
    await sees(page, 'own is defined in other files, so it is kept but disabled.');
    const left = await afterRestart();
    expect([Object.keys(left), left.own.enable]).toEqual([['own'], false]);
    expect(await page.getByRole('switch', { name: 'Rule own on' }).isChecked()).toBe(false);
  });

  test('of bridges: add, switch, edit and remove', async () => {
    const { site, page, get } = await visit(BRIDGE, 'bridges');
    const form = page.getByRole('dialog');
    const afterRestart = async () => {
      await site.start();
      await page.reload();
      return (await get('/nng/bridges')).map((one: Record<string, unknown>) =>
        [one.name, one.enable, one.pub_url].join(),
      );
    };
    await press(page, 'Add a bridge');
    await form.getByLabel('Name', { exact: true }).fill('new');
    await form.getByLabel(/^Address/).fill('inproc://new');
    await form.getByLabel('MQTT topic filter').fill('b');
    await save(page);
    expect(await afterRestart()).toEqual(['own,true,inproc://own', 'new,true,inproc://new']);
    await page.getByRole('switch', { name: 'Bridge new on' }).click();
    await sees(page, 'Bridge new is off.');
    await press(page, 'Change bridge own');
    await form.getByLabel(/^Address/).fill('inproc://other');
    await save(page);
    expect(await afterRestart()).toEqual(['own,true,inproc://other', 'new,false,inproc://new']);
    await press(page, 'Remove bridge new');
    await save(page, 'Remove');
    expect(await afterRestart()).toEqual(['own,true,inproc://other']);
  });

  test('of MQTT users: roles, groups, users, the switch, the default access and removing', async () => {
    const { site, page, get } = await visit(ACCOUNTS, 'users');
    const form = page.getByRole('dialog');
    await press(page, 'Roles');
    await press(page, 'Add a role');
    await form.getByLabel('Name').fill('reader');
    await form.getByLabel('Topic filter').fill('a/#');
    await form.getByLabel('Priority').fill('7');
    await save(page);
    await press(page, 'Groups');
    await press(page, 'Add a group');
    await form.getByLabel('Name').fill('pumps');
    await form.getByLabel('Roles').fill('reader');
    await save(page);
    await press(page, 'Users');
    for (const name of ['..', 'bob', 'eve']) {
      await press(page, 'Add an MQTT user');
      await form.getByLabel('Name').fill(name);
      await form.getByLabel('Password').fill(`pw-${name}`);
      await form.getByLabel('Groups').fill('pumps');
      await save(page);
    }
    await page.getByRole('switch', { name: 'bob may log in' }).click();
    await sees(page, 'bob may not log in.');
    await press(page, 'Remove eve');
    await save(page, 'Remove');
    await page.getByRole('switch', { name: 'subscribe', exact: true }).click();
    await sees(page, /^Saved/);
    await site.start();
    const users = (await get('/mqtt/users')).map((one: Record<string, unknown>) => [one.username, !!one.disabled]);
    expect(users).toEqual([
      ['..', false],
      ['bob', true],
    ]);
    expect(await get('/mqtt/groups/pumps')).toMatchObject({ roles: [{ rolename: 'reader' }] });
    expect(await get('/mqtt/roles/reader')).toMatchObject({ acls: [{ topic: 'a/#', priority: 7 }] });
    expect(await get('/mqtt/default_access')).toMatchObject({ subscribe: true });
  });

  test("of the console's own logins: an empty secret changes nothing, and the last admin stays", async () => {
    const { site, page } = await visit(
      'http_server { username = boss, password = boss-Pw }',
      'configuration/http_server.p',
    );
    const status = async (login: string) => (await site.call('GET', '/me', undefined, login)).status;
    await page.getByLabel('User').fill('boss');
    await page.getByLabel('Password').fill('boss-Pw');
    await press(page, 'Log in');
    await press(page, 'Change http_server.password');
    expect(await page.getByLabel('http_server.password', { exact: true }).getAttribute('type')).toBe('password');
    await press(page, 'Apply');
    await sees(page, 'Nothing would change.');
    for (const key of ['http_server.password', 'http_server.username']) {
      const emptied = await site.call('POST', '/config?keep=true', { values: { [key]: '' } }, 'boss:boss-Pw');
      expect(emptied).toMatchObject({ status: 400, message: expect.stringContaining('no admin') });
    }

    await page.goto(`${site.url}/#/security`);
    await page.reload();
    await press(page, 'Add a user');
    await page.getByRole('dialog').getByLabel('Name').fill('ann');
    await page.getByRole('dialog').getByLabel('Password').fill('first-Pw');
    await save(page);
    await press(page, 'Change user ann');
    await page.getByRole('dialog').getByLabel('Password').fill('second-Pw');
    await save(page);
    await site.start();
    expect(await Promise.all(['boss:boss-Pw', 'ann:first-Pw', 'ann:second-Pw'].map(status))).toEqual([200, 401, 200]);
  });

  test('of the recording: started, widened and stopped', async () => {
    const { site, page, get } = await visit('', 'recording');
    const afterRestart = async () => {
      await site.start();
      await page.reload();
      return (await get('/recording')).topics;
    };
    await page.getByLabel('Topics to record').fill('a/#, b');
    await press(page, 'Start recording');
    await page.getByRole('link', { name: 'Change or stop' }).click();
    expect(await afterRestart()).toEqual(['a/#', 'b']);
    for (const [typed, topics] of [
      ['a/#\nb\nc/+', ['a/#', 'b', 'c/+']],
      ['["x,y", "z"]', ['x,y', 'z']],
      ['[]', []],
    ] as const) {
      await press(page, 'Change record.topics');
      await page.getByLabel('record.topics', { exact: true }).fill(typed);
      await press(page, 'Apply');
      await sees(page, 'Applied and saved.');
      expect(await afterRestart()).toEqual(topics);
    }
  });

  test('a trial shows on every page with what joins it, and its end on the page that is open', async () => {
    const { site, page, get } = await visit('mqtt.max_qos = 1', 'configuration');
    const banner = page.getByRole('list', { name: 'Trial' });
    const row = page.locator('.setting', { hasText: 'mqtt.max_qos' });
    const tryQos = async (qos: string): Promise<void> => {
      await page.getByLabel('Revert unless confirmed').check();
      await press(page, 'Change mqtt.max_qos');
      await page.getByLabel('mqtt.max_qos', { exact: true }).fill(qos);
      await press(page, 'Apply');
      await sees(page, 'On trial: it is taken back unless you confirm it.');
      await sees(row, 'on trial');
    };
    await tryQos('0');
    await page.getByRole('link', { name: 'Rules', exact: true }).click();
    await press(page, 'Add a rule');
    const form = page.getByRole('dialog');
    await sees(form, 'This change joins it');
    await form.getByLabel('Name').fill('late');
    await form.getByLabel('From: topic filters').fill('x');
    await form.getByLabel('To: topic', { exact: true }).fill('y');
    await save(page);
    await sees(banner, /mqtt\.max_qos.*rules\.late|rules\.late.*mqtt\.max_qos/);
    await page.getByRole('link', { name: 'Configuration', exact: true }).click();
    await row.locator('.setting-value', { hasText: '0' }).waitFor();
    await site.call('POST', '/reload/revert');
    await row.locator('.setting-value', { hasText: '1' }).waitFor();
    await banner.waitFor({ state: 'hidden' });

    await page.reload();
    await tryQos('2');
    await press(banner, 'Confirm');
    await sees(page, 'Confirmed.');
    await site.start();
    expect([(await get('/config')).mqtt.max_qos, await get('/rules')]).toEqual([2, []]);
  });

  test('a change that is not kept says so, and ends with the restart', async () => {
    const { site, page, get } = await visit(RULE, 'rules');
    await page.getByLabel('Keep changes after a restart').uncheck();
    await page.getByRole('switch', { name: 'Rule own on' }).click();
    await sees(page, 'until the restart');
    await site.start();
    await page.getByText('until the restart').waitFor({ state: 'hidden' });
    expect(await get('/rules/own')).toMatchObject({ enable: true });
    await page.getByRole('switch', { name: 'Rule own on', checked: true }).waitFor();
  });
});
