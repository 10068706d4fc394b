// What this process holds after a full collection. Resident memory would depend on when the collector last ran.
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as () => void;

/** Runs a full collection, and returns the memory that is in use after it. */
export function collect(): NodeJS.MemoryUsage {
  // Twice: the memory of buffers is freed in the background, until the next collection begins.
  gc();
  gc();
  return process.memoryUsage();
}

export function liveBytes(): number {
  const { heapUsed, external } = collect();
  return heapUsed + external;
}
