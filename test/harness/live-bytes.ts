// What this process holds after a full collection. Resident memory would depend on when the collector last ran.
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

export function liveBytes(): number {
  setFlagsFromString('--expose-gc');
  const gc = runInNewContext('gc') as () => void;
  // Twice: the memory of buffers is freed in the background, until the next collection begins.
  gc();
  gc();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}
