// The soak test: tsx test/search/churn/run.ts [--minutes N] [--rate CONNECTIONS_A_SECOND] [--topics N] [--seed N]. With
// --hours N, that many hours pass meanwhile on the gateway's clocks (libfaketime). Exits 1 if something keeps growing
// or a closed connection is still reachable.
import { parseArgs } from 'node:util';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { Random } from '../../harness/random.ts';
import { Churn, type ChurnReport } from './churn.ts';
import { lowest, type Sample, WINDOW_SAMPLES, WINDOWS } from './sample.ts';
import { faults, heapSpread, trends } from './verdict.ts';

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '10' },
    hours: { type: 'string' },
    rate: { type: 'string', default: '150' },
    topics: { type: 'string', default: '10000' },
    seed: { type: 'string', default: String(Date.now() >>> 0) },
  },
});
const [minutes, rate, topicCount, seed] = [values.minutes, values.rate, values.topics, values.seed].map(Number);
const speed = values.hours === undefined ? undefined : (Number(values.hours) * 60) / minutes;
if (!((speed ?? 1) >= 1) || !(minutes > 0) || !(rate > 0) || !(topicCount > 0) || !Number.isInteger(seed)) {
  console.error('usage: run.ts [--minutes N] [--hours N] [--rate N] [--topics N] [--seed N]');
  process.exit(64);
}

const COLUMNS = [
  'heapBytes',
  'externalBytes',
  'residentBytes',
  'descriptors',
  'handles',
  'timers',
  'delayMs',
  'delayP99Ms',
] as const;

function shown(field: string, value: number): string {
  return (field.endsWith('Bytes') ? value / 1048576 : value).toFixed(1);
}

function print(cells: readonly string[]): void {
  console.log(cells.map((cell) => cell.padStart(12)).join(''));
}

function row(label: string, samples: readonly Sample[]): void {
  print([label, ...COLUMNS.map((field) => shown(field, lowest(samples, field)))]);
}

function summarize(report: ChurnReport): void {
  row('idle', [report.idle]);
  row('rested', [report.rested]);
  const half = trends(report.samples);
  console.log(`second half: lowest heaps within ${(heapSpread(report.samples) * 100).toFixed(1)} %; by regression`);
  for (const key of ['median', 'rise', 'most'] as const) print([key, ...half.map((t) => shown(t.field, t[key]))]);
  for (const [name, count] of Object.entries(report.work)) console.log(`${name}: ${count}`);
  console.log(`hours on the gateway's clock: ${report.rested.hours}`);
  console.log(`processor time of the gateway: ${Math.round(report.rested.processorMs / 1000)} s`);
}

const program = await gatewayProgram();
console.log(`churn: ${minutes} minutes, ${rate} connections a second, seed ${seed}; lowest of each window`);
print(['connections', ...COLUMNS.map((field) => field.replace('Bytes', 'MB'))]);
try {
  const sampleCount = WINDOWS * WINDOW_SAMPLES;
  const report = await new Churn({
    program,
    random: new Random(seed),
    rate,
    speed,
    topicCount,
    sampleCount,
    sampleMs: (minutes * 60_000) / sampleCount,
    restMs: Math.min(60_000, minutes * 6000),
    onSample: (samples, connections) => {
      if (samples.length % WINDOW_SAMPLES === 0) row(String(connections), samples.slice(-WINDOW_SAMPLES));
    },
  }).run();
  summarize(report);
  const found = faults(report);
  if (report.rested.hours < Math.floor(Number(values.hours ?? 0))) found.push('the clock was not accelerated');
  for (const fault of found) console.error(`churn: ${fault}`);
  process.exitCode = found.length > 0 ? 1 : 0;
} finally {
  program.remove();
}
