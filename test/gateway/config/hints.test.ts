// Mistakes whose message has to name the way out.
import { expect, test } from 'vitest';
import { parsePasswordFile } from '../../../src/core/auth/password-file.ts';
import { load, problems, warnings } from '../../harness/config-files.ts';

test.each([
  ['listeners.ssl { keyfile = k, certfile = c, log.level = info }', 'conf', 'outside all blocks'],
  ['[listeners.tcp]\nbind = "127.0.0.1:1"\nlog.level = "info"', 'toml', 'above the first [table]'],
])('a section inside a listener gets one error: %s', (text, ext, place) => {
  expect(problems(text, { ext })).toEqual([expect.stringContaining(`this section belongs ${place}`)]);
});

test('a listener may have the name of a section', () => {
  expect(load('listeners.tcp.log.bind = "127.0.0.1:1"').config.listeners).toHaveLength(1);
});

test('a plain password in a password file names passwd -U, and a broken hash does not', () => {
  const parse = (line: string) => () => parsePasswordFile({ path: 'users', lines: [line], mode: 0o600 } as never);
  expect(parse('ann:secret')).toThrow('passwd -U');
  expect(parse('ann:$7$101$')).toThrow(/^(?!.*passwd -U)/);
});

test('an empty delimiter points to frame = tag', () => {
  const rule = '{ remote_topic = a, local_topic = b, nng_delimiter = "" }';
  expect(warnings(`bridges.nng.sub.a { enable = true, sub_url = "inproc://a", subscription = [${rule}] }`)).toEqual([
    expect.stringContaining('frame = tag'),
  ]);
});
