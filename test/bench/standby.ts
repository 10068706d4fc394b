// The rows of `make bench` for a standby: the rate over PostgreSQL beside SQLite and beside aedes over Redis, and the
// pause at a take-over. Called by run.ts. All three sync before they acknowledge, on the same disk.
import path from 'node:path';
import { Firehose } from '../harness/firehose.ts';
import { KillGateway, type Program } from '../harness/kill-gateway.ts';
import { noPostgres, TestPostgres } from '../harness/postgres.ts';
import { noRedis, startRedis } from '../harness/redis.ts';
import { startPair, type TestNode } from '../harness/standby.ts';
import { until } from '../harness/wait.ts';
import { median } from './scenarios.ts';

const PAYLOAD = Buffer.alloc(64, '.');
/** For each second of a round. */
const MESSAGES = 50_000;
const REDIS_MESSAGES = 1000;
/** Fewer if a round is shorter than a second. */
const SESSIONS = 10_000;
const QUEUED_EACH = 100;
const LEASE_SECONDS = 10;
const UNLIMITED = 'mqtt.max_mqueue_len = 0';

async function publish(port: number, topic: string, count: number): Promise<void> {
  const writer = await Firehose.connect(port);
  await writer.publish(topic, 1, count, () => PAYLOAD);
  await writer.until(() => writer.acknowledged === count);
  writer.end();
}

/** QoS 1 messages a second to one persistent session: online, then away. */
async function rates(program: Program, conf: string, count: number): Promise<number[]> {
  const gateway = new KillGateway(program, `listeners.tcp { bind = "127.0.0.1:0" }\n${conf}`);
  try {
    await gateway.start();
    const reader = await Firehose.connect(gateway.port, 'reader');
    await reader.subscribe('t', 1);
    const beganMs = performance.now();
    await publish(gateway.port, 't', count);
    await reader.until(() => reader.received.length >= count);
    const onlineMs = performance.now();
    reader.end();
    await publish(gateway.port, 't', count);
    return [onlineMs - beganMs, performance.now() - onlineMs].map((ms) => (1000 * count) / ms);
  } finally {
    await gateway.remove();
  }
}

async function rateLines(program: Program, server: TestPostgres, rounds: number, seconds: number): Promise<string[]> {
  const redis = noRedis() === null ? await startRedis(true) : null;
  const samples: number[][] = [];
  try {
    for (let round = 0; round < rounds; round++) {
      const count = Math.ceil(seconds * MESSAGES);
      const ours = await rates(
        program,
        `${UNLIMITED}\npersistence { url = "${server.url}", broker = r${round} }`,
        count,
      );
      const sqlite = await rates(program, `${UNLIMITED}\npersistence { path = "{dir}/t.db" }`, count);
      await redis?.command('FLUSHALL');
      const conf = `${UNLIMITED}\nbroker { engine = aedes, redis = "${redis?.url}" }`;
      const aedes = redis === null ? [Number.NaN] : await rates(program, conf, Math.ceil(seconds * REDIS_MESSAGES));
      samples.push([...ours, ...sqlite, aedes[0]]);
    }
  } finally {
    await redis?.stop();
  }
  const [online, away, sqliteOnline, sqliteAway, aedes] = [0, 1, 2, 3, 4].map((n) => median(samples.map((s) => s[n])));
  const row = (text: string, ours: number, other: number): string =>
    `| ${text} | ${(ours / 1000).toFixed(1)} k/s | ${(other / 1000).toFixed(1)} k/s | ${(ours / other).toFixed(2)} |`;
  return [
    '| QoS 1 to a persistent session | PostgreSQL | the other | of it |',
    '|---|---|---|---|',
    row('online, beside SQLite', online, sqliteOnline),
    row('away, beside SQLite', away, sqliteAway),
    ...(redis === null ? [] : [row('online, beside aedes over Redis', online, aedes)]),
  ];
}

async function pauseSeconds(successor: TestNode, cause: () => Promise<unknown>): Promise<string> {
  const beganMs = performance.now();
  await cause();
  (await until(() => Firehose.connect(successor.mqtt).catch(() => null), 'the successor serves')).end();
  return `${((performance.now() - beganMs) / 1000).toFixed(1)} s`;
}

async function takeOverLines(program: Program, server: TestPostgres, sessions: number): Promise<string[]> {
  const options = { broker: 'big', lease: `${LEASE_SECONDS}s`, hosts: [server.port], conf: () => UNLIMITED };
  const [a, b] = await startPair(program, options);
  try {
    const fill = async (first: number): Promise<void> => {
      for (let n = first; n < sessions; n += 50) {
        const client = await Firehose.connect(a.mqtt, `device-${n}`);
        await client.subscribe(`d/${n}`, 1);
        client.end();
        await publish(a.mqtt, `d/${n}`, QUEUED_EACH);
      }
    };
    await Promise.all(Array.from({ length: 50 }, (_, first) => fill(first)));
    const handOver = await pauseSeconds(b, () => b.call('POST', '/api/v4/cluster/handover'));
    await a.becomes('standby');
    return [
      `| ${sessions} sessions, ${sessions * QUEUED_EACH} queued messages | until the successor serves |`,
      '|---|---|',
      `| hand-over | ${handOver} |`,
      `| kill, lease ${LEASE_SECONDS} s | ${await pauseSeconds(a, () => b.process.kill())} |`,
    ];
  } finally {
    await Promise.all([a.remove(), b.remove()]);
  }
}

export async function standbyLines(root: string, rounds: number, seconds: number): Promise<string[]> {
  if (noPostgres() !== null) return [`The standby was not measured: ${noPostgres()}.`];
  const program = { main: path.join(root, 'dist/main.js'), remove: () => {} };
  const server = await TestPostgres.start(true);
  try {
    const sessions = Math.ceil(SESSIONS * Math.min(1, seconds));
    return [
      ...(await rateLines(program, server, rounds, seconds)),
      '',
      ...(await takeOverLines(program, server, sessions)),
    ];
  } finally {
    await server.stop();
  }
}
