// Sparkplug B in a real browser: the page of edge nodes, and payloads decoded on the pages Messages and Topics.
import { connectAsync, type MqttClient } from 'mqtt';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { buildPages, faults, launch, missing, open, picture } from '../harness/browser.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { PLANT, payloadOf, rawPayload } from '../harness/sparkplug.ts';

describe.skipIf(missing !== null)('Sparkplug in the console (chromium)', () => {
  let gateway: TestGateway;
  let browser: Browser;
  let edge: MqttClient;
  beforeAll(async () => {
    await buildPages();
    gateway = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"\npersistence.enable = false
      http_server.port = 0\nsparkplug { enable = true, host_id = "edge-1" }`);
    edge = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { reconnectPeriod: 0 });
    browser = await launch();
  });
  afterAll(async () => {
    await Promise.all([edge.endAsync(true), browser.close()]);
    await gateway.stop();
  });

  async function visit(id: string): Promise<Page> {
    for (const [topic, payload] of PLANT) await edge.publishAsync(topic, payload, { qos: 1 });
    const http = gateway.messages.find((line) => line.id === 'GW-READY')?.fields?.http;
    const { page, complaints } = await open(browser, `http://${http}/#/${id}`);
    onTestFinished(async () => {
      await page.context().close();
      expect(complaints).toEqual([]);
    });
    return page;
  }

  /** Keep sending alias-only data: a page only sees messages that arrive after its stream has opened. */
  function keepSending(): void {
    const data = rawPayload(2, [{ alias: 1, floatValue: 201.3 }]);
    const timer = setInterval(() => edge.publish('spBv1.0/plant/DDATA/line1/oven', data), 1000);
    onTestFinished(() => clearInterval(timer));
  }

  test('a device shows its metrics by name, outdated after its death; its node is asked for a rebirth', async () => {
    const page = await visit('sparkplug');
    await page.getByRole('link', { name: 'plant/line1/oven' }).click();
    await page.getByRole('row', { name: /temperature 180.5 °C Float/ }).waitFor();
    await picture(page, 'sparkplug');
    await edge.publishAsync('spBv1.0/plant/DDEATH/line1/oven', payloadOf(2, []));
    await page.getByRole('row', { name: /temperature 180.5 °C outdated/ }).waitFor();
    expect(await faults(page)).toEqual([]);
    await page.setViewportSize({ width: 390, height: 844 });
    await picture(page, 'sparkplug-phone');
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(390);
    await edge.subscribeAsync('spBv1.0/+/NCMD/+');
    const asked = new Promise((resolve) => edge.once('message', resolve));
    await page.getByRole('button', { name: 'Request rebirth' }).click();
    expect(await asked).toBe('spBv1.0/plant/NCMD/line1');
  });

  test('Messages decodes data by the aliases of its birth', async () => {
    const page = await visit('messages');
    await page.getByRole('button', { name: 'Subscribe', exact: true }).click();
    keepSending();
    await page.getByRole('button', { name: /DDATA/ }).first().click();
    await page.getByRole('row', { name: /temperature 201.3 °C/ }).waitFor();
    await picture(page, 'sparkplug-message');
  });

  test('Topics decodes the last message', async () => {
    const page = await visit('topics');
    keepSending();
    await page.getByRole('searchbox').fill('DDATA/line1/oven');
    const oven = page.getByRole('button', { name: /^oven / });
    await expect.poll(() => oven.count()).toBe(1);
    await oven.click();
    await page.getByRole('row', { name: /temperature 201.3 °C/ }).waitFor();
    await picture(page, 'sparkplug-topic');
  });
});
