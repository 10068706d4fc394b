// The steps of the site's scripts that need neither root nor systemd. `make tryboot` runs all of them.
import { spawnSync } from 'node:child_process';
import { chmodSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, test } from 'vitest';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { tempFolder } from '../harness/folders.ts';
import { PYTHON, sampleText } from '../harness/samples.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const SITE = path.join(ROOT, 'etc/examples/site');
const SAMPLE = sampleText('site/tidegate.toml');
const FILES = Object.fromEntries(
  ['site.pem', 'site.key', 'devices', 'acl', 'ca.pem', 'plant-7.pem', 'plant-7.key'].map((name) => [name, '']),
);

/** Runs a program for which these commands exist, beside `tidegate`. */
function run(cwd: string, words: readonly string[], commands: Readonly<Record<string, string>> = {}) {
  const all = { tidegate: `exec "${process.execPath}" "${ROOT}/dist/main.js" "$@"`, ...commands };
  const bin = tempFolder(Object.fromEntries(Object.entries(all).map(([name, line]) => [name, `#!/bin/sh\n${line}\n`])));
  for (const name of Object.keys(all)) chmodSync(`${bin}/${name}`, 0o755);
  return spawnSync(words[0], words.slice(1), { cwd, env: { PATH: `${bin}:${process.env.PATH}` }, encoding: 'utf8' });
}

/** Runs install.sh below a root folder of its own, without users and services. */
function install(files: Readonly<Record<string, string | Uint8Array>>, words: readonly string[] = []) {
  const root = tempFolder();
  const script = sampleText('site/install.sh')
    .replace(/(?<=[ =])\/(etc|opt|var\/lib\/tidegate-(?:readings|worker))/g, `${root}/$1`)
    .replace(/ -[og] tidegate[\w-]*/g, '');
  const cwd = tempFolder({ ...FILES, 'tidegate.toml': SAMPLE, 'install.sh': script, 'backup.sh': '', ...files });
  const system = {
    id: 'echo 0',
    getent: '',
    groupadd: '',
    systemctl: `echo "$1" >>${root}/systemctl`,
    sync: '',
    sleep: '',
  };
  // No gateway runs, so `ctl` has nobody to ask.
  const tidegate = `[ "$1" = ctl ] || exec "${process.execPath}" "${ROOT}/dist/main.js" "$@"`;
  const { status, stderr } = run(cwd, ['sh', 'install.sh', ...words], { ...system, tidegate });
  return { status, stderr, etc: `${root}/etc/tidegate`, hasStopped: existsSync(`${root}/systemctl`) };
}

test.skipIf(spawnSync('shellcheck', ['--version']).status !== 0)('the scripts are clean (needs shellcheck)', () => {
  const scripts = readdirSync(SITE).filter((name) => name.endsWith('.sh'));
  expect(spawnSync('shellcheck', scripts, { cwd: SITE, encoding: 'utf8' })).toMatchObject({ status: 0, stdout: '' });
});

describe.skipIf(PYTHON === undefined || process.platform !== 'linux')('with dist/main.js (needs Python)', () => {
  test('install.sh copies the configuration as it is, with its files, and overrides what a service needs', () => {
    const text = `# in °C\n${SAMPLE}\n[tables.alarms]\npath = "alarms.db"\n[tables.far]\npath = "/mnt/far.db"\n`;
    const toml = Buffer.from(text.replace('"acl"', "'./my rights/acl'").replaceAll('\n', '\r\n'), 'latin1');
    const own = { 'my rights/acl': '', 'tidegate.d/10-log.conf': 'log.level = info', 'ca.key': '' };
    const { status, stderr, etc } = install({ ...own, 'tidegate.toml': toml });
    expect([status, stderr]).toEqual([0, expect.stringContaining('./ca.key does not belong on this gateway')]);
    expect(readFileSync(`${etc}/tidegate.toml`)).toEqual(toml);
    const copied = ['my rights/acl', 'plant-7.key', 'acl', 'ca.key'].map((name) => existsSync(`${etc}/${name}`));
    expect(copied).toEqual([true, true, false, false]);
    expect(loadConfig({ file: `${etc}/tidegate.toml` }).tree).toMatchObject({
      log: { level: 'info' },
      persistence: { path: '/var/lib/tidegate/site.db' },
      tables: {
        readings: { path: '/var/lib/tidegate-readings/readings.db' },
        alarms: { path: '/var/lib/tidegate-readings/alarms.db' },
        far: { path: '/mnt/far.db' },
      },
      bridges: { nng: { req: { analytics: { ipc_group: 'tidegate-worker' } } } },
      http_server: { password: expect.stringMatching(/^[\w-]{24}$/) },
    });
  });

  test("install.sh keeps the console's own password", () => {
    const { etc } = install({
      'tidegate.toml': SAMPLE.replace('port = 8082', '$&\nusername = "ann"\npassword = "own"'),
    });
    expect(loadConfig({ file: `${etc}/tidegate.toml` }).tree).toMatchObject({ http_server: { password: 'own' } });
  });

  test.each([
    ['a missing file', { 'tidegate.toml': SAMPLE.replace('"acl"', "'rights'") }, /^rights is missing/m],
    ['a file above the folder', { 'tidegate.toml': SAMPLE.replace('"acl"', '"../acl"') }, /acl_file an absolute path/],
    ['an invalid file', { 'tidegate.toml': `${SAMPLE}[` }, /^tidegate.toml:\d+/],
    ['the store of an earlier run', { 'data/site.db': '' }, /^data\/ is of an earlier run/],
  ])('install.sh refuses %s', (_, files, message) => {
    const { status, stderr, etc } = install(files);
    expect([status !== 0, stderr, existsSync(`${etc}/tidegate.toml`)]).toEqual([
      true,
      expect.stringMatching(message),
      false,
    ]);
  });

  test.each([
    [['/media/stick/typo'], {}, /typo is not there/],
    [[''], {}, /is not there/],
    [['my', 'backup'], {}, /^usage/],
    [['old'], { 'old/notes.txt': '' }, /^old is not a backup/],
    [['cut'], { 'cut/backup.json': '{"format":' }, /backup\.json/],
    [['cut'], { 'cut/system.tar': 'no archive', 'cut/gateway/backup.json': '' }, /^tar: /],
  ])('install.sh %j neither installs nor stops anything', (words, files, message) => {
    const { status, stderr, etc, hasStopped } = install(files, words);
    expect(stderr).toMatch(message);
    expect([status !== 0, hasStopped, existsSync(`${etc}/tidegate.toml`)]).toEqual([true, false, false]);
  });

  test.each([
    ['an empty result', 'return b""', 'printf sensor/a#1', 0, ''],
    ['a result for bytes', 'return b"%d" % {b"\\0\\xff\\n": 1}[payload]', "printf 'sensor/a#\\0\\377\\n'", 0, ''],
    ['a job of 2 MB', 'return b"%d" % {2000000: 1}[len(payload)]', 'printf a/b#; head -c 2000000 /dev/zero', 0, ''],
    ['a mistake', 'return jsn', 'printf sensor/a#1', 1, 'NameError'],
    ['the answer !failed', 'return b"!failed no model"', 'printf sensor/a#1', 1, 'with !failed no model'],
    ['the answer !later', 'return b"!later no database"', 'printf sensor/a#1', 0, 'answered !later no database'],
    ['a crash', 'os._exit(1)', 'printf sensor/a#1', 1, 'the process has ended'],
    ['no job, and a mistake at its start', 'return (', '', 1, 'SyntaxError'],
    ['a job that cannot be made', 'return b""', 'exit 1', 1, 'trial-job has failed'],
  ])('the trial of a worker with %s', (_, line, job, status, said) => {
    const worker = sampleText('site/worker/worker.py').replace(/^def analyse.*\n/m, `$&    ${line}\n`);
    const start = sampleText('site/worker/run').replace('/opt/site/bin/python', PYTHON ?? '');
    const cwd = tempFolder({ 'worker.py': worker, run: start, 'trial-job': job });
    const done = run(cwd, ['sh', `${SITE}/try-worker.sh`, `ipc://${cwd}/socket`]);
    expect([done.status, done.stderr]).toEqual([status, expect.stringContaining(said)]);
  });
});
