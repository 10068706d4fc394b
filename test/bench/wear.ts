// The rows of `make bench` for wear: what devices that report every few seconds cost the disk, with default settings.
// Receivers answer after a round trip of 60 ms. Each load has ext4 on a loop device of its own, whose counters include
// the file system's journal, so this needs root. A load that writes is counted from one checkpoint to another.
//   npx tsx test/bench/wear.ts [SECONDS [WORD ...]]   the rows with one of the words; exit 1 if one is short
import { randomBytes } from 'node:crypto';
import { existsSync, statSync } from 'node:fs';
import http from 'node:http';
import net from 'node:net';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { generate, type Packet, parser } from 'mqtt-packet';
import { tempFolder } from '../harness/folders.ts';
import { KillGateway } from '../harness/kill-gateway.ts';
import { canMount } from '../harness/mounts.ts';
import { NngPeers } from '../harness/nng-peer.ts';
import { poll } from '../harness/wait.ts';
import { type Habit, playHabit } from './habits.ts';
import { LoopDisk } from './loop-disk.ts';

const ROUND_TRIP_MS = 60;
const WARM_UP_MS = 10_000;
const SECONDS = 60;
/** The longest wait for a checkpoint. */
const CHECKPOINT_MS = 180_000;
const SIDE_BY_SIDE = 4;
const KEPT_ROWS = 100_000;
const PAYLOAD_BYTES = 200;
const MOST_P99_MS = 300;

interface Load {
  readonly name: string;
  readonly devices: number;
  readonly rate: number;
  /** GB a day. */
  readonly goal: number;
  readonly to: 'uplink' | 'nowhere' | 'webhook' | 'session' | 'work' | 'rules';
  readonly qos?: 0 | 2;
  /** Without it, a 3.1.1 remote gets a small window around QoS 2, and a full window is committed at once. */
  readonly maxInflight?: number;
  readonly retain?: true;
  /** Absent = each device stays connected and reports at a steady pace. */
  readonly habit?: Habit;
  readonly settings?: string;
  /** The messages a second that it must reach, if that is less than `rate`. */
  readonly slowedTo?: number;
  readonly warmUpMs?: number;
  /** Readings that are published flat out before the devices begin. */
  readonly earlierRows?: number;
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

/** 100 devices, each with a reading a second for one rule. */
function ruled(name: string, goal: number, rule: string, more: Partial<Load> = {}): Load {
  const table = rule.includes('to_table') ? `tables.rows { path = "{disk}/rows.db", keep_rows = ${KEPT_ROWS} }` : '';
  const settings = `rules.r { from = "plant/+", ${rule} }\n${table}`;
  return { name, devices: 100, rate: 100, goal, to: 'rules', settings, ...more };
}

/** The table is full from the start, so as many rows are deleted as are written. */
const DELETING = { earlierRows: KEPT_ROWS };
const WHOLE = 'to_table = rows, set { topic = topic, payload = rawPayload }';
const FIELDS = `to_table = rows
  set { topic = topic, heat = "payload.heat", power = "payload.power", state = "payload.state" }`;
const WINDOW = 'window = 1m, value = "payload.heat", to = "minute/{1}"';

const LOADS: readonly Load[] = [
  ruled('whole payloads into a table', 16, WHOLE),
  ruled('whole payloads into a table that deletes as many', 28, WHOLE, DELETING),
  ruled('three fields into a table', 11, FIELDS),
  ruled('three fields into a table that deletes as many', 24, FIELDS, DELETING),
  ruled('windows of a minute', 5.5, WINDOW),
  ruled('windows of a minute, QoS 0', 1, WINDOW, { qos: 0 }),
  ruled('`throttle = 1m`', 9, 'throttle = 1m, to = "minute/{1}"'),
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
    rules: '',
    work: `${uplink('result/#')}\nbridges.nng.req.w { enable = true, req_url = "ipc://{dir}/w.ipc",
      work = [{ local_topic = "plant/#", result_topic = "result/{1}" }] }`,
  };
  return `listeners.tcp { bind = "127.0.0.1:0" }\npersistence.path = "{disk}/db"\nlog.level = info\n${receivers[to]}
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

/** Waits until SQLite next copies the write-ahead log into one of these files. */
async function nextCheckpoint(files: readonly string[]): Promise<void> {
  const changedMs = (): number | undefined => files.filter(existsSync).map((file) => statSync(file).mtimeMs)[0];
  const before = changedMs();
  await poll(() => changedMs() !== before, { patienceMs: CHECKPOINT_MS, everyMs: 100 });
  await sleep(500);
}

function reading(number: number): string {
  const head = `{"heat":${(20 + Math.random() * 10).toFixed(1)},"power":${number},"state":"running","x":"`;
  return `${(head + randomBytes(PAYLOAD_BYTES / 2).toString('hex')).slice(0, PAYLOAD_BYTES - 2)}"}`;
}

/** Publishes readings at QoS 1, a thousand at a time, and waits until all are acknowledged. */
function fill(socket: net.Socket, count: number): Promise<void> {
  let sent = 0;
  let acknowledged = 0;
  return new Promise((resolve) =>
    listen(socket, ({ cmd }) => {
      if (cmd === 'puback' && ++acknowledged === count) resolve();
      for (; sent < Math.min(count, acknowledged + 1000); sent++) {
        const [topic, messageId] = [`plant/dev${sent % 100}`, (sent % 65_535) + 1];
        socket.write(
          generate({ cmd: 'publish', topic, payload: reading(sent), qos: 1, retain: false, dup: false, messageId }),
        );
      }
    }),
  );
}

async function measure(root: string, load: Load, leastSeconds: number, workers: NngPeers) {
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
  const disk = new LoopDisk(tempFolder());
  const conf = confOf(load, (server.address() as net.AddressInfo).port).replaceAll('{disk}', disk.folder);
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
    const socket = listen(connect(`dev${number}`, qos < 2), ({ cmd, messageId: id = 0 }) => {
      if (cmd === 'puback' || cmd === 'pubrec') waits.push(performance.now() - (sentMs.get(id) ?? 0));
      if (cmd === 'pubrec') socket.write(generate({ cmd: 'pubrel', messageId: id }));
    });
    const startMs = performance.now();
    const report = (count: number): void => {
      messageId = (count % 65_535) + 1;
      sentMs.set(messageId, performance.now());
      const payload = reading(count);
      if (qos === 0) waits.push(0);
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
    if (load.earlierRows !== undefined) await fill(connect('earlier', true), load.earlierRows);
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
    const files = load.goal > 1 ? [`${disk.folder}/rows.db`, `${disk.folder}/db`] : null;
    if (files !== null) await nextCheckpoint(files);
    const [before, beganMs] = [disk.written(), performance.now()];
    [waits, arrived] = [[], 0];
    await sleep(leastSeconds * 1000);
    if (files !== null) await nextCheckpoint(files);
    const [after, seconds] = [disk.written(), (performance.now() - beganMs) / 1000];
    const day = (((after.bytes - before.bytes) / seconds) * 86_400) / 1e9;
    const p99Ms = waits.sort((a, b) => a - b)[Math.floor(waits.length * 0.99)];
    const reached = Math.min(waits.length, to === 'nowhere' || to === 'rules' ? waits.length : arrived) / seconds;
    return {
      day,
      flushes: (after.flushes - before.flushes) / seconds,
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
    disk.remove();
    server.close();
  }
}

export async function wearLines(root: string, seconds = SECONDS, words: readonly string[] = []): Promise<string[]> {
  if (!canMount()) return ['The wear is measured at loop devices, which needs root.'];
  const lines = ['| load | messages a second | GB a day | flushes a second | PUBACK p99 |', '|---|--:|--:|--:|--:|'];
  const isChosen = ({ name, rate }: Load): boolean =>
    words.length === 0 || words.some((word) => `${name} ${rate}/s`.includes(word));
  const rowOf = async (load: Load): Promise<string[]> => {
    const { name, rate, to } = load;
    const workers = new NngPeers('rep-worker.c');
    if (to === 'work' && workers.missing !== null) return [];
    const { day, flushes, p99Ms, reached, met } = await measure(root, load, seconds, workers).finally(() =>
      workers.remove(),
    );
    const cells = [
      name,
      load.slowedTo === undefined ? rate.toLocaleString('en') : `${Math.round(reached)} of ${rate}`,
      day.toFixed(1),
      flushes.toFixed(1),
      p99Ms === 0 ? '-' : `${p99Ms.toFixed(0)} ms`,
    ];
    if (!met) process.exitCode = 1;
    return [`| ${cells.join(' | ')}${met ? '' : ' (short)'} |`];
  };
  for (const loads = LOADS.filter(isChosen); loads.length > 0; ) {
    const rows = (await Promise.all(loads.splice(0, SIDE_BY_SIDE).map(rowOf))).flat();
    console.error(rows.join('\n'));
    lines.push(...rows);
  }
  return lines;
}

if (process.argv[1] === import.meta.filename) {
  const [seconds = SECONDS, ...words] = process.argv.slice(2);
  console.log((await wearLines(path.join(import.meta.dirname, '../..'), Number(seconds), words)).join('\n'));
}
