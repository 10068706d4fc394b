// The thread in which targets run. The input that runs is in shared memory, so run.ts has it even if the thread hangs,
// runs out of memory or dies of an error in a callback.
import crypto, { createHash } from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { parentPort, workerData } from 'node:worker_threads';
import type { SourceFile } from '../../../harness/instrument.ts';
import { Random } from '../../../harness/random.ts';
import { runsOf, TARGETS } from '../targets.ts';
import { Fuzzer } from './fuzzer.ts';
import { feed, readCorpus, seedsOf, writeCorpus } from './input.ts';

export interface Setup {
  readonly hits: Uint8Array;
  readonly files: readonly SourceFile[];
  /** Shared: inputs begun, length of the present one, and its bytes. */
  readonly progress: Uint32Array;
  readonly present: Uint8Array;
  readonly seed: number;
  /** Multiplies runsOf(). */
  readonly scale: number;
  readonly keep: boolean;
}

export interface Outcome {
  readonly inputCount: number;
  /** Of all inputs in their order: equal digests show that a run was repeated exactly. */
  readonly digest: string;
  /** Branches that seeds and corpus reach. */
  readonly before: number;
  readonly reached: readonly number[];
}

const { hits, files, progress, present, seed, scale, keep } = workerData as Setup;

// Chance, or a real timer that an earlier input has left, would change the coverage and so the inputs that follow.
let chance = new Random(1);
Math.random = () => chance.next() / 2 ** 32;
Object.assign(crypto, {
  randomInt: (below: number) => chance.below(below),
  randomBytes: (count: number) => chance.bytes(count),
});
syncBuiltinESMExports();
const unset = setTimeout(() => {});
Object.assign(globalThis, { setTimeout: () => unset, setInterval: () => unset });
clearTimeout(unset);

async function fuzz(name: string): Promise<Outcome> {
  const target = await TARGETS[name]();
  const random = new Random(seed);
  const inputs = createHash('sha1');
  const run = (input: Buffer): Promise<Buffer> => {
    chance = new Random(1);
    inputs.update(input);
    present.set(input);
    progress.set([progress[0] + 1, input.length]);
    return feed(target, input);
  };
  const fuzzer = new Fuzzer(run, hits, files);
  for (const input of [...readCorpus(name), ...seedsOf(target, random)]) await fuzzer.offer(input);
  const before = fuzzer.reached().length;
  for (let left = scale * runsOf(name); left > 0; left--) await fuzzer.step(random);
  if (keep) writeCorpus(name, fuzzer.corpus());
  return { inputCount: fuzzer.inputCount, digest: inputs.digest('hex').slice(0, 8), before, reached: fuzzer.reached() };
}

parentPort?.on('message', async (name: string) => parentPort?.postMessage(await fuzz(name)));
