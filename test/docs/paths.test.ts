// Source files that the documentation names exist.
import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

const below = (folder: string): string[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => `${folder}/${name}`);

test('every source path in the README and docs is the end of a real path', () => {
  const files = ['src', 'test', 'scripts'].flatMap(below).map((file) => `/${file}`);
  const pages = ['README.md', ...below('docs').filter((name) => name.endsWith('.md'))];
  const named = pages.flatMap((page) =>
    [...readFileSync(page, 'utf8').matchAll(/`((?:[\w-]+\/)+[\w.-]+\.tsx?)`/g)].map(([, file]) => ({ page, file })),
  );
  // x.ts stands for a file that the reader adds.
  const missing = named.filter(
    ({ file }) => !file.endsWith('/x.ts') && !files.some((real) => real.endsWith(`/${file}`)),
  );
  expect(named.length).toBeGreaterThan(50);
  expect(missing).toEqual([]);
});
