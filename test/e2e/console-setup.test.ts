// In a real browser: whole jobs are set up through the forms, against a real hub and a real InfluxDB.
import { readFileSync } from 'node:fs';
import type { Page } from 'playwright-core';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Fleet, PATIENT } from '../features/sites/fleet.ts';
import { missing, picture } from '../harness/browser.ts';
import { Authority, hasOpenssl } from '../harness/certificates.ts';
import { hasInflux, TestInflux } from '../harness/influx.ts';
import { press, SKIPPED, save, sees, visits } from './console-visit.ts';

/** A hub that demands a client certificate, and the form of an uplink to it, filled in and tested. */
async function fillUplink(page: Page): Promise<Fleet> {
  const authority = new Authority();
  onTestFinished(() => authority.remove());
  const [server, client] = [
    authority.issue({ name: 'hub', alt: ['IP:127.0.0.1'] }),
    authority.issue({ name: 'plant' }),
  ];
  const fleet = await Fleet.start(`listeners.ssl {
    bind = "127.0.0.1:0", certfile = "${server.cert}", keyfile = "${server.key}"
    cacertfile = "${authority.ca}", verify_peer = true, fail_if_no_peer_cert = true
  }`);
  const form = page.getByRole('dialog');
  await press(page, 'Add a bridge');
  await form.getByLabel('Direction').selectOption('mqtt');
  await form.getByLabel('Name', { exact: true }).fill('up');
  await form.getByLabel('Server', { exact: true }).fill(`tls+mqtt-tcp://127.0.0.1:${fleet.hub.gateway.bound[1].port}`);
  for (const [label, file] of [
    ['Certificate authority', authority.ca],
    ['Client certificate', client.cert],
    ['Private key', client.key],
  ])
    await form.getByLabel(label, { exact: true }).fill(readFileSync(file, 'utf8'));
  await form.getByLabel('Local MQTT topic filter').fill('meter/#');
  await press(form, 'Test connection');
  await sees(form.getByRole('list', { name: 'Result of the test' }), 'issued by');
  return fleet;
}

describe.skipIf(missing !== null || !hasOpenssl())(`the forms set up${SKIPPED}`, { timeout: 180_000 }, () => {
  const visit = visits();

  test.skipIf(!hasInflux)('a TLS uplink and a rule into InfluxDB, which work after a restart', async () => {
    const influx = await TestInflux.start();
    onTestFinished(() => influx.stop());
    const table = `tables.readings { url = "${influx.url}", tags = [topic], commit_interval = 5ms }`;
    const { site, page, publish } = await visit(table, 'bridges');
    const fleet = await fillUplink(page);
    await save(page);

    await page.getByRole('link', { name: 'Rules', exact: true }).click();
    const form = page.getByRole('dialog');
    await press(page, 'Add a rule');
    await form.getByLabel('Name').fill('store');
    await form.getByLabel('From: topic filters').fill('meter/+');
    await form.getByLabel('To: table').selectOption('readings');
    for (const [i, [column, expression]] of Object.entries({ topic: 'topic', temp: 'payload.temp' }).entries()) {
      await press(form, 'Add a key');
      await form.getByLabel(`Key ${i + 1}`, { exact: true }).fill(column);
      await form.getByLabel(`Expression ${i + 1}`).fill(expression);
    }
    await press(form, 'Test this rule');
    await sees(form.locator('.outcome'), '21.5');
    await save(page);

    await site.start();
    const desk = fleet.hub.wire();
    await desk.connect('desk');
    await desk.subscribe('meter/#');
    await publish('meter/a', '{"temp":19.5}');
    await expect.poll(() => desk.messages.join(), PATIENT).toContain('meter/a {"temp":19.5}');
    await expect
      .poll(() => influx.query('SELECT * FROM readings'), PATIENT)
      .toMatchObject([{ topic: 'meter/a', temp: 19.5 }]);
  });

  test('a site over TLS, which appears on the open page of its hub', async () => {
    const { site, page, tab } = await visit('', 'bridges');
    const fleet = await fillUplink(page);
    await save(page);
    const hub = await tab();
    await hub.goto(`${fleet.hub.url}/#/sites`);

    await page.getByRole('link', { name: 'Configuration', exact: true }).click();
    await page.getByRole('searchbox').fill('site.');
    for (const [key, value] of Object.entries({ 'site.name': 'plant-7', 'site.bridge': 'up' })) {
      await press(page, `Change ${key}`);
      await page.getByLabel(key, { exact: true }).fill(value);
    }
    await press(page, 'Apply');
    await sees(page, /Applied and saved|Requires a restart/);
    await site.start();
    await fleet.untilOnline('plant-7');
    await hub.getByRole('row', { name: /plant-7/ }).waitFor();
    await picture(hub, 'site-over-tls');
    await site.stop();
    await hub.getByRole('row', { name: /plant-7.*offline/ }).waitFor();
  });
});
