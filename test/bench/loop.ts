// The rows of `make bench` for the main job from end to end: a device, the gateway, a local process over ipc, the
// gateway again, and a subscriber. The gateway runs with its store and console, and each run starts a fresh process.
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
  /** Rounds a second. */
  readonly rate: number;
}

const KB = 1024;
const LOADS: readonly LoopLoad[] = [
  { text: 'readings, 2,000/s', outBytes: 200, backBytes: 64, rate: 2000 },
  { text: 'waveforms of 16 KB, 500/s', outBytes: 16 * KB, backBytes: 64, rate: 500 },
  { text: 'pictures of 256 KB, 30/s', outBytes: 256 * KB, backBytes: 64, rate: 30 },
  { text: 'pictures of 2 MB, 10/s', outBytes: 2048 * KB, backBytes: 64, rate: 10 },
  { text: 'pictures of 256 KB from NNG, 30/s', outBytes: 0, backBytes: 256 * KB, rate: 30 },
];
/** Node.js optimises code by how often it has run, which takes longer under a slow load. */
const warmUpSeconds = (rate: number): number => (rate <= 100 ? 30 : 8);
const SETTLE_MS = 5000;
export const [OUT, BACK] = [Buffer.from('plant:'), Buffer.from('result:')];
export const SERVICE = 'persistence { enable = true, path = "{dir}/t.db" }, http_server.port = 0';
export const PUB_AND_SUB = `${SERVICE}
bridges.nng.pub.loop { enable = true, pub_url = "ipc://{dir}/out"
  forwards = [{ local_topic = "plant/#", remote_topic = plant, nng_delimiter = ":", qos = 1 }] }
bridges.nng.sub.back { enable = true, sub_url = "ipc://{dir}/back"
  subscription = [{ remote_topic = result, local_topic = result, nng_delimiter = ":", qos = 1 }] }`;

/** @param prepare sets the handlers that must be there before the first message */
export async function dial(protocol: Protocol, url: string, prepare?: (socket: SpSocket) => void): Promise<SpSocket> {
  const socket = testDriver().open(protocol, SP_DEFAULTS);
  const watch = new Watch(socket);
  prepare?.(socket);
  socket.dial(url);
  await watch.state(url, 'connected');
  return socket;
}

/** Processor microseconds a round, p99 latency in milliseconds, and peak MB. Throws if a round does not come back. */
async function measure(root: string, { outBytes, backBytes, rate }: LoopLoad, seconds: number): Promise<number[]> {
  const gateway = await Server.gateway(root, [], PUB_AND_SUB);
  const ends: (() => unknown)[] = [() => gateway.stop()];
  try {
    await gateway.start();
    const client = async () => {
      const made = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { reconnectPeriod: 0 });
      (made.stream as Socket).setNoDelay(true);
      ends.unshift(() => made.endAsync(true));
      return made;
    };
    const [device, subscriber] = [await client(), await client()];
    const from = await dial('sub0', `ipc://${gateway.folder}/out`);
    const to = await dial('pub0', `ipc://${gateway.folder}/back`);
    ends.unshift(() => Promise.all([from.stop(0), to.stop(0)]));
    const [sent, result] = [Buffer.alloc(outBytes, 1), Buffer.alloc(backBytes, 2)];
    const answer = (): unknown => to.send(BACK, result, 0, backBytes);
    from.subscribe(OUT);
    from.onMessage(answer);
    // Rounds end in the order in which they began.
    const beganMs: number[] = [];
    const tookMs: number[] = [];
    subscriber.on('message', () => tookMs.push(performance.now() - beganMs[tookMs.length]));
    await subscriber.subscribeAsync('result', { qos: 1 });
    const play = async (count: number): Promise<void> => {
      const startMs = performance.now();
      for (let i = 0; i < count; i++) {
        const waitMs = startMs + (1000 * i) / rate - performance.now();
        if (waitMs > 0) await pause(waitMs);
        beganMs.push(performance.now());
        if (outBytes > 0) device.publish('plant/1', sent, { qos: 1 });
        else answer();
      }
      for (let ms = 0; ms < SETTLE_MS && tookMs.length < beganMs.length; ms += 10) await pause(10);
      if (tookMs.length < beganMs.length) throw new Error(`${beganMs.length - tookMs.length} rounds did not end`);
    };
    await play(warmUpSeconds(rate) * rate);
    const [count, usedBefore] = [Math.ceil(seconds * rate), gateway.threadSeconds()];
    await play(count);
    const latencies = tookMs.slice(-count).sort((a, b) => a - b);
    const usedUs = 1e6 * (gateway.threadSeconds() - usedBefore);
    return [usedUs / count, latencies[Math.floor(0.99 * count)], gateway.rssMb('VmHWM')];
  } finally {
    for (const end of ends) await end();
  }
}

export async function loopLines(root: string, rounds: number, seconds: number): Promise<string[]> {
  const samples = LOADS.map((): number[][] => []);
  for (let round = 0; round < rounds; round++)
    for (const [i, load] of LOADS.entries()) samples[i].push(await measure(root, load, seconds));
  const rows = LOADS.map(({ text, rate }, i) => {
    const [us, p99, peak] = [0, 1, 2].map((column) => median(samples[i].map((sample) => sample[column])));
    const share = ((us * rate) / 1e4).toFixed(1);
    return `| ${text} | ${Math.round(us).toLocaleString('en')} | ${share} % | ${p99.toFixed(1)} ms | ${peak.toFixed(0)} MB |`;
  });
  return [
    '| load | processor microseconds a round | of one core | p99 | peak memory |',
    '|---|--:|--:|--:|--:|',
    ...rows,
  ];
}
