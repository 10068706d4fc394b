// A gateway with the settings of the Debian package, moved to a folder and to free ports, and what its user can run.
import { readFileSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { Command } from 'commander';
import { connectAsync, type IClientOptions, type MqttClient } from 'mqtt';
import { expect, onTestFinished } from 'vitest';
import { type Clock, systemClock } from '../../src/core/base/clock.ts';
import { nullLog } from '../../src/core/base/log/log.ts';
import type { Protocol, SpOptions, SpSocket } from '../../src/core/sp/sp.ts';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { createGateway, type Gateway } from '../../src/gateway/gateway.ts';
import { registerCtl } from '../../src/tools/cli/ctl/ctl.ts';
import { doctor } from '../../src/tools/cli/doctor/doctor.ts';
import { tempFolder } from '../harness/folders.ts';
import { fakeIo } from '../harness/io.ts';
import { freePort } from '../harness/port.ts';
import { RawSp } from '../harness/raw-sp.ts';
import { SP_DEFAULTS, testDriver, Watch } from '../harness/sp-sockets.ts';

const PACKAGED = readFileSync(new URL('../../etc/debian/tidegate.conf', import.meta.url), 'utf8');

export const USERS = 'auth { allow_anonymous = false, password { meter = "right-secret", other = "right-secret" } }\n';
export const METER = { username: 'meter', password: 'right-secret' };

/** The boxes of a suite with this name have no console. */
export const WITHOUT_CONSOLE = 'without http_server';

export class PackagedBox {
  readonly folder = tempFolder();
  readonly file = `${this.folder}/tidegate.conf`;
  readonly env = { TIDEGATE_RUN: this.folder };
  httpPort = 0;
  /** Of the last `ctl` or `doctor`. */
  exitCode = 0;
  private running: Gateway | null = null;

  /** @param edits what the user has added to the file */
  constructor(edits = '') {
    this.edit(edits);
    onTestFinished(async () => {
      await this.running?.stop(200);
      // After so short a stop, the thread of the store may still be writing.
      await rm(this.folder, { recursive: true, force: true, maxRetries: 10 });
    });
  }

  get gateway(): Gateway {
    if (this.running === null) throw new Error('the gateway has not been started');
    return this.running;
  }

  /** Of the listener that was added last. */
  get port(): number {
    return this.gateway.bound[this.gateway.bound.length - 1].port;
  }

  edit(edits: string): void {
    const text = PACKAGED.replace(':1883', ':0').replace('port = 8081', 'port = 0') + edits;
    writeFileSync(this.file, text.replaceAll(/\/(?:etc|run|var\/lib)\/tidegate/g, this.folder));
  }

  async start(clock: Clock = systemClock): Promise<this> {
    const { file, folder } = this;
    this.httpPort = await freePort();
    const server = !expect.getState().currentTestName?.startsWith(WITHOUT_CONSOLE)
      ? [`http_server.port=${this.httpPort}`]
      : ['http_server.enable=false', `metrics.bind=127.0.0.1:${this.httpPort}`];
    const load = (set: readonly string[] = [], kept?: string) =>
      loadConfig({ file, set: [...server, ...set], env: {}, cwd: folder, kept });
    this.running = createGateway(load(), { log: nullLog, clock, load, relog: () => {}, controlFolder: folder });
    await this.running.start();
    return this;
  }

  async ctl(line: string): Promise<string> {
    const [program, io] = [new Command('tidegate').exitOverride().enablePositionalOptions(), fakeIo()];
    this.exitCode = 0;
    const exit = (code: number): void => {
      this.exitCode = code;
    };
    await registerCtl(program, { io, exit }, this.env, false);
    await program.parseAsync(['ctl', ...line.split(' ')], { from: 'user' });
    return io.stdout.text() + io.stderr.text();
  }

  /** Waits until the output of a `ctl` command names the mistake. */
  async shows(line: string, words: RegExp): Promise<void> {
    await expect.poll(() => this.ctl(line)).toMatch(words);
  }

  async doctor(config = this.file): Promise<string> {
    const io = fakeIo();
    this.exitCode = await doctor({ config, set: [], peers: false }, io, { env: this.env, cwd: this.folder });
    return io.stdout.text();
  }

  http(path: string, init?: RequestInit): Promise<Response> {
    return fetch(`http://127.0.0.1:${this.httpPort}${path}`, init);
  }

  async device(options: IClientOptions = {}): Promise<MqttClient> {
    const url = `${options.protocol ?? 'mqtt'}://127.0.0.1:${this.port}${options.path ?? ''}`;
    const client = await connectAsync(url, { reconnectPeriod: 0, ...options }, false);
    onTestFinished(() => client.endAsync(true));
    return client.on('error', () => {});
  }

  /** The code with which a device is refused. */
  refusal(options: IClientOptions = {}): Promise<unknown> {
    return this.device(options).then(
      () => 'admitted',
      (error) => error.code,
    );
  }

  /** A peer that sends these bytes, given in hex. */
  raw(where: number | string, hex = ''): RawSp {
    const peer = new RawSp(where);
    onTestFinished(() => peer.destroy());
    peer.write(hex);
    return peer;
  }

  /** A local process that dials the socket file with this name. */
  dial(type: Protocol, name: string, options: Partial<SpOptions> = {}): { socket: SpSocket; watch: Watch } {
    const socket = testDriver().open(type, { ...SP_DEFAULTS, ...options });
    onTestFinished(() => socket.stop(0));
    const watch = new Watch(socket);
    if (type === 'sub0') socket.subscribe(new Uint8Array(0));
    socket.dial(`ipc://${this.folder}/${name}.ipc`);
    return { socket, watch };
  }

  /** Like dial(), and waits until both sides are connected. */
  async join(type: Protocol, name: string, options: Partial<SpOptions> = {}): Promise<ReturnType<PackagedBox['dial']>> {
    const peers = (): number => this.gateway.bridges.list().flatMap((bridge) => bridge.peers).length;
    const before = peers();
    const peer = this.dial(type, name, options);
    await expect.poll(() => peer.watch.count('pipe-up') > 0 && peers() > before).toBe(true);
    return peer;
  }
}

export function startedBox(edits = '', clock?: Clock): Promise<PackagedBox> {
  return new PackagedBox(edits).start(clock);
}
