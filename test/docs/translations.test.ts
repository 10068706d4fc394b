import { expect, test } from 'vitest';
import { changedSections, currentDigests, digestsOf } from './translations.ts';

test('the pages that have a translation are found', () => {
  expect(Object.keys(currentDigests()).length).toBeGreaterThan(50);
});

test('a new sentence names its section, and new line breaks do not', () => {
  const before = digestsOf('a.md', '# A\nOne two.\n\n## TLS\nIt is on.\n');
  const after = digestsOf('a.md', '# A\nOne\ntwo.\n\n## TLS\nIt is on. It admits any peer.\n');
  expect(changedSections(after, before)).toEqual(['a.md ## TLS']);
});
