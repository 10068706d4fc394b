// `make search NAME=guesses`: the chains and simulators, with the guesses of guesses.ts forced by seed.
//   run.ts [--runs N] [--seed N] [--stage chain|line|queue] [--only PATTERN]
// --only forces only the guesses whose name matches, to find the one that causes a breach.
import { parseArgs } from 'node:util';
import { Forcing } from './forcing.ts';
import { GUESSES } from './guesses.ts';

const text = { type: 'string' } as const;
const { values } = parseArgs({ options: { runs: text, seed: text, stage: text, only: text } });
const forcing = new Forcing();
forcing.install();
const { stagesOf } = await import('./stages.ts');
const stages = Object.entries(stagesOf(forcing)).filter(([name]) => name === (values.stage ?? name));
const [first, runs] = [Number(values.seed ?? 1), Number(values.runs ?? 200)];
let failed = 0;
for (let seed = first; seed < first + runs; seed++) {
  for (const [name, play] of stages) {
    forcing.draw(seed, new RegExp(values.only ?? ''));
    const breach = await play(seed).catch((error: Error) => error.stack);
    if (breach !== null) console.log(`${++failed}. ${name} ${seed}: ${breach}\n  forced: ${forcing.describe()}`);
    // SQLite's memory is freed only between turns of the real event loop.
    await new Promise((resolve) => setTimeout(resolve));
  }
}
const missed = GUESSES.filter((guess) => guess.values.length > 0 && !forcing.counts.has(guess));
if (missed.length > 0 && values.only === undefined)
  console.log(`Not reached: ${missed.map(({ that }) => that).join('; ')}`);
console.log(`${runs * stages.length} runs, ${forcing.counts.size} guesses forced, ${failed} breaches`);
// Connections that were ended in good order still have their timers.
process.exit(failed === 0 && forcing.counts.size > 0 ? 0 : 1);
