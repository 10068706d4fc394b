// The rows of `make bench` for the main job from end to end: a device, the gateway, a local process over ipc, the
// gateway again, and a subscriber. The gateway runs with its store and console, and each run starts a fresh process.
// The device awaits each PUBACK, as most simple programs do. NanoMQ plays the same rounds through its pub and sub.
import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { connectAsync } from 'mqtt';
import type { Protocol, SpSocket } from '../../src/core/sp/sp.ts';
import { SP_DEFAULTS, testDriver, Watch } from '../harness/sp-sockets.ts';
import { median } from './scenarios.ts';
import { Server } from './server.ts';

interface LoopLoad {
  readonly text: string;
  /** Bytes from the device; 0 = the round begins at the local process. */
  readonly outBytes: number;
  readonly backBytes: number;
  /** Rounds a second; 0 = as many as the device can. */
  readonly rate: number;
}

const KB = 1024;
const LOADS: readonly LoopLoad[] = [
  { text: 'readings, 100/s', outBytes: 200, backBytes: 64, rate: 100 },
  { text: 'readings, 2,000/s', outBytes: 200, backBytes: 64, rate: 2000 },
  { text: 'readings, flat out', outBytes: 200, backBytes: 64, rate: 0 },
  { text: 'waveforms of 16 KB, 500/s', outBytes: 16 * KB, backBytes: 64, rate: 500 },
  { text: 'pictures of 256 KB, 30/s', outBytes: 256 * KB, backBytes: 64, rate: 30 },
  { text: 'pictures of 2 MB, 10/s', outBytes: 2048 * KB, backBytes: 64, rate: 10 },
  { text: 'pictures of 256 KB from NNG, 30/s', outBytes: 0, backBytes: 256 * KB, rate: 30 },
];
/** Node.js optimises code by how often it has run, which takes longer under a slow load. */
const warmUpSeconds = (rate: number): number => (rate > 0 && rate <= 100 ? 30 : 8);
const SETTLE_MS = 5000;
const DAY_S = 86_400;
export const [OUT, BACK] = [Buffer.from('plant:'), Buffer.from('result:')];
export const SERVICE = 'persistence { enable = true, path = "{dir}/t.db" }, http_server.port = 0';
const PLAIN_BRIDGES = `
bridges.nng.pub.loop { enable = true, clientid = "out", pub_url = "ipc://{dir}/out"
  forwards = [{ local_topic = "plant/#", remote_topic = "plant", nng_delimiter = ":", qos = 1 }] }
bridges.nng.sub.back { enable = true, clientid = "back", sub_url = "ipc://{dir}/back"
  subscription = [{ remote_topic = "result", local_topic = "result", nng_delimiter = ":", qos = 1 }] }`;
export const PUB_AND_SUB = SERVICE + PLAIN_BRIDGES;
const WAYS = {
  pub: PUB_AND_SUB,
  push: `${SERVICE}
bridges.nng.push.loop { enable = true, push_url = "ipc://{dir}/out"
  forwards = [{ local_topic = "plant/#", remote_topic = plant, nng_delimiter = ":" }] }
bridges.nng.pull.back { enable = true, pull_url = "ipc://{dir}/back"
  subscription = [{ remote_topic = result, local_topic = result, nng_delimiter = ":", qos = 1 }] }`,
  work: `${SERVICE}
bridges.nng.req.loop { enable = true, req_url = "ipc://{dir}/out"
  work = [{ local_topic = "plant/#", result_topic = result }] }`,
} as const;
type LoopWay = keyof typeof WAYS;

interface LoopContender {
  readonly text: string;
  readonly way: LoopWay;
  readonly server: () => Promise<Server>;
}

/** @param prepare sets the handlers that must be there before the first message */
export async function dial(protocol: Protocol, url: string, prepare?: (socket: SpSocket) => void): Promise<SpSocket> {
  const socket = testDriver().open(protocol, SP_DEFAULTS);
  const watch = new Watch(socket);
  prepare?.(socket);
  socket.dial(url);
  await watch.state(url, 'connected');
  return socket;
}

/** The local process, which answers each frame with `result`. answer() sends one unasked, except with `work`. */
async function localProcess(way: LoopWay, folder: string, result: Buffer) {
  const from = await dial(({ pub: 'sub0', push: 'pull0', work: 'rep0' } as const)[way], `ipc://${folder}/out`);
  const to = way === 'work' ? from : await dial(way === 'pub' ? 'pub0' : 'push0', `ipc://${folder}/back`);
  const head = way === 'work' ? Buffer.alloc(0) : BACK;
  const answer = (): unknown => to.send(head, result, 0, result.length);
  if (way === 'pub') from.subscribe(OUT);
  from.onMessage(answer);
  return { answer, stop: () => Promise.all([from.stop(0), to.stop(0)]) };
}

/**
 * Rounds a second, processor microseconds a round, p99 latency in milliseconds, peak MB, and bytes written a second.
 * Throws if a round does not come back.
 */
async function measure({ way, server }: LoopContender, load: LoopLoad, seconds: number): Promise<number[]> {
  const { outBytes, backBytes, rate } = load;
  const gateway = await server();
  const ends: (() => unknown)[] = [() => gateway.stop()];
  try {
    await gateway.start();
    const client = async (clientId: string, clean: boolean) => {
      const made = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { clientId, clean, reconnectPeriod: 0 });
      (made.stream as Socket).setNoDelay(true);
      ends.unshift(() => made.endAsync(true));
      return made;
    };
    // Who pays for `work` wants no result lost either.
    const [device, subscriber] = [await client('device', true), await client('subscriber', way !== 'work')];
    const { answer, stop } = await localProcess(way, gateway.folder, Buffer.alloc(backBytes, 2));
    ends.unshift(stop);
    const sent = Buffer.alloc(outBytes, 1);
    // Rounds end in the order in which they began.
    const beganMs: number[] = [];
    const tookMs: number[] = [];
    subscriber.on('message', () => tookMs.push(performance.now() - beganMs[tookMs.length]));
    await subscriber.subscribeAsync('result', { qos: 1 });
    /** Returns the number of rounds. */
    const play = async (forSeconds: number): Promise<number> => {
      const startMs = performance.now();
      let count = 0;
      for (; performance.now() < startMs + 1000 * forSeconds; count++) {
        const waitMs = rate === 0 ? 0 : startMs + (1000 * count) / rate - performance.now();
        if (waitMs > 0) await pause(waitMs);
        beganMs.push(performance.now());
        if (outBytes > 0) await device.publishAsync('plant/1', sent, { qos: 1 });
        else answer();
      }
      for (let ms = 0; ms < SETTLE_MS && tookMs.length < beganMs.length; ms += 10) await pause(10);
      if (tookMs.length < beganMs.length) throw new Error(`${beganMs.length - tookMs.length} rounds did not end`);
      return count;
    };
    await play(warmUpSeconds(rate));
    const [usedBefore, writtenBefore] = [gateway.threadSeconds(), gateway.diskBytes()];
    const count = await play(seconds);
    const latencies = tookMs.slice(-count).sort((a, b) => a - b);
    const usedUs = 1e6 * (gateway.threadSeconds() - usedBefore);
    const written = (gateway.diskBytes() - writtenBefore) / seconds;
    return [count / seconds, usedUs / count, latencies[Math.floor(0.99 * count)], gateway.rssMb('VmHWM'), written];
  } finally {
    for (const end of ends) await end();
  }
}

/** @param nanomq the path of NanoMQ's program, if it is to be measured too */
export async function loopLines(root: string, rounds: number, seconds: number, nanomq?: string): Promise<string[]> {
  const contenders = (Object.keys(WAYS) as LoopWay[]).map(
    (way): LoopContender => ({ text: `\`${way}\``, way, server: () => Server.gateway(root, [], WAYS[way]) }),
  );
  if (nanomq !== undefined)
    contenders.push({ text: 'NanoMQ', way: 'pub', server: () => Server.nanomq(nanomq, PLAIN_BRIDGES) });
  const rows = LOADS.flatMap((load) =>
    contenders
      .filter(({ way }) => load.outBytes > 0 || way === 'pub')
      .map((contender) => ({ load, contender, samples: [] as number[][] })),
  );
  for (let round = 0; round < rounds; round++)
    for (const { load, contender, samples } of rows) samples.push(await measure(contender, load, seconds));
  const whole = (figure: number): string => Math.round(figure).toLocaleString('en');
  return [
    '| load | way | rounds a second | processor microseconds a round | of one core | p99, ms | peak MB | GB a day |',
    '|---|---|--:|--:|--:|--:|--:|--:|',
    ...rows.map(({ load, contender, samples }) => {
      const [rate, us, p99, peak, written] = samples[0].map((_, at) => median(samples.map((sample) => sample[at])));
      const share = `${((us * rate) / 1e4).toFixed(1)} %`;
      const figures = [
        whole(rate),
        whole(us),
        share,
        p99.toFixed(1),
        whole(peak),
        ((written * DAY_S) / 1e9).toFixed(1),
      ];
      return `| ${[load.text, contender.text, ...figures].join(' | ')} |`;
    }),
  ];
}
