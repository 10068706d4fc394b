// Records whom a NanoMQ admits and what it allows, for verdicts.test.ts. Usage: tsx record.ts PROGRAM [SEED...]
// A slow answer looks like a refusal, so each run only adds to what earlier runs have seen allowed.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect } from 'node:net';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { MqttClient } from 'mqtt';
import { tempFolder } from '../../../harness/folders.ts';
import { freePort } from '../../../harness/port.ts';
import {
  drawAuth,
  FACTS_FILE,
  type Fact,
  FILTERS,
  OBSERVER,
  openService,
  TOPICS,
  type Verdicts,
  type Visitor,
} from './scene.ts';

const [program, ...chosen] = process.argv.slice(2);
const BLOCKS = 160;
/** A refusal has no answer, so each step waits this long. */
const SETTLE_MS = 200;
const AT_ONCE = 10;

/** Null if it is refused. Topics that arrive are added to `got`. */
function join(port: number, { address, ...login }: Visitor, got: string[] = []): Promise<MqttClient | null> {
  const open = () => connect({ port, host: '127.0.0.1', localAddress: address, noDelay: true });
  const client = new MqttClient(open, { ...login, reconnectPeriod: 0, keepalive: 0 });
  client.on('error', () => {}).on('message', (topic) => got.push(topic));
  return new Promise((resolve) => client.once('connect', () => resolve(client)).once('close', () => resolve(null)));
}

/** Each step has new connections, because after a refusal NanoMQ may close them, also the observer's. */
async function pass(
  port: number,
  from: Visitor,
  topics: readonly string[],
  to: Visitor,
  filters: string[],
): Promise<string[]> {
  const got: string[] = [];
  const [writer, reader] = [await join(port, from), await join(port, to, got)];
  await Promise.race([reader?.subscribeAsync(filters).catch(() => {}), pause(2 * SETTLE_MS)]);
  for (const topic of topics) {
    writer?.publish(topic, 'm', () => {});
    // NanoMQ fails or aborts if two of its requests to the service overlap.
    await pause(SETTLE_MS / 4);
  }
  await pause(SETTLE_MS);
  for (const client of [writer, reader]) client?.end(true);
  return TOPICS.filter((topic) => got.includes(topic));
}

async function ask(port: number, visitor: Visitor): Promise<Verdicts> {
  const first = await join(port, visitor);
  const [publishes, receives]: string[][] = [[], []];
  if (first === null) return { connects: false, publishes, receives };
  await first.endAsync();
  for (const topic of TOPICS) publishes.push(...(await pass(port, visitor, [topic], OBSERVER, [topic])));
  for (const filter of FILTERS)
    receives.push(...(await pass(port, OBSERVER, TOPICS, visitor, [filter])).map((topic) => `${filter}>${topic}`));
  return { connects: true, publishes, receives };
}

const [folder, service] = [tempFolder(), await openService()];
const facts: Fact[] = [];
for (const fact of existsSync(FACTS_FILE) ? JSON.parse(readFileSync(FACTS_FILE, 'utf8')) : []) facts[fact.seed] = fact;

function merged(now: Visitor & Verdicts, before: Verdicts = now): Visitor & Verdicts {
  const both = (key: 'publishes' | 'receives'): string[] => [...new Set([...before[key], ...now[key]])];
  return {
    ...now,
    connects: now.connects || before.connects,
    publishes: both('publishes'),
    receives: both('receives'),
  };
}

async function record(seed: number): Promise<void> {
  const [{ auth, visitors }, port, file] = [drawAuth(seed), await freePort(), path.join(folder, `${seed}.conf`)];
  const own = auth.replaceAll('<service>', `http://127.0.0.1:${(service.address() as AddressInfo).port}`);
  writeFileSync(file, `listeners.tcp.bind = "127.0.0.1:${port}"\nsystem.enable_ipc_internal = false\n${own}\n`);
  const env = { NANOMQ_PID_FILE: path.join(folder, `${seed}.pid`) };
  const broker = spawn(program, ['start', '--conf', file], {
    cwd: folder,
    env,
    stdio: 'ignore',
    timeout: 120_000,
    killSignal: 'SIGKILL',
  });
  const ended = once(broker, 'exit');
  const serves = async (): Promise<boolean> => (await join(port, OBSERVER))?.end(true) !== undefined;
  for (let tries = 0; tries < 100 && !(await serves()); tries++) await pause(50);
  const asked: (Visitor & Verdicts)[] = [];
  for (const visitor of visitors) asked.push({ ...visitor, ...(await ask(port, visitor)) });
  // After an abort, another may have got its port.
  if (broker.exitCode === null && (await serves()))
    facts[seed] = { seed, auth, visitors: asked.map((one, i) => merged(one, facts[seed]?.visitors[i])) };
  else console.log(`block ${seed} is left out: NanoMQ has stopped serving`);
  broker.kill('SIGKILL');
  await ended;
}

const seeds = (chosen.length > 0 ? chosen.map(Number) : Array.from({ length: BLOCKS }, (_, i) => i + 1)).values();
async function work(): Promise<void> {
  for (const seed of seeds) await record(seed);
}
await Promise.all(Array.from({ length: AT_ONCE }, work));
service.close();
rmSync(folder, { recursive: true });
writeFileSync(FACTS_FILE, `[\n${facts.flatMap((fact) => JSON.stringify(fact)).join(',\n')}\n]\n`);
