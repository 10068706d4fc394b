// The `make bench` rows for memory: at startup, idle, and with idle clients. The built gateway is started like the
// packaged service. Rounds are interleaved, figures are medians. Called by run.ts; standalone:
//   npx tsx test/bench/rest.ts [--rounds N] [--node PROGRAM] [--against COMMIT or a built tree]
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { tempFolder } from '../harness/folders.ts';
import { checkout } from './checkout.ts';
import { devices, local } from './device.ts';
import { median } from './scenarios.ts';

const root = path.dirname(path.dirname(path.dirname(fileURLToPath(import.meta.url))));
/** Delay between readiness, or the last client, and the memory reading. */
const REST_MS = 5000;
const CLIENTS = 1000;

const BRIDGES = `bridges.nng {
  pub.out { enable = true, pub_url = "ipc://{dir}/out.ipc"
            forwards = [ { local_topic = "sensor/#", remote_topic = "sensors", nng_delimiter = ":" } ] }
  sub.in { enable = true, sub_url = "ipc://{dir}/in.ipc"
           subscription = [ { remote_topic = "result", nng_delimiter = ":" } ] }
}`;
const LISTENER = 'listeners.tcp.bind = "127.0.0.1:0"\nlog { level = info, to = [console], format = json }\n';
const SERVICE = `persistence.path = "{dir}/a.db"\nhttp_server { ip_addr = "127.0.0.1", port = 0 }\n`;

interface Setup {
  readonly text: string;
  readonly conf: string;
  /** Another built tree than this one. */
  readonly tree?: string;
}
export const SETUPS: readonly Setup[] = [
  { text: 'a listener and two bridges', conf: `${LISTENER}persistence.enable = false\n${BRIDGES}` },
  {
    text: 'the same, `profile = small`',
    conf: `${LISTENER}persistence.enable = false\nbroker.profile = small\n${BRIDGES}`,
  },
  { text: 'the service: also store and console', conf: `${LISTENER}${SERVICE}${BRIDGES}` },
  { text: 'the service, `profile = small`', conf: `${LISTENER}${SERVICE}broker.profile = small\n${BRIDGES}` },
];

/** One gateway process in its own folder. */
class Resting {
  readyMs = 0;
  /** CPU time until ready. */
  startCpuMs = 0;
  port = 0;
  private readonly folder = tempFolder();
  private readonly child: ChildProcess;
  private readonly ready: Promise<void>;

  constructor(program: string, tree: string, conf: string) {
    const file = path.join(this.folder, 'a.conf');
    writeFileSync(file, conf.replaceAll('{dir}', this.folder));
    const begin = performance.now();
    this.child = spawn(program, [path.join(tree, 'dist/main.js'), 'start', '-c', file], {
      cwd: this.folder,
      // Like the service, without the caller's variables: NODE_EXTRA_CA_CERTS alone can add 90 ms and 2 MB to Node.js.
      env: { PATH: process.env.PATH, XDG_RUNTIME_DIR: this.folder },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    let text = '';
    this.ready = new Promise((resolve, reject) => {
      this.child.once('exit', (code) => reject(new Error(`the gateway ended with ${code}: ${text}`)));
      this.child.stdout?.on('data', (chunk: Buffer) => {
        text = (text + chunk).slice(-4000);
        const line = /^.*"GW-READY".*\n/m.exec(text);
        if (line === null || this.port !== 0) return;
        this.readyMs = performance.now() - begin;
        this.startCpuMs = this.cpuMs();
        this.port = Number((JSON.parse(line[0]).mqtt[0] as string).split(':').at(-1));
        resolve();
      });
    });
  }

  started(): Promise<void> {
    return this.ready;
  }

  /** CPU time so far, all threads. */
  cpuMs(): number {
    const text = readFileSync(`/proc/${this.child.pid}/stat`, 'utf8');
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
    return (Number(fields[11]) + Number(fields[12])) * 10;
  }

  /** Resident memory, and the part of it that is not file-backed. */
  rssMb(): { readonly all: number; readonly own: number } {
    const text = readFileSync(`/proc/${this.child.pid}/status`, 'utf8');
    const of = (key: string): number => Number(new RegExp(`${key}:\\s+(\\d+)`).exec(text)?.[1] ?? 0) / 1024;
    return { all: of('VmRSS'), own: of('RssAnon') };
  }

  async stop(): Promise<void> {
    const ended = new Promise((resolve) => this.child.once('exit', resolve));
    this.child.kill('SIGTERM');
    await ended;
    rmSync(this.folder, { recursive: true, force: true });
  }
}

interface Rest {
  readonly readyMs: number;
  readonly startCpuMs: number;
  readonly restMb: number;
  readonly ownMb: number;
  readonly crowdMb: number;
}

async function measure(program: string, { conf, tree = root }: Setup): Promise<Rest> {
  const gateway = new Resting(program, tree, conf);
  await gateway.started();
  const { readyMs, startCpuMs } = gateway;
  await pause(REST_MS);
  const rest = gateway.rssMb();
  const crowd = await devices(local(gateway.port), CLIENTS, true, 1);
  await pause(REST_MS);
  const crowdMb = gateway.rssMb().all;
  for (const device of crowd) device.wire.close();
  await gateway.stop();
  return { readyMs, startCpuMs, restMb: rest.all, ownMb: rest.own, crowdMb };
}

/** The table of startup and idle figures. */
export async function restLines(program: string, rounds: number, setups = SETUPS): Promise<string[]> {
  const found = setups.map((): Rest[] => []);
  for (let round = 0; round < rounds; round++)
    for (const [i, setup] of setups.entries()) found[i].push(await measure(program, setup));
  const of = (rests: readonly Rest[], key: keyof Rest): string =>
    median(rests.map((one) => one[key])).toFixed(key.endsWith('Mb') ? 1 : 0);
  const version = execFileSync(program, ['--version'], { encoding: 'utf8' }).trim();
  return [
    `| start and rest, Node.js ${version} | until ready | processor time | at rest | private part | with 1,000 clients at rest |`,
    '|---|---|---|---|---|---|',
    ...setups.map(
      ({ text }, i) =>
        `| ${text} | ${of(found[i], 'readyMs')} ms | ${of(found[i], 'startCpuMs')} ms | ${of(found[i], 'restMb')} MB | ${of(found[i], 'ownMb')} MB | ${of(found[i], 'crowdMb')} MB |`,
    ),
  ];
}

if (process.argv[1] !== undefined && import.meta.url === pathToFileURL(process.argv[1]).href) {
  const { values } = parseArgs({
    options: {
      rounds: { type: 'string', default: '5' },
      node: { type: 'string', default: process.execPath },
      against: { type: 'string' },
    },
  });
  const older = values.against === undefined ? null : checkout(values.against);
  const setups = SETUPS.flatMap((setup) =>
    older === null ? [setup] : [setup, { ...setup, text: `${setup.text}: ${values.against}`, tree: older.folder }],
  );
  try {
    console.log((await restLines(values.node, Number(values.rounds), setups)).join('\n'));
  } finally {
    older?.remove();
  }
}
