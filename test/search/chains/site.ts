// The gateways of one chain and their peers, on the fake clock. Each gateway can be killed between any two turns of the
// event loop, and its peers outlive it. Bridges dial over loopback, everything else is in memory.

import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { sleep } from '../../../src/core/base/clock.ts';
import { newFrame } from '../../../src/core/mqtt/codec/codec.ts';
import { readFrame } from '../../../src/core/mqtt/codec/frame.ts';
import type { Will } from '../../../src/core/mqtt/packet.ts';
import { CONNECT, SUBSCRIBE } from '../../../src/core/mqtt/packet-type.ts';
import type { HttpCall, HttpResult } from '../../../src/core/outbound/http.ts';
import type { Entry } from '../../../src/core/queue/queue.ts';
import { memoryPair } from '../../../src/core/transport/memory.ts';
import { FakeClock } from '../../harness/clock.ts';
import { tempFolder } from '../../harness/folders.ts';
import { placeListeners, placePeers } from '../../harness/placed-connection.ts';
import { SP_DEFAULTS } from '../../harness/sp-sockets.ts';
import { type Copy, Device, type Outgoing } from '../model/flows/device.ts';
import { type Build, loadBuild } from './build.ts';
import {
  ACL,
  type ChainEdit,
  type ChainEnd,
  type ChainPlaces,
  type CrashChain,
  configurationOf,
  gatewayAfter,
  levelAfter,
  prefixAfter,
} from './chain.ts';
import { type ChainDrop, ChainNode, type Life } from './node.ts';

/** As on a real machine, the times that are stored are whole milliseconds. */
class WholeClock extends FakeClock {
  override now(): number {
    return Math.floor(super.now());
  }

  override steady(): number {
    return Math.floor(super.steady());
  }
}

/** The time in which all that waits must arrive, once the faults have ended. */
const PROGRESS_SECONDS = 60;

export interface ChainWorld {
  /** The gateways take turns with these; absent = this checkout. */
  readonly builds?: readonly Build[];
  /** Without it, every store is SQLite. */
  readonly postgresUrl?: string;
}

interface Client {
  readonly device: Device;
  readonly node: ChainNode;
  /** What it subscribes to whenever it has no session. */
  readonly filter?: string;
  readonly stored: boolean;
  hangUp?: () => void;
}

function payloadOf({ message }: Entry): string {
  return Buffer.from(message.payload).toString();
}

export class ChainSite {
  /** How long receivers and workers take to answer. */
  answerMs = 60;
  workMs = 1;
  /** Writes with a batch, on all lines. */
  batchesSent = 0;
  /** How much later the next answer of a hub comes, with all behind it; Infinity = it is dropped. */
  nextAnswerMs = 0;
  /** The next lines that carry a batch break: before it arrives (0), or before its answer does (6). */
  readonly breaksMs: number[] = [];
  readonly chain: CrashChain;
  readonly sent: Outgoing[] = [];
  /** `sentCount`: the messages that had been published by then. */
  readonly drops: (ChainDrop & { readonly sentCount: number })[] = [];
  readonly nodes: ChainNode[] = [];
  readonly clock = new WholeClock();
  /** The clients that stay disconnected, `uplink`, `spool`, and `line` for the bridges between the gateways. */
  private readonly away = new Set<string>();
  private readonly folder = tempFolder();
  private readonly servers: Server[] = [];
  private readonly lines = new Set<() => void>();
  /** Disconnect the `uplink` and the peer of the `spool`, while they are there. */
  private readonly cuts = new Map<string, () => unknown>();
  declare private places: ChainPlaces;
  readonly source: Device;
  private readonly uplink = new Device(5, 'client');
  private readonly clients = new Map<string, Client>();
  private readonly posted: Copy[] = [];
  private readonly pulled: Copy[] = [];

  static async with<T>(chain: CrashChain, play: (site: ChainSite) => Promise<T>, world: ChainWorld = {}): Promise<T> {
    const site = new ChainSite(chain);
    const builds = world.builds ?? [await loadBuild()];
    const senders = builds.map(({ HttpClient }) => HttpClient.prototype.send);
    for (const { HttpClient } of builds) HttpClient.prototype.send = (call) => site.post(call);
    try {
      await site.open(builds, world.postgresUrl);
      return await play(site);
    } finally {
      for (const node of site.nodes) await site.kill(node);
      for (const [i, { HttpClient }] of builds.entries()) HttpClient.prototype.send = senders[i];
      for (const part of [...site.servers, ...site.nodes]) part.close();
      rmSync(site.folder, { recursive: true });
    }
  }

  private constructor(chain: CrashChain) {
    this.chain = chain;
    this.source = new Device(5, chain.source === 'client' ? 'server' : 'client');
  }

  get last(): ChainNode {
    return this.nodes[this.nodes.length - 1];
  }

  /** The payload is the number of the message. */
  publish(name: string, retain = false): void {
    const { chain, sent } = this;
    const topic = `${chain.source === 'client' ? prefixAfter(chain, 0) : 'far'}/${name}`;
    sent.push({
      topic,
      payload: String(sent.length),
      qos: chain.qos,
      retain: retain || chain.ends.includes('retained'),
    });
    this.source.publish(sent.slice(-1));
  }

  /** Publishes the bystander's topics while its peer's machine is away. Returns whether all went on as it should. */
  async passesBystander(): Promise<boolean> {
    const { bystander } = this.chain;
    if (bystander === undefined) return true;
    const [node] = this.nodes;
    const { gateway, hangUps } = node.life;
    const peer = gateway.native.open(bystander.type === 'pub' ? 'sub0' : 'pull0', SP_DEFAULTS);
    peer[bystander.mode === 'dial' ? 'listen' : 'dial']('inproc://aside');
    hangUps.push(() => peer.stop(0));
    const [siren, dashboard] = [false, true].map(
      (stored): Client => ({ device: new Device(5, 'server'), node, filter: 'aside/#', stored }),
    );
    this.connect('siren', siren);
    if (bystander.abandoned) this.connect('dashboard', dashboard);
    await this.run(3000);
    dashboard.hangUp?.();
    this.away.add('aside');
    await this.run(6000);
    const content = { payload: '', qos: 1, retain: false, expirySeconds: bystander.expirySeconds } as const;
    const messages: Outgoing[] = ['aside/reading', 'aside/alarm'].map((topic) => ({ ...content, topic }));
    this.source.publish(messages);
    await this.run(3000);
    siren.hangUp?.();
    this.away.delete('aside');
    void peer.stop(0);
    return messages.every(({ answer }) => answer === 0) && siren.device.received.length === messages.length;
  }

  /** Connects a further client to the last gateway. */
  join(name: string, stored: boolean, filter?: string): Device {
    const device = new Device(5, 'server');
    this.clients.set(name, { device, node: this.last, filter, stored });
    this.connectClients(this.last);
    return device;
  }

  /** Connects the client `intruder` to the first gateway for a moment. Returns what it has received. */
  async intrude(packets: readonly Buffer[], will: Will | null): Promise<Copy[]> {
    const client: Client = { device: new Device(5, 'server'), node: this.nodes[0], stored: false };
    const write = this.connect('intruder', client, will);
    for (const packet of packets) write(packet);
    await this.run(500);
    client.hangUp?.();
    return client.device.received;
  }

  /** Lets `ms` pass, or less if that takes more than `steps` turns of the event loop. Returns the turns taken. */
  async run(ms: number, steps = Number.POSITIVE_INFINITY): Promise<number> {
    const untilMs = this.clock.mono() + ms;
    let taken = 0;
    for (let idle = 0; taken < steps; ) {
      await turn();
      idle = process.getActiveResourcesInfo().includes('Immediate') ? 0 : idle + 1;
      const [statement] = this.nodes.flatMap(({ statements }) => [...statements]);
      if (statement !== undefined) idle = await statement.then(() => 0);
      if (idle < 2) taken++;
      else if (this.clock.mono() >= untilMs) break;
      else {
        this.clock.advanceToTimer(untilMs - this.clock.mono());
        idle = 0;
      }
    }
    return taken;
  }

  /** Runs until a hub has acknowledged all that its box has had for it, or for three seconds. */
  async untilAcknowledgedBy(hub: ChainNode): Promise<void> {
    const queue = this.nodes[this.nodes.indexOf(hub) - 1].life.gateway.broker.queues?.find('mqtt:next');
    const delivered = queue?.totals.delivered;
    for (let ms = 0; ms < 3000 && (queue?.depth !== 0 || queue.totals.delivered === delivered); ms += 10)
      await this.run(10);
  }

  /** Runs until the workers of a gateway have a job that takes a while, or for three seconds. */
  async untilWorking({ life }: ChainNode): Promise<void> {
    const queues = life.gateway.broker.queues.all().filter(({ name }) => name.startsWith('nng:req'));
    this.workMs = 400;
    for (let ms = 0; ms < 3000 && queues.every(({ taken }) => taken === 0); ms += 50) await this.run(50);
  }

  async crash(node = this.nodes[0]): Promise<void> {
    await this.kill(node);
    await this.start(node);
  }

  async restart(node = this.nodes[0]): Promise<void> {
    await this.until(node.stop());
    await this.start(node);
  }

  reload(node = this.nodes[0]): Promise<void> {
    return this.until(node.reload());
  }

  /** Takes effect with the next start or reload. */
  edit(gateway: number, edit?: ChainEdit): void {
    writeFileSync(join(this.folder, `${gateway}.conf`), configurationOf(this.chain, gateway, this.places, edit));
  }

  /** Disconnects a client, the `uplink`, the `spool` or the `line`, until comeBack(). */
  leave(name: string): void {
    this.away.add(name);
    if (name === 'line') for (const cut of [...this.lines]) cut();
    else (this.cuts.get(name) ?? this.clients.get(name)?.hangUp)?.();
  }

  comeBack(): void {
    if (this.away.delete('spool')) this.startPuller(this.last.life);
    this.away.clear();
    for (const node of this.nodes) this.connectClients(node);
  }

  /** Waits until everything that the gateways still have is delivered. Returns what is left if that takes too long. */
  async settle(): Promise<string | undefined> {
    await this.run(1500);
    this.answerMs = Math.min(this.answerMs, 60);
    for (let seconds = 0; seconds < PROGRESS_SECONDS && this.unfinished !== undefined; seconds++) await this.run(1000);
    return this.unfinished;
  }

  /** The payloads that the bridge to the next gateway has sent, and for which it has had no PUBACK or PUBREC. */
  unacknowledgedAt({ life }: ChainNode): string[] {
    const held = [...(life.gateway.broker.queues?.find('mqtt:next')?.consumer?.held() ?? [])];
    return held.filter(({ state }) => state === 'sent').map(payloadOf);
  }

  /** Retries the dead letters of the bridge to the next gateway, once that has settled, and returns their payloads. */
  async retryDeadLetters({ life }: ChainNode, isChosen: (payload: string) => boolean = () => true): Promise<string[]> {
    await this.settle();
    const queue = life.gateway.broker.queues?.find('mqtt:next');
    const payloads: string[] = [];
    const note = (entry: Entry): boolean => isChosen(payloadOf(entry)) && payloads.push(payloadOf(entry)) > 0;
    await this.until(Promise.resolve(queue?.deadLetters?.moveTo(queue, note)));
    return payloads;
  }

  /** What has arrived, in order. `watcher` reads `secret/#` at the last gateway. */
  copiesAt(end: Exclude<ChainEnd, 'retained'> | 'watcher'): Copy[] {
    if (end === 'uplink') return this.uplink.received.filter(({ topic }) => !topic.startsWith('copy/'));
    if (end === 'webhook') return this.posted;
    if (end === 'spool') return this.pulled;
    return [...this.clients].flatMap(([name, { device }]) => (name.startsWith(end) ? device.received : []));
  }

  async retained(): Promise<Copy[]> {
    const filter = `${levelAfter(this.chain)}/#`;
    const reader: Client = { device: new Device(5, 'server'), node: this.last, filter, stored: false };
    this.connect('reader', reader);
    await this.run(this.answerMs + 1);
    reader.hangUp?.();
    return reader.device.received;
  }

  /** The first thing that is not finished. */
  private get unfinished(): string | undefined {
    const unanswered = this.sent.find(({ answer }) => answer === undefined);
    if (unanswered !== undefined) return `${unanswered.payload} has no answer`;
    for (const [i, { life, degraded }] of this.nodes.entries()) {
      const { broker } = life.gateway;
      const queue = broker.queues?.all().find(({ depth }) => depth > 0);
      if (degraded) return `the store of ${i} is degraded`;
      if (queue !== undefined) return `${queue.name} of ${i} holds ${queue.depth}`;
      if ([...(broker.delayedMessages?.() ?? [])].length > 0) return `${i} holds delayed messages`;
    }
    return [...this.clients].find(([name, { node }]) => {
      const session = node.life.gateway.broker.client(name);
      return session !== undefined && session.queued + session.inflight > 0;
    })?.[0];
  }

  // ---- starts and kills

  private async open(builds: readonly Build[], url?: string): Promise<void> {
    const { chain, folder, nodes } = this;
    const numbers = Array.from({ length: gatewayAfter(chain) + 1 }, (_, i) => i);
    this.places = {
      folder,
      up: await this.listen((socket) => this.serve(this.uplink, this.last.life, socket)),
      down: await this.listen((socket) => this.serve(this.source, nodes[0].life, socket)),
      gateways: await Promise.all(numbers.map((i) => this.listen((socket) => this.relay(socket, i)))),
    };
    writeFileSync(join(folder, 'acl'), ACL);
    for (const i of numbers) {
      this.edit(i);
      const postgresUrl = chain.postgres === i ? url : undefined;
      nodes.push(new ChainNode(builds[i % builds.length], join(folder, `${i}.conf`), this.clock, postgresUrl));
      nodes[i].onDrop = (drop) => this.drops.push({ ...drop, sentCount: this.sent.length });
    }
    const filter = `${levelAfter(chain)}/#`;
    const add = (name: string, filter: string, stored: boolean): unknown =>
      this.clients.set(name, { device: new Device(5, 'server'), node: this.last, filter, stored });
    for (const end of chain.ends) if (end === 'session' || end === 'live') add(end, filter, end === 'session');
    for (const n of chain.ends.includes('shared') ? [1, 2] : []) add(`shared ${n}`, `$share/group/${filter}`, true);
    add('watcher', 'secret/#', false);
    if (chain.source === 'client') this.clients.set('source', { device: this.source, node: nodes[0], stored: true });
    for (const node of nodes.toReversed()) await this.start(node);
    await this.run(300);
  }

  private async start(node: ChainNode): Promise<void> {
    const { chain, nodes } = this;
    await node.start((life) => {
      this.placePuller(life);
      this.placeBystander(life);
    });
    for (const [i, link] of chain.links.entries())
      if (link === 'work' && nodes[gatewayAfter(chain, i)] === node)
        for (let left = chain.affinity ? 3 : 1; left > 0; left--) this.startWorker(node.life, `inproc://w${i}`);
    if (node === this.last) this.startPuller(node.life);
    this.connectClients(node);
    // Only connections over loopback take real time.
    if (node === nodes[0]) while (!this.source.connected) await this.run(1);
    if (node === this.last && chain.ends.includes('uplink') && !this.away.has('uplink'))
      while (!this.uplink.connected) await this.run(1);
  }

  private async kill(node: ChainNode): Promise<void> {
    if (node.life !== undefined) await this.until(node.kill());
  }

  /** Lets time pass until `work` is done. */
  private async until(work: Promise<unknown>): Promise<void> {
    let isOver = false;
    const end = (): unknown => (isOver = true);
    work.then(end, end);
    while (!isOver) await this.run(5);
    await work;
  }

  // ---- peers

  /** Returns a function that runs its actions in order, each after the delay of that moment, unless a kill comes. */
  private delayLine(life: Life, delayMs: () => number): (action: () => void) => void {
    const { clock } = this;
    let dueMs = 0;
    return (action) => {
      dueMs = Math.max(dueMs, Math.ceil(clock.mono()) + delayMs());
      clock.after(dueMs - clock.mono(), () => life.state === 'over' || action());
    };
  }

  /** Returns the handler for the gateway's bytes. */
  private attach(device: Device, life: Life, write: (bytes: Buffer) => void): (bytes: Uint8Array) => void {
    const later = this.delayLine(life, () =>
      device === this.source || (device !== this.uplink && !device.ready) ? 0 : this.answerMs,
    );
    device.attach((bytes) => later(() => write(bytes)));
    return (bytes) => life.state === 'over' || device.take(bytes);
  }

  private connectClients(node: ChainNode): void {
    for (const [name, client] of this.clients)
      if (client.node === node && node.life.state === 'running' && !client.device.connected && !this.away.has(name))
        this.connect(name, client);
  }

  /** Returns a function that sends bytes behind the CONNECT. A client that the gateway disconnects comes back. */
  private connect(clientId: string, client: Client, will: Will | null = null): (bytes: Buffer) => void {
    const { device, node, filter, stored } = client;
    const { life } = node;
    const [near, far] = memoryPair();
    const write = (bytes: Buffer): unknown => near.write(bytes, () => {});
    const take = this.attach(device, life, write);
    const hangUp = (): void => {
      if (client.hangUp !== hangUp) return;
      client.hangUp = undefined;
      device.detach();
      near.destroy();
      this.clock.after(200, () => this.connectClients(node));
    };
    client.hangUp = hangUp;
    near.onData((bytes) => client.hangUp === hangUp && take(bytes));
    near.onClose(hangUp);
    life.hangUps.push(hangUp);
    life.gateway.accept(far, 'tcp');
    const username = clientId === 'intruder' ? null : 'trusted';
    const properties = { sessionExpiryInterval: stored ? 86_400 : 0 };
    const rest = { bridge: false, cleanStart: !stored, keepAlive: 0, password: null };
    device.send({ type: CONNECT, version: 5, clientId, username, properties, will, ...rest });
    if (filter !== undefined && (!stored || device.granted.length === 0)) {
      const options = { qos: this.chain.qos, noLocal: false, retainAsPublished: false } as const;
      const subscriptions = [
        { topicFilter: filter, retainHandling: clientId === 'reader' ? 0 : 2, ...options } as const,
      ];
      device.send({ type: SUBSCRIBE, packetId: 60_000, subscriptions, properties: null });
    }
    return (bytes) => this.clock.after(1, () => write(bytes));
  }

  private async listen(accept: (socket: Socket) => void): Promise<number> {
    const server = createServer({ noDelay: true }, (socket) => accept(socket.on('error', () => {})));
    this.servers.push(server);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (server.address() as AddressInfo).port;
  }

  /** Lets a device be the remote broker of a bridge. */
  private serve(remote: Device, life: Life, socket: Socket): void {
    const isUplink = remote === this.uplink;
    if (life.state === 'over' || (isUplink && this.away.has('uplink'))) return void socket.destroy();
    const hangUp = (): void => {
      remote.detach();
      if (socket.writable) socket.resetAndDestroy();
    };
    life.hangUps.push(hangUp);
    if (isUplink) this.cuts.set('uplink', hangUp);
    // A socket that stays silent was dialled by a gateway that is gone.
    socket.once('data', (connect) => {
      // An SP peer may still be dialling an earlier owner of the port.
      if (connect[0] >> 4 !== CONNECT) return void socket.destroy();
      remote.detach();
      const take = this.attach(remote, life, (bytes) => socket.write(bytes));
      socket.on('data', take);
      take(connect);
    });
  }

  /** Passes the bridge of one gateway on to the gateway `to`. */
  private relay(socket: Socket, to: number): void {
    // No bridge of this chain dials these, but a client of another test may still know the port.
    if (to === 0 || to >= this.nodes.length) return void socket.destroy();
    const [box, hub] = [this.nodes[to - 1].life, this.nodes[to].life];
    if (box.state === 'over' || hub.state !== 'running' || this.away.has('line')) return void socket.destroy();
    const [near, far] = memoryPair();
    const cut = (): void => {
      this.lines.delete(cut);
      near.destroy();
      socket.destroy();
    };
    const [there, back] = [this.delayLine(hub, () => 5), this.delayLine(box, () => 5 + lateMs)];
    const frame = newFrame();
    let [lateMs, breaks] = [0, false];
    this.lines.add(cut);
    for (const life of [box, hub]) life.hangUps.push(cut);
    socket.on('data', (bytes) => there(() => this.lines.has(cut) && near.write(bytes, () => {})));
    socket.on('data', (bytes) => {
      if (!bytes.includes('batches/')) return;
      this.batchesSent++;
      if (breaks || this.breaksMs.length === 0) return;
      breaks = true;
      this.clock.after(this.breaksMs.shift() ?? 0, cut);
    });
    socket.on('close', () => there(cut));
    near.onData((bytes) => {
      const copy = Buffer.from(bytes);
      const drops = !Number.isFinite(this.nextAnswerMs) && readFrame(copy, 0, copy.length, frame, 1 << 28) === 1;
      const rest = drops ? copy.subarray(frame.end) : copy;
      lateMs = drops ? 0 : this.nextAnswerMs;
      back(() => socket.write(rest));
      this.nextAnswerMs = lateMs = 0;
    });
    near.onClose(() => back(cut));
    hub.gateway.accept(far, 'tcp');
  }

  private startWorker(life: Life, url: string): void {
    const socket = life.gateway.native.open('rep0', SP_DEFAULTS);
    const later = this.delayLine(life, () => this.workMs);
    socket.onRequest?.((bytes, start, end, reply) => {
      const job = Buffer.from(bytes.subarray(start, end));
      later(() => reply(job));
    });
    socket.dial(url);
    life.hangUps.push(() => socket.stop(0));
  }

  private placeBystander({ gateway }: Life): void {
    const answers = (): boolean => !this.away.has('aside');
    const place = this.chain.bystander?.mode === 'dial' ? placeListeners : placePeers;
    place(gateway.network, 'aside', () => ({ address: '10.0.0.3', carry: (arrive) => answers() && arrive(), answers }));
  }

  private placePuller(life: Life): void {
    if (this.chain.place === undefined) return;
    const address = this.chain.place === 'ipc' ? '' : '10.0.0.2';
    placePeers(life.gateway.network, 'spool', () => ({ address, carry: this.delayLine(life, () => this.answerMs) }));
  }

  private startPuller(life: Life): void {
    if (!this.chain.ends.includes('spool') || this.away.has('spool')) return;
    const socket = life.gateway.native.open(
      this.chain.someRetained ? 'sub0' : this.chain.place === 'ipc' ? 'pair0' : 'pull0',
      SP_DEFAULTS,
    );
    if (this.chain.someRetained) socket.subscribe(Buffer.alloc(0));
    const lastPipes = new Map<string, unknown>();
    socket.onMessage((bytes, start, end, pipe) => {
      const [payload] = /\d+$/.exec(Buffer.from(bytes.subarray(start, end)).toString()) ?? [''];
      const copy = { ...this.sent[Number(payload)], payload };
      // A new connection begins with the retained value, whatever the one before it has had.
      const isFirst = this.chain.someRetained && copy.retain && lastPipes.get(copy.topic) !== pipe;
      if (life.state === 'over' || (isFirst && this.pulled.some((one) => one.payload === payload))) return;
      lastPipes.set(copy.topic, pipe);
      this.pulled.push(copy);
    });
    this.cuts.set('spool', () => socket.stop(0));
    socket.dial('inproc://spool');
    life.hangUps.push(() => socket.stop(0));
  }

  private async post({ body }: HttpCall): Promise<HttpResult> {
    if (this.last.life.state !== 'over') this.posted.push(JSON.parse(Buffer.from(body ?? []).toString()));
    await sleep(this.clock, this.answerMs);
    return { status: 200, failure: null, why: '200', headers: {}, body: Buffer.alloc(0) };
  }
}
