// `make bench`: the built gateway, the bare loop (bare.ts) and mosquitto side by side on this machine, the same load
// for all, interleaved, several rounds, medians.
//   npx tsx test/bench/run.ts [--only NAME[,NAME]] [--rounds N] [--seconds N] [--gateway-only] [--node="ARGS"]
//   [--broker "NAME=COMMAND {port}"]... [--nanomq PROGRAM] [--write]
// --only fleet runs all fleet loads (fleet.ts), to which --broker adds other brokers.
// --nanomq adds NanoMQ to the rows of the main job (--only loop).
// --node passes options to the gateway's node (--cpu-prof); --write puts the fleet's table into docs/benchmarks.md.
// The load generator is `tidegate bench` in its own process; its CPU usage is shown, as it must not be the bottleneck.
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { programPath } from '../harness/mosquitto.ts';
import { cameraLines } from './camera.ts';
import { crowdLines } from './crowds.ts';
import { byCommand, FLEET_LOADS, fleetLines, mosquittoAt, shipped } from './fleet.ts';
import { influxLines } from './influx.ts';
import { jobLines, killLines, waysOf } from './jobs.ts';
import { loopLines } from './loop.ts';
import { pushLines } from './push.ts';
import { restLines } from './rest.ts';
import { measure, median, PAIRS, perMessageUs, type Sample, SCENARIOS, type Scenario, value } from './scenarios.ts';
import { Server } from './server.ts';
import { SITE_MINUTES, siteLines } from './site.ts';
import { standbyLines } from './standby.ts';
import { startVariant, type Variant, type VariantName } from './variants.ts';
import { wearLines } from './wear.ts';
import { windowLines } from './windows.ts';
import { workLines } from './work.ts';

const root = path.dirname(path.dirname(path.dirname(fileURLToPath(import.meta.url))));

function amount(scenario: Scenario, x: number): string {
  if (scenario.measure !== 'out') return `${Math.round(x)} us`;
  return x >= 1e6 ? `${(x / 1e6).toFixed(2)} M/s` : `${Math.round(x / 1000)} k/s`;
}

function share(samples: readonly Sample[], of: (sample: Sample) => number): string {
  return `${Math.round(median(samples.map(of)) * 100)} %`;
}

/**
 * One table row: the gateway and its CPU time, the bare loop and the gateway's share of its speed, mosquitto and the
 * gateway's speed-up over it, and losses.
 */
function row(scenario: Scenario, ours: readonly Sample[], bare: readonly Sample[], theirs: readonly Sample[]): string {
  if (ours.length === 0) return `| ${scenario.text} | no figures | | | | | | | |`;
  const mine = median(ours.map((s) => value(scenario, s)));
  const lost = ours.reduce((sum, s) => sum + s.result.lost + s.result.disorder, 0);
  const cells = [scenario.text, amount(scenario, mine), median(ours.map(perMessageUs)).toFixed(3)];
  for (const samples of [bare, theirs]) {
    if (samples.length === 0) {
      cells.push('-', '-');
      continue;
    }
    const other = median(samples.map((s) => value(scenario, s)));
    const ratio = scenario.measure !== 'out' ? other / mine : mine / other;
    cells.push(amount(scenario, other), samples === bare ? ratio.toFixed(2) : `${ratio.toFixed(1)} x`);
  }
  cells.push(
    String(lost),
    share(ours, (s) => s.brokerCpu),
    share(ours, (s) => s.result.loadCpu),
  );
  return `| ${cells.join(' | ')} |`;
}

/** Clock ticks since boot: all of them, and those that the host of a virtual machine gave to others. */
function ticks(): { all: number; stolen: number } {
  const fields = readFileSync('/proc/stat', 'utf8').split(/\s+/, 9).slice(1).map(Number);
  return { all: fields.reduce((sum, field) => sum + field), stolen: fields[7] };
}

const ticksAtStart = ticks();

/** Describes the programs, the machine and its other load: on a busy machine, figures are low and ratios imprecise. */
function machine(load: number): string {
  const now = ticks();
  const steal = (100 * (now.stolen - ticksAtStart.stolen)) / (now.all - ticksAtStart.all);
  const cpu = os.cpus()[0]?.model.trim() ?? 'unknown processor';
  return `${os.cpus().length} cores (${cpu}), ${Math.round(os.totalmem() / 2 ** 30)} GB, Linux ${os.release().split('-')[0]}, Node.js ${process.version}, load average ${load.toFixed(1)} before, steal time ${steal.toFixed(1)} %`;
}

const HEAD = [
  '| load | tidegate | us a message | bare loop | of it | mosquitto | ratio | lost or out of order | gateway core | load core |',
  '|---|---|---|---|---|---|---|---|---|---|',
];

const PAGE = path.join(root, 'docs/benchmarks.md');

function writeFleet(lines: readonly string[]): void {
  const [begin, end] = ['<!-- fleet: written by make bench -->', '<!-- end of fleet -->'];
  const page = readFileSync(PAGE, 'utf8');
  const [from, to] = [page.indexOf(begin), page.indexOf(end)];
  if (from < 0 || to < from) throw new Error(`docs/benchmarks.md lacks ${begin}`);
  writeFileSync(PAGE, `${page.slice(0, from)}${begin}\n${lines.join('\n')}\n${page.slice(to)}`);
}

function named(name: string): Scenario {
  const found = SCENARIOS.find((scenario) => scenario.name === name);
  if (found === undefined) throw new Error(`no scenario ${name}`);
  return found;
}

/** The cost of a rule for topics it does not match: the same load on two gateways. */
function unchanged(without: readonly Sample[], withRule: readonly Sample[]): string[] {
  if (without.length === 0 || withRule.length === 0) return [];
  const rate = (samples: readonly Sample[]): number => median(samples.map(({ result }) => result.receivedPerSecond));
  const cost = (samples: readonly Sample[]): number => median(samples.map(perMessageUs));
  const [speed, time] = [rate(withRule) / rate(without), cost(without) / cost(withRule)];
  return [
    `Topics that no rule takes from, with a rule and without one: throughput ${speed.toFixed(2)}, processor time ${time.toFixed(2)} (1 = the same).`,
  ];
}

/** Runs metered.ts, which needs a network namespace and therefore a process of its own. */
function meteredTable(): string {
  const args = [...process.execArgv, path.join(root, 'test/bench/metered.ts')];
  const { stdout, status } = spawnSync(process.execPath, args, {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  if (status !== 0) process.exitCode = 1;
  return stdout.trimEnd();
}

/** The --only name of the startup and idle rows. */
const REST = 'rest';
/** The --only name of the rows for many connections. */
const CROWDS = 'crowds';
/** The --only name of the rows for acknowledged work. */
const WORK = 'work';
const LOOP = 'loop';
const PUSH = 'push';
const JOBS = 'jobs';
const KILLS = 'kills';
const STANDBY = 'standby';
const WEAR = 'wear';
const METERED = 'metered';
const SITE = 'site';
const CAMERA = 'camera';
const INFLUX = 'influx';
const WINDOWS = 'windows';
/** The --only names of all fleet loads, and of everything but them. */
const FLEET = 'fleet';
const OTHERS = 'others';

async function main(): Promise<void> {
  const [load] = os.loadavg();
  const { values } = parseArgs({
    options: {
      only: { type: 'string' },
      rounds: { type: 'string', default: '5' },
      seconds: { type: 'string', default: '3' },
      'gateway-only': { type: 'boolean', default: false },
      node: { type: 'string', default: '' },
      broker: { type: 'string', multiple: true, default: [] },
      nanomq: { type: 'string' },
      write: { type: 'boolean', default: false },
    },
  });
  const asked = values.only?.split(',') ?? [FLEET, OTHERS];
  const tables = [REST, CROWDS, WORK, LOOP, PUSH, JOBS, KILLS, STANDBY, WEAR, METERED, SITE, CAMERA, INFLUX, WINDOWS];
  const others = [...SCENARIOS.map((s) => s.name), ...tables];
  const names = [FLEET, ...FLEET_LOADS.map(({ name }) => name), OTHERS, ...others];
  const unknown = asked.filter((name) => !names.includes(name));
  if (unknown.length > 0) throw new Error(`no such scenario: ${unknown.join(', ')}; there are ${names.join(', ')}`);
  const wanted = asked.includes(OTHERS) ? others : asked.filter((name) => others.includes(name));
  const scenarios = SCENARIOS.filter((s) => wanted.includes(s.name));
  const program = values['gateway-only'] ? null : programPath('mosquitto');
  if (program === null && !values['gateway-only'])
    console.error('mosquitto is not installed: only the gateway is measured');

  const nodeArgs = values.node.split(' ').filter((arg) => arg !== '');
  const fleets = FLEET_LOADS.filter(({ name }) => asked.includes(FLEET) || asked.includes(name));
  if (fleets.length > 0) {
    const peers = [...(program === null ? [] : [mosquittoAt(program)]), ...values.broker.map(byCommand)];
    const [rounds, seconds] = [Number(values.rounds), Number(values.seconds)];
    const lines = await fleetLines([shipped(root, nodeArgs), ...peers], fleets, rounds, seconds);
    lines.push('', `Rounds: ${rounds} of ${seconds} s, interleaved, medians; ${machine(load)}.`);
    console.log(`${lines.join('\n')}\n`);
    if (values.write) writeFleet(lines);
  }
  if (wanted.length === 0) return;
  const gateway = await Server.gateway(root, nodeArgs, PAIRS);
  const bare = values['gateway-only'] ? null : await Server.bare(root);
  const mosquitto = program === null ? null : await Server.mosquitto(program);
  const servers = [gateway, bare, mosquitto].filter((server) => server !== null);
  const samples = new Map<string, Sample[]>();
  const key = (server: Server, scenario: Scenario): string => `${server.port} ${scenario.name}`;
  const of = (server: Server | null, scenario: Scenario): Sample[] =>
    (server === null ? undefined : samples.get(key(server, scenario))) ?? [];
  const variants = new Map<VariantName | undefined, Variant>();
  const ours = (scenario: Scenario): Server => variants.get(scenario.variant)?.server ?? gateway;
  const measured = (scenario: Scenario): Server[] =>
    scenario.bridge === true || scenario.variant !== undefined
      ? [ours(scenario)]
      : servers.filter((server) => server !== bare || scenario.routed !== true);
  const stop = (): Promise<unknown> => Promise.all([...servers, ...variants.values()].map((one) => one.stop()));
  try {
    for (const server of servers) await server.start();
    for (const name of new Set(scenarios.map(({ variant }) => variant)))
      if (name !== undefined) variants.set(name, await startVariant(name, root, nodeArgs));
    const rest = servers
      .filter((s) => s !== gateway)
      .map((s) => `${s.name} listens after ${Math.round(s.startMs)} ms and rests at ${s.rssMb().toFixed(0)} MB`);
    for (let round = 1; round <= Number(values.rounds); round++) {
      for (const scenario of scenarios) {
        for (const server of measured(scenario)) {
          const args = (): string[] => [...scenario.args(server), ...(variants.get(scenario.variant)?.args ?? [])];
          const sample = await measure(server, { ...scenario, args }, Number(values.seconds)).catch(
            (error: Error) => error,
          );
          if (sample instanceof Error) {
            console.error(`round ${round}  ${sample.message}`);
            process.exitCode = 1;
            continue;
          }
          samples.set(key(server, scenario), [...of(server, scenario), sample]);
          const { result } = sample;
          console.error(
            `round ${round}  ${scenario.name.padEnd(9)} ${server.name.padEnd(9)} ${amount(scenario, value(scenario, sample)).padStart(10)}` +
              `  lost ${result.lost}  order ${result.disorder}  broker ${Math.round(sample.brokerCpu * 100)} %  load ${Math.round(result.loadCpu * 100)} %`,
          );
        }
      }
    }
    const comparison = [
      ...HEAD,
      ...scenarios.map((scenario) =>
        row(scenario, of(ours(scenario), scenario), of(bare, scenario), of(mosquitto, scenario)),
      ),
      '',
      `Medians of ${values.rounds} interleaved rounds of ${values.seconds} s, 64-byte payloads, 1,000 topics in turn and MQTT 3.1.1 unless said otherwise; ${machine(load)}.`,
      `${rest.join('; ')}${rest.length > 0 ? '; after' : 'After'} the load the gateway holds ${gateway.rssMb().toFixed(0)} MB.`,
    ];
    const lines = scenarios.length > 0 ? comparison : [`Measured on ${machine(load)}.`];
    lines.push(...unchanged(of(gateway, named('topics')), of(ours(named('ruleless')), named('ruleless'))));
    // Run alone, because any other load would distort the result.
    await stop();
    if (wanted.includes(WORK))
      lines.push('', ...(await workLines(root, Number(values.rounds), Number(values.seconds))));
    if (wanted.includes(LOOP))
      lines.push('', ...(await loopLines(root, Number(values.rounds), Number(values.seconds), values.nanomq)));
    if (wanted.includes(PUSH))
      lines.push('', ...(await pushLines({ builds: [root], seconds: Number(values.rounds) * Number(values.seconds) })));
    const ways = waysOf(root, nodeArgs, program);
    if (wanted.includes(JOBS)) lines.push('', ...(await jobLines(ways, Number(values.rounds), Number(values.seconds))));
    if (wanted.includes(KILLS)) lines.push('', ...(await killLines(ways, Number(values.rounds))));
    if (wanted.includes(STANDBY))
      lines.push('', ...(await standbyLines(root, Number(values.rounds), Number(values.seconds))));
    if (wanted.includes(WEAR)) lines.push('', ...(await wearLines(root)));
    if (wanted.includes(METERED)) lines.push('', meteredTable());
    if (wanted.includes(SITE)) lines.push('', ...(await siteLines({ build: root, minutes: SITE_MINUTES })));
    if (wanted.includes(CAMERA)) lines.push('', ...(await cameraLines([root])));
    if (wanted.includes(INFLUX)) lines.push('', ...(await influxLines(root, nodeArgs, program, Number(values.rounds))));
    if (wanted.includes(WINDOWS))
      lines.push('', ...(await windowLines(root, nodeArgs, program, Number(values.rounds))));
    if (wanted.includes(CROWDS)) lines.push('', ...(await crowdLines(root, program)));
    if (wanted.includes(REST)) lines.push('', ...(await restLines(process.execPath, Number(values.rounds))));
    console.log(lines.join('\n'));
  } finally {
    await stop();
  }
}

await main();
