// `make search NAME=workers`: acknowledged work under kills at full size (work-kills.ts, library-work.ts).
//   npx tsx test/search/workers/run.ts [--messages N] [--worker-kills N] [--gateway-kills N] [--seed N]
import { parseArgs } from 'node:util';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { NngPeers } from '../../harness/nng-peer.ts';
import { libraryWork } from './library-work.ts';
import { workUnderKills } from './work-kills.ts';

const { values } = parseArgs({
  options: {
    messages: { type: 'string', default: '100000' },
    'worker-kills': { type: 'string', default: '50' },
    'gateway-kills': { type: 'string', default: '10' },
    seed: { type: 'string', default: '1' },
  },
});
const workers = new NngPeers('rep-worker.c');
if (workers.missing !== null) throw new Error(workers.missing);
const program = await gatewayProgram();
try {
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
