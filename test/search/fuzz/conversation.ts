// Fuzz targets: three clients that connect, publish, subscribe, acknowledge or not, and leave, in any order: at a
// broker, and at a proxy that routes by topic to two brokers. Invariants: no internal error; every packet that a client
// gets is well-formed and within the limits it has set; nothing denied is delivered; a new client is served afterwards.
import assert from 'node:assert/strict';
import type { AckPacket, ConnectPacket } from '../../../src/core/mqtt/packet.ts';
import * as types from '../../../src/core/mqtt/packet-type.ts';
import { MemoryNetwork } from '../../../src/core/transport/memory.ts';
import type { Connection } from '../../../src/core/transport/transport.ts';
import { Proxies } from '../../../src/features/proxy/proxies.ts';
import { type FuzzTarget, pieces } from '../../harness/fuzz.ts';
import { type AnyPacket, encodeAny } from '../../harness/packets.ts';
import {
  connectPacket,
  memoryParts,
  OPEN_FILTER,
  proxyOptions,
  serverOptions,
  settled,
  upstreamOptions,
} from '../../harness/proxy-parts.ts';
import type { Random } from '../../harness/random.ts';
import { type TalkPlace, talkPlace } from '../../harness/talk-place.ts';
import { clientPacket, FILLING, reader, someOf } from './mqtt.ts';

const LIMITS = { maxAwaitingRel: 5, maxSubscriptions: 6, outbox: { inflight: 3, queueLength: 5, topicAliases: 2 } };
const MOST_STEPS = 80;

class Client {
  readonly connection: Connection;
  readonly connect: ConnectPacket;
  /** Acknowledgements that it has not sent yet. */
  readonly owed: AckPacket[] = [];
  accepted = false;
  closed = false;
  private readonly chunks: Buffer[] = [];
  private readonly read: (chunk: Buffer) => void;

  constructor(connection: Connection, connect: ConnectPacket) {
    this.connection = connection;
    this.connect = connect;
    this.read = reader(connect.version, 'server', (packet) => this.take(packet), connect.properties?.maximumPacketSize);
    connection.onData((chunk) => this.chunks.push(Buffer.from(chunk)));
    connection.onClose(() => {
      this.closed = true;
    });
    connection.write(encodeAny(connect.version, connect), () => {});
  }

  send(packets: readonly AnyPacket[], random: Random): void {
    const bytes = Buffer.concat(packets.map((packet) => encodeAny(this.connect.version, packet)));
    for (const piece of pieces(bytes, random)) this.connection.write(piece, () => {});
  }

  /** Throws if it has received anything invalid. */
  check(): void {
    this.chunks.splice(0).forEach(this.read);
  }

  private take(packet: AnyPacket): void {
    assert.equal(packet.type === types.CONNACK, !this.accepted, `packet type ${packet.type} is out of place`);
    if (packet.type === types.CONNACK) this.accepted = packet.reasonCode === 0;
    if (packet.type === types.PUBREC && packet.reasonCode < 0x80) this.owe(types.PUBREL, packet.packetId);
    if (packet.type === types.PUBREL) this.owe(types.PUBCOMP, packet.packetId);
    if (packet.type !== types.PUBLISH) return;
    assert(packet.topic !== '' && !packet.topic.startsWith('secret/'), `"${packet.topic}" was delivered`);
    assert((packet.properties?.topicAlias ?? 0) <= (this.connect.properties?.topicAliasMaximum ?? 0), 'alias too high');
    assert(
      packet.payload.every((byte) => byte === FILLING),
      'a payload has changed',
    );
    if (packet.qos > 0) this.owe(packet.qos === 1 ? types.PUBACK : types.PUBREC, packet.packetId);
  }

  private owe(type: AckPacket['type'], packetId: number): void {
    this.owed.push({ type, packetId, reasonCode: 0, properties: null });
  }
}

function someConnect(random: Random): ConnectPacket {
  const version = random.pick([5, 4, 5, 3] as const);
  const will = { payload: Buffer.of(FILLING), qos: 1, retain: true, properties: null, delayInterval: 1 } as const;
  const limits = { sessionExpiryInterval: 5, receiveMaximum: 1, topicAliasMaximum: 1, maximumPacketSize: 135 };
  return connectPacket({
    version,
    clientId: `c${random.below(4)}`,
    cleanStart: random.below(3) === 1,
    keepAlive: random.pick([0, 0, 2]),
    will: random.below(3) === 1 ? { ...will, topicName: random.pick(['a', 'b', 'secret/a']) } : null,
    properties: someOf(version, random, limits),
  });
}

async function talk(dial: () => Connection, advance: (ms: number) => Promise<unknown>, random: Random): Promise<void> {
  const clients: Client[] = [];
  for (let step = 0, kind = 1; kind !== 0 && step < MOST_STEPS; step++, kind = random.below(64)) {
    const who = random.below(3);
    if (clients[who]?.closed !== false) clients[who] = new Client(dial(), someConnect(random));
    const client = clients[who];
    if (kind < 44)
      client.send(new Array(random.pick([1, 1, 1, 6])).fill(clientPacket(client.connect.version, random)), random);
    else if (kind < 56) client.send(client.owed.splice(random.below(2)), random);
    else if (kind < 60) client.connection.destroy(kind % 2 === 0);
    else await advance(random.pick([100, 1100, 6000]));
    await settled(random.pick([4, 4, 1, 0]));
    for (const each of clients) each?.check();
  }
  const last = new Client(dial(), connectPacket({ clientId: 'last' }));
  await settled(16);
  for (const each of [...clients, last]) each?.check();
  assert(last.accepted, 'a new client is not served');
}

async function brokerAt(network: MemoryNetwork, name: string): Promise<TalkPlace> {
  const place = await talkPlace(LIMITS);
  network.open(name, {
    accept: place.accept,
    reject: () => {},
    maxConnections: 0,
    handshakeTimeoutMs: 1000,
    proxyProtocol: false,
  });
  return place;
}

export const conversation: FuzzTarget = {
  async once(random) {
    const network = new MemoryNetwork();
    const place = await brokerAt(network, 'broker');
    await talk(() => network.dial('broker'), place.advance, random);
    await place.stop();
    assert.deepEqual(place.errors, []);
  },
};

export const routing: FuzzTarget = {
  async once(random) {
    const { parts, network, clock, logged } = memoryParts();
    const addresses = ['10.0.0.1:1', '10.0.0.2:1'];
    const places = await Promise.all(addresses.map((address) => brokerAt(network, address)));
    const upstreams = addresses.map((address, i) => upstreamOptions(`u${i}`, [serverOptions(address)]));
    const options = proxyOptions({
      default: 'u0',
      topics: random.below(4) === 1 ? [] : [{ filter: 'a/#', upstream: 'u1', clientId: null }],
      topicRouting: { ...proxyOptions().topicRouting, lost: random.pick(['close', 'refuse'] as const) },
      filter: random.below(3) === 1 ? { ...OPEN_FILTER, publish: { allow: [], deny: ['b'] } } : null,
    });
    const proxies = new Proxies(parts);
    assert.deepEqual(await proxies.apply({ proxies: [options], upstreams }), []);
    const advance = (ms: number) => Promise.all([clock.advanceAsync(ms), ...places.map((place) => place.advance(ms))]);
    await talk(() => network.dial('proxy:1'), advance, random);
    await Promise.all([proxies.stop(0), ...places.map((place) => place.stop()), clock.advanceAsync(10)]);
    assert.deepEqual(
      [...logged.filter(({ level }) => level === 'error'), ...places.flatMap(({ errors }) => errors)],
      [],
    );
  },
};
