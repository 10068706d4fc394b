// The keys `tag` and `keep_tag` of NNG rules: their notation, and what `check` says about them.
import { expect, test } from 'vitest';
import { hexTag, tagBytes } from '../../../src/core/base/text/frame-tag.ts';
import { config, problems, warnings } from '../../harness/config-files.ts';

const bridge = (type: string, list: string, rules: string[]): string =>
  `bridges.nng.${type}.x { enable = true, ${type}_url = "inproc://x", ${list} = [
    ${rules.map((rule) => `{ local_topic = "t", ${rule} }`).join(', ')} ] }\n`;
const sub = (...rules: string[]): string => bridge('sub', 'subscription', rules);
const only = (text: string) => [expect.stringContaining(text)];

test.each([
  ['"TEMP"', '0x54454d50'],
  ['"0x00FF"', '0x00ff'],
  ['"0x80 01"', '0x8001'],
  ['"A\\u0000"', '0x4100'],
  ['"温"', '0xe6b8a9'],
])('the tag %s is %s in HOCON and in TOML', (written, bytes) => {
  const toml = `[bridges.nng.sub.x]\nenable = true\nsub_url = "inproc://x"
subscription = [ { local_topic = "t", frame = "tag", tag = ${written} } ]`;
  for (const [text, ext] of [
    [sub(`frame = tag, tag = ${written}`), 'conf'],
    [toml, 'toml'],
  ]) {
    expect(hexTag(tagBytes(config(text, { ext }).bridges.nng.sub[0].subscription[0].tag))).toBe(bytes);
    expect(warnings(text, { ext })).toEqual([]);
  }
});

test.each([
  [sub('frame = tag, tag = "0x1"'), 'two hexadecimal digits'],
  [sub('frame = tag, tag = "0x01 0x02"'), 'two hexadecimal digits'],
  [sub('frame = tag, tag = 1'), 'in quotes'],
  [sub(`frame = tag, tag = "${'x'.repeat(256)}"`), 'at most 255 bytes'],
  [sub('tag = "T"'), 'tag: has no effect without frame = tag'],
  [sub('frame = tag, tag = "T", local_topic = ""'), 'local_topic: is required with frame = tag'],
  [sub('frame = tag'), 'tag: is required'],
  [bridge('pub', 'forwards', ['frame = tag']), 'tag: is required'],
  [bridge('req', 'work', ['frame = tag']), 'tag: is required'],
  [bridge('req', 'requests', ['frame = tag']), 'tag: is required'],
])('a rule that cannot work is refused: %#', (text, problem) => {
  expect(problems(text)).toEqual(only(problem));
});

test.each([
  ['frame = tag, tag = "\\u0001\\u00ff"', 'this is "0x01c3bf"; for single bytes, write "0x01ff"'],
  ['frame = tag, tag = "A\\\\xff"', 'for single bytes, write "0x41ff"'],
  ['frame = tag, tag = "{topic}"', 'stays as it is'],
  ['frame = tag, tag = "T", remote_topic = "r"', 'remote_topic: has no effect with frame = tag'],
  ['frame = tag, tag = "T", nng_delimiter = ":"', 'nng_delimiter: has no effect with frame = tag'],
  ['frame = tag, tag = "T", match = exact', 'match: has no effect with frame = tag'],
  ['frame = tag, tag = "T", local_topic = "a/{topic}"', 'are empty with frame = tag'],
  ['frame = tag, tag = "T", keep_tag = true, payload = json', 'payload = json would read the tag'],
  ['frame = payload, remote_topic = "TEMP"', 'use frame = tag'],
  ['keep_tag = true', 'keep_tag: has no effect without frame = tag'],
])('check names %s', (rule, warning) => {
  expect(warnings(sub(rule))).toEqual(only(warning));
});

test('check names a tag that an earlier rule takes', () => {
  expect(warnings(sub('frame = tag, tag = "T"', 'frame = tag, tag = "0x54"'))).toEqual(
    only('[1].tag: an earlier rule'),
  );
  const nested = sub('frame = tag, tag = "T"', 'frame = tag, tag = "TEMP"', 'frame = payload');
  expect(warnings(nested)).toEqual([]);
  expect(warnings(`${nested}bridges.nng.compat = "0.25.6"`)).toEqual(only('[1].tag: an earlier rule'));
});

test('check names a loop only if the tag that is sent is also taken', () => {
  const both = (sent: string): string =>
    sub('frame = tag, tag = "0xff"') +
    bridge('pub', 'forwards', [`frame = tag, tag = "${sent}"`])
      .replace('//x', '//y')
      .replace('pub.x', 'pub.y');
  expect(warnings(both('0xff01'))).toEqual(only('could come back'));
  expect(warnings(both('0xfe'))).toEqual([]);
});
