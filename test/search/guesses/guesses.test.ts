// Keeps the list of guesses in step with src. `make search NAME=guesses` forces them.
import { expect, test } from 'vitest';
import { forcedSources } from './forcing.ts';
import { GUESSES } from './guesses.ts';

test('every listed guess is found in src, and still compiles when it is forced', () => {
  expect([...forcedSources().values()].join().match(/forceGuess\(/g)).toHaveLength(GUESSES.length);
});

test('a guess whose code has changed is named', () => {
  expect(() => forcedSources([{ ...GUESSES[0], code: '«no such code»' }])).toThrow('0 times: «no such code»');
});
