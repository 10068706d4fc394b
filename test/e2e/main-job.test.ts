// The main job with the built command and no other program: readings go from a device to a local process, and its
// answers to a subscriber. The gateway ends while messages wait in each direction.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { connect, type MqttClient } from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { tempFolder } from '../harness/folders.ts';
import { framesOf } from '../harness/pictures.ts';
import { frameHex, HELLO, RawSp } from '../harness/raw-sp.ts';

const MAIN = path.join(import.meta.dirname, '../../dist/main.js');
const CONF = `listeners.tcp.bind = "127.0.0.1:0", persistence.path = store.db, log { level = info, format = json }
  bridges.nng.push.out { enable = true, push_url = "ipc://{dir}/out", spool = 1MB
    forwards = [{ local_topic = reading, frame = payload, qos = 1 }] }
  bridges.nng.pull.in { enable = true, pull_url = "ipc://{dir}/in"
    subscription = [{ remote_topic = answer, nng_delimiter = ":", qos = 1 }] }`;
const READINGS = Array.from({ length: 100 }, (_, n) => String(n));

async function start(cwd: string) {
  const child = spawn(process.execPath, [MAIN, 'start', '-c', 't.conf'], { cwd, env: { TIDEGATE_RUN: `${cwd}/run` } });
  const closed = once(child, 'close');
  const end = async (signal: NodeJS.Signals): Promise<void> => {
    child.kill(signal);
    await closed;
  };
  onTestFinished(() => end('SIGKILL'));
  let log = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (log += chunk));
  await expect.poll(() => log).toMatch(/GW-READY.*\n/);
  const [url] = JSON.parse(/.*GW-READY.*/.exec(log)?.[0] ?? '').mqtt;
  const client = (clientId: string, seen: string[] = []): MqttClient => {
    const made = connect(url, { clientId, clean: false, reconnectPeriod: 0 });
    onTestFinished(() => void made.end(true));
    return made.on('error', () => {}).on('message', (_, payload) => seen.push(String(payload)));
  };
  return { client, end };
}

async function peer(file: string, hello: string): Promise<RawSp> {
  const made = new RawSp(file);
  onTestFinished(() => made.destroy());
  made.write(hello);
  await made.take(hello.length / 2);
  return made;
}

test.each(['SIGTERM', 'SIGKILL'] as const)('readings and answers arrive in order across %s', async (signal) => {
  const cwd = tempFolder({});
  writeFileSync(`${cwd}/t.conf`, CONF.replaceAll('{dir}', cwd));
  const first = await start(cwd);
  await first.client('away').subscribeAsync('answer', { qos: 1 });
  const device = first.client('device');
  await Promise.all(READINGS.map((reading) => device.publishAsync('reading', reading, { qos: 1 })));
  await first.end(signal);

  const second = await start(cwd);
  const [live, stored]: string[][] = [[], []];
  const present = second.client('present', live);
  await present.subscribeAsync('answer', { qos: 1 });
  const [input, output] = [await peer(`${cwd}/out`, HELLO.pull), await peer(`${cwd}/in`, HELLO.push)];
  await expect.poll(() => framesOf(input).map(String)).toEqual(READINGS);
  for (const frame of framesOf(input)) output.write(`01${frameHex(`answer:${frame}`)}`);
  await expect.poll(() => live).toEqual(READINGS);
  // A pusher gets no acknowledgement. This one shows that all before it is stored too.
  await present.publishAsync('answer', 'last', { qos: 1 });
  await second.end(signal);

  (await start(cwd)).client('away', stored);
  await expect.poll(() => stored).toEqual([...READINGS, 'last']);
});
