// Sessions created by the configuration before their clients connect (NanoMQ's preset.session).
import { rmSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { TestClient } from '../../../harness/client.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { testGateway } from '../../../harness/gateway.ts';
import { storePath, testJournal } from '../../../harness/journal.ts';
import { openRoom, type Room, type RoomOptions } from '../room.ts';

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function room(options: RoomOptions = {}): Promise<Room> {
  const made = await openRoom(options);
  cleanups.push(() => made.stop());
  return made;
}

const OPTIONS = { qos: 1, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
const PRESET = [{ clientId: 'device', subscriptions: [{ topicFilter: 'down/#', ...OPTIONS }] }];
const KEEP = { cleanStart: false, expiry: 3600 } as const;

it('a preset session keeps messages for a client that has never connected', async () => {
  const r = await room();
  r.broker.preset(PRESET);
  await (await r.client('p')).published('down/a', 'x', 1);
  const device = await r.client('device', KEEP);
  expect(device.present).toBe(true);
  expect(await device.message()).toMatchObject({ topic: 'down/a', payload: 'x', qos: 1 });
});

it('a preset session belongs to the first user that resumes it', async () => {
  const r = await room();
  r.broker.preset(PRESET);
  const password = Buffer.from('p');
  await (await r.client('device', { ...KEEP, username: 'first', password })).drop();
  r.broker.preset(PRESET);
  await expect(r.client('device', { ...KEEP, username: 'second', password })).rejects.toThrow('CONNACK 133');
});

it('an existing preset session is left unchanged', async () => {
  const r = await room();
  const device = await r.client('device', KEEP);
  await device.subscribe('own', 1);
  r.broker.preset(PRESET);
  expect([...r.broker.subscriptions('device')].map((s) => s.topicFilter)).toEqual(['own']);
});

it('a clean start ends a preset session', async () => {
  const r = await room();
  r.broker.preset(PRESET);
  const device = await r.client('device');
  expect(device.present).toBe(false);
  expect([...r.broker.subscriptions('device')]).toEqual([]);
});

it("a preset session's messages survive a restart and go to the first client that resumes it", async () => {
  const path = storePath();
  cleanups.push(() => rmSync(dirname(dirname(path)), { recursive: true, force: true }));
  const clock = new FakeClock(Date.now());
  const first = await openRoom({ journal: testJournal(path).journal, clock });
  first.broker.preset(PRESET);
  await (await first.client('p')).published('down/a', 'x', 1);
  await first.stop();
  const second = await room({ journal: testJournal(path).journal, clock });
  second.broker.preset(PRESET);
  const device = await second.client('device', { ...KEEP, username: 'u', password: Buffer.from('p') });
  expect((await device.messages()).map((m) => m.payload)).toEqual(['x']);
});

it('a preset session ends when max_session_expiry is over', async () => {
  const r = await room({ limits: { maxSessionExpiryMs: 60_000 } });
  r.broker.preset(PRESET);
  await r.advance(61_000);
  expect(r.broker.client('device')).toBeUndefined();
});

it('the log names the topics that a stored preset session lacks, and its advice works', async () => {
  const path = storePath();
  cleanups.push(() => rmSync(dirname(dirname(path)), { recursive: true, force: true }));
  const start = async (topics: string) => {
    const started = await testGateway(
      `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "${path}"
      preset.session.d { clientid = device, topic = [{ remote_topic = a }, ${topics}] }`,
      60_000,
    );
    return { ...started, warned: started.messages.flatMap(({ id, fields }) => (id === 'SES-PRESET' ? [fields] : [])) };
  };
  for (let starts = 0; starts < 2; starts++) {
    const { warned, stop } = await start('{ remote_topic = b }');
    await stop();
    expect(warned).toEqual([]);
  }
  const { gateway, warned, stop } = await start('{ remote_topic = b, qos = 2 }, { remote_topic = c }');
  cleanups.push(stop);
  expect(warned).toEqual([{ clientId: 'device', topics: 'b, c' }]);
  gateway.broker.kick('device', true);
  await gateway.reload();
  expect([...gateway.broker.subscriptions('device')].map(({ qos }) => qos)).toEqual([1, 2, 1]);
});

it('a preset topic that its device subscribes to under a rewritten name is not reported as missing', async () => {
  const { gateway, port, messages, stop } = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"
    topics.rewrite = [{ from = "old/#", to = "new/{1}" }]
    preset.session.d { clientid = device, topic = [{ remote_topic = "new/x" }] }`);
  cleanups.push(stop);
  const device = new TestClient(port);
  await device.connect('device', null, true);
  expect(await device.subscribe('old/x')).toBe('suback 1');
  await device.end();
  await gateway.reload();
  expect(messages.filter(({ id }) => id === 'SES-PRESET')).toEqual([]);
});
