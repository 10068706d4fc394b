// The gateway takes over the data folder that a killed gateway of each format has left (record.ts), and leaves the
// files of a later format alone.
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import mqtt from 'mqtt';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { FORMAT_VERSION } from '../../src/core/store/sqlite/schema.ts';
import { gatewayProgram, KillGateway, type Program } from '../harness/kill-gateway.ts';
import { KillRemote } from '../harness/kill-remote.ts';
import { frameHex, HELLO, RawSp } from '../harness/raw-sp.ts';
import { login, PROPERTIES, restoreData, sceneConf } from './scene.ts';

/** Offset of user_version in the header of an SQLite file. */
const FORMAT_AT = 60;

let program: Program;
beforeAll(async () => {
  program = await gatewayProgram();
});
afterAll(() => program?.remove());

async function upgraded(format: number): Promise<{ gateway: KillGateway; remote: KillRemote }> {
  const remote = new KillRemote();
  const gateway = new KillGateway(program, sceneConf(await remote.start()));
  onTestFinished(() => gateway.remove().finally(() => remote.stop()));
  restoreData(gateway, `data-${format}`);
  await gateway.start();
  return { gateway, remote };
}

describe('a data folder', () => {
  it.each(Array.from({ length: FORMAT_VERSION }, (_, i) => i + 1))(
    'of format %i is delivered in full',
    async (format) => {
      const { gateway, remote } = await upgraded(format);
      await expect(mqtt.connectAsync({ ...login(gateway, 'alice'), clientId: 'bob' })).rejects.toThrow(/refused/);
      const got: unknown[] = [];
      const bob = mqtt.connect(login(gateway, 'bob')).on('packetreceive', (packet) => {
        if (packet.cmd === 'publish') got.push([`${packet.topic} ${packet.payload} ${packet.qos}`, packet.properties]);
      });
      await bob.subscribeAsync('r', { qos: 1 });
      const wanted = ['q/a m1 1', 'q/a m2 2', 's m1 1', 's m2 2', 'r value 1'];
      await expect.poll(() => got).toEqual(wanted.map((text) => [text, PROPERTIES]));
      await bob.endAsync();
      await expect.poll(() => remote.received).toEqual(['m1', 'm2']);
      const peer = new RawSp(path.join(gateway.folder, 'nng.ipc'));
      peer.write(HELLO.sub);
      const frames = HELLO.pub + frameHex('nng/a:m1', true) + frameHex('nng/a:m2', true);
      expect(await peer.take(frames.length / 2)).toBe(frames);
      peer.destroy();
      expect(gateway.log).not.toMatch(/DAMAGED|FAILED/);
    },
  );

  it('of a later format stops the start and is not changed', async () => {
    const { gateway } = await upgraded(FORMAT_VERSION);
    await gateway.stop();
    const file = path.join(gateway.folder, 'data/t.db');
    const bytes = readFileSync(file);
    bytes.writeUInt32BE(FORMAT_VERSION + 1, FORMAT_AT);
    writeFileSync(file, bytes);
    await expect(gateway.start()).rejects.toThrow(/ended with 1.*a newer Tidegate wrote it/s);
    expect(readFileSync(file).equals(bytes)).toBe(true);
  });
});
