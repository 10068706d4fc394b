// URLs of PostgreSQL databases. test/features/standby/libpq.test.ts compares their meaning with psql.
import { expect, test } from 'vitest';
import { parsePostgresUrl } from '../../../src/core/base/net/postgres-url.ts';
import { maskUrl } from '../../../src/core/base/net/url.ts';

test.each([
  [
    'postgresql://a%40b:p%2F:@@db1,[::1]:6432,%2Frun%2Fpostgresql/my%20db',
    { user: 'a@b', password: 'p/:@', host: 'db1,::1,/run/postgresql', port: ',6432,', dbname: 'my db' },
  ],
  ['postgres://', {}],
  ['postgres://u:a?b#c@h', { user: 'u', password: 'a?b#c', host: 'h' }],
  ['postgres://u@h?application_name=a@b', { user: 'u', host: 'h', application_name: 'a@b' }],
  [
    'postgres://h:1/d?host=/tmp&password=a+b&ssl=true',
    { host: '/tmp', port: '1', dbname: 'd', password: 'a+b', sslmode: 'require' },
  ],
])('%s is parsed', (url, parameters) => {
  expect(parsePostgresUrl(url)).toEqual(new Map(Object.entries(parameters)));
});

test.each([
  ['mysql://db/t', 'postgres://'],
  ['postgres://u:a/b@db/t', '%2F'],
  ['postgres://u:12/b@db/t', '%2F'],
  ['postgres://db:70000/t', 'port'],
  ['postgres://db/t?sslmode=maybe', 'verify-full'],
  ['postgres://db/t?sslmod=require', 'sslmod is not'],
  ['postgres://db/t?connect_timeout=5s', 'number'],
  ['postgres://db/t?target_session_attrs=standby', 'primary'],
  ['postgres://db/t?gssencmode=require', 'prefer'],
])('%s is refused', (url, text) => {
  expect(parsePostgresUrl(url)).toEqual(expect.stringContaining(text));
});

test('no character of a password makes it show', () => {
  const odd = [...'/?#@:&=%[], \n', ''];
  for (const password of odd.flatMap((a) => odd.flatMap((b) => [`sec${a}sec${b}sec`, `12${a}sec${b}sec`])))
    for (const url of [`postgres://u:${password}@a:1,b:2/t`, `postgresql://u@corp:${password}@h/t?sslmode=require`])
      expect(maskUrl(url), url).not.toContain('sec');
  for (const url of ['postgres://h:1/t?password=sec@sec', 'postgres://u:sec@h?sslpassword=sec@sec/sec'])
    expect(maskUrl(url), url).not.toContain('sec');
  expect(maskUrl('postgres://u:ab/cd@host/db')).toBe('postgres://u:***@host/db');
});
