// A worker on `tidegate/nng` for library-work.ts. It notes each step of its function in a file, and closes on SIGTERM.
//   library-worker URL FILE SEED
import { openSync, writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { dial } from '../../../src/tools/library/nng/nng.ts';
import { Random } from '../../harness/random.ts';

const [url, file, seed] = process.argv.slice(2);
const [random, steps] = [new Random(Number(seed)), openSync(file, 'a')];
const note = (step: string, job: unknown = '') => writeSync(steps, `${process.pid} ${step} ${job}\n`);
const outage = new Error('outage');
const socket = await dial('rep0', url, { onError: (error) => error === outage || note('error', error) });
process.once('SIGTERM', () => socket.close({ timeoutMs: 60_000 }));
note('ready');

async function work(job: Buffer): Promise<void> {
  note('begin', job);
  await sleep(random.below(50) === 0 ? 150 : random.below(3));
  const fails = random.below(100) === 0;
  note(fails ? 'throw' : 'commit', job);
  if (fails) throw outage;
}
await socket.serve(work, { concurrency: random.pick([2, 8, 64]) });
