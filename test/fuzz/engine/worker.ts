// The thread in which targets run, bundled by instrument.ts and started by run.ts. The input that runs is in shared
// memory, so run.ts has it even if the thread hangs, runs out of memory or dies of an error in a callback.
import { parentPort, workerData } from 'node:worker_threads';
import { processCpuMs } from '../../../src/base/clock.ts';
import { Random } from '../../harness/random.ts';
import { TARGETS } from '../targets.ts';
import { Fuzzer } from './fuzzer.ts';
import { feed, readCorpus, seedsOf, writeCorpus } from './input.ts';
import type { SourceFile } from './instrument.ts';

export interface Setup {
  readonly hits: Uint8Array;
  readonly files: readonly SourceFile[];
  /** Shared: inputs begun, length of the present one, and its bytes. */
  readonly progress: Uint32Array;
  readonly present: Uint8Array;
  readonly seed: number;
  /** Processor time for each target, after its seeds and corpus. */
  readonly budgetMs: number;
  readonly keep: boolean;
}

export interface Outcome {
  readonly inputCount: number;
  /** Branches that seeds and corpus reach. */
  readonly before: number;
  readonly reached: readonly number[];
}

const { hits, files, progress, present, seed, budgetMs, keep } = workerData as Setup;

async function fuzz(name: string): Promise<Outcome> {
  const target = await TARGETS[name]();
  const random = new Random(seed);
  const run = (input: Buffer): Promise<Buffer> => {
    present.set(input);
    progress.set([progress[0] + 1, input.length]);
    return feed(target, input);
  };
  const fuzzer = new Fuzzer(run, hits, files);
  for (const input of [...readCorpus(name), ...seedsOf(target, random)]) await fuzzer.offer(input);
  const before = fuzzer.reached().length;
  for (const endMs = processCpuMs() + budgetMs; processCpuMs() < endMs; ) await fuzzer.step(random);
  if (keep) writeCorpus(name, fuzzer.corpus());
  return { inputCount: fuzzer.inputCount, before, reached: fuzzer.reached() };
}

parentPort?.on('message', async (name: string) => parentPort?.postMessage(await fuzz(name)));
