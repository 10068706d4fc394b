// `make bench-check COMMIT=...`: compares the working tree with an older commit to catch performance regressions.
//   npx tsx test/bench/check.ts COMMIT [--only NAME[,NAME]] [--rounds N] [--seconds N] [--least RATIO]
// Both are built, the commit in a temporary worktree, and measured alternately. A load fails if the ratios for
// throughput and for CPU time per message are both below the minimum: a real regression affects both, while a busy
// machine rarely distorts both medians. A fleet load has a fixed rate, and fails on processor time or peak memory.
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { checkout } from './checkout.ts';
import { type Contender, compareFleet, FLEET_LOADS, shipped } from './fleet.ts';
import type { FleetFigures, FleetLoad } from './fleet-load.ts';
import { measure, median, perMessageUs, type Sample, SCENARIOS, type Scenario } from './scenarios.ts';
import { Server } from './server.ts';

const root = path.dirname(path.dirname(path.dirname(fileURLToPath(import.meta.url))));

/** The default loads: one of each kind. */
const CHECKED = [
  'one',
  'topics',
  'qos1',
  'qos2',
  'v5',
  'fanout',
  'fanin',
  'mesh',
  'crowd',
  '1k',
  '16k',
  '256k',
  'single',
  'mqtt2nng',
  'nng2mqtt',
  'fleet-small',
  'fleet-qos0',
  'fleet-10k',
  'fleet-flat',
  'fleet-nng',
];

interface Verdict {
  readonly rate: number;
  readonly cost: number;
  readonly wrong: number;
  readonly rounds: number;
}

/** A load that looks slower is measured for up to this many times the rounds; all of them count. */
const MOST_BATCHES = 4;
/** A process compiles its hot path again when the load changes, which would hide a part of a difference. */
const WARM_UP_SECONDS = 0.5;

/** Medians of the ratios within each round, because the machine's speed drifts between rounds. */
function compare(now: readonly Sample[], before: readonly Sample[]): Verdict {
  const ratio = (of: (sample: Sample) => number): number => median(now.map((one, n) => of(one) / of(before[n])));
  const wrong = now.reduce((sum, { result }) => sum + result.lost + result.disorder, 0);
  const rate = ratio(({ result }) => result.receivedPerSecond);
  return { rate, cost: 1 / ratio(perMessageUs), wrong, rounds: now.length };
}

function isSlower({ rate, cost }: Verdict, least: number): boolean {
  return Math.max(rate, cost) < least;
}

/**
 * Each round of a batch has its own pair of processes. Two processes of one build can differ by a fifth for as long as
 * they run, which more rounds on the same pair would only confirm.
 */
async function rounds(
  pairs: readonly Server[][],
  scenario: Scenario,
  seconds: number,
  least: number,
): Promise<Verdict> {
  const count = pairs.length;
  const samples: Sample[][] = [[], []];
  for (let round = 1; ; round++) {
    const servers = pairs[round % count];
    if (round <= count) await Promise.all(servers.map((server) => measure(server, scenario, WARM_UP_SECONDS)));
    // Alternate the order: the second run gets warmer caches and a busier machine.
    for (const n of round % 2 === 1 ? [0, 1] : [1, 0]) samples[n].push(await measure(servers[n], scenario, seconds));
    if (round % count !== 0) continue;
    const verdict = compare(samples[0], samples[1]);
    if (!isSlower(verdict, least) || round === MOST_BATCHES * count) return verdict;
  }
}

/** As rounds(), for a fleet. Both builds are equally cold, and many rounds tell more than a long warm-up. */
async function fleetRounds(both: readonly Contender[], load: FleetLoad, batch: number, seconds: number, least: number) {
  const pairs: [now: FleetFigures, before: FleetFigures][] = [];
  for (;;) {
    const swapped = pairs.length % 2 === 1;
    const [first, second] = await compareFleet(
      swapped ? both.toReversed() : both,
      { ...load, warmUpMs: 2000 },
      1,
      seconds,
    );
    if (first === null || second === null) throw new Error(`${load.name} was not measured`);
    const count = pairs.push(swapped ? [second, first] : [first, second]);
    if (count % batch !== 0) continue;
    const cost = median(pairs.map(([now, before]) => before.messageUs / now.messageUs));
    const memory = median(pairs.map(([now, before]) => before.peakMb / now.peakMb));
    const lost = pairs.reduce((sum, [now]) => sum + now.lost, 0);
    if (Math.min(cost, memory) >= least || count === MOST_BATCHES * batch) return { cost, memory, lost, count };
  }
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      only: { type: 'string' },
      rounds: { type: 'string', default: '7' },
      seconds: { type: 'string', default: '1.5' },
      least: { type: 'string', default: '0.93' },
    },
  });
  const [commit] = positionals;
  if (commit === undefined) throw new Error('which commit? make bench-check COMMIT=...');
  const least = Number(values.least);
  const names = values.only?.split(',') ?? CHECKED;
  const fleets = FLEET_LOADS.filter(({ name }) => names.includes(name));
  const scenarios = names
    .filter((name) => !fleets.some((load) => load.name === name))
    .map((name) => {
      const found = SCENARIOS.find((scenario) => scenario.name === name);
      if (found === undefined) throw new Error(`no such scenario: ${name}`);
      if (found.variant !== undefined) throw new Error(`${name} needs a gateway of its own: only in make bench`);
      return found;
    });
  const older = checkout(commit);
  const pairs: Server[][] = Array.from({ length: Number(values.rounds) }, () => []);
  const slower: string[] = [];
  try {
    for (const pair of pairs) {
      for (const folder of [root, older.folder]) {
        const server = await Server.gateway(folder, []);
        pair.push(server);
        await server.start();
      }
    }
    console.log(
      `${'load'.padEnd(10)} throughput  processor time  rounds   (ratios to ${commit}; above 1 = better now)`,
    );
    for (const scenario of scenarios) {
      const verdict = await rounds(pairs, scenario, Number(values.seconds), least);
      const bad = isSlower(verdict, least) || verdict.wrong > 0;
      if (bad) slower.push(scenario.name);
      const lost = verdict.wrong > 0 ? `  ${verdict.wrong} lost or out of order` : '';
      const text = `${verdict.rate.toFixed(2).padStart(10)} ${verdict.cost.toFixed(2).padStart(15)}`;
      console.log(
        `${scenario.name.padEnd(10)} ${text}${String(verdict.rounds).padStart(8)}${bad ? '   SLOWER' : ''}${lost}`,
      );
    }
    const both = [shipped(root), shipped(older.folder)];
    for (const load of fleets) {
      const { cost, memory, lost, count } = await fleetRounds(
        both,
        load,
        Number(values.rounds),
        Number(values.seconds),
        least,
      );
      const bad = Math.min(cost, memory) < least || lost > 0;
      if (bad) slower.push(load.name);
      const text = `processor time ${cost.toFixed(2)}, peak memory ${memory.toFixed(2)}, ${lost} lost, ${count} rounds`;
      console.log(`${load.name.padEnd(14)} ${text}${bad ? '   WORSE' : ''}`);
    }
  } finally {
    for (const server of pairs.flat()) await server.stop();
    older.remove();
  }
  if (slower.length > 0) {
    console.log(`slower than ${commit}: ${slower.join(', ')}`);
    process.exitCode = 1;
  }
}

await main();
