// The program of names.test.ts. Runs in new network and mount namespaces, with name servers and files in /etc of its
// own. Arguments: a scene, its rows, and the caller's mount namespace. It prints what it saw as JSON.
import { execFile, execFileSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import dnsPacket, { type Answer } from 'dns-packet';
import { Attempt } from '../../src/core/outbound/attempt.ts';
import { lookupHost } from '../../src/core/outbound/lookup.ts';
import { openSocket } from '../../src/core/outbound/socket.ts';
import { tempFolder } from '../harness/folders.ts';
import { until } from '../harness/wait.ts';

export interface Row {
  readonly host: string;
  /** Keys of SERVERS, in order. */
  readonly servers?: readonly (keyof typeof SERVERS)[];
  /** Further lines of resolv.conf. */
  readonly resolv?: string;
  readonly hosts?: string;
  /** The sources of nsswitch.conf. */
  readonly sources?: string;
}

const [SERVFAIL, NXDOMAIN, REFUSED] = [2, 3, 5];
const SERVERS = { good: 1, failing: 2, refusing: 3, silent: 4, slow: 5, noAaaa: 6, closed: 7, lateAaaa: 8 } as const;
const SLOW_MS = 4500;
const ZONE: readonly Answer[] = [
  { type: 'A', name: 'broker.a.test', data: '127.0.1.1' },
  { type: 'A', name: 'broker.b.test', data: '127.0.1.2' },
  { type: 'A', name: 'broker.a.test.b.test', data: '127.0.1.3' },
  { type: 'A', name: 'db.test', data: '127.0.0.1' },
  { type: 'A', name: 'both.test', data: '127.0.1.4' },
  { type: 'AAAA', name: 'both.test', data: '::1' },
  { type: 'A', name: 'printer.local', data: '127.0.1.5' },
  { type: 'A', name: 'lab.invalid', data: '127.0.1.6' },
  { type: 'A', name: 'under_score.test', data: '127.0.1.7' },
  { type: 'SRV', name: '_mqtt._tcp.test', data: { target: 'broker.a.test', port: 1883 } },
];

const [scene, input, outerMounts] = process.argv.slice(2);
if (outerMounts === undefined || outerMounts === readlinkSync('/proc/self/ns/mnt'))
  throw new Error('this program needs namespaces of its own');
const folder = tempFolder();
let silentQueries = 0;

function configure({ servers = ['good'], resolv = '', hosts = '', sources = 'files dns' }: Partial<Row>): void {
  const lines = servers.map((name) => `nameserver 127.0.53.${SERVERS[name]}\n`);
  writeFileSync(join(folder, 'resolv.conf'), `${lines.join('')}search .\n${resolv}\n`);
  writeFileSync(join(folder, 'hosts'), `${hosts}\n`);
  writeFileSync(join(folder, 'nsswitch.conf'), `hosts: ${sources}\n`);
}

async function serve(kind: keyof typeof SERVERS): Promise<void> {
  const server = createSocket('udp4').on('message', (bytes, from) => {
    const { id, questions = [] } = dnsPacket.decode(bytes);
    const records = ZONE.filter(({ name }) => name === questions[0].name.toLowerCase());
    const code = kind === 'failing' ? SERVFAIL : kind === 'refusing' ? REFUSED : records.length === 0 ? NXDOMAIN : 0;
    const answers = code === 0 ? records.filter(({ type }) => type === questions[0].type) : [];
    const flags = code | dnsPacket.RECURSION_AVAILABLE;
    const reply = dnsPacket.encode({ id, type: 'response', flags, questions, answers });
    const delayMs = kind === 'slow' ? SLOW_MS : kind === 'lateAaaa' && questions[0].type === 'AAAA' ? 600 : 0;
    if (kind === 'silent') silentQueries++;
    else if (kind !== 'noAaaa' || questions[0].type !== 'AAAA')
      setTimeout(() => server.send(reply, from.port, from.address), delayMs).unref();
  });
  await once(server.bind(53, `127.0.53.${SERVERS[kind]}`).unref(), 'listening');
}

function getent(host: string): Promise<string[]> {
  return new Promise((resolve) => {
    execFile('getent', ['ahosts', host], (_, text) => resolve([...new Set(text.match(/^\S+/gm))].sort()));
  });
}

function ours(host: string, signal = new AbortController().signal): Promise<string[] | string> {
  return lookupHost(host, { signal }).then(
    (addresses) => addresses.sort(),
    (error) => error.code,
  );
}

async function gateway(conf: string) {
  const { testGateway } = await import('../harness/gateway.ts');
  return testGateway(`listeners.tcp.bind = "127.0.0.1:1883"\npersistence.enable = false\n${conf}`);
}

/** Returns the code of CONNACK, or null if the connection is closed. */
function logIn(port: number): Promise<number | null> {
  const client = connect(port, '127.0.0.1').on('error', () => {});
  client.write(Buffer.from('101300044d51545404c20000000161000175000170', 'hex'));
  return new Promise<number | null>((resolve) => {
    client.on('data', (bytes) => resolve(bytes[3])).on('close', () => resolve(null));
  }).finally(() => client.destroy());
}

/** Has helpers run `script` in place of Node.js. Returns a function that lists their process ids. */
function helpersRun(script: string): () => number[] {
  const pids = join(folder, 'pids');
  process.execPath = join(folder, 'node');
  writeFileSync(process.execPath, `#!/bin/sh\necho $$ >> ${pids}\n${script}\n`, { mode: 0o755 });
  return () => readFileSync(pids, 'utf8').trim().split('\n').map(Number);
}

/** Two lookups with a helper that does not start: what they find, and for each helper whether it still runs. */
async function withBrokenHelper(script: string): Promise<unknown> {
  const helpers = helpersRun(script);
  const found = [await ours('broker.a.test'), await ours('broker.a.test')];
  return { found, running: helpers().map((pid) => existsSync(`/proc/${pid}`)) };
}

const SCENES: Record<string, (rows: readonly Row[]) => Promise<unknown>> = {
  async table(rows) {
    const seen = [];
    for (const row of rows) {
      configure(row);
      const [system, found] = await Promise.all([getent(row.host), ours(row.host)]);
      seen.push({ system, found });
    }
    return seen;
  },

  /** Each attempt gives up long before the answer, and none is under way when that arrives. */
  async late() {
    configure({ servers: ['silent', 'good'], resolv: 'options timeout:1' });
    const attempts = [];
    while (!Array.isArray(attempts.at(-1))) {
      attempts.push(await ours('broker.a.test', AbortSignal.timeout(1)));
      await pause(300);
    }
    return [attempts[0], attempts.at(-1)];
  },

  async lateAaaa() {
    configure({ servers: ['lateAaaa'] });
    await once(createServer().listen(8080, '::1').unref(), 'listening');
    const socket = await openSocket({ host: 'both.test', port: 8080 }, new Attempt('', { timeoutMs: 60_000 }));
    const { remoteAddress } = socket;
    socket.destroy();
    return remoteAddress;
  },

  crashing: () => withBrokenHelper('ulimit -c 0; kill -SEGV $$'),
  hanging: () => withBrokenHelper('exec sleep 100'),

  async signalled() {
    const helpers = helpersRun(`exec ${process.execPath} "$@"`);
    const found = [await ours('broker.a.test')];
    for (const signal of ['SIGHUP', 'SIGTERM', 'SIGKILL', 'SIGSTOP']) {
      process.kill(helpers().slice(-1)[0], signal);
      found.push(await ours('broker.a.test'));
    }
    return { found, running: helpers().map((pid) => existsSync(`/proc/${pid}`)) };
  },

  /** The first name server dies with the owner, so that every lookup takes longer than a lease. */
  async standby() {
    const { TestPostgres } = await import('../harness/postgres.ts');
    const { gatewayProgram } = await import('../harness/kill-gateway.ts');
    const { startPair } = await import('../harness/standby.ts');
    const [server, program] = [await TestPostgres.start(), await gatewayProgram()];
    const conf = (): string => `persistence.url = "${server.url.replace('127.0.0.1', 'db.test')}"`;
    const [a, b] = await startPair(program, { broker: 'site', lease: '4s', hosts: [server.port], conf });
    try {
      await a.sees(b, true);
      configure({ servers: ['silent', 'good'] });
      await a.process.kill();
      await b.becomes('owner');
      const codes = [await logIn(b.mqtt)];
      await b.process.kill();
      await a.process.start();
      await a.becomes('owner');
      return [...codes, await logIn(a.mqtt)];
    } finally {
      await Promise.all([a.remove(), b.remove(), server.stop()]);
      program.remove();
    }
  },

  async withoutHelper() {
    configure({});
    const found = [];
    for (const execPath of ['/usr/bin/packed-program', '/nowhere/node']) {
      process.execPath = execPath;
      found.push(await ours('broker.a.test'));
    }
    return found;
  },

  /** The lookups would take five minutes, which the test does not wait for. */
  async silent() {
    configure({ servers: ['silent', 'silent'], resolv: 'options timeout:30 attempts:5', hosts: '127.0.0.1 login' });
    const service = createServer((_, response) => response.writeHead(200, { connection: 'close' }).end());
    await once(service.listen(8080, '127.0.0.1').unref(), 'listening');
    const bridges = Array.from({ length: 70 }, (_, i) => `bridges.mqtt.b${i}.server = "mqtt-tcp://b${i}.example.test"`);
    const logins = [];
    for (const host of ['localhost', 'login']) {
      const { stop } = await gateway(`auth.http_auth { timeout = 60s, connect_timeout = 60s }
        auth.http_auth.auth_req.url = "http://${host}:8080/"\n${bridges.join('\n')}`);
      await until(() => silentQueries >= 128);
      await pause(300);
      logins.push(await logIn(1883), await logIn(1883));
      await stop();
    }
    return logins;
  },

  async srv() {
    configure({ servers: ['refusing'] });
    const { stop } = await gateway(`listeners.tcp.inner.bind = "127.0.1.1:1883"
      proxy.edge { bind = "127.0.0.1:1884", default = pool }
      upstreams.pool { servers = [], discover { type = srv, name = "_mqtt._tcp.test", resolver = "127.0.53.1:53" } }`);
    while ((await logIn(1884)) !== 0) await pause(50);
    await stop();
    return 'connected';
  },
};

execFileSync('ip', ['link', 'set', 'lo', 'up']);
configure({});
for (const file of ['resolv.conf', 'hosts', 'nsswitch.conf'])
  execFileSync('mount', ['--bind', join(folder, file), `/etc/${file}`]);
for (const kind of ['good', 'failing', 'refusing', 'silent', 'slow', 'noAaaa', 'lateAaaa'] as const) await serve(kind);
console.log(JSON.stringify(await SCENES[scene](JSON.parse(input))));
rmSync(folder, { recursive: true });
