// A broker under test with its clients, its lines and their remote mosquittos. Plays the steps of a script and reports
// what every client has received.
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { IConnectPacket, IPublishPacket } from 'mqtt-packet';
import type { TestClient } from '../../harness/client.ts';
import { tempFolder } from '../../harness/folders.ts';
import { Mosquitto } from '../../harness/mosquitto.ts';
import { freePort } from '../../harness/port.ts';
import { type RandomFile, USERS, type User } from './file.ts';
import { Line } from './line.ts';
import { type Login, logIn, publish, roundTrip } from './peer.ts';
import { EVERYTHING, type Script, type Step } from './script.ts';

export interface Sight {
  /** A local user, "remote 0" for a subscriber there, "line 0" for its CONNECT. */
  readonly by: string;
  readonly topic: string;
  readonly payload: string;
  readonly qos: number;
  readonly retain: boolean;
  readonly more: string;
}

/** Starts a broker with the text of a mosquitto.conf. */
export type Launch = (text: string) => Promise<{ stop(): Promise<void> }>;

/** Rounds of pings without any other packet after which all is delivered: one for each hop. */
const IDLE_ROUNDS = 3;
const OBSERVER: Login = { user: 'watcher', clientId: 'dev-observer', version: 5, filters: EVERYTHING, qos: 2 };
/** Remotes drop nothing and keep the order. */
const REMOTE = ['allow_anonymous true', 'set_tcp_nodelay true', 'max_inflight_messages 1000'];

/** The ports of closed sites. freePort() never gives one back, so a long run would leave other tests none. */
const sparePorts: number[] = [];

export class Site {
  /** Since the last step began. */
  sights: Sight[] = [];
  /** Since each observer's broker last lost its state. */
  history: Sight[] = [];
  /** The payloads that have reached a remote at QoS 1 in earlier steps, amid messages of QoS 2. */
  readonly forwarded = new Set<string>();
  onSight = (): void => {};
  private readonly file: RandomFile;
  private readonly script: Script;
  private readonly launch: Launch;
  private readonly folder = tempFolder();
  private readonly ports = new Map<string, number>();
  private readonly lines: Line[] = [];
  private readonly remotes: Mosquitto[] = [];
  private readonly peers = new Map<string, TestClient>();
  /** The last state notification, by observer and topic. */
  private readonly states = new Map<string, string>();
  private broker: Awaited<ReturnType<Launch>> | null = null;
  private asleep = false;
  private rounds = 0;
  private readonly busy = (): void => {
    this.rounds = IDLE_ROUNDS;
  };

  constructor(file: RandomFile, script: Script, launch: Launch) {
    this.file = file;
    this.script = script;
    this.launch = launch;
  }

  async open(): Promise<void> {
    for (const [name, text] of Object.entries(this.file.files)) writeFileSync(join(this.folder, name), text);
    const names = ['main', 'side', ...this.file.bridges.flatMap((_, at) => [`${at}`, `remote ${at}`])];
    for (const name of names) this.ports.set(name, sparePorts.shift() ?? (await freePort()));
    for (const at of this.file.bridges.keys()) {
      const connect = (packet: IConnectPacket, from: string): void => this.connected(`line ${at}`, packet, from);
      this.lines.push(new Line(this.ports.get(`${at}`) ?? 0, { busy: this.busy, connect }));
      await this.startRemote(at);
    }
    await this.start();
  }

  async close(): Promise<void> {
    for (const line of this.lines) line.refuse();
    for (const remote of this.remotes) await remote.stop();
    await this.broker?.stop();
    sparePorts.push(...this.ports.values());
    rmSync(this.folder, { recursive: true, force: true });
  }

  async play(step: Step): Promise<void> {
    const remote = this.history.filter(({ by }) => by.startsWith('remote'));
    if (remote.some(({ qos }) => qos === 2))
      for (const { qos, payload } of remote)
        if (qos === 1 && !['0', '1'].includes(payload)) this.forwarded.add(payload);
    this.sights = [];
    switch (step.do) {
      case 'publish': {
        // A broker closes the connection on some messages that it refuses.
        if (typeof step.by === 'string' && this.peers.get(step.by)?.open === false) await this.enter(step.by);
        const peer = this.peers.get(typeof step.by === 'string' ? step.by : `remote ${step.by}`);
        if (peer !== undefined) publish(peer, step);
        return;
      }
      case 'reconnect':
        return this.lines[step.remote].reconnect();
      case 'cut':
        return this.lines[step.remote].cut();
      case 'replace':
        await this.lines[step.remote].cut();
        await this.settle();
        await this.remotes[step.remote].stop();
        this.history = this.history.filter(({ by }) => by !== `remote ${step.remote}`);
        return this.startRemote(step.remote);
      case 'restart':
        return this.restart();
      case 'leave':
        this.asleep = true;
        return this.peers.get('sleeper')?.end();
      case 'return':
        this.asleep = false;
        return this.enter('sleeper');
      case 'crash':
        if (this.peers.get('guest')?.open === false) await this.enter('guest');
        this.peers.get('guest')?.stream.end();
        return this.peers.get('guest')?.closed();
      case 'look':
        await this.join('newcomer', this.ports.get('main') ?? 0, { ...OBSERVER, user: 'writer' });
        for (const [at, { port }] of this.remotes.entries())
          await this.join(`newcomer ${at}`, port, { ...OBSERVER, clientId: 'newcomer' });
    }
  }

  /** Resolves when nothing is under way any more. */
  async settle(): Promise<void> {
    for (this.rounds = IDLE_ROUNDS; this.rounds > 0; this.rounds--)
      await Promise.all([...Array.from(this.peers.values(), roundTrip), ...this.lines.map((line) => line.ping())]);
  }

  private async start(): Promise<void> {
    const fill = (_: string, name: string): string => `${this.ports.get(name) ?? this.folder}`;
    this.broker = await this.launch(`${this.file.lines.join('\n').replace(/\{(\w+)\}/g, fill)}\n`);
    for (const user of USERS) if (user !== 'sleeper' || !this.asleep) await this.enter(user);
  }

  private async restart(): Promise<void> {
    for (const user of USERS) await this.peers.get(user)?.end();
    for (const line of this.lines) line.refuse();
    await this.broker?.stop();
    this.broker = null;
    for (const line of this.lines) await line.cut();
    await this.start();
  }

  private async startRemote(at: number): Promise<void> {
    const port = this.ports.get(`remote ${at}`);
    this.remotes[at] = await Mosquitto.run([`listener ${port} 127.0.0.1`, ...REMOTE].join('\n'), {}, port);
    this.lines[at].remotePort = this.remotes[at].port;
    await this.join(`remote ${at}`, this.remotes[at].port, OBSERVER);
  }

  private enter(user: User): Promise<void> {
    return this.join(user, this.ports.get(user === 'guest' ? 'side' : 'main') ?? 0, this.script.logins[user]);
  }

  private async join(by: string, port: number, login: Login): Promise<void> {
    const message = (packet: IPublishPacket): void => this.received(by, packet);
    this.peers.set(by, await logIn(port, login, { busy: this.busy, message }));
  }

  private received(by: string, { topic, payload, qos, retain, properties = {} }: IPublishPacket): void {
    const text = payload.toString();
    // mosquitto repeats the 0 of a bridge that is down at every attempt.
    if (text === '0' && this.states.get(`${by} ${topic}`) === '0') return;
    this.states.set(`${by} ${topic}`, text);
    const more = Object.entries(properties).map((pair) => JSON.stringify(pair));
    this.see({ by, topic, payload: text, qos, retain, more: more.sort().join() });
  }

  private connected(by: string, packet: IConnectPacket, from: string): void {
    const { clientId, protocolVersion, clean, keepalive, username, password, will, properties } = packet;
    const expiry = properties?.sessionExpiryInterval ?? 0;
    const bridge = 'bridgeMode' in packet;
    const more = {
      clientId,
      protocolVersion,
      bridge,
      clean,
      expiry,
      keepalive,
      username,
      password: `${password}`,
      from,
    };
    const { topic = '', payload = '', qos = 0, retain = false } = will ?? {};
    this.see({ by, topic, payload: `will ${payload}`, qos, retain, more: JSON.stringify(more) });
  }

  private see(sight: Sight): void {
    this.sights.push(sight);
    this.history.push(sight);
    this.onSight();
  }
}
