// The check of file heads finds references to missing files.
import { expect, it } from 'vitest';
import { checkHeads } from '../../scripts/check/heads.ts';

/** The violations in these sources, each given as its head text. */
function breaches(files: Record<string, string>): string[] {
  const modules = Object.entries(files).map(([file, source]) => ({ file, source }));
  return checkHeads(modules, new Set(['test/there.ts'])).map(({ file, text }) => `${file} ${text}`);
}

it('a file named in a head must exist: next to it, in a parent folder, below src or in the tests', () => {
  expect(breaches({ 'a/b/x.ts': '// See c.ts, a/c.ts, test/there.ts.', 'a/c.ts': '' })).toEqual([]);
  expect(breaches({ 'a/x.ts': '// See gone.ts.' })).toEqual(['a/x.ts names gone.ts, which does not exist']);
  expect(breaches({ 'a/x.ts': '// See gone.ts.', 'b/gone.ts': '' })).toEqual([
    'a/x.ts names gone.ts, which does not exist',
  ]);
});

it('text after the head is ignored', () => {
  expect(breaches({ 'a/x.ts': "// X.\nimport './y.ts';\n// Called by gone.ts." })).toEqual([]);
});
