// The rows of `make bench` for wear: what devices that report every few seconds cost the disk, with default settings.
// Receivers answer after a round trip of 60 ms. Bytes are those that the process sends to the block layer.
//   npx tsx test/bench/wear.ts [SECONDS [WORD ...]]   the rows with one of the words; exit 1 if one is short
import { randomBytes } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import http from 'node:http';
import net from 'node:net';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { generate, type Packet, parser } from 'mqtt-packet';
import { KillGateway } from '../harness/kill-gateway.ts';
import { NngPeers } from '../harness/nng-peer.ts';
import { type Habit, playHabit } from './habits.ts';

const ROUND_TRIP_MS = 60;
const WARM_UP_MS = 10_000;
const SECONDS = 60;
const PAYLOAD_BYTES = 200;
const MOST_P99_MS = 300;

interface Load {
  readonly name: string;
  readonly devices: number;
  readonly rate: number;
  /** GB a day. */
  readonly goal: number;
  readonly to: 'uplink' | 'nowhere' | 'webhook' | 'session' | 'work';
  readonly qos?: 2;
  /** Without it, a 3.1.1 remote gets a small window around QoS 2, and a full window is committed at once. */
  readonly maxInflight?: number;
  readonly retain?: true;
  /** Absent = each device stays connected and reports at a steady pace. */
  readonly habit?: Habit;
  readonly settings?: string;
  /** The messages a second that it must reach, if that is less than `rate`. */
  readonly slowedTo?: number;
  readonly warmUpMs?: number;
}

const AT_200 = { devices: 500, rate: 200 };

/** A load at 20 and at 200 messages a second, with a goal for each. */
function atBothRates(name: string, goals: [number, number], more: Partial<Load>): Load[] {
  return [{ devices: 100, rate: 20 }, AT_200].map((size, i) => ({
    name,
    ...size,
    goal: goals[i],
    to: 'uplink',
    ...more,
  }));
}

const LOADS: readonly Load[] = [
  { name: 'uplink online', devices: 100, rate: 20, goal: 0.5, to: 'uplink' },
  { name: 'uplink online', ...AT_200, goal: 1, to: 'uplink' },
  { name: 'uplink online', devices: 2000, rate: 2000, goal: 5, to: 'uplink' },
  { name: 'uplink away', devices: 100, rate: 20, goal: 4, to: 'nowhere' },
  { name: 'uplink away', ...AT_200, goal: 13, to: 'nowhere' },
  { name: 'uplink away', devices: 2000, rate: 2000, goal: 100, to: 'nowhere' },
  { name: 'uplink online, all on one connection', devices: 1, rate: 200, goal: 1, to: 'uplink' },
  { name: 'webhook', ...AT_200, goal: 1, to: 'webhook' },
  { name: 'stored session', ...AT_200, goal: 1, to: 'session' },
  { name: 'acknowledged work, results to the uplink', ...AT_200, goal: 25, to: 'work' },
  // The window around QoS 2 takes half a minute to grow to its limit of 19, and each message takes two round trips.
  {
    name: 'QoS 2, from stored sessions to the uplink',
    ...AT_200,
    goal: 32,
    to: 'uplink',
    qos: 2,
    slowedTo: 140,
    warmUpMs: 30_000,
  },
  { name: 'the same with `max_inflight = 200`', ...AT_200, goal: 25, to: 'uplink', qos: 2, maxInflight: 200 },
  { name: 'retained values, to the uplink', ...AT_200, goal: 25, to: 'uplink', retain: true },
  ...atBothRates('a poll over half of each second', [1, 1], { habit: 'poll' }),
  ...atBothRates("behind mosquitto's bridge, uplink away", [4, 25], { habit: 'bridged', to: 'nowhere' }),
  ...atBothRates("behind mosquitto's bridge, uplink online", [4, 25], { habit: 'bridged' }),
  ...atBothRates('devices that publish and leave', [3, 3], { habit: 'visits' }),
  ...atBothRates('the same with stored sessions and wills', [15, 25], { habit: 'stored visits' }),
  ...atBothRates('with a recording', [4, 13], { settings: 'record.topics = ["plant/#"]' }),
  // One commit for each message, of 14 to 16 KB. Only `delay_acks` can lower that; the bound catches a second commit.
  ...atBothRates('a poller that waits', [25, 300], { habit: 'waits' }),
  ...atBothRates('a poller that waits, `delay_acks = always`', [1, 1], {
    habit: 'waits',
    settings: 'listeners.tcp.delay_acks = always',
    slowedTo: 14,
  }),
];

function confOf({ to, qos, maxInflight, settings = '' }: Load, port: number): string {
  const uplink = (filter: string): string => `bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${port}", proto_ver = 4,
    ${maxInflight === undefined ? '' : `max_inflight = ${maxInflight}`}
    clean_start = ${qos !== 2}, forwards = [{ local_topic = "${filter}", remote_topic = "", qos = ${qos ?? 1} }] }`;
  const receivers = {
    uplink: uplink('plant/#'),
    nowhere: uplink('plant/#'),
    webhook: `webhook { url = "http://127.0.0.1:${port}/", events = [{ event = on_message_publish, topic = "plant/#" }] }`,
    session: '',
    work: `${uplink('result/#')}\nbridges.nng.req.w { enable = true, req_url = "ipc://{dir}/w.ipc",
      work = [{ local_topic = "plant/#", result_topic = "result/{1}" }] }`,
  };
  return `listeners.tcp { bind = "127.0.0.1:0" }\npersistence.path = "{dir}/db"\nlog.level = info\n${receivers[to]}
${settings}`;
}

function listen(socket: net.Socket, take: (packet: Packet) => void): net.Socket {
  const reader = parser().on('packet', take);
  return socket
    .setNoDelay(true)
    .on('data', (chunk) => reader.parse(chunk))
    .on('error', () => {});
}

function answerTo(packet: Packet): Packet | null {
  const { cmd, messageId } = packet;
  if (cmd === 'connect') return { cmd: 'connack', returnCode: 0, sessionPresent: false };
  if (cmd === 'pingreq') return { cmd: 'pingresp' };
  if (cmd === 'pubrel') return { cmd: 'pubcomp', messageId };
  return cmd === 'publish' && packet.qos > 0 ? { cmd: packet.qos === 1 ? 'puback' : 'pubrec', messageId } : null;
}

/** Sectors written to the device under `folder` by all processes, as bytes; NaN if it is not known. */
function deviceBytes(folder: string): number {
  const { dev } = statSync(folder);
  try {
    return (
      512 *
      Number(
        readFileSync(`/sys/dev/block/${dev >> 8}:${dev & 255}/stat`, 'utf8')
          .trim()
          .split(/ +/)[6],
      )
    );
  } catch {
    return Number.NaN;
  }
}

async function measure(root: string, load: Load, seconds: number, workers: NngPeers) {
  const { devices, rate, to, qos = 1, retain = false, habit, slowedTo = rate } = load;
  const ending = new AbortController();
  let playing: Promise<void> | null = null;
  const sockets: net.Socket[] = [];
  const timers: NodeJS.Timeout[] = [];
  let waits: number[] = [];
  let arrived = 0;
  const receive = (socket: net.Socket): net.Socket =>
    listen(socket, (packet) => {
      const answer = answerTo(packet);
      if (packet.cmd === 'publish') arrived++;
      if (answer !== null) setTimeout(() => socket.write(generate(answer)), ROUND_TRIP_MS);
    });
  const hook: http.RequestListener = (request, response) => {
    arrived++;
    request.resume();
    setTimeout(() => response.end(), ROUND_TRIP_MS);
  };
  const server = to === 'webhook' ? http.createServer(hook) : net.createServer(receive);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const conf = confOf(load, (server.address() as net.AddressInfo).port);
  if (to === 'nowhere') server.close();
  const gateway = new KillGateway({ main: path.join(root, 'dist/main.js'), remove: () => {} }, conf);
  const connect = (clientId: string, clean: boolean): net.Socket => {
    const socket = net.connect(gateway.port, '127.0.0.1');
    socket.write(generate({ cmd: 'connect', clientId, clean, keepalive: 0 }));
    sockets.push(socket);
    return socket;
  };
  const device = (number: number): void => {
    const sentMs = new Map<number, number>();
    let messageId = 0;
    const socket = listen(connect(`dev${number}`, qos === 1), ({ cmd, messageId: id = 0 }) => {
      if (cmd === 'puback' || cmd === 'pubrec') waits.push(performance.now() - (sentMs.get(id) ?? 0));
      if (cmd === 'pubrec') socket.write(generate({ cmd: 'pubrel', messageId: id }));
    });
    const startMs = performance.now();
    const report = (count: number): void => {
      messageId = (count % 65_535) + 1;
      sentMs.set(messageId, performance.now());
      const payload = randomBytes(PAYLOAD_BYTES / 2).toString('hex');
      socket.write(
        generate({ cmd: 'publish', topic: `plant/dev${number}`, payload, qos, retain, dup: false, messageId }),
      );
      timers[number] = setTimeout(
        report,
        startMs + ((count + 1) * 1000 * devices) / rate - performance.now(),
        count + 1,
      );
    };
    report(0);
  };
  try {
    await gateway.start();
    if (to === 'work') workers.run(`ipc://${gateway.folder}/w.ipc`);
    if (to === 'session') {
      const subscriptions = [{ topic: 'plant/#', qos: 1 as const }];
      receive(connect('reader', false)).write(generate({ cmd: 'subscribe', messageId: 1, subscriptions }));
    }
    if (habit !== undefined) {
      const options = { port: gateway.port, devices, rate, payloadBytes: PAYLOAD_BYTES };
      playing = playHabit(habit, { ...options, acknowledged: (ms) => waits.push(ms) }, ending.signal);
    }
    for (let number = 0; habit === undefined && number < devices; number++)
      timers[number] = setTimeout(device, (Math.random() * 1000 * devices) / rate, number);
    await sleep(load.warmUpMs ?? WARM_UP_MS);
    const counters = (): number[] => [
      Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${gateway.pid}/io`, 'utf8'))?.[1]),
      deviceBytes(gateway.folder),
    ];
    const before = counters();
    [waits, arrived] = [[], 0];
    await sleep(seconds * 1000);
    const [day, deviceDay] = counters().map((bytes, i) => (((bytes - before[i]) / seconds) * 86_400) / 1e9);
    const p99Ms = waits.sort((a, b) => a - b)[Math.floor(waits.length * 0.99)];
    const reached = Math.min(waits.length, to === 'nowhere' ? waits.length : arrived) / seconds;
    return {
      day,
      deviceDay,
      p99Ms,
      reached,
      met: day <= load.goal && p99Ms <= MOST_P99_MS && reached >= 0.95 * slowedTo,
    };
  } finally {
    ending.abort();
    await playing;
    for (const timer of timers) clearTimeout(timer);
    for (const socket of sockets) socket.destroy();
    await workers.clear();
    await gateway.remove();
    server.close();
  }
}

export async function wearLines(root: string, seconds = SECONDS, words: readonly string[] = []): Promise<string[]> {
  const workers = new NngPeers('rep-worker.c');
  const lines = [
    '| load | messages a second | GB a day | with the file system | PUBACK p99 |',
    '|---|--:|--:|--:|--:|',
  ];
  try {
    for (const load of LOADS) {
      const { name, rate, to } = load;
      if (words.length > 0 && !words.some((word) => `${name} ${rate}/s`.includes(word))) continue;
      if (to === 'work' && workers.missing !== null) continue;
      const { day, deviceDay, p99Ms, reached, met } = await measure(root, load, seconds, workers);
      const cells = [
        name,
        load.slowedTo === undefined ? rate.toLocaleString('en') : `${Math.round(reached)} of ${rate}`,
        day.toFixed(1),
        deviceDay.toFixed(1),
        p99Ms === 0 ? '-' : `${p99Ms.toFixed(0)} ms`,
      ];
      lines.push(`| ${cells.join(' | ')}${met ? '' : ' (short)'} |`);
      console.error(lines.at(-1));
      if (!met) process.exitCode = 1;
    }
  } finally {
    await workers.remove();
  }
  return lines;
}

if (process.argv[1] === import.meta.filename) {
  const [seconds = SECONDS, ...words] = process.argv.slice(2);
  console.log((await wearLines(path.join(import.meta.dirname, '../..'), Number(seconds), words)).join('\n'));
}
