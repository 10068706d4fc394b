// CPU time of one thread, for time limits that do not depend on machine load. Linux only.
import { readFileSync } from 'node:fs';

/** Milliseconds, in steps of one scheduler tick at worst. With a `pid`, of that process's main thread. */
export function threadCpuMs(pid?: number): number {
  return Number.parseInt(readFileSync(`/proc/${pid ?? 'thread-self'}/schedstat`, 'latin1'), 10) / 1e6;
}
