// The long form of the chaos test: `npx tsx test/search/chaos/run.ts [--rounds 300] [--seed N] [--faults kill,stop]
// [--report FILE]`, or `make search NAME=chaos`. --engine native, disk (a real one that fails), batches, batch-disks
// (both together) or aedes (over Redis) runs only one.
// --source DIR builds the gateway of another checkout, --go-on continues after a violation; both are for comparisons.
// Exit code 1 if a guarantee was violated; the output names it and the seed that reproduces the faults.

import { appendFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { canMount } from '../../harness/mounts.ts';
import { Chaos, type ChaosOptions, FAULTS, type Outcome } from './chaos.ts';
import { BATCH_DISK_FAULTS, BATCH_FAULTS, BatchChaos, type BatchFault } from './chaos-batches.ts';
import { DISK_FAULTS, DiskChaos } from './chaos-disk.ts';
import { REDIS_FAULTS, RedisChaos } from './chaos-redis.ts';

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '300' },
    seed: { type: 'string', default: String(Date.now() % 1_000_000) },
    settle: { type: 'string', default: '10' },
    faults: { type: 'string' },
    engine: { type: 'string' },
    report: { type: 'string' },
    source: { type: 'string' },
    'go-on': { type: 'boolean', default: false },
  },
});
const seed = Number(values.seed);
const settleEvery = Number(values.settle);
const program = await gatewayProgram(values.source);
const tell = (line: object): void => {
  const text = JSON.stringify(line);
  process.stdout.write(`${text}\n`);
  if (values.report !== undefined) appendFileSync(values.report, `${text}\n`);
};
/** Runs the rounds of one engine, if it is selected and supports any of the selected faults. */
async function run<F extends string>(
  engine: string,
  all: readonly F[],
  Harness: new (options: ChaosOptions<F>) => { run(): Promise<Outcome> },
): Promise<void> {
  const faults = all.filter((fault) => values.faults?.split(',').includes(fault) ?? true);
  if ((values.engine ?? engine) !== engine || faults.length === 0) return;
  const outcome = await new Harness({
    program,
    seed,
    rounds: Number(values.rounds),
    settleEvery,
    faults,
    goOn: values['go-on'],
    told: (round, fault, tally) => {
      if (round % settleEvery === 0) tell({ engine, seed, round, fault, ...tally });
    },
  }).run();
  tell({ engine, seed, ...outcome });
  process.exitCode ||= outcome.faults.length > 0 ? 1 : 0;
}

try {
  await run('native', FAULTS, Chaos);
  await run<BatchFault>('batches', BATCH_FAULTS, BatchChaos);
  if (canMount()) {
    await run('disk', DISK_FAULTS, DiskChaos);
    await run<BatchFault>('batch-disks', [...BATCH_DISK_FAULTS, 'kill', 'kill hub', 'flap'], BatchChaos);
  } else tell({ engine: 'disk, batch-disks', skipped: 'they need root and loop devices' });
  await run('aedes', REDIS_FAULTS, RedisChaos);
  if (process.exitCode === undefined) throw new Error('no such engine or faults');
} finally {
  program.remove();
}
