// Input that is refused before it becomes a message shows in the log and among the drops.
import { expect, onTestFinished, test } from 'vitest';
import { frameHex, HELLO, RawSp } from '../harness/raw-sp.ts';
import { Site } from './site.ts';

const CONF = `listeners.tcp.bind = "127.0.0.1:0", persistence.enable = false, mqtt.max_packet_size = 1KB
  bridges.nng.rep.api { enable = true, rep_url = "ipc://{dir}/api", publish = true, topics = ["s/#"], recv_max_size = 1KB }`;
const CONNECT = '100d 0004 4d515454 04 02 0000 0001 63';

/** The first four bytes are the id of the request. */
const request = (message: object): string => frameHex(`\x80...${JSON.stringify(message)}`, true);

test.for([
  ['packet-too-large', 'native', 'client:c', 'CLI-PROTOCOL', '30 ff7f'],
  ['packet-too-large', 'aedes', 'client:c', 'CLI-PROTOCOL', '30 ff7f'],
  ['malformed', 'native', 'client:c', 'CLI-PROTOCOL', '30 03 0009 61'],
  ['frame-too-large', 'native', 'nng:api', 'NNG-REFUSED', frameHex('x'.repeat(2000), true)],
  ['not-allowed', 'native', 'nng:api', 'NNG-DROPPED', request({ topic: 'other', payload: '1' })],
  ['payload-form', 'native', 'nng:api', 'NNG-DROPPED', request({ topic: 's/a', payload: '1', qos: 7 })],
])('%s is named (%s)', async ([reason, engine, source, id, hex]) => {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(`${CONF}\nbroker.engine = ${engine}`);
  const isClient = source === 'client:c';
  const peer = new RawSp(isClient ? site.gateway.bound[0].port : `${site.folder}/api`);
  onTestFinished(() => peer.destroy());
  peer.write(isClient ? CONNECT : HELLO.req);
  await peer.take(4);
  peer.write(hex);
  await expect.poll(() => site.gateway.metrics.drops.latest()).toMatchObject([{ reason, source }]);
  expect(site.logged.map((line) => line.id)).toContain(id);
});
