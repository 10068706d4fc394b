// Programs on libnng exchange frames with a tag and no delimiter with a whole gateway.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connectAsync, type MqttClient } from 'mqtt';
import { afterAll, afterEach, describe, expect, test } from 'vitest';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { boundOf, HEAD } from '../harness/nng-gateway.ts';
import { type NngPeer, NngPeers } from '../harness/nng-peer.ts';

const peers = new NngPeers();
const folder = tempFolder();
const hex = (text: string): string => Buffer.from(text, 'latin1').toString('hex');
let gateway: TestGateway;
let client: MqttClient;
/** "topic payload", the payload in hexadecimal. */
let messages: string[];

async function start(conf: string): Promise<void> {
  gateway = await testGateway(conf, 30_000);
  client = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { reconnectPeriod: 0 });
  messages = [];
  client.on('message', (topic, payload) => messages.push(`${topic} ${payload.toString('hex')}`));
  await client.subscribeAsync(['plc/temperature', 'plc/status', 'in/#']);
}

async function stop(): Promise<void> {
  await peers.clear();
  await client.endAsync(true);
  await gateway.stop();
}

async function dial(protocol: string, type: Parameters<typeof boundOf>[1], ...options: string[]): Promise<NngPeer> {
  const peer = peers.start(protocol, 'dial', boundOf(gateway, type, 'plc'), '--hex', ...options);
  await peer.line('up');
  await expect.poll(() => gateway.gateway.bridges.get(type, 'plc')?.peers.length).toBe(1);
  return peer;
}

afterAll(async () => {
  await peers.remove();
});

describe.skipIf(peers.missing !== null)('tagged frames (needs gcc and libnng-dev)', () => {
  afterEach(stop);

  test('the pair of the manual exchanges them both ways', async () => {
    const page = readFileSync(new URL('../../docs/reference/nng-bridges.md', import.meta.url), 'utf8');
    const example = /bridges\.nng\.pair\.plc \{[^`]*/.exec(page)?.[0] ?? '';
    await start(HEAD + example.replace('ipc:///tmp', `ipc://${folder}`));
    const peer = await dial('pair0', 'pair');
    const picture = Buffer.from(Array.from({ length: 300_000 }, (_, i) => i % 251));
    peer.send(hex('TEMP21.5'), '00fe01', '00ff2f00', `${hex('TEMP')}${picture.toString('hex')}`);
    await expect.poll(() => messages.length).toBe(3);
    expect(messages).toEqual([
      `plc/temperature ${hex('21.5')}`,
      'plc/status 00ff2f00',
      `plc/temperature ${picture.toString('hex')}`,
    ]);
    expect(gateway.gateway.bridges.get('pair', 'plc')?.unmatched).toBe(1);
    for (const payload of [Buffer.of(0, 0xff), Buffer.alloc(0), picture]) await client.publishAsync('plc/set', payload);
    await peer.until(() => peer.messages.length === 3);
    expect(peer.messages).toEqual(['ok 800100ff', 'ok 8001', `ok 8001${picture.toString('hex')}`]);
  });

  test('a burst from a publisher is sorted by the longest tag, and a subscriber picks one tag', async () => {
    await start(`${HEAD}bridges.nng {
      sub.plc { enable = true, sub_url = "tcp://127.0.0.1:0", subscription = [
        { frame = tag, tag = "0x00", local_topic = "in/short" }, { frame = tag, tag = "0x0080", local_topic = "in/long" } ] }
      pub.plc { enable = true, pub_url = "tcp://127.0.0.1:0", forwards = [
        { local_topic = "out/a", frame = tag, tag = "0xff00" }, { local_topic = "out/b", frame = tag, tag = "0xff01" } ] }
    }`);
    const [publisher, subscriber] = [await dial('pub0', 'sub'), await dial('sub0', 'pub', '--subscribe', 'ff01')];
    const isLong = Array.from({ length: 500 }, (_, i) => i % 7 > 3);
    publisher.send(...isLong.map((long) => (long ? '008001' : '000001')));
    await expect.poll(() => messages).toEqual(isLong.map((long) => (long ? 'in/long 01' : 'in/short 0001')));
    for (const topic of ['out/b', 'out/a', 'out/b']) await client.publishAsync(topic, topic.slice(-1));
    await subscriber.until(() => subscriber.messages.length === 2);
    expect(subscriber.messages).toEqual(['ok ff0162', 'ok ff0162']);
  });

  test('spooled messages keep their tag through a reload and a restart', async () => {
    const conf = (tag: string): string => `listeners.tcp.bind = "127.0.0.1:0"
      persistence.path = "${folder}/store"
      bridges.nng.push.plc { enable = true, push_url = "tcp://127.0.0.1:0", spool = 1MB
        forwards = [ { local_topic = "out", qos = 1, frame = tag, tag = "${tag}" } ] }`;
    await start(conf('0x80'));
    await client.publishAsync('out', '1', { qos: 1 });
    writeFileSync(join(gateway.folder, 'test.conf'), conf('0x0081'));
    expect(await gateway.gateway.reload()).toMatchObject({ ok: true });
    await client.publishAsync('out', '2', { qos: 1 });
    await stop();
    await start(conf('C'));
    await client.publishAsync('out', '3', { qos: 1 });
    const peer = await dial('pull0', 'push');
    await peer.until(() => peer.messages.length === 3);
    expect(peer.messages).toEqual(['ok 8031', 'ok 008132', 'ok 4333']);
  });

  test('a worker gets its job behind the tag', async () => {
    const url = `ipc://${folder}/work.ipc`;
    await start(`${HEAD}bridges.nng.req.plc { enable = true, req_url = "${url}"
      work = [ { local_topic = "job", frame = tag, tag = "0xfe00", result_topic = "in/result" } ] }`);
    peers.start('rep0', 'dial', url, '--hex', '--echo');
    await client.publishAsync('job', '1', { qos: 1 });
    await expect.poll(() => messages).toEqual(['in/result fe0031']);
  });
});
