// A gateway on the fake clock and a store in memory, among peers on loopback: clients, a remote broker, an NNG peer and
// an HTTP service. Whatever they receive is noted in one list. Nothing waits for an answer, which may rightly never
// come: each step ends when the event loop has gone idle.
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { createServer as createWebServer } from 'node:http';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import { vi } from 'vitest';
import { createWebSocketStream, WebSocket } from 'ws';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { Gateway } from '../../../src/gateway/gateway.ts';
import { FakeClock } from '../../harness/clock.ts';
import { tempFolder } from '../../harness/folders.ts';
import { Disk } from '../../search/model/disk.ts';
import { Client, type Login, type Scene } from './client.ts';
import { NngPeer, RemoteBroker } from './remotes.ts';

/** How a run says the same thing in another way. */
export interface Spelling {
  /** In place of `dd`, the first level of the probes' topics. */
  readonly root?: string;
  /** In front of the topics that clients publish to, and of the filters of the watcher. */
  readonly topicPrefix?: string;
  readonly filterPrefix?: string;
  /** Time that passes after each publish. */
  readonly pauseMs?: number;
}

export type Place = 'main' | 'side' | 'other' | 'ws' | 'unix';

/** More turns than the longest way takes: client, proxy, broker, store and back. */
const IDLE_TURNS = 8;
/** A trace header, the end of an assigned client id, and the mark of a bridge. */
const RANDOM = /\n\xce.{24}|(?<=assignedClientIdentifier":"\w+-)[^"]+|(?<=tidegate-via":")[^"]+/gs;
const BUSY = /^(Immediate|FSReq|ConnectWrap|TCPConnect|PipeConnect|CloseReq)/;

export class Stage implements Scene {
  readonly seen: string[] = [];
  readonly remote = new RemoteBroker(this);
  readonly nng = new NngPeer(this);
  readonly spelling: Spelling;
  logLevel = '';
  private readonly folder = tempFolder();
  private readonly disk = new Disk();
  private readonly clock = new FakeClock();
  private readonly ports: Record<string, number>;
  private readonly clients = new Map<string, Client>();
  private readonly servers: Server[] = [];
  private readonly streams: Duplex[] = [];
  private running: Gateway | null = null;
  private loadsCode = false;

  /** @param ports free ones, for the gateway's listeners */
  constructor([main, side, other]: readonly number[], spelling: Spelling) {
    this.ports = { main, side, other };
    this.spelling = spelling;
  }

  get gateway(): Gateway {
    if (this.running === null) throw new Error('no gateway runs');
    return this.running;
  }

  // ---- the gateway

  /** Starts the peers. In `files` and in the configuration, {dir} and the names of ports are filled in. */
  async open(files: Readonly<Record<string, string>>): Promise<void> {
    const web = createWebServer(async (request, response) => {
      const body = Buffer.concat(await request.toArray()).toString();
      this.note('web', `got ${request.url} ${request.headers['x-site']} ${body.replace(/"ts":\d+/g, '')}`);
      response.end();
    });
    const remote = createServer({ noDelay: true }, (socket) => this.remote.serve(socket));
    const nng = createServer({ noDelay: true }, (socket) => this.nng.serve(socket));
    for (const [name, server] of Object.entries({ web, remote, nng })) {
      server.on('connection', (socket: Socket) => this.streams.push(socket.on('error', () => {})));
      await once(server.listen(0, '127.0.0.1'), 'listening');
      this.ports[name] = (server.address() as AddressInfo).port;
      this.servers.push(server);
    }
    for (const [name, text] of Object.entries(files)) this.write(name, text);
  }

  configure(conf: object): void {
    const text = JSON.stringify(conf);
    this.loadsCode ||= text.includes('{web}');
    this.write('site.conf', text);
  }

  isValid(conf: object): boolean {
    this.configure(conf);
    try {
      this.load();
      return true;
    } catch {
      return false;
    }
  }

  async restart(): Promise<void> {
    if (this.running !== null) await this.drive(this.running.stop(2000));
    this.running = null;
    const { clock } = this;
    const load = () => this.load();
    const relog = ({ level }: { level: string }): void => void (this.logLevel = level);
    const gateway = new Gateway(load(), { log: () => {}, clock, load, relog });
    this.running = gateway;
    await this.disk.mount(() => gateway.start());
    await this.recover();
  }

  async reload(): Promise<void> {
    const result = await this.drive(this.gateway.reload());
    if (!result.ok) throw new Error(`the reload is refused: ${JSON.stringify(result)}`);
    await this.recover();
  }

  /** Rewrites a file of rights, and reloads. */
  async revoke(name: string, text: string): Promise<void> {
    this.write(name, text);
    await this.reload();
  }

  async close(): Promise<void> {
    for (const stream of this.streams) stream.destroy();
    for (const server of this.servers) server.close();
    if (this.running !== null) await this.drive(this.running.stop(0));
    this.disk.close();
    rmSync(this.folder, { recursive: true });
  }

  // ---- clients

  /** Connects the client with this id, if it is not connected. Without `login`, as it did before. */
  async client(clientId: string, login?: Login): Promise<Client> {
    const client = this.clients.get(clientId) ?? new Client(this, clientId);
    this.clients.set(clientId, client);
    if (!client.isOpen) await client.connect(login);
    return client;
  }

  /** A subscriber with a kept session, which stays connected. */
  async watch(...filters: string[]): Promise<void> {
    const watcher = await this.client('c-watcher', { username: 'ann', kept: true, stays: true });
    await watcher.subscribe(...filters.map((filter) => (this.spelling.filterPrefix ?? '') + filter));
  }

  dial(place: Place): Duplex {
    const stream =
      place === 'ws'
        ? createWebSocketStream(new WebSocket(`ws://127.0.0.1:${this.ports.side}/mqtt`, 'mqtt'))
        : place === 'unix'
          ? connect(join(this.folder, place))
          : connect({ port: this.ports[place], host: '127.0.0.1', noDelay: true });
    this.streams.push(stream.on('error', () => {}));
    return stream;
  }

  // ---- texts

  spell(text: string): string {
    return text.replace(/\bdd\b/g, () => this.spelling.root ?? 'dd');
  }

  note(who: string, what: string): void {
    this.seen.push(`${who}: ${what.replace(RANDOM, '*').replaceAll(this.spelling.root ?? 'dd', 'dd')}`);
  }

  // ---- time

  /** Notes how much time has passed, so that the list shows what came before and what after. */
  async wait(ms: number): Promise<void> {
    this.seen.push(`(${ms} ms begin)`);
    for (let i = 0; i < 2; i++) {
      this.clock.advance(ms / 2);
      await this.settle();
    }
    this.seen.push(`(${ms} ms)`);
  }

  async settle(): Promise<void> {
    for (let idle = 0; idle < IDLE_TURNS; idle++) {
      await turn();
      // The runner loads code by means that are not among the resources.
      if (this.loadsCode && idle === IDLE_TURNS / 2) await vi.dynamicImportSettled();
      if (process.getActiveResourcesInfo().some((name) => BUSY.test(name))) idle = 0;
    }
  }

  // ---- inside

  private load() {
    return loadConfig({ file: 'site.conf', env: {}, cwd: this.folder });
  }

  private write(name: string, text: string): void {
    const filled = this.spell(text).replace(/\{(dir|main|side|other|web|remote|nng)\}/g, (_, key) =>
      String(key === 'dir' ? this.folder : this.ports[key]),
    );
    writeFileSync(join(this.folder, name), filled, { mode: 0o600 });
  }

  /** Devices and bridges come back. What they see of that differs by nature, and is not compared. */
  private async recover(): Promise<void> {
    await vi.dynamicImportSettled();
    await this.settle();
    for (const [clientId, client] of this.clients) if (client.stays) await this.client(clientId);
    await this.wait(4000);
  }

  /** Lets time pass for as long as `work` waits for nothing else. */
  private async drive<T>(work: Promise<T>): Promise<T> {
    let isOver = false;
    const ended = work.finally(() => {
      isOver = true;
    });
    while (!isOver) {
      await this.settle();
      if (!isOver) await vi.dynamicImportSettled();
      if (!isOver) this.clock.advance(100);
    }
    return ended;
  }
}
