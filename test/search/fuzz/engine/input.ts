// Inputs of fuzz targets: how they are fed, mutated and kept. Used by fuzzer.ts, worker.ts and targets.test.ts. A
// corpus is one file for each target: gzip of inputs, each prefixed with its length (u16, big-endian).
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { gunzipSync, gzipSync } from 'node:zlib';
import type { ByteTarget, FuzzTarget } from '../../../harness/fuzz.ts';
import { Random } from '../../../harness/random.ts';

export type Target = FuzzTarget | ByteTarget;
export const LONGEST_INPUT = 4096;

/** Decisions read from bytes, one byte for a small one; past their end every decision is 0. */
class Tape extends Random {
  private readonly input: Buffer;
  at = 0;

  constructor(input: Buffer) {
    super(0);
    this.input = input;
  }

  override next(): number {
    return this.below(2 ** 32);
  }

  override below(below: number): number {
    let value = 0;
    for (let range = 1; range < below; range *= 256) value = value * 256 + (this.input[this.at++] ?? 0);
    return value % below;
  }
}

/** Runs one input and returns the part of it that was used. Rejects if the target throws. */
export async function feed(target: Target, input: Buffer): Promise<Buffer> {
  if ('read' in target) {
    await target.read(Buffer.from(input));
    return input;
  }
  const tape = new Tape(input);
  await target.once(tape);
  return input.subarray(0, tape.at);
}

export function seedsOf(target: Target, random: Random): Buffer[] {
  if ('once' in target) return Array.from({ length: 20 }, () => random.bytes(1024));
  return target.seeds().map((seed) => Buffer.from(seed).subarray(0, LONGEST_INPUT));
}

const EDGE_BYTES = [0, 1, 0x7f, 0x80, 0xff];
const EDGE_WORDS = [
  '-1',
  '0',
  '65536',
  '4294967296',
  '9007199254740993',
  '1e999',
  '__proto__',
  'constructor',
  'null',
  '[]',
  '{}',
  '""',
  '\\u0000',
  '\\ud800',
  'é',
  '😀',
  '\n',
];

/** From `at` to the end of the word that it is in, in one direction. */
function wordEdge(bytes: Buffer, at: number, step: 1 | -1): number {
  while (/\w/.test(String.fromCharCode(bytes[step === 1 ? at : at - 1] ?? 0))) at += step;
  return at;
}

/** One change: a bit, a byte, a range removed or repeated, a part of `other`, or a word inserted or replaced. */
export function mutate(bytes: Buffer, other: Buffer, words: readonly string[], random: Random): Buffer {
  const at = random.below(bytes.length + 1);
  const length = 1 + random.below(random.pick([2, 8, 64]));
  const from = random.below(other.length + 1);
  const word = (): string => random.pick(words.length === 0 || random.below(4) === 0 ? EDGE_WORDS : words);
  const put = (part: string | Uint8Array | number[], end = at, start = at): Buffer =>
    Buffer.concat([bytes.subarray(0, start), Buffer.from(part), bytes.subarray(end)]).subarray(0, LONGEST_INPUT);
  return random.pick([
    () => put([bytes[at] ^ (1 << random.below(8))], at + 1),
    () => put([bytes[at] + random.pick([-1, 1])], at + 1),
    () => put([random.pick(EDGE_BYTES)], at + 1),
    () => put([random.below(256)], at + 1),
    () => put(random.bytes(length)),
    () => put([], at + length),
    () => put(Buffer.concat(new Array(random.pick([1, 2, 40])).fill(bytes.subarray(at, at + length)))),
    () => put(other.subarray(from, from + length)),
    () => put(other.subarray(from), bytes.length),
    () => put(word()),
    () => put(word(), wordEdge(bytes, at, 1), wordEdge(bytes, at, -1)),
  ])();
}

function corpusFile(name: string): URL {
  return new URL(`../corpus/${name}.gz`, import.meta.url);
}

export function readCorpus(name: string): Buffer[] {
  if (!existsSync(corpusFile(name))) return [];
  const bytes = gunzipSync(readFileSync(corpusFile(name)));
  const inputs: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += 2 + bytes.readUInt16BE(at))
    inputs.push(bytes.subarray(at + 2, at + 2 + bytes.readUInt16BE(at)));
  return inputs;
}

export function writeCorpus(name: string, inputs: readonly Buffer[]): void {
  const records = inputs.flatMap((input) => [Buffer.from([input.length >> 8, input.length]), input]);
  writeFileSync(corpusFile(name), gzipSync(Buffer.concat(records), { level: 9 }));
}
