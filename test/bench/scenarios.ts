// The loads of `make bench` and `make bench-check`, and how to run them. By default they cycle through 1,000 topics:
// repeating one topic would favour a broker that caches it.
import { spawn } from 'node:child_process';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import type { LoadResult } from '../../src/tools/cli/bench/run.ts';
import type { Server } from './server.ts';
import type { VariantName } from './variants.ts';

export interface Scenario {
  readonly name: string;
  readonly text: string;
  /** Arguments of `tidegate bench` other than port and time. */
  readonly args: (server: Server) => string[];
  /** Only the gateway has SP bridges and rules. */
  readonly bridge?: boolean;
  /** Not for the bare loop, which sends everything to everybody. */
  readonly routed?: boolean;
  /** The load is json.ts instead of `tidegate bench`. */
  readonly json?: boolean;
  /** For a gateway of its own (variants.ts). */
  readonly variant?: VariantName;
  readonly measure: 'out' | 'p50' | 'p99' | 'p999';
}

const TOPICS = '--topics 1000';

function load(name: string, text: string, args: string): Scenario {
  return { name, text, args: () => args.split(' '), measure: 'out' };
}

function bridge(name: string, text: string, args: Scenario['args']): Scenario {
  return { name, text, args, bridge: true, measure: 'out' };
}

function toNng(more: string): Scenario['args'] {
  return ({ outPort }) => `-t tonng/t --sub-url tcp://127.0.0.1:${outPort} -w 2000 ${more}`.split(' ');
}

/** Added to the configuration of server.ts for `make bench`: pair0 bridges that carry bare payloads. */
export const PAIRS = `bridges.nng.pair {
  pairout { enable = true, pair_url = "tcp://127.0.0.1:{pairOut}", mode = listen, send_buffer = 16MB
            forwards = [ { local_topic = "topair/#", frame = payload } ] }
  pairin { enable = true, pair_url = "tcp://127.0.0.1:{pairIn}", mode = listen
           subscription = [ { local_topic = "frompair/t", frame = payload, qos = 0 } ] }
}
`;

function pair(args: (server: Server) => string): Scenario['args'] {
  return (server) => `${args(server)} --pair -w 2000`.split(' ');
}

function fromNng(prefix: string, more: string): Scenario['args'] {
  return ({ inPort }) => `--pub-url tcp://127.0.0.1:${inPort} --prefix ${prefix} -w 2000 ${more}`.split(' ');
}

function on(variant: VariantName, name: string, text: string, args: string): Scenario {
  return { ...load(name, text, `${args} ${TOPICS}`), variant };
}

function tails(rate: number): Scenario[] {
  const at = `latency at ${rate.toLocaleString('en')}/s, QoS 1`;
  const args = `-q 1 -r ${rate} --topics 100`;
  return [
    { ...load(`p99-${rate}`, `p99 ${at}`, args), measure: 'p99' },
    { ...load(`p999-${rate}`, `p99.9 ${at}`, args), measure: 'p999' },
  ];
}

export const SCENARIOS: readonly Scenario[] = [
  load('one', 'QoS 0, 1 to 1, one topic', '-q 0'),
  load('topics', 'QoS 0, 1 to 1', `-q 0 ${TOPICS}`),
  load('qos1', 'QoS 1, 1 to 1', `-q 1 --inflight 500 ${TOPICS}`),
  load('qos2', 'QoS 2, 1 to 1', `-q 2 --inflight 500 ${TOPICS}`),
  load('v5', 'QoS 1, 1 to 1, MQTT 5.0', `-q 1 -V 5 --inflight 500 ${TOPICS}`),
  load('fanin', 'QoS 0, 50 to 1', `-q 0 --pubs 50 ${TOPICS}`),
  load('fanout', 'QoS 0, 1 to 20, copies out', `-q 0 --subs 20 ${TOPICS}`),
  load('many', 'QoS 0, 50 to 50, copies out', `-q 0 --pubs 50 --subs 50 ${TOPICS}`),
  load('mesh', 'QoS 1, 50 to 10, copies out', `-q 1 --pubs 50 --subs 10 ${TOPICS}`),
  {
    ...load(
      'apart',
      'QoS 1, 200 to 200, each pair on its own topics',
      '-q 1 --pubs 200 --subs 200 --apart --topics 5 --inflight 20 -w 4000',
    ),
    routed: true,
  },
  load(
    'props',
    'QoS 1, 1 to 1, MQTT 5.0, two User Properties',
    `-q 1 -V 5 --inflight 500 --user-property site=plant-7 --user-property unit=celsius ${TOPICS}`,
  ),
  load('crowd', 'QoS 1, 100 to 1, 20 in flight each', `-q 1 --pubs 100 --inflight 20 ${TOPICS}`),
  load('calm', 'QoS 0, 1,000 clients with 10 messages a second each', `-q 0 --pubs 1000 -r 10000 ${TOPICS}`),
  load('1k', 'QoS 0, 1 to 1, 1 KB', `-q 0 -s 1024 ${TOPICS}`),
  load('16k', 'QoS 0, 1 to 1, 16 KB, 10 topics', '-q 0 -s 16384 --topics 10'),
  load('256k', 'QoS 0, 1 to 1, 256 KB, 10 topics, 8 in flight', '-q 0 -s 262144 --topics 10 -w 8'),
  load('single', 'QoS 1, one message at a time', '-q 1 --inflight 1 -w 1'),
  bridge('mqtt2nng', 'MQTT to NNG, 2,000 in flight', toNng(TOPICS)),
  bridge('nng2mqtt', 'NNG to MQTT, 2,000 in flight', fromNng('in:', '-t fromnng/t')),
  bridge(
    'nngtopics',
    'NNG to MQTT, a topic in each frame, 2,000 in flight',
    fromNng('each/{topic}:', `-t each/ ${TOPICS}`),
  ),
  ...[100, 10, 1].flatMap((window) => [
    bridge(`mqtt2nng-${window}`, `MQTT to NNG, ${window} in flight`, toNng(`${TOPICS} -w ${window}`)),
    bridge(
      `nngtopics-${window}`,
      `NNG to MQTT, a topic in each frame, ${window} in flight`,
      fromNng('each/{topic}:', `-t each/ ${TOPICS} -w ${window}`),
    ),
  ]),
  bridge(
    'mqtt2pair',
    'MQTT to NNG, pair0, payload frames, 2,000 in flight',
    pair(({ pairOutPort }) => `-t topair/t --sub-url tcp://127.0.0.1:${pairOutPort} ${TOPICS}`),
  ),
  bridge(
    'pair2mqtt',
    'NNG to MQTT, pair0, payload frames, 2,000 in flight',
    pair(({ pairInPort }) => `-t frompair/t --pub-url tcp://127.0.0.1:${pairInPort} --prefix=`),
  ),
  {
    ...bridge('rule', 'a rule with `where` and `set`, 64 bytes of JSON, 2,000 in flight', () => []),
    json: true,
    variant: 'ruled',
  },
  on('ruled', 'ruleless', 'QoS 0, 1 to 1, a rule on other topics', '-q 0'),
  on('wild', 'wild', 'QoS 0, 1 to 1, beside 10,000 wildcard subscriptions', '-q 0'),
  on('tls', 'tls', 'QoS 0, 1 to 1, TLS', '-q 0'),
  on('ws', 'ws', 'QoS 0, 1 to 1, WebSocket', '-q 0'),
  on('bridged', 'remote', 'QoS 1, over an MQTT 5.0 bridge to a second gateway', '-q 1 --inflight 500'),
  ...[200, 1000].flatMap((count) => [
    on('stored', `clean-${count}`, `QoS 1 to a clean session, ${count} in flight`, `-q 1 --inflight ${count}`),
    on(
      'stored',
      `durable-${count}`,
      `QoS 1 to a durable session, ${count} in flight`,
      `-q 1 --inflight ${count} --durable`,
    ),
  ]),
  { ...load('latency', 'p50 latency at 5,000/s, QoS 1', '-q 1 -r 5000 --topics 100'), measure: 'p50' },
  ...[1000, 20_000].flatMap(tails),
];

export interface Sample {
  readonly result: LoadResult;
  /** Processor time that the broker used meanwhile, seconds. */
  readonly brokerSeconds: number;
  /** The same as a share of one core. */
  readonly brokerCpu: number;
}

const tsx = ['--import', import.meta.resolve('tsx')];
const root = path.dirname(path.dirname(path.dirname(fileURLToPath(import.meta.url))));

export async function measure(server: Server, scenario: Scenario, seconds: number): Promise<Sample> {
  const program =
    scenario.json === true ? [...tsx, path.join(root, 'test/bench/json.ts')] : [path.join(root, 'dist/main.js')];
  const own = [String(server.port), String(seconds)];
  const load = ['bench', '-p', String(server.port), '-d', String(seconds), '--json', ...scenario.args(server)];
  const args = [...program, ...(scenario.json === true ? own : load)];
  const cpuBefore = server.cpuSeconds();
  const begin = performance.now();
  const child = spawn(process.execPath, args, {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let out = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    out += text;
  });
  await new Promise((resolve) => child.once('close', resolve));
  if (!out.startsWith('{')) throw new Error(`${scenario.name} on ${server.name} gave no figures`);
  const brokerSeconds = server.cpuSeconds() - cpuBefore;
  const brokerCpu = brokerSeconds / ((performance.now() - begin) / 1000);
  return { result: JSON.parse(out) as LoadResult, brokerSeconds, brokerCpu };
}

/** The broker's CPU microseconds per received message; slightly high, because it includes the warm-up. */
export function perMessageUs({ brokerSeconds, result }: Sample): number {
  return (brokerSeconds * 1e6) / Math.max(1, result.received);
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
}

export function value(scenario: Scenario, { result }: Sample): number {
  return scenario.measure === 'out' ? result.receivedPerSecond : result.latencyUs[scenario.measure];
}
