// The will of a session that is not stored, through a power cut.
import { expect, onTestFinished, test } from 'vitest';
import type { Will } from '../../../../src/core/mqtt/packet.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { storePath, testJournal } from '../../../harness/journal.ts';
import { Disk } from '../../../search/model/disk.ts';
import { Room, settled } from '../room.ts';

const payload = Buffer.from('offline');
const will: Will = { topicName: 'state', payload, qos: 1, retain: true, properties: null, delayInterval: 0 };
/** Its grace period is 15 s. */
const DEVICE = { will, keepAlive: 10 };

async function box() {
  const [clock, disk] = [new FakeClock(), new Disk()];
  const start = async () => {
    const { journal, metrics } = testJournal(storePath(), { clock, ackDelayMs: 250 });
    const room = new Room({ clock, journal });
    await disk.mount(() => room.broker.start());
    return { room, metrics };
  };
  let life = await start();
  const pass = async (seconds: number): Promise<void> => {
    for (let i = 0; i < 4 * seconds; i++) await settled(8).then(() => clock.advance(250));
  };
  const cut = async (): Promise<void> => {
    disk.cut();
    await life.room.stop();
  };
  onTestFinished(() => cut().then(() => disk.close()));
  return {
    pass,
    room: () => life.room,
    commits: () => life.metrics.value('tidegate_store_batches_total'),
    async powerCut(): Promise<void> {
      life = await cut().then(start);
    },
    async online(clientId: string, how = {}) {
      const device = await life.room.client(clientId, { ...DEVICE, ...how });
      device.publish('state', 'online', 1, { retain: true });
      await pass(2);
      return device;
    },
    async state(): Promise<string> {
      const reader = await life.room.client('reader');
      await reader.subscribe('state', 0);
      return (await reader.message()).payload;
    },
  };
}

test('is published once after the grace period, which a second power cut does not renew', async () => {
  const b = await box();
  await b.online('device');
  await b.powerCut();
  expect(b.room().broker.client('device')).toBeUndefined();
  await b.pass(10);
  await b.powerCut();
  await b.pass(4);
  expect(await b.state()).toBe('online');
  await b.pass(2);
  expect(await b.state()).toBe('offline');
  await b.online('other', { will: null });
  await b.powerCut();
  await b.pass(20);
  expect(await b.state()).toBe('online');
});

test.each(['device', 'a new id'])('is cancelled if the device returns as "%s"', async (clientId) => {
  const b = await box();
  await b.online('device');
  await b.powerCut();
  expect((await b.online(clientId, { keepAlive: 0, cleanStart: false })).present).toBe(false);
  await b.pass(20);
  expect(await b.state()).toBe('online');
});

test('is not cancelled by another user with the same will', async () => {
  const b = await box();
  await b.online('device', { username: 'ann' });
  await b.powerCut();
  await b.online('other', { username: 'bob', keepAlive: 0 });
  await b.pass(20);
  expect(await b.state()).toBe('offline');
});

test('is gone after DISCONNECT', async () => {
  const b = await box();
  (await b.online('device')).disconnect();
  await b.pass(1);
  await b.powerCut();
  await b.pass(20);
  expect(await b.state()).toBe('online');
});

test('costs no commit if the connection is short', async () => {
  const b = await box();
  const device = await b.room().client('device', DEVICE);
  await b.pass(0.5);
  device.disconnect();
  await b.pass(3);
  expect(b.commits()).toBe(0);
});
