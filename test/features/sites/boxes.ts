// Sites as real processes, each with a service manager, a line that can be cut, a device and an NNG peer. Their hub
// runs in this process. It needs no test runner, so that a search can use it too.
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { connect, type IClientOptions, type MqttClient } from 'mqtt';
import { decodeBatch, isBatch } from '../../../src/core/mqtt/codec/batch.ts';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { tempFolder } from '../../harness/folders.ts';
import { type TestGateway, testGateway } from '../../harness/gateway.ts';
import { fakeIo } from '../../harness/io.ts';
import { freePort } from '../../harness/port.ts';
import { poll } from '../../harness/wait.ts';

export const MAIN = path.resolve(import.meta.dirname, '../../../dist/main.js');
export const OPERATORS = { anna: 'admin', bob: 'admin', otto: 'operator', vic: 'viewer' } as const;
export type Operator = keyof typeof OPERATORS;
/** The status with which `ctl restart` ends a gateway. */
const RESTART = 75;
/** For the commands that ask for one. */
const PASSWORD = 'a password\n';

export interface Ran {
  readonly code: number;
  readonly text: string;
}

/** Whether it comes true in time. */
export function comes(holds: () => boolean | Promise<boolean>, limitMs = 60_000): Promise<boolean> {
  return poll(holds, { patienceMs: limitMs, everyMs: 100 });
}

/** Publishes a text and the time at QoS 1 ten times a second, and connects again whatever happens. */
export class Device {
  readonly client: MqttClient;
  private readonly timer: NodeJS.Timeout;

  constructor(port: number, payload: string, options: IClientOptions = {}) {
    const always = { reconnectPeriod: 200, reconnectOnConnackError: true, clientId: 'device' };
    const client = connect(`mqtt://127.0.0.1:${port}`, { ...always, ...options }).on('error', () => {});
    this.client = client;
    this.timer = setInterval(() => {
      // Messages that the gateway has not acknowledged would otherwise be sent again for good.
      for (const id of Object.keys(client.outgoing)) client.removeOutgoingMessage(Number(id));
      if (client.connected) client.publish('s/x', `${payload} ${performance.now()}`, { qos: 1 }, () => {});
    }, 100);
  }

  stop(): void {
    clearInterval(this.timer);
    this.client.end(true);
  }
}

/** An SP subscriber that dials again whenever it is cut off. */
export class Peer {
  isConnected = false;
  private socket: net.Socket | null = null;
  private readonly timer: NodeJS.Timeout;

  constructor(port: number) {
    this.timer = setInterval(() => {
      this.socket ??= net
        .connect(port, '127.0.0.1', () => this.socket?.write(Buffer.from('0053500000210000', 'hex')))
        .on('data', () => Object.assign(this, { isConnected: true }))
        .on('error', () => {})
        .on('close', () => Object.assign(this, { isConnected: false, socket: null }));
    }, 200);
  }

  stop(): void {
    clearInterval(this.timer);
    this.socket?.destroy();
  }
}

export class Hub {
  readonly folder = tempFolder();
  readonly boxes: Box[] = [];
  /** When the newest message that has arrived from each device was sent, by its text. */
  readonly arrived = new Map<string, number>();
  private readonly running: TestGateway;

  private constructor(running: TestGateway) {
    this.running = running;
    for (const name of Object.keys(OPERATORS)) {
      const { publicKey, privateKey } = generateKeyPairSync('ed25519');
      writeFileSync(`${this.folder}/${name}.pub`, publicKey.export({ type: 'spki', format: 'pem' }));
      writeFileSync(`${this.folder}/${name}.key`, privateKey.export({ type: 'pkcs8', format: 'pem' }));
    }
    const watcher = { clientId: 'watcher', username: null, kind: 'api', bridge: null, trusted: true } as const;
    running.gateway.broker.attach(watcher).subscribe({
      topicFilter: '#',
      qos: 0,
      retainHandling: 2,
      receiver: {
        receive: (publication) => {
          if (publication.topic.includes('/sites/')) return;
          const payload = Buffer.from(publication.payload());
          // A drawn command may turn on batches, on any topic.
          const batch = isBatch(payload) ? decodeBatch(payload, 2 ** 24) : null;
          for (const one of Array.isArray(batch) ? batch : [{ payload }]) {
            const [text, sentMs] = Buffer.from(one.payload).toString().split(' ');
            this.arrived.set(text, Math.max(Number(sentMs), this.arrived.get(text) ?? 0));
          }
        },
      },
    });
  }

  static async start(): Promise<Hub> {
    return new Hub(await testGateway());
  }

  get port(): number {
    return this.running.port;
  }

  /** Not started yet. */
  async box(name: string, main = MAIN, parent = this.folder): Promise<Box> {
    const ports = { mqtt: 0, second: 0, nng: 0, line: 0, spare: 0 };
    for (const key of Object.keys(ports)) Object.assign(ports, { [key]: await freePort() });
    this.boxes.push(new Box(this, name, main, ports, parent));
    return this.boxes[this.boxes.length - 1];
  }

  /**
   * Runs `sites` or `ctl`; words in one text are separated by blanks.
   * @param main runs it as a process of this build
   * @param limitMs after this time, the code is -1
   */
  async run(words: string | readonly string[], operator: Operator = 'anna', main?: string, limitMs = 0): Promise<Ran> {
    const [command, ...rest] = typeof words === 'string' ? words.split(' ') : words;
    const desk = ['--broker', `mqtt://127.0.0.1:${this.port}`, '--signing-key', `${this.folder}/${operator}.key`];
    const args = [command, ...desk, ...rest];
    if (main === undefined) {
      const io = fakeIo(PASSWORD);
      const code = await Promise.race([runCli(args, io), ...(limitMs > 0 ? [pause(limitMs, -1, { ref: false })] : [])]);
      return { code, text: io.stdout.text() + io.stderr.text() };
    }
    return new Promise((resolve) => {
      const options = { timeout: limitMs, killSignal: 'SIGKILL' } as const;
      const child = execFile(process.execPath, [main, ...args], options, (_, out, errors) =>
        resolve({ code: child.exitCode ?? -1, text: out + errors }),
      );
      child.stdin?.end(PASSWORD);
    });
  }

  async remove(): Promise<void> {
    await Promise.all(this.boxes.map((box) => box.remove()));
    await this.running.stop();
    rmSync(this.folder, { recursive: true, force: true });
  }
}

export class Box {
  readonly name: string;
  readonly folder: string;
  readonly ports: Readonly<Record<'mqtt' | 'second' | 'nng' | 'line' | 'spare', number>>;
  env: Record<string, string> = { TIDEGATE_SUPERVISED: '1' };
  file = 'site.conf';
  /** Of all its processes. */
  output = '';
  /** Of the last process that has ended by itself; null once another is ready. */
  exitCode: number | null = null;
  isCut = false;
  private readonly hub: Hub;
  main: string;
  private child: ChildProcess | null = null;
  private again: NodeJS.Timeout | undefined;
  private readonly sockets = new Set<net.Socket>();
  private readonly line = net.createServer((near) => this.carry(near));
  private readonly locals: (Device | Peer)[] = [];

  constructor(hub: Hub, name: string, main: string, ports: Box['ports'], parent: string) {
    this.hub = hub;
    this.name = name;
    this.main = main;
    this.ports = ports;
    this.folder = mkdtempSync(`${parent}/box-`);
    this.line.listen(ports.line, '127.0.0.1');
  }

  /** Writes its file; `{dir}` stands for its folder. */
  configure(more = '', window = '10s'): this {
    const { ports, hub } = this;
    const operators = Object.entries(OPERATORS).map(
      ([name, role]) => `site.operators.${name} { public_key = "${hub.folder}/${name}.pub", role = ${role} }`,
    );
    const text = `site { name = \${SITE}, bridge = up }\n${operators.join('\n')}
      remote_changes { confirm_within = ${window} }
      listeners.tcp { bind = "127.0.0.1:${ports.mqtt}", second.bind = "127.0.0.1:${ports.second}" }
      persistence.path = "data/site.db"
      bridges.nng.pub.out { enable = true, pub_url = "tcp://127.0.0.1:${ports.nng}", forwards = [{ local_topic = "s/#" }] }
      bridges.mqtt.up {
        server = "mqtt-tcp://127.0.0.1:${ports.line}", clientid = \${site.name}, proto_ver = 5, backoff_max = 500ms
        forwards = [{ local_topic = "s/#", remote_topic = "plants/"\${site.name}"/#", qos = 1 }]
      }\n${more}`;
    this.write(this.file, text.replaceAll('{dir}', this.folder));
    return this;
  }

  write(name: string, text: string): void {
    mkdirSync(path.dirname(path.join(this.folder, name)), { recursive: true });
    writeFileSync(path.join(this.folder, name), text);
  }

  /** Resolves with whether it has become ready. */
  async start(): Promise<boolean> {
    const env = { PATH: process.env.PATH, SITE: this.name, TIDEGATE_RUN: `${this.folder}/run`, ...this.env };
    const child = spawn(process.execPath, [this.main, 'start', '-c', this.file], { cwd: this.folder, env });
    const from = this.output.length;
    this.child = child;
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (this.output += chunk));
    child.on('close', (code) => {
      if (this.child !== child) return;
      [this.child, this.exitCode] = [null, code];
      // As the packaged unit does.
      if (code === RESTART || code === 1) this.again = setTimeout(() => void this.start(), 300);
    });
    // A change may have sent the log elsewhere.
    await comes(async () => this.child !== child || this.output.includes('GW-READY', from) || (await this.listens()));
    if (this.child === child) this.exitCode = null;
    return this.child === child;
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const { child } = this;
    this.child = null;
    clearTimeout(this.again);
    if (child?.kill(signal)) await once(child, 'exit');
  }

  /** Starts it again after a power cut. */
  async reboot(): Promise<boolean> {
    await this.stop('SIGKILL');
    return this.start();
  }

  cut(isCut: boolean): void {
    this.isCut = isCut;
    if (isCut) for (const socket of this.sockets) socket.destroy();
  }

  device(options: IClientOptions = {}): Device {
    return this.keep(new Device(this.ports.mqtt, this.folder, options));
  }

  peer(): Peer {
    return this.keep(new Peer(this.ports.nng));
  }

  ctl(words: string, operator?: Operator): Promise<Ran> {
    return this.hub.run(`ctl --site ${this.name} ${words}`, operator);
  }

  /** Whether an admin gets an answer in time. */
  answers(limitMs?: number): Promise<boolean> {
    const isHeard = async (admin: Operator): Promise<boolean> => (await this.ctl('audit', admin)).code === 0;
    return comes(async () => (await isHeard('anna')) || isHeard('bob'), limitMs);
  }

  /** Whether a new message of its device reaches the hub in time. */
  carries(limitMs?: number): Promise<boolean> {
    const nowMs = performance.now();
    return comes(() => (this.hub.arrived.get(this.folder) ?? 0) > nowMs, limitMs);
  }

  async remove(): Promise<void> {
    for (const local of this.locals) local.stop();
    await this.stop('SIGKILL');
    this.cut(true);
    this.line.close();
  }

  private keep<T extends Device | Peer>(local: T): T {
    this.locals.push(local);
    return local;
  }

  private listens(): Promise<boolean> {
    return new Promise((resolve) => {
      const socket = net.connect(this.ports.mqtt, '127.0.0.1', () => resolve(socket.destroy().destroyed));
      socket.on('error', () => resolve(false));
    });
  }

  private carry(near: net.Socket): void {
    const far = net.connect(this.hub.port, '127.0.0.1');
    for (const [socket, other] of [
      [near, far],
      [far, near],
    ]) {
      this.sockets.add(socket.setNoDelay());
      socket.on('error', () => {}).on('close', () => this.sockets.delete(socket) && other.destroy());
      socket.pipe(other);
    }
    if (this.isCut) near.destroy();
  }
}
