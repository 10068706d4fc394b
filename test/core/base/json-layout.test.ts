// JSON laid out for a reader: as JSON.stringify does it, but with the document's own digits and a bounded size.
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { layOutJson } from '../../../src/core/base/text/json-layout.ts';

test('any document is laid out as by JSON.stringify', () => {
  fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 5, stringUnit: 'binary' }), fc.constantFrom(0, 2), (value, indent) => {
      expect(layOutJson(JSON.stringify(value, null, '\t'), indent)).toBe(JSON.stringify(value, null, indent));
    }),
    { seed: 1 },
  );
});

test('numbers keep their digits and members their order; escaped letters become readable', () => {
  const json = '{"t":1780000000123456789,"2":[21.0,1E400,-0,0.10000000000000000001],"t":"\\u6e29\\"]"}';
  expect(layOutJson(json, 0)).toBe(json.replace('\\u6e29', '温'));
});

test('deep nesting is shown whole, in little more than its own size', () => {
  const json = `${'['.repeat(2500)}1,2${']'.repeat(2500)}`;
  const text = layOutJson(json, 2);
  expect(text.replace(/\s/g, '')).toBe(json);
  expect(text.length).toBeLessThan(6000);
});
