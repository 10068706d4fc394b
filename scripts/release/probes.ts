// One probe for tables, and for each feature that needs an optional package: it uses the feature in an installed
// gateway and looks at the result from outside. Needs ss (iproute2) and redis-server. Exits 1 if a feature fails.
// Usage: probes.ts ROOT FOLDER COMMAND...
// COMMAND runs `tidegate`, which sees ROOT/FOLDER as FOLDER and may write there.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import Database from 'libsql';
import { connectAsync, type IClientOptions, type MqttClient } from 'mqtt';
import { type FeatureName, OPTIONAL_FEATURES, type OptionalFeature } from '../../src/core/base/system/packages.ts';
import { ARGON2ID } from '../../src/core/credentials/hash-formats.ts';

export interface Installation {
  readonly root: string;
  readonly folder: string;
  readonly command: readonly string[];
}

/** Emulated processors are slow. */
const PATIENCE_MS = 180_000;
const MISSING = /needs the (?:npm )?packages? .*/;
/** The greeting of an SP subscriber. */
const SUB_HEADER = Buffer.from('0053500000210000', 'hex');
const FRAME_BYTES = 400_000;

/** The gateway of one probe, with its folder and its peers. */
class Scene {
  /** The folder as the gateway sees it, and as this process does. */
  readonly inside: string;
  readonly outside: string;
  readonly atEnd: (() => unknown)[] = [];
  log = '';
  private readonly command: readonly string[];
  private gateway: ChildProcess | null = null;
  private hasEnded = false;
  private port = 0;

  constructor({ root, folder, command }: Installation) {
    this.command = command;
    this.outside = mkdtempSync(path.join(root, folder, 'probe-'));
    this.inside = path.join(folder, path.basename(this.outside));
    chmodSync(this.outside, 0o777);
  }

  async start(settings: string): Promise<void> {
    this.port = await freePort();
    const conf = `listeners.tcp.bind = "127.0.0.1:${this.port}"\n${settings}\n`;
    writeFileSync(path.join(this.outside, 'probe.conf'), conf, { mode: 0o644 });
    const [program, ...words] = [...this.command, 'start', '-c', path.join(this.inside, 'probe.conf')];
    this.gateway = spawn(program, words, { cwd: this.outside });
    this.gateway.on('close', () => (this.hasEnded = true));
    for (const stream of [this.gateway.stdout, this.gateway.stderr]) stream?.on('data', (text) => (this.log += text));
    await this.until('a start', () => this.log.includes('GW-READY'));
  }

  /** Throws as soon as the gateway ends or names a missing package. */
  async until(what: string, holds: () => boolean): Promise<void> {
    for (const endMs = performance.now() + PATIENCE_MS; !holds(); await pause(100))
      if (this.hasEnded || MISSING.test(this.log) || performance.now() > endMs) throw new Error(`did not see ${what}`);
  }

  async client(options: IClientOptions = {}): Promise<MqttClient> {
    const settings = { reconnectPeriod: 0, connectTimeout: PATIENCE_MS, ...options };
    const client = await connectAsync(`mqtt://127.0.0.1:${this.port}`, settings, false);
    this.atEnd.push(() => client.end(true));
    return client.on('error', () => {});
  }

  async passMessage(options?: IClientOptions): Promise<void> {
    const client = await this.client(options);
    let hasArrived = false;
    client.on('message', () => (hasArrived = true)).subscribe('probe');
    client.publish('probe', 'x', { qos: 1, retain: true }, () => {});
    await this.until('a message', () => hasArrived);
  }

  /** Sends frames to an SP subscriber that reads nothing, until `holds`. It is asked after each frame. */
  async flood(peer: Socket, what: string, holds: () => boolean): Promise<void> {
    this.atEnd.push(() => peer.destroy());
    peer.on('error', () => {}).write(SUB_HEADER);
    const client = await this.client();
    let isSending = false;
    await this.until(what, () => {
      if (isSending) return false;
      isSending = true;
      client.publish('probe', Buffer.alloc(FRAME_BYTES), { qos: 1 }, () => (isSending = false));
      return holds();
    });
  }

  /** The port of a server that accepts connections and reads nothing. */
  async silentServer(): Promise<number> {
    const server = createServer({ pauseOnConnect: true }, (socket) => this.atEnd.push(() => socket.destroy()));
    this.atEnd.push(() => server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (server.address() as AddressInfo).port;
  }

  async close(): Promise<void> {
    if (!this.hasEnded && this.gateway?.kill('SIGKILL')) await once(this.gateway, 'close');
    for (const step of this.atEnd) await step();
    rmSync(this.outside, { recursive: true, force: true });
  }
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}

function sockets(...words: string[]): string {
  return execFileSync('ss', ['-Hn', ...words], { encoding: 'utf8' });
}

function publisher(url: string, more = ''): string {
  return `bridges.nng.pub.p { enable = true, pub_url = "${url}", forwards = [{ local_topic = probe }], ${more} }`;
}

/** Tables need no package, but their drivers and their thread are files of their own. */
const FEATURES = { ...OPTIONAL_FEATURES, tables: { what: 'tables in three kinds of database', packages: [] } };
type ProbeName = FeatureName | 'tables';

const PROBES: Readonly<Record<ProbeName, (scene: Scene) => Promise<void>>> = {
  async tables(scene) {
    const [postgres, mysql] = [await scene.silentServer(), await scene.silentServer()];
    await scene.start(`tables.file.path = "${scene.inside}/rows.db"
      tables.postgres.url = "postgres://probe@127.0.0.1:${postgres}/probe"
      tables.mysql.url = "mysql://probe@127.0.0.1:${mysql}/probe"
      rules.store { from = [probe], to_table = file }
      log.level = info`);
    for (const port of [postgres, mysql])
      await scene.until('a connection to a database', () => sockets('-t', `dport = :${port}`) !== '');
    await scene.passMessage();
    await scene.until('a new column', () => scene.log.includes('TAB-COLUMN'));
    const rows = new Database(path.join(scene.outside, 'rows.db'));
    scene.atEnd.push(() => rows.close());
    await scene.until('a row', () => String(rows.prepare('SELECT topic, payload FROM file').raw().all()) === 'probe,x');
  },
  async abstractSocket(scene) {
    const name = path.basename(scene.inside);
    await scene.start(publisher(`abstract://${name}`));
    await scene.until('the unpadded name', () => readFileSync('/proc/net/unix', 'utf8').includes(` @${name}\n`));
  },
  async bindInterface(scene) {
    const port = await scene.silentServer();
    await scene.start(`bridges.mqtt.up { server = "mqtt://127.0.0.1:${port}", tcp.bind_interface = lo }`);
    await scene.until('a socket that is bound to lo', () => sockets('-t', `dport = :${port}`).includes('%lo:'));
  },
  async sendBuffer(scene) {
    await scene.start(publisher(`ipc://${scene.inside}/out`));
    await scene.flood(connect(path.join(scene.outside, 'out')), 'a smaller send buffer', () => {
      const [, receive, send] = /\brb(\d+),t\d+,tb(\d+)/.exec(sockets('-xm', 'src', `${scene.inside}/*`)) ?? [];
      return Number(send) < Number(receive) / 2;
    });
  },
  async unsentLimit(scene) {
    const port = await freePort();
    await scene.start(publisher(`tcp://127.0.0.1:${port}`));
    let frames = 0;
    // Without the limit, the kernel takes more than 2 MB.
    await scene.flood(connect(port, '127.0.0.1'), 'a short queue in the kernel', () => {
      const unsent = Number(/notsent:(\d+)/.exec(sockets('-ti', `sport = :${port}`))?.[1] ?? 0);
      return unsent > 0 && ++frames > 10 && unsent < 2 * FRAME_BYTES;
    });
  },
  async argon2id(scene) {
    const hash = await ARGON2ID.create(Buffer.from('secret'));
    writeFileSync(path.join(scene.outside, 'users'), `ann:${hash}\n`, { mode: 0o644 });
    await scene.start(`auth.password_file = "${scene.inside}/users"`);
    await scene.passMessage({ username: 'ann', password: 'secret' });
  },
  async sqlite(scene) {
    await scene.start(`persistence.path = "${scene.inside}/probe.db"`);
    await scene.passMessage();
    await scene.until('a database', () => readFileSync(path.join(scene.outside, 'probe.db')).includes('SQLite'));
  },
  async aedes(scene) {
    await scene.start('broker.engine = aedes');
    await scene.passMessage();
  },
  async redis(scene) {
    const port = await freePort();
    const redis = spawn('redis-server', ['--bind', '127.0.0.1', '--port', `${port}`, '--save', '']);
    scene.atEnd.push(() => redis.kill('SIGKILL'));
    await once(redis, 'spawn');
    await scene.until('Redis', () => sockets('-tl', `sport = :${port}`) !== '');
    await scene.start(`broker { engine = aedes, redis = "redis://127.0.0.1:${port}" }`);
    await scene.passMessage();
  },
  async nanomsg(scene) {
    const port = await freePort();
    await scene.start(publisher(`tcp://127.0.0.1:${port}`, 'driver = nanomsg'));
    await scene.until('a listening bridge', () => sockets('-tl', `sport = :${port}`) !== '');
  },
};

/** missing: the gateway has said that it lacks a package. */
export interface ProbeResult {
  readonly outcome: 'works' | 'missing' | 'fails';
  readonly detail: string;
}

export async function probe(feature: ProbeName, installation: Installation): Promise<ProbeResult> {
  const scene = new Scene(installation);
  try {
    await PROBES[feature](scene);
    return { outcome: 'works', detail: '' };
  } catch (error) {
    const said = MISSING.exec(scene.log)?.[0];
    return { outcome: said === undefined ? 'fails' : 'missing', detail: said ?? `${error}\n${scene.log}` };
  } finally {
    await scene.close();
  }
}

if (process.argv[1] !== undefined && import.meta.url === pathToFileURL(process.argv[1]).href) {
  const [root, folder, ...command] = process.argv.slice(2);
  for (const [feature, { what, isCompiled }] of Object.entries<OptionalFeature>(FEATURES)) {
    const { outcome, detail } = await probe(feature as ProbeName, { root, folder, command });
    const isRight = outcome === 'works' || (outcome === 'missing' && isCompiled);
    console.log(`probes: ${isRight ? 'ok' : 'FAILED'}: ${what}: ${outcome}${isRight ? '' : `: ${detail}`}`);
    if (!isRight) process.exitCode = 1;
  }
}
