// Types and helpers for fuzz targets. test/search/fuzz/targets.ts lists them, test/search/fuzz/run.ts runs them.
import type { Random } from './random.ts';

/** Builds its own input. The fuzzer mutates the decisions that `random` returns, so inputs keep their structure. */
export interface FuzzTarget {
  /** Runs one input, derived only from `random`; throws if the decoder misbehaves. */
  once(random: Random): void | Promise<void>;
}

/** Takes the bytes that the fuzzer has mutated. */
export interface ByteTarget {
  /** Valid seed inputs, in addition to the stored corpus. */
  seeds(): readonly (string | Uint8Array)[];
  /** Throws if the decoder misbehaves. */
  read(bytes: Buffer): void | Promise<void>;
}

/**
 * The result, or null if `work` throws an error of this class. If the class is Error, TypeError and the like do not
 * count.
 */
export function unless<T>(refusal: abstract new (...args: never[]) => Error, work: () => T): T | null {
  try {
    return work();
  } catch (error) {
    if (error instanceof refusal && (refusal !== Error || error.constructor === Error)) return null;
    throw error;
  }
}

/** The bytes as a network may deliver them: whole, or in up to four pieces. */
export function pieces(bytes: Buffer, random: Random): Buffer[] {
  const cuts = Array.from({ length: random.pick([0, 0, 1, 3]) }, () => random.below(bytes.length + 1));
  const ends = [...cuts.sort((a, b) => a - b), bytes.length];
  return ends.map((end, i) => Buffer.from(bytes.subarray(ends[i - 1] ?? 0, end))).filter((piece) => piece.length > 0);
}
