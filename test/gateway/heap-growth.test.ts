// How fast the heap may grow under each load, and who limits glibc's arenas.
import { channel } from 'node:diagnostics_channel';
import { readFileSync } from 'node:fs';
import { afterEach, expect, test, vi } from 'vitest';
import { LARGE_MESSAGES } from '../../src/core/base/bytes/partial-message.ts';
import { fullSpeed, thrift } from '../../src/gateway/tidy.ts';

const engine = vi.hoisted(() => ({ percent: 100, cpuMs: 0, busy: 0, usedMb: 0 }));
vi.mock('node:v8', () => ({
  getHeapStatistics: () => ({ used_heap_size: engine.usedMb * 2 ** 20 }),
  setFlagsFromString: (flag: string) => {
    engine.percent = Number(/^--heap-growing-percent=(\d+)$/.exec(flag)?.[1] ?? engine.percent);
  },
}));
vi.mock('../../src/core/base/clock.ts', () => ({ processCpuMs: () => engine.cpuMs }));
vi.mock('node:perf_hooks', () => ({ performance: { eventLoopUtilization: () => ({ utilization: engine.busy }) } }));
afterEach(() => void vi.useRealTimers());

/** The growth in percent after each five seconds with these shares of a core. */
function growthUnder(shares: readonly number[], { small = false, busy = 0, usedMb = 25, pictures = 0 } = {}): number[] {
  vi.useFakeTimers();
  Object.assign(engine, { percent: 100, busy, usedMb });
  if (small) thrift();
  fullSpeed(small, () => 0);
  return shares.map((share, i) => {
    if (i < pictures) channel(LARGE_MESSAGES).publish(300_000);
    engine.cpuMs += share * 5000;
    vi.advanceTimersByTime(5000);
    return engine.percent;
  });
}

test('the heap grows in small steps under light load, also through short peaks', () => {
  expect(growthUnder([0.4, 0.1, 0.9, 0.1, 0.3, 0])).toEqual([20, 20, 20, 20, 20, 20]);
});

test('the heap may double while a load lasts, long before the event loop is saturated', () => {
  expect(growthUnder([0.05, 0.2, 0.2, 1, 0.05])).toEqual([20, 20, 100, 100, 20]);
});

test('the heap of a starved process may double, although it gets little processor time', () => {
  expect(growthUnder([0.1, 0.1], { busy: 1 })).toEqual([20, 100]);
  expect(growthUnder([0.1, 0.1], { busy: 0.7 })).toEqual([20, 20]);
});

test('the heap may double while large messages arrive, and grows in small steps again after them', () => {
  expect(growthUnder([0, 0, 0, 0], { pictures: 2 })).toEqual([100, 100, 20, 20]);
  expect(growthUnder([0, 0], { pictures: 2, small: true })).toEqual([20, 20]);
});

test('a large heap may double under any load', () => {
  expect(growthUnder([0, 0], { usedMb: 40 })).toEqual([100, 100]);
});

test('the heap never doubles in the small profile', () => {
  expect(growthUnder([1, 1, 1], { small: true })).toEqual([20, 20, 20]);
});

test.for(['Makefile', 'etc/systemd/tidegate.service', 'etc/docker/Dockerfile', 'scripts/release/deb.ts'])(
  '%s starts the gateway with one arena',
  (name) => {
    const text = readFileSync(new URL(`../../${name}`, import.meta.url), 'utf8');
    expect(text).toMatch(/MALLOC_ARENA_MAX=(1\n|.*:-1\})/);
  },
);
