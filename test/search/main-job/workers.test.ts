// SEED=N draws other stories, and ALL_ROUNDS=1 more of them.
import { afterAll, expect, test } from 'vitest';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { rounds } from '../../harness/rounds.ts';
import { playWorkers } from './workers.ts';

const program = await gatewayProgram();
afterAll(() => program.remove());

const first = Number(process.env.SEED ?? 1);
test.concurrent.for(Array.from({ length: rounds(12, 96) }, (_, i) => first + i))(
  'processes that hang, lag and are killed lose no acknowledged reading, with seed %i',
  async (seed) => {
    const { told, faults } = await playWorkers(program, seed);
    expect(faults, told.join('\n')).toEqual([]);
  },
);
