// `make search NAME=simulate`: more runs of the dispatcher's simulation (test/search/simulate) than the suite has.
//   run.ts [--runs N] [--seed N] [--family NAME] [--size small|large] [--batches] [--figures]
// Every tenth seed also plays a story of the family `line` (test/features/uplinks/line); with --family line, all do.
import { parseArgs } from 'node:util';
import { judgeProgress } from '../../features/uplinks/line/progress.ts';
import { drawTrial, judge, withBatches, withLostAnswer } from './scenarios.ts';

const text = { type: 'string' } as const;
const { values } = parseArgs({
  options: {
    runs: text,
    seed: text,
    family: text,
    size: text,
    batches: { type: 'boolean' },
    figures: { type: 'boolean' },
  },
});
const [first, runs] = [Number(values.seed ?? 1), Number(values.runs ?? 2000)];
let [played, failed] = [0, 0];
for (let seed = first; seed < first + runs; seed++) {
  if (values.family === 'line' || (values.family === undefined && seed % 10 === 0)) {
    const breach = await judgeProgress(seed);
    played++;
    if (breach !== null) console.log(`${++failed}. ${breach}`);
  }
  const drawn = values.batches === true ? withBatches(drawTrial(seed), seed) : drawTrial(seed);
  const trial = drawn.kind === 'mqtt' && seed % 4 === 0 ? withLostAnswer(drawn, seed) : drawn;
  if (values.batches === true && trial.kind !== 'mqtt') continue;
  if (trial.family !== (values.family ?? trial.family) || values.size === (trial.large ? 'small' : 'large')) continue;
  const { figures, breaches } = await judge(trial, seed);
  played++;
  if (values.figures === true) console.log(`${seed} ${trial.family} ${JSON.stringify(figures)}`);
  if (breaches.length > 0) console.log(`${++failed}. seed ${seed}: ${breaches.join(', ')}\n  ${JSON.stringify(trial)}`);
  // SQLite's memory is freed only between turns of the real event loop.
  await new Promise((resolve) => setTimeout(resolve));
}
console.log(`${played} runs, ${failed} with breaches`);
// Connections that were ended in good order still have their timers.
process.exit(failed === 0 && played > 0 ? 0 : 1);
