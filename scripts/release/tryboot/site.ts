// The world around a box that runs etc/examples/site: the integrator's desk, the hub with its reader, two devices, the
// power and the calendar. All commands for setting it up come from the guides. Every reading that the box has
// acknowledged must be in its database once, and at the centre with its result. Started by tryboot.sh in a network of
// its own and under libfaketime: site.ts COPY_OF_THE_SAMPLE -- EMULATOR...
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, type MqttClient } from 'mqtt';
import { EmulatedBox, SITE_PORT } from './machine.ts';

const ROOT = path.join(import.meta.dirname, '../../..');
const MAIN = path.join(ROOT, 'dist/main.js');
const [desk, , ...emulator] = process.argv.slice(2);
/** Where site-steps.sh fetches the folder. */
const COPY_PORT = 9000;
const DAY_MS = 86_400_000;
/** In 256 MB, there is no room for pip beside a gateway. */
const MEMORY_MB = 512;
const BURST = 100;
/** The readings on which the spoilt analyse() fails. */
const MISTAKES = [-1, -2, -3];
const NOT_AUTHORIZED = [0x86, 0x87];

const acknowledged = new Set<number>();
const atCentre = { sensor: new Set<number>(), result: new Set<number>() };
let sentCount = 0;
const say = (text: string): void => console.log(`tryboot: ${text}`);
const read = (name: string): string => readFileSync(path.resolve(desk, name), 'utf8');

/** The first block of a guide that contains `text`. */
function blockOf(page: string, text: string): string {
  const blocks = [...read(`${ROOT}/docs/guides/${page}`).matchAll(/^```\w+\n([\s\S]*?)^```$/gm)];
  const found = blocks.find(([, body]) => body.includes(text));
  if (found === undefined) throw new Error(`${page} has no block with ${text}`);
  return found[1];
}

function atDesk(commands: string): void {
  const program = `tidegate() { "${process.execPath}" "${MAIN}" "$@"; }`;
  execFileSync('sh', ['-ec', `${program}\n${commands}`], { cwd: desk, stdio: 'inherit' });
}

async function onBox(box: EmulatedBox, text: string): Promise<void> {
  writeFileSync(`${desk}/guide.sh`, blockOf('whole-site.md', text));
  await box.run('follow_guide');
}

/** The box sees this machine as 10.0.2.2. */
function prepareDesk(): void {
  const commands = blockOf('whole-site.md', 'init hub').match(/(?<=^\$ ).*/gm) ?? [];
  atDesk(commands.join('\n').replace('localhost localhost', '10.0.2.2,localhost 127.0.0.1'));
  const commandKeys = blockOf('central-broker.md', 'subscription').split('\n').slice(-4).join('\n');
  writeFileSync(`${desk}/tidegate.toml`, read('tidegate.toml').replace('localhost', '10.0.2.2') + commandKeys);
  const words = ['-c', '--exclude=ca.key', '--exclude=hub.key', '--exclude=data', '.'];
  createServer((socket) => socket.end(execFileSync('tar', words, { cwd: desk }))).listen(COPY_PORT, '127.0.0.1');
}

function startHub(): ChildProcess {
  const words = [MAIN, 'start', '-c', 'hub.toml', '--set', 'log.level=error'];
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

function deviceOf(name: string, password: string): MqttClient {
  return clientOf(`mqtts://127.0.0.1:${SITE_PORT}`, name, password);
}

async function watchCentre(): Promise<MqttClient> {
  const centre = clientOf('mqtts://localhost:8884', 'backend', 'second password');
  centre.on('message', (topic, payload) => {
    const reading = JSON.parse(String(payload));
    if (topic.includes('/sensor/')) atCentre.sensor.add(reading);
    else atCentre.result.add(reading.value);
  });
  await new Promise((resolve) => centre.once('connect', resolve));
  await centre.subscribeAsync(['plants/+/sensor/#', 'plants/+/result/#'], { qos: 1 });
  return centre;
}

function nextReadings(): number[] {
  return Array.from({ length: BURST }, () => ++sentCount);
}

function send(device: MqttClient, readings = nextReadings()): number[] {
  const topic = `sensor/${device.options.username}/heat`;
  for (const one of readings) device.publish(topic, String(one), { qos: 2 }, (error) => error || acknowledged.add(one));
  return readings;
}

function missing(): number[] {
  const hasResult = (one: number): boolean => atCentre.result.has(one) || MISTAKES.includes(one);
  return [...acknowledged].filter((one) => !atCentre.sensor.has(one) || !hasResult(one));
}

async function sendAcknowledged(box: EmulatedBox, device: MqttClient): Promise<void> {
  const readings = send(device);
  await box.until('acknowledgements', () => readings.every((one) => acknowledged.has(one)));
}

/** Sends readings and a command, and waits until nothing is missing. */
async function works(when: string, box: EmulatedBox, device: MqttClient, centre: MqttClient): Promise<void> {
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

async function boot(): Promise<EmulatedBox> {
  const box = await EmulatedBox.boot(emulator, [], MEMORY_MB);
  await box.says('waiting for the cable');
  box.plugIn();
  return box;
}

/** Cuts it while acknowledged readings are on their way. */
async function cutPower(box: EmulatedBox, device: MqttClient): Promise<EmulatedBox> {
  let readings = send(device);
  await box.until('readings on their way', () => {
    if (missing().length > 0) return true;
    if (readings.every((one) => acknowledged.has(one))) readings = send(device);
    return false;
  });
  await box.cutPower();
  say(`power cut: ${missing().length} acknowledged readings or their results are not yet at the centre`);
  return boot();
}

async function fillDisk(box: EmulatedBox, device: MqttClient): Promise<void> {
  await box.run('stop_worker');
  await sendAcknowledged(box, device);
  const filled = box.run('fill_disk');
  const timer = setInterval(() => send(device, [++sentCount]), 500);
  await filled.finally(() => clearInterval(timer));
  say(`the full disk has left ${sentCount - acknowledged.size} readings unacknowledged`);
  await box.run('free_disk');
  // Readings are refused until the gateway has noticed the room.
  for (let last = 0; !acknowledged.has(last); await sleep(2000)) [last] = send(device, [++sentCount]);
}

async function replaceDevice(box: EmulatedBox, old: MqttClient): Promise<MqttClient> {
  let isRefused = false;
  old.on('error', (error) => {
    isRefused ||= 'code' in error && NOT_AUTHORIZED.includes(Number(error.code));
  });
  await onBox(box, 'passwd -D');
  await box.until('the refusal of the removed device', () => isRefused);
  old.end(true);
  say('ok: the removed device is disconnected and refused');
  return deviceOf('pump-8', 'third password');
}

/** Moves the clocks of the desk, the hub, the devices and the box. */
async function goToDay(day: number, box: EmulatedBox): Promise<void> {
  const beforeMs = Date.now();
  writeFileSync(process.env.FAKETIME_TIMESTAMP_FILE ?? '', `+${day}d\n`);
  await box.until('the new date', () => Date.now() > beforeMs + DAY_MS);
  await box.run(`set_clock ${Math.ceil(Date.now() / 1000)}`);
}

async function passYear(box: EmulatedBox): Promise<void> {
  const firstEndMs = Date.parse(new X509Certificate(read('site.pem')).validTo);
  await goToDay(340, box);
  await box.run('check_warnings');
  atDesk(blockOf('whole-site.md', '--renew'));
  await onBox(box, 'cp site.pem');
  await goToDay(370, box);
  if (Date.now() < firstEndMs) throw new Error('the first certificates are still valid, so the year proves nothing');
}

async function checkRows(box: EmulatedBox): Promise<void> {
  const lines = (await box.run('print_rows')).filter((line) => line.startsWith('rows '));
  const rows = lines.flatMap((line) => line.split(' ').slice(1).map(Number));
  const stored = new Set(rows);
  const lost = [...acknowledged].filter((one) => !stored.has(one));
  if (lost.length > 0) throw new Error(`not in the database: ${lost.join(' ')}`);
  if (rows.length > stored.size) throw new Error(`${rows.length - stored.size} readings are in the database twice`);
  say(`ok: each of ${acknowledged.size} acknowledged readings is in the database once`);
}

async function main(): Promise<void> {
  prepareDesk();
  const hub = startHub();
  const centre = await watchCentre();
  let box = await boot();
  await box.run('install_package');
  await onBox(box, 'install.sh');
  let device = deviceOf('pump-7', 'first password');
  await works('after the install', box, device, centre);
  await box.run('check_service');
  for (const cut of [1, 2]) {
    box = await cutPower(box, device);
    await works(`after power cut ${cut}`, box, device, centre);
  }
  await box.run('lock_worker_out');
  await fillDisk(box, device);
  await works('after a full disk', box, device, centre);
  await box.run('spoil_analysis');
  send(device, MISTAKES);
  await works('with mistakes in analyse()', box, device, centre);
  await box.run('check_analysis');
  device = await replaceDevice(box, device);
  await works('with the added device', box, device, centre);
  await passYear(box);
  // Only new connections show whether the new certificates are in use.
  hub.kill();
  await once(hub, 'exit');
  startHub();
  await device.endAsync();
  device = deviceOf('pump-8', 'third password');
  await works('in the second year', box, device, centre);
  await box.run('check_renewal');
  await box.run('install_package');
  await works('after an upgrade', box, device, centre);
  await checkRows(box);
}

process.on('SIGTERM', () => process.exit(1));
try {
  await main();
  say('the site has passed');
  process.exit(0);
} catch (error) {
  say(`FAILED: ${(error as Error).message}`);
  process.exit(1);
}
