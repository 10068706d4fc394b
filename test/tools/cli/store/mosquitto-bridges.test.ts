// `convert` and `store import` for a mosquitto that has queued readings for its absent hub.
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../../../src/tools/cli/cli.ts';
import { Site } from '../../../gateway/site.ts';
import { TestClient } from '../../../harness/client.ts';
import { fakeIo } from '../../../harness/io.ts';
import { Mosquitto, programPath } from '../../../harness/mosquitto.ts';
import { freePort } from '../../../harness/port.ts';
import { until } from '../../../harness/wait.ts';

const COUNT = 200;
const TOPICS = ['topic temp/# out 1 plant/ site7/', 'topic alarm/+ both 2'];

/** Returns a site whose mosquitto has stopped, and the readings as the hub must get them. */
async function movedIn(lines: readonly string[], topics = TOPICS) {
  const [site, hub, hubPort] = [new Site(), new Site(), await freePort()];
  onTestFinished(() => site.remove().then(() => hub.remove()));
  const file = (name: string): string => join(site.folder, name);
  const bridge = ['connection hub', `address 127.0.0.1:${hubPort}`, 'notifications false', ...lines, ...topics];
  const old = await Mosquitto.start([
    'allow_anonymous true',
    'persistence true',
    `persistence_location ${site.folder}/`,
    ...bridge,
  ]);
  onTestFinished(() => old.stop());
  const backend = new TestClient(old.port);
  await backend.connect('local.backend', null, true);
  await backend.subscribe('alarm/#');
  await backend.end();
  const device = new TestClient(old.port);
  await device.connect('device');
  const owed: string[] = [];
  for (let i = 0; i < COUNT; i++) {
    await device.publish(i % 4 === 0 ? 'alarm/a' : 'plant/temp/1', String(i));
    owed.push(`${i % 4 === 0 ? 'alarm/a' : 'site7/temp/1'} ${i} 1`);
  }
  await device.end();
  copyFileSync(join(old.folder, 'conf'), file('mosquitto.conf'));
  await old.stop('SIGTERM');
  expect(await runCli(['convert', file('mosquitto.conf'), '-o', file('site.conf')], fakeIo())).toBe(0);
  const converted = readFileSync(file('site.conf'), 'utf8');
  return {
    site,
    owed,
    config: ['-c', file('site.conf')],
    /** The exit code, and what it prints. */
    async import(...options: string[]): Promise<string> {
      const io = fakeIo();
      const code = await runCli(['store', 'import', ...options, file('tidegate.db'), file('mosquitto.db')], io);
      return `${code} ${io.stdout.text()}${io.stderr.text()}`;
    },
    /** Starts both gateways, and returns a subscriber at the hub. */
    async start(): Promise<TestClient> {
      await hub.start(`listeners.tcp.bind = "127.0.0.1:${hubPort}", persistence.enable = false`);
      const reader = hub.wire();
      await reader.connect('reader');
      await reader.subscribe('#');
      await site.start(`${converted}\nhttp_server { enable = true, port = 0 }`);
      return reader;
    },
  };
}

async function received(reader: TestClient): Promise<string[]> {
  await until(() => reader.messages.length >= COUNT, 'the hub has all', { progress: () => reader.messages.length });
  await reader.ping();
  return reader.messages;
}

describe.skipIf(programPath('mosquitto') === null)('what mosquitto queued for its hub (needs mosquitto)', () => {
  test.for([
    ['the default client id', [], false, []],
    ['a remote_clientid and the configuration', ['remote_clientid box.7', 'bridge_protocol_version mqttv50'], true, []],
    ['a stated local_clientid', ['local_clientid inner'], true, ['--bridge', 'hub=inner']],
  ] as const)('arrives in order under the remote topics, with %s', async ([, lines, hasConfig, options]) => {
    const moved = await movedIn(lines);
    const printed = await moved.import(...(hasConfig ? moved.config : []), ...options);
    expect(printed).toMatch(/^0 .*\n200 messages queued for the bridge hub\b/);
    expect(await received(await moved.start())).toEqual(moved.owed);
    const { broker } = moved.site.gateway;
    expect([...(broker.sessionQueues?.() ?? [])].map(({ name, depth }) => [name, depth])).toEqual([
      ['client:local.backend', COUNT / 4],
    ]);
  });

  test('is mapped by the first line with a prefix, where lines overlap', async () => {
    const moved = await movedIn([], ['topic plant/+/1 out 1', 'topic # out 1 plant/ site7/', 'topic alarm/a out 1']);
    await moved.import(...moved.config);
    expect(await received(await moved.start())).toEqual(moved.owed);
  });

  test('arrives after the printed command, if the name of the bridge was not known', async () => {
    const moved = await movedIn(['remote_clientid box7']);
    expect(await moved.import()).toContain('`tidegate ctl queue move mqtt:box7 mqtt:NAME`');
    const reader = await moved.start();
    expect((await moved.site.call('POST', '/queues/mqtt:box7/move', { to: 'mqtt:hub' })).status).toBe(200);
    expect(await received(reader)).toEqual(moved.owed);
  });

  test('is kept apart for two bridges whose client ids end alike', async () => {
    const second = [
      'connection other',
      `address 127.0.0.1:${await freePort()}`,
      'remote_clientid b.box',
      'topic alarm/+ out 1',
    ];
    const moved = await movedIn(['remote_clientid a.box'], [...TOPICS, ...second]);
    const named = [...(await moved.import()).matchAll(/(\d+) messages queued for the bridge (\S+)\. If/g)];
    expect(named.map(([, count]) => Number(count)).sort((a, b) => a - b)).toEqual([COUNT / 4, COUNT]);
    expect(new Set(named.map(([, , name]) => name)).size).toBe(2);
  });

  test('is reported if its session cannot be told from that of another broker', async () => {
    const moved = await movedIn(['local_clientid inner']);
    expect(await moved.import('--bridge', 'hub')).toMatch(/^[1-9].*NAME=ID expected/);
    expect(await moved.import('--bridge', 'hub=outer')).toMatch(/^[1-9].*no session "outer"/);
    expect(await moved.import(...moved.config)).toMatch(/"inner" keeps 200 messages.*--bridge NAME=inner/);
  });
});
