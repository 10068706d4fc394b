// `make search NAME=dispatch`: more scripts of the dispatch contract (test/search/dispatch/script.ts) than the suite
// runs.
//   npx tsx test/search/dispatch/run.ts [--scripts N] [--seed N]
import { parseArgs } from 'node:util';
import { playScript } from './script.ts';

const { values } = parseArgs({
  options: { scripts: { type: 'string', default: '2000' }, seed: { type: 'string', default: '1' } },
});
let breaches = 0;
for (let i = 0; i < Number(values.scripts); i++) {
  const breach = await playScript(Number(values.seed) + i);
  if (breach !== null) console.log(`${++breaches}. ${breach}`);
}
console.log(`${values.scripts} scripts, ${breaches} breaches`);
// Connections that were ended in good order still have their timers.
process.exit(breaches === 0 ? 0 : 1);
