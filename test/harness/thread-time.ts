// Processor time of one thread: limits that are judged by it give the same verdict on a busy machine. Linux only.
import { readFileSync } from 'node:fs';

/** Milliseconds, in steps of one scheduler tick at worst. */
export function threadCpuMs(): number {
  return Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'latin1'), 10) / 1e6;
}
