// `make search NAME=undo`: shows that the generators find real faults. Undoes one fix of mends.ts at a time in a
// scratch copy and runs its generator, which has to fail, and to pass the same input with the fix in place.
// Arguments are words: only faults that contain one of them are tried. --draws N [--seed N] tries N of those.
// Exit code 1 unless all are found.
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { tempFolder } from '../../harness/folders.ts';
import { Random } from '../../harness/random.ts';
import { MENDS, type Mend, placesOf } from './mends.ts';

/** A search is bound by runs, not by time, so that every machine gives the same verdict. */
const MODEL_SCRIPTS = 150;
const MODEL = ['--import', 'tsx', 'test/search/model/run.ts', '--core', '--no-shrink'];
const VITEST = ['node_modules/vitest/vitest.mjs', 'run', '--bail=1', '--maxWorkers=1'];

const { values, positionals: words } = parseArgs({
  allowPositionals: true,
  options: { draws: { type: 'string' }, seed: { type: 'string', default: String(Date.now() % 1e6) } },
});
const root = resolve(import.meta.dirname, '../../..');
const scratch = tempFolder();
/** Commands that have passed with all fixes in place. */
const sound = new Set<string>();

/** Runs Node.js in the copy. `seconds`: processor time, that of its children included. */
function node(args: readonly string[], { timed }: Mend): { passed: boolean; output: string; seconds: number } {
  const env = {
    ...process.env,
    NO_COLOR: '1',
    LC_ALL: 'C',
    ALL_ROUNDS: '1',
    // A generator is known to find its fault with its usual seeds.
    SEED: undefined,
    TIMEFORMAT: '%U %S',
    FULL: timed ? '1' : '',
  };
  const options = { cwd: scratch, env, encoding: 'utf8' } as const;
  const { status, stdout, stderr } = spawnSync(
    'bash',
    ['-c', 'time "$@" 2>&1', '-', process.execPath, ...args],
    options,
  );
  const [user, system] = stderr.trim().split(/\s/).slice(-2).map(Number);
  return { passed: status === 0, output: stdout, seconds: user + system };
}

function attempt(mend: Mend): { found: boolean; text: string } {
  const places = placesOf(mend, join(scratch, 'src'));
  if (places.length !== 1) return { found: false, text: 'stale: its text is not in the sources exactly once' };
  const [file] = places;
  const source = readFileSync(file, 'utf8');
  const search = mend.tests ? [...VITEST, ...mend.tests] : [...MODEL, '--seed=1', `--scripts=${MODEL_SCRIPTS}`];
  const undone = source.split(mend.now).join(mend.before);
  writeFileSync(file, mend.also ? undone.replace(...mend.also) : undone);
  const { passed, output, seconds } = node(search, mend);
  writeFileSync(file, source);
  if (passed) return { found: false, text: 'the generator passed' };
  // A copy that does not compile or start proves nothing.
  const evidence = /--seed (\d+): .*|AssertionError: .*|(?<=FAIL .*\.test\.ts > ).*/.exec(output);
  if (evidence === null) return { found: false, text: `no verdict:\n${output.slice(-1500)}` };
  const control = mend.tests ? search : [...MODEL, `--seed=${evidence[1]}`, '--scripts=1'];
  if (!sound.has(control.join()) && !node(control, mend).passed)
    return { found: false, text: 'it fails with the fix too' };
  sound.add(control.join());
  const text = `${seconds.toFixed(0)} s, ${mend.tests?.[0] ?? 'model'} ${evidence[0].slice(0, 100)}`;
  return { found: true, text };
}

try {
  for (const name of ['src', 'test', 'scripts', 'etc', 'package.json', 'tsconfig.json', 'vitest.config.ts']) {
    cpSync(join(root, name), join(scratch, name), { recursive: true });
  }
  symlinkSync(join(root, 'node_modules'), join(scratch, 'node_modules'));
  const chosen = MENDS.filter(({ fault }) => words.length === 0 || words.some((word) => fault.includes(word)));
  const random = new Random(Number(values.seed));
  while (chosen.length > Number(values.draws ?? MENDS.length)) chosen.splice(random.below(chosen.length), 1);
  let count = 0;
  for (const mend of chosen) {
    const { found, text } = attempt(mend);
    if (found) count++;
    process.stdout.write(`${found ? 'found ' : 'MISSED'} ${mend.fault}\n       ${text}\n`);
  }
  process.stdout.write(`${count} of ${chosen.length} found\n`);
  process.exitCode = count > 0 && count === chosen.length ? 0 : 1;
} finally {
  rmSync(scratch, { recursive: true });
}
