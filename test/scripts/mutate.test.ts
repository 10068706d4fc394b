// `make mutate`, on a small project whose code runs in the test's process, in a thread and in a child process.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { transformSync } from 'esbuild';
import { expect, test } from 'vitest';
import { draw, mutantsOf, mutated, probed } from '../../scripts/mutate/mutants.ts';
import { tempFolder } from '../harness/folders.ts';
import { until } from '../harness/wait.ts';

const ROOT = join(import.meta.dirname, '../..');
const COMMAND = ['--import', 'tsx', join(ROOT, 'scripts/mutate/run.ts')];
const HEAD = `import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import { buildSync } from 'esbuild';
import { expect, test } from 'vitest';
const bundle = (name) => buildSync({ entryPoints: [\`src/\${name}.ts\`], bundle: true, platform: 'node', write: false }).outputFiles[0].text;
`;

/** The files of `changed` are not committed. */
function project(changed: Readonly<Record<string, string>>): string {
  const root = tempFolder();
  const write = (files: Readonly<Record<string, string>>): void => {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, name)), { recursive: true });
      writeFileSync(join(root, name), name.startsWith('test/') ? HEAD + text : text);
    }
  };
  const old = 'export const old = (a: number) => a + 1;\n';
  write({ 'vitest.config.ts': 'export default {};', '.gitignore': 'node_modules', 'src/direct.ts': old });
  symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'));
  const commit = 'git init -q && git add . && git -c user.name=a -c user.email=a@example.org commit -qm first';
  execFileSync('sh', ['-c', commit], { cwd: root });
  write({ ...changed, ...('src/direct.ts' in changed && { 'src/direct.ts': old + changed['src/direct.ts'] }) });
  return root;
}

function mutate(cwd: string, ...words: string[]): { status: number | null; out: string } {
  const { status, stdout, stderr } = spawnSync(process.execPath, [...COMMAND, ...words], { cwd, encoding: 'utf8' });
  return { status, out: stdout + stderr };
}

test('it finds the tests of each changed line, and a survivor can be run again alone', () => {
  const root = project({
    'src/direct.ts': 'export const isBig = (a: number) => a > 9;\nexport const unused = (a: number) => a * 2;\n',
    'src/thread.ts':
      "const twice = (a: number) => a * 2;\nrequire('node:worker_threads').parentPort.postMessage(twice(4));",
    'src/main.ts': '#!/usr/bin/env node\nconst less = (a: number) => a - 1;\nconsole.log(less(4));',
    'test/a.test.ts': "import { isBig } from '../src/direct.ts';\ntest('big', () => expect(isBig(20)).toBe(true));",
    'test/b.test.ts': `test('in a thread', async () =>
      expect(await once(new Worker(bundle('thread'), { eval: true }), 'message')).toEqual([8]));`,
    'test/c.test.ts': `test('in a process without variables', () =>
      expect(execFileSync(process.execPath, ['-e', bundle('main')], { env: {}, encoding: 'utf8' })).toBe('3\\n'));`,
    'test/d.test.ts': "import { isBig } from '../src/direct.ts';\ntest('broken', () => expect(isBig(1)).toBe(true));",
  });
  const { status, out } = mutate(root, '--commit', 'HEAD');
  expect(out).toMatch(/draws 4 of 4[^$]*2 caught, 2 survived/);
  expect(out).toMatch(/test\/d.test.ts is left out/);
  expect(out).toMatch(/caught +src\/thread.ts:1:32:swap +test\/b.test.ts: in a thread/);
  expect(out).toMatch(/caught +src\/main.ts:2:31:swap +test\/c.test.ts/);
  expect(out).toMatch(/SURVIVED +src\/direct.ts:3:.*\n.*\n +No test reaches it/);
  const [, id, tests] = /1 of 1 .*\n +make mutate MUTANT=(\S+) TESTS="(.*)"/.exec(out) ?? [];
  expect([status, id, tests]).toEqual([1, 'src/direct.ts:2:39:swap', 'test/a.test.ts']);
  writeFileSync(join(root, tests), "\ntest('edge', () => expect(isBig(9)).toBe(false));", { flag: 'a' });
  expect(mutate(root, '--mutant', id, tests)).toEqual({ status: 0, out: expect.stringContaining('a.test.ts: edge') });
  for (const words of [[], ['--commit', 'nothing'], ['--commit', 'HEAD', '--count', 'x'], ['--mutant', `${id}s`]])
    expect(mutate(root, ...words).status, words.join(' ')).toBe(64);
});

test.for(['a limit', 'SIGKILL'])('a mutant that never ends is stopped by %s, and nothing is left', async (end) => {
  const note = join(tempFolder(), 'note');
  const source = 'export const isOver = () => true;\n';
  const root = project({
    'src/wait.ts': source,
    'test/a.test.ts': `import { isOver } from '../src/wait.ts';
      test('waits', () => {
        if (!isOver()) writeFileSync(${JSON.stringify(note)}, JSON.stringify([process.pid, process.cwd()]));
        while (!isOver());
      });`,
  });
  const words = [...COMMAND, '--commit', 'HEAD', '--slack', end === 'SIGKILL' ? '600' : '20'];
  const child = spawn(process.execPath, words, { cwd: root, stdio: 'ignore' });
  const exit = once(child, 'exit');
  await until(() => existsSync(note) && readFileSync(note, 'utf8').endsWith(']'));
  expect(readFileSync(join(root, 'src/wait.ts'), 'utf8')).toBe(source);
  if (end === 'SIGKILL') child.kill(end);
  expect(await exit).toEqual(end === 'SIGKILL' ? [null, end] : [0, null]);
  const [pid, copy] = JSON.parse(readFileSync(note, 'utf8'));
  const isRunning = (): boolean => /^[^Z]/.test(spawnSync('ps', ['-o', 'stat=', '-p', pid]).stdout.toString().trim());
  await until(() => !existsSync(copy) && !isRunning());
});

const SAMPLE = `const é = '温度' + 1, OUTSIDE = 1 < 2;
export function f(a: number, b: true | 0): number {
  let sum = 0;
  if (a > 1 && !b || a === 7) sum += a - 1 - 2;
  return b ? sum * 2 : 'x' + a === 'x3' ? -1 : sum;
}`;

function resultsOf(source: string): string {
  const f = new Function(
    'exports',
    `${transformSync(source.replace('export ', ''), { loader: 'ts' }).code}; return f`,
  )();
  return [0, 1, 2, 3, 4, 7].flatMap((a) => [f(a, true), f(a, 0)]).join();
}

test('each mutant is another program, and probes change nothing', () => {
  const mutants = mutantsOf('f.ts', SAMPLE);
  expect(mutants.map(({ id }) => id.slice('f.ts:'.length)).join(' ')).toBe(
    '4:7:true 4:7:false 4:19:swap 4:13:swap 4:9:swap 4:16:negate 4:24:swap 4:31:remove 4:44:swap 4:40:swap ' +
      '5:10:true 5:10:false 5:18:swap 5:24:true 5:24:false 5:32:swap',
  );
  for (const mutant of mutants) expect(resultsOf(mutated(SAMPLE, mutant)), mutant.id).not.toBe(resultsOf(SAMPLE));
  const log = join(tempFolder(), 'log');
  expect(resultsOf(probed(SAMPLE, mutants, log))).toBe(resultsOf(SAMPLE));
  expect(readFileSync(log, 'utf8').trim().split('\n')).toHaveLength(mutants.length);
});

test('a seed draws the same mutants again, one of a line, and a larger count only adds to them', () => {
  const all = mutantsOf('f.ts', `function f(a) {\n${'if (a < 1) a++;\n'.repeat(100)}}`);
  const ids = (seed: string, count: number): string[] => draw(all, seed, count).map(({ id }) => id);
  expect(ids('1', 20).slice(0, 10)).toEqual(ids('1', 10));
  expect(ids('2', 10)).not.toEqual(ids('1', 10));
  expect(ids('1', 1000)).toHaveLength(100);
});
