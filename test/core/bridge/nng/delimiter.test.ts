// Which topics make a frame ambiguous: src/core/bridge/nng/delimiter.ts.
import { expect, test } from 'vitest';
import { DelimiterCheck } from '../../../../src/core/bridge/nng/delimiter.ts';
import { forward } from '../../../harness/bridges.ts';

test.each([
  ['s/+', '', ':', 's/a:b', true],
  ['s/+', '', ':', 's/ab', false],
  ['s/+', 'fixed', ':', 's/a:b', false],
  ['s/+/+', 'r/{2}', ':', 's/a:b/c', false],
  ['s/+/+', 'r/{2}', ':', 's/a/b:c', true],
  ['s/+', 'site:{topic}', ':', 's/a', false],
  ['s:1/+', '', ':', 's:1/a', false],
  ['s:1/+', '', ':', 's:1/a:b', true],
  ['s/+', '', '::', 's/a:b', false],
  ['s/+', '', '::', 's/a:', true],
  ['s/+', '', '/', 's/a', false],
  ['s/#', '', '/', 's/a/b', true],
  ['#', '', ' ', 'living room', true],
  ['#', '', '#', 'a:b c/d', false],
])('rule %s -> "%s" with the delimiter "%s": %s is logged: %s', (filter, remote, delimiter, topic, isLogged) => {
  const ids: string[] = [];
  const bridge = { name: 'b', type: 'pub', compat: 'documented' } as const;
  const check = DelimiterCheck.of(forward(filter, remote, delimiter), bridge, (_, id) => ids.push(id));
  check?.see(topic);
  check?.see(topic);
  expect(ids).toEqual(isLogged ? ['NNG-DELIMITER'] : []);
});
