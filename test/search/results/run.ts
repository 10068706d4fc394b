// `make search NAME=results`: the results of rules on a full store, for every receiver and `overflow` key.
//   npx tsx test/search/results/run.ts [--rounds N] [--seed N] [--receiver NAME]
import { parseArgs } from 'node:util';
import { Random } from '../../harness/random.ts';
import { CHAINS, judged, OVERFLOWS, RECEIVERS } from './scene.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '6' },
    seed: { type: 'string', default: '1' },
    receiver: { type: 'string' },
  },
});
const random = new Random(Number(values.seed));
for (let round = 0; round < Number(values.rounds); round++)
  for (const receiver of values.receiver === undefined ? Object.keys(RECEIVERS) : [values.receiver])
    for (const overflow of OVERFLOWS) {
      const scene = {
        receiver,
        overflow,
        chain: random.pick(Object.keys(CHAINS)),
        byKey: random.below(2) === 0,
        qos: random.pick([1, 2] as const),
        storeKb: random.pick([4096, 8192]),
        payloadBytes: random.pick([10_000, 40_000]),
        window: random.pick([1, 5]),
      };
      const outcome = await judged(scene);
      console.log(JSON.stringify({ ...scene, ...outcome }));
      if (outcome.complaints.length > 0) process.exitCode = 1;
    }
