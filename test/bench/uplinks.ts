// Drains a backlog over several lines to several remotes, with Tidegate's bridge and with mosquitto's in the same run.
//   npx tsx test/bench/uplinks.ts [--messages N] [--rounds N] [word ...]     words select rows by line and remote
// Exit code 1 if an acknowledged message neither arrives nor is a dead letter, or if Tidegate needs more than 1.1 times
// mosquitto's time or bytes. mosquitto runs with and without Nagle's algorithm, and its better figure counts.
// Needs `make build`, `make peers` and a TUN device in a namespace. The clean line needs a quiet machine; its cells run
// one at a time. The others mostly wait, and run side by side.
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import mqtt from 'mqtt';
import { AWS_IOT, CloudStandIn } from '../harness/cloud-stand-in.ts';
import { KillGateway } from '../harness/kill-gateway.ts';
import { Mosquitto } from '../harness/mosquitto.ts';
import { type RemoteBroker, startNats, startRabbitmq } from '../harness/remote-brokers.ts';
import { enterNamespace, type LineFigures, type LineKind, Lines } from './line.ts';
import { median } from './scenarios.ts';

const MOST_RATIO = 1.1;
const PAYLOAD_BYTES = 200;
const FILL_BATCH = 500;
/** With its default of 60, mosquitto needs two minutes to notice a cut. */
const KEEP_ALIVE_SECONDS = 15;
const PROGRAM = { main: path.resolve(import.meta.dirname, '../../dist/main.js'), remove: () => {} };
const HEAD = 'listeners.tcp.bind = "127.0.0.1:0", log { level = info, format = json }\n';

interface Trial extends LineKind {
  readonly messages: number;
  /** A drain ends after this long without an arrival. */
  readonly patienceMs: number;
}

const LINES: Readonly<Record<string, Trial>> = {
  clean: { roundTripMs: 0, messages: 20_000, patienceMs: 15_000 },
  '600ms': { roundTripMs: 600, messages: 2000, patienceMs: 30_000 },
  '128kbit': { roundTripMs: 100, bitsPerSecond: 128_000, lostPercent: 2, messages: 3000, patienceMs: 30_000 },
  cuts: { roundTripMs: 100, bitsPerSecond: 128_000, cutEveryMs: 60_000, messages: 5000, patienceMs: 60_000 },
};

interface Remote extends RemoteBroker {
  readonly preset: string;
  /** Limits the backlog on the clean line, for a remote that takes few messages a second. */
  readonly mostMessages?: number;
  /** The distinct messages that have arrived on a topic. */
  count(topic: string): number;
}

class Arrivals {
  private readonly seen = new Map<string, Set<string>>();
  readonly count = (topic: string): number => this.seen.get(topic)?.size ?? 0;

  add(topic: string, payload: string): void {
    this.seen.set(topic, (this.seen.get(topic) ?? new Set<string>()).add(payload));
  }
}

/** Counts with a subscriber beside the broker. */
async function watched(broker: RemoteBroker, preset: string): Promise<Remote> {
  const arrivals = new Arrivals();
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${broker.port}`);
  client.on('message', (topic, payload) => arrivals.add(topic, String(payload)));
  await client.subscribeAsync('up/#', { qos: 0 });
  const stop = async (): Promise<void> => {
    await client.endAsync(true);
    await broker.stop();
  };
  return { port: broker.port, preset, stop, count: arrivals.count };
}

async function gateway(conf: string): Promise<RemoteBroker & { readonly gateway: KillGateway }> {
  const made = new KillGateway(PROGRAM, HEAD + conf);
  await made.start();
  return { gateway: made, port: made.port, stop: () => made.remove() };
}

const OPEN = ['allow_anonymous true', 'max_queued_messages 1000000'];

const REMOTES: Readonly<Record<string, () => Promise<Remote>>> = {
  mosquitto: async () => watched(await Mosquitto.start(OPEN), 'none'),
  rabbitmq: async () => watched(await startRabbitmq(), 'rabbitmq'),
  nats: async () => watched(await startNats(), 'nats'),
  tidegate: async () => watched(await gateway(''), 'none'),
  aws: async () => {
    const aws = new CloudStandIn(AWS_IOT);
    const arrivals = new Arrivals();
    const count = (topic: string): number => {
      for (const one of aws.taken.splice(0)) arrivals.add(one.topic, one.payload);
      return arrivals.count(topic);
    };
    return { port: await aws.start(), preset: 'aws-iot', mostMessages: 500, stop: async () => aws.stop(), count };
  },
};

type Edge = RemoteBroker & { deadLetters(): number; stalls?(): number };
type StartEdge = (address: string, preset: string, clientId: string) => Promise<Edge>;

const tidegate: StartEdge = async (address, preset, clientId) => {
  const made = await gateway(`persistence.path = "{dir}/t.db"
    bridges.mqtt.up { preset = ${preset}, server = "mqtt-tcp://${address}", clientid = "${clientId}", backoff_max = 1s
      keepalive = ${KEEP_ALIVE_SECONDS}s, forwards = [ { local_topic = "up/#", qos = 1 } ] }`);
  const logged = (id: string) => () => made.gateway.log.split(id).length - 1;
  return { ...made, deadLetters: logged('QUE-DEAD-LETTER'), stalls: logged('GW-STALLED') };
};

function mosquitto(noDelay: boolean): StartEdge {
  return async (address, preset, clientId) => {
    const made = await Mosquitto.start([
      ...[...OPEN, `set_tcp_nodelay ${noDelay}`, 'connection up', `address ${address}`, `remote_clientid ${clientId}`],
      ...['topic up/# out 1', 'notifications false', 'restart_timeout 1', `try_private ${preset === 'none'}`],
      `keepalive_interval ${KEEP_ALIVE_SECONDS}`,
      // Otherwise nothing arrives at RabbitMQ.
      'bridge_attempt_unsubscribe false',
    ]);
    return { port: made.port, stop: () => made.stop(), deadLetters: () => 0 };
  };
}

const EDGES = [tidegate, mosquitto(false), mosquitto(true)];

type Drained = LineFigures & { readonly missing: number };

let edgeCount = 0;

/** Starts an edge and fills its queue while the line is down. Returns the function that drains it. */
async function fill(start: StartEdge, trial: Trial, remote: Remote, seed: number): Promise<() => Promise<Drained>> {
  const clientId = `edge-${++edgeCount}`;
  const topic = `up/${clientId.padEnd(9, '-')}`;
  const line = lines.to(remote.port, trial, seed);
  const edge = await start(`${line.host}:${remote.port}`, remote.preset, clientId);
  const most = trial.roundTripMs === 0 ? remote.mostMessages : undefined;
  const count = Number(values.messages ?? most ?? trial.messages);
  const device = await mqtt.connectAsync(`mqtt://127.0.0.1:${edge.port}`);
  let next = 0;
  const publish = async (): Promise<void> => {
    while (next < count) await device.publishAsync(topic, String(next++).padEnd(PAYLOAD_BYTES), { qos: 1 });
  };
  await Promise.all(Array.from({ length: FILL_BATCH }, publish));
  await device.endAsync();
  return async () => {
    await line.open();
    let missing = count;
    // Until the first arrival, the bridge may rightly be stalled.
    let stalls = edge.stalls?.();
    for (let sinceMs = performance.now(); missing > 0 && performance.now() - sinceMs < trial.patienceMs; ) {
      await delay(trial.roundTripMs === 0 ? 2 : 50);
      const left = count - remote.count(topic) - edge.deadLetters();
      if (left < missing) sinceMs = performance.now();
      if (missing === count) stalls = edge.stalls?.();
      missing = left;
    }
    if (trial.cutEveryMs === undefined && edge.stalls?.() !== stalls) {
      console.log(`${clientId} has reported a stall on a healthy line`);
      process.exitCode = 1;
    }
    const figures = await line.close();
    await edge.stop();
    return { ...figures, missing };
  };
}

/** Prints a row from the rounds of each of EDGES. */
function report(name: string, [ours, ...theirs]: readonly (readonly Drained[])[]): void {
  const missing = (rounds: readonly Drained[]): number => rounds.reduce((sum, one) => sum + one.missing, 0);
  const whole = theirs.filter((rounds) => missing(rounds) === 0);
  let short = missing(ours) > 0;
  const cells = (['ms', 'bytes'] as const).flatMap((key) => {
    const [mine, ...others] = [ours, ...whole].map((rounds) => median(rounds.map((one) => one[key])));
    if (others.length === 0) return [mine, `${Math.min(...theirs.map(missing))} missing`, ''];
    const ratio = mine / Math.min(...others);
    short ||= ratio > MOST_RATIO;
    return [mine, others.join(', '), ratio.toFixed(2)];
  });
  if (short) process.exitCode = 1;
  const connections = median(ours.map((one) => one.connections));
  console.log(`| ${[name, missing(ours), connections, ...cells, short ? 'SHORT' : ''].join(' | ')} |`);
}

const { values, positionals: words } = parseArgs({
  options: { messages: { type: 'string' }, rounds: { type: 'string', default: '1' } },
  allowPositionals: true,
});
const chosen = <T>(all: Readonly<Record<string, T>>): [string, T][] =>
  Object.entries(all).filter(([name]) => words.includes(name) || !words.some((word) => word in all));
const seeds = Array.from({ length: Number(values.rounds) }, (_, i) => i + 1);

enterNamespace();
const lines = new Lines();
lines.build();
const remotes: Remote[] = [];
const waiting: (() => Promise<void>)[] = [];
console.log('| remote | line | missing | connections | drain, ms | mosquitto | ratio | bytes | mosquitto | ratio | |');
console.log('|---|---|---|---|---|---|---|---|---|---|---|');
try {
  for (const [remoteName, start] of chosen(REMOTES)) {
    const remote = await start();
    remotes.push(remote);
    for (const [lineName, trial] of chosen(LINES)) {
      const alone = trial.roundTripMs === 0;
      const drains: (() => Promise<Drained>)[][] = EDGES.map(() => []);
      for (const seed of seeds) {
        for (const [i, edge] of EDGES.entries()) {
          const drain = await fill(edge, trial, remote, seed);
          const done = alone ? await drain() : null;
          drains[i].push(done === null ? drain : async () => done);
        }
      }
      const row = async (): Promise<void> => {
        const figures = await Promise.all(drains.map((rounds) => Promise.all(rounds.map((drain) => drain()))));
        report(`${remoteName} | ${lineName}`, figures);
      };
      if (alone) await row();
      else waiting.push(row);
    }
  }
  await Promise.all(waiting.map((row) => row()));
} finally {
  for (const remote of remotes) await remote.stop();
  lines.remove();
}
