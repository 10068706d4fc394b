// In a real browser: rules with `each`, `to_table`, `window` and `silent_for` are written and tested, and a silent
// topic is forgotten.
import { join } from 'node:path';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { buildPages, faults, launch, missing, open, picture } from '../harness/browser.ts';
import { tempFolder } from '../harness/folders.ts';
import { testGateway } from '../harness/gateway.ts';
import { HEAD } from '../harness/nng-gateway.ts';

test.skipIf(missing !== null)(`a rule splits, and one watches${missing === null ? '' : ` (${missing})`}`, async () => {
  await buildPages();
  const gateway = await testGateway(`${HEAD}http_server { port = 0, username = admin, password = "right-Pw" }
    tables.readings.path = "${join(tempFolder(), 'rows.db')}"`);
  onTestFinished(() => gateway.stop());
  const browser = await launch();
  onTestFinished(() => browser.close());
  const address = gateway.messages.find(({ id }) => id === 'GW-READY')?.fields?.http;
  const { page, complaints } = await open(browser, `http://${address}/#/rules`);
  await page.getByLabel('User').fill('admin');
  await page.getByLabel('Password').fill('right-Pw');
  await page.getByLabel('Password').press('Enter');
  const form = page.getByRole('dialog');
  const begin = async (name: string): Promise<void> => {
    await page.getByRole('button', { name: 'Add a rule' }).click();
    await form.getByLabel('Name').fill(name);
    await form.getByLabel('From: topic filters').fill('tele/+');
  };
  const save = async (name: string): Promise<void> => {
    await picture(page, `rule-${name}`);
    expect(await faults(page)).toEqual([]);
    await form.getByRole('button', { name: 'Save' }).click();
    await page.getByText(`Rule ${name} added.`).waitFor();
  };

  await begin('split');
  await form.getByLabel('Split into items').fill('payload');
  await form.getByLabel('To: table').selectOption('readings');
  await form.getByRole('button', { name: 'Test this rule' }).click();
  await form.getByRole('row', { name: /temp table:readings .*"value":21.5/ }).waitFor();
  await save('split');

  await begin('frames');
  await form.getByLabel('Value (CEL)').fill("unpack(payload, 0, 'u16be') / 100");
  await form.getByLabel('To: topic', { exact: true }).fill('bar/{1}');
  await form.getByText('Only changes, rate, payload type').click();
  await form.getByLabel('Payload type in expressions').selectOption('bytes');
  await form.getByRole('button', { name: 'Test this rule' }).click();
  await form.getByText('Hex', { exact: true }).click();
  await form.getByText('Not valid hex.').waitFor();
  await form.getByRole('textbox', { name: /^Payload/ }).fill('00 f8');
  await form.getByText('2.48', { exact: true }).waitFor();
  await save('frames');

  await begin('minute');
  await form.getByLabel('Sum up in windows of').fill('1m');
  await form.getByLabel('Value (CEL)').fill('payload.temp');
  await form.getByLabel('Time of a reading').fill('now');
  await form.getByLabel('Wait for late readings').fill('5m');
  await form.getByLabel('To: topic', { exact: true }).fill('minute/{1}');
  await form.getByRole('button', { name: 'Test this rule' }).click();
  await form.getByText(/"count": ?1/).waitFor();
  await save('minute');

  await begin('shift');
  await form.getByLabel('Sum up in windows of').fill('00:00, 12:00');
  await form.getByLabel('Value (CEL)').fill('payload.t');
  await form.getByLabel('To: topic', { exact: true }).fill('shift/{1}');
  await save('shift');
  await page.getByRole('button', { name: 'Change rule shift' }).click();
  expect(await form.getByLabel('Sum up in windows of').inputValue()).toBe('00:00, 12:00');
  await page.keyboard.press('Escape');

  await begin('held');
  await form.getByLabel('Send the last values every').fill('10s');
  await form.getByLabel('A value counts for').fill('0');
  await form.getByLabel('To: topic', { exact: true }).fill('now/{1}');
  await form.getByRole('button', { name: 'Test this rule' }).click();
  await form.getByText('at intervals of').waitFor();
  await save('held');

  await begin('hot');
  await form.getByLabel('Alarm when the condition lasts').fill('1m');
  await form.getByLabel('Where (CEL)').fill('has(payload.temp)');
  await form.getByLabel('To: topic', { exact: true }).fill('hot/{1}');
  await form.getByRole('button', { name: 'Test this rule' }).click();
  await form.getByText('once the condition has lasted').waitFor();
  await save('hot');

  await begin('quiet');
  await form.getByLabel('Alarm after silence of').fill('100ms');
  await form.getByLabel('To: topic', { exact: true }).fill('alarm/{1}');
  await form.getByRole('button', { name: 'Test this rule' }).click();
  await form.getByText('after 100 ms of silence').waitFor();
  await save('quiet');

  const sensors = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`);
  for (let n = 1; n <= 22; n++) await sensors.publishAsync(`tele/<b>${n}`, '{"t":1}', { qos: 1 });
  await sensors.endAsync();
  await page.getByText('22 silent of 22').waitFor();
  await page.getByText('and 2 more').waitFor();
  await page.getByLabel('Search silent topics').fill('>2');
  await page.getByRole('button', { name: 'Forget tele/<b>22' }).click();
  await page.getByText('21 silent of 21').waitFor();
  await picture(page, 'rules-silent');
  await page.setViewportSize({ width: 390, height: 844 });
  await picture(page, 'rules-silent-phone');
  expect(await faults(page)).toEqual([]);
  // The page asks once before the login.
  expect(complaints.filter((text) => !text.includes('401'))).toEqual([]);

  await page.getByRole('button', { name: 'Change rule split' }).click();
  expect(await form.getByLabel('To: table').inputValue()).toBe('readings');
  await form.getByLabel('To: table').selectOption('');
  await form.getByLabel('To: topic', { exact: true }).fill('value/{key}');
  await form.getByRole('button', { name: 'Save' }).click();
  // The table would get no more rows.
  await page.getByRole('alertdialog').getByText('Would cut').waitFor();
  await page.getByRole('button', { name: 'Apply anyway' }).click();
  await page.getByText('Rule split changed.').waitFor();
  const saved = gateway.gateway.rules.list().find(({ name }) => name === 'split')?.config;
  expect([saved?.each, saved?.to, saved?.to_table]).toEqual(['payload', 'value/{key}', '']);
});
