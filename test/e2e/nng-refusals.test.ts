// A spool and real peers that refuse: a size limit, a pair that is taken, the short queue of a subscriber.
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { afterAll, afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { Firehose } from '../harness/firehose.ts';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { boundOf } from '../harness/nng-gateway.ts';
import { NngPeers } from '../harness/nng-peer.ts';
import { freePort } from '../harness/port.ts';

const HEAD = 'listeners.tcp { bind = "127.0.0.1:0" }\nmqtt.max_packet_size = 8MB\n';
const hasNanocat = spawnSync('nanocat', ['--help']).error === undefined;
const peers = new NngPeers();
const folder = tempFolder();
const children: ChildProcess[] = [];
let gateway: TestGateway | null = null;

afterEach(async () => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
  await peers.clear();
  await gateway?.stop();
  gateway = null;
});
afterAll(async () => {
  await peers.remove();
});

/** Starts a gateway and publishes the payloads on topic "t" at QoS 1. */
async function filled(bridge: string, payloads: readonly string[]): Promise<TestGateway> {
  gateway = await testGateway(`${HEAD}persistence { path = "${tempFolder()}/t.db" }\n${bridge}`);
  const client = await Firehose.connect(gateway.port);
  await client.publish('t', 1, payloads.length, (i) => Buffer.from(payloads[i]));
  await client.until(() => client.acknowledged === payloads.length);
  client.end();
  return gateway;
}
const logged = (id: string) => gateway?.messages.filter((line) => line.id === id).map(({ fields }) => fields) ?? [];
const lostPeers = (): number => logged('NNG-PEER').filter((fields) => fields?.up === false).length;
const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i));
const pair = (preset: string, url: string): string =>
  `bridges.nng.pair.p { enable = true, preset = ${preset}, pair_url = "${url}", forwards = [ { local_topic = "t" } ] }`;

test.skipIf(!hasNanocat).each([`ipc://${folder}/e.ipc`, 'tcp://127.0.0.1:0'])(
  'a frame above the limit of the peer at %s becomes a dead letter, and the rest flows (needs nanocat)',
  async (url) => {
    const started = await filled(pair('ekuiper', url), ['x'.repeat(1_500_000), 'small']);
    let printed = '';
    // The worker is restarted, as by a supervisor. One that stays is in test/core/sp/large-frames.test.ts.
    for (let workers = 0; logged('QUE-DEAD-LETTER').length === 0; workers++) {
      expect(workers).toBeLessThan(12);
      const nanocat = spawn('nanocat', ['--pair', '--connect', boundOf(started, 'pair', 'p'), '--ascii']);
      const before = lostPeers();
      children.push(nanocat);
      nanocat.stdout.on('data', (chunk) => {
        printed += chunk;
      });
      await expect.poll(() => lostPeers() > before || logged('QUE-DEAD-LETTER').length > 0, { interval: 2 }).toBe(true);
      nanocat.kill('SIGKILL');
      await once(nanocat, 'exit');
      await expect.poll(() => started.gateway.bridges.get('pair', 'p')?.peers).toEqual([]);
    }
    expect(printed).toBe('small\n');
    expect(logged('QUE-DEAD-LETTER')).toMatchObject([{ queue: 'nng:pair:p', topic: 't', bytes: 1_500_000 }]);
    await expect.poll(() => started.gateway.bridges.get('pair', 'p')?.rules[0].forwarded).toBe(1);
  },
);

test('peers that greet, stay a moment without reading and hang up get no message for good', async () => {
  const stays = [0, 200, 200, 200, 200, 0];
  let got = '';
  const server = createServer({ pauseOnConnect: true }, (socket) => {
    const stayMs = stays.shift();
    socket.on('error', () => {});
    socket.write(Buffer.from('0053500000100000', 'hex'));
    if (stayMs !== undefined) setTimeout(() => socket.destroy(), stayMs);
    else socket.on('data', (chunk) => (got += chunk)).resume();
  });
  onTestFinished(() => void server.close());
  await filled(pair('neuron', `ipc://${folder}/hang-up.ipc`).replace('enable', 'reconnect_max = 20ms, enable'), [
    '<a>',
    '<b>',
  ]);
  server.listen(`${folder}/hang-up.ipc`);
  await expect.poll(() => got.match(/<.>/g)).toEqual(['<a>', '<b>']);
  expect(logged('QUE-DEAD-LETTER')).toEqual([]);
});

describe.skipIf(peers.missing !== null)(`against libnng${peers.missing === null ? '' : ` (${peers.missing})`}`, () => {
  test('commands for a pair that is taken arrive once it is free', async () => {
    const url = `tcp://127.0.0.1:${await freePort()}`;
    const neuron = peers.start('pair0', 'listen', url, '--stock');
    await neuron.line('ready');
    const rival = peers.start('pair0', 'dial', url, '--stock');
    await neuron.line('up');
    const started = await filled(pair('neuron', url), numbers(10));
    const before = logged('NNG-PEER').length;
    await expect.poll(() => logged('NNG-PEER').length).toBeGreaterThanOrEqual(before + 4);
    expect(started.gateway.bridges.get('pair', 'p')?.rules[0].forwarded).toBe(0);
    await rival.kill();
    await expect.poll(() => neuron.messages).toEqual(numbers(10).map((n) => `ok ${n}`));
  });

  test('a spool of 2,000 frames reaches a subscriber with the default queue', async () => {
    const rules = 'forwards = [ { local_topic = "t", frame = payload, qos = 1 } ]';
    const url = `ipc://${folder}/pub.ipc`;
    await filled(`bridges.nng.pub.p { enable = true, pub_url = "${url}", spool = 8MB, ${rules} }`, numbers(2000));
    const subscriber = peers.start('sub0', 'dial', url, '--stock');
    await subscriber.line('ok 1999');
    expect(subscriber.messages).toHaveLength(2000);
  });
});

const load = (nng: object) =>
  loadConfig({ text: { text: JSON.stringify({ bridges: { nng } }), dialect: 'hocon' }, env: {} });

test('check says that a spool on pub0 can lose', () => {
  const pub = { enable: true, pub_url: 'inproc://p', spool: '1MB', forwards: [{ local_topic: 't', qos: 1 }] };
  const { warnings } = load({ pub: { p: pub } });
  expect(warnings.map(({ message }) => message)).toEqual([expect.stringContaining('pub0 can lose')]);
});

test.each([
  [{}, 30_000],
  [{ queue: { max_age: '5m' } }, 300_000],
  [{ spool: 0 }, null],
])('the preset neuron with %j lets commands wait %s ms', (more, maxAgeMs) => {
  const p = { enable: true, preset: 'neuron', forwards: [{ local_topic: 't' }], ...more };
  const { config } = load({ pair: { p } });
  expect(config.bridges.nng.pair[0].queue.maxAgeMs).toBe(maxAgeMs);
});
