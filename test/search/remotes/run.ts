// `make search NAME=remotes`: what an MQTT bridge delivers must depend on neither load (load.ts) nor the remote's make
// (picky.ts), and an outage must leave both sides with the same values (conflicts.ts).
//   run.ts [--stories N] [--seed N] [--only load|picky|conflicts] [--against COMMIT]...
// --against also plays each picky remote with that release.
import { parseArgs } from 'node:util';
import { Random } from '../../harness/random.ts';
import { checkOut } from '../../upgrade/checkout.ts';
import { judgeConflicts } from './conflicts.ts';
import { judgeLoad } from './load.ts';
import { judgePicky } from './picky.ts';

const { values } = parseArgs({
  options: {
    stories: { type: 'string', default: '500' },
    seed: { type: 'string', default: '1' },
    only: { type: 'string' },
    against: { type: 'string', multiple: true, default: [] },
  },
});
const releases = await Promise.all(values.against.map((commit) => checkOut(commit)));
const plays = (judge: string): boolean => (values.only ?? judge) === judge;
let breaches = 0;
const report = (breach: string | null): unknown => breach !== null && console.log(`${++breaches}. ${breach}`);
for (let seed = Number(values.seed); seed < Number(values.seed) + Number(values.stories); seed++) {
  // The pauses between logins are drawn.
  const random = new Random(seed);
  Math.random = () => random.next() / 2 ** 32;
  if (plays('load')) report(await judgeLoad(seed));
  if (plays('conflicts')) report(await judgeConflicts(seed));
  if (plays('picky'))
    report(
      await judgePicky(
        seed,
        releases.map(({ tree }) => tree),
      ),
    );
}
for (const release of releases) release.remove();
console.log(`${values.stories} stories, ${breaches} breaches`);
process.exit(breaches === 0 ? 0 : 1);
