// Looks at a site in every way that claims to change nothing: [--seed N] [--all] [--build COMMIT] [WORD...]. It plays
// scenes in which every pair of values occurs, or with --all every scene. Words, such as "stopped", select among them.
import { parseArgs } from 'node:util';
import { removeTempFolders } from '../../harness/folders.ts';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { Random } from '../../harness/random.ts';
import { checkOut } from '../../upgrade/checkout.ts';
import { coveringPairs } from '../places/cases.ts';
import { ALL_SCENES, differences } from './play.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seed: { type: 'string', default: '1' }, all: { type: 'boolean' }, build: { type: 'string' } },
});
const chosen = ALL_SCENES.filter((one) => positionals.every((word) => Object.values(one).map(String).includes(word)));
const scenes = values.all ? chosen : coveringPairs(chosen, new Random(Number(values.seed)));
const program = await (values.build === undefined ? gatewayProgram() : checkOut(values.build));
let failed = 0;
for (const scene of scenes) {
  const found = await differences(program, scene).catch((error) => [String(error)]);
  console.log([`${found.length > 0 ? 'FAILED' : 'ok'} ${Object.values(scene).join(' ')}`, ...found].join('\n  '));
  failed += Math.sign(found.length);
}
console.log(`${scenes.length} scenes from seed ${values.seed}: ${failed} failed`);
program.remove();
removeTempFolders();
process.exitCode = Math.sign(failed);
