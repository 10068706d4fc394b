// Tables and shares: NGINX's precedence, and its hash for splitting clients.
import fc from 'fast-check';
import { assert, describe, expect, it } from 'vitest';
import { chooseShare, compileMap, murmur2 } from '../../../../src/features/proxy/connect/map.ts';
import { proxyWays } from '../../../../src/features/proxy/routes/proxy-routes.ts';
import { loadConfig } from '../../../../src/gateway/config/load.ts';

function table(values: Record<string, string>, { ignoreCase = false, hostnames = true, source = '$clientid' } = {}) {
  const names = [...Object.values(values), 'default'];
  const upstreams = Object.fromEntries(names.map((name) => [name, { servers: [{ addr: '127.0.0.1:9' }] }]));
  const map = { source, values, hostnames, ignore_case: ignoreCase, default: 'default' };
  const text = JSON.stringify({ upstreams, proxy: { p: { bind: '127.0.0.1:1885', map } } });
  const { config, tree } = loadConfig({ text: { text, dialect: 'hocon' }, env: {} });
  const built = config.proxy[0].map;
  assert(built !== null);
  const steps = proxyWays(JSON.parse(JSON.stringify(tree)), config.proxy)[0].steps;
  const entries = steps.filter(({ kind }) => kind === 'map');
  return { ...compileMap(built), entries, listed: entries.map(({ to }) => to[0].upstream) };
}

describe('a map', () => {
  it('is listed in the order in which it decides', () => {
    const values = { '~1': 'pattern', '10.*': 'prefix', '.1': 'suffix', '10.0.0.0/8': 'wide', '10.1.0.0/16': 'narrow' };
    const { find, listed } = table({ ...values, '10.1.0.1': 'text' }, { source: `\${remote_addr}` });
    expect(listed).toEqual(['text', 'narrow', 'wide', 'suffix', 'prefix', 'pattern']);
    expect(['10.1.0.1', '10.1.1.1', '10.2.0.1', '10.x.1', '10.x', 'x1'].map(find)).toEqual(listed);
  });

  it.each([true, false])('lists ignore_case = %s with a text, and never with a pattern', (ignoreCase) => {
    const { entries } = table({ a: 'text', '~b': 'pattern' }, { ignoreCase });
    expect(entries.map((entry) => entry.ignore_case === true)).toEqual([ignoreCase, false]);
  });

  it('prefers texts, then the longest *. mask, the longest .* mask, the first pattern, the default', () => {
    const { find } = table({
      '~a': 'pattern1',
      '~a.b': 'pattern2',
      'x.*': 'prefix',
      'x.a.*': 'prefix2',
      '*.b': 'suffix',
      '*.a.b': 'suffix2',
      'x.a.b': 'text',
    });
    expect(['x.a.b', 'y.a.b', 'y.b', 'x.a.c', 'x.c', 'q-a-b', 'q'].map(find)).toEqual([
      'text',
      'suffix2',
      'suffix',
      'prefix2',
      'prefix',
      'pattern1',
      'default',
    ]);
  });

  it('matches .name against the name and all its subdomains', () => {
    const { find } = table({ '.example.org': 'own' });
    expect(['example.org', 'a.example.org', 'xexample.org'].map(find)).toEqual(['own', 'own', 'default']);
  });

  it.each([
    [{ '.site.eu': 'mask', 'site.eu': 'text' }, false],
    [{ 'site.eu': 'text', '.site.eu': 'mask' }, false],
    [{ '.SITE.eu': 'mask', 'site.EU': 'text' }, true],
  ])('prefers a text to the name that a mask stands for: %j', (values, ignoreCase) => {
    expect(['site.eu', 'a.site.eu'].map(table(values, { ignoreCase }).find)).toEqual(['text', 'mask']);
  });

  it('is case-sensitive by default, and uses masks only if enabled', () => {
    expect(table({ Dev: 'x' }).find('dev')).toBe('default');
    expect(table({ Dev: 'x' }, { ignoreCase: true }).find('dEV')).toBe('x');
    expect(table({ '*.b': 'x' }, { hostnames: false }).find('a.b')).toBe('default');
    expect(table({ '*.b': 'x' }, { hostnames: false }).find('*.b')).toBe('x');
  });
});

/** MurmurHash2 in arbitrary-precision integers, as its author describes it. */
function reference(data: Uint8Array): number {
  const mask = 0xffffffffn;
  const m = 0x5bd1e995n;
  const times = (a: bigint, b: bigint): bigint => (a * b) & mask;
  let h = BigInt(data.length);
  let at = 0;
  for (; at + 4 <= data.length; at += 4) {
    let k = 0n;
    for (let i = 3; i >= 0; i--) k = (k << 8n) | BigInt(data[at + i]);
    k = times(k, m);
    k = times(k ^ (k >> 24n), m);
    h = times(h, m) ^ k;
  }
  if (at < data.length) {
    for (let i = data.length - 1; i >= at; i--) h ^= BigInt(data[i]) << BigInt(8 * (i - at));
    h = times(h, m);
  }
  h = times(h ^ (h >> 13n), m);
  return Number(h ^ (h >> 15n));
}

describe('shares', () => {
  it('hash like MurmurHash2', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 70 }), (data) => {
        expect(murmur2(Buffer.from(data))).toBe(reference(data));
      }),
    );
  });

  it('match their percentages, and every client stays in its share', () => {
    const shares = [
      { percent: 1000, upstream: 'new' },
      { percent: -1, upstream: 'old' },
    ];
    const counts = { new: 0, old: 0 };
    for (let i = 0; i < 10_000; i++) {
      const share = chooseShare(shares, `client-${i}`) as 'new' | 'old';
      counts[share]++;
      expect(chooseShare(shares, `client-${i}`)).toBe(share);
    }
    expect(counts.new).toBeGreaterThan(850);
    expect(counts.new).toBeLessThan(1150);
  });

  it('cover every client at 100 percent, and only some below that', () => {
    const half = [{ percent: 5000, upstream: 'a' }];
    const keys = Array.from({ length: 200 }, (_, i) => `k${i}`);
    expect(keys.every((key) => chooseShare([...half, { percent: 5000, upstream: 'b' }], key) !== null)).toBe(true);
    expect(new Set(keys.map((key) => chooseShare(half, key)))).toEqual(new Set(['a', null]));
  });
});
