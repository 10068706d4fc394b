// Runs inside a watched gateway (watched.ts) and measures each round of the event loop and each PINGREQ of a harmless
// client: in work (work.ts) if that is counted, else in processor time of the loop's thread.
import { type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { threadCpuMs } from '../../harness/thread-time.ts';
import { type Delays, Wire } from './watch.ts';
import { workMs } from './work.ts';

/** Shorter spans are not kept. */
const NOTABLE_MS = 5;

/** A thread that takes the loop's stack when its heartbeat stops. */
const STACK_TAKER = `
const { parentPort, workerData: { beat, limitMs } } = require('node:worker_threads');
const session = new (require('node:inspector').Session)();
const scripts = new Map();
session.connectToMainThread();
session.on('Debugger.scriptParsed', ({ params }) => scripts.set(params.scriptId, params.url.split('/').slice(-2)));
session.on('Debugger.paused', ({ params }) => {
  const frames = params.callFrames.slice(0, 12);
  parentPort.postMessage(frames.map((f) => f.functionName + ' ' + scripts.get(f.location.scriptId)?.join('/')));
  session.post('Debugger.resume');
});
session.post('Debugger.enable', () => parentPort.postMessage([]));
const file = '/proc/self/task/' + process.pid + '/schedstat';
let taken = 0;
setInterval(() => {
  const nowMs = parseInt(require('node:fs').readFileSync(file, 'latin1')) / 1e6;
  const beatMs = Atomics.load(beat, 0);
  if (beatMs === 0 || beatMs === taken || nowMs - beatMs <= limitMs) return;
  taken = beatMs;
  session.post('Debugger.pause');
}, 5);
`;

interface Moment {
  readonly wallMs: number;
  readonly cpuMs: number;
}
type Span = readonly [from: Moment, to: Moment];

const now = (): Moment => ({ wallMs: performance.now(), cpuMs: (workMs ?? threadCpuMs)() });

/** Ends a span that began at `from`; returns its end. */
function note(spans: Span[], from: Moment): Moment {
  const to = now();
  if (to.cpuMs - from.cpuMs > NOTABLE_MS) spans.push([from, to]);
  return to;
}

/** The longest span, less the share of it that went to garbage collection. */
function longest(spans: readonly Span[], collections: readonly PerformanceEntry[]): number {
  const own = spans.map(([from, to]) => {
    const within = collections.filter(({ startTime }) => startTime >= from.wallMs && startTime < to.wallMs);
    const share = within.reduce((sum, { duration }) => sum + duration, 0) / (to.wallMs - from.wallMs);
    return Math.round((to.cpuMs - from.cpuMs) * (1 - share));
  });
  return Math.max(0, ...own);
}

export class Watchdog {
  /** Shared with the stack taker: processor time at the last heartbeat; 0 = not watching. */
  private readonly beat = new Int32Array(new SharedArrayBuffer(4));
  private readonly client: Wire;
  private stack: readonly string[] = [];

  private constructor(client: Wire) {
    this.client = client;
  }

  static async connect(port: number): Promise<Watchdog> {
    return new Watchdog(await Wire.client(port, 'harmless'));
  }

  /**
   * Calls `begun` and watches until its promise resolves.
   * @param stackAfterMs above 0, a debugger takes the stack of longer rounds, and slows them
   */
  async watch(stackAfterMs: number, begun: () => Promise<unknown>): Promise<Delays> {
    const taker = stackAfterMs > 0 ? await this.takeStacks(stackAfterMs) : null;
    const collections: PerformanceEntry[] = [];
    const observer = new PerformanceObserver((list) => collections.push(...list.getEntries()));
    if (workMs === null) observer.observe({ entryTypes: ['gc'] });
    const rounds: Span[] = [];
    const pings: Span[] = [];
    let last = now();
    const heartbeat = setInterval(() => {
      last = note(rounds, last);
      Atomics.store(this.beat, 0, last.cpuMs);
    }, 1);
    let on = true;
    void begun().then(() => (on = false));
    while (on) {
      const from = now();
      await this.client.ping();
      note(pings, from);
      await sleep(2);
    }
    clearInterval(heartbeat);
    Atomics.store(this.beat, 0, 0);
    // Collections are reported a round later.
    await sleep(2);
    collections.push(...observer.takeRecords());
    observer.disconnect();
    await taker?.terminate();
    const heldMs = longest(rounds, collections);
    return { heldMs, pingMs: Math.max(heldMs, longest(pings, collections)), stack: this.stack };
  }

  private takeStacks(limitMs: number): Promise<Worker> {
    const worker = new Worker(STACK_TAKER, { eval: true, execArgv: [], workerData: { beat: this.beat, limitMs } });
    return new Promise((resolve) => {
      worker.on('message', (stack: string[]) => {
        this.stack = stack;
        resolve(worker);
      });
    });
  }
}
