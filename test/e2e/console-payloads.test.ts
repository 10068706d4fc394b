// In a real browser with a small heap: payloads keep their digits and characters, and none makes a view grow.
import { readFileSync } from 'node:fs';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { buildPages, launch, missing, open, picture } from '../harness/browser.ts';
import { testGateway } from '../harness/gateway.ts';
import { HEAD } from '../harness/nng-gateway.ts';

test.skipIf(missing !== null)(`payloads in the console${missing === null ? '' : ` (${missing})`}`, async () => {
  await buildPages();
  const gateway = await testGateway(`${HEAD}http_server { port = 0 }`);
  onTestFinished(() => gateway.stop());
  const sensor = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`);
  onTestFinished(() => sensor.endAsync());
  const browser = await launch(['--js-flags=--max-old-space-size=128']);
  onTestFinished(() => browser.close());
  const url = `http://${gateway.messages.find(({ id }) => id === 'GW-READY')?.fields?.http}`;
  await sensor.publishAsync('time', '{"t":1780000000123456789}', { qos: 1 });
  const { page, complaints } = await open(browser, `${url}/#/topics`);
  await page.locator('.tree').getByText('time', { exact: true }).click();
  const view = page.locator('.payload pre');
  const send = (topic: string, payload: string | Buffer) => sensor.publishAsync(topic, payload, { qos: 1 });

  await page.getByRole('cell', { name: '1780000000123456789' }).waitFor();
  expect(await view.textContent()).toBe('{\n  "t": 1780000000123456789\n}');
  await send('time', '{"t":1780000000123456790}');
  await page.locator('tr.changed').getByText('1780000000123456790').waitFor();
  await page.getByRole('img', { name: 't. value: 1780000000123456790' }).waitFor();
  await picture(page, 'payload-digits');

  for (const digits of ['1e308', '-1.7e308', '5e-324']) {
    await send('time', `{"t":${digits}}`);
    await page.getByRole('img', { name: `t. value: ${digits}` }).waitFor();
  }

  await send('time', `${'['.repeat(2500)}${']'.repeat(2500)}`);
  await view.getByText('[[[[').waitFor();
  expect((await view.textContent())?.length).toBeLessThan(6000);

  await send('time', `ab${'温'.repeat(30_000)}`);
  await view.getByText(/^ab温+$/).waitFor();

  await send('time', Buffer.from('dd01ffffff'.repeat(40), 'hex'));
  await view.getByText('dd 01 ff').waitFor();
  await page.getByText('MessagePack', { exact: true }).click();
  await view.getByText('Not valid MessagePack.').waitFor();

  await sensor.publishAsync('cell', 'x;=1+1;', { qos: 1, retain: true });
  await page.goto(`${url}/#/messages`);
  await page.getByLabel('with retained messages').check();
  await page.getByLabel('Topic filter').fill('cell');
  await page.getByRole('button', { name: 'Subscribe', exact: true }).click();
  await page.getByText('x;=1+1;').waitFor();
  const [saved] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'CSV' }).click()]);
  expect(readFileSync(await saved.path(), 'utf8')).toContain(`,"x;'=1+1;",`);
  expect(complaints).toEqual([]);
});
