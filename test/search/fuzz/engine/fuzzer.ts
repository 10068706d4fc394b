// The search: mutates inputs and keeps those that reach a new branch, or a known one a new number of times (by powers
// of two, as AFL does). Used by worker.ts, with the counters that instrument.ts has put into the code.
import type { SourceFile } from '../../../harness/instrument.ts';
import type { Random } from '../../../harness/random.ts';
import { mutate } from './input.ts';

interface Entry {
  readonly input: Buffer;
  readonly branches: readonly number[];
}

export class Fuzzer {
  inputCount = 0;
  private readonly run: (input: Buffer) => Promise<Buffer>;
  private readonly hits: Uint8Array;
  private readonly hitWords: Uint32Array;
  private readonly files: readonly SourceFile[];
  /** For each counter, one bit for each magnitude that it has had. */
  private readonly seen: Uint8Array;
  private readonly entries: Entry[] = [];
  private words: readonly string[] | null = null;

  /**
   * @param run returns the part of the input that was used
   * @param hits the counters; its length is a multiple of 4
   */
  constructor(run: (input: Buffer) => Promise<Buffer>, hits: Uint8Array, files: readonly SourceFile[]) {
    this.run = run;
    this.hits = hits;
    this.hitWords = new Uint32Array(hits.buffer);
    this.files = files;
    this.seen = new Uint8Array(hits.length);
  }

  /** Runs an input and keeps it if it is new. Rejects if the target throws. */
  async offer(given: Buffer): Promise<void> {
    const { hits, hitWords, seen } = this;
    hits.fill(0);
    this.inputCount++;
    const input = await this.run(given);
    const branches: number[] = [];
    let isNew = this.entries.length === 0;
    for (let word = 0; word < hitWords.length; word++) {
      if (hitWords[word] === 0) continue;
      for (let at = word * 4; at < word * 4 + 4; at++) {
        if (hits[at] === 0) continue;
        const magnitude = 1 << (31 - Math.clz32(hits[at]));
        if ((seen[at] & magnitude) === 0) isNew = true;
        seen[at] |= magnitude;
        branches.push(at);
      }
    }
    if (isNew) this.entries.push({ input, branches });
  }

  /** Offers one mutation of a kept input. At least one input must have been offered. */
  step(random: Random): Promise<void> {
    const { entries, seen } = this;
    this.words ??= this.files.filter((f) => seen.subarray(f.first, f.end).some(Boolean)).flatMap((f) => f.words);
    const [one, other] = [random.pick(entries).input, random.pick(entries).input];
    // The shorter one runs faster, and a change is more likely to hit a relevant byte.
    let input = one.length <= other.length ? one : other;
    for (let left = random.pick([1, 1, 2, 4]); left > 0; left--)
      input = mutate(input, random.pick(entries).input, this.words, random);
    return this.offer(input);
  }

  /** Numbers of the counters that were reached. */
  reached(): number[] {
    return [...this.seen.keys()].filter((at) => this.seen[at] !== 0);
  }

  /** Few and short inputs that together reach every branch that was reached. */
  corpus(): Buffer[] {
    const needed = (entries: readonly Entry[]): Entry[] => {
      const missing = new Set(this.reached());
      return entries.filter(({ branches }) => branches.filter((branch) => missing.delete(branch)).length > 0);
    };
    const shortestFirst = [...this.entries].sort((a, b) => a.input.length - b.input.length);
    return needed(needed(shortestFirst).reverse()).map(({ input }) => input);
  }
}
