// Compares this tree with the last two releases: [--draws N] [--seed N] [--jobs N]. With --build COMMIT, it compares
// that commit with them instead, and --against COMMIT chooses other releases. Further arguments are single seeds. Of
// every twenty seeds, one draws a storm of connections, one a source that cannot wait, and the others a slow receiver.
import { parseArgs } from 'node:util';
import { gatewayProgram, type Program } from '../../harness/kill-gateway.ts';
import { checkOut } from '../../upgrade/checkout.ts';
import { RELEASES } from '../../upgrade/stored.ts';
import { regressions } from './judge.ts';
import { sceneOf } from './scene.ts';
import { sourceOf, sourceRegressions } from './source.ts';
import { stormOf, stormRegressions } from './storm.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    draws: { type: 'string', default: '500' },
    seed: { type: 'string', default: String(Date.now() % 1e6) },
    jobs: { type: 'string', default: '3' },
    build: { type: 'string' },
    against: { type: 'string', multiple: true, default: RELEASES.slice(-2) },
  },
});
const drawn = Array.from({ length: Number(values.draws) }, (_, i) => Number(values.seed) + i);
const seeds = positionals.length > 0 ? positionals.map(Number) : drawn;
const build = await (values.build === undefined ? gatewayProgram() : checkOut(values.build));
const releases = new Map<string, Program>();
for (const commit of values.against) if (commit !== values.build) releases.set(commit, await checkOut(commit));

const isStorm = (seed: number): boolean => seed % 20 === 0;

function compare(seed: number): [drawn: object, found: Promise<string[]>] {
  if (isStorm(seed)) return [stormOf(seed), stormRegressions(stormOf(seed), build, releases)];
  if (seed % 20 === 10) return [sourceOf(seed), sourceRegressions(sourceOf(seed), build, releases)];
  return [sceneOf(seed), regressions(sceneOf(seed), build, releases)];
}

let [played, failed] = [0, 0];
async function work(left: Iterable<number>): Promise<void> {
  for (const seed of left) {
    const [scene, comparison] = compare(seed);
    const found = await comparison.catch((error) => [String(error).slice(0, 2000)]);
    if (found.length > 0) console.log(`seed ${seed}: ${found.join('; ')}\n  ${JSON.stringify(scene)}`);
    failed += Math.sign(found.length);
    if (++played % 50 === 0 || played === seeds.length)
      console.log(`${played} draws from seed ${seeds[0]}: ${failed} failed`);
  }
}
// Behind another job's burst, a client of a storm would not leave at once, and a receiver would miss the few seconds of
// a stop. So these have the event loop to themselves.
const playsAlone = (seed: number): boolean => isStorm(seed) || sceneOf(seed).stop === 'reads';
const others = seeds.filter((seed) => !playsAlone(seed)).values();
await Promise.all(Array.from({ length: Number(values.jobs) }, () => work(others)));
await work(seeds.filter(playsAlone));
for (const program of [build, ...releases.values()]) program.remove();
process.exitCode = Math.sign(failed);
