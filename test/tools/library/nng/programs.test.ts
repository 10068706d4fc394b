// The built `tidegate/nng` in a user's project: bundled, in a worker thread, and in a cluster.
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, rmSync, symlinkSync } from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { expect, test } from 'vitest';
import { tempFolder } from '../../../harness/folders.ts';

const ROOT = path.join(import.meta.dirname, '../../../..');
/** The burst and the close of a pair make it ask the kernel about its peer. */
const ECHO = `import { dial, listen } from 'tidegate/nng';
  (async () => {
    for (const url of ['ipc://' + process.cwd() + '/a.ipc', 'tcp://localhost:0', 'ws://127.0.0.1:0']) {
      const one = await listen('pair0', url), other = await dial('pair0', one.url);
      for (let i = 0; i < 100; i++) other.send('a');
      await other.close({ timeoutMs: 60000 });
      console.log(String(await one.receive()));
      await one.close();
    }
  })();`;
const ECHOED = { stdout: 'a\na\na\n', stderr: '' };

function project(program: string) {
  const cwd = tempFolder({ 'app.mjs': program });
  mkdirSync(`${cwd}/node_modules/tidegate`, { recursive: true });
  for (const name of ['dist', 'package.json'])
    cpSync(`${ROOT}/${name}`, `${cwd}/node_modules/tidegate/${name}`, { recursive: true });
  symlinkSync(`${ROOT}/node_modules/koffi`, `${cwd}/node_modules/koffi`);
  return { cwd, node: (...words: string[]) => promisify(execFile)(process.execPath, words, { cwd }) };
}

test('it does without process.getBuiltinModule(), which Node.js 21 to 22.2 lack', async () => {
  const { node } = project(ECHO.replace('ipc://', 'abstract://'));
  expect(await node('--import=data:text/javascript,delete process.getBuiltinModule', 'app.mjs')).toEqual(ECHOED);
});

test.for(['cjs', 'esm'] as const)('a bundle in the format %s runs with and without node_modules', async (format) => {
  const { cwd, node } = project(ECHO);
  const outfile = `${cwd}/bundle.${format === 'cjs' ? 'cjs' : 'mjs'}`;
  const { warnings } = await build({
    entryPoints: [`${cwd}/app.mjs`],
    bundle: true,
    platform: 'node',
    format,
    outfile,
  });
  expect([warnings, await node(outfile)]).toEqual([[], ECHOED]);
  rmSync(`${cwd}/node_modules`, { recursive: true });
  expect(await node(outfile)).toEqual(ECHOED);
});

test('a worker thread prints no warning', async () => {
  expect(await project(ECHO).node('-e', 'new worker_threads.Worker("./app.mjs")')).toEqual(ECHOED);
});

test('the second worker of a cluster warns that it shares its port', async () => {
  const { stderr } = await project(`import cluster from 'node:cluster';
    import { listen } from 'tidegate/nng';
    if (cluster.isPrimary) [1, 2].map(() => cluster.fork());
    else {
      await (await listen('pub0', 'tcp://127.0.0.1:0')).close();
      cluster.worker.disconnect();
    }`).node('app.mjs');
  expect(stderr.match(/SP-SHARED.*/g)).toEqual([expect.stringContaining('worker 2')]);
});
