// Drawn stories of a `push` or `pair` bridge with a store. Its processes hang, lag and are killed, and the gateway is
// stopped and killed. No frame that a process has not read may be lost.
import { setTimeout as pause } from 'node:timers/promises';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import { freePort } from '../../harness/port.ts';
import { Random } from '../../harness/random.ts';
import { HELLO } from '../../harness/raw-sp.ts';
import { poll, until } from '../../harness/wait.ts';
import { publishAll } from '../defaults/sources.ts';
import { type Pace, Puller } from './puller.ts';

const STEPS = 5;
const PACES: readonly Pace[] = ['quick', 'slow', 'hung', 'hung'];
const EVENTS = ['none', 'worker is killed', 'worker is killed', 'stop', 'kill'] as const;
/** Counts, sizes and windows. The first device awaits each PUBACK, and the last two overflow a socket's buffer. */
const BURSTS = [
  [60, 200, 1],
  [5, 200, 1000],
  [3000, 200, 1000],
  [40, 65_536, 1000],
] as const;

export interface WorkerStory {
  readonly told: string[];
  readonly faults: string[];
}

/** Eight seeds in a row cover every combination of spool, mode and transport. Every third has a `pair`. */
export async function playWorkers(program: Program, seed: number): Promise<WorkerStory> {
  const random = new Random(seed);
  const [hasSpool, dials, isTcp] = [1, 2, 4].map((bit) => (seed & bit) !== 0);
  const type = seed % 3 === 0 ? 'pair' : 'push';
  const gateway = new KillGateway(program, '');
  const place = async (name: string) => (isTcp ? await freePort() : `${gateway.folder}/${name}`);
  const places = [await place('a')];
  if (random.below(2) === 0 && type === 'push') places.push(dials ? await place('b') : places[0]);
  const urls = [...new Set(places)].map((where) => (isTcp ? `tcp://127.0.0.1:${where}` : `ipc://${where}`));
  const keys = `mode = ${dials ? 'dial' : 'listen'}, ${type}_url = ${JSON.stringify(urls)}, spool = ${hasSpool ? '1GB' : 0}`;
  gateway.conf = `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/t.db"
    bridges.nng.${type}.w { enable = true, ${keys}, forwards = [{ local_topic = "in/#", frame = payload }] }`;
  const workers = places.map((where) => new Puller(where, type === 'push' ? HELLO.pull : HELLO.pair0));
  const told = [`${workers.length} workers, ${keys}`];
  /** The oldest unread frame at each kill of a worker. */
  const oldestUnread: number[] = [];
  let [sent, mayRepeat] = [0, false];

  const publish = (count: number, bytes: number, window?: number): Promise<void> =>
    publishAll(
      gateway.port,
      'in/a',
      Array.from({ length: count }, () => `${sent++}`.padEnd(bytes)),
      window,
    );
  const kill = (worker: Puller): void => {
    oldestUnread.push(missing()[0]);
    worker.kill();
  };
  const missing = (): number[] => {
    const got = new Set(workers.flatMap((worker) => worker.got));
    return Array.from({ length: sent }, (_, i) => i).filter((number) => !got.has(number));
  };

  try {
    for (const worker of workers) await (dials ? worker.listen() : worker.dial());
    await gateway.start();
    await until(() => workers.every((worker) => worker.isConnected));
    await publish(4, 200);
    await until(() => missing().length === 0);
    // Frames that follow the first ones closely are stored in any case.
    await pause(600);
    for (let step = 0; step < STEPS; step++) {
      for (const worker of workers) worker.pace = random.pick(PACES);
      const [[count, bytes, window], event, victim] = [random.pick(BURSTS), random.pick(EVENTS), random.pick(workers)];
      told.push(`${workers.map(({ pace }) => pace)}: ${count} of ${bytes} bytes, ${window} at a time, then ${event}`);
      await publish(count, bytes, window);
      mayRepeat ||= event !== 'none';
      if (event === 'worker is killed') kill(victim);
      else if (event !== 'none') await gateway[event]().then(() => gateway.start());
      await pause(random.below(300));
    }
    for (const worker of workers) worker.pace = 'quick';
    const progress = (): number => workers.reduce((sum, { got }) => sum + got.length, 0);
    await poll(() => missing().length === 0, { patienceMs: 20_000, progress });
    const [lost, all] = [missing(), workers.flatMap(({ got }) => got)];
    const firsts = [...new Set(all)];
    // Two closes on one frame look like its refusal, so the next may overtake it [exception 9].
    const ordered = firsts.filter((number) => oldestUnread.indexOf(number) === oldestUnread.lastIndexOf(number));
    const faults = [
      lost.length > 0 && `${lost.length} of ${sent} are lost, from ${lost[0]}`,
      !mayRepeat && firsts.length < all.length && `${all.length - firsts.length} came twice`,
      workers.length === 1 &&
        ordered.some((number, i) => number < ordered[i - 1]) &&
        `the order is broken: ${runsOf(all)}`,
    ];
    return { told, faults: faults.filter((fault) => fault !== false) };
  } finally {
    for (const worker of workers) worker.close();
    await gateway.remove();
  }
}

/** Such as "0-8 12 9-11". */
function runsOf(numbers: readonly number[]): string {
  const follows = (i: number): boolean => numbers[i] === numbers[i - 1] + 1;
  return numbers
    .map((number, i) => (!follows(i) ? ` ${number}` : follows(i + 1) ? '' : `-${number}`))
    .join('')
    .trim();
}
