// Whatever its source and its receiver, a message that is acknowledged within persistence.ack_delay is never written.
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { KillClient } from '../harness/kill-client.ts';
import { KillRemote } from '../harness/kill-remote.ts';
import { frameHex, HELLO, RawSp } from '../harness/raw-sp.ts';
import { Site } from './site.ts';

/** Far more than a busy machine needs for an acknowledgement. */
const BASE = `listeners.tcp.bind = "127.0.0.1:0", http_server.port = 0
persistence { path = "{dir}/t.db", ack_delay = 10s }
bridges.nng.pull.in { enable = true, pull_url = "ipc://{dir}/in.ipc",
  subscription = [{ remote_topic = "", local_topic = "in", qos = 1 }] }\n`;
const COUNT = 20;

const uplink = (port: number, filter: string): string =>
  `bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${port}", proto_ver = 4,
     forwards = [{ local_topic = "${filter}", remote_topic = "", qos = 1 }] }\n`;

async function started(conf: string): Promise<Site> {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(BASE + conf);
  return site;
}

function peer(site: Site, name: string, hello: string): RawSp {
  const socket = new RawSp(`${site.folder}/${name}.ipc`);
  onTestFinished(() => socket.destroy());
  socket.write(hello);
  return socket;
}

async function remote(): Promise<number> {
  const far = new KillRemote();
  onTestFinished(() => far.stop());
  return far.start();
}

/** Each starts a gateway whose receiver of the topic "in" acknowledges. */
const RECEIVERS: Record<string, () => Promise<Site>> = {
  'an uplink': async () => started(uplink(await remote(), 'in')),
  'an uplink behind a rule': async () =>
    started(`${uplink(await remote(), 'out')}rules.r { from = ["in"], to = "out", qos = 1 }`),
  'a stored session': async () => {
    const site = await started('');
    const subscriptions = [{ topicFilter: 'in', qos: 1 as const }];
    const client = new KillClient({ clientId: 'c', version: 5, subscriptions, ackAfterMs: () => 30 });
    onTestFinished(() => client.cut());
    client.connect(site.gateway.bound[0].port);
    await client.until(() => client.online);
    return site;
  },
  'the webhook': async () => {
    const server = http.createServer((request, response) => request.resume().on('end', () => response.end()));
    onTestFinished(() => void server.close());
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
    return started(`webhook { url = "${url}", events = [{ event = on_message_publish, topic = "in" }] }`);
  },
  'a spool': async () => {
    const site = await started(`bridges.nng.push.out { enable = true, push_url = "ipc://{dir}/out.ipc", spool = 1MB,
      forwards = [{ local_topic = "in", qos = 1 }] }`);
    peer(site, 'out', HELLO.pull);
    return site;
  },
  'a worker whose results go to an uplink': async () => {
    const site = await started(`${uplink(await remote(), 'out')}bridges.nng.req.w { enable = true,
      req_url = "ipc://{dir}/w.ipc", work = [{ local_topic = "in", result_topic = "out" }] }`);
    const worker = peer(site, 'w', HELLO.rep);
    await worker.take(8);
    worker.socket.write(worker.bytes);
    worker.socket.on('data', (chunk) => worker.socket.write(chunk));
    return site;
  },
};

test.each(Object.keys(RECEIVERS))('frames from an NNG peer cost no commit for %s', async (name) => {
  const site = await RECEIVERS[name]();
  const store = async () => (await site.call('GET', '/store')).data;
  const source = peer(site, 'in', HELLO.push);
  const copies = name.includes('results') ? 2 : 1;
  const send = async (): Promise<void> => {
    const { elided } = await store();
    for (let n = 0; n < COUNT; n++) {
      source.write(frameHex(`c ${n} `, true));
      await sleep(10);
    }
    await expect.poll(async () => (await store()).elided).toBe(elided + copies * COUNT);
  };
  // A queue's name is stored with its first message, and takes that along while the receiver is still connecting.
  source.write(frameHex('c 0 ', true));
  await expect.poll(async () => (await store()).events).toBeGreaterThan(0);
  await expect.poll(async () => (await store()).pending_bytes).toBe(0);
  const { batches } = await store();
  await send();
  // The removal of that first message, and the name, may still be due.
  expect((await store()).batches - batches).toBeLessThanOrEqual(2);
});
