// The queue of a kept session in the aedes engine without Redis: only an acknowledgement or a denial ends an entry.
import { afterEach, expect, test } from 'vitest';
import { build, Folder } from '../../core/auth/support.ts';
import { type Room, settled } from '../../core/broker/room.ts';
import { openAedesRoom } from './room.ts';

const V4 = { version: 4 } as const;
const KEEP = { version: 4, cleanStart: false } as const;

let room: Room;
afterEach(() => room.stop());

test('a retained message that the client may not read leaves its queue alone', async ({ onTestFinished }) => {
  const folder = new Folder();
  onTestFinished(() => folder.done());
  const aclFile = folder.put('acl', 'topic readwrite q/#\ntopic write secret\n');
  room = await openAedesRoom({ control: await build({ allowAnonymous: true, aclFile }) });
  const publisher = await room.client('p', V4);
  await publisher.published('secret', 'x', 1, { retain: true });
  const client = await room.client('c', KEEP);
  await client.subscribe('q/#', 1);
  // Entries that are queued but not yet sent while the retained message is denied.
  const subscribed = client.subscribe('secret', 1).catch(() => {});
  const sent = Array.from({ length: 8 }, (_, i) => `m${i}`);
  for (const payload of sent) {
    publisher.publish('q/1', payload, 1);
    await new Promise(setImmediate);
  }
  await subscribed;
  await settled();
  await client.drop();
  const back = await room.client('c', KEEP);
  await settled();
  expect((await back.messages()).map(({ payload }) => payload)).toEqual(sent);
});

test.each([1, 2] as const)(
  'a message at QoS %i comes once although its subscription was lowered to QoS 0',
  async (qos) => {
    room = await openAedesRoom();
    const client = await room.client('c', KEEP);
    await client.subscribe('t', qos);
    const publisher = await room.client('p', V4);
    await publisher.published('t', 'queued', qos, { retain: true });
    await client.message(false);
    await client.subscribe('t', 0);
    expect(await client.message()).toMatchObject({ qos: 0, retain: true });
    await client.drop();
    const back = await room.client('c', KEEP);
    expect(await back.message()).toMatchObject({ payload: 'queued', qos, dup: true });
    await back.messages();
    await back.drop();
    const again = await room.client('c', KEEP);
    await settled();
    expect(await again.messages()).toEqual([]);
  },
);
