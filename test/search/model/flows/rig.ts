// Plays a flow script on a whole gateway with the fake clock and the disk of disk.ts. Clients and NNG peers are
// connected in memory, the remote broker over loopback. Records what was sent and what each receiver got.
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause, setImmediate as turn } from 'node:timers/promises';
import type { Log } from '../../../../src/core/base/log/log.ts';
import type { ConnectPacket, Qos, Version } from '../../../../src/core/mqtt/packet.ts';
import { CONNECT, SUBSCRIBE } from '../../../../src/core/mqtt/packet-type.ts';
import type { SpSocket } from '../../../../src/core/sp/sp.ts';
import { memoryPair } from '../../../../src/core/transport/memory.ts';
import type { Connection } from '../../../../src/core/transport/transport.ts';
import { loadConfig } from '../../../../src/gateway/config/load.ts';
import { createGateway, type Gateway } from '../../../../src/gateway/gateway.ts';
import { type BooksJson, booksOf } from '../../../../src/tools/admin/api/books.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { SP_DEFAULTS, sendText } from '../../../harness/sp-sockets.ts';
import { Disk } from '../disk.ts';
import { type Copy, Device, type Outgoing } from './device.ts';
import * as flow from './script.ts';

/** A message as its source sent it. `topic` is without $delayed/. */
export interface Sent {
  readonly from: flow.FlowSource;
  readonly topic: string;
  readonly delayed: boolean;
  readonly message: Outgoing;
  /** At that moment. */
  readonly storeFull: boolean;
  readonly revoked: boolean;
}

export interface Observed {
  readonly settings: flow.FlowSettings;
  readonly sent: readonly Sent[];
  /** By receiver. `live` is always connected and may read everything. */
  readonly received: Readonly<Record<string, readonly Copy[]>>;
  /** Retained messages handed out inside the gateway, and whether `temp` had lost its rights by then. */
  readonly late: readonly (Copy & { readonly revoked: boolean })[];
  /** Reported drops by receiver; "" = on the way in. */
  readonly dropped: ReadonlyMap<string, number>;
  readonly strays: number;
  readonly storeWasFull: boolean;
  readonly books: BooksJson;
  /** What the pull bridge says it has forwarded. */
  readonly nngForwarded: number;
  readonly errors: readonly string[];
}

const NONE: Omit<ConnectPacket, 'version' | 'clientId'> = {
  type: CONNECT,
  bridge: false,
  cleanStart: true,
  keepAlive: 0,
  username: null,
  password: null,
  will: null,
  properties: null,
};
const PERSISTENT = { cleanStart: false, properties: { sessionExpiryInterval: 86_400 } };
const INSIDE = { username: null, kind: 'api', bridge: null, trusted: true } as const;
/** Long enough for every delay, retry and reconnect. */
const REST_MS = 40_000;

class Rig {
  private readonly settings: flow.FlowSettings;
  private readonly folder = tempFolder();
  private readonly disk = new Disk();
  private readonly clock = new FakeClock();
  private readonly server = createServer((socket) => this.serve(socket));
  private readonly sockets = new Set<Socket>();
  private readonly devices = new Map<string, Device>();
  private readonly wires = new Map<string, Connection>();
  private readonly peers: SpSocket[] = [];
  private readonly remote: Device;
  private readonly frames: Copy[] = [];
  private readonly sent: Sent[] = [];
  private readonly late: Observed['late'][number][] = [];
  private readonly dropped = new Map<string, number>();
  private readonly errors: string[] = [];
  private started: Gateway | null = null;
  private strays = 0;
  private revoked = false;
  private storeWasFull = false;

  constructor(settings: flow.FlowSettings) {
    this.settings = settings;
    this.remote = new Device(settings.remote ?? 4, 'client');
  }

  private get gateway(): Gateway {
    if (this.started === null) throw new Error('not started');
    return this.started;
  }

  async start(): Promise<void> {
    const { settings, folder, clock } = this;
    await once(this.server.listen(0, '127.0.0.1'), 'listening');
    const file = join(folder, 'flows.conf');
    writeFileSync(file, flow.configurationOf(settings, folder, (this.server.address() as AddressInfo).port));
    writeFileSync(join(folder, 'rights.acl'), flow.rightsOf(false), { mode: 0o600 });
    const load = () => loadConfig({ file, env: {}, cwd: folder });
    const log: Log = (level, id, fields) => {
      if (level === 'error' && !['STO-FULL', 'STO-ROOM'].includes(id))
        this.errors.push(`${id} ${JSON.stringify(fields)}`);
    };
    const gateway = createGateway(load(), { log, clock, load, relog: () => {} });
    this.started = gateway;
    const { drops } = gateway.metrics;
    const report = drops.report.bind(drops);
    drops.report = (reason, topic, source, receiver, count = 1) => {
      this.dropped.set(receiver, (this.dropped.get(receiver) ?? 0) + count);
      report(reason, topic, source, receiver, count);
    };
    await this.disk.mount(() => gateway.start());
    this.peer('push0', 'inproc://in');
    if (settings.nngOut === 'peer') this.peer('sub0', 'inproc://out').subscribe(new Uint8Array(0));
    await this.subscriber('live', 'all', '#');
    await this.subscriber('kept', 'all', this.settings.keptFilter ?? '#', PERSISTENT);
    await this.subscriber('some', 'some', '#');
    await this.subscriber('tenant', 'tenant', '#');
    for (const name of settings.exclusive ? ['first', 'second'] : [])
      await this.subscriber(name, 'all', '$exclusive/ok/#');
    await this.reconnect();
    for (let i = 0; settings.remote !== undefined && !this.remote.ready && i < 5000; i++) await pause(1);
  }

  async play(step: flow.FlowStep): Promise<void> {
    const free = this.disk.state === 'ok';
    const kept = this.devices.get('kept')?.connected === true;
    if (step.do === 'publish') await this.publish(step);
    else if (step.do === 'fill' || step.do === 'free') this.disk.set(step.do === 'fill' ? 'full' : 'ok');
    else if (step.do === 'away') this.wires.get('kept')?.destroy();
    else if (step.do === 'back' && free && !kept) this.connect('kept', 'all', PERSISTENT);
    else if (step.do === 'renew' && free)
      await this.subscriber('kept', 'all', this.settings.keptFilter ?? '#', { ...PERSISTENT, cleanStart: true });
    else if (step.do === 'revoke') await this.revoke();
    else if (step.do === 'late') this.askRetained();
    else if (step.do === 'stray') this.strays += Number(sendText(this.peers[0], 'no such prefix'));
    else if (step.do === 'wait') await this.settle(2500);
    this.storeWasFull ||= this.disk.state === 'full';
    await this.settle();
    await this.reconnect();
  }

  /** Ends every obstacle, has each source send one more good message, and lets all that is owed arrive. */
  async finish(): Promise<Observed> {
    await this.play({ do: 'free' });
    await this.rest();
    for (const from of flow.SOURCES) await this.play({ do: 'publish', from, topic: 'ok/end', qos: 1 });
    await this.play({ do: 'back' });
    if (this.settings.preset) this.connect('pre', 'some', PERSISTENT);
    await this.rest();
    // Only the remote broker's bytes take real time.
    const owed = (): boolean =>
      this.sent.some(({ from, message }) => from === 'remote' && message.qos > 0 && message.answer === undefined);
    for (let i = 0; i < 20 && owed(); i++) await pause(5).then(() => this.rest());
    const { settings, sent, late, dropped, strays, storeWasFull, errors, gateway } = this;
    const received = Object.fromEntries([...this.devices].map(([name, device]) => [name, device.received]));
    const rules = gateway.bridges.get('pull', 'in')?.rules ?? [];
    const nngForwarded = rules.reduce((sum, { forwarded }) => sum + forwarded, 0);
    const books = booksOf(gateway);
    // Stopping drops and reports more.
    return structuredClone({
      ...{ settings, sent, late, dropped, strays, storeWasFull, errors, books, nngForwarded },
      received: { ...received, nng: this.frames, remote: this.remote.received },
    });
  }

  async close(): Promise<void> {
    let stopping = true;
    const stopped = Promise.all([this.started?.stop(0), ...this.peers.map((peer) => peer.stop(0))]).finally(() => {
      stopping = false;
    });
    while (stopping) await this.settle(50);
    await stopped;
    for (const socket of this.sockets) socket.destroy();
    this.server.close();
    this.disk.close();
    rmSync(this.folder, { recursive: true });
  }

  // ---- sources

  private async publish(step: flow.Publish): Promise<void> {
    const { from = 'v5', topic = 'ok/1', qos = 0, more = 0 } = step;
    const { settings, revoked } = this;
    if (from === 'remote' && settings.remote === undefined) return;
    // A client would be closed for it, as the protocol demands.
    const retain = step.retain === true && (!settings.noRetain || ['api', 'nng', 'remote'].includes(from));
    const delayed = step.delayed === true && settings.delayed !== undefined && from !== 'will' && from !== 'remote';
    const messages = Array.from({ length: from === 'will' ? 1 : 1 + more }, (): Outgoing => {
      const id = this.sent.length;
      const padding = step.payload === 'large' ? ' '.repeat(flow.PAYLOAD_LIMIT) : '';
      const payload = step.payload === 'text' ? `n/a ${id}` : `[${id}${padding}]`;
      const message = { topic: delayed ? `$delayed/2/${topic}` : topic, payload, qos, retain };
      this.sent.push({ from, topic, delayed, message, storeFull: this.disk.state === 'full', revoked });
      return message;
    });
    if (from === 'will') await this.die(messages[0]);
    else if (from === 'api') this.publishInside(messages);
    else if (from === 'nng')
      for (const one of messages)
        sendText(this.peers[0], `${flow.framePrefix(qos, retain)}${one.topic}|${one.payload}`);
    else {
      const device = from === 'remote' ? this.remote : (this.devices.get(from) as Device);
      const { ready } = device;
      device.publish(messages);
      await this.settle();
      if (qos === 0 && ready && device.ready) for (const message of messages) message.answer = 0;
    }
  }

  private async die({ topic, payload, qos, retain }: Outgoing): Promise<void> {
    const will = { topicName: topic, payload: Buffer.from(payload), qos, retain, properties: null, delayInterval: 0 };
    this.connect('will', 'will', { will });
    await this.settle();
    this.wires.get('will')?.destroy();
  }

  private publishInside(messages: readonly Outgoing[]): void {
    const { broker, turn: chunk } = this.gateway;
    const client = broker.attach({ ...INSIDE, clientId: 'api' });
    chunk.enter();
    for (const { topic, payload, qos, retain } of messages)
      client.publish(topic, Buffer.from(payload), 0, payload.length, qos, retain);
    chunk.leave();
    client.close();
  }

  private askRetained(): void {
    const client = this.gateway.broker.attach({ ...INSIDE, kind: 'bridge', clientId: 'late', bridge: 'nng:late' });
    client.subscribe({
      topicFilter: '#',
      qos: 0,
      retainHandling: 0,
      receiver: {
        receive: (publication) => {
          const { topic, qos } = publication;
          const payload = Buffer.from(publication.payload()).toString();
          this.late.push({ topic, payload, qos, retain: true, revoked: this.revoked });
        },
      },
    });
    client.close();
  }

  private async revoke(): Promise<void> {
    writeFileSync(join(this.folder, 'rights.acl'), flow.rightsOf(true));
    await this.gateway.reload();
    this.revoked = true;
  }

  // ---- connections

  private connect(name: string, username: string, more: Partial<ConnectPacket> = {}): Device {
    const version: Version = name === 'v4' ? 4 : 5;
    const device = this.devices.get(name) ?? new Device(version, 'server');
    const [near, far] = memoryPair();
    this.devices.set(name, device);
    this.wires.set(name, near);
    const current = (): boolean => this.wires.get(name) === near;
    near.onData((bytes) => current() && device.take(bytes));
    near.onEnd(() => near.end());
    near.onClose(() => current() && device.detach());
    device.attach((bytes) => near.write(bytes, () => {}));
    this.gateway.accept(far, name === 'tenant' ? 'tcp.side' : 'tcp.main');
    device.send({ ...NONE, version, clientId: name, username, ...more });
    return device;
  }

  private async subscriber(name: string, user: string, topicFilter: string, more = {}): Promise<void> {
    const device = this.connect(name, user, more);
    const options = { qos: 2 as Qos, noLocal: false, retainAsPublished: true, retainHandling: 2 as const };
    device.send({ type: SUBSCRIBE, packetId: 60_000, subscriptions: [{ topicFilter, ...options }], properties: null });
    await this.settle();
  }

  /** Publishers that were closed come back and resend. */
  private async reconnect(): Promise<void> {
    const closed = ['v4', 'v5', 'temp'].filter((name) => this.devices.get(name)?.connected !== true);
    for (const name of closed) this.connect(name, name, name === 'v4' ? { cleanStart: false } : {});
    if (closed.length > 0) await this.settle();
  }

  private peer(protocol: 'push0' | 'sub0', url: string): SpSocket {
    const socket = this.gateway.native.open(protocol, SP_DEFAULTS);
    socket.onMessage((bytes, start, end) => {
      const [topic, payload] = Buffer.from(bytes.subarray(start, end)).toString().split('|');
      this.frames.push({ topic, payload, qos: 0, retain: false });
    });
    socket.dial(url);
    this.peers.push(socket);
    return socket;
  }

  private serve(socket: Socket): void {
    for (const old of this.sockets) old.destroy();
    this.sockets.clear();
    this.sockets.add(socket);
    socket.setNoDelay();
    this.remote.detach();
    this.remote.attach((bytes) => socket.write(bytes));
    socket.on('data', (bytes: Buffer) => this.remote.take(bytes));
    socket.on('error', () => {});
    socket.on('close', () => this.sockets.has(socket) && this.remote.detach());
  }

  // ---- time

  private async settle(ms = 20): Promise<void> {
    for (const part of [0, ms / 2, ms / 2]) {
      this.clock.advance(part);
      for (let idle = 0, turns = 0; idle < 3; turns++) {
        if (turns > 100_000) throw new Error('the gateway never becomes idle');
        await turn();
        idle = process.getActiveResourcesInfo().includes('Immediate') ? 0 : idle + 1;
      }
    }
  }

  private async rest(): Promise<void> {
    for (let i = 0; i < 8; i++) {
      await this.settle(REST_MS / 8);
      await this.reconnect();
    }
  }
}

export async function playFlow({ settings = {}, steps = [] }: flow.FlowScript): Promise<Observed> {
  const rig = new Rig(settings);
  try {
    await rig.start();
    for (const step of steps) await rig.play(step);
    return await rig.finish();
  } finally {
    await rig.close();
  }
}
