// The rows of `make bench` that compare the ways from a device through a worker to a stored subscriber: what each
// costs, and what it loses at a kill. The load is in jobs-load.ts. Each run starts a fresh broker.
import { userInfo } from 'node:os';
import { JobLoad, mqttWorker, repWorker, type StartWorker, subWorker } from './jobs-load.ts';
import { PUB_AND_SUB, SERVICE } from './loop.ts';
import { median } from './scenarios.ts';
import { Server } from './server.ts';

/** Readings a second. */
const [SLOW, FAST, FILLING] = [100, 2000, 20_000];
const WARM_UP_COUNT = 8 * FAST;
const QUEUE_COUNT = 20_000;
/** The readings that arrive while the worker is away in a run with kills. */
const AWAY_COUNT = 1000;

export interface JobWay {
  readonly text: string;
  readonly server: () => Promise<Server>;
  readonly worker: StartWorker;
}

/** @param mosquitto its program, if it is to be compared */
export function waysOf(root: string, nodeArgs: readonly string[], mosquitto: string | null): JobWay[] {
  // As in `tidegate init worker`, the subscriber's queue has no limit of its own.
  const gateway = (conf: string) => () =>
    Server.gateway(root, nodeArgs, `${conf}\nmqtt { max_mqueue_len = 0, max_mqueue_bytes = 0 }`);
  const work = (keys: string): string => `${SERVICE}
bridges.nng.req.jobs { enable = true, req_url = "ipc://{dir}/work", window = 100
  work = [{ local_topic = "plant/#", result_topic = result${keys} }] }`;
  const withId = ', frame = topic, remote_topic = "{job_id}", nng_delimiter = "#"';
  const ours = [
    { text: '`pub` and `sub`', server: gateway(PUB_AND_SUB), worker: subWorker },
    { text: '`work`', server: gateway(work('')), worker: repWorker },
    { text: '`work` with `{job_id}`', server: gateway(work(withId)), worker: repWorker },
  ];
  if (mosquitto === null) return ours;
  // Started by root, it would change to a user who cannot write to the folder.
  const stored = `user ${userInfo().username}\npersistence true\npersistence_location {dir}/`;
  return [...ours, { text: 'mosquitto', server: () => Server.mosquitto(mosquitto, stored), worker: mqttWorker }];
}

/** A broker with its load and its worker. */
class JobRun {
  cutWorker: () => unknown = () => {};
  readonly load = new JobLoad();
  readonly server: Server;
  readonly way: JobWay;

  constructor(way: JobWay, server: Server) {
    this.way = way;
    this.server = server;
  }

  async start(): Promise<void> {
    await this.server.start();
    await this.load.connect(this.server);
    await this.startWorker();
  }

  async startWorker(): Promise<void> {
    this.cutWorker = await this.way.worker(this.server);
  }

  async kill(): Promise<void> {
    await this.server.kill();
    await this.cutWorker();
  }

  async stop(): Promise<void> {
    this.load.close();
    await this.cutWorker();
    await this.server.stop();
  }
}

/** The samples of each way, from interleaved rounds. */
async function sample<T>(
  ways: readonly JobWay[],
  rounds: number,
  measure: (run: JobRun) => Promise<T>,
): Promise<T[][]> {
  const samples = ways.map((): T[] => []);
  for (let round = 0; round < rounds; round++) {
    for (const [i, way] of ways.entries()) {
      const run = new JobRun(way, await way.server());
      try {
        await run.start();
        samples[i].push(await measure(run));
      } finally {
        await run.stop();
      }
    }
  }
  return samples;
}

interface JobCost {
  /** For one round. */
  readonly processorUs: number;
  readonly diskBytes: number;
  readonly p99Ms: number;
  readonly rate: number;
}

/** The cost of the results that `cause` brings about. Throws if a reading is lost. */
async function costOf({ server, load, way }: JobRun, cause: () => Promise<void>): Promise<JobCost> {
  const [seconds, bytes, beganMs] = [server.threadSeconds(), server.diskBytes(), performance.now()];
  await cause();
  const lost = await load.lostCount();
  if (lost > 0) throw new Error(`${way.text} lost ${lost} readings`);
  const tookMs = load.tookMs.splice(0);
  const count = tookMs.length;
  return {
    processorUs: (1e6 * (server.threadSeconds() - seconds)) / count,
    diskBytes: (server.diskBytes() - bytes) / count,
    p99Ms: Float64Array.from(tookMs).sort()[Math.floor(0.99 * count)],
    rate: (1000 * count) / (load.lastResultMs - beganMs),
  };
}

/** At the slow rate, at the fast one, and from a queue if the way has one. */
async function costsOf(run: JobRun, seconds: number): Promise<JobCost[]> {
  const play = (count: number, rate: number): Promise<JobCost> => costOf(run, () => run.load.play(count, rate));
  await play(WARM_UP_COUNT, FAST);
  const fast = await play(seconds * FAST, FAST);
  const slow = await play(seconds * SLOW, SLOW);
  if (run.way.worker === subWorker) return [slow, fast];
  await run.cutWorker();
  await run.load.play(QUEUE_COUNT, FILLING);
  await run.load.accepted();
  return [slow, fast, await costOf(run, () => run.startWorker())];
}

/** In the order of the columns of killLines(). */
async function lossesOf(run: JobRun): Promise<number[]> {
  const { load } = run;
  const withoutWorker = async (): Promise<void> => {
    await run.cutWorker();
    await load.play(AWAY_COUNT, FAST);
  };
  const restart = (): Promise<void> => run.kill().then(() => run.start());
  const losses: number[] = [];
  for (const steps of [
    [withoutWorker, () => run.startWorker()],
    [restart],
    [withoutWorker, () => load.accepted(), restart],
  ]) {
    await load.play(FAST, FAST);
    for (const step of steps) await step();
    losses.push(await load.lostCount());
  }
  return losses;
}

/** The median, and the range if there is one. */
function spread(values: readonly number[], digits = 0): string {
  const [middle, least, most] = [median(values), Math.min(...values), Math.max(...values)].map((value) =>
    value.toLocaleString('en', { minimumFractionDigits: digits, maximumFractionDigits: digits }),
  );
  return least === most ? middle : `${middle} (${least}-${most})`;
}

export async function jobLines(ways: readonly JobWay[], rounds: number, seconds: number): Promise<string[]> {
  const samples = await sample(ways, rounds, (run) => costsOf(run, seconds));
  const lines = [
    '| load | way | processor microseconds a round | p99, ms | disk bytes a round | rounds a second |',
    '|---|---|--:|--:|--:|--:|',
  ];
  for (const [at, load] of ['100/s', '2,000/s', 'draining'].entries()) {
    for (const [i, { text }] of ways.entries()) {
      const costs = samples[i].flatMap((run) => run[at] ?? []);
      if (costs.length === 0) continue;
      const cell = (key: keyof JobCost, digits = 0): string =>
        spread(
          costs.map((cost) => cost[key]),
          digits,
        );
      const [p99, rate] = load === 'draining' ? ['', cell('rate')] : [cell('p99Ms', 1), ''];
      lines.push(`| ${load} | ${text} | ${cell('processorUs')} | ${p99} | ${cell('diskBytes')} | ${rate} |`);
    }
  }
  return lines;
}

export async function killLines(ways: readonly JobWay[], rounds: number): Promise<string[]> {
  const samples = await sample(ways, rounds, lossesOf);
  const cells = (runs: number[][]): string[] => runs[0].map((_, at) => spread(runs.map((losses) => losses[at])));
  return [
    '| acknowledged readings lost | the worker is cut off for 1,000 readings | the broker is killed | both |',
    '|---|--:|--:|--:|',
    ...ways.map(({ text }, i) => `| ${text} | ${cells(samples[i]).join(' | ')} |`),
  ];
}
