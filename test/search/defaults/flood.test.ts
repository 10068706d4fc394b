// A flood during an outage costs the uplink only its oldest frames, and the neighbours nothing.
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { createGateway } from '../../../src/tools/library/library.ts';
import { tempFolder } from '../../harness/folders.ts';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { canMount, TestDisk } from '../../harness/mounts.ts';
import { noPostgres, TestPostgres } from '../../harness/postgres.ts';
import { rounds } from '../../harness/rounds.ts';
import { flood } from './flood.ts';
import { FLOODERS } from './scene.ts';

const program = await gatewayProgram();
afterAll(() => program.remove());

const MB = 2 ** 20;
/** The session keeps the first 16 MB, so the uplink frees nothing until it has dropped those. */
const SMALL = { storeBytes: 32 * MB, frames: 220, hasSession: true };

test.for(FLOODERS)('from the source %s, beside an absent session', async (source) => {
  const { complaints, keptFrames } = await flood(program, { ...SMALL, source });
  expect([complaints, keptFrames >= 65]).toEqual([[], true]);
});

test('from a program that embeds the gateway, and does not wait for each acknowledgement', async () => {
  const uplink = 'bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:1", forwards = [{ local_topic = "in/#" }] }';
  const gateway = createGateway({
    hocon: `listeners.tcp.bind = "127.0.0.1:0", persistence { path = "${tempFolder()}/t.db", max_size = 32MB }, ${uplink}`,
  });
  await gateway.start();
  onTestFinished(() => gateway.stop(0));
  const frame = Buffer.alloc(200_000);
  const sent: Promise<void>[] = [];
  for (let i = 0; i < 400; i++) {
    sent.push(gateway.publish('in/camera', frame, { qos: 1 }));
    if (i % 20 === 0) await new Promise(setImmediate);
  }
  expect((await Promise.allSettled(sent)).filter(({ status }) => status === 'rejected')).toEqual([]);
});

test('of pictures that come one at a time, beside an absent session', async () => {
  expect((await flood(program, { ...SMALL, source: 'device', pauseMs: 0 })).complaints).toEqual([]);
});

test.skipIf(!canMount())('if the disk is the limit (needs root)', async () => {
  const disk = new TestDisk(12);
  onTestFinished(() => disk.remove());
  const store = `path = "${disk.folder}/t.db"`;
  expect((await flood(program, { source: 'pair', frames: 150, store })).complaints).toEqual([]);
});

test.for(['interval', 'off'])('with sync = %s', async (sync) => {
  const store = `path = "{dir}/t.db", sync = ${sync}`;
  const { complaints, keptFrames } = await flood(program, { ...SMALL, source: 'sub', store });
  expect([complaints, keptFrames >= 65]).toEqual([[], true]);
});

test.skipIf(noPostgres() !== null)('with the store in PostgreSQL (needs postgresql)', async () => {
  const server = await TestPostgres.start();
  onTestFinished(() => server.stop());
  const { complaints, keptFrames } = await flood(program, { ...SMALL, source: 'sub', store: `url = "${server.url}"` });
  expect([complaints, keptFrames >= 65]).toEqual([[], true]);
});

test('from a sub bridge, in a larger store', async () => {
  const storeBytes = rounds(128, 1024) * MB;
  const frames = Math.ceil((1.3 * storeBytes) / 200_000);
  expect((await flood(program, { source: 'sub', frames, storeBytes, hasSession: true })).complaints).toEqual([]);
});
