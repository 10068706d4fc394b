// A standby that looks healthy is: what it says about itself, and the failures that used to show only at a take-over.
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import path from 'node:path';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { hasOpenssl } from '../harness/certificates.ts';
import { gatewayProgram, type Program } from '../harness/kill-gateway.ts';
import { freePort } from '../harness/port.ts';
import { noPostgres, PG_PASSWORD, TestPostgres } from '../harness/postgres.ts';
import { type PairOptions, startPair, TestNode } from '../harness/standby.ts';
import { until } from '../harness/wait.ts';
import { standbyChaos } from '../search/standby/standby-chaos.ts';
import { SPOILABLE, SPOILS, spoilableFiles } from '../search/standby/standby-spoils.ts';
import { checkOut, hasCommit } from '../upgrade/checkout.ts';

const GUIDE = readFileSync(path.join(import.meta.dirname, '../../docs/features/standby.md'), 'utf8');
const ACCOUNTS = 'auth { allow_anonymous = true, dynamic_security { enable = true } }';
const KEEPS = { clean: false, properties: { sessionExpiryInterval: 3600 } };
let server: TestPostgres;
let program: Program;
let brokers = 0;
const cleanups: (() => unknown)[] = [];

function options(more: Partial<PairOptions>): PairOptions {
  return { broker: `b${++brokers}`, lease: '5s', hosts: [server.port], ...more };
}

async function node(name: string, settings: PairOptions): Promise<TestNode> {
  const made = await TestNode.make(program, name, settings);
  cleanups.push(() => made.remove());
  return made;
}

async function pair(more: Partial<PairOptions> = {}): Promise<[TestNode, TestNode]> {
  const nodes = await startPair(program, options(more));
  cleanups.push(() => Promise.all(nodes.map((one) => one.remove())));
  await nodes[0].sees(nodes[1], true);
  return nodes;
}

async function connect({ mqtt: port }: TestNode, more: IClientOptions = {}): Promise<MqttClient> {
  const client = await mqtt.connectAsync({ host: '127.0.0.1', port, protocolVersion: 5, reconnectPeriod: 0, ...more });
  cleanups.push(() => client.end(true));
  return client.on('error', () => {});
}

/** Leaves a session that "t" is queued for, and returns a publisher. */
async function withAbsentSubscriber(owner: TestNode): Promise<MqttClient> {
  const away = await connect(owner, { clientId: 'away', ...KEEPS });
  await away.subscribeAsync('t', { qos: 1 });
  await away.endAsync();
  return connect(owner);
}

/** Runs shell commands in the node's folder; returns their output, and "exit N" if one fails. */
function shell({ process: { folder } }: TestNode, script: string): Promise<string> {
  const prelude = `set -e; tidegate() { "${process.execPath}" "${program.main}" "$@"; }\n`;
  return new Promise((resolve) =>
    execFile('sh', ['-c', prelude + script], { cwd: folder }, (error, out, err) =>
      resolve(`${out}${err}${error === null ? '' : `exit ${error.code}`}`),
    ),
  );
}

const ctl = (one: TestNode, words: string) => shell(one, `tidegate ctl --url http://127.0.0.1:${one.http} ${words}`);
const confOf = (one: TestNode): string => readFileSync(one.path('kill.conf'), 'utf8');
const metric = async ({ http }: TestNode, name: string) =>
  new RegExp(`^tidegate_cluster_${name} (.*)$`, 'm').exec(
    await (await fetch(`http://127.0.0.1:${http}/metrics`)).text(),
  )?.[1];

/** The guide's block of commands that contains `words`, for the test's database. */
function printed(words: string, broker = 'default'): string {
  const block = Array.from(GUIDE.matchAll(/```sh\n([^`]*)```/g), ([, text]) => text).find((text) =>
    text.includes(words),
  );
  const url = `postgres://tidegate@127.0.0.1:${server.port}/postgres --broker ${broker}`;
  return (block ?? 'false').replace('postgres://tidegate@db1/tidegate', url);
}

async function createUser(owner: TestNode, username: string): Promise<void> {
  const acls = ['subscribe', 'publishClientSend', 'publishClientReceive'].map((acltype) => ({ acltype, allow: true }));
  const commands = [
    { command: 'createClient', username, password: 'secret' },
    { command: 'setDefaultACLAccess', acls },
  ];
  expect((await owner.call('POST', '/api/v4/mqtt/dynamic_security/commands', { commands })).status).toBe(200);
}

describe.skipIf(noPostgres() !== null || !hasOpenssl())('a standby (postgresql, openssl)', { timeout: 300_000 }, () => {
  beforeAll(async () => {
    [program, server] = await Promise.all([gatewayProgram(), TestPostgres.start()]);
  }, 300_000);
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });
  afterAll(async () => {
    program.remove();
    await server.stop();
  });

  test('takes over with the configuration in force, whatever has become of its files', async () => {
    const [a, b] = await pair({ conf: () => 'include "more.conf"', files: { 'more.conf': 'mqtt.max_qos = 1' } });
    expect(await ctl(a, 'set mqtt.max_topic_levels=7 --keep')).not.toContain('exit');
    await b.process.reload(`${confOf(b)}\nmqtt { typo`);
    b.write('more.conf', 'mqtt.max_qos = 0');
    mkdirSync(b.path('tidegate.d'), { recursive: true });
    b.write('tidegate.d/10-draft.conf', '}');
    await a.process.kill();
    await b.becomes('owner');
    expect(await ctl(b, 'config')).toMatch(/max_qos\W+1\b[\s\S]*max_topic_levels\W+7\b/);
  });

  test('as a lone owner returns after an outage of the database, with the configuration in force', async () => {
    const a = await node('a', options({ lease: '3s' }));
    await a.process.start();
    await a.becomes('owner');
    expect(await ctl(a, 'set mqtt.max_topic_levels=7')).not.toContain('exit');
    await a.process.reload(`${confOf(a)}\nmqtt { typo`);
    a.wires[0].dead = true;
    await a.becomes('standby');
    a.wires[0].mend();
    await a.becomes('owner');
    expect(await ctl(a, 'config')).toMatch(/max_topic_levels\W+7\b/);
  });

  test('reports each spoiled file and recovers, stores nothing, and refuses to start with one', async () => {
    const [a, b] = await pair({ conf: () => `${SPOILABLE}\n${ACCOUNTS}`, files: spoilableFiles(), lease: '4s' });
    for (const { reason, spoil } of Object.values(SPOILS)) {
      const mend = await spoil(b);
      await a.sees(b, reason);
      await mend();
      await a.sees(b, true);
    }
    expect(readdirSync(b.path('data')).filter((name) => /secret|dynamic/.test(name))).toEqual([]);
    const mend = await SPOILS['a key of another certificate'].spoil(b);
    // Without waiting for the standby to notice.
    expect(await ctl(a, 'cluster hand-over')).toMatch(/b cannot take over: .*server\.(pem|key)[\s\S]*exit 1/);
    expect(await ctl(b, 'reload')).toMatch(/server\.(pem|key)[\s\S]*exit/);
    await b.process.stop();
    await expect(b.process.start()).rejects.toThrow(/ended with 1.*server\.(pem|key)/s);
    expect(await a.is('owner')).toBe(true);
    await mend();
  });

  test('that was fenced with a spoiled certificate of its console stays, and returns once that is mended', async () => {
    const files = spoilableFiles();
    const tls = 'http_server.tls { certfile = "{dir}/server.pem", keyfile = "{dir}/server.key" }';
    const a = await node('a', options({ conf: () => tls, files, lease: '3s' }));
    const logs = (id: string, times = 1) =>
      until(() => !a.process.running || a.process.log.split(`"${id}"`).length > times, `it logs ${id}`);
    await a.process.start();
    a.write('server.pem', 'spoiled');
    a.wires[0].dead = true;
    await logs('CLU-STANDBY-FAILED', 2);
    expect(a.process.running, a.process.log).toBe(true);
    a.write('server.pem', files['server.pem']);
    await logs('CLU-STANDBY');
    a.wires[0].mend();
    await logs('CLU-OWNER', 2);
    await connect(a);
  });

  test('reports a kept change that names a file it lacks, and takes over once it has the file', async () => {
    const [a, b] = await pair();
    const doctor = (one: TestNode) => shell(one, 'tidegate doctor -c kill.conf');
    expect([await metric(a, 'can_take_over'), await metric(b, 'can_take_over')]).toEqual(['1', '1']);
    expect(await ctl(a, 'cluster')).toMatch(/node +b: .*, can take over\n$/);
    expect(await doctor(b)).toMatch(/ok +database +b can take over/);
    expect((await b.call('GET', '/api/v4/nodes')).body).toMatchObject({ data: [{ role: 'standby', degraded: [] }] });
    a.write('acl', 'topic readwrite #\n');
    expect(await ctl(a, 'set auth.acl_file=acl --keep')).not.toContain('exit');
    await a.sees(b, /acl/);
    await b.sees(b, /acl/);
    expect(await ctl(a, 'cluster')).toMatch(/b cannot take over: .*acl/);
    expect([await metric(a, 'can_take_over'), await metric(b, 'can_take_over')]).toEqual(['0', '0']);
    expect(await doctor(a)).toMatch(/FAIL +database +b cannot take over: .*acl/);
    expect(await ctl(b, 'cluster hand-over')).toMatch(/b cannot take over: .*acl[\s\S]*exit 1/);
    await a.process.stop();
    await b.process.stop();
    await b.process.start();
    await b.sees(b, /acl/);
    expect(existsSync(b.path('tidegate.d/50-console.conf'))).toBe(false);
    b.write('acl', 'topic readwrite #\n');
    await b.becomes('owner');
  });

  test('shows a missing listener and another sync, but not other addresses', async () => {
    const own = { a: 'listeners.ws.bind = "127.0.0.1:0/mqtt"', b: 'persistence.sync = off' } as Record<string, string>;
    const [a] = await pair({ conf: (name) => own[name] });
    expect(await ctl(a, 'cluster')).toMatch(/different configurations: persistence.sync, listeners.ws\n/);
    expect(await metric(a, 'configurations')).toBe('2');
  });

  test("on the owner's machine may have the owner's port", async () => {
    const bind = `listeners.tcp.same.bind = "127.0.0.1:${await freePort()}"`;
    const [a, b] = await pair({ conf: () => bind });
    expect(await ctl(a, 'cluster hand-over')).toBe('b owns the broker\n');
    await b.becomes('owner');
  });

  test('gets the lease of an owner that can renew it but cannot write', async () => {
    const [a, b] = await pair();
    const publisher = await withAbsentSubscriber(a);
    a.wires[0].writerCut = true;
    publisher.publish('t', 'x', { qos: 1 }, () => {});
    await expect
      .poll(() => a.call('GET', '/readyz'))
      .toMatchObject({ status: 503, body: { store: 'down', role: 'owner', lease: 'ok' } });
    await b.becomes('owner');
    await a.becomes('standby');
  });

  test('is not needed when only the connection of a commit dies, before its last bytes', async () => {
    const a = await node('a', options({ lease: '10s' }));
    await a.process.start();
    const publisher = await withAbsentSubscriber(a);
    a.wires[0].dieAtByte = -5;
    const acknowledged = publisher.publishAsync('t', 'x', { qos: 1 });
    await expect.poll(() => a.wires[0].dead).toBe(true);
    a.wires[0].orphan();
    await acknowledged;
  });

  test("leaves the address of the guide's keepalived check with an owner whose store is full", async () => {
    const [a, b] = await pair({ conf: () => 'persistence.max_size = 100KB' });
    const check = /curl .*:8081([^"]+)"/.exec(GUIDE)?.[1] ?? '';
    const publisher = await withAbsentSubscriber(a);
    await publisher.publishAsync('r', Buffer.alloc(200_000), { qos: 1, retain: true }).catch(() => {});
    await expect.poll(async () => (await a.call('GET', '/readyz')).body.store).toBe('down');
    expect([(await a.call('GET', check)).status, (await b.call('GET', check)).status]).toEqual([200, 503]);
  });

  test.each(['no accounts', 'accounts'])(
    'moves in after a trial with %s and out again, as the guide prints it',
    async (had) => {
      const settings = options({ conf: () => ACCOUNTS });
      const [trial, site] = [await node('trial', settings), await node('site', settings)];
      await trial.process.start();
      if (had === 'accounts') await createUser(trial, 'tester');
      await trial.process.stop();
      const shared = confOf(site);
      const alone = `${shared.replace(/url = "[^"]*"/, 'path = "data/tidegate.db"')}`;
      site.process.conf = alone;
      await site.process.start();
      await createUser(site, 'ann');
      await (await withAbsentSubscriber(site)).publishAsync('t', 'before', { qos: 1 });
      await site.process.stop();

      await shell(
        site,
        printed('tidegate init')
          .replace(/^tidegate .*$/gm, '')
          .replace('the password', PG_PASSWORD),
      );
      expect(statSync(site.path('postgres.password')).mode & 0o777).toBe(0o600);
      expect(await shell(site, printed('store export data', settings.broker))).toMatch(
        /start the gateway that has them first\n$/,
      );
      site.process.conf = shared;
      await site.process.start();
      await (await connect(site, { username: 'ann', password: 'secret' })).publishAsync('t', 'between', { qos: 1 });
      await site.process.stop();

      rmSync(site.path('site.jsonl'));
      expect(await shell(site, printed('store export postgres', settings.broker))).toMatch(
        /^\d+ lines imported\nnot exported: accounts\b.*\n$/,
      );
      site.process.conf = alone;
      await site.process.start();
      await connect(site, { username: 'ann', password: 'secret' });
      const got: string[] = [];
      const away = mqtt.connect({ host: '127.0.0.1', port: site.mqtt, protocolVersion: 5, clientId: 'away', ...KEEPS });
      cleanups.push(() => away.end(true));
      away.on('message', (_, payload) => got.push(String(payload)));
      await expect.poll(() => got).toEqual(['before', 'between']);
    },
  );

  test('has a doctor that says why commits hang, also to a role without privileges', async () => {
    const replica = await server.replica();
    cleanups.push(
      () => replica.stop(),
      () => server.set('synchronous_standby_names', ''),
    );
    await server.sql("CREATE USER plain PASSWORD 'pw'");
    const one = await node('a', options({}));
    const doctor = async (names: string): Promise<string> => {
      await server.set('synchronous_standby_names', names);
      return shell(one, `tidegate doctor --set persistence.url=postgres://plain:pw@127.0.0.1:${server.port}/postgres`);
    };
    await server.sql('GRANT pg_read_all_data TO plain');
    await expect.poll(() => server.sql('SELECT FROM pg_stat_replication')).toHaveLength(1);
    expect(await doctor('db2')).toMatch(/FAIL +database +commits hang: .*'db2'.*: walreceiver\n/);
    expect(await doctor('ANY 2 (*)')).toMatch(/FAIL +database +commits hang/);
    expect(await doctor('FIRST 1 (db2, "WalReceiver")')).toMatch(/ok +database +commits wait for a replica/);
  });

  test.skipIf(!hasCommit('08758f1a'))(
    'loses nothing in a hand-over under load from 08758f1a, back and forth (git history)',
    async () => {
      const first = await checkOut('08758f1a');
      cleanups.push(first.remove);
      const { violations } = await standbyChaos(program, ['hand-over', 'hand-over', 'hand-over'], {
        lease: '10s',
        first,
      });
      expect(violations).toEqual([]);
    },
  );
});
