// The processor time of CAN frames on their way from an NNG process to InfluxDB: decoded by the rule of
// docs/jobs/bytes.md, and by a worker in Python. The process that sends them does not count. Linux only.
//   npx tsx test/bench/bytes.ts
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { tempFolder } from '../harness/folders.ts';
import { PYTHON } from '../harness/samples.ts';
import { SERVICE } from './loop.ts';
import { countPoints } from './points.ts';
import { median } from './scenarios.ts';
import { Server } from './server.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const SCRIPT = path.join(import.meta.dirname, 'bytes-script.py');
const ROUNDS = 3;
/** Frames a second (0 = flat out), and how many are measured. Half as many come before, to warm up. */
const LOADS = [
  ['120 frames a second', 120, 2400],
  ['flat out', 0, 30_000],
] as const;

const influx = await countPoints();
const page = readFileSync(path.join(ROOT, 'docs/jobs/bytes.md'), 'utf8');

async function programs(folder: string, hasWorker: boolean): Promise<Server[]> {
  const rule = page.slice(page.indexOf('rules.engine {'), page.indexOf('# The sensor sends'));
  const worker = `bridges.nng.req.decode { enable = true, req_url = "ipc://${folder}/work", window = 100
      work = [{ local_topic = "can/+", result_topic = "engine/{1}" }] }
    rules.engine { from = "engine/+", set { vehicle = "topic.split('/')[1]", "*" = payload }, to_table = engine }`;
  const conf = `${SERVICE}
    bridges.nng.pull.can { enable = true, pull_url = "ipc://${folder}/can"
      subscription = [{ frame = payload, local_topic = "can/truck-1" }] }
    tables.engine { url = "${influx.url}", tags = [vehicle] }
    ${hasWorker ? worker : rule}`;
  const gateway = await Server.gateway(ROOT, [], conf);
  const words = [String(PYTHON), SCRIPT, 'worker', `ipc://${folder}/work`];
  return hasWorker ? [gateway, Server.program('worker', 0, words)] : [gateway];
}

/** Microseconds for a frame. */
async function costOf(hasWorker: boolean, rate: number, count: number): Promise<number> {
  const folder = tempFolder();
  const running = await programs(folder, hasWorker);
  const cpuSeconds = (): number => running.reduce((sum, one) => sum + one.cpuSeconds(), 0);
  const send = async (frames: number): Promise<void> => {
    const wanted = influx.points + frames;
    const reader = spawn(String(PYTHON), [SCRIPT, 'reader', `ipc://${folder}/can`, String(rate), String(frames)]);
    while (influx.points < wanted && reader.exitCode === null) await pause(20);
    reader.stdin.end();
    if (influx.points < wanted) throw new Error('the reader has failed');
  };
  try {
    for (const one of running) await one.start();
    await send(count / 2);
    const before = cpuSeconds();
    await send(count);
    return (1e6 * (cpuSeconds() - before)) / count;
  } finally {
    await Promise.all(running.map((one) => one.stop()));
  }
}

console.log('| load | a rule | a worker in Python |\n|---|--:|--:|');
for (const [name, rate, count] of LOADS) {
  const costs: number[][] = [[], []];
  for (let round = 0; round < ROUNDS; round++)
    for (const [i, samples] of costs.entries()) samples.push(await costOf(i === 1, rate, count));
  console.log(`| ${name} | ${costs.map((samples) => `${median(samples).toFixed(0)} us`).join(' | ')} |`);
}
influx.close();
