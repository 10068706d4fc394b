// An owner and a standby as processes over a real PostgreSQL: what moves with the owner, the fence, the commands.
import { execFile, execSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { TestClient } from '../harness/client.ts';
import { gatewayProgram, KillGateway, type Program } from '../harness/kill-gateway.ts';
import { noPostgres, PG_PASSWORD, TestPostgres } from '../harness/postgres.ts';
import { startPair, TestNode } from '../harness/standby.ts';
import { standbyChaos } from '../search/standby/standby-chaos.ts';
import { openJobsAt } from '../tools/library/nng/sockets.ts';

const why = noPostgres();
const LONG_MS = 300_000;
const KEEPS = { clean: false, properties: { sessionExpiryInterval: 3600 } };
let server: TestPostgres;
let program: Program;
const cleanups: (() => unknown)[] = [];

async function pair(broker: string, lease: string, conf = ''): Promise<[TestNode, TestNode]> {
  const nodes = await startPair(program, { broker, lease, hosts: [server.port], conf: () => conf });
  cleanups.push(() => Promise.all(nodes.map((node) => node.remove())));
  await nodes[1].becomes('standby');
  return nodes;
}

async function connect(node: TestNode, options: IClientOptions = {}): Promise<MqttClient & { got: string[] }> {
  const settings = { protocolVersion: 5, reconnectPeriod: 0, ...options } as const;
  const client = Object.assign(mqtt.connect(`mqtt://127.0.0.1:${node.mqtt}`, settings), { got: [] as string[] });
  client.on('message', (topic, payload) => client.got.push(`${topic} ${payload}`));
  cleanups.push(() => client.end(true));
  await new Promise((resolve, reject) => client.once('connect', resolve).on('error', reject));
  return client;
}

function run(node: TestNode, ...args: string[]): Promise<{ code: unknown; text: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [program.main, ...args], { cwd: node.process.folder }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, text: stdout + stderr }),
    );
  });
}

describe.skipIf(why !== null)(`a standby${why === null ? '' : ` (${why})`}`, { timeout: LONG_MS }, () => {
  beforeAll(async () => {
    [program, server] = await Promise.all([gatewayProgram(), TestPostgres.start()]);
  }, LONG_MS);
  afterEach(async () => {
    for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  });
  afterAll(async () => {
    program.remove();
    await server.stop();
  });

  test('refuses a console user whom the owner has removed, also during a trial and after its restart', async () => {
    const admins = ['ann', 'bob', 'eve'].map((name) => `${name} { password = pw-${name}, role = admin }`);
    const [a, b] = await pair('logins', '8s', `http_server { auth_type = basic, users { ${admins} } }`);
    const status = async (node: TestNode, user: string, method: string, where: string, body?: unknown) =>
      (await node.call(method, `/api/v4${where}`, body, `${user}:pw-${user}`)).status;
    expect(await status(b, 'ann', 'GET', '/me')).toBe(200);
    expect(await status(a, 'bob', 'DELETE', '/users/ann')).toBe(200);
    expect(await status(b, 'ann', 'POST', '/cluster/handover')).toBe(401);
    expect((await b.call('POST', '/api/v4/login', { username: 'ann', password: 'pw-ann' })).status).toBe(401);
    expect(await status(a, 'bob', 'POST', '/config?confirm_within=5m', { values: { 'mqtt.max_qos': 1 } })).toBe(200);
    expect(await status(a, 'bob', 'DELETE', '/users/eve')).toBe(200);
    expect(await status(b, 'eve', 'GET', '/me')).toBe(401);
    await b.process.kill();
    await b.process.start();
    const users = ['ann', 'eve', 'bob'];
    expect(await Promise.all(users.map((user) => status(b, user, 'GET', '/me')))).toEqual([401, 401, 200]);
  });

  test('goes on in a table where a frozen owner has stopped, and that owner repeats no row', async () => {
    const conf = `tables.taken_over { url = "${server.url}", commit_interval = 1s }
      rules.store { from = t, to_table = taken_over, set.n = payload }`;
    const [a, b] = await pair('rows', '8s', conf);
    const numbers = Array.from({ length: 3000 }, (_, n) => n);
    const publish = async (node: TestNode, some: number[]): Promise<unknown> => {
      const device = (await connect(node)).on('error', () => {});
      return new Promise((resolve, reject) => {
        device.on('close', () => reject(new Error(`${node.name} has hung up:\n${node.process.log}`)));
        Promise.all(some.map((n) => device.publishAsync('t', String(n), { qos: 1 }))).then(resolve, reject);
      });
    };
    expect((await b.call('GET', '/api/v4/queues/table:taken_over')).status).not.toBe(200);
    await publish(a, numbers.slice(0, 2500));
    a.process.signal('SIGSTOP');
    await b.becomes('owner');
    await publish(b, numbers.slice(2500));
    a.process.signal('SIGCONT');
    await a.becomes('standby');
    const rows = async () => (await server.sql('SELECT n::int FROM taken_over ORDER BY rowid')).map(({ n }) => n);
    await expect.poll(rows).toEqual(numbers);
  });

  test('goes on in the window of a killed owner, and with the message that its throttle has held', async () => {
    const conf = `rules.sum { from = t, window = 1h, value = "payload.n", time = "payload.t", wait = 1h, qos = 2
        to = "out/sum", set = { start = "int(start)", count = count, sum = sum } }
      rules.slow { from = door, throttle = 1h, to = "out/door" }`;
    const [a, b] = await pair('windows', '8s', conf);
    const desk = await connect(a, { ...KEEPS, clientId: 'desk' });
    await desk.subscribeAsync('out/#', { qos: 2 });
    await desk.endAsync();
    const hour = 1_700_002_800;
    const publish = async (node: TestNode, messages: [string, unknown][]): Promise<void> => {
      const device = await connect(node);
      for (const [topic, value] of messages) await device.publishAsync(topic, JSON.stringify(value), { qos: 1 });
    };
    const reading = (n: number, hours: number): [string, unknown] => ['t', { n, t: hour + hours * 3600 }];
    await publish(a, [reading(1, 0), reading(2, 1), reading(4, 1), ['door', 1], ['door', 2]]);
    await a.process.kill();
    await b.becomes('owner');
    await publish(b, [reading(8, 1), reading(16, 2)]);
    const { got } = await connect(b, { ...KEEPS, clientId: 'desk' });
    await expect
      .poll(() => got.toSorted())
      .toEqual([
        'out/door 1',
        'out/door 2',
        `out/sum {"start":${hour},"count":1,"sum":1}`,
        `out/sum {"start":${hour + 3600},"count":3,"sum":14}`,
      ]);
  });

  test('serves nothing, and after a kill has sessions, wills, accounts and kept changes', async () => {
    const [a, b] = await pair('moving', '8s', 'auth { allow_anonymous = true, dynamic_security { enable = true } }');
    const file = '/api/v4/mqtt/dynamic_security';
    const command = async (...commands: object[]) => (await a.call('POST', `${file}/commands`, { commands })).status;
    await expect(connect(b)).rejects.toThrow(/ECONNREFUSED/);
    expect((await b.call('POST', '/api/v4/mqtt/publish', { topic: 't', payload: 'x' })).status).toBe(503);
    const users = ['kept', 'revoked'].map((username) => ({ command: 'createClient', username, password: 'secret' }));
    const access = ['subscribe', 'publishClientSend', 'publishClientReceive'].map((acltype) => ({
      acltype,
      allow: true,
    }));
    expect(await command(...users, { command: 'setDefaultACLAccess', acls: access })).toBe(200);
    const watcher = await connect(a, { clientId: 'watcher', ...KEEPS });
    await watcher.subscribeAsync(['will/#', 'data'], { qos: 1 });
    await watcher.endAsync();
    const will = (topic: string) => ({ will: { topic, payload: Buffer.from('gone'), qos: 1, retain: false } as const });
    await (await connect(a, will('will/polite'))).endAsync();
    await (await connect(a, will('will/clean'))).publishAsync('data', 'before', { qos: 1 });
    // The standby's disk has the accounts from before the revocation.
    expect(await b.call('POST', '/api/v4/cluster/handover')).toMatchObject({ body: { data: { successor: 'b' } } });
    await b.becomes('owner');
    await a.becomes('standby');
    await connect(b, will('will/killed'));
    const commands = [{ command: 'disableClient', username: 'revoked' }];
    expect((await b.call('POST', `${file}/commands`, { commands })).status).toBe(200);
    const rule = { from: 'in', to: 'data' };
    expect((await b.call('PUT', '/api/v4/rules/copy?keep=true', rule)).status).toBeLessThan(300);
    await b.process.kill();

    await a.becomes('owner');
    await expect(connect(a, { username: 'revoked', password: 'secret' })).rejects.toThrow(/Connection refused/);
    await (await connect(a, { username: 'kept', password: 'secret' })).publishAsync('in', 'after', { qos: 1 });
    const back = await connect(a, { clientId: 'watcher', ...KEEPS });
    await expect.poll(() => back.got).toEqual(['data before', 'will/clean gone', 'will/killed gone', 'data after']);
  });

  test('a deposed owner acknowledges nothing, not even what needs no write', async () => {
    const [a, b] = await pair('fenced', '5s');
    const client = await connect(a);
    const packets: string[] = [];
    client.on('packetreceive', ({ cmd }) => packets.push(cmd));
    const closed = new Promise<void>((resolve) => client.once('close', () => resolve()));
    a.process.signal('SIGSTOP');
    await b.becomes('owner');
    client.publish('nobody/listens', 'x', { qos: 1 });
    a.process.signal('SIGCONT');
    await closed;
    expect(packets).toEqual([]);
    await a.becomes('standby');
  });

  test('a job keeps its id when the standby takes over, and the next job gets another', async () => {
    const [a, b] = await pair(
      'ids',
      '8s',
      `bridges.nng.req.w { enable = true, req_url = "ipc://{dir}/w.ipc"
      work = [ { local_topic = job, frame = topic, remote_topic = "{job_id}" } ] }`,
    );
    const before = await openJobsAt(`ipc://${a.path('w.ipc')}`);
    await (await connect(a)).publishAsync('job', '1', { qos: 1 });
    await expect.poll(() => before).toHaveLength(1);
    await a.process.kill();
    await b.becomes('owner');
    const after = await openJobsAt(`ipc://${b.path('w.ipc')}`);
    await (await connect(b)).publishAsync('job', '1', { qos: 1 });
    await expect.poll(() => after.map((job) => job === before[0])).toEqual([true, false]);
  });

  test('ctl, doctor and store work on the database', async () => {
    const [a, b] = await pair('tools', '20s');
    const ctl = (node: TestNode, ...args: string[]) =>
      run(node, 'ctl', '--url', `http://127.0.0.1:${node.http}`, ...args);
    const client = await connect(a, { clientId: 'away', ...KEEPS });
    await client.subscribeAsync('t', { qos: 1 });
    await client.endAsync();
    await (await connect(a)).publishAsync('t', 'x', { qos: 1, retain: true });
    expect((await ctl(b, 'cluster')).text).toMatch(/b \(standby\)\nowner +a, epoch 1/);
    expect(await ctl(a, 'cluster', 'hand-over')).toEqual({ code: 0, text: 'b owns the broker\n' });
    await b.becomes('owner');
    await expect.poll(async () => (await b.call('GET', '/api/v4/cluster')).body).toMatchObject({ data: { epoch: 2 } });
    const metrics = await (await fetch(`http://127.0.0.1:${b.http}/metrics`)).text();
    for (const line of ['owner 1', 'epoch 2', 'nodes 2', 'configurations 1'])
      expect(metrics).toContain(`\ntidegate_cluster_${line}\n`);
    expect((await run(a, 'doctor', '-c', 'kill.conf')).text).toMatch(/FAIL +database +fsync is off/);

    const store = (broker: string, ...args: string[]) => run(a, 'store', ...args, '--broker', broker);
    const lines = (name: string) => readFileSync(path.join(a.process.folder, name), 'utf8').split('\n').slice(1).sort();
    expect((await store('tools', 'export', server.url, '-o', 'out')).code).toBe(0);
    expect((await store('tools', 'import', server.url, 'out', '--force')).text).toMatch(/in use/);
    expect((await store('copy', 'import', server.url, 'out')).code).toBe(0);
    expect((await store('copy', 'check', server.url)).text).toMatch(/session +1\nretained +1\nqueued +1\n.*\nok\n/);
    expect((await run(a, 'store', 'import', 'file.db', 'out')).code).toBe(0);
    expect((await run(a, 'store', 'export', 'file.db', '-o', 'again')).code).toBe(0);
    expect(lines('again').map((line) => line.slice(0, 40))).toEqual(lines('out').map((line) => line.slice(0, 40)));
  });

  test('an export has the packet ids of open QoS 2 exchanges only if no gateway runs', async () => {
    const [a, b] = await pair('ids', '20s');
    const device = new TestClient(a.mqtt, { manual: true });
    cleanups.push(() => device.destroy());
    await device.connect('device', null, true);
    await device.ask({ cmd: 'publish', topic: 't', payload: 'x', qos: 2, retain: true, dup: false, messageId: 7 });
    const hasIds = async (): Promise<boolean> =>
      (await run(a, 'store', 'export', server.url, '--broker', 'ids')).text.includes('"inbound"');
    expect(await hasIds()).toBe(false);
    for (const node of [b, a]) await node.process.stop();
    expect(await hasIds()).toBe(true);
  });

  test('a SQLite file that is left behind is reported, with a command that moves it', async () => {
    const url = server.url.replace(/:[^:/]*@/, '@');
    const head = `listeners.tcp.bind = "127.0.0.1:0"
      persistence.path = "{dir}/it's here.db"
      bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:1", forwards = [{ local_topic = t }] }\n`;
    const gateway = new KillGateway(program, head);
    cleanups.push(() => gateway.remove());
    const publishOne = async (): Promise<void> => {
      await gateway.start();
      const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`);
      await client.publishAsync('t', 'x', { qos: 1 });
      await client.endAsync();
      await gateway.stop();
    };
    const shell = (command: string): string =>
      execSync(`tidegate() { "${process.execPath}" "${program.main}" "$@"; }; ${command}`, {
        encoding: 'utf8',
        stdio: 'pipe',
      });
    const warnings = (): string[] => gateway.log.split('\n').filter((line) => line.includes('STO-UNUSED'));
    await publishOne();
    writeFileSync(path.join(gateway.folder, 'password'), PG_PASSWORD, { mode: 0o600 });
    gateway.conf = `${head}persistence { url = "${url}", broker = moved, password_file = "{dir}/password" }`;
    await publishOne();
    const { queued, command } = JSON.parse(warnings()[0]);
    expect(queued).toBe(1);
    shell(command);
    await publishOne();
    expect(warnings()).toEqual([]);
    expect(shell(`tidegate store check '${server.url}' --broker moved`)).toMatch(/spool +3\n/);
  });

  test('a wrong password and a second gateway of one name end the start', async () => {
    const options = { broker: 'named', lease: '20s', hosts: [server.port] };
    const [a, twin] = [await TestNode.make(program, 'a', options), await TestNode.make(program, 'a', options)];
    const wrong = new KillGateway(
      program,
      'persistence { url = "URL", password_file = "{dir}/secret" }'.replace('URL', server.url),
    );
    cleanups.push(() => Promise.all([a, twin, wrong].map((one) => one.remove())));
    writeFileSync(path.join(wrong.folder, 'secret'), 'wrong');
    await expect(wrong.start()).rejects.toThrow(/password authentication failed/);
    expect(wrong.log).not.toContain(encodeURIComponent(PG_PASSWORD));
    await a.process.start();
    await expect(twin.process.start()).rejects.toThrow(/another gateway runs as node "a"/);
    await a.becomes('owner');
  });

  // Each step has its own limit for progress. On a busy machine, the five rounds together take minutes.
  test(
    'loses, repeats and reorders nothing when the owner is killed, frozen or cut off',
    async () => {
      const { acknowledged, violations } = await standbyChaos(
        program,
        ['spoil', 'commit', 'mid-commit', 'freeze', 'cut'],
        {
          lease: '5s',
        },
      );
      expect(violations).toEqual([]);
      expect(acknowledged).toBeGreaterThanOrEqual(500);
    },
    3 * LONG_MS,
  );
});
