// The short soak test: after clients of all kinds have left, no connection object is still reachable.
import { afterAll, beforeAll, expect, test } from 'vitest';
import { gatewayProgram, type Program } from '../../harness/kill-gateway.ts';
import { Random } from '../../harness/random.ts';
import { Churn, type ChurnReport } from './churn.ts';
import type { Sample } from './sample.ts';
import { faults } from './verdict.ts';

let program: Program;
beforeAll(async () => {
  program = await gatewayProgram();
});
afterAll(() => program?.remove());

test('only the stored session of a closed connection stays reachable', { timeout: 300_000 }, async () => {
  const churn = new Churn({
    program,
    random: new Random(7),
    rate: 100,
    topicCount: 3000,
    sampleCount: 2,
    sampleMs: 4000,
    restMs: 3000,
  });
  const report = await churn.run();
  expect(Object.entries(report.work).filter(([, count]) => !(count > 0))).toEqual([]);
  expect(report.left).toEqual([]);
  expect(report.sessions).toBeLessThanOrEqual(report.kept);
});

const MB = 1024 * 1024;
const usual: Sample = {
  heapBytes: 30 * MB,
  externalBytes: 5 * MB,
  residentBytes: 120 * MB,
  descriptors: 90,
  handles: 80,
  timers: 40,
  delayMs: 1,
  delayP99Ms: 5,
  hours: 0,
  processorMs: 0,
};

/** A run of 60 samples in which one figure is above the usual by `more`. */
function run(field: keyof Sample, more: (n: number) => number): ChurnReport {
  const samples = Array.from({ length: 60 }, (_, n) => ({ ...usual, [field]: usual[field] + more(n) }));
  const end = { left: [], sessions: 50, sessionPath: '', kept: 50 };
  return { connections: 1000, idle: usual, samples, rested: usual, work: { calls: 1 }, ...end };
}

test.each([
  ['heapBytes', MB / 4],
  ['externalBytes', MB / 4],
  ['residentBytes', MB],
  ['descriptors', 1],
  ['handles', 1],
  ['timers', 2],
  ['delayMs', 1],
] as const)('steady growth of %s is a fault; warming up and one outlier are not', (field, step) => {
  expect(faults(run(field, (n) => n * step))[0]).toContain(`${field} grows`);
  expect(faults(run(field, (n) => Math.min(n, 30) * step))).toEqual([]);
  expect(faults(run(field, (n) => (n === 59 ? 1000 * step : 0)))).toEqual([]);
});

test('a late step of the heap, held objects, unreleased memory and an idle part are faults', () => {
  const steady = run('heapBytes', () => 0);
  expect(faults(run('heapBytes', (n) => (n >= 55 ? 4 * MB : 0)))).toHaveLength(1);
  expect(faults({ ...steady, left: [{ name: 'Client', count: 3, path: 'x' }] })).toHaveLength(1);
  expect(faults({ ...steady, rested: { ...usual, residentBytes: 220 * MB } })).toHaveLength(1);
  expect(faults({ ...steady, sessions: 51 })).toHaveLength(1);
  expect(faults({ ...steady, work: { calls: 0 } })).toHaveLength(1);
});
