// The built command is self-contained: copied to a folder without node_modules it reads both dialects and starts.
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { probe } from '../../scripts/release/probes.ts';
import { type FeatureName, OPTIONAL_FEATURES } from '../../src/core/base/system/packages.ts';
import { tempFolder } from '../harness/folders.ts';
import { noRedis } from '../harness/redis.ts';

const ROOT = path.join(import.meta.dirname, '../..');
let folder = '';

beforeAll(() => {
  folder = tempFolder();
  cpSync(path.join(ROOT, 'dist'), path.join(folder, 'dist'), { recursive: true });
  cpSync(path.join(ROOT, 'package.json'), path.join(folder, 'package.json'));
});

function run(...words: string[]): { status: number | null; out: string; err: string } {
  const { status, stdout, stderr } = spawnSync(process.execPath, ['dist/main.js', ...words], {
    cwd: folder,
    encoding: 'utf8',
    env: { PATH: process.env.PATH },
  });
  return { status, out: stdout, err: stderr };
}

it.each([
  ['x.toml', '[listeners.tcp]\nbind = "127.0.0.1:0"\n'],
  ['x.conf', 'listeners.tcp.bind = "127.0.0.1:0"\n'],
])('checks %s', (name, text) => {
  writeFileSync(path.join(folder, name), text);
  const { status, out, err } = run('check', '-c', name, '--print');
  expect(err).toBe('');
  expect(status).toBe(0);
  expect(JSON.parse(out)).toMatchObject({ listeners: { tcp: { bind: '127.0.0.1:0' } } });
});

it('a feature whose package is missing is named in one line', () => {
  writeFileSync(path.join(folder, 'a.conf'), 'listeners.tcp.bind = "127.0.0.1:0"\nbroker.engine = aedes\n');
  const { status, err } = run('start', '-c', 'a.conf');
  expect(status).not.toBe(0);
  expect(err.trim().split('\n')).toHaveLength(1);
  expect(err).toMatch(/aedes/);
});

const PUB = 'bridges.nng.pub.p { enable = true, forwards = [{ local_topic = "a", remote_topic = "a" }],';

it.each([
  ['aedes', 'broker.engine = aedes'],
  ['aedes-persistence-redis', 'broker { engine = aedes, redis = "redis://127.0.0.1:1" }'],
  ['mqemitter-redis', 'broker { engine = aedes, redis = "redis://127.0.0.1:1" }'],
  ['nanomsg', `${PUB} pub_url = "tcp://127.0.0.1:0", driver = nanomsg }`],
  ['koffi', `${PUB} pub_url = "abstract://p" }`],
])('%s is an optional dependency, and check reports that it is missing', (name, setting) => {
  const manifest = JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8'));
  expect(Object.keys(manifest.optionalDependencies)).toContain(name);
  writeFileSync(path.join(folder, 'needs.conf'), `listeners.tcp.bind = "127.0.0.1:0"\n${setting}\n`);
  const { status, err } = run('check', '-c', 'needs.conf');
  // Without its engine the gateway cannot start, while a bridge only stays in error.
  expect(status).toBe(setting.includes('aedes') ? 78 : 0);
  expect(err).toMatch(new RegExp(`needs.conf:2:.* needs the npm package ${name}, which cannot be loaded`));
});

it('every optional dependency belongs to a feature, and the manual names it', () => {
  const manifest = JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8'));
  const listed = new Set(Object.values(OPTIONAL_FEATURES).flatMap(({ packages }) => packages));
  expect(listed).toEqual(new Set(Object.keys(manifest.optionalDependencies)));
  const page = readFileSync(path.join(ROOT, 'docs/reference/platforms.md'), 'utf8');
  for (const name of listed) expect(page).toContain(`\`${name}\``);
});

const canProbe = noRedis() === null && spawnSync('ss', ['-V']).status === 0;

it.skipIf(!canProbe).each(Object.keys(OPTIONAL_FEATURES) as FeatureName[])(
  'a gateway that uses %s without its package says so (needs ss and redis-server)',
  async (feature) => {
    const command = [process.execPath, path.join(folder, 'dist/main.js')];
    const { outcome, detail } = await probe(feature, { root: '/', folder, command });
    const isBuiltIn = feature === 'sqlite' && process.getBuiltinModule('node:sqlite') !== undefined;
    expect(outcome, detail).toBe(isBuiltIn ? 'works' : 'missing');
  },
);

it('the package has no dependencies and includes the licences of all bundled code', () => {
  const manifest = JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8'));
  expect(manifest.dependencies ?? {}).toEqual({});
  const bill = JSON.parse(readFileSync(path.join(folder, 'dist/sbom.cdx.json'), 'utf8'));
  const notices = readFileSync(path.join(folder, 'dist/THIRD-PARTY-NOTICES'), 'utf8');
  expect(bill.components.length).toBeGreaterThan(10);
  for (const { name, version } of bill.components) expect(notices).toContain(`\n${name} ${version} (`);
  expect(bill.components.map((one: { name: string }) => one.name)).toEqual(
    expect.arrayContaining(['@iarna/toml', 'hono', 'mqtt', 'pino', 'preact', 'ws']),
  );
});

it.each([
  "createGateway({ hocon: 'mqtt.max_qos = many' })",
  "createGateway({ hocon: 'a {' })",
  "await createGateway({ tree: {} }).publish('a/#', 'x')",
])('the uncaught error of %s fits on a screen', (call) => {
  writeFileSync(path.join(folder, 'program.js'), `import { createGateway } from 'tidegate';\n${call};\n`);
  const { status, stderr } = spawnSync(process.execPath, ['program.js'], { cwd: folder, encoding: 'utf8' });
  expect(status).toBe(1);
  expect(stderr).toMatch(/^(?:\w+ \[)?(?:Gateway|Config)Error\b/m);
  const rows = stderr.split('\n').reduce((sum, line) => sum + (Math.ceil(line.length / 120) || 1), 0);
  expect(rows, stderr).toBeLessThan(50);
});
