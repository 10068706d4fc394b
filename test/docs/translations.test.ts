import { expect, test } from 'vitest';
import { changedSections, currentDigests, digestsOf, recordedDigests } from './translations.ts';

test('no English section has changed since it was translated', () => {
  const now = currentDigests();
  expect(Object.keys(now).length).toBeGreaterThan(50);
  const advice = 'bring these sections up to date in docs/zh, then run make translated';
  expect(changedSections(now, recordedDigests()), advice).toEqual([]);
});

test('a new sentence names its section, and new line breaks do not', () => {
  const before = digestsOf('a.md', '# A\nOne two.\n\n## TLS\nIt is on.\n');
  const after = digestsOf('a.md', '# A\nOne\ntwo.\n\n## TLS\nIt is on. It admits any peer.\n');
  expect(changedSections(after, before)).toEqual(['a.md ## TLS']);
});
