// A fixed piece of work that shows how fast this processor is at the moment. It uses none of the gateway's code, so a
// gateway that gets slower cannot move its own bound.
import { threadCpuMs } from '../../harness/thread-time.ts';

/** What a gateway spends its time on: bytes to text, splitting, maps and JSON. */
function work(): void {
  const topics = new Map<string, unknown>();
  for (let n = 0; n < 20_000; n++) {
    const levels = Buffer.from(`plant/${n % 100}/sensor/${n % 1000}`)
      .toString()
      .split('/');
    topics.set(levels.join('.'), JSON.parse(`{"value":${n},"unit":"bar"}`));
  }
}

/** The processor time of that work. */
export function yardstickMs(): number {
  const beginMs = threadCpuMs();
  work();
  return threadCpuMs() - beginMs;
}
