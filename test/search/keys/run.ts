// `make search NAME=keys`: all keys in all modes (sweep.ts, reverse.ts) and all values (values.ts), with their figures.
// Exits 1 at any fault.
// Usage: run.ts [--against COMMIT] [--only PATTERN] [--patience MS]
import { parseArgs } from 'node:util';
import { leavesOf } from './changes.ts';
import { MODES } from './modes.ts';
import { reverse } from './reverse.ts';
import { openSubject } from './subject.ts';
import { sweep } from './sweep.ts';
import { TRIALS, tryValue } from './values.ts';
import { World } from './world.ts';

const text = { type: 'string' } as const;
const given = parseArgs({ options: { against: text, only: text, patience: text } }).values;
const [only, patienceMs] = [new RegExp(given.only ?? ''), Number(given.patience ?? 10_000)];
const [subject, world] = [await openSubject(given.against), await World.open()];
const neverRead = new Set([...leavesOf(subject.root, {}, [])].map(({ name }) => name));
const keyCount = neverRead.size;
const [ofKeys, ofValues] = [new Map<string, number>(), new Map<string, number>()];
const claims = { unbuilt: 0, compared: 0 };
let faults = 0;

function count(counts: Map<string, number>, outcome: string): void {
  counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
}

function fault(where: string, outcome: string, what: readonly string[]): void {
  faults += what.length;
  if (what.length > 0) console.log(`${where}: ${outcome}: ${what.join(' ')}`);
}

const modes = MODES.filter(({ name }) => only.test(`key ${name}`));
const trials = TRIALS.filter(({ key }) => only.test(`value ${key}`));
const jobs = [
  ...modes.map((mode) => async () => {
    const verdicts = await sweep(subject, world, mode, patienceMs);
    if (verdicts === null) return console.log(`${mode.name}: left out, because its server is not installed`);
    for (const { key, outcome } of verdicts) {
      count(ofKeys, outcome);
      if (outcome === 'read' || outcome === 'late') neverRead.delete(key);
    }
    const inBlock = (key: string): string => key.split('.').slice(mode.blocks[0].split('.').length).join('.');
    for (const wrong of ['lost', 'unread'])
      fault(
        mode.name,
        wrong,
        verdicts.flatMap(({ key, outcome }) => (outcome === wrong ? inBlock(key) : [])),
      );
  }),
  ...trials.map((trial) => async () => {
    const outcomes: string[] = [];
    for (const value of trial.values) outcomes.push(await tryValue(subject, world, trial, value, patienceMs));
    for (const outcome of outcomes) count(ofValues, outcome);
    for (const wrong of ['fails silently', 'advice refused'])
      fault(
        trial.key,
        wrong,
        trial.values.filter((_, i) => outcomes[i] === wrong),
      );
  }),
].values();

async function work(): Promise<void> {
  for (const job of jobs) await job();
}
try {
  await Promise.all([work(), work()]);
  // One at a time, because the servers of the world cannot tell which gateway has called them.
  for (const mode of MODES.filter(({ name }) => only.test(`reverse ${name}`))) {
    const result = await reverse(subject, world, mode, patienceMs);
    claims.unbuilt += result?.unbuilt ?? 0;
    claims.compared += result?.compared ?? 0;
    for (const one of result?.faults ?? []) fault(mode.name, 'has an effect', [one]);
  }
} finally {
  await world.close();
  subject.remove();
}
const figures = (counts: Map<string, number>): string => [...counts].map(([what, n]) => `${n} ${what}`).join(', ');
console.log(`${keyCount} keys, ${modes.length} modes: ${figures(ofKeys)}`);
console.log(`values of ${trials.length} keys: ${figures(ofValues)}`);
console.log(`said to have no effect: ${claims.unbuilt} not built, ${claims.compared} compared by their peers`);
if (modes.length === MODES.length) console.log(`read in no mode: ${[...neverRead].join(' ')}`);
process.exit(faults > 0 ? 1 : 0);
