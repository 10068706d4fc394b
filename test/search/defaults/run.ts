// `make search NAME=defaults`: bursts, outages and restarts for each kind of source and receiver, with default keys.
//   npx tsx test/search/defaults/run.ts [--scenes N] [--seed N] [--burst MESSAGES] [--patience SECONDS] [--main FILE]
// Each seed draws a scene and a flood. --main names the built command of another checkout.
import { parseArgs } from 'node:util';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { play } from './play.ts';
import { drawFlood, drawScene } from './scene.ts';

const { values } = parseArgs({
  options: {
    scenes: { type: 'string', default: '100' },
    seed: { type: 'string', default: '1' },
    burst: { type: 'string', default: '20000' },
    patience: { type: 'string', default: '45' },
    main: { type: 'string' },
  },
});
const program = values.main === undefined ? await gatewayProgram() : { main: values.main, remove: () => {} };
const first = Number(values.seed);
for (let seed = first; seed < first + Number(values.scenes); seed++)
  for (const scene of [drawScene(seed, Number(values.burst)), drawFlood(seed)]) {
    const outcome = await play(program, scene, Number(values.patience) * 1000);
    const { steps, ...setting } = scene;
    const isFaulty = outcome.complaints.length > 0;
    console.log(JSON.stringify({ seed, ...setting, ...outcome, ...(isFaulty ? { steps } : {}) }));
    if (isFaulty) process.exitCode = 1;
  }
program.remove();
