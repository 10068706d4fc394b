// The check of the keys that the manual names in its sentences.
import { expect, test } from 'vitest';
import { checkProseKeys } from '../../scripts/check/prose-keys.ts';
import { ROOT } from '../../src/gateway/config/schema/schema.ts';

const found = (page: string): string[] =>
  checkProseKeys(ROOT, new Set(['client_id']), 'a.md', page).map(({ line, text }) => `${line}: ${text}`);

test.each([
  ['`curves = "X25519"` on a listener is cheap.', '1: curves is not a key of listeners'],
  ["Set a listener's\n`keepalive`.", '2: keepalive is not a key of listeners'],
  ['Set `listeners.ssl.curves`.', '1: listeners.ssl.curves is not a key'],
  ['```\na\n```\nSet `colour = red`.', '4: colour is not a key'],
  ['Raise `max_queue_depth`.', '1: max_queue_depth is not a key'],
])('%j is found', (page, fault) => {
  expect(found(page)).toEqual([fault]);
});

test('keys, their endings, files, fields and code blocks pass', () => {
  const page = [
    '`tls.curves` on a proxy, `listeners.*.bind`, `listeners.tcp.second.bind`, `auth.password.ann`, `qos = 1`,',
    '`bridges.mqtt.<name>.forwards[].qos`, `auth.conf`, `client_id`, `tidegate check`',
    '```hocon\n`no_such_key`\n```',
  ];
  expect(found(page.join('\n'))).toEqual([]);
});
