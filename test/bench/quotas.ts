// Quotas under attack: for each limit, a flooder runs alongside 50 well-behaved clients; flooder and gateway have their
// own processes. Prints the latency and losses of those clients, and the gateway's load. Needs `make build`.
//   npx tsx test/bench/quotas.ts [SECONDS [CASE,CASE [FOLDER OF ANOTHER BUILD]]]
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { encodePacket } from '../../src/core/mqtt/codec/packet.ts';
import { encodePublish } from '../../src/core/mqtt/codec/publish.ts';
import type { ConnectPacket } from '../../src/core/mqtt/packet.ts';
import { CONNECT, SUBSCRIBE } from '../../src/core/mqtt/packet-type.ts';
import { Server } from './server.ts';

const CLIENTS = 50;
const EVERY_MS = 20;
const root = process.argv[4] ?? path.resolve(import.meta.dirname, '../..');
/** Messages are in flight only while their acknowledgement waits for something: retained ones, for the disk. */
const STORE = 'persistence { enable = true, path = "{dir}/db" }';

/** The kind of flood and the quota against it; the flooder is the user "bad". */
const CASES: Readonly<Record<string, string>> = {
  'no flooder': '',
  none: '',
  'publishes delay': 'publishes = 200',
  'publishes drop': 'publishes = 200, action = drop',
  'publishes disconnect': 'publishes = 200, action = disconnect',
  bytes: 'bytes = 64KB',
  inflight: 'inflight = 20',
  'inflight not reached': 'inflight = 20',
  // Four connections with one client id: they take over from each other, so this floods with connections too.
  'publishes, takeovers': 'publishes = 200',
  connects: 'connects = 20',
  'connects refused': 'connects = 20, action = disconnect',
  sessions: 'sessions = 10',
  subscriptions: 'subscriptions = 10',
  retained: 'retained = 10',
};

function hello(clientId: string, username: string | null, cleanStart = true): Buffer {
  const properties = cleanStart ? null : { sessionExpiryInterval: 600 };
  const packet: ConnectPacket = {
    type: CONNECT,
    version: 5,
    bridge: false,
    clientId,
    cleanStart,
    keepAlive: 0,
    username,
    password: null,
    will: null,
    properties,
  };
  return encodePacket(5, packet);
}

function subscribe(topicFilter: string, packetId = 1): Buffer {
  const request = { topicFilter, qos: 1, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
  return encodePacket(5, { type: SUBSCRIBE, packetId, subscriptions: [request], properties: null });
}

function message(topic: string, payload: Buffer, qos: 0 | 1 = 0, packetId = 0, retain = false): Buffer {
  return encodePublish(5, { topic, payload, qos, retain, dup: false, packetId, properties: null });
}

function open(port: number, first: Buffer): Socket {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true });
  socket.on('error', () => {});
  socket.write(first);
  return socket;
}

/** Keeps the socket full. */
function pour(socket: Socket, chunk: () => Buffer): void {
  const go = (): void => {
    while (!socket.destroyed && socket.write(chunk()));
  };
  socket.on('drain', go);
  go();
}

/** The flooder: never ends by itself. */
function flood(port: number, what: string): void {
  const kind = what.split(/[ ,]/)[0];
  let n = 0;
  const start = (): void => {
    const id = what.endsWith('takeovers') ? 'bad' : `bad${n++}`;
    const socket = open(port, hello(id, 'bad', kind !== 'sessions' && kind !== 'inflight'));
    socket.on('data', () => {
      if (kind === 'connects' || kind === 'sessions') socket.destroy();
    });
    socket.on('close', () => setImmediate(start));
    const burst = (one: () => Buffer) => () => Buffer.concat(Array.from({ length: 100 }, one));
    const id16 = (): number => (n++ % 65_000) + 1;
    if (kind === 'none' || kind === 'publishes')
      pour(
        socket,
        burst(() => message('bad', Buffer.alloc(50))),
      );
    else if (kind === 'bytes') pour(socket, () => message('bad', Buffer.alloc(100_000)));
    else if (kind === 'inflight')
      pour(
        socket,
        burst(() => message('bad', Buffer.alloc(50), 1, id16(), what === 'inflight')),
      );
    else if (kind === 'retained')
      pour(
        socket,
        burst(() => message(`bad/${n++}`, Buffer.alloc(50), 0, 0, true)),
      );
    else if (kind === 'subscriptions')
      pour(
        socket,
        burst(() => subscribe(`bad/${n++}/+`, id16())),
      );
  };
  for (let i = 0; i < (kind === 'connects' || kind === 'sessions' ? 20 : 4); i++) start();
  process.send?.('flooding');
}

/** One well-behaved client: publishes to itself at QoS 1 and reads the send time from each payload. */
class Citizen {
  readonly latencies: number[] = [];
  sent = 0;
  private readonly socket: Socket;
  private rest: Buffer = Buffer.alloc(0);
  private readonly topic: string;

  constructor(port: number, index: number) {
    this.topic = `good/${String(index).padStart(2, '0')}`;
    this.socket = open(port, Buffer.concat([hello(`good${index}`, 'good'), subscribe(this.topic)]));
    this.socket.on('data', (chunk: Buffer) => this.data(chunk));
  }

  send(): void {
    const payload = Buffer.alloc(8);
    payload.writeDoubleBE(performance.now());
    this.sent++;
    this.socket.write(message(this.topic, payload, 1, (this.sent % 60_000) + 1));
  }

  end(): void {
    this.socket.destroy();
  }

  private data(chunk: Buffer): void {
    this.rest = Buffer.concat([this.rest, chunk]);
    while (this.rest.length >= 2 && this.rest.length >= 2 + this.rest[1]) {
      const packet = this.rest.subarray(0, 2 + this.rest[1]);
      this.rest = this.rest.subarray(packet.length);
      if (packet[0] >> 4 !== 3) continue;
      this.latencies.push(performance.now() - packet.readDoubleBE(packet.length - 8));
      const idAt = 2 + 2 + this.topic.length;
      this.socket.write(Buffer.from([0x40, 2, packet[idAt], packet[idAt + 1]]));
    }
  }
}

async function run(name: string, seconds: number): Promise<void> {
  const quota = CASES[name] === '' ? '' : `quotas.bad { per = user, username = bad, ${CASES[name]} }`;
  const server = await Server.gateway(root, [], `log.level = error\n${quota}\n${name === 'inflight' ? STORE : ''}`);
  await server.start();
  const citizens = Array.from({ length: CLIENTS }, (_, i) => new Citizen(server.port, i));
  const bad = fork(import.meta.filename, ['flood', String(server.port), name], { execArgv: process.execArgv });
  // Compiling the flooder occupies a core; keep that out of the measurement.
  await once(bad, 'message');
  const [beganMs, before] = [performance.now(), server.loopSeconds()];
  const timer = setInterval(() => {
    for (const one of citizens) one.send();
  }, EVERY_MS);
  await sleep(seconds * 1000);
  clearInterval(timer);
  const busy = Math.round(((server.loopSeconds() - before) * 1e5) / (performance.now() - beganMs));
  bad.kill();
  for (let i = 0; i < 50 && citizens.some((one) => one.latencies.length < one.sent); i++) await sleep(100);
  const all = citizens.flatMap((one) => one.latencies).sort((a, b) => a - b);
  const sent = citizens.reduce((sum, one) => sum + one.sent, 0);
  const at = (share: number): string => (all[Math.floor(all.length * share)] ?? Number.NaN).toFixed(2);
  const lost = `lost ${sent - all.length} of ${sent}`;
  console.log(`${name.padEnd(22)} p50 ${at(0.5)} ms, p99 ${at(0.99)} ms, ${lost}, event loop ${busy} % of a core`);
  for (const one of citizens) one.end();
  await server.stop();
}

if (process.argv[2] === 'flood') flood(Number(process.argv[3]), process.argv[4]);
else {
  const [, , seconds = '3', only] = process.argv;
  for (const name of Object.keys(CASES))
    if (only === undefined || only.split(',').some((one) => name.startsWith(one))) await run(name, Number(seconds));
}
