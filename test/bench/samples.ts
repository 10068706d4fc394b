// What `every` and "*" cost: processor time flat out, the tick of many groups, and the wear of the guide's line. The
// gateway has a store; mosquitto and samples-script.py do the same job in memory. Linux only.
//   npx tsx test/bench/samples.ts [--only flat,points,tick,wear] [--rounds N] [--node=ARGS]
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { encodePublish } from '../../src/core/mqtt/codec/publish.ts';
import { DRAFTS } from '../../src/tools/cli/init/drafts.ts';
import { programPath } from '../harness/mosquitto.ts';
import { PYTHON } from '../harness/samples.ts';
import { SERVICE } from './loop.ts';
import { countPoints } from './points.ts';
import { median } from './scenarios.ts';
import { Server } from './server.ts';
import { DEVICES, ECHO, Site } from './windows.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const FIELDS = ['state', 'temp', 'parts'];
const GROUPS = 10_000;
const TOPICS = GROUPS * FIELDS.length;
const TICK_SECONDS = 10;
const MACHINES = 12;
const WEAR_SECONDS = 60;

const text = { type: 'string' } as const;
const { values: options } = parseArgs({ options: { only: text, rounds: text, node: text } });
const { only = 'flat,points,tick,wear', rounds = '3', node } = options;

const influx = await countPoints();
const { url } = influx;

function packet(topic: string, payload: string, n: number, qos: 0 | 1): Buffer {
  const flags = { qos, retain: false, dup: false, packetId: qos * (1 + (n % 65_535)), properties: null };
  return encodePublish(4, { topic, payload: Buffer.from(payload), ...flags });
}

function change(topic: number, n: number, qos: 0 | 1): Buffer {
  const field = FIELDS[topic % FIELDS.length];
  return packet(`line/m${Math.floor(topic / FIELDS.length)}/${field}`, field === 'state' ? '"run"' : `${n}`, n, qos);
}

function point(device: number, n: number, qos: 0 | 1): Buffer {
  const phase = Object.fromEntries(Array.from({ length: 10 }, (_, i) => [`value${i}`, (2300 + ((n + i) % 97)) / 10]));
  return packet(`tele/d${device}`, JSON.stringify({ L1: phase, L2: phase, L3: phase }), n, qos);
}

function gateway(rules: string): Promise<Server> {
  return Server.gateway(ROOT, node?.split(' ') ?? [], `${SERVICE}\n${ECHO}\n${rules}`);
}

async function ours(seconds: number): Promise<Server[]> {
  return [
    await gateway(`rules.now { from = "line/+/+", every = ${seconds}s, hold = 0, to = "minute/{1}" }
      tables.points { url = "${url}", tags = ["device"] }
      rules.all { from = "tele/+", set { device = "topic.split('/')[1]", "*" = "flatten(payload)" }, to_table = points }`),
  ];
}

async function theirs(seconds: number): Promise<Server[]> {
  const mosquitto = programPath('mosquitto');
  if (mosquitto === null || PYTHON === undefined) throw new Error('mosquitto or Python is missing: run make peers');
  const broker = await Server.mosquitto(mosquitto);
  const script = path.join(ROOT, 'test/bench/samples-script.py');
  return [broker, Server.program('script', 0, [PYTHON, script, String(broker.port), String(seconds), url])];
}

/** Prints the processor time for a message of a load that runs twice, first to warm up. */
async function compare(name: string, count: number, load: (site: Site) => Promise<void>): Promise<void> {
  const costOf = async (site: Site): Promise<number> => {
    await load(site);
    const before = site.sum((one) => one.cpuSeconds());
    await load(site);
    return (1e6 * (site.sum((one) => one.cpuSeconds()) - before)) / (count * DEVICES);
  };
  const samples: number[][] = [[], []];
  for (let round = 0; round < Number(rounds); round++)
    for (const [i, way] of [ours, theirs].entries()) samples[i].push(await Site.with(await way(3600), costOf));
  const [own, other] = samples.map(median);
  console.log(`| ${name} | ${own.toFixed(1)} us | ${other.toFixed(1)} us | ratio ${(own / other).toFixed(2)} |`);
}

async function longestPingMs(site: Site): Promise<number> {
  await site.flatOut(TOPICS / DEVICES, TOPICS, change);
  return site.longestPingMs(async () => {
    await pause(TICK_SECONDS * 1000 - ((Date.now() + 100) % (TICK_SECONDS * 1000)));
    const [before, endMs] = [site.results, performance.now() + TICK_SECONDS * 1000];
    while (site.results - before < GROUPS && performance.now() < endMs) await pause(10);
  });
}

/** GB a day, while each machine changes a value every ten seconds. */
async function wearOf(qos: 0 | 1, sampleQos: 0 | 1): Promise<string> {
  const draft = DRAFTS.shifts.text.replace('hold = 0', `hold = 0, qos = ${sampleQos}`);
  const rules = draft.slice(draft.indexOf('rules.machines'), draft.indexOf('bridges.mqtt'));
  return Site.with([await gateway(rules)], async (site) => {
    const topics = MACHINES * FIELDS.length;
    for (let n = 0; n < topics; n++) site.fleet[0].wire.write(change(n, n, qos));
    await pause(15_000);
    const [before, beganMs] = [site.sum((one) => one.diskBytes()), performance.now()];
    for (let n = 0; n < (WEAR_SECONDS * MACHINES) / 10; n++) {
      site.fleet[0].wire.write(change((n * 7) % topics, n % 80, qos));
      await pause(beganMs + ((n + 1) * 10_000) / MACHINES - performance.now());
    }
    return (((site.sum((one) => one.diskBytes()) - before) * 86_400) / WEAR_SECONDS / 1e9).toFixed(2);
  });
}

console.log('| load | Tidegate | mosquitto and a paho script | |\n|---|--:|--:|--:|');
if (only.includes('flat')) await compare('30,000 topics', 1200, (site) => site.flatOut(1200, TOPICS, change));
if (only.includes('points'))
  await compare('points of 30 fields', 200, async (site) => {
    const wanted = influx.points + 200 * DEVICES;
    await site.flatOut(200, DEVICES, point);
    while (influx.points < wanted) await pause(20);
  });
if (only.includes('tick')) {
  const own = await Site.with(await ours(TICK_SECONDS), longestPingMs);
  const other = await Site.with(await theirs(TICK_SECONDS), longestPingMs);
  console.log(`| the longest ping in a tick of 10,000 groups | ${own} ms | ${other} ms | |`);
}
if (only.includes('wear')) {
  const [acknowledged, plain, least] = await Promise.all([wearOf(1, 1), wearOf(0, 1), wearOf(0, 0)]);
  console.log(
    `| twelve machines, GB a day: at QoS 1, at QoS 0, and with samples of QoS 0 | ${acknowledged}, ${plain}, ${least} | | |`,
  );
}
influx.close();
