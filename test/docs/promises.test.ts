// Holds the numbered exceptions of docs/reference/exceptions.md against the excuses of the judges, which cite them as
// "[exception N]".
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');
/** The exceptions that no judge needs, with the words that they begin with. No search draws their causes. */
const NOT_DRAWN = new Map([
  [8, 'A damaged store'],
  [16, 'Other engines'],
]);

const page = readFileSync(join(ROOT, 'docs/reference/exceptions.md'), 'utf8');
const listed = numbersIn(page, /^(\d+)\. \*\*/gm);

function numbersIn(text: string, pattern: RegExp): number[] {
  return [...text.matchAll(pattern)].map(([, number]) => Number(number));
}

function citedIn(folder: string, ending: string, pattern: RegExp): number[] {
  const names = readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' });
  const texts = names
    .filter((name) => name.endsWith(ending))
    .map((name) => readFileSync(join(ROOT, folder, name), 'utf8'));
  return [...new Set(texts.flatMap((text) => numbersIn(text, pattern)))];
}

test('the exceptions are numbered in order, and the table of paths has each of them', () => {
  const paths = page.slice(page.indexOf('## Path by path'), page.indexOf('## Exceptions'));
  expect(listed).toEqual(listed.map((_, i) => i + 1));
  expect(new Set(numbersIn(paths, /(?<!QoS )\b(\d+)\b/g))).toEqual(new Set(listed));
});

test('the judges cite only listed exceptions, and all whose causes are drawn', () => {
  const cited = citedIn('test', '.ts', /\[exception (\d+)\]/g);
  expect([...cited, ...NOT_DRAWN.keys()].sort((a, b) => a - b)).toEqual(listed);
  for (const [number, words] of NOT_DRAWN) expect(page).toContain(`\n${number}. **${words}`);
});

test('other pages cite only listed exceptions', () => {
  expect(listed).toEqual(expect.arrayContaining(citedIn('docs', '.md', /\[exception (\d+)\]/g)));
});
