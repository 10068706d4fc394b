// `make search NAME=tables`: rows under kills, stops, reloads, outages, lost commits and retried dead letters,
// at QoS 1 and 2, with one gateway or two, and with deleting. The faults of a database are spread over those scenes.
// Then deleting under wrong clocks and odd keys, with as many steps in each of its scenes as there are faults in all.
//   npx tsx test/search/tables/run.ts [--faults N] [--seed N] [--database NAME]
import { parseArgs } from 'node:util';
import { DATABASES } from '../../features/tables/databases.ts';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { Random } from '../../harness/random.ts';
import { DELETING_SCENES, rowsUnderDeleting } from './deleting.ts';
import { rowsUnderFaults, SCENES } from './faults.ts';

const { values } = parseArgs({
  options: {
    faults: { type: 'string', default: '160' },
    seed: { type: 'string', default: '1' },
    database: { type: 'string' },
  },
});
const program = await gatewayProgram();
try {
  for (const [database, open] of Object.entries(DATABASES)) {
    if (database !== (values.database ?? database)) continue;
    const db = await open();
    const random = new Random(Number(values.seed));
    try {
      for (const scene of SCENES) {
        const outcome = await rowsUnderFaults(
          program,
          db,
          random,
          Math.ceil(Number(values.faults) / SCENES.length),
          scene,
        );
        console.log(JSON.stringify({ database, ...scene, ...outcome }));
        if (outcome.complaints.length > 0) process.exitCode = 1;
      }
      for (const scene of DELETING_SCENES) {
        const outcome = await rowsUnderDeleting(db, random, Number(values.faults), scene);
        console.log(JSON.stringify({ database, ...scene, ...outcome }));
        if (outcome.complaints.length > 0) process.exitCode = 1;
      }
    } finally {
      await db.stop();
    }
  }
} finally {
  program.remove();
}
