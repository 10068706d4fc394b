// Starts a worker thread from its bundle, or from its TypeScript source in development and tests. Makes ending it
// safe: libsql aborts the whole process if its thread is terminated during one of its calls.
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { Worker, workerData } from 'node:worker_threads';

/** The thread's heap limits on a small machine; batches and packs are off-heap. */
const SMALL_LIMITS = { maxYoungGenerationSizeMb: 2, maxOldGenerationSizeMb: 64 };

interface ThreadOptions {
  readonly small?: boolean;
  /** Limits only the young generation. */
  readonly youngMb?: number;
}

/** The bits of the word that a thread shares with its parent. */
const IN_CALL = 1;
const ENDING = 2;
/** That word; undefined outside the threads that spawnThread() has started. */
const state: Int32Array | undefined = workerData?.threadState;

/**
 * `options` becomes the `workerData` of the thread; `small` limits its heap. Its terminate() takes effect only outside
 * enterNative() and leaveNative().
 */
export function spawnThread(name: string, url: URL, options: ThreadOptions): Worker {
  const threadState = new Int32Array(new SharedArrayBuffer(4));
  const worker = newWorker(name, url, { ...options, threadState });
  const terminate = worker.terminate.bind(worker);
  const exited = new Promise<number>((resolve) => worker.once('exit', resolve));
  worker.terminate = () => (Atomics.or(threadState, 0, ENDING) & IN_CALL ? exited : terminate());
  return worker;
}

/** Begins a call that must not be interrupted. Calls do not nest. Ends the thread if its parent has asked for that. */
export function enterNative(): void {
  if (state !== undefined && Atomics.or(state, 0, IN_CALL) & ENDING) process.exit();
}

export function leaveNative(): void {
  if (state !== undefined && Atomics.and(state, 0, ~IN_CALL) & ENDING) process.exit();
}

function newWorker(name: string, url: URL, options: ThreadOptions & { threadState: Int32Array }): Worker {
  const common = {
    workerData: options,
    ...(options.small ? { resourceLimits: SMALL_LIMITS } : {}),
    ...(options.youngMb === undefined ? {} : { resourceLimits: { maxYoungGenerationSizeMb: options.youngMb } }),
    name,
    // The options of an embedding program, such as --input-type, must not apply to the thread.
    execArgv: [],
  };
  if (!url.pathname.endsWith('.ts')) return new Worker(url, common);
  // A thread does not inherit the loader for TypeScript: it registers its own first.
  const loader = createRequire(import.meta.url)
    .resolve('tsx/esm/api')
    .replace(/\.cjs$/, '.mjs');
  const load = (module: string): string => `import(${JSON.stringify(module)})`;
  const code = `${load(pathToFileURL(loader).href)}.then((tsx) => { tsx.register(); return ${load(url.href)}; });`;
  return new Worker(code, { ...common, eval: true });
}
