// The long searches and benchmarks do not run in CI, so nothing else notices a target that cannot even start.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';

const ROOT = path.join(import.meta.dirname, '../..');
const read = (file: string) => readFileSync(path.join(ROOT, file), 'utf8');
const targets = [...read('Makefile').matchAll(/^([a-z-]+):.*## (.*)\n\t.*tsx (test\/\S+\.ts)/gm)]
  .map(([, target = '', help = '', script = '']) => ({ target, help, script }))
  .filter(({ script }) => read(script).includes('parseArgs('));

it('finds the targets that hand options to a script', () => {
  expect(targets.length).toBeGreaterThan(10);
});

it.each(targets)('$script declares the options that make $target passes or suggests', ({ target, help, script }) => {
  const commands = execFileSync('make', ['--dry-run', target], {
    cwd: ROOT,
    env: { PATH: process.env.PATH },
    encoding: 'utf8',
  });
  const passed = commands.split(script)[1];
  expect(passed).toBeDefined();
  const source = read(script);
  const declared = source.slice(source.indexOf('parseArgs(')).split('});')[0];
  for (const [, option] of `${passed} ${help}`.matchAll(/--([a-z-]+)/g)) {
    expect(declared).toMatch(new RegExp(`[ ']${option}'?[:,]`));
  }
});
