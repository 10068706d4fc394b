// The first table of `make bench`: fleets of devices on the gateway as it is shipped (store, console and log on)
// beside other brokers. check.ts guards the same loads. Each run has a fresh process.
import { setTimeout as pause } from 'node:timers/promises';
import { clientTls } from '../harness/certificates.ts';
import { local } from './device.ts';
import { type FleetFigures, type FleetLoad, runFleet } from './fleet-load.ts';
import { median } from './scenarios.ts';
import { Server } from './server.ts';
import { secured } from './variants.ts';

const FLEET = { devices: 1000, rate: 2000, qos: 1 } as const;
const LARGE = { devices: 10_000, rate: 10_000, qos: 1 } as const;

export const FLEET_LOADS: readonly FleetLoad[] = [
  { name: 'fleet-small', text: '100 devices, 200/s', devices: 100, rate: 200, qos: 1 },
  { name: 'fleet-1k', text: '1,000 devices, 2,000/s', ...FLEET },
  { name: 'fleet-qos0', text: '1,000 devices, 10,000/s, QoS 0', devices: 1000, rate: 10_000, qos: 0 },
  { name: 'fleet-10k', text: '10,000 devices, 10,000/s', ...LARGE },
  {
    name: 'fleet-coalesced',
    text: '10,000 devices, 10,000/s, `coalesce = 2ms`',
    ...LARGE,
    conf: 'broker.coalesce = 2ms',
  },
  { name: 'fleet-topics', text: '10,000 devices, 10,000/s, 1,000,000 topics', ...LARGE, topics: 100 },
  { name: 'fleet-flat', text: '1,000 devices, flat out', ...FLEET, rate: 0 },
  { name: 'fleet-nng', text: '1,000 devices, 2,000/s, to NNG', ...FLEET, reader: 'nng' },
  { name: 'fleet-stored', text: '1,000 devices, 2,000/s, to a stored session', ...FLEET, reader: 'stored' },
  { name: 'fleet-backlog', text: '1,000 devices, 2,000/s, into a queue', ...FLEET, reader: 'away' },
  { name: 'fleet-tls', text: '1,000 devices, 2,000/s, TLS', ...FLEET, tls: true },
  {
    name: 'fleet-storm',
    text: '5,000 devices that connect at once, 2,000/s, TLS',
    ...FLEET,
    devices: 5000,
    tls: true,
    storm: true,
  },
];

const SHIPPED = `persistence { enable = true, path = "{dir}/tidegate.db" }
http_server { ip_addr = "127.0.0.1", port = 0 }
mqtt { max_mqueue_len = 1000000 }
log { level = info }`;
/** Lets the process finish starting. */
const SETTLE_MS = 500;

type TlsListeners = ReturnType<typeof secured>;

export interface Contender {
  readonly name: string;
  /** null if it cannot run this load. */
  make(load: FleetLoad, tls: TlsListeners | null): Promise<Server> | null;
}

/** The gateway built in `root`. */
export function shipped(root: string, nodeArgs: readonly string[] = []): Contender {
  return {
    name: 'tidegate',
    make: ({ conf = '' }, tls) => Server.gateway(root, nodeArgs, `${SHIPPED}\n${conf}\n${tls?.gateway ?? ''}`),
  };
}

export function mosquittoAt(program: string): Contender {
  return {
    name: 'mosquitto',
    make: ({ reader }, tls) => (reader === 'nng' ? null : Server.mosquitto(program, tls?.mosquitto)),
  };
}

/** From `--broker "NAME=COMMAND"`; {port} in the command becomes its MQTT port. */
export function byCommand(option: string): Contender {
  const [, name, command] = /^([^=]+)=(.*\{port\}.*)$/.exec(option) ?? [];
  if (name === undefined) throw new Error(`--broker expects NAME=COMMAND with {port} in it, not "${option}"`);
  return { name, make: ({ reader }, tls) => (reader === 'nng' || tls !== null ? null : Server.command(name, command)) };
}

function medians(runs: readonly FleetFigures[]): FleetFigures {
  const of = (key: keyof FleetFigures): number => median(runs.map((run) => run[key]));
  return {
    rate: of('rate'),
    messageUs: of('messageUs'),
    connectUs: of('connectUs'),
    connectSeconds: of('connectSeconds'),
    peakMb: of('peakMb'),
    p99Us: of('p99Us'),
    lost: runs.reduce((sum, run) => sum + run.lost, 0),
  };
}

async function once(server: Server, load: FleetLoad, tls: TlsListeners | null, seconds: number): Promise<FleetFigures> {
  try {
    await server.start();
    await pause(SETTLE_MS);
    const target =
      tls === null
        ? local(server.port)
        : ({ kind: 'tls', host: '127.0.0.1', port: server.tlsPort, tls: clientTls(tls.authority.ca) } as const);
    return await runFleet(server, target, load, seconds);
  } finally {
    await server.stop();
  }
}

/** Medians of interleaved rounds for each contender; null for one that cannot run the load. */
export async function compareFleet(
  contenders: readonly Contender[],
  load: FleetLoad,
  rounds: number,
  seconds: number,
): Promise<(FleetFigures | null)[]> {
  const tls = load.tls ? secured() : null;
  const runs: FleetFigures[][] = contenders.map(() => []);
  try {
    for (let round = 0; round < rounds; round++) {
      for (const [n, contender] of contenders.entries()) {
        const server = await contender.make(load, tls);
        if (server !== null) runs[n].push(await once(server, load, tls, seconds));
      }
    }
  } finally {
    tls?.authority.remove();
  }
  return runs.map((all) => (all.length === 0 ? null : medians(all)));
}

function whole(value: number): string {
  return Number.isFinite(value) ? Math.round(value).toLocaleString('en-US') : '-';
}

const COLUMNS = [
  'of one core',
  'processor microseconds a message',
  'peak MB',
  'p99 latency, microseconds',
  'processor microseconds a connection',
];

function row(load: FleetLoad, name: string, figures: FleetFigures): string {
  const { rate, messageUs, peakMb, p99Us, connectUs, connectSeconds, lost } = figures;
  const notes = [
    ...(load.rate === 0 ? [`${whole(rate)}/s`] : []),
    ...(load.storm ? [`all connected in ${whole(connectSeconds)} s`] : []),
    ...(lost > 0 ? [`${whole(lost)} lost`] : []),
  ];
  const numbers = [`${whole((rate * messageUs) / 1e4)} %`, ...[messageUs, peakMb, p99Us, connectUs].map(whole)];
  return `| ${[load.text, name, ...numbers, notes.join('; ')].join(' | ')} |`;
}

/** One row for each load and contender. The first contender is the gateway; its losses fail the run. */
export async function fleetLines(
  contenders: readonly Contender[],
  loads: readonly FleetLoad[],
  rounds: number,
  seconds: number,
): Promise<string[]> {
  const lines = [`| load | broker | ${COLUMNS.join(' | ')} | notes |`, `|---|---|${'--:|'.repeat(COLUMNS.length)}---|`];
  for (const load of loads) {
    const all = await compareFleet(contenders, load, rounds, seconds);
    for (const [n, figures] of all.entries()) {
      if (figures === null) continue;
      lines.push(row(load, contenders[n].name, figures));
      console.error(lines.at(-1));
      if (n === 0 && figures.lost > 0) process.exitCode = 1;
    }
  }
  return lines;
}
