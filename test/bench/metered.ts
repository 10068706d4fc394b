// What a bridge costs on a metered line: IP bytes in both directions between a box and a hub, over TLS with a client
// certificate. Part of `make bench`.
//   npx tsx test/bench/metered.ts [word ...]     words select rows
// Exit code 1 if a goal is missed, or unless every message arrives once and in order. The rows run side by side for
// about four minutes. Needs `make build`, openssl and a TUN device in a namespace.
import assert from 'node:assert/strict';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import mqtt from 'mqtt';
import { Authority } from '../harness/certificates.ts';
import { KillGateway } from '../harness/kill-gateway.ts';
import { Random } from '../harness/random.ts';
import { enterNamespace, type Line, Lines } from './line.ts';

const PROGRAM = { main: path.resolve(import.meta.dirname, '../../dist/main.js'), remove: () => {} };
const HEAD = 'listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/t.db", log.format = json\n';
const LINE = { roundTripMs: 60, bitsPerSecond: 1_000_000 };
const BACKLOG = 50_000;
const IDLE_SECONDS = 180;
const LEAST_SPEED_UP = 5;

interface Row {
  readonly name: string;
  /** Messages a second: 0 = none, Infinity = a backlog. */
  readonly rate: number;
  readonly keys?: string;
  readonly expired?: boolean;
  /** Bytes a message, or KB a day if there are no messages. */
  readonly goal?: number;
}

const batch = (maxDelay: string): string => `batch { topic = "batches/site-0142", max_delay = ${maxDelay} }`;
const ROWS: readonly Row[] = [
  { name: 'idle', rate: 0, goal: 400 },
  { name: 'idle, keepalive 20 min', rate: 0, keys: 'keepalive = 1200s', goal: 30 },
  { name: 'expired certificate', rate: 0, expired: true, goal: 10_000 },
  { name: '1/s', rate: 1 },
  { name: '1/s, batches of 10 s', rate: 1, keys: batch('10s'), goal: 110 },
  { name: '20/s', rate: 20 },
  { name: '20/s, batches of 0.1 s', rate: 20, keys: batch('100ms') },
  { name: '20/s, batches of 1 s', rate: 20, keys: batch('1s'), goal: 70 },
  { name: '20/s, batches of 10 s', rate: 20, keys: batch('10s'), goal: 40 },
  { name: 'backlog', rate: Infinity },
  { name: 'backlog, batches', rate: Infinity, keys: batch('0'), goal: 35 },
];

/** The fields of each kind of device, with their usual values. */
const DEVICES = Object.entries({
  pump: { inlet_bar: 1.8, outlet_bar: 5.6, flow_m3h: 42, speed_rpm: 2900, winding_temp_c: 71 },
  meter: { voltage_v: 400, current_a: 63, active_kw: 38, reactive_kvar: 7.5, frequency_hz: 50 },
  fan: { speed_rpm: 960, vibration_mms: 2.8, current_a: 8.2, bearing_temp_c: 47, damper_pct: 80 },
  silo: { level_pct: 54, weight_kg: 8300, moisture_pct: 13, temperature_c: 17 },
  room: { temperature_c: 22, humidity_pct: 41, co2_ppm: 710, light_lux: 480, battery_v: 3.1 },
});

/** Topics and JSON payloads of 50 devices that report in turn, with values within 3 % of the usual ones. */
function readings(count: number, rate: number): [string, string][] {
  const random = new Random(1);
  return Array.from({ length: count }, (_, n) => {
    const [kind, usual] = DEVICES[n % DEVICES.length];
    const device = `${kind}-${10 + (n % 50)}`;
    const ts = new Date(1_780_000_000_000 + (1000 * n) / rate + random.below(40));
    const drawn = (value: number): number => Number(((value * (970 + random.below(60))) / 1000).toPrecision(3));
    const values = Object.fromEntries(Object.entries(usual).map(([field, value]) => [field, drawn(value)]));
    const reading = {
      ts,
      device,
      seq: 700 * (n % 50) + Math.floor(n / 50),
      ...values,
      status: 'running',
      quality: 'good',
    };
    return [`acme/site-0142/hall-${(n % 50) % 3}/${device}/telemetry/json`, JSON.stringify(reading)];
  });
}

/** Every packet leaves through the line's device once, whichever way it goes. */
function bytesOn({ device }: Line): number {
  return Number(readFileSync('/proc/net/dev', 'utf8').split(`${device}:`)[1].trim().split(/\s+/)[8]);
}

function writtenBy({ pid }: KillGateway): number {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]);
}

interface Cost {
  readonly amount: number;
  /** From the first arrival to the last. */
  readonly seconds: number;
  /** What the box writes to its disk at a steady rate. */
  readonly gbADay?: number;
}

async function idleCost(line: Line): Promise<Cost> {
  await line.open();
  await delay(60_000);
  const before = bytesOn(line);
  await delay(IDLE_SECONDS * 1000);
  return { amount: (((bytesOn(line) - before) / IDLE_SECONDS) * 86_400) / 1000, seconds: 0 };
}

async function trafficCost(rate: number, line: Line, box: KillGateway, hub: KillGateway): Promise<Cost> {
  const isBacklog = rate === Infinity;
  const sent = isBacklog ? readings(BACKLOG, 20) : readings(120 * rate, rate);
  const [device, reader] = await Promise.all(
    [box, hub].map(({ port }) => mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { reconnectPeriod: 0 })),
  );
  const arrived: [string, string][] = [];
  let [firstMs, lastMs] = [0, 0];
  reader.on('message', (topic, payload) => {
    arrived.push([topic, String(payload)]);
    lastMs = performance.now();
    firstMs ||= lastMs;
  });
  await reader.subscribeAsync('acme/#', { qos: 1 });
  // The wait is for the handshake, and for the backlogs of other rows to be filled.
  if (!isBacklog) await line.open().then(() => delay(30_000));
  const [before, beganMs] = [isBacklog ? 0 : bytesOn(line), performance.now()];
  const written = writtenBy(box);
  for (const [n, [topic, payload]] of sent.entries()) {
    if (!isBacklog) await delay(Math.max(0, beganMs + (1000 * n) / rate - performance.now()));
    const acknowledged = device.publishAsync(topic, payload, { qos: 1 });
    if (isBacklog && n % 500 === 499) await acknowledged;
  }
  if (isBacklog) await line.open();
  for (let seconds = 0; arrived.length < sent.length && seconds < 600; seconds++) await delay(1000);
  await delay(2000);
  await Promise.all([device.endAsync(true), reader.endAsync(true)]);
  assert.deepEqual(arrived, sent);
  const gbADay = isBacklog ? undefined : (((writtenBy(box) - written) / sent.length) * rate * 86_400) / 1e9;
  return { gbADay, amount: (bytesOn(line) - before) / sent.length, seconds: (lastMs - firstMs) / 1000 };
}

async function measure({ rate, keys = '', expired }: Row, index: number): Promise<Cost> {
  // The namespace is new, so any port is free.
  const port = 8883 + index;
  const line = lines.to(port, LINE, 1);
  const [server, client] = [
    { name: 'hub', alt: [`IP:${line.host}`] },
    { name: 'site-0142', expired },
  ]
    .map((options) => authority.issue(options))
    .map(({ cert, key }) => `cacertfile = "${authority.ca}", certfile = "${cert}", keyfile = "${key}"`);
  const hub = new KillGateway(
    PROGRAM,
    `${HEAD}topics.unpack = ["batches/+"], mqtt { max_mqueue_len = 0, max_mqueue_bytes = 0 }
    listeners.ssl { bind = "127.0.0.1:${port}", verify_peer = true, fail_if_no_peer_cert = true, ${server} }`,
  );
  const box = new KillGateway(
    PROGRAM,
    `${HEAD}bridges.mqtt.up { server = "tls+mqtt-tcp://${line.host}:${port}", clientid = site-0142
    ssl { ${client} }, forwards = [{ local_topic = "acme/#", qos = 1 }], ${keys} }`,
  );
  try {
    await Promise.all([hub.start(), box.start()]);
    return await (rate === 0 ? idleCost(line) : trafficCost(rate, line, box, hub));
  } finally {
    await Promise.all([box.remove(), hub.remove(), line.close()]);
  }
}

enterNamespace();
// Router solicitations would count as traffic.
if (existsSync('/proc/sys/net/ipv6')) writeFileSync('/proc/sys/net/ipv6/conf/default/disable_ipv6', '1');
const words = process.argv.slice(2);
const rows = ROWS.filter(({ name }) => words.length === 0 || words.some((word) => name.includes(word)));
const [lines, authority] = [new Lines(), new Authority()];
try {
  lines.build();
  const runs = rows.map(measure);
  await Promise.allSettled(runs);
  const costs = await Promise.all(runs);
  const verdict = (isShort: boolean): string => {
    if (isShort) process.exitCode = 1;
    return isShort ? ' SHORT' : '';
  };
  console.log('| metered line | cost | goal | the box writes, GB a day |\n|---|---|---|---|');
  for (const [i, { name, rate, goal }] of rows.entries()) {
    const { amount, gbADay } = costs[i];
    const judged = `${goal ?? ''}${verdict(amount > (goal ?? Infinity))}`;
    const unit = rate === 0 ? 'KB a day' : 'bytes a message';
    console.log(`| ${name} | ${amount.toFixed(0)} ${unit} | ${judged} | ${gbADay?.toFixed(1) ?? ''} |`);
  }
  const [plain, batched] = costs.filter((_, i) => rows[i].rate === Infinity).map(({ seconds }) => seconds);
  if (batched !== undefined) {
    const times = `${plain.toFixed(0)} s, with batches ${batched.toFixed(0)} s`;
    console.log(
      `| draining the backlog | ${times} | ${LEAST_SPEED_UP} x${verdict(plain < LEAST_SPEED_UP * batched)} | |`,
    );
  }
} finally {
  lines.remove();
  authority.remove();
}
