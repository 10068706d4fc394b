// In a real browser: the queue of a renamed bridge is found from the Overview, looked into and handed over.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { buildPages, faults, launch, missing, open, picture } from '../harness/browser.ts';
import { testGateway } from '../harness/gateway.ts';
import { HEAD } from '../harness/nng-gateway.ts';

const RULES = 'forwards = [ { local_topic = "line/#", qos = 1 } ]';
const conf = (name: string): string => `${HEAD}
http_server { port = 0, username = admin, password = "right-Pw" }
bridges.nng.push.${name} { enable = true, push_url = "tcp://127.0.0.1:0", spool = 1MB, ${RULES} }
bridges.nng.push.small { enable = true, push_url = "tcp://127.0.0.1:0", ${RULES}, spool = 1MB, queue { max_count = 2, overflow = drop_oldest } }
`;

test.skipIf(missing !== null)(
  `a queue is handed over and purged${missing === null ? '' : ` (${missing})`}`,
  async () => {
    await buildPages();
    const gateway = await testGateway(conf('old'));
    onTestFinished(() => gateway.stop());
    const sensor = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`);
    for (const payload of ['<b>1</b>', '{"t":20}', Buffer.from([0xff, 0])])
      await sensor.publishAsync('line/1', payload, { qos: 1 });
    await sensor.endAsync();
    writeFileSync(join(gateway.folder, 'test.conf'), conf('new'));
    await gateway.gateway.reload();
    const browser = await launch();
    onTestFinished(() => browser.close());
    const address = gateway.messages.find(({ id }) => id === 'GW-READY')?.fields?.http;
    const { page, complaints } = await open(browser, `http://${address}/`);
    await page.getByLabel('User').fill('admin');
    await page.getByLabel('Password').fill('right-Pw');
    await page.getByLabel('Password').press('Enter');
    await page.getByRole('list', { name: 'Gateway alarms' }).getByRole('link', { name: 'nng:push:old' }).click();
    await page.getByRole('row', { name: /nng:push:small queue full 2/ }).waitFor();
    await picture(page, 'queues');
    expect(await faults(page)).toEqual([]);

    await page.getByRole('link', { name: 'nng:push:old' }).click();
    await page.getByRole('cell', { name: '<b>1</b>' }).waitFor();
    await picture(page, 'queue');
    expect(await faults(page)).toEqual([]);
    await page.getByRole('button', { name: 'Hand over' }).click();
    await page.getByRole('dialog').getByLabel('Receiver').selectOption('nng:push:new');
    await page.getByRole('dialog').getByRole('button', { name: 'Hand over' }).click();
    await page.getByText('3 moved, 0 left.').waitFor();

    await page.evaluate("location.hash = '#/queues/nng:push:new'");
    await page.getByRole('button', { name: 'Purge' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Purge' }).click();
    await page.getByText('No message is waiting.').waitFor();
    expect(gateway.gateway.metrics.drops.count('purged')).toBe(3);

    await page.evaluate("location.hash = '#/queues/nng:push:small'");
    await page.getByRole('button', { name: '中文' }).click();
    await page.getByText('队列已满').waitFor();
    await page.getByRole('cell', { name: '{"t":20}' }).waitFor();
    await picture(page, 'queue-zh');
    expect(complaints.filter((text) => !/40[14]/.test(text))).toEqual([]);
  },
);
