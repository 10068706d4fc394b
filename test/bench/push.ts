// The rows of `make bench` for a `push` bridge with a store, whose worker keeps up over ipc. The ways of one load run
// side by side, each in a fresh process and fed at a different moment.
//   npx tsx test/bench/push.ts [--against FOLDER] [--seconds N] [--warm N] [--node=ARGS] [--ways NAME,NAME] [WORD ...]
// --against adds the gateway of another built checkout. Words choose loads.
import path from 'node:path';
import { setImmediate as nextRound, setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { encodePublish } from '../../src/core/mqtt/codec/publish.ts';
import { SP_DEFAULTS, testDriver } from '../harness/sp-sockets.ts';
import { until } from '../harness/wait.ts';
import { Device, local } from './device.ts';
import { SERVICE } from './loop.ts';
import { Server } from './server.ts';

const LOADS = [
  { text: 'readings, 100/s', bytes: 200, rate: 100, burst: 1 },
  { text: 'readings, 1,000/s', bytes: 200, rate: 1000, burst: 1 },
  { text: 'bursts of 100 readings, 10,000/s', bytes: 200, rate: 10_000, burst: 100 },
  { text: 'pictures of 256 KB, 30/s', bytes: 256 * 1024, rate: 30, burst: 1 },
] as const;
const WAYS = { default: '', spool: 'spool = 100MB', dial: 'mode = dial' } as const;

interface PushOptions {
  readonly builds: readonly string[];
  readonly seconds: number;
  readonly warmSeconds?: number;
  readonly nodeArgs?: readonly string[];
  readonly ways?: readonly string[];
  readonly words?: readonly string[];
}

async function start(build: string, keys: string, nodeArgs: readonly string[]) {
  const bridge = `bridges.nng.push.w { enable = true, push_url = "ipc://{dir}/w", ${keys}
    forwards = [{ local_topic = "plant/#", nng_delimiter = "#" }] }`;
  const gateway = await Server.gateway(build, nodeArgs, `${SERVICE}\n${bridge}`);
  const worker = testDriver().open('pull0', SP_DEFAULTS);
  const counts = { sent: 0, acknowledged: 0, arrived: 0 };
  worker.onMessage(() => void counts.arrived++);
  await gateway.start();
  worker[keys === WAYS.dial ? 'listen' : 'dial'](`ipc://${gateway.folder}/w`);
  await until(() => worker.pipes().length > 0);
  const device = await Device.connect(local(gateway.port), 'device');
  device.onPacket = () => void counts.acknowledged++;
  return { gateway, worker, device, counts };
}

async function rowsOf({ text, bytes, rate, burst }: (typeof LOADS)[number], options: PushOptions): Promise<string[]> {
  const { builds, seconds, warmSeconds = rate <= 100 ? 30 : 8, nodeArgs = [], ways = Object.keys(WAYS) } = options;
  const chosen = Object.entries(WAYS).filter(([way]) => ways.includes(way));
  const names = builds.flatMap((build, i) => chosen.map(([way]) => (i === 0 ? way : `${way}, ${build}`)));
  const runs = await Promise.all(builds.flatMap((build) => chosen.map(([, keys]) => start(build, keys, nodeArgs))));
  const content = { topic: 'plant/1', payload: Buffer.alloc(bytes, 1), qos: 1, retain: false, dup: false } as const;
  const play = async (forSeconds: number): Promise<void> => {
    const beganMs = performance.now();
    for (let i = 0; i < (forSeconds * rate * runs.length) / burst; i++) {
      const waitMs = beganMs + (1000 * i * burst) / rate / runs.length - performance.now();
      await (waitMs > 0 ? pause(waitMs) : nextRound());
      const { device, counts } = runs[i % runs.length];
      const packet = () => encodePublish(4, { ...content, packetId: (counts.sent++ % 65_535) + 1, properties: null });
      device.wire.write(Buffer.concat(Array.from({ length: burst }, packet)));
    }
    await until(() => runs.every(({ counts }) => Math.min(counts.acknowledged, counts.arrived) >= counts.sent));
  };
  const used = () => runs.map(({ gateway, counts }) => [gateway.threadSeconds(), gateway.diskBytes(), counts.sent]);
  try {
    await play(warmSeconds);
    const before = used();
    await play(seconds);
    return used().map((after, i) => {
      const [time, written, count] = after.map((figure, n) => figure - before[i][n]);
      const perDay = (((written / count) * rate * 86_400) / 1e9).toFixed(1);
      return `| ${text} | ${names[i]} | ${((1e6 * time) / count).toFixed(1)} | ${perDay} |`;
    });
  } finally {
    for (const { device } of runs) device.wire.close();
    await Promise.all(runs.flatMap(({ gateway, worker }) => [gateway.stop(), worker.stop(0)]));
  }
}

export async function pushLines(options: PushOptions): Promise<string[]> {
  const lines = ['| load | way | processor microseconds a message | GB a day |', '|---|---|--:|--:|'];
  for (const load of LOADS)
    if (options.words?.some((word) => load.text.includes(word)) !== false) lines.push(...(await rowsOf(load, options)));
  return lines;
}

if (process.argv[1] === import.meta.filename) {
  const text = { type: 'string' } as const;
  const options = { against: text, seconds: text, warm: text, node: text, ways: text };
  const { values, positionals } = parseArgs({ allowPositionals: true, options });
  const lines = await pushLines({
    builds: [path.join(import.meta.dirname, '../..'), ...(values.against?.split(',') ?? [])],
    seconds: Number(values.seconds ?? 10),
    warmSeconds: values.warm === undefined ? undefined : Number(values.warm),
    nodeArgs: values.node?.split(' '),
    ways: values.ways?.split(','),
    words: positionals.length > 0 ? positionals : undefined,
  });
  console.log(lines.join('\n'));
}
