// Copies of short pieces: src/core/base/bytes/words.ts.
import { expect, test } from 'vitest';
import { copyWords, WordView } from '../../../src/core/base/bytes/words.ts';

test('copyWords copies any number of bytes between any offsets, with or without views', () => {
  const source = Buffer.from(Array.from({ length: 1000 }, (_, i) => (i * 7) & 255));
  // At a non-zero offset in its memory, like most buffers.
  const target = Buffer.alloc(2000).subarray(100, 1100);
  const from = new WordView();
  const to = new WordView();
  for (const bytes of [0, 1, 7, 8, 12, 13, 16, 20, 63, 64, 65, 255, 256, 257, 700]) {
    for (const offset of [0, 1, 3, 8]) {
      for (let again = 0; again < 3; again++) {
        target.fill(0xaa);
        copyWords(source, from, offset, target, to, 5 + offset, bytes);
        const expected = Buffer.alloc(1000, 0xaa);
        source.copy(expected, 5 + offset, offset, offset + bytes);
        expect(target.equals(expected)).toBe(true);
      }
    }
  }
});
test('a view follows the buffer it is asked for', () => {
  const view = new WordView();
  const [a, b] = [Buffer.alloc(8, 1), Buffer.alloc(8, 2)];
  expect(view.of(a)).toBeNull();
  expect(view.of(a)?.getUint8(0)).toBe(1);
  expect(view.of(b)).toBeNull();
  expect(view.of(b)?.getUint8(0)).toBe(2);
  view.clear();
  expect(view.of(b)).toBeNull();
});

test('bytes that read as NaN, infinity, -0 or a subnormal number are copied unchanged, also by optimised code', () => {
  const patterns = [
    '7ff0000000000001',
    'fff7fffffff7ffff',
    '7ff8000000000123',
    'ffffffffffffffff',
    '7ff0000000000000',
    '8000000000000000',
    '0000000000000001',
    '800fffffffffffff',
  ];
  const source = Buffer.from(patterns.join(''), 'hex').swap64();
  const target = Buffer.alloc(source.length);
  const [from, to] = [new WordView(), new WordView()];
  let wrong = 0;
  for (let i = 0; i < 200_000; i++) {
    copyWords(source, from, 0, target.fill(0xaa), to, 0, source.length);
    if (!target.equals(source)) wrong++;
  }
  expect(wrong).toBe(0);
});
