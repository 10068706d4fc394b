// `make search NAME=workers`: acknowledged work under kills at full size, and who waits behind a job that hangs.
//   npx tsx test/search/workers/run.ts [--messages N] [--worker-kills N] [--gateway-kills N] [--seed N]
//   --commit C   the gateway and the library of that commit

import { parseArgs } from 'node:util';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { NngPeers } from '../../harness/nng-peer.ts';
import { Random } from '../../harness/random.ts';
import { sourceIn } from '../../harness/sources.ts';
import { checkOut } from '../../upgrade/checkout.ts';
import { playBystanders } from './bystanders.ts';
import { jobIdsUnderKills } from './job-ids.ts';
import { libraryWork } from './library-work.ts';
import { workUnderKills } from './work-kills.ts';

const { values } = parseArgs({
  options: {
    messages: { type: 'string', default: '100000' },
    'worker-kills': { type: 'string', default: '50' },
    'gateway-kills': { type: 'string', default: '10' },
    seed: { type: 'string', default: '1' },
    commit: { type: 'string' },
  },
});
const workers = new NngPeers('rep-worker.c');
if (workers.missing !== null) throw new Error(workers.missing);
const old = values.commit === undefined ? null : await checkOut(values.commit);
const program = old ?? (await gatewayProgram());
try {
  const random = new Random(Number(values.seed));
  const nng = await import(sourceIn(old?.tree ?? `${import.meta.dirname}/../../..`, 'tools/library/nng/nng.ts'));
  for (const event of ['throw', 'orphan', 'throw', 'orphan'] as const) {
    const concurrency = 2 + random.below(15);
    const complaints = await playBystanders(nng, event, concurrency, 5000);
    console.log(JSON.stringify({ event, concurrency, complaints }));
    if (complaints.length > 0) process.exitCode = 1;
  }
  const ids = await jobIdsUnderKills(program, 2 * Number(values['gateway-kills']), Number(values.seed));
  console.log(JSON.stringify(ids));
  if (ids.rows !== ids.readings) process.exitCode = 1;
  const outcome = await workUnderKills(program, workers, {
    messages: Number(values.messages),
    workerKills: Number(values['worker-kills']),
    gatewayKills: Number(values['gateway-kills']),
    seed: Number(values.seed),
  });
  console.log(JSON.stringify(outcome));
  if (outcome.missing + outcome.twice + outcome.complaints.length > 0) process.exitCode = 1;
  const library = await libraryWork(program, 2 * Number(values['worker-kills']), Number(values.seed));
  console.log(JSON.stringify(library));
  if (library.complaints.length > 0) process.exitCode = 1;
} finally {
  program.remove();
  await workers.remove();
}
