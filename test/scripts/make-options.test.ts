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

it.each(['chains', 'standby', 'strand'])('the search %s gets its OPTIONS', (name) => {
  const started = dryRun('search', `NAME=${name}`, 'OPTIONS=--seed 7').match(/test\/search\/.*/g);
  expect(started).toEqual([expect.stringMatching(`/${name}/run.ts +--seed 7$`)]);
});

it.each([
  [[], 1],
  [['SEED=7'], 7],
])('make search %j names its first seed, and gives it to the searches', (words, seed) => {
  const output = dryRun('search', 'NAME=dispatch', ...words);
  expect(output).toContain(`First seed: ${seed}.`);
  expect(output).toMatch(new RegExp(`dispatch/run.ts --seed ${seed} *$`, 'm'));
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
