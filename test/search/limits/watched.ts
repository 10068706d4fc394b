// A gateway in its own process with a small heap, forked by watch.ts. Answers requests for its memory, and for the
// delays that watchdog.ts measures.
import { once } from 'node:events';
import { systemClock } from '../../../src/core/base/clock.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { createGateway } from '../../../src/gateway/gateway.ts';
import { until } from '../../harness/wait.ts';
import type { Report, Request, Started } from './watch.ts';
import { Watchdog } from './watchdog.ts';
import { chargeWorkToClocks } from './work.ts';

async function watch(watchdog: Watchdog, stackAfterMs: number): Promise<void> {
  const delays = await watchdog.watch(stackAfterMs, async () => {
    process.send?.({});
    while ((await once(process, 'message'))[0].kind !== 'delays');
  });
  process.send?.(delays);
}

async function main(): Promise<void> {
  // As in the built command: with source maps, each error costs many times as much.
  process.setSourceMapsEnabled(false);
  chargeWorkToClocks();
  const file = process.argv[2];
  const load = (set?: readonly string[], kept?: string): ReturnType<typeof loadConfig> =>
    loadConfig({ file, set, env: {}, cwd: '.', kept });
  const gateway = createGateway(load(), { log: () => {}, clock: systemClock, load, relog: () => {} });
  await gateway.start();
  const watchdog = await Watchdog.connect(gateway.bound[0].port);
  const bound = (): (string | null)[] =>
    gateway.bridges.list().flatMap((bridge) => bridge.endpoints.map((endpoint) => endpoint.bound));
  // Bridges bind after the start.
  await until(() => !bound().includes(null));
  const nng = bound().flatMap((url) => url ?? []);
  const started: Started = { kind: 'started', port: gateway.bound[0].port, nng };
  process.send?.(started);
  process.on('disconnect', () => process.exit(1));
  process.on('message', (request: Request) => {
    if (request.kind === 'stop') void gateway.stop(500).then(() => process.exit(0));
    if (request.kind === 'watch') void watch(watchdog, request.stackAfterMs);
    if (request.kind !== 'report') return;
    if (request.collect) {
      globalThis.gc?.();
      globalThis.gc?.();
    }
    const counted: Record<string, number> = {};
    const numbers: Record<string, number> = {};
    for (const { spec, series } of gateway.metrics.all()) {
      for (const one of series.values()) {
        if (spec.name === 'tidegate_memory_counted_bytes') counted[one.labels.kind] = one.read();
        else
          numbers[
            `${spec.name}${Object.values(one.labels)
              .map((v) => `/${v}`)
              .join('')}`
          ] = one.read();
      }
    }
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    const report: Report = { kind: 'report', usedBytes: heapUsed + arrayBuffers, counted, numbers };
    process.send?.(report);
  });
}

void main();
