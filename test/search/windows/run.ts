// `make search NAME=windows`: windows and throttles through kills, power cuts, reloads, clock steps and a failing disk.
// Every fourth seed also plays meters with wrong readings and wrong clocks. Every seed plays samples and alarms, and
// every hundredth a day of twelve machines on which the clocks change.
//   npx tsx test/search/windows/run.ts [--rounds N] [--seed N]
import { parseArgs } from 'node:util';
import { playHeld } from './held.ts';
import { judgeHeld } from './held-judge.ts';
import { isAcknowledged, judge } from './judge.ts';
import { AUTUMN, judgeLine, playLine, SPRING } from './line.ts';
import { judgeMeters, playMeters } from './meters.ts';
import { play } from './play.ts';

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '1000' }, seed: { type: 'string', default: '1' } },
});
process.env.TZ = 'Europe/Berlin';
const totals = { stories: 0, failed: 0, faults: 0, acknowledged: 0, results: 0 };
for (let seed = Number(values.seed); totals.stories < Number(values.rounds); seed++) {
  const observed = await play(seed);
  const complaints = [...judge(observed), ...(seed % 4 === 0 ? judgeMeters(await playMeters(seed)) : [])];
  complaints.push(...judgeHeld(await playHeld(seed)));
  if (seed % 100 === 0) complaints.push(...judgeLine(await playLine(seed, 12, seed % 200 === 0 ? SPRING : AUTUMN)));
  totals.stories++;
  totals.faults += observed.steps.length;
  totals.acknowledged += observed.readings.filter(isAcknowledged).length;
  totals.results += observed.results.length;
  if (complaints.length === 0) continue;
  totals.failed++;
  console.log([`seed ${seed}: ${observed.steps.join(', ')}`, ...complaints].join('\n  '));
}
console.log(JSON.stringify(totals));
process.exitCode = totals.failed > 0 ? 1 : 0;
