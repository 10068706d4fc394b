// Coverage-guided fuzzing of the targets of targets.ts; `make search NAME=fuzz` calls it. An input that makes a target
// throw, hang or run out of memory is written to a file and printed, and the exit code is 1.
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { Worker } from 'node:worker_threads';
import { processCpuMs } from '../../../src/core/base/clock.ts';
import { bundle } from '../../harness/instrument.ts';
import { feed, LONGEST_INPUT } from './engine/input.ts';
import type { Outcome, Setup } from './engine/worker.ts';
import { TARGETS } from './targets.ts';

const USAGE = `usage: run.ts [options] [target ...]
  --scale N      multiplies the number of inputs that targets.ts gives each target (1)
  --seed N       of the mutations; the same seed and scale try the same inputs
  --part I/N     every Nth target from the Ith on, to use several processors
  --keep         write the corpora to test/search/fuzz/corpus
  --coverage     list the branches reached in each file
  --replay FILE  run one input on the sources
targets: ${Object.keys(TARGETS).join(' ')}`;
/** No input of 4 KB takes this long, or this much memory. */
const HANG_MS = 20_000;
const HEAP_MB = 512;

const { values, positionals } = parseArgs({
  options: {
    scale: { type: 'string', default: '1' },
    seed: { type: 'string', default: String(Date.now() >>> 0) },
    part: { type: 'string', default: '1/1' },
    keep: { type: 'boolean', default: false },
    coverage: { type: 'boolean', default: false },
    replay: { type: 'string' },
  },
  allowPositionals: true,
});
const [scale, seed] = [values.scale, values.seed].map(Number);
const [part, parts] = values.part.split('/').map(Number);
const names = (positionals.length > 0 ? positionals : Object.keys(TARGETS)).filter((_, i) => i % parts === part - 1);
if (
  names.length === 0 ||
  names.some((name) => !Object.hasOwn(TARGETS, name)) ||
  !(scale >= 0) ||
  !Number.isInteger(seed)
) {
  console.error(USAGE);
  process.exit(64);
}

/** Rejects with the error that ends the thread, or when an input computes or idles for HANG_MS. */
async function ask(worker: Worker, name: string, { progress }: Setup): Promise<Outcome> {
  let last = -1;
  let sinceMs = 0;
  const watchdog = setInterval(() => {
    // Time spent waiting for a CPU counts as neither.
    const spentMs = processCpuMs() + worker.performance.eventLoopUtilization().idle;
    if (progress[0] !== last) sinceMs = spentMs;
    else if (spentMs - sinceMs > HANG_MS) worker.emit('error', new Error('the input hangs'));
    last = progress[0];
  }, 1000);
  worker.postMessage(name);
  const [outcome] = await once(worker, 'message').finally(() => clearInterval(watchdog));
  return outcome as Outcome;
}

function report(name: string, error: unknown, { present, progress }: Setup): void {
  const input = Buffer.from(present.subarray(0, progress[1]));
  const file = path.join(mkdtempSync(path.join(os.tmpdir(), 'fuzz-')), name);
  writeFileSync(file, input);
  console.error(`${name}: FAILED: ${error instanceof Error ? error.stack : error}`);
  console.error(`base64: ${input.toString('base64')}\nagain: npx tsx test/search/fuzz/run.ts --replay ${file} ${name}`);
  process.exitCode = 1;
}

async function fuzzAll(folder: string): Promise<void> {
  const files = await bundle(path.join(import.meta.dirname, 'engine/worker.ts'), path.join(folder, 'worker.mjs'), {
    banner: "const $hits = (await import('node:worker_threads')).workerData.hits;",
    hit: (n) => `$hits[${n}]++`,
  });
  const setup: Setup = {
    hits: new Uint8Array(4 * Math.ceil(Math.max(...files.map(({ end }) => end)) / 4)),
    files,
    progress: new Uint32Array(new SharedArrayBuffer(8)),
    present: new Uint8Array(new SharedArrayBuffer(LONGEST_INPUT)),
    seed,
    scale,
    keep: values.keep,
  };
  const options = {
    workerData: setup,
    execArgv: ['--enable-source-maps'],
    resourceLimits: { maxOldGenerationSizeMb: HEAP_MB },
  };
  const all = new Uint8Array(setup.hits.length);
  for (const name of names) {
    // Its own thread: what an earlier target has left running would add to its coverage.
    const worker = new Worker(path.join(folder, 'worker.mjs'), options);
    try {
      const { inputCount, digest, before, reached } = await ask(worker, name, setup);
      for (const branch of reached) all[branch] = 1;
      console.log(
        `${name}: ${inputCount} inputs (${digest}), ${reached.length} branches (${reached.length - before} new)`,
      );
    } catch (error) {
      await worker.terminate();
      report(name, error, setup);
    }
    await worker.terminate();
  }
  for (const { name, first, end } of values.coverage ? files : [])
    console.log(`${name}: ${all.subarray(first, end).filter(Boolean).length} of ${end - first}`);
  console.log(`fuzz: seed ${seed}, ${setup.progress[0]} inputs, ${all.filter(Boolean).length} branches`);
}

if (values.replay === undefined) {
  const folder = mkdtempSync(path.join(import.meta.dirname, '../../../node_modules/.fuzz-'));
  await fuzzAll(folder).finally(() => rmSync(folder, { recursive: true, force: true }));
} else for (const name of names) await feed(await TARGETS[name](), readFileSync(values.replay));
