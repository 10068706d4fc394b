// In a real browser: five causes of a missing message are each found from the Overview, and a topic is followed.
import mqtt, { type MqttClient } from 'mqtt';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { buildPages, faults, launch, missing, type Opened, open, picture } from '../harness/browser.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { HEAD, peerOf } from '../harness/nng-gateway.ts';
import { sendText } from '../harness/sp-sockets.ts';

const CONF = `${HEAD}
http_server { port = 0, username = admin, password = "right-Pw" }
mqtt.max_mqueue_len = 2
auth.no_match = allow
auth.acl.rules = [ { permit = deny, username = "#", action = publish, topics = [ "valve/#" ] } ]
rules.hot { from = "boiler/#", where = "payload.t > 90", to = "alarm/{1}" }
bridges.nng.pub.plc { enable = true, pub_url = "tcp://127.0.0.1:0", forwards = [ { local_topic = "line/#", nng_delimiter = "|" } ] }
bridges.nng.sub.plc { enable = true, sub_url = "tcp://127.0.0.1:0", subscription = [ { remote_topic = "state" } ] }
bridges.nng.pull.meters { enable = true, pull_url = "tcp://127.0.0.1:0", subscription = [ { remote_topic = "power", nng_delimiter = "|" } ] }
`;

let gateway: TestGateway;
let browser: Browser;
let opened: Opened;
let page: Page;
let sensor: MqttClient;

/** Loses one message each to rights, a rule, a full queue and a delimiter, and two for lack of a peer. */
async function loseMessages(): Promise<void> {
  const url = `mqtt://127.0.0.1:${gateway.port}`;
  const archive = await mqtt.connectAsync(url, { clientId: 'archive', clean: false });
  await archive.subscribeAsync('log/#', { qos: 1 });
  await archive.endAsync();
  await expect.poll(() => gateway.gateway.broker.client('archive')?.connected).toBe(false);
  sensor = await mqtt.connectAsync(url, { clientId: 'sensor', username: 'u' });
  for (const topic of ['valve/1', 'line/1', 'line/1', 'boiler/1', 'log/1', 'log/2', 'log/3'])
    await sensor.publishAsync(topic, '{"t":20}', { qos: 1 });
  const { socket } = await peerOf(gateway, 'pull', 'meters', 'push0');
  sendText(socket, 'power:230');
  await expect.poll(() => gateway.gateway.metrics.drops.count('unmatched')).toBe(1);
  await socket.stop(0);
}

async function openDrops(): Promise<void> {
  await page.getByRole('navigation', { name: 'Pages', exact: true }).getByRole('link', { name: 'Overview' }).click();
  await page.getByRole('link', { name: /^Dropped/ }).click();
  await page.getByRole('heading', { level: 1, name: 'Drops' }).waitFor();
}

describe.skipIf(missing !== null)(`a missing message${missing === null ? '' : `: ${missing}`}`, () => {
  beforeAll(async () => {
    await buildPages();
    gateway = await testGateway(CONF);
    browser = await launch();
    opened = await open(browser, `http://${gateway.messages.find(({ id }) => id === 'GW-READY')?.fields?.http}/`);
    page = opened.page;
    await page.getByLabel('User').fill('admin');
    await page.getByLabel('Password').fill('right-Pw');
    await page.getByRole('button', { name: 'Log in' }).click();
  });

  afterAll(async () => {
    await browser?.close();
    await sensor?.endAsync();
    await gateway?.stop();
  });

  test('is counted on the Overview, and one click shows its cause and the key', async () => {
    await loseMessages();
    await page.getByRole('link', { name: /^Dropped 5 / }).waitFor();
    await picture(page, 'drops-overview');
    await openDrops();
    for (const words of [
      ['valve/1', 'client:sensor', 'may not publish', 'auth.acl'],
      ['power:230', 'nng:meters', 'delimiter', 'bridges.nng.pull.meters.subscription'],
      ['line/1', 'nng:plc', 'No NNG peer', 'bridges.nng.pub.plc.spool'],
      ['boiler/1', 'rule:hot', 'condition', 'rules.hot.where'],
      ['log/3', 'client:archive', 'queue was full', 'mqtt.max_mqueue_len'],
    ]) {
      const row = await page.getByRole('row').filter({ hasText: words[0] }).textContent();
      for (const word of words) expect(row).toContain(word);
    }
    await picture(page, 'drops');
    expect(await faults(page)).toEqual([]);
    await page.getByRole('link', { name: 'mqtt.max_mqueue_len' }).click();
    await page.getByRole('button', { name: 'Change mqtt.max_mqueue_len' }).waitFor();
    await picture(page, 'drops-key');
  });

  test('is followed live with a click on its topic', async () => {
    await openDrops();
    await page.getByRole('link', { name: 'line/1' }).click();
    await page.getByText('Following, for').waitFor();
    await sensor.publishAsync('line/1', '<b>1</b>', { qos: 1 });
    await page.getByText('No NNG peer was connected').waitFor();
    const { socket } = await peerOf(gateway, 'pub', 'plc', 'sub0');
    await sensor.publishAsync('line/1', '<b>2</b>', { qos: 1 });
    await page.getByText('line/1|<b>2</b>').waitFor();
    await socket.stop(0);
    await picture(page, 'follow');
    expect(await faults(page)).toEqual([]);
    expect(opened.complaints.filter((text) => !text.includes('401'))).toEqual([]);
  });
});
