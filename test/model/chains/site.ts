// A whole gateway with one chain, on the fake clock and the disk of disk.ts, which can be killed between any two turns
// of the event loop. Its peers outlive it. Remote brokers are on loopback, everything else is in memory.
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { sleep } from '../../../src/base/clock.ts';
import { loadConfig } from '../../../src/config/load.ts';
import { createGateway, type Gateway } from '../../../src/gateway/gateway.ts';
import { CONNECT, SUBSCRIBE } from '../../../src/mqtt/packet-type.ts';
import { type HttpCall, HttpClient, type HttpResult } from '../../../src/outbound/http.ts';
import { memoryPair } from '../../../src/transport/memory.ts';
import { FakeClock } from '../../harness/clock.ts';
import { SP_DEFAULTS } from '../../harness/sp-sockets.ts';
import { Disk } from '../disk.ts';
import { type Copy, Device, type Outgoing } from '../flows/device.ts';
import { type CrashChain, configurationOf, levelAfter, prefixAfter } from './chain.ts';

/** One run of the gateway, from its start to its kill. */
interface Life {
  readonly gateway: Gateway;
  readonly hangUps: (() => unknown)[];
  over: boolean;
}

export class ChainSite {
  /** How long receivers and workers take to answer. */
  answerMs = 60;
  workMs = 1;
  readonly sent: Outgoing[] = [];
  private readonly chain: CrashChain;
  private readonly folder = mkdtempSync(join(tmpdir(), 'chains-'));
  private readonly disk = new Disk();
  private readonly clock = new FakeClock();
  private readonly servers: Server[] = [];
  private readonly source: Device;
  private readonly uplink = new Device(5, 'client');
  private readonly subscribers = new Map<string, Device>();
  private readonly posted: Copy[] = [];
  declare private loaded: ReturnType<typeof loadConfig>;
  declare private life: Life;

  static async with<T>(chain: CrashChain, play: (site: ChainSite) => Promise<T>): Promise<T> {
    const site = new ChainSite(chain);
    const { send } = HttpClient.prototype;
    HttpClient.prototype.send = (call) => site.post(call);
    try {
      await site.open();
      return await play(site).finally(() => site.kill());
    } finally {
      HttpClient.prototype.send = send;
      for (const server of site.servers) server.close();
      site.disk.close();
      rmSync(site.folder, { recursive: true });
    }
  }

  private constructor(chain: CrashChain) {
    this.chain = chain;
    this.source = new Device(5, chain.source === 'client' ? 'server' : 'client');
    if (chain.ends.includes('session')) this.subscribers.set('session', new Device(5, 'server'));
    for (const name of chain.ends.includes('shared') ? ['shared 1', 'shared 2'] : [])
      this.subscribers.set(name, new Device(5, 'server'));
  }

  /** The payload is the number of the message. */
  publish(name: string): void {
    const { chain, sent } = this;
    const topic = `${chain.source === 'client' ? prefixAfter(chain, 0) : 'far'}/${name}`;
    sent.push({ topic, payload: String(sent.length), qos: chain.qos, retain: chain.ends.includes('retained') });
    this.source.publish(sent.slice(-1));
  }

  /** Lets `ms` pass, or less if that takes more than `steps` turns of the event loop. Returns the turns taken. */
  async run(ms: number, steps = Number.POSITIVE_INFINITY): Promise<number> {
    const untilMs = this.clock.mono() + ms;
    let taken = 0;
    for (let idle = 0; taken < steps; ) {
      await turn();
      idle = process.getActiveResourcesInfo().includes('Immediate') ? 0 : idle + 1;
      if (idle < 2) taken++;
      else if (this.clock.mono() >= untilMs) break;
      else {
        this.clock.advanceToTimer(untilMs - this.clock.mono());
        idle = 0;
      }
    }
    return taken;
  }

  async crash(): Promise<void> {
    await this.kill();
    await this.start();
  }

  /** Waits until everything that the gateway still has is delivered. Returns each invariant that does not hold. */
  async breaches(): Promise<string[]> {
    const { chain, sent } = this;
    await this.run(1500);
    for (let seconds = 0; this.busy; seconds++) {
      if (seconds === 120) return ['stuck: messages stay queued or unacknowledged'];
      await this.run(1000);
    }
    const found: string[] = [];
    for (const end of chain.ends) {
      const copies = end === 'retained' ? await this.retained() : this.copiesAt(end);
      const newest = lastByName(sent);
      for (const payload of end === 'retained' ? newest.values() : sent.map((one) => one.payload)) {
        const count = copies.filter((copy) => copy.payload === payload).length;
        if (count === 0) found.push(`lost: ${end} lacks ${payload}`);
        if (count > 1 && chain.qos === 2 && end !== 'webhook') found.push(`twice: ${end} has ${payload} again`);
      }
      // A message that its publisher repeats may go to another member of a group, so a group has no order.
      for (const [name, payload] of end === 'shared' ? [] : lastByName(copies))
        if (copies.some((copy) => nameOf(copy) === name && Number(copy.payload) > Number(payload)))
          found.push(`older: ${end} ends on ${payload}`);
    }
    return found;
  }

  private get busy(): boolean {
    const { broker } = this.life.gateway;
    const sessions = [...this.subscribers.keys()].map((name) => broker.client(name));
    return (
      this.sent.some(({ answer }) => answer === undefined) ||
      sessions.some((session) => session !== undefined && session.queued + session.inflight > 0) ||
      (broker.queues?.all() ?? []).some(({ depth }) => depth > 0) ||
      [...(broker.delayedMessages?.() ?? [])].length > 0
    );
  }

  private copiesAt(end: string): Copy[] {
    if (end === 'uplink') return this.uplink.received;
    if (end === 'webhook') return this.posted;
    return [...this.subscribers].flatMap(([name, device]) => (name.startsWith(end) ? device.received : []));
  }

  private async retained(): Promise<Copy[]> {
    const reader = new Device(5, 'server');
    const hangUp = this.connect('reader', reader, 0);
    this.subscribe(reader, '');
    await this.run(this.answerMs + 1);
    hangUp();
    return reader.received;
  }

  // ---- starts and kills

  private async open(): Promise<void> {
    const { chain, folder } = this;
    const file = join(folder, 'chain.conf');
    const ports = { up: await this.listen(this.uplink), down: await this.listen(this.source) };
    writeFileSync(file, configurationOf(chain, folder, ports));
    this.loaded = loadConfig({ file, env: {}, cwd: folder });
    await this.start();
    for (const [name, device] of this.subscribers) this.subscribe(device, name === 'session' ? '' : '$share/group/');
    await this.run(300);
  }

  private async start(): Promise<void> {
    const { chain, clock, loaded } = this;
    const gateway = createGateway(loaded, { log: () => {}, clock, load: () => loaded, relog: () => {} });
    this.life = { gateway, hangUps: [], over: false };
    await this.disk.mount(() => gateway.start());
    for (const [i, link] of chain.links.entries()) if (link === 'work') this.startWorker(`inproc://w${i}`);
    for (const [name, device] of this.subscribers) this.connect(name, device);
    if (chain.source === 'client') this.connect('source', this.source);
    // Only connections over loopback take real time.
    while (!this.source.connected || (chain.ends.includes('uplink') && !this.uplink.connected)) await this.run(1);
  }

  /** From here on, nothing that the gateway does reaches its disk or a peer. */
  private async kill(): Promise<void> {
    const { life } = this;
    life.over = true;
    this.disk.cut();
    for (const device of [this.source, this.uplink, ...this.subscribers.values()]) device.detach();
    let stopping = true;
    const stopped = Promise.all([life.gateway.stop(0), ...life.hangUps.map((hangUp) => hangUp())]).finally(() => {
      stopping = false;
    });
    while (stopping) await this.run(5);
    await stopped;
  }

  // ---- peers

  /** Returns a function that runs its actions in order, each after the delay of that moment, unless a kill comes. */
  private delayLine(delayMs: () => number): (action: () => void) => void {
    const { clock, life } = this;
    let dueMs = 0;
    return (action) => {
      dueMs = Math.max(dueMs, Math.ceil(clock.mono()) + delayMs());
      clock.after(dueMs - clock.mono(), () => life.over || action());
    };
  }

  /** Returns the handler for the gateway's bytes. */
  private attach(device: Device, write: (bytes: Buffer) => void): (bytes: Uint8Array) => void {
    const { life } = this;
    const later = this.delayLine(() => (device === this.source ? 0 : this.answerMs));
    device.attach((bytes) => later(() => write(bytes)));
    return (bytes) => life.over || device.take(bytes);
  }

  private connect(clientId: string, device: Device, sessionExpiryInterval = 86_400): () => void {
    const [near, far] = memoryPair();
    const hangUp = (): void => near.destroy();
    near.onData(this.attach(device, (bytes) => near.write(bytes, () => {})));
    this.life.hangUps.push(hangUp);
    this.life.gateway.accept(far, 'tcp');
    const rest = { bridge: false, cleanStart: false, keepAlive: 0, username: null, password: null, will: null };
    device.send({ type: CONNECT, version: 5, clientId, properties: { sessionExpiryInterval }, ...rest });
    return hangUp;
  }

  private subscribe(device: Device, prefix: string): void {
    const topicFilter = `${prefix}${levelAfter(this.chain)}/#`;
    const options = { qos: this.chain.qos, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
    device.send({ type: SUBSCRIBE, packetId: 60_000, subscriptions: [{ topicFilter, ...options }], properties: null });
  }

  private async listen(remote: Device): Promise<number> {
    const server = createServer({ noDelay: true }, (socket) => {
      socket.on('error', () => {});
      if (this.life.over) return void socket.destroy();
      this.life.hangUps.push(() => socket.resetAndDestroy());
      const take = this.attach(remote, (bytes) => socket.write(bytes));
      socket.on('data', take);
    });
    this.servers.push(server);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (server.address() as AddressInfo).port;
  }

  private startWorker(url: string): void {
    const socket = this.life.gateway.native.open('rep0', SP_DEFAULTS);
    const later = this.delayLine(() => this.workMs);
    socket.onRequest?.((bytes, start, end, reply) => {
      const job = Buffer.from(bytes.subarray(start, end));
      later(() => reply(job));
    });
    socket.dial(url);
    this.life.hangUps.push(() => socket.stop(0));
  }

  private async post({ body }: HttpCall): Promise<HttpResult> {
    if (!this.life.over) this.posted.push(JSON.parse(Buffer.from(body ?? []).toString()));
    await sleep(this.clock, this.answerMs);
    return { status: 200, failure: null, why: '200', headers: {}, body: Buffer.alloc(0) };
  }
}

function nameOf({ topic }: Copy): string {
  return topic.slice(topic.lastIndexOf('/') + 1);
}

function lastByName(copies: readonly Copy[]): Map<string, string> {
  return new Map(copies.map((copy) => [nameOf(copy), copy.payload]));
}
