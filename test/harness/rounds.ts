// How much of a generator or of a costly table a run tries. Ordinary runs take a sample; `make test-full` sets
// ALL_ROUNDS and takes all.

const isFull = (): boolean => process.env.ALL_ROUNDS === '1';

export function rounds(some: number, all: number): number {
  return isFull() ? all : some;
}

/**
 * One row in `every`, and at least one. SEED=N takes other rows, and so does `shift`, with which the columns of a
 * matrix cover all its rows between them.
 */
export function sampled<T>(rows: readonly T[], every: number, shift = 0): T[] {
  const step = isFull() ? 1 : Math.min(every, rows.length);
  const first = Math.abs(Number(process.env.SEED ?? 1) - 1 + shift) % step;
  return rows.filter((_, i) => i % step === first);
}
