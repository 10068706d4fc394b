// In a real browser: a `work` rule is added, tested and changed, and is still there after a restart.
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { systemClock } from '../../src/core/base/clock.ts';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { createGateway } from '../../src/gateway/gateway.ts';
import { dial } from '../../src/tools/library/nng/nng.ts';
import { buildPages, faults, launch, missing, open, picture } from '../harness/browser.ts';
import { tempFolder } from '../harness/folders.ts';
import { HEAD } from '../harness/nng-gateway.ts';

const CONF = `${HEAD}
http_server { port = 0, auth_type = no_auth }
auth.no_match = allow
auth.acl.rules = [ { permit = deny, username = "#", action = publish, topics = [ "result/secret" ] } ]
`;

const FILE_BRIDGES = `
bridges.nng.sub.s { sub_url = "inproc://s", subscription = [{ remote_topic = alarm, local_topic = "in/alarm" }] }
bridges.mqtt.m { enable = false, preset = rabbitmq, server = "mqtts://h.example", ssl.servername = hub }
`;

async function start(file: string) {
  let http = '';
  const load = (set?: readonly string[], kept?: string) => loadConfig({ file, set, env: {}, kept });
  const gateway = createGateway(load(), {
    log: (_, id, fields) => {
      if (id === 'GW-READY') http = `http://${fields?.http}`;
    },
    clock: systemClock,
    load,
    relog: () => {},
  });
  onTestFinished(() => gateway.stop(0));
  await gateway.start();
  return { gateway, http, warnings: load().warnings };
}

test.skipIf(missing !== null)(`a work rule in the console${missing === null ? '' : ` (${missing})`}`, async () => {
  await buildPages();
  const file = join(tempFolder(), 'tidegate.conf');
  writeFileSync(file, CONF);
  const first = await start(file);
  const browser = await launch();
  onTestFinished(() => browser.close());
  const { page, complaints } = await open(browser, `${first.http}/#/bridges`, {
    viewport: { width: 1280, height: 1150 },
  });
  const form = page.getByRole('dialog');

  await page.getByRole('button', { name: 'Add a bridge' }).click();
  await form.getByLabel('Direction').selectOption('req');
  await form.getByLabel('Name').fill('jobs');
  await form.getByLabel('Addresses').fill('tcp://127.0.0.1:0');
  await form.getByLabel('Topic filter of jobs').fill('sensor/+');
  await form.getByLabel('Topic of results').fill('out/#');
  await form.getByRole('button', { name: 'Test this rule' }).click();
  await form.locator('.outcome').getByRole('alert').getByText('result_topic').waitFor();
  await form.getByLabel('Topic of results').fill('out/{1}');
  await form.getByLabel('Topic of the message').fill('sensor/7');
  await form.getByText('is published on out/7 (QoS 2)').waitFor();
  await form.getByText('One worker receives this frame (4 bytes)').waitFor();
  await picture(page, 'work-form');
  expect(await faults(page)).toEqual([]);
  await form.getByRole('button', { name: 'Save' }).click();
  await page.getByText('result on out/{1} QoS 2').waitFor();

  await page.getByRole('button', { name: 'Change bridge jobs' }).click();
  expect(await form.getByLabel('Other keys as JSON').inputValue()).not.toContain('local_topic');
  await form.getByLabel('Topic of results').fill('result/{1}');
  await form.getByLabel('QoS of results').selectOption('1');
  await form.getByLabel('Frame', { exact: true }).selectOption('topic');
  expect(await form.getByLabel('Delimiter').inputValue()).toBe('#');
  await form.getByLabel('NNG topic').fill('{job_id}');
  await form.getByRole('button', { name: 'Test this rule' }).click();
  await form.getByText('"JOBID"').waitFor();
  await form.getByRole('button', { name: 'Add a request rule' }).click();
  await form.getByLabel('Topic filter of requests').fill('rpc/ask');
  await form.getByRole('button', { name: 'Save' }).click();
  await page.getByText('result on result/{1} QoS 1').waitFor();
  expect(complaints.filter((text) => !text.includes('400'))).toEqual([]);
  await page.goto('about:blank');

  await first.gateway.stop(0);
  const { gateway, http, warnings } = await start(file);
  expect(warnings).toEqual(first.warnings);
  const worker = await dial('rep0', String(gateway.bridges.get('req', 'jobs')?.endpoints[0].bound));
  onTestFinished(() => worker.close());
  void worker.serve((job) => job);
  const sensor = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.bound[0].port}`, { reconnectPeriod: 0 });
  onTestFinished(() => sensor.endAsync(true));
  const results: string[] = [];
  sensor.on('message', (topic, payload) => results.push(`${topic} ${payload}`));
  await sensor.subscribeAsync('result/#');
  await page.goto(`${http}/#/overview`);
  await page.getByText('1 session', { exact: true }).waitFor();
  await sensor.publishAsync('sensor/7', '21.5', { qos: 1 });
  await expect.poll(() => results.join()).toMatch(/^result\/7 [\w-]+#21\.5$/);
  const ticker = setInterval(() => sensor.publish('sensor/7', '21.5'), 100);
  onTestFinished(() => clearInterval(ticker));
  await page.getByRole('img', { name: /^Bytes per second.*to bridges: [1-9]/ }).waitFor();
  clearInterval(ticker);
  await picture(page, 'work-overview');
  await page.goto(`${http}/#/bridges`);
  await page.getByText('result on result/{1} QoS 1').waitFor();
  await picture(page, 'work-card');
  expect(await faults(page)).toEqual([]);

  for (let i = 0; i < 3; i++) await sensor.publishAsync('sensor/secret', '1', { qos: 1 });
  await page.goto(`${http}/#/drops`);
  await page.getByText('Results of work were rejected, but their jobs were kept.').waitFor();
  await page.getByText('Nothing has been dropped.').waitFor();
  await page.goto(`${http}/#/queues/nng:req:jobs`);
  await page.getByText('queue paused').waitFor();
  await page.getByText('its result was rejected').waitFor();
  await picture(page, 'work-paused');
});

test.skipIf(missing !== null)(`a form saves what it shows${missing === null ? '' : ` (${missing})`}`, async () => {
  await buildPages();
  const file = join(tempFolder(), 'tidegate.conf');
  writeFileSync(file, CONF + FILE_BRIDGES);
  const browser = await launch();
  onTestFinished(() => browser.close());
  const { page } = await open(browser, `${(await start(file)).http}/#/bridges`);
  const form = page.getByRole('dialog');
  const bridges = () => loadConfig({ file, env: {} }).config.bridges;
  const save = async (name: string): Promise<void> => {
    await form.getByRole('button', { name: 'Save' }).click();
    await page.getByText(`Bridge ${name} changed.`).waitFor();
  };

  const before = bridges().nng.sub;
  await page.getByRole('button', { name: 'Change bridge s' }).click();
  for (const frame of ['payload', 'tag', 'topic']) await form.getByLabel('Frame', { exact: true }).selectOption(frame);
  await save('s');
  expect(bridges().nng.sub).toEqual(before);

  await page.getByRole('button', { name: 'Change bridge m' }).click();
  const durable = form.getByLabel('Durable session');
  expect(await durable.isChecked()).toBe(false);
  await form.getByLabel('Client id').fill('plant');
  await form.getByLabel('Preset').selectOption('aws-iot');
  await form.getByLabel('Name in the certificate').fill('');
  const shown = [await durable.isChecked(), await form.getByLabel('Session expiry').getAttribute('placeholder')];
  await save('m');
  const [{ cleanStart, connProperties }] = bridges().mqtt;
  expect(shown).toEqual([true, '3600']);
  expect([cleanStart, connProperties.sessionExpiryIntervalSeconds]).toEqual([false, 3600]);
  const kept = readFileSync(join(dirname(file), 'tidegate.d/50-console.conf'), 'utf8');
  expect(kept.match(/\w+ = null/g)).toEqual(['servername = null']);
});
