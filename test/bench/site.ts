// The rows of `make bench` for a whole site: etc/examples/site with a `pub` bridge added, and mosquitto as the central
// broker. A run is long, because memory takes minutes to level off. The peers are in site-load.ts. Linux only.
//   npx tsx test/bench/site.ts [--minutes N] [--build FOLDER] [--sample FOLDER] [--against FOLDER] [--cgroup FOLDER]
//     [--loop] [LOAD ...]
// --build measures another checkout or an installed package, and --sample a changed copy of the sample. --cgroup puts
// gateway and worker into that control group. --loop gives each load a disk of its own and counts its writes (root).
// --against runs the site of another built checkout at the same time.
// The exit code is 1 if an acknowledged reading is missing.
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { PUBLISH } from '../../src/core/mqtt/packet-type.ts';
import type { DialTarget } from '../../src/core/transport/transport.ts';
import { Authority } from '../harness/certificates.ts';
import { tempFolder } from '../harness/folders.ts';
import { programPath } from '../harness/mosquitto.ts';
import { freePort } from '../harness/port.ts';
import { Random } from '../harness/random.ts';
import { Device, local } from './device.ts';
import { dial } from './loop.ts';
import { LoopDisk } from './loop-disk.ts';
import { Server } from './server.ts';
import { DEVICE_NAMES, PASSWORD, SiteDevices, type SiteHabits, SiteLine } from './site-load.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const PYTHON = [path.join(ROOT, '.python/bin/python')].find(existsSync) ?? 'python3';
export const SITE_MINUTES = 10;
const EVENT_EVERY_MS = 30_000;
const MAX_OUTAGE_MS = 10_000;
/** An uplink may wait for its next attempt, and must then drain. */
const SETTLE_MS = 120_000;
/** In the sample of 1.2.0, the worker has the database in its own folder. */
const PRINT_VALUES = `import glob, sqlite3
for (value,) in sqlite3.connect(*glob.glob("**/readings.db", recursive=True)).execute("SELECT value FROM readings"): print(int(value))`;

interface SiteLoad extends SiteHabits {
  readonly name: string;
  readonly text: string;
  /** On the listener and the uplink, as in the sample. */
  readonly hasTls: boolean;
}

const ROUGH = { topics: 200, qos: 1, isRough: true, waits: false, hasTls: false } as const;
const LOADS: readonly SiteLoad[] = [
  { ...ROUGH, name: 'calm', text: 'calm', isRough: false },
  { ...ROUGH, name: 'short', text: 'calm, readings of 6 bytes', isRough: false, readingBytes: 6 },
  { ...ROUGH, name: 'guide', text: 'calm, with TLS and QoS 2', isRough: false, hasTls: true, qos: 2 },
  { ...ROUGH, name: 'rough', text: 'rough' },
  { ...ROUGH, name: 'tls', text: 'rough, with TLS', hasTls: true },
  { ...ROUGH, name: 'topics', text: 'rough, 10,000 topics, devices that wait', topics: 10_000, waits: true },
];

export interface SiteOptions {
  /** The folder with dist/main.js. */
  readonly build: string;
  readonly minutes: number;
  readonly cgroup?: string;
  readonly sample?: string;
  readonly against?: string;
  readonly loop?: boolean;
}

/** The sample's configuration with this run's addresses. */
function configOf(folder: string, hasTls: boolean, port: number, linePort: number): string {
  const sample = readFileSync(path.join(folder, 'tidegate.toml'), 'utf8')
    .replace('0.0.0.0:8885', `127.0.0.1:${port}`)
    .replace('localhost:8883', `localhost:${linePort}`)
    .replace('port = 8082', 'port = 0');
  const plain = sample
    .replace('listeners.ssl', 'listeners.tcp')
    .replace('tls+', '')
    .replace(/^(certfile|keyfile|ssl) = .*\n/gm, '');
  return `${(hasTls ? sample : plain).replace('ipc:///tmp', `ipc://${folder}`)}
[bridges.nng.pub.watch]
enable = true
pub_url = "ipc://${folder}/watch.ipc"
forwards = [{ local_topic = "sensor/#", nng_delimiter = "#" }]
`;
}

/** Copies the sample into `folder`, and adds its passwords and certificates. */
function prepare(folder: string, main: string, sample = path.join(ROOT, 'etc/examples/site')): void {
  cpSync(sample, folder, { recursive: true });
  const write = (name: string, text: string): void => writeFileSync(path.join(folder, name), text, { mode: 0o600 });
  // Up to 1.3.0, the worker has no folder of its own.
  const [worker] = ['worker/worker.py', 'worker.py'].map((name) => path.join(folder, name)).filter(existsSync);
  write('worker.py', readFileSync(worker, 'utf8').replace('ipc:///tmp', `ipc://${folder}`));
  execFileSync(process.execPath, [main, 'passwd', '-c', '-b', `${folder}/devices`, 'first', PASSWORD]);
  const entry = readFileSync(`${folder}/devices`, 'utf8');
  write('devices', DEVICE_NAMES.map((name) => entry.replace('first', name)).join(''));
  const authority = new Authority();
  cpSync(authority.ca, `${folder}/ca.pem`);
  for (const name of ['hub', 'site', 'plant-7']) {
    const { cert, key } = authority.issue({ name, alt: ['DNS:localhost', 'IP:127.0.0.1'] });
    cpSync(cert, `${folder}/${name}.pem`);
    cpSync(key, `${folder}/${name}.key`);
  }
  authority.remove();
}

/** The serial numbers of the readings and results that reach the central broker from now on. */
async function watchCentre(port: number): Promise<{ readings: Set<number>; results: Set<number>; reader: Device }> {
  const [readings, results] = [new Set<number>(), new Set<number>()];
  const reader = await Device.connect(local(port), 'backend', 0, true, () => {});
  const acknowledge = reader.onPacket;
  reader.onPacket = (buffer, frame) => {
    acknowledge?.(buffer, frame);
    if (frame.type !== PUBLISH) return;
    const payload = buffer.toString('utf8', frame.bodyStart + 4 + buffer.readUInt16BE(frame.bodyStart), frame.end);
    if (payload.startsWith('{')) results.add(JSON.parse(payload).value);
    else readings.add(Number(payload));
  };
  await reader.subscribe(['plants/#']);
  return { readings, results, reader };
}

function valuesIn(folder: string): number[] {
  const rows = execFileSync(PYTHON, ['-c', PRINT_VALUES], { cwd: folder, encoding: 'utf8', maxBuffer: 2 ** 30 });
  return rows.split('\n').slice(0, -1).map(Number);
}

/** One row of the table, and how many acknowledged readings are missing somewhere. */
async function measure(load: SiteLoad, options: SiteOptions): Promise<[string, number]> {
  const { build, minutes, cgroup } = options;
  const [folder, main, port, random] = [tempFolder(), `${build}/dist/main.js`, await freePort(), new Random(1)];
  const disk = options.loop ? new LoopDisk(folder) : null;
  prepare(folder, main, options.sample);
  const join = cgroup === undefined ? '' : `echo $$ > '${cgroup}/cgroup.procs' && `;
  const inFolder = ['sh', '-c', `${join}cd "$0" && exec "$@"`, folder];
  const start = [process.execPath, main, 'start', '-c', 'tidegate.toml'];
  const gateway = Server.program('tidegate', port, [...inFolder, 'sh', '-c', 'exec "$@" > log 2>&1', '-', ...start]);
  const worker = Server.program('worker', 0, [...inFolder, PYTHON, 'worker.py']);
  const hub = await Server.mosquitto(
    programPath('mosquitto') ?? 'mosquitto',
    `user ${userInfo().username}\nlistener {tls} 127.0.0.1\ncertfile ${folder}/hub.pem\nkeyfile ${folder}/hub.key`,
  );
  const line = new SiteLine();
  const ends: (() => unknown)[] = [() => worker.stop(), () => gateway.stop(), () => line.close(), () => hub.stop()];
  try {
    await hub.start();
    const centre = await watchCentre(hub.port);
    ends.unshift(() => centre.reader.wire.close());
    const linePort = await line.open(load.hasTls ? hub.tlsPort : hub.port);
    writeFileSync(`${folder}/tidegate.toml`, configOf(folder, load.hasTls, port, linePort));
    await gateway.start();
    await worker.start();
    const watch = () => dial('sub0', `ipc://${folder}/watch.ipc`, (socket) => socket.subscribe(Buffer.from('sensor')));
    let subscriber = await watch();
    ends.unshift(() => subscriber.stop(0));

    const outage = (): Promise<void> => pause(random.below(MAX_OUTAGE_MS));
    const worked = { peakMb: 0, bytes: 0 };
    const countWorker = (): void => {
      if (!worker.isRunning) throw new Error('the worker has ended');
      worked.peakMb = Math.max(worked.peakMb, worker.rssMb('VmHWM'));
      worked.bytes += worker.diskBytes();
    };
    const events = [
      async () => gateway.reload(),
      async () => {
        countWorker();
        await worker.kill().then(outage);
        await worker.start();
      },
      async () => {
        line.cut();
        await outage();
        line.mend();
      },
      async () => {
        await subscriber.stop(0).then(outage);
        subscriber = await watch();
      },
    ];
    // Only the second half counts, because the write-ahead logs grow at first, which costs more.
    const blocksAtHalf = pause(minutes * 30_000).then(() => disk?.written() ?? { bytes: 0, flushes: 0 });
    const [beganMs, cpuBefore, bytesBefore] = [performance.now(), gateway.cpuSeconds(), gateway.diskBytes()];
    const disturb = async (): Promise<void> => {
      for (let i = 1; load.isRough && i * EVENT_EVERY_MS < minutes * 60_000; i++) {
        await pause(beganMs + i * EVENT_EVERY_MS - performance.now());
        await events[i % events.length]();
      }
    };
    const tls = { ca: `${folder}/ca.pem`, cert: null, key: null, keyPassword: null, verify: true, serverName: null };
    const target: DialTarget = load.hasTls ? { kind: 'tls', host: '127.0.0.1', port, tls } : local(port);
    const devices = new SiteDevices(target, load, random);
    await Promise.all([devices.play(beganMs + minutes * 60_000), disturb()]);

    const seconds = (performance.now() - beganMs) / 1000;
    const share = (100 * (gateway.cpuSeconds() - cpuBefore)) / seconds;
    const perDay = (bytes: number): string => (((bytes / seconds) * 86_400) / 1e9).toFixed(1);
    const written = perDay(gateway.diskBytes() - bytesBefore);
    const [half, end] = [await blocksAtHalf, disk?.written()];
    const atDevice = end
      ? [perDay(2 * (end.bytes - half.bytes)), ((2 * (end.flushes - half.flushes)) / seconds).toFixed(0)]
      : ['', ''];
    const missingIn = (found: Set<number>): number => devices.acknowledged.filter((one) => !found.has(one)).length;
    for (let ms = 0; ms < SETTLE_MS && missingIn(centre.readings) + missingIn(centre.results) > 0; ms += 500)
      await pause(500);
    countWorker();
    let stored = valuesIn(folder);
    for (let ms = 0; ms < SETTLE_MS && missingIn(new Set(stored)) > 0; ms += 500) {
      await pause(500);
      stored = valuesIn(folder);
    }
    const missing = [new Set(stored), centre.readings, centre.results].map(missingIn);
    const cells = [
      load.text,
      gateway.rssMb('VmHWM').toFixed(0),
      `${share.toFixed(0)} %`,
      written,
      worked.peakMb.toFixed(0),
      perDay(worked.bytes),
      ...atDevice,
      devices.acknowledged.length,
      missing.join(' / '),
      stored.length - new Set(stored).size,
    ];
    return [`| ${cells.join(' | ')} |`, Math.max(...missing)];
  } catch (error) {
    if (existsSync(`${folder}/log`)) console.error(readFileSync(`${folder}/log`, 'utf8').slice(-4000));
    throw error;
  } finally {
    for (const end of ends) await end();
    disk?.remove();
    rmSync(folder, { recursive: true, force: true });
  }
}

/** The loads run side by side, since each needs little processor time. Sets the exit code if a reading is missing. */
export async function siteLines(options: SiteOptions, loads = LOADS): Promise<string[]> {
  const { against } = options;
  const other = (load: SiteLoad, build: string): Promise<[string, number]> =>
    measure({ ...load, text: `${load.text}, ${build}` }, { ...options, build, sample: `${build}/etc/examples/site` });
  const runs = loads.flatMap((load) => [
    measure(load, options),
    ...(against ? [other(load, path.resolve(against))] : []),
  ]);
  const rows = await Promise.all(runs);
  if (rows.some(([, missing]) => missing > 0)) process.exitCode = 1;
  return [
    '| load | peak MB | of a core | GB a day | worker: peak MB | worker: GB a day | block device: GB a day | flushes a second | acknowledged readings | missing: rows / readings / results at the centre | rows twice |',
    '|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|',
    ...rows.map(([row]) => row),
  ];
}

if (process.argv[1] === import.meta.filename) {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      minutes: { type: 'string' },
      build: { type: 'string' },
      cgroup: { type: 'string' },
      sample: { type: 'string' },
      against: { type: 'string' },
      loop: { type: 'boolean' },
    },
  });
  const loads = LOADS.filter(({ name }) => positionals.length === 0 || positionals.includes(name));
  if (loads.length < positionals.length) throw new Error(`the loads are ${LOADS.map(({ name }) => name).join(', ')}`);
  const options = {
    ...values,
    build: path.resolve(values.build ?? ROOT),
    minutes: Number(values.minutes ?? SITE_MINUTES),
  };
  console.log((await siteLines(options, loads)).join('\n'));
}
