// Peers that stay connected after one picture each do not keep it in the gateway's memory, on any carrier.
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { dial } from '../../../src/core/transport/dial.ts';
import type { Connection } from '../../../src/core/transport/transport.ts';
import { type TestGateway, testGateway } from '../../harness/gateway.ts';
import { collect } from '../../harness/live-bytes.ts';
import { bytes, encodeAny } from '../../harness/packets.ts';
import { freePort } from '../../harness/port.ts';
import { HELLO } from '../../harness/raw-sp.ts';

const PEERS = 12;
const PICTURE = Buffer.alloc(1 << 20);
/** Read buffers and free blocks of output. One kind of peer that kept its picture would add PEERS. */
const FIXED_PICTURES = PEERS / 2;

const ports = { tcp: 0, ws: 0, proxy: 0, pull: 0 };
let running: TestGateway;

beforeAll(async () => {
  for (const name of ['tcp', 'ws', 'proxy', 'pull'] as const) ports[name] = await freePort();
  running = await testGateway(`persistence.enable = false
    listeners { tcp.bind = "127.0.0.1:${ports.tcp}", ws.bind = "127.0.0.1:${ports.ws}/mqtt" }
    upstreams { a.servers = [{ addr = "127.0.0.1:${ports.tcp}" }], b.servers = [{ addr = "127.0.0.1:${ports.tcp}" }] }
    proxy.front { bind = "127.0.0.1:${ports.proxy}", default = a, topic_routing.max_packet_bytes = 2MB
      topics = [{ filter = "other/#", upstream = b, clientid = "\${clientid}-b" }] }
    bridges.nng.pull.in { enable = true, mode = listen, pull_url = "tcp://127.0.0.1:${ports.pull}", recv_max_size = 2MB
      subscription = [{ remote_topic = "in", local_topic = "in", qos = 1 }] }`);
});
afterAll(() => running.stop());

/** Counts what it receives, and keeps none of it. */
class Peer {
  private readonly connection: Connection;
  private receivedBytes = 0;

  constructor(connection: Connection) {
    this.connection = connection;
    connection.onData((chunk) => {
      this.receivedBytes += chunk.length;
    });
    onTestFinished(() => connection.destroy());
  }

  send(data: Buffer): Promise<unknown> {
    return new Promise((resolve) => this.connection.write(data, resolve));
  }

  async receive(count: number): Promise<void> {
    await expect.poll(() => this.receivedBytes, { interval: 5 }).toBeGreaterThanOrEqual(count);
    this.receivedBytes = 0;
  }
}

type Carrier = 'tcp' | 'ws' | 'proxy';
let clients = 0;

async function client(carrier: Carrier, version: 4 | 5, filter = '', qos = 0): Promise<Peer> {
  const target =
    carrier === 'ws'
      ? ({ kind: 'ws', url: `ws://127.0.0.1:${ports.ws}/mqtt`, subprotocol: 'mqtt' } as const)
      : ({ kind: 'tcp', host: '127.0.0.1', port: ports[carrier] } as const);
  const peer = new Peer(await dial(target));
  const properties = version === 5 ? '00' : '';
  const packet = (first: number, body: Buffer): Buffer => Buffer.concat([Buffer.of(first, body.length), body]);
  const text = (value: string): string => packet(0, Buffer.from(value)).toString('hex');
  await peer.send(packet(0x10, bytes(`${text('MQTT')} 0${version} 02 0000 ${properties} ${text(`c${++clients}`)}`)));
  await peer.receive(4);
  if (filter === '') return peer;
  await peer.send(packet(0x82, bytes(`0001 ${properties} ${text(filter)} 0${qos}`)));
  await peer.receive(5);
  return peer;
}

function picture(topic: string, qos: 0 | 1): Buffer {
  return encodeAny(4, {
    type: 3,
    topic,
    payload: PICTURE,
    qos,
    retain: false,
    dup: false,
    packetId: qos,
    properties: {},
  });
}

/** Sends all but the last byte of each first, so that the pictures cannot share a buffer. */
async function together(
  senders: readonly Peer[],
  make: (index: number) => Buffer,
  arrives: (index: number) => Promise<void>,
) {
  const last: Buffer[] = [];
  for (const [index, sender] of senders.entries()) {
    const data = make(index);
    last.push(Buffer.from(data.subarray(-1)));
    await sender.send(data.subarray(0, -1));
  }
  for (const [index, sender] of senders.entries()) {
    await sender.send(last[index]);
    await arrives(index);
  }
}

const many = <T>(make: (index: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: PEERS }, (_, index) => make(index)));

async function overMqtt(carrier: Carrier, version: 4 | 5, qos: 0 | 1): Promise<void> {
  const topic = (index: number): string => `${carrier}/${version}/${qos}/${index}`;
  const viewers = await many((index) => client(carrier, version, topic(index), qos));
  await together(
    await many(() => client(carrier, 4)),
    (index) => picture(topic(index), qos),
    async (index) => {
      await viewers[index].receive(PICTURE.length + topic(index).length + 6);
      if (qos === 1) await viewers[index].send(bytes('40 02 0001'));
    },
  );
}

async function fromProcesses(): Promise<void> {
  const viewer = await client('tcp', 4, 'in');
  const head = bytes(`${HELLO.push} ${(PICTURE.length + 3).toString(16).padStart(16, '0')} 696e2f`);
  await together(
    await many(async () => new Peer(await dial({ kind: 'tcp', host: '127.0.0.1', port: ports.pull }))),
    () => Buffer.concat([head, PICTURE]),
    () => viewer.receive(PICTURE.length),
  );
}

// One test, because a held buffer shows only after the pool of free ones has emptied, which takes two seconds.
test('idle cameras, subscribers and processes hold no picture', async () => {
  const pictures = (): number => collect().arrayBuffers / PICTURE.length;
  const before = pictures();
  await overMqtt('tcp', 4, 0);
  await overMqtt('tcp', 4, 1);
  await overMqtt('tcp', 5, 0);
  await overMqtt('ws', 5, 1);
  await overMqtt('proxy', 4, 0);
  await fromProcesses();
  await expect.poll(() => running.gateway.ledger?.of('caches')).toBeLessThan(PICTURE.length);
  expect(pictures() - before).toBeLessThan(FIXED_PICTURES);
});
