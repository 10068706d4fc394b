// Pages of long lists, targets and queries: the pure parts.
import { describe, expect, test } from 'vitest';
import { strictBase64 } from '../../../../src/core/base/bytes/base64.ts';
import { collect, walk } from '../../../../src/tools/admin/api/paging.ts';
import { asText, payloadFields } from '../../../../src/tools/admin/api/text.ts';
import { readQuery, readTarget } from '../../../../src/tools/admin/http/target.ts';

describe('walk', () => {
  test('yields to other work', async () => {
    let turns = 0;
    const count = setImmediate(function again() {
      turns++;
      handle = setImmediate(again);
    });
    let handle = count;
    await walk(Array(10_000).keys(), () => true);
    clearImmediate(handle);
    expect(turns).toBeGreaterThan(2);
  });

  test('stops on request', async () => {
    let seen = 0;
    await walk(Array(100).keys(), () => ++seen < 5);
    expect(seen).toBe(5);
  });

  test('continues while the map it walks changes', async () => {
    const map = new Map(Array.from({ length: 5000 }, (_, i) => [i, i]));
    const page = await collect(
      map.keys(),
      (i) => map.delete(i + 1) || true,
      (i) => i,
      { page: 1, limit: 10 },
    );
    expect(page.data).toEqual([0, 2, 4, 6, 8, 10, 12, 14, 16, 18]);
  });
});

describe('readTarget', () => {
  test.each([
    '',
    'x',
    '*',
    '/\\',
    '//',
    '/a//b',
    '/./a',
    '/a/..',
    '/%2e',
    '/a/%2E%2e/b',
    '/%zz',
    '/a%',
    '/%00',
    '/?%zz',
  ])('%j is refused', (url) => {
    expect(readTarget(url)).toBeNull();
  });

  test('a plain one is split and decoded once', () => {
    expect(readTarget('/a/%25?x=%20')).toEqual({ path: '/a/%25', decoded: '/a/%', query: 'x=%20' });
  });
});

describe('readQuery', () => {
  test('reads known parameters', () => {
    expect(readQuery('a=1&b=x+y%2F', new Set(['a', 'b']))).toEqual(
      new Map([
        ['a', '1'],
        ['b', 'x y/'],
      ]),
    );
  });

  test.each(['a=1&a=2', 'c=1', '__proto__=1'])('%s is refused', (query) => {
    expect(readQuery(query, new Set(['a', 'b']))).toBeTypeOf('string');
  });
});

describe('bytes', () => {
  test.each(['a', 'ab', 'a===', 'a\n==', 'ab==ab==', '-_==', 'ab=c'])('%j is not base64', (text) => {
    expect(strictBase64(text)).toBeNull();
  });

  test('invalid UTF-8 is shown in base64 only', () => {
    expect(asText(Buffer.from([0xff]))).toBeNull();
    expect(payloadFields(Buffer.from([0xff]), 'p')).toEqual({ p_base64: '/w==' });
    expect(payloadFields(Buffer.from('é'), 'p')).toEqual({ p: 'é', p_base64: 'w6k=' });
  });
});
