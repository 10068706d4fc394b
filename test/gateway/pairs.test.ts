// On the wire, a reload from A to B behaves like a restart on B, and a reload that fails in any part like A.
// More pairs: PAIRS=500 npx vitest run test/gateway/pairs.test.ts; FIRST_PAIR is the first seed.
import { expect, test } from 'vitest';
import { freePort } from '../harness/port.ts';
import { rounds } from '../harness/rounds.ts';
import { comparePair } from './pairs.ts';

const { PAIRS = rounds(2, 6), FIRST_PAIR = '1' } = process.env;
const seeds = Array.from({ length: Number(PAIRS) }, (_, i) => Number(FIRST_PAIR) + i);

test.each(seeds)('a reload equals a restart, and a failed one changes nothing: pair %i', async (seed) => {
  const ports = [await freePort(), await freePort(), await freePort(), await freePort()];
  const { about, got, wanted } = await comparePair(seed, ports);
  expect(got, about).toEqual(wanted);
});
