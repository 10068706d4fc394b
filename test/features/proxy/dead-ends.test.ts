// The warnings of a change that leads to a pool without a usable server (src/features/proxy/part/dead-ends.ts).
import { expect, test } from 'vitest';
import { deadEnds } from '../../../src/features/proxy/part/dead-ends.ts';
import type { Proxies } from '../../../src/features/proxy/proxies.ts';
import { config } from '../../harness/config-files.ts';

const NO_CLIENTS = { upstreams: () => [], refusedBy: () => [] } as unknown as Proxies;

const site = (isDown: boolean, pool: string, filters: string[] = []) =>
  config(`upstreams.a.servers = [ { addr = "127.0.0.1:1884" } ]
    upstreams.b.servers = [ { addr = "127.0.0.1:1885", down = ${isDown} } ]
    proxy.p { bind = "127.0.0.1:1886", default = ${pool}
      topics = [ ${filters.map((filter) => `{ filter = "${filter}", upstream = b }`).join(', ')} ] }`);

test('a change that sends clients to a pool is warned of only if its servers are down', () => {
  expect(deadEnds(NO_CLIENTS, site(true, 'a'), site(true, 'b'))).toEqual([
    'the proxy p would send clients to the pool b, whose servers are all down now',
  ]);
  expect(deadEnds(NO_CLIENTS, site(false, 'a'), site(false, 'b'))).toEqual([]);
  expect(deadEnds(NO_CLIENTS, site(true, 'b'), site(true, 'b'))).toEqual([]);
});

test('the warning names only the topics that had a usable pool before', () => {
  const warning = (topics: string) => [
    `the proxy p would send the topics ${topics} to the pool b, whose servers are all down now`,
  ];
  const after = site(true, 'a', ['x/#', 'y/#']);
  expect(deadEnds(NO_CLIENTS, site(true, 'a', ['x/#']), after)).toEqual(warning('y/#'));
  expect(deadEnds(NO_CLIENTS, site(false, 'a', ['x/#']), after)).toEqual(warning('x/#, y/#'));
});
