// A time zone that Node.js reads otherwise than the system does.
import { spawnSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { zoneProblem } from '../../src/features/rules/part/time-zone.ts';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { installationWarnings } from '../../src/gateway/installation/installation.ts';
import { tempFolder } from '../harness/folders.ts';
import { testGateway } from '../harness/gateway.ts';

const ZONES = '/usr/share/zoneinfo';
const canMount = spawnSync('unshare', ['-rm', 'mount', '--bind', `${ZONES}/Asia/Tokyo`, '/etc/localtime']).status === 0;

function setZone(zone: string): void {
  vi.stubEnv('TZ', zone);
  onTestFinished(() => void vi.unstubAllEnvs());
}

it.each([
  ...['Europe/Berlin', ':Asia/Kolkata', 'UTC', 'GMT', 'Etc/GMT-3', 'EST5EDT', 'UTC0', 'CST-8'].map((zone) => [
    zone,
    null,
  ]),
  ['America/New York', 'America/New_York'],
  // Docker Compose leaves the quotes in a list of variables.
  ['"Europe/Vienna"', 'Europe/Vienna'],
  ["'Asia/Tokyo'", 'Asia/Tokyo'],
  ['"Etc/GMT-3"', 'Europe/Berlin'],
  ['Europe-Vienna', 'Europe/Vienna'],
  // These get the general example, and no zone that is only spelt or abbreviated alike.
  ...['Asia/Beijing', 'JST', 'IST', 'PST', 'CST', 'BST'].map((zone) => [zone, 'Europe/Berlin']),
  ['europe/paris', 'Europe/Paris'],
  ['Toronto', 'America/Toronto'],
  ['CET-1CEST,M3.5.0,M10.5.0/3', 'Europe/Berlin'],
  ['AEST-10AEDT,M10.1.0,M4.1.0/3', 'Australia/Sydney'],
])('TZ=%s is to be replaced by %s', (zone, name) => {
  setZone(String(zone));
  expect(zoneProblem()?.split('as in TZ=')[1] ?? null).toBe(name);
});

it.each([
  ['Europe/Berln', 'window = ["06:00"]', 1, ['RULE-LOCAL', 'RULE-TZ']],
  ['Europe/Berln', 'window = 1d', 1, ['RULE-LOCAL', 'RULE-TZ']],
  ['JST', 'window = 1d', 1, ['RULE-LOCAL', 'RULE-TZ']],
  ['Europe/Berln', 'window = 1h', 1, []],
  ['Europe/Berlin', 'window = 1d', 0, ['RULE-LOCAL']],
])('with TZ=%s and %s, check has %d warnings, and the gateway starts and logs %j', async (zone, keys, count, ids) => {
  setZone(zone);
  const text = `listeners.tcp.bind = "127.0.0.1:0"\nrules.r { from = a, to = b, ${keys} }`;
  expect(await installationWarnings(loadConfig({ text: { text, dialect: 'hocon' } }), '/')).toHaveLength(count);
  const { gateway, messages, stop } = await testGateway(text);
  onTestFinished(stop);
  const fault = { part: 'rules', problem: expect.stringContaining('TZ=Europe/Berlin') };
  expect(gateway.faults()).toEqual(ids.includes('RULE-TZ') ? [fault] : []);
  expect(messages.map(({ id }) => id).filter((id) => id.startsWith('RULE-'))).toEqual(ids);
});

it.skipIf(!existsSync(ZONES) || !canMount)('notices a zone that is mounted after the start (needs unshare)', () => {
  const source = path.join(import.meta.dirname, '../../src/features/rules/part/time-zone.ts');
  const script = `const cache = new (await import('${source}')).ZoneProblemCache(() => {});
    console.log(cache.get());
    (await import('node:child_process')).execSync('mount --bind ${ZONES}/Asia/Kathmandu /etc/localtime');
    console.log(cache.get());`;
  const words = ['-rm', process.execPath, '--import', 'tsx', '--input-type=module', '-e', script];
  const { stdout } = spawnSync('unshare', words, { env: { ...process.env, TZ: undefined }, encoding: 'utf8' });
  expect(stdout).toMatch(/^null\n.*the system in UTC\+05:45.*TZ=Asia\/Kath?mandu\n$/);
});

it.skipIf(!existsSync(`${ZONES}/America/Phoenix`) || process.platform !== 'linux').each([
  ['newer rules', 'America/Phoenix', '2099a', /system in UTC-07:00, since Node.js has other rules .* TZ=\w+\//],
  ['other rules of an unknown age', 'America/Phoenix', '', /Node.js has other rules/],
  ['older rules', 'America/Phoenix', '2001a', /^null$/],
  ['no such zone', '', '2099a', /^null$/],
])('judges a zone for which the system has %s (needs tzdata on Linux)', (_, like, version, problem) => {
  const folder = tempFolder();
  mkdirSync(path.join(folder, 'America'));
  if (like !== '') copyFileSync(path.join(ZONES, like), path.join(folder, 'America/Los_Angeles'));
  if (version !== '') writeFileSync(path.join(folder, 'tzdata.zi'), `# version ${version}\n`);
  vi.stubEnv('TZDIR', folder);
  setZone('America/Los_Angeles');
  expect(String(zoneProblem())).toMatch(problem);
});
