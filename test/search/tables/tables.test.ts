// A short run of the search, with the built command and SQLite.
import { expect, it, onTestFinished } from 'vitest';
import { sqlite } from '../../features/tables/databases.ts';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { Random } from '../../harness/random.ts';
import { rounds, sampled } from '../../harness/rounds.ts';
import { DELETING_SCENES, rowsUnderDeleting } from './deleting.ts';
import { rowsUnderFaults } from './faults.ts';

it.each([
  { qos: 2, gateways: 1, keepRows: 0 },
  { qos: 1, gateways: 2, keepRows: 300 },
] as const)('each reading has one row, in order, whatever strikes: %o', async (scene) => {
  const [program, db] = [await gatewayProgram(), await sqlite()];
  onTestFinished(async () => {
    await db.stop();
    program.remove();
  });
  const outcome = await rowsUnderFaults(program, db, new Random(Number(process.env.SEED ?? 1)), rounds(6, 40), scene);
  expect(outcome.complaints).toEqual([]);
  expect(outcome.readings).toBeGreaterThan(100);
});

it.each(sampled(DELETING_SCENES, 3))('no row is deleted early, whatever the clocks and keys: %o', async (scene) => {
  const db = await sqlite();
  onTestFinished(() => db.stop());
  const outcome = await rowsUnderDeleting(db, new Random(Number(process.env.SEED ?? 1)), rounds(15, 60), scene);
  expect(outcome.complaints).toEqual([]);
});
