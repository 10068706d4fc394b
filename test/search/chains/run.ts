// `make search NAME=chains`: more crash tests over chains of features (test/search/chains) than the suite runs.
//   npx tsx test/search/chains/run.ts [--rounds N] [--seed N] [--source DIR]...
// --source takes the gateway of another checkout. If it is given twice, the gateways of a chain take turns.
// CHAIN_LOG=1 prints what the gateways log.
import { parseArgs } from 'node:util';
import { noPostgres, TestPostgres } from '../../harness/postgres.ts';
import { loadBuild } from './build.ts';
import { playChain } from './play.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '2000' },
    seed: { type: 'string', default: '1' },
    source: { type: 'string', multiple: true },
  },
});
const builds = values.source && (await Promise.all(values.source.map((tree) => loadBuild(tree))));
const postgres = noPostgres() === null ? await TestPostgres.start() : null;
if (postgres === null) console.log(`Every store is SQLite: ${noPostgres()}`);
let breaches = 0;
try {
  for (let i = 0; i < Number(values.rounds); i++) {
    const breach = await playChain(Number(values.seed) + i, { builds, postgresUrl: postgres?.url });
    if (breach !== null) console.log(`${++breaches}. ${breach}`);
  }
} finally {
  await postgres?.stop();
}
console.log(`${values.rounds} runs, ${breaches} breaches`);
process.exit(breaches === 0 ? 0 : 1);
