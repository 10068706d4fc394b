// The world around a box that runs etc/examples/site: the integrator's desk, the hub with its reader, and the devices.
// All commands for setting it up come from the guides. Every reading that the box has acknowledged must be in its
// database once, and at the centre with its result. The first argument of the process is a copy of the sample.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, type MqttClient } from 'mqtt';
import { type Box, SITE_PORT } from './machine.ts';

const ROOT = path.join(import.meta.dirname, '../../..');
const MAIN = path.join(ROOT, 'dist/main.js');
const desk = process.argv[2];
/** Where site-steps.sh fetches the folder. */
const COPY_PORT = 9000;
const BURST = 100;
const REPORT_MS = 300_000;

export const acknowledged = new Set<number>();
/** The readings on which a spoilt analyse() fails. */
export const withoutResult = new Set<number>();
export const atCentre = {
  sensor: new Set<number>(),
  result: new Set<number>(),
  /** The readings that the second worker has converted, with its version. */
  converted: new Map<number, number>(),
  errors: new Set<string>(),
  alarms: [] as string[],
};
let sentCount = 0;
export const say = (text: string): void => console.log(`tryboot: ${text}`);
export const read = (name: string): string => readFileSync(path.resolve(desk, name), 'utf8');

/** The first block of a guide, or of its rarer cases, that contains `text`. */
export function blockOf(page: string, text: string): string {
  const guide = read(`${ROOT}/docs/jobs/${page}`) + read(`${ROOT}/docs/reference/job-details.md`);
  const blocks = [...guide.matchAll(/^```\w+\n([\s\S]*?)^```$/gm)];
  const found = blocks.find(([, body]) => body.includes(text));
  if (found === undefined) throw new Error(`${page} has no block with ${text}`);
  return found[1];
}

export function atDesk(commands: string): string {
  const program = `tidegate() { "${process.execPath}" "${MAIN}" "$@"; }`;
  return execFileSync('sh', ['-ec', `${program}\n${commands}`], { cwd: desk, encoding: 'utf8' });
}

/** The box fetches this block of a guide as guide.sh. */
export function putOnDesk(text: string, page = 'whole-site.md'): void {
  writeFileSync(`${desk}/guide.sh`, blockOf(page, text));
}

export async function onBox(box: Box, text: string, page?: string): Promise<void> {
  putOnDesk(text, page);
  await box.run('follow_guide');
}

/** The box sees this machine as 10.0.2.2. */
export function prepareDesk(): void {
  const commands = blockOf('whole-site.md', 'init hub').match(/(?<=^\$ ).*/gm) ?? [];
  atDesk(commands.join('\n').replace('localhost localhost', '10.0.2.2,localhost 127.0.0.1'));
  const commandKeys = blockOf('central-broker.md', 'subscription').split('\n').slice(-4).join('\n');
  writeFileSync(`${desk}/tidegate.toml`, read('tidegate.toml').replace('localhost', '10.0.2.2') + commandKeys);
  const words = ['-c', '--exclude=ca.key', '--exclude=hub.key', '--exclude=data', '.'];
  createServer((socket) => socket.end(execFileSync('tar', words, { cwd: desk }))).listen(COPY_PORT);
}

export function startHub(): ChildProcess {
  const words = [MAIN, 'start', '-c', 'hub.conf', '--set', 'log.level=error'];
  const hub = spawn(process.execPath, words, { cwd: desk, stdio: 'inherit' });
  process.once('exit', () => hub.kill('SIGKILL'));
  return hub;
}

/** A client with a stored session, which reconnects by itself. */
function clientOf(url: string, username: string, password: string): MqttClient {
  const session = { clientId: username, clean: false, properties: { sessionExpiryInterval: 86_400 } };
  const options = { username, password, ca: read('ca.pem'), keepalive: 0, connectTimeout: 60_000, ...session };
  return connect(url, { ...options, protocolVersion: 5 }).on('error', () => {});
}

export function deviceOf(name: string, password: string): MqttClient {
  return clientOf(`mqtts://127.0.0.1:${SITE_PORT}`, name, password);
}

export async function watchCentre(): Promise<MqttClient> {
  const centre = clientOf('mqtts://localhost:8884', 'backend', 'second password');
  centre.on('message', (topic, payload) => {
    const reading = JSON.parse(String(payload));
    if (topic.includes('/sensor/')) atCentre.sensor.add(reading);
    else if (topic.includes('/alarm/')) atCentre.alarms.push(reading.topic);
    else if ('celsius' in reading) atCentre.converted.set(reading.celsius, reading.version ?? 1);
    else if ('error' in reading) atCentre.errors.add(reading.error);
    else atCentre.result.add(reading.value);
  });
  await new Promise((resolve) => centre.once('connect', resolve));
  await centre.subscribeAsync(['plants/+/sensor/#', 'plants/+/result/#', 'plants/+/alarm/#'], { qos: 1 });
  return centre;
}

export function nextReadings(length = BURST): number[] {
  return Array.from({ length }, () => ++sentCount);
}

export function send(device: MqttClient, readings = nextReadings()): number[] {
  const topic = `sensor/${device.options.username}/heat`;
  for (const one of readings) device.publish(topic, String(one), { qos: 2 }, (error) => error || acknowledged.add(one));
  return readings;
}

export function missing(): number[] {
  const hasResult = (one: number): boolean => atCentre.result.has(one) || withoutResult.has(one);
  return [...acknowledged].filter((one) => !atCentre.sensor.has(one) || !hasResult(one));
}

export async function sendAcknowledged(box: Box, device: MqttClient, readings = nextReadings()): Promise<void> {
  send(device, readings);
  await box.until('acknowledgements', () => readings.every((one) => acknowledged.has(one)));
}

/** Sends readings and a command, and waits until nothing is missing. */
export async function works(when: string, box: Box, device: MqttClient, centre: MqttClient): Promise<void> {
  await sendAcknowledged(box, device);
  await box.until('readings and results at the centre', () => missing().length === 0);
  const topic = `set/${device.options.username}/speed`;
  const commands: string[] = [];
  device.removeAllListeners('message').on('message', (_, payload) => commands.push(String(payload)));
  await device.subscribeAsync(topic, { qos: 1 });
  await centre.publishAsync(`plants/plant-7/${topic}`, when, { qos: 1 });
  await box.until('the command', () => commands.includes(when));
  say(`ok: ${when}: a command has arrived, and the centre has all ${acknowledged.size} acknowledged readings`);
}

/** Waits until the guide's command shows the site as the guide's row about this trouble says. */
export async function centreHears(trouble: string): Promise<void> {
  const row = read(`${ROOT}/docs/jobs/whole-site.md`).match(new RegExp(`^\\| .*${trouble}.*`, 'm'))?.[0] ?? '';
  const [state, problem] = row
    .split('|')
    .slice(2, 4)
    .map((cell) => cell.replace(/[` ]/g, ''));
  await centreSees(state, problem);
}

export async function centreSees(state: string, problem: string, withinMs = REPORT_MS): Promise<void> {
  const command = /(?<=^\$ ).*/m.exec(blockOf('whole-site.md', 'tidegate sites'))?.[0] ?? '';
  const beganMs = performance.now();
  for (let line = ''; performance.now() < beganMs + withinMs; await sleep(2000)) {
    line = /^plant-7 .*/m.exec(atDesk(command))?.[0] ?? '';
    if (line.split(/ +/)[1] === state && line.includes(problem))
      return say(`ok: after ${Math.round((performance.now() - beganMs) / 1000)} s, the centre sees: ${line}`);
  }
  throw new Error(`the centre does not see "${state} ${problem}": ${atDesk(command)}`);
}

export async function checkRows(box: Box): Promise<void> {
  const lines = (await box.run('print_rows')).filter((line) => line.startsWith('rows '));
  const rows = lines.flatMap((line) => line.split(' ').slice(1).map(Number));
  const stored = new Set(rows);
  const lost = [...acknowledged].filter((one) => !stored.has(one));
  if (lost.length > 0) throw new Error(`not in the database: ${lost.join(' ')}`);
  if (rows.length > stored.size) throw new Error(`${rows.length - stored.size} readings are in the database twice`);
  say(`ok: each of ${acknowledged.size} acknowledged readings is in the database once`);
}

/** Ends the process with the verdict. */
export async function judge(what: string, trial: () => Promise<void>): Promise<void> {
  process.on('SIGTERM', () => process.exit(1));
  try {
    await trial();
    say(`${what} has passed`);
    process.exit(0);
  } catch (error) {
    say(`FAILED: ${(error as Error).message}`);
    process.exit(1);
  }
}
