// At startup, the built command loads few files and only the Node.js modules its configuration needs. This determines
// the time and memory that `make bench` measures.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import path from 'node:path';
import { build } from 'esbuild';
import { beforeAll, expect, it } from 'vitest';
import { tempFolder } from '../harness/folders.ts';

const MAIN = path.join(import.meta.dirname, '../../dist/main.js');
const LEAN = 'listeners.tcp.bind = "127.0.0.1:0"\npersistence.enable = false\nlog { level = info, format = json }\n';
let folder: string;
beforeAll(() => {
  folder = tempFolder();
  // Prints the loaded Node.js modules when the process exits.
  writeFileSync(
    path.join(folder, 'look.cjs'),
    "process.once('exit', () => require('node:fs').writeFileSync(process.env.LOADED, process.moduleLoadList.join('\\n')));",
  );
});

/** Starts a gateway, does something with it, stops it, and returns the modules it has loaded. */
async function loaded(
  conf: string,
  use: (ready: { http?: string }) => Promise<void> = async () => {},
): Promise<string> {
  const file = path.join(folder, 'a.conf');
  const list = path.join(folder, 'loaded');
  writeFileSync(file, conf);
  const words = ['-r', path.join(folder, 'look.cjs'), MAIN, 'start', '-c', file];
  const child = spawn(process.execPath, words, {
    cwd: folder,
    env: { ...process.env, LOADED: list, XDG_RUNTIME_DIR: folder },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = once(child, 'exit');
  let text = '';
  const ready = new Promise<string>((resolve, reject) => {
    child.stdout.on('data', (chunk: Buffer) => {
      text += chunk;
      const line = /^.*"GW-READY".*\n/m.exec(text);
      if (line !== null) resolve(line[0]);
    });
    void ended.then(() => reject(new Error(`it ended: ${text}`)));
  });
  await use(JSON.parse(await ready));
  child.kill('SIGTERM');
  await ended;
  return readFileSync(list, 'utf8');
}

it('a start without TLS and HTTP loads neither, and nothing of fetch', async () => {
  const modules = await loaded(LEAN);
  expect(modules).toMatch(/^NativeModule net$/m);
  expect(modules).not.toMatch(/^NativeModule (?:tls|http|https|http2|internal\/deps\/undici\/undici)$/m);
});

it('a console serves requests without loading fetch', async () => {
  const conf = `${LEAN}http_server { ip_addr = "127.0.0.1", port = 0 }\n`;
  const fetchLoaded = /^NativeModule internal\/deps\/undici\/undici$/m;
  expect(await loaded(conf)).not.toMatch(fetchLoaded);
  const statuses: (number | undefined)[] = [];
  const modules = await loaded(conf, async ({ http: address }) => {
    for (const target of ['/readyz', '/api/v4/brokers']) {
      const [response] = await once(http.get(`http://${address}${target}`), 'response');
      response.resume();
      statuses.push(response.statusCode);
    }
  });
  expect(statuses).toEqual([200, 200]);
  expect(modules).toMatch(/^NativeModule http$/m);
  expect(modules).not.toMatch(fetchLoaded);
});

it('the code that every start needs is in few files', () => {
  const files = new Set<string>();
  const follow = (name: string): void => {
    if (files.has(name)) return;
    files.add(name);
    const text = readFileSync(path.join(path.dirname(MAIN), name), 'utf8');
    for (const [, next] of text.matchAll(/(?:from|import)"\.\/([\w-]+\.js)"/g)) follow(next);
  };
  follow('run.js');
  expect(files.size).toBeGreaterThan(2);
  expect(files.size).toBeLessThan(16);
});

/** The source files that are loaded with this one. */
async function staticImportsOf(entry: string): Promise<string[]> {
  const { metafile } = await build({
    entryPoints: [entry],
    absWorkingDir: path.join(import.meta.dirname, '../..'),
    bundle: true,
    write: false,
    metafile: true,
    format: 'esm',
    platform: 'node',
    packages: 'external',
    plugins: [
      {
        name: 'static-imports',
        setup: (bundler) =>
          bundler.onResolve({ filter: /^\./ }, ({ kind }) => (kind === 'dynamic-import' ? { external: true } : null)),
      },
    ],
  });
  return Object.keys(metafile.inputs);
}

it.each(['src/tools/cli/run.ts', 'src/features/rules/engine.ts'])(
  '%s loads nothing of windows, every or for',
  async (entry) => {
    expect((await staticImportsOf(entry)).filter((file) => /rules\/(windows|every|for|states)\b/.test(file))).toEqual(
      [],
    );
  },
);

it('every start needs no importer, and nothing of accounts, tokens or SCRAM', async () => {
  const files = await staticImportsOf('src/tools/cli/run.ts');
  const optional =
    /config\/mosquitto\/|keyvalue|(accounts|jwt|scram)\/(?!part|feature|keys|fetch-keys)|scram-keys|credentials\/accounts|account-commands/;
  // What recognises a mosquitto.conf, and the secret that the chain owns.
  const detection = ['bridge', 'detect', 'general', 'lines', 'listener', 'option', 'options'];
  expect(files.filter((file) => optional.test(file)).sort()).toEqual([
    'src/features/logins/scram/secret.ts',
    ...detection.map((name) => `src/gateway/config/mosquitto/${name}.ts`),
  ]);
});
