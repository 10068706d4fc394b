// `make chaos-chains`: more crash tests over chains of features (test/model/chains) than the suite runs.
//   npx tsx test/chaos/chains.ts [--rounds N] [--seed N]
import { parseArgs } from 'node:util';
import { playChain } from '../model/chains/play.ts';

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '2000' }, seed: { type: 'string', default: '1' } },
});
let breaches = 0;
for (let i = 0; i < Number(values.rounds); i++) {
  const breach = await playChain(Number(values.seed) + i);
  if (breach !== null) console.log(`${++breaches}. ${breach}`);
}
console.log(`${values.rounds} runs, ${breaches} breaches`);
process.exit(breaches === 0 ? 0 : 1);
