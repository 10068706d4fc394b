// Follows docs/jobs/whole-site.md in a copy of its sample, and sends it the commands of central-broker.md.
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync } from 'node:fs';
import path from 'node:path';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { tempFolder } from '../harness/folders.ts';
import { testGateway } from '../harness/gateway.ts';
import { PYTHON, SampleSite, sampleText } from '../harness/samples.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const PAGE = path.join(ROOT, 'docs/jobs/whole-site.md');
/** A network of its own frees the usual ports, and a process namespace leaves nothing behind after a failure. */
const UNSHARE = ['-rnpf', '--mount-proc', '--kill-child'];
const canIsolate = spawnSync('unshare', [...UNSHARE, 'ip', 'link', 'set', 'lo', 'up']).status === 0;
const hasSqlite = spawnSync('sqlite3', ['-version']).status === 0;

test('the guide names the parts of the sample', () => {
  const named = [...readFileSync(PAGE, 'utf8').matchAll(/^\| `([\w.]+)` \|/gm)].map(([, part]) => part);
  expect(named).toEqual(sampleText('site/tidegate.toml').match(/(?<=^\[)(?:rules|site|bridges)[\w.]*/gm));
});

test.skipIf(PYTHON === undefined || !hasSqlite || !canIsolate)(
  'the guide produces the output it shows, with dist/main.js (needs pynng, sqlite3 and unshare)',
  () => {
    const place = tempFolder();
    cpSync(path.join(ROOT, 'etc/examples/site'), place, { recursive: true });
    const env = { ...process.env, TIDEGATE_RUN: tempFolder(), PATH: `${ROOT}/.python/bin:${process.env.PATH}` };
    const script = 'ip link set lo up && node --import tsx test/docs/tour.ts "$0" "$1"';
    const options = { cwd: ROOT, env, encoding: 'utf8', timeout: 170_000, killSignal: 'SIGKILL' } as const;
    const { stdout, stderr, status } = spawnSync('unshare', [...UNSHARE, 'sh', '-c', script, PAGE, place], options);
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
    expect(stdout).toMatch(/everything is as the page shows\n$/);
  },
);

test("with the keys of central-broker.md and the sample's acl, a command reaches its device and no other", async () => {
  const hub = await SampleSite.start('listeners.tcp.bind = "127.0.0.1:1883"');
  const page = readFileSync(path.join(ROOT, 'docs/jobs/central-broker.md'), 'utf8');
  const site = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"
    auth { password { pump-7 = secret }, acl_file = "${ROOT}/etc/examples/site/acl" }
    bridges.mqtt.central { server = "mqtt-tcp://127.0.0.1:${hub.gateway.port}"
      ${/^proto_ver[^`]*/m.exec(page)?.[0]} }`);
  onTestFinished(() => site.stop());
  const device = await mqtt.connectAsync(`mqtt://127.0.0.1:${site.port}`, { username: 'pump-7', password: 'secret' });
  onTestFinished(() => device.endAsync(true));
  const topics: string[] = [];
  device.on('message', (topic) => topics.push(topic));
  await device.subscribeAsync('set/#', { qos: 1 });
  // Retained, because the bridge may not have subscribed yet.
  for (const name of ['pump-8', 'pump-7'])
    await hub.client.publishAsync(`plants/plant-7/set/${name}/speed`, '5', { qos: 1, retain: true });
  await expect.poll(() => topics).toEqual(['set/pump-7/speed']);
});
