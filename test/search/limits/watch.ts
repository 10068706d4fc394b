// Test-side control of a watched gateway (watched.ts): starts it with a small heap and queries its memory and event
// loop stalls. Also a raw MQTT connection to it.
import { type ChildProcess, fork } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import type { Duplex } from 'node:stream';
import { builtOnce } from '../../harness/built-once.ts';
import { tempFolder } from '../../harness/folders.ts';
import { bundle } from '../../harness/instrument.ts';
import { bundledScript } from '../../harness/script.ts';
import { Conditions } from '../../harness/wait.ts';
import { WORK_COUNTERS } from './work.ts';

export interface Started {
  readonly kind: 'started';
  readonly port: number;
  readonly nng: readonly string[];
}
/** In processor time of the loop's thread, or in the milliseconds of work.ts if the gateway counts its work. */
export interface Delays {
  /** The longest round of the event loop. */
  readonly heldMs: number;
  /** The longest wait of a harmless client. */
  readonly pingMs: number;
  readonly stack: readonly string[];
}
export interface Report {
  readonly kind: 'report';
  /** Heap and buffers. */
  readonly usedBytes: number;
  readonly counted: Readonly<Record<string, number>>;
  readonly numbers: Readonly<Record<string, number>>;
}
export type Request =
  | { readonly kind: 'report'; readonly collect: boolean }
  | { readonly kind: 'watch'; readonly stackAfterMs: number }
  | { readonly kind: 'delays' | 'stop' };

const START_MS = 60_000;

/** The program with the counters of work.ts. */
async function counting(source: string): Promise<string> {
  const { folder } = await builtOnce('watched', path.join(import.meta.dirname, '../../..'), async (into) => {
    await bundle(source, path.join(into, 'watched.mjs'), WORK_COUNTERS);
  });
  return path.join(folder, 'watched.mjs');
}

export class WatchedGateway {
  readonly port: number;
  readonly nng: readonly string[];
  private readonly child: ChildProcess;
  private readonly folder: string;
  /** How it exited; null while it runs. */
  ended: string | null = null;
  errors = '';

  private constructor(child: ChildProcess, folder: string, started: Started) {
    this.child = child;
    this.folder = folder;
    this.port = started.port;
    this.nng = started.nng;
    child.on('exit', (code, signal) => {
      this.ended = `${code ?? signal}`;
    });
    child.stderr?.on('data', (text) => {
      this.errors = `${this.errors}${text}`.slice(-4000);
    });
  }

  static async start(conf: string, { heapMb = 256, countsWork = false } = {}): Promise<WatchedGateway> {
    const folder = tempFolder();
    const source = path.join(import.meta.dirname, 'watched.ts');
    const program = await (countsWork ? counting(source) : bundledScript(source));
    const file = path.join(folder, 'test.conf');
    writeFileSync(file, conf.replaceAll('FOLDER', folder));
    const child = fork(program, [file], {
      execArgv: ['--expose-gc', `--max-old-space-size=${heapMb}`],
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
    });
    let errors = '';
    child.stderr?.on('data', (text) => {
      errors += text;
    });
    const started = await new Promise<Started>((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`not started: ${errors}`)), START_MS);
      child.once('message', (message: Started) => {
        clearTimeout(timer);
        resolve(message);
      });
      child.once('exit', (code) => reject(new Error(`ended with ${code}: ${errors}`)));
    });
    return new WatchedGateway(child, folder, started);
  }

  report(collect = true): Promise<Report> {
    return this.ask({ kind: 'report', collect });
  }

  /** @param stackAfterMs above 0: takes the stack of a round that lasts longer */
  async during(work: () => Promise<void>, stackAfterMs = 0): Promise<Delays> {
    await this.ask({ kind: 'watch', stackAfterMs });
    const [outcome] = await Promise.allSettled([work()]);
    const delays = await this.ask<Delays>({ kind: 'delays' });
    if (outcome.status === 'rejected') throw outcome.reason;
    return delays;
  }

  /** The gateway receives everything that `work` sends at the same moment. */
  async atOnce(work: () => Promise<unknown>): Promise<void> {
    this.child.kill('SIGSTOP');
    await work().finally(() => this.child.kill('SIGCONT'));
  }

  private ask<T>(request: Request): Promise<T> {
    return new Promise((resolve, reject) => {
      const onExit = (): void => reject(new Error(`the gateway has ended: ${this.errors}`));
      if (this.ended !== null) return onExit();
      this.child.once('exit', onExit);
      this.child.once('message', (message) => {
        this.child.off('exit', onExit);
        resolve(message as T);
      });
      this.child.send(request);
    });
  }

  async stop(): Promise<void> {
    if (this.ended === null) {
      const gone = new Promise((resolve) => this.child.once('exit', resolve));
      this.child.send({ kind: 'stop' } satisfies Request);
      const timer = setTimeout(() => this.child.kill('SIGKILL'), 5000);
      await gone;
      clearTimeout(timer);
    }
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** The total counted memory. */
export function total(report: Report): number {
  return Object.values(report.counted).reduce((sum, bytes) => sum + bytes, 0);
}

function text(value: string): Buffer {
  const bytes = Buffer.from(value);
  const length = Buffer.alloc(2);
  length.writeUInt16BE(bytes.length);
  return Buffer.concat([length, bytes]);
}

function packet(first: number, ...parts: readonly Uint8Array[]): Buffer {
  const body = Buffer.concat(parts);
  return Buffer.concat([Buffer.of(first), varint(body.length), body]);
}

function varint(value: number): Buffer {
  const bytes: number[] = [];
  do {
    bytes.push((value & 127) | (value > 127 ? 128 : 0));
    value >>= 7;
  } while (value > 0);
  return Buffer.from(bytes);
}

function uint(value: number, bytes: number): Buffer {
  const out = Buffer.alloc(bytes);
  out.writeUIntBE(value, 0, bytes);
  return out;
}

export interface Coming {
  readonly username?: string;
  readonly password?: string;
  readonly will?: { readonly topic: string; readonly payload: Uint8Array };
  /** Seconds; 0 = ends with the connection. */
  readonly expiry?: number;
}

export const bytesOf = {
  connect(clientId: string, { username, password, will, expiry = 0 }: Coming = {}): Buffer {
    const flags = 2 | (will ? 4 : 0) | (username === undefined ? 0 : 0x80) | (password === undefined ? 0 : 0x40);
    const properties = Buffer.concat([Buffer.of(0x11), uint(expiry, 4)]);
    const delay = Buffer.concat([Buffer.of(5, 0x18), uint(3600, 4)]);
    return packet(
      0x10,
      text('MQTT'),
      Buffer.of(5, flags, 0, 0),
      varint(properties.length),
      properties,
      text(clientId),
      ...(will ? [delay, text(will.topic), uint(will.payload.length, 2), will.payload] : []),
      ...(username === undefined ? [] : [text(username)]),
      ...(password === undefined ? [] : [text(password)]),
    );
  },
  publish(
    topic: string,
    payload: Uint8Array,
    how: { qos?: 0 | 1 | 2; retain?: boolean; packetId?: number; properties?: Uint8Array } = {},
  ): Buffer {
    const { qos = 0, retain = false, packetId = 1, properties = Buffer.alloc(0) } = how;
    const id = qos > 0 ? [uint(packetId, 2)] : [];
    return packet(
      0x30 | (qos << 1) | (retain ? 1 : 0),
      text(topic),
      ...id,
      varint(properties.length),
      properties,
      payload,
    );
  },
  subscribe(filters: readonly string[], packetId = 1, identifier = 0): Buffer {
    const properties = identifier === 0 ? Buffer.alloc(0) : Buffer.concat([Buffer.of(0x0b), varint(identifier)]);
    const list = filters.flatMap((filter) => [text(filter), Buffer.of(1)]);
    return packet(0x82, uint(packetId, 2), varint(properties.length), properties, ...list);
  },
  unsubscribe(filters: readonly string[], packetId = 1): Buffer {
    return packet(0xa2, uint(packetId, 2), Buffer.of(0), ...filters.map(text));
  },
  ping: Buffer.of(0xc0, 0),
};

/** A connection to the gateway that sends raw bytes and counts received packets by type. */
export class Wire {
  readonly socket: Duplex;
  /** Packets received, by type. */
  readonly came: number[] = new Array(16).fill(0);
  /** Reason codes of PUBACK and SUBACK, counted. */
  readonly codes = new Map<number, number>();
  closed = false;
  private rest: Buffer = Buffer.alloc(0);
  private readonly conditions = new Conditions();

  constructor(socket: Duplex) {
    this.socket = socket;
    socket.on('data', (chunk) => this.read(chunk));
    socket.on('error', () => {});
    socket.on('end', () => socket.destroy());
    socket.on('close', () => {
      this.closed = true;
      this.conditions.check();
    });
  }

  static open(port: number): Promise<Wire> {
    return new Promise((resolve, reject) => {
      const socket = connect(port, '127.0.0.1', () => resolve(new Wire(socket)));
      socket.once('error', reject);
    });
  }

  /** An accepted connection. */
  static async client(port: number, clientId: string, how: Coming = {}): Promise<Wire> {
    return (await Wire.open(port)).login(clientId, how);
  }

  async login(clientId: string, how: Coming = {}): Promise<this> {
    this.send(bytesOf.connect(clientId, how));
    await this.until(() => this.came[2] > 0);
    return this;
  }

  send(bytes: Uint8Array): void {
    if (!this.closed) this.socket.write(bytes);
  }

  /** Sends, and resolves when the system has taken the bytes or the connection has gone. */
  async sent(bytes: Uint8Array): Promise<void> {
    await new Promise<void>((resolve) => {
      if (this.closed) resolve();
      else this.socket.write(bytes, () => resolve());
    });
  }

  /** Waits until `done` holds or the connection has gone. */
  until(done: () => boolean): Promise<void> {
    return this.conditions.wait(() => this.closed || done());
  }

  /** Resolves when everything sent so far is handled; throws if the connection is closed instead. */
  async ping(): Promise<void> {
    const before = this.came[13];
    this.send(bytesOf.ping);
    await this.until(() => this.came[13] > before);
    if (this.closed) throw new Error('the connection was closed');
  }

  drop(): void {
    this.socket.destroy();
  }

  private read(chunk: Buffer): void {
    this.rest = this.rest.length === 0 ? chunk : Buffer.concat([this.rest, chunk]);
    this.packets();
    this.conditions.check();
  }

  private packets(): void {
    for (;;) {
      let at = 1;
      let length = 0;
      let shift = 0;
      for (; at < this.rest.length; shift += 7) {
        length |= (this.rest[at] & 127) << shift;
        if (this.rest[at++] < 128) break;
        if (at >= this.rest.length) return;
      }
      if (this.rest.length < 2 || this.rest.length < at + length) return;
      const type = this.rest[0] >> 4;
      this.came[type]++;
      if (type === 4) this.code(length > 2 ? this.rest[at + 2] : 0);
      else if (type === 2) this.code(this.rest[at + 1]);
      else if (type === 9) {
        const codes = this.rest.subarray(at + 3 + this.rest[at + 2], at + length);
        for (const code of codes) this.code(code);
      } else if (type === 14) this.code(length > 0 ? this.rest[at] : 0);
      this.rest = this.rest.subarray(at + length);
    }
  }

  private code(code: number): void {
    this.codes.set(code, (this.codes.get(code) ?? 0) + 1);
  }
}

/** As many whole copies of `unit` as fit in `bytes`. */
export function repeated(unit: Buffer, bytes: number): Buffer {
  return Buffer.alloc(bytes - (bytes % unit.length), unit);
}

/** A socket that has sent the greeting of an SP protocol (pub unless given), and ignores what it receives. */
export function spPeer(url: string, protocol = 0x20): Duplex {
  const socket = connect(Number(new URL(url).port), '127.0.0.1').on('error', () => {});
  socket.write(Buffer.of(0, 0x53, 0x50, 0, 0, protocol, 0, 0));
  return socket.resume();
}

/** Up to 8,192 filters that all match a/b/c/d/e/f/g/h/i/j/k/l/m. */
export function overlapping(count: number): string[] {
  const names = 'abcdefghijklm'.split('');
  return Array.from({ length: count }, (_, n) =>
    [...names.map((name, bit) => (n & (1 << bit) ? '+' : name)), '#'].join('/'),
  );
}
