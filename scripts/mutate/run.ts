// `make mutate`: draws mutants from the lines of src/ that have changed since a commit, and tests whether each is
// caught. First, CI's tests run once with a probe in the place of each mutant, which shows the files that reach it.
// Then the mutants take turns, each with its most promising files first, until they are caught or the time is over.
//   --commit C     --count N     --seed N      what is drawn
//   --mutant ID    only this one, with all files that reach it
//   --minutes N    the time for the turns. Every mutant gets its first turn in any case
//   --slack N     a mutant hangs, and so is caught, if its tests take three times as long as usual and N seconds more
//   FILE...        these tests, in place of CI's
// Exit codes: 0 all were caught, 1 some were not, 64 wrong usage.
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { usesBuild } from '../../test/fresh-build.ts';
import { draw, type Mutant, mutantsOf, mutated, probed } from './mutants.ts';
import { git, Sandbox } from './sandbox.ts';

interface TestFile {
  readonly name: string;
  readonly startMs: number;
  endMs: number;
}

/** By the id of a mutant. */
type Reach = ReadonlyMap<string, ReadonlySet<TestFile>>;

interface Trial {
  readonly mutant: Mutant;
  /** The files that reach it, the most promising first. */
  readonly files: readonly TestFile[];
  passed: number;
  /** What has caught it. */
  catcher: string | null;
}

const CI_SUITES = 'quick medium gates';
/** The console runs in a browser, where no probe can write. */
const MUTABLE = /^src\/(?!console\/web\/).*(?<!\.d)\.ts$/;
const NEAR_LINES = 10;
const TRACE_LIMIT_MS = 3 * 3_600_000;
/** Every mutant needs a new dist/. */
const BUILD_MS = 120_000;

const { values, positionals: chosenTests } = parseArgs({
  allowPositionals: true,
  options: {
    commit: { type: 'string', default: '' },
    mutant: { type: 'string', default: '' },
    count: { type: 'string', default: '40' },
    seed: { type: 'string', default: '1' },
    slack: { type: 'string', default: '30' },
    minutes: { type: 'string', default: '30' },
  },
});
const checkout = process.cwd();
/** As at the start, so that the checkout may be edited meanwhile. */
const sources = new Map<string, string>();

function refuse(text: string): never {
  console.error(`mutate: ${text}`);
  process.exit(64);
}

function sourceOf(file: string): string {
  const source = sources.get(file) ?? readFileSync(file, 'utf8');
  sources.set(file, source);
  return source;
}

/** The files that differ from the commit, each with a test for its changed lines. */
function changesSince(commit: string): Map<string, (line: number) => boolean> {
  const changes = new Map<string, (line: number) => boolean>();
  const options = ['--unified=0', '--find-renames', '--no-prefix', '--no-color', '--no-ext-diff'];
  for (const part of git(checkout, 'diff', ...options, commit, '--', 'src', 'test').split(/^diff --git /m)) {
    const hunks = [...part.matchAll(/^@@ \S+ \+(\d+)(?:,(\d+))? @@/gm)].map(([, first, count = 1]) => [+first, +count]);
    const file = /^\+\+\+ (\S+)/m.exec(part)?.[1];
    if (file) changes.set(file, (line) => hunks.some(([first, count]) => line >= first && line < first + count));
  }
  for (const file of git(checkout, 'ls-files', '-oz', '--exclude-standard').split('\0')) changes.set(file, () => true);
  return changes;
}

function chooseMutants(): { mutants: Mutant[]; changed: ReadonlySet<string> } {
  if (values.mutant !== '') {
    const [file] = values.mutant.split(':');
    const all = MUTABLE.test(file) && existsSync(file) ? mutantsOf(file, sourceOf(file)) : [];
    const mutants = all.filter(({ id }) => id === values.mutant);
    if (mutants.length === 0) refuse(`there is no mutant ${values.mutant}; if its line has moved, correct the number`);
    return { mutants, changed: new Set() };
  }
  if (!/^[1-9]\d*$/.test(values.count) || !(Number(values.minutes) >= 0)) refuse('COUNT and MINUTES must be numbers');
  try {
    git(checkout, 'rev-parse', '--verify', `${values.commit}^{commit}`);
  } catch {
    refuse('COMMIT must name the commit from which the changes count, such as the last release');
  }
  const changes = changesSince(values.commit);
  const all = [...changes].flatMap(([file, isChanged]) =>
    MUTABLE.test(file) ? mutantsOf(file, sourceOf(file)).filter(({ line }) => isChanged(line)) : [],
  );
  if (all.length === 0) refuse(`no function in src has changed since ${values.commit}`);
  const mutants = draw(all, values.seed, Number(values.count));
  console.log(`Seed ${values.seed} draws ${mutants.length} of ${all.length} mutants.`);
  return { mutants, changed: new Set(changes.keys()) };
}

/** The mutants of the lines around one, itself included. A test that reaches many of them is about that code. */
function neighboursOf({ file, line }: Mutant): Mutant[] {
  return mutantsOf(file, sourceOf(file)).filter((other) => Math.abs(other.line - line) <= NEAR_LINES);
}

/** Returns the test files that reach each mutant. A file that fails without a mutant does not count. */
async function trace(sandbox: Sandbox, mutants: readonly Mutant[]): Promise<Reach> {
  const files = new Set(mutants.map(({ file }) => file));
  const inFile = (file: string): Mutant[] => mutants.filter((mutant) => mutant.file === file);
  for (const file of files) sandbox.write(file, probed(sourceOf(file), inFile(file), sandbox.log));
  const tests = new Map<string, TestFile>();
  let ended = 0;
  const { errors, isLate } = await sandbox.test({
    files: chosenTests,
    suites: chosenTests.length === 0 ? CI_SUITES : '',
    limitMs: TRACE_LIMIT_MS,
    onEvent: (event) => {
      const test = tests.get(event.file);
      if (event.kind === 'start') tests.set(event.file, { name: event.file, startMs: Date.now(), endMs: Date.now() });
      else if (event.kind === 'end' && test) test.endMs = Date.now();
      else if (event.kind === 'failure' && tests.delete(event.file))
        console.log(`${event.file} is left out, since it fails without a mutant: ${event.name}`);
      if (event.kind === 'end' && ++ended % 50 === 0) console.log(`${ended} test files have run.`);
      return false;
    },
  });
  if (ended === 0 || isLate) refuse(`the tests ${isLate ? 'do not end' : 'have not run'}\n${errors}`);
  for (const file of files) sandbox.write(file, sourceOf(file));
  const reached = new Map(mutants.map(({ id }) => [id, new Set<TestFile>()]));
  for (const line of readFileSync(sandbox.log, 'utf8').match(/^\[.*\]$/gm) ?? []) {
    const [id, file, atMs] = JSON.parse(line) as [string, string, number];
    // A process that was given an environment of its own does not know its test, so all that were running count.
    const isMeant = ({ name, startMs, endMs }: TestFile): boolean =>
      file === '' ? startMs <= atMs && atMs <= endMs : path.join(sandbox.root, name) === file;
    for (const test of [...tests.values()].filter(isMeant)) reached.get(id)?.add(test);
  }
  return reached;
}

function durationOf({ startMs, endMs }: TestFile): number {
  return endMs - startMs;
}

/** Short files first, unless a longer one shares words with the mutant's path, is new, or reaches more around it. */
function byPromise(mutant: Mutant, reached: Reach, changed: ReadonlySet<string>): TestFile[] {
  const words = new Set(mutant.file.split(/\W/).slice(1, -1));
  const around = neighboursOf(mutant);
  const cost = (test: TestFile): number => {
    const shared = new Set(test.name.split(/\W/).filter((word) => words.has(word))).size;
    const share = around.filter(({ id }) => reached.get(id)?.has(test)).length / around.length;
    return (durationOf(test) + 1000) / 4 ** (shared + Number(changed.has(test.name)) + 5 * share);
  };
  return [...(reached.get(mutant.id) ?? [])].sort((a, b) => cost(a) - cost(b));
}

/** Runs the next files of a trial. Each turn has three times as many as the one before. */
async function takeTurn(sandbox: Sandbox, trial: Trial, endMs: number): Promise<void> {
  const { mutant, passed } = trial;
  const batch = trial.files.slice(passed, 3 * passed + 2);
  const files = batch.map(({ name }) => name);
  const paths = files.map((name) => path.join(sandbox.root, name));
  const durations = batch.map(durationOf);
  const usualMs = Math.max(...durations, durations.reduce((sum, ms) => sum + ms) / 4);
  const hangMs =
    3 * usualMs + 1000 * Number(values.slack) + (usesBuild(paths, path.join(sandbox.root, 'test')) ? BUILD_MS : 0);
  const limitMs = passed === 0 ? hangMs : Math.min(hangMs, endMs - Date.now());
  const open = new Set(files);
  sandbox.write(mutant.file, mutated(sourceOf(mutant.file), mutant));
  const { code, isLate, errors } = await sandbox.test({
    files,
    suites: '',
    limitMs,
    onEvent: (event) => {
      if (event.kind === 'failure') trial.catcher ??= `${event.file}: ${event.name}`;
      else if (event.kind === 'end' && open.delete(event.file)) trial.passed++;
      return trial.catcher !== null;
    },
  });
  sandbox.write(mutant.file, sourceOf(mutant.file));
  if (isLate && limitMs === hangMs) trial.catcher ??= `no end after ${Math.round(hangMs / 1000)} s: ${[...open][0]}`;
  else if (!isLate && (code !== 0 || open.size > 0))
    trial.catcher ??= `the run breaks off: ${errors.trim().split('\n').at(-1)}`;
  if (trial.catcher !== null) console.log(`caught    ${mutant.id}  ${trial.catcher}`);
}

function report({ mutant, files, passed }: Trial): void {
  const { id, file, line, about } = mutant;
  const nearest = files.slice(0, 2).map(({ name }) => name);
  console.log(`\nSURVIVED  ${id}  ${about}\n    ${sourceOf(file).split('\n')[line - 1].trim()}`);
  console.log(
    `  ${files.length === 0 ? 'No test reaches it' : `${passed} of ${files.length} test files that reach it have run`}.`,
  );
  console.log(`  make mutate MUTANT=${id}${files.length === 0 ? '' : ` TESTS="${nearest.join(' ')}"`}`);
}

const { mutants, changed } = chooseMutants();
const sandbox = new Sandbox(checkout);
const beganMs = Date.now();
const reached = await trace(sandbox, [...new Map(mutants.flatMap(neighboursOf).map((one) => [one.id, one])).values()]);
console.log(`Finding the tests that reach them took ${Math.round((Date.now() - beganMs) / 1000)} s.`);
const trials = mutants.map((mutant): Trial => {
  return { mutant, files: byPromise(mutant, reached, changed), passed: 0, catcher: null };
});
const endMs = values.mutant === '' ? Date.now() + 60_000 * Number(values.minutes) : Number.POSITIVE_INFINITY;
const hasTurn = ({ catcher, passed, files }: Trial): boolean =>
  catcher === null && passed < files.length && (passed === 0 || Date.now() < endMs);
while (trials.some(hasTurn)) for (const trial of trials) if (hasTurn(trial)) await takeTurn(sandbox, trial, endMs);
const survivors = trials.filter(({ catcher }) => catcher === null);
for (const trial of survivors) report(trial);
const minutes = Math.round((Date.now() - beganMs) / 60_000);
console.log(`\n${trials.length - survivors.length} caught, ${survivors.length} survived, in ${minutes} min`);
process.exit(survivors.length === 0 ? 0 : 1);
