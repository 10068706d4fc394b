// Below their bound, the guards on errors in loops change no result and no error of the CEL library.
import { parse } from '@marcbachmann/cel-js';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Expression, Expressions, type Scope } from '../../../src/features/rules/expression.ts';

const compile = (source: string) => new Expressions().compile(source) as Expression;

function outcome(evaluate: () => unknown): unknown {
  try {
    return evaluate();
  } catch (error) {
    return (error as Error).message.split('\n')[0];
  }
}

const item = fc.constantFrom<unknown>({ ok: true }, { ok: false }, { ok: 1 }, { ok: 'yes' }, {});
const rows = fc.array(fc.array(item, { maxLength: 4 }), { minLength: 1, maxLength: 4 });

test.each([
  'payload[0].exists(x, x.ok)',
  'payload[0].all(x, x.ok)',
  'payload[0].filter(x, has(x.ok)).all(x, x.ok)',
  'payload.exists(row, row.all(x, x.ok))',
  'payload.all(row, row.exists(x, x.ok) || size(row) == 2)',
  'payload.map(row, (row + row).exists(x, x.ok && true))',
])('%s', (source) => {
  const plain = parse(source);
  fc.assert(
    fc.property(fc.array(rows, { minLength: 3, maxLength: 3 }), (payloads) => {
      const guarded = compile(source);
      for (const payload of payloads)
        expect(outcome(() => guarded.evaluate({ payload } as Scope))).toEqual(outcome(() => plain({ payload })));
    }),
    { numRuns: 60 },
  );
});

test('exists() finds a true value behind any number that are not bool', () => {
  const payload = [...Array(19_000).fill(null), true];
  expect(compile('payload.exists(x, x)').evaluate({ payload } as Scope)).toBe(true);
});

test('a loop can range over an object literal with the key "constructor"', () => {
  const loop = compile('{"constructor": 1}.exists(key, key == payload)');
  expect(loop.evaluate({ payload: 'constructor' } as Scope)).toBe(true);
});
