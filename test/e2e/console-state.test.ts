// In a real browser: the pages describe the state of the running gateway, with the figures that receivers see.
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Page } from 'playwright-core';
import { describe, expect, onTestFinished, test } from 'vitest';
import { openArchive } from '../../src/features/recording/file.ts';
import { Recordings } from '../../src/features/recording/recordings.ts';
import { dial } from '../../src/tools/library/nng/nng.ts';
import { Site } from '../gateway/site.ts';
import { missing, picture } from '../harness/browser.ts';
import { tempFolder } from '../harness/folders.ts';
import { freePort } from '../harness/port.ts';
import { press, SKIPPED, sees, visits } from './console-visit.ts';

const PATIENT = { timeout: 30_000 };
const HOUR_MS = 3_600_000;

const push = (rule: string, more = ''): string => `bridges.nng.push.out { enable = true, push_url = "ipc://{dir}/out"
  ${more}
  forwards = [{ local_topic = "a/#", frame = payload, ${rule} }] }`;

const fact = (page: Page, name: string) => (): Promise<string> =>
  page.locator(`dt:text-is("${name}") + dd`).innerText();

async function rowsOf(page: Page, table: string): Promise<string[]> {
  const rows = await page.getByRole('region', { name: table }).locator('tbody tr').allInnerTexts();
  return rows.map((row) => row.replace(/\s+/g, ' ').trim());
}

const show = (page: Page, place: string): Promise<unknown> => page.evaluate(`location.hash = '#/${place}'`);

/** The payloads that a process gets from the bridge, up to the message "end". */
async function received(site: Site): Promise<string[]> {
  const socket = await dial('pull0', `ipc://${site.folder}/out`);
  onTestFinished(() => socket.close());
  await site.call('POST', '/mqtt/publish', { topic: 'a/end', payload: 'end', qos: 1 });
  const payloads: string[] = [];
  for await (const message of socket) {
    if (String(message) === 'end') break;
    payloads.push(String(message));
  }
  return payloads;
}

describe.skipIf(missing !== null)(`the state in the console${SKIPPED}`, { timeout: 180_000 }, () => {
  const visit = visits();

  test('a queue says how many of its messages a restart loses', async () => {
    const { site, page, publish } = await visit(push(''), 'queues/nng%3Apush%3Aout');
    for (const payload of ['kept', 'kept']) await publish('a/1', payload);
    await expect.poll(fact(page, 'Survives a restart'), PATIENT).toBe('yes');
    for (let i = 0; i < 3; i++) await site.call('POST', '/mqtt/publish', { topic: 'a/1', payload: 'lost' });
    await expect.poll(fact(page, 'Survives a restart'), PATIENT).toBe('in part: 3 of 5 only in memory');
    await picture(page, 'state-memory');
    await site.start();
    expect(await received(site)).toEqual(['kept', 'kept']);
  });

  test('a full backlog shows its own room, and why it drops', async () => {
    const { site, page, get } = await visit(push(''), 'queues/nng%3Apush%3Aout');
    const batch = Array.from({ length: 20 }, () => ({ topic: 'a/1', payload: 'x'.repeat(10_000) }));
    const send = async (batches: number): Promise<void> => {
      for (let i = 0; i < batches; i++) await site.call('POST', '/mqtt/publish_batch', batch);
    };
    await send(10);
    await expect.poll(fact(page, 'Room left'), PATIENT).toMatch(/^2\.\d+ MB in the backlog$/);
    await send(30);
    await expect.poll(fact(page, 'Room left'), PATIENT).toBe('0 B in the backlog');
    const { dropped } = await get('/queues/nng:push:out');
    await expect.poll(fact(page, 'Dropped'), PATIENT).toBe(String(dropped));
    expect(await fact(page, 'Forecast')()).toBe('–');
    expect(await fact(page, 'For more room')()).toBe('bridges.nng.push.out.send_buffer');
    await picture(page, 'state-backlog');
    await show(page, 'drops');
    await expect
      .poll(() => rowsOf(page, 'Latest drops'), PATIENT)
      .toEqual([expect.stringMatching(` ${dropped} a/1 .* No NNG peer was connected, .*out.send_buffer$`)]);
    await show(page, 'bridges');
    await sees(page, 'The receiver is away, and there is no more room');
    expect(await received(site)).toHaveLength(800 - dropped);
  });

  test('what a rule could not read is counted once, however often it is retried', async () => {
    const { page, get, publish } = await visit(
      'tables.rows.path = "{dir}/rows.db", rules.store { from = "row/#", set.v = "payload.v", to_table = rows }',
      'queues/table%3Arows',
    );
    for (const payload of ['{"v":1}', '{"v":', '{"v":', '{"v":', '{"v":2}']) await publish('row/a', payload);
    await press(page, 'Dead letters (3)');
    const times = async () =>
      (await get('/queues/table:rows/dead-letters')).map(({ queued_at }: { queued_at: number }) => queued_at);
    const [first, drops] = [await times(), await get('/drops')];
    for (const _ of [1, 2]) {
      await press(page, 'Retry all');
      await sees(page, '0 moved, 3 left.');
      await press(page.getByRole('status'), 'Close');
    }
    expect(await times()).toEqual(first.map((time: number) => expect.closeTo(time, -2)));
    expect(await get('/drops')).toEqual(drops);
    await expect.poll(fact(page, 'Delivered'), PATIENT).toBe('2');
    expect(await fact(page, 'Dropped')()).toBe('3');
    await show(page, 'drops');
    await page.getByRole('button', { name: /^3 The rule could not read the message/ }).waitFor();
    await expect.poll(() => rowsOf(page, 'Receivers'), PATIENT).toContain('table:rows 5 2 0 3');
    await picture(page, 'state-unreadable');
  });

  test('a row that the database refuses again is still one drop', async () => {
    const { page, get, publish } = await visit(
      `tables.rows { path = "{dir}/rows.db", key = [k] }
      rules.store { from = "row/#", set { k = "payload.k", v = "payload.v" }, to_table = rows }`,
      'queues/table%3Arows',
    );
    await publish('row/a', '{"k":null,"v":1}');
    await press(page, 'Dead letters (1)');
    await page.getByRole('button', { name: 'Retry all' }).dblclick({ delay: 300 });
    await expect
      .poll(() => get('/queues/table:rows'), PATIENT)
      .toMatchObject({ dropped: 2, retried: 1, dead_letters: 1 });
    await show(page, 'drops');
    await page.getByRole('button', { name: /^1 The receiver refused/ }).waitFor();
    await show(page, 'overview');
    await expect
      .poll(() => page.locator('.tile', { hasText: 'Dropped' }).innerText(), PATIENT)
      .toMatch(/^Dropped\s+1\s/i);
    expect(await get('/queues/table:rows')).toMatchObject({ retried: 1 });
  });

  test('a drop names the key that has caused it, or none', async () => {
    const { site, page, publish } = await visit(
      `mqtt.max_session_expiry = 1h
      rules.v { from = v, where = "true", value = "payload.no", to = "out/v" }
      rules.e { from = e, where = "true", each = "payload.n", to = "out/e" }
      rules.w { from = w, where = "payload.n", to = "out/w" }`,
      'drops',
    );
    for (const topic of ['v', 'e', 'w']) await publish(topic, '{"n":1}');
    for (const id of ['kicked', 'expired']) {
      const device = site.wire();
      await device.connect(id, null, true);
      await device.subscribe(id);
      await device.end();
      await publish(id, 'x');
    }
    await site.call('DELETE', '/clients/kicked?session=1');
    await site.call('POST', '/config', { values: { 'mqtt.max_session_expiry': '1s' } });
    await expect
      .poll(() => rowsOf(page, 'Latest drops'), PATIENT)
      .toEqual(
        [
          /client:expired .* mqtt.max_session_expiry$/,
          /client:kicked .* –$/,
          / rules.w.where$/,
          / rules.e.each$/,
          / rules.v.value$/,
        ].map((row) => expect.stringMatching(row)),
      );
  });

  test('a message that waits for a process is said to wait, and the card names the missing peer', async () => {
    const { site, page, get } = await visit(push('qos = 1', 'min_peers = 1'), 'messages');
    await page.getByLabel('Topic', { exact: true }).fill('a/1');
    await page.getByLabel('Payload', { exact: true }).fill('once');
    await page.getByLabel('QoS', { exact: true }).last().selectOption('1');
    for (const _ of [1, 2]) await press(page, 'Publish');
    await sees(page, 'The message waits for a bridge or the disk.');
    expect(await page.locator('.notice.bad').count()).toBe(0);
    await picture(page, 'state-publish');
    await show(page, 'queues/nng%3Apush%3Aout');
    await expect.poll(fact(page, 'Survives a restart'), PATIENT).toBe('no: 1 only in memory');
    await show(page, 'bridges');
    const problem = 'it waits for peers: 0 connected, but min_peers is 1';
    await expect.poll(async () => (await get('/nodes'))[0].degraded, { timeout: 120_000 }).toMatchObject([{ problem }]);
    await sees(page, problem);
    expect(await page.getByRole('heading', { name: /^out/ }).innerText()).not.toContain('listening');
    await picture(page, 'state-card');
    expect(await received(site)).toEqual(['once']);
  });

  test('the card of a bridge names the crash loop of its workers', async () => {
    const { site, page, publish } = await visit(
      'bridges.nng.req.jobs { enable = true, req_url = "ipc://{dir}/jobs", work = [{ local_topic = job }] }',
      'bridges',
    );
    const worker = await dial('rep0', `ipc://${site.folder}/jobs`, { onError: () => {} });
    onTestFinished(() => worker.close());
    // A job that throws makes the socket disconnect, and dial again.
    void worker.serve(() => Promise.reject(new Error('crash')));
    const isNamed = async (): Promise<boolean> => {
      await publish('job', 'x');
      return page.getByText('its workers keep crashing').isVisible();
    };
    await expect.poll(isNamed, { timeout: 120_000 }).toBe(true);
    expect(await page.getByRole('heading', { name: /^jobs/ }).innerText()).toContain('degraded');
  });

  test('a chart gives the age of an old value, runs to now, and leaves a gap for a silence', async () => {
    const file = path.join(tempFolder(), 'archive.db');
    const { db } = openArchive(file, false);
    const hours = [96, 95, 94, 93, 75, 74, 73];
    new Recordings(db).write({
      times: Float64Array.from(hours, (hour) => Date.now() - hour * HOUR_MS),
      topics: hours.map(() => 'm/old'),
      flags: new Uint8Array(hours.length),
      ends: Uint32Array.from(hours, (_, i) => i + 1),
      payloads: Buffer.from('1234567'),
      extras: hours.map(() => '{}'),
    });
    db.close();
    const { page } = await visit(`record { topics = "m/#", path = "${file}" }`, 'recording');
    await page.evaluate(`{
      const { fillText } = CanvasRenderingContext2D.prototype;
      window.labels = [];
      CanvasRenderingContext2D.prototype.fillText = function (...all) { labels.push(all[0]); fillText.apply(this, all); };
    }`);
    await press(page, '7d');
    await press(page, 'Draw');
    const legend = () => page.locator('.legend').textContent();
    await expect.poll(legend, PATIENT).toMatch(/m\/old 7 \(about 3d( 1h)? ago\)$/);
    const yesterday = new Date(Date.now() - 24 * HOUR_MS).toLocaleDateString('sv').slice(5);
    await expect.poll(() => page.evaluate('labels.join()'), PATIENT).toContain(yesterday);
    await picture(page, 'state-chart');
    // The axis spans 96 hours, and the silence lasts from the 3rd to the 21st.
    const plot = page.locator('.u-over');
    await plot.hover({ position: { x: (((await plot.boundingBox())?.width ?? 0) * 8) / 96, y: 20 } });
    await expect.poll(legend, PATIENT).toMatch(/m\/old –/);
  });

  test("the proxy's page gives the shares that clients really get", async () => {
    const [broker, port] = [new Site(), await freePort()];
    onTestFinished(() => broker.remove());
    await broker.start('listeners.tcp.bind = "127.0.0.1:0", persistence.enable = false');
    const pools = ['a', 'b', 'c', 'd'].map(
      (name) => `upstreams.${name}.servers = [{ addr = "127.0.0.1:${broker.gateway.bound[0].port}" }]`,
    );
    const { site, page, get } = await visit(
      `${pools.join('\n')}
      proxy.front { bind = "127.0.0.1:${port}", default = d
        routes = [{ match = "clientid =~ ^dev", split = [{ percent = 50, upstream = a }] }]
        split = [{ percent = 25, upstream = b }, { percent = 35, upstream = c }] }`,
      'proxy',
    );
    await sees(page, 'if passed on by clientid =~ ^dev: c (20 %), d (80 %)');
    await page.getByText('divided by a hash of').last().scrollIntoViewIfNeeded();
    await picture(page, 'state-shares');
    const visitOnce = async (clientId: string): Promise<void> => {
      const device = site.wire(port);
      await device.connect(clientId);
      device.destroy();
    };
    for (let first = 0; first < 400; first += 40)
      await Promise.all(Array.from({ length: 40 }, (_, i) => visitOnce(`dev-${first + i}`)));
    const served = (await get('/proxy/upstreams')).map(
      ({ servers }: { servers: { served: number }[] }) => servers[0].served,
    );
    expect(served[1]).toBe(0);
    expect(served[2] / (served[2] + served[3])).toBeCloseTo(0.2, 1);
    const { warnings } = (await site.call('POST', '/reload')).data;
    expect(warnings.filter((text: string) => text.includes('gets none'))).toEqual([
      expect.stringContaining('b gets none of the clients that match route 1'),
    ]);
  });

  test('Configuration keeps a sign of files that are not loaded, and a failure outlasts an older notice', async () => {
    const { site, page } = await visit('', 'configuration');
    const good = readFileSync(path.join(site.folder, 'site.conf'), 'utf8');
    const sign = page.getByRole('list', { name: 'Configuration files' });
    site.write('site.conf', `${good}\nmqtt.max_qos = 1`);
    await page.clock.install();
    await page.reload();
    await sees(sign, 'have edits that are not loaded; they wait');
    await press(page, 'Reload the file');
    await sign.waitFor({ state: 'hidden' });
    for (const close of await page.getByRole('status').getByRole('button').all()) await close.dispatchEvent('click');
    site.write('site.conf', `${good}\nmqtt.max_qos = 7`);
    await press(page, 'Reload the file');
    await sees(sign, 'not loaded and not valid');
    await page.clock.fastForward(5000);
    await picture(page, 'state-unloaded');
    expect(await page.locator('.notice.bad').count()).toBe(1);
  });

  test('a form has min_peers, promises no store where there is none, and asks before Escape discards it', async () => {
    const { page, get } = await visit(
      `persistence.enable = false, rules.r { from = x, to = y }\n${push('')}`,
      'bridges',
      { viewport: { width: 1280, height: 700 } },
    );
    const form = page.getByRole('dialog', { name: 'Bridge out' });
    await press(page, 'Change bridge out');
    await sees(form, 'This gateway has no store');
    await form.getByText('More keys').click();
    const bottomOf = async (label: string) => {
      const { y = 0, height = 0 } = (await form.getByLabel(label).boundingBox()) ?? {};
      return y + height;
    };
    const footer = await form.locator('footer').boundingBox();
    await expect.poll(() => bottomOf('Other keys as JSON'), PATIENT).toBeLessThan(footer?.y ?? 0);
    await picture(page, 'state-more-keys');
    await form.getByLabel('Peers required').fill('2');
    await picture(page, 'state-form');
    const question = page.getByRole('dialog', { name: 'Discard your changes?' });
    for (const _ of [1, 2]) {
      await page.keyboard.press('Escape');
      await question.waitFor();
      await page.keyboard.press('Escape');
      await question.waitFor({ state: 'hidden' });
    }
    await press(form, 'Save');
    await expect.poll(async () => (await get('/nng/bridges/out')).min_peers, PATIENT).toBe(2);
    await press(page, 'Change bridge out');
    await form.getByLabel('Peers required').fill('3');
    await page.keyboard.press('Escape');
    await press(question, 'Discard');
    await form.waitFor({ state: 'hidden' });

    await show(page, 'rules');
    const changes: string[] = [];
    page.on('request', (request) => void (request.method() !== 'GET' && changes.push(request.url())));
    await page.getByRole('switch', { name: 'Rule r on' }).dblclick({ delay: 300 });
    await expect.poll(async () => (await get('/rules/r')).enable, PATIENT).toBe(false);
    expect(changes.filter((url) => url.includes('dry_run'))).toHaveLength(1);
  });

  test('with tokens, the login page asks for a token', async () => {
    const key = path.join(tempFolder(), 'public.pem');
    const { publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
    writeFileSync(key, publicKey.export({ type: 'spki', format: 'pem' }));
    const { page } = await visit(
      `http_server { auth_type = jwt, username = admin, password = "long enough secret", jwt.public.keyfile = "${key}" }`,
      'overview',
    );
    await page.getByRole('button', { name: 'Use a password instead' }).waitFor();
    expect(await page.getByLabel('Token').isVisible()).toBe(true);
  });
});
