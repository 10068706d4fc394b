// The long searches and benchmarks do not run in CI, so nothing else notices a target that cannot even start.
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';

const ROOT = path.join(import.meta.dirname, '../..');
const read = (file: string) => readFileSync(path.join(ROOT, file), 'utf8');
const targets = [...read('Makefile').matchAll(/^([a-z-]+):.*## (.*)\n\t.*tsx (test\/\S+\.ts)/gm)]
  .map(([, target = '', help = '', script = '']) => ({ target, help, script }))
  .filter(({ script }) => read(script).includes('parseArgs('));

const dryRun = (...words: string[]) =>
  execFileSync('make', ['--dry-run', ...words], {
    cwd: ROOT,
    env: { PATH: process.env.PATH },
    encoding: 'utf8',
    stdio: 'pipe',
  });

it('finds the targets that hand options to a script', () => {
  expect(targets.map(({ target }) => target)).toContain('bench-check');
});

it('make search starts every search', () => {
  const started = [...dryRun('search').matchAll(/test\/search\/([a-z-]+)\S*/g)];
  expect(started.map(([, name]) => name).sort()).toEqual(readdirSync(path.join(ROOT, 'test/search')).sort());
  expect(started.filter(([file]) => !existsSync(path.join(ROOT, file)))).toEqual([]);
});

it('make search names the searches if NAME is none of them', () => {
  expect(() => dryRun('search', 'NAME=chain')).toThrow(/NAME must be one of: .*chains/);
});

it.each([
  ['chains', ['search', 'NAME=chains', 'OPTIONS=--seed 7']],
  ['chains', ['chaos-chains', 'CHAINS=--seed 7']],
  ['chains', ['search', 'NAME=chains', 'CHAINS=--seed 7']],
  ['model', ['search', 'NAME=model', 'MODEL=--seed 7']],
  ['workers', ['chaos-work', 'CHAOS=--seed 7']],
  ['standby', ['chaos-standby', 'CHAOS=--seed 7']],
  ...['fuzz', 'keys', 'model', 'chaos', 'simulate', 'strand', 'churn'].map((name): [string, string[]] => [
    name,
    [name, `${name.toUpperCase()}=--seed 7`],
  ]),
])('the search %s gets its options from make %j', (name, words) => {
  expect(dryRun(...words).match(/test\/search\/.*/g)).toEqual([expect.stringMatching(`/${name}/run.ts +--seed 7$`)]);
});

it.each(targets)('$script declares the options that make $target passes or suggests', ({ target, help, script }) => {
  const passed = dryRun(target).split(script)[1];
  expect(passed).toBeDefined();
  const source = read(script);
  const declared = source.slice(source.indexOf('parseArgs(')).split('});')[0];
  for (const [, option] of `${passed} ${help}`.matchAll(/--([a-z-]+)/g)) {
    expect(declared).toMatch(new RegExp(`[ ']${option}'?[:,]`));
  }
});
