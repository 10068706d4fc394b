// Plays the tables of places and of bystanders: the sized cases, and cells that cover all pairs of values.
//   --seed N      chooses the cells        --all         every cell, instead of all pairs
//   --only REGEX  on the names of cases    --commit C    the gateway of that commit
//   --jobs N      cases side by side       --log         prints the gateway's log for a failure
//   --repeat N    plays each case N times
import { parseArgs } from 'node:util';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { Random } from '../../harness/random.ts';
import { checkOut } from '../../upgrade/checkout.ts';
import { playBystander } from './bystander.ts';
import { BYSTANDER_CELLS, bystanderName, bystanderPairs, USUAL_BYSTANDERS } from './bystander-cases.ts';
import { ALL_CELLS, allPairs, excused, nameOf, SIZED_CASES } from './cases.ts';
import { compileTools, playPlace } from './play.ts';

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    all: { type: 'boolean' },
    only: { type: 'string', default: '' },
    commit: { type: 'string' },
    jobs: { type: 'string', default: '12' },
    repeat: { type: 'string', default: '1' },
    log: { type: 'boolean' },
  },
});
const cells = values.all ? ALL_CELLS : allPairs(new Random(Number(values.seed)));
const bystanders = values.all ? BYSTANDER_CELLS : bystanderPairs(new Random(Number(values.seed)));
const program = await (values.commit === undefined ? gatewayProgram() : checkOut(values.commit));
const tools = await compileTools();
const cases = [
  ...[...SIZED_CASES, ...cells].map((one) => ({
    name: nameOf(one),
    allowed: excused(one) as string[],
    play: () => playPlace(one, program, tools.folder),
  })),
  ...[...USUAL_BYSTANDERS, ...bystanders].map((one) => ({
    name: bystanderName(one),
    allowed: [] as string[],
    play: () => playBystander(one, program, tools.folder),
  })),
].flatMap((one) =>
  new RegExp(values.only).test(one.name) ? Array.from({ length: Number(values.repeat) }, () => one) : [],
);
const counts = { passed: 0, excused: 0, FAILED: 0 };

async function playRest(): Promise<void> {
  for (let one = cases.shift(); one !== undefined; one = cases.shift()) {
    const { broken, detail, log } = await one.play();
    const { allowed } = one;
    const verdict =
      broken.length === 0 ? 'passed' : broken.every((name) => allowed.includes(name)) ? 'excused' : 'FAILED';
    counts[verdict]++;
    console.log(`${verdict}\t${one.name}\t${[detail, ...broken].join(', ')}`);
    if (verdict === 'FAILED' && values.log) console.log(log);
  }
}

const ends = await Promise.allSettled(Array.from({ length: Number(values.jobs) }, playRest));
program.remove();
tools.remove();
for (const end of ends) if (end.status === 'rejected') throw end.reason;
console.log(`${counts.passed} passed, ${counts.excused} excused by exceptions 2, 17 and 18, ${counts.FAILED} failed`);
process.exitCode = Number(counts.FAILED > 0);
