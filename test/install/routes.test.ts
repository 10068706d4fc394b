// Every way to install, outside the checkout and without a compiler. Each ends with the main job: MQTT to NNG and back,
// and a message that survives a kill. The tests share one clone, so they run in order.
import { spawn, spawnSync } from 'node:child_process';
import { appendFileSync, cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import Database from 'libsql';
import { connectAsync, type MqttClient } from 'mqtt';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { createGateway } from '../../src/tools/library/library.ts';
import { Place, type Ready, ROOT } from './place.ts';

const succeeds = (command: string, ...words: string[]): boolean =>
  spawnSync(command, words, { cwd: ROOT, timeout: 60_000 }).status === 0;
const lacking = !succeeds('git', 'rev-parse', 'HEAD')
  ? ' (needs a git checkout)'
  : succeeds('npm', 'view', 'aedes', 'version', '--fetch-retries=0')
    ? ''
    : ' (the npm registry does not answer)';
const tourLacks = !succeeds('unshare', '-rn', 'ip', 'link', 'set', 'lo', 'up')
  ? ' (no network of its own: unshare -rn is not allowed)'
  : succeeds('nngcat', '--version')
    ? ''
    : ' (needs nngcat)';

/** Also for the hooks: deleting five installations takes minutes while other tests use the disk. */
const PATIENCE_MS = 600_000;

let place: Place;
let clone: string;

/** A configuration with free ports and a store of its own. */
function configuration(name: string, file = 'etc/tidegate.conf'): string {
  const folder = place.made(name);
  const text = readFileSync(path.resolve(ROOT, file), 'utf8')
    .replace(/127\.0\.0\.1:\d+"/g, '127.0.0.1:0"')
    .replace('port = 8081', 'port = 0')
    .replace(/\/tmp\/tidegate-|data\//g, `${folder}/`);
  writeFileSync(path.join(folder, 'my.conf'), text);
  return path.join(folder, 'my.conf');
}

async function subscribed({ mqtt }: Ready, filter: string): Promise<{ client: MqttClient; seen: string[] }> {
  const client = await connectAsync(mqtt[0], { reconnectPeriod: 0 });
  onTestFinished(() => client.endAsync(true));
  const seen: string[] = [];
  client.on('message', (topic, payload) => seen.push(`${topic} ${payload}`)).on('error', () => {});
  await client.subscribeAsync(filter, { qos: 1 });
  return { client, seen };
}

async function doesTheMainJob(start: () => Promise<Ready>): Promise<void> {
  const ready = await start();
  const { client, seen } = await subscribed(ready, 'result/#');
  const worker = createGateway({ tree: {} });
  onTestFinished(() => worker.stop(0));
  const [readings, answers] = [worker.socket('sub0'), worker.socket('pub0')];
  readings.subscribe(Buffer.from('sensors'));
  readings.onMessage((bytes, from, to) => {
    answers.send(Buffer.from('result/echo:'), bytes, from, to);
  });
  const urlOf = (name: string): string => ready.nng.find((url) => url.endsWith(`/${name}.ipc`)) ?? '';
  readings.dial(urlOf('out'));
  answers.dial(urlOf('in'));
  // Pub/sub keeps nothing for a peer that has not joined yet.
  const answered = async (): Promise<string | undefined> => {
    await client.publishAsync('sensor/kitchen', '21.5', { qos: 1 });
    return seen[0];
  };
  await expect.poll(answered).toBe('result/echo sensors:21.5');
  await client.publishAsync('kept', 'yes', { qos: 1, retain: true });
  await place.kill();
  const again = await subscribed(await start(), 'kept');
  await expect.poll(() => again.seen).toEqual(['kept yes']);
}

/** With a table and a backup, whose threads are files of their own. */
async function commandDoesTheMainJob(command: string, name: string): Promise<void> {
  const file = configuration(name);
  const folder = path.dirname(file);
  appendFileSync(file, `tables.rows.path = "${folder}/rows.db"\nrules.store { from = [kept], to_table = rows }\n`);
  await doesTheMainJob(() => place.start(folder, command, 'start', '-c', file));
  const rows = new Database(`${folder}/rows.db`);
  await expect.poll(() => rows.prepare('SELECT topic, payload FROM rows').raw().all()).toEqual([['kept', 'yes']]);
  const backup = path.join(place.made('backups'), name);
  await place.run(folder, command, 'backup', '-c', file, backup);
  await place.kill();
  for (const name of readdirSync(folder)) if (/^my\.conf$|\.db|-audit\./.test(name)) rmSync(path.join(folder, name));
  await place.run(place.folder, command, 'restore', backup);
  const restored = await subscribed(await place.start(folder, command, 'start', '-c', file), 'kept');
  await expect.poll(() => restored.seen).toEqual(['kept yes']);
  expect(new Database(`${folder}/rows.db`).prepare('SELECT payload FROM rows').raw().all()).toEqual([['yes']]);
}

/** Each sample with its configuration, and what shows that it has done its job with a reading of 35. */
const SAMPLES = [
  ['alarm', 'node_modules/tidegate/etc/tidegate.conf', /result\/alarm 35/],
  ['print', 'node_modules/tidegate/etc/tidegate.conf', /printed sensors 35/],
  ['pubsub/subscriber', 'examples/pubsub/tidegate.conf', /printed sensor\/a 35/],
  ['pubsub/publisher', 'examples/pubsub/tidegate.conf', /result\/count \d/],
  ['worker/worker', 'worker.conf', /result\/a 95/],
  ['database/writer', 'examples/database/tidegate.conf', /stored 35/],
] as const;

async function runsSample(folder: string, [sample, conf, sign]: (typeof SAMPLES)[number]): Promise<void> {
  const file = configuration(`${path.basename(folder)}-${path.basename(sample)}`, `${folder}/${conf}`);
  const [cwd, program] = [path.dirname(file), `${folder}/examples/${sample}.mjs`];
  writeFileSync(program, readFileSync(program, 'utf8').replaceAll('/tmp/tidegate-', `${cwd}/`));
  const ready = await place.start(cwd, `${folder}/node_modules/.bin/tidegate`, 'start', '-c', file);
  const { client, seen } = await subscribed(ready, '#');
  const child = spawn(process.execPath, [program], { cwd, stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  child.stdout.on('data', (text) => seen.push(`printed ${text}`));
  const effects = async (): Promise<string> => {
    await client.publishAsync('sensor/a', '35', { qos: 1 });
    if (sample !== 'database/writer') return seen.join('\n');
    return `stored ${new Database(`${cwd}/readings.db`).prepare('SELECT payload FROM readings').raw().get()}`;
  };
  await expect.poll(effects, { interval: 500 }).toMatch(sign);
  await place.kill();
}

function project(name: string): string {
  const folder = place.made(name);
  writeFileSync(path.join(folder, 'package.json'), '{ "private": true, "type": "module" }');
  return folder;
}

describe.skipIf(lacking !== '')(`installing${lacking}`, { timeout: PATIENCE_MS }, () => {
  beforeAll(async () => {
    place = new Place();
    await place.commit();
    clone = path.join(place.folder, 'clone');
    await place.run(place.folder, 'git', 'clone', '--quiet', place.repository, clone);
  }, PATIENCE_MS);
  afterEach(() => place.kill());
  afterAll(() => place.remove(), PATIENCE_MS);

  test('`make start` in a fresh clone; only driver = nanomsg says what it lacks', async () => {
    const file = configuration('make');
    await doesTheMainJob(() => place.start(clone, 'make', 'start', `CONF=${file}`));
    const check = (...words: string[]) => place.run(clone, 'node', 'dist/main.js', 'check', '-c', file, ...words);
    expect((await check()).split('\n')).toEqual([
      `${file}: ok`,
      expect.stringMatching(/http_server\.users: there is none, .* \(note\)$/),
      '',
    ]);
    expect(await check('--set', 'bridges.nng.pub.out.driver=nanomsg')).toContain('needs the npm package nanomsg');
  });

  test.skipIf(tourLacks !== '')(`the tour of README.md in that clone${tourLacks}`, async () => {
    // With a TMPDIR of its own, `ctl` does not find the gateways of other tests.
    const script = `ip link set lo up
      export TMPDIR='${place.made('tmp')}' XDG_RUNTIME_DIR='${place.made('run')}'
      make start >start.log 2>&1 &
      trap 'kill $!; wait' EXIT
      until grep -q GW-READY start.log; do kill -0 $! || exit 1; sleep 0.1; done
      node --import tsx test/docs/tour.ts README.md .`;
    const output = await place.run(clone, 'unshare', '-rn', 'sh', '-c', script);
    expect(output).toMatch(/nngcat --sub0[\s\S]*nngcat --pub0[\s\S]*everything is as the page shows/);
  });

  test('the archive of a plain `npm pack`, with the packages of engine = aedes', async () => {
    rmSync(path.join(clone, 'dist'), { recursive: true });
    await place.run(clone, 'npm', 'pack', '--silent');
    const archive = readdirSync(clone).find((name) => name.endsWith('.tgz')) ?? '';
    const folder = project('archive');
    await place.run(folder, 'npm', 'install', path.join(clone, archive), '@types/node@20');
    const command = path.join(folder, 'node_modules/.bin/tidegate');
    await commandDoesTheMainJob(command, 'archive');
    writeFileSync(path.join(folder, 'aedes.conf'), 'broker { engine = aedes, redis = "redis://127.0.0.1:1" }');
    expect(await place.run(folder, command, 'check', '-c', 'aedes.conf')).not.toContain('npm package');
  });

  test('strict TypeScript without skipLibCheck compiles against that archive', async () => {
    const folder = path.join(place.folder, 'archive');
    const program = `import { createGateway, type Log } from 'tidegate';
      export * as aedes from 'tidegate/aedes';
      export const ids: Parameters<Log>[1][] = ['GW-READY', 'PXY-UP'];
      const gateway = createGateway({ hocon: 'listeners.tcp.bind = "127.0.0.1:0"' });
      await gateway.start();
      const port: number = gateway.addresses[0].port;
      // @ts-expect-error: the types are real, not any
      if (port < 0) await gateway.publish('t', 'x', { qos: 3 });
      await gateway.stop();
      console.log(port > 0);`;
    writeFileSync(path.join(folder, 'program.ts'), program);
    const options = [
      '--strict',
      '--skipLibCheck',
      'false',
      '--module',
      'nodenext',
      '--target',
      'es2022',
      '--lib',
      'es2022',
    ];
    expect(await place.run(folder, path.join(ROOT, 'node_modules/.bin/tsc'), ...options, 'program.ts')).toBe('');
    expect(await place.run(folder, 'node', 'program.js')).toBe('true\n');
  });

  test('a git URL, into a project', async () => {
    const folder = project('local');
    await place.run(folder, 'npm', 'install', '--allow-git=root', `git+file://${place.repository}`, '@types/node@20');
    await commandDoesTheMainJob(path.join(folder, 'node_modules/.bin/tidegate'), 'local');
  });

  test.for(['archive', 'local'])(
    'the TypeScript samples compile strictly and run in the project "%s"',
    async (name) => {
      const folder = path.join(place.folder, name);
      cpSync(path.join(folder, 'node_modules/tidegate/etc/examples'), `${folder}/examples`, { recursive: true });
      const files = readdirSync(`${folder}/examples`, { recursive: true }).map((file) => `examples/${file}`);
      const options = ['--strict', '--module', 'nodenext', ...files.filter((file) => file.endsWith('.mts'))];
      expect(await place.run(folder, path.join(ROOT, 'node_modules/.bin/tsc'), ...options)).toBe('');
      expect(await place.run(folder, 'node', 'examples/inproc/inproc.mjs')).toBe('result/kitchen 77\n');
      await place.run(folder, `${folder}/node_modules/.bin/tidegate`, 'init', 'worker', '-o', 'worker.conf');
      for (const sample of SAMPLES) await runsSample(folder, sample);
    },
  );

  test('a git URL, globally', async () => {
    const prefix = place.made('global');
    const options = ['--global', '--allow-git=root', '--allow-scripts=nanomsg'];
    await place.run(place.folder, 'npm', 'install', ...options, '--prefix', prefix, `git+file://${place.repository}`);
    expect(readdirSync(path.join(prefix, 'lib/node_modules/tidegate/node_modules'))).toContain('aedes');
    await commandDoesTheMainJob(path.join(prefix, 'bin/tidegate'), 'global');
  });
});
