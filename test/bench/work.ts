// The rows of `make bench` for acknowledged work: one libnng worker over ipc, `sync = ack` and a window of 100, beside
// the same worker behind a bare libnng req0 socket. Called by run.ts. Every reply is published as a result.
import { rmSync } from 'node:fs';
import path from 'node:path';
import { Firehose } from '../harness/firehose.ts';
import { tempFolder } from '../harness/folders.ts';
import { KillGateway } from '../harness/kill-gateway.ts';
import { NngPeers } from '../harness/nng-peer.ts';
import { median } from './scenarios.ts';

const WINDOW = 100;
/** About what a worker does in a second. */
const MESSAGES_PER_SECOND = 30_000;
const PAYLOAD = Buffer.alloc(64, '.');
const CONF = `listeners.tcp { bind = "127.0.0.1:0" }
persistence { path = "{dir}/data/t.db", sync = ack }
bridges.nng.req.w { enable = true, req_url = "ipc://{dir}/w.ipc", window = ${WINDOW},
  work = [ { local_topic = "job", result_topic = "result" } ] }`;

async function bareRate(workers: NngPeers, count: number): Promise<number> {
  const folder = tempFolder();
  const url = `ipc://${folder}/w.ipc`;
  const asker = workers.run(url, String(count), String(WINDOW));
  workers.run(url);
  await asker.until(() => asker.lines.length > 0);
  await workers.clear();
  rmSync(folder, { recursive: true });
  return Number(asker.lines[0]);
}

/** Results a second: of a stored queue, then of messages as they are published. */
async function gatewayRates(root: string, workers: NngPeers, count: number): Promise<[number, number]> {
  const gateway = new KillGateway({ main: path.join(root, 'dist/main.js'), remove: () => {} }, CONF);
  try {
    await gateway.start();
    const [writer, reader] = [await Firehose.connect(gateway.port), await Firehose.connect(gateway.port)];
    await reader.subscribe('result', 0);
    await writer.publish('job', 1, count, () => PAYLOAD);
    await writer.until(() => writer.acknowledged === count);
    workers.run(`ipc://${gateway.folder}/w.ipc`);
    await reader.until(() => reader.received.length > 0);
    const beganMs = performance.now();
    await reader.until(() => reader.received.length >= count);
    const drainedMs = performance.now();
    await writer.publish('job', 1, count, () => PAYLOAD);
    await reader.until(() => reader.received.length >= 2 * count);
    const endedMs = performance.now();
    for (const client of [writer, reader]) client.end();
    return [(1000 * count) / (drainedMs - beganMs), (1000 * count) / (endedMs - drainedMs)];
  } finally {
    await workers.clear();
    await gateway.remove();
  }
}

export async function workLines(root: string, rounds: number, seconds: number): Promise<string[]> {
  const workers = new NngPeers('rep-worker.c');
  try {
    if (workers.missing !== null) return [`Acknowledged work was not measured: ${workers.missing}.`];
    const count = Math.ceil(seconds * MESSAGES_PER_SECOND);
    const samples: number[][] = [];
    for (let round = 0; round < rounds; round++)
      samples.push([await bareRate(workers, count), ...(await gatewayRates(root, workers, count))]);
    const [bare, backlog, live] = [0, 1, 2].map((column) => median(samples.map((sample) => sample[column])));
    const row = (text: string, rate: number): string =>
      `| ${text} | ${(rate / 1000).toFixed(1)} k/s | ${(bare / 1000).toFixed(1)} k/s | ${(rate / bare).toFixed(2)} |`;
    return [
      `| acknowledged work: ipc, sync = ack, window ${WINDOW} | tidegate | bare libnng req/rep | of it |`,
      '|---|---|---|---|',
      row('from a stored queue to results', backlog),
      row('from QoS 1 publishes to results', live),
    ];
  } finally {
    await workers.remove();
  }
}
