// Generates connection churn and measures the memory it leaves behind: connections of all kinds on thousands of topics,
// alongside the bridges, rules and console of neighbours.ts. Used by run.ts (minutes to hours) and churn.test.ts
// (seconds).
import { once } from 'node:events';
import { readdirSync, statSync } from 'node:fs';
import { Socket } from 'node:net';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { encodeConnect } from '../../../src/core/mqtt/codec/connect.ts';
import { encodePublish } from '../../../src/core/mqtt/codec/publish.ts';
import { encodeSubscribe } from '../../../src/core/mqtt/codec/subscribe.ts';
import type { Qos, Version, Will } from '../../../src/core/mqtt/packet.ts';
import { CONNECT, SUBSCRIBE } from '../../../src/core/mqtt/packet-type.ts';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import type { Random } from '../../harness/random.ts';
import { fastClock } from '../../harness/rewritten-clock.ts';
import { Neighbours } from './neighbours.ts';
import { PROBE, type Sample, takeSample } from './sample.ts';
import { reachable } from './snapshot.ts';

export interface ChurnOptions {
  readonly program: Program;
  readonly random: Random;
  /** Connections per second. A slow machine makes the same total but takes longer. */
  readonly rate: number;
  /** Caches take about twice this many connections to fill, which must happen in the first half. */
  readonly topicCount: number;
  readonly sampleCount: number;
  /** Time between two samples. */
  readonly sampleMs: number;
  /** Idle time before the final measurement. */
  readonly restMs: number;
  /** Speed of the gateway's clocks; absent = real time. */
  readonly speed?: number;
  readonly onSample?: (samples: readonly Sample[], connections: number) => void;
}

export interface ChurnReport {
  readonly connections: number;
  /** Before the first connection, with all topics cached. */
  readonly idle: Sample;
  readonly samples: readonly Sample[];
  readonly rested: Sample;
  /** Activity of each part of the gateway, by name. */
  readonly work: Readonly<Record<string, number>>;
  /** Objects of closed connections that are still reachable. */
  readonly left: readonly { readonly name: string; readonly count: number; readonly path: string }[];
  /** Sessions in memory, and how many are allowed. */
  readonly sessions: number;
  /** The retaining path of one of them. */
  readonly sessionPath: string;
  readonly kept: number;
}

/**
 * Objects that belong to a connection. Sockets of metrics and bridges are not among them: those have a Client of their
 * own.
 */
const OF_CONNECTIONS = ['Client', 'Reader', 'StreamConnection', 'Inbound', 'Acks', 'Admission'];
const KEPT_SESSIONS = 50;
/** Filters per client: capped at the number reached after a minute, so that any later growth is a leak. */
const KEPT_FILTERS = 8;
const RETAINED = 200;
const ALIVE = 60;
/** Connections per burst. */
const BURST = 10;
/** The links of bridges are cut this often. */
const TURN_MS = 1400;

export class Churn {
  private readonly options: ChurnOptions;
  private readonly neighbours: Neighbours;
  private readonly live: Socket[] = [];
  private connections = 0;

  constructor(options: ChurnOptions) {
    this.options = options;
    this.neighbours = new Neighbours(options.speed === undefined ? 1 : 10);
  }

  async run(): Promise<ChurnReport> {
    const nodeArgs = ['--heapsnapshot-signal=SIGUSR2', '--expose-gc', '--require', PROBE];
    const { speed } = this.options;
    const env = speed === undefined ? {} : fastClock(speed);
    const gateway = new KillGateway(this.options.program, await this.neighbours.start(), { nodeArgs, env });
    try {
      await gateway.start();
      await this.warmUp(gateway.port);
      await pause(2000);
      const idle = await takeSample(gateway.folder);
      const samples = await this.load(gateway);
      const work = await this.neighbours.work();
      this.end();
      await pause(this.options.restMs);
      const rested = await takeSample(gateway.folder);
      // Each session has one Outbox; Node.js has a class named Session too.
      const found = reachable(await this.snapshot(gateway), [...OF_CONNECTIONS, 'Outbox']);
      const left = OF_CONNECTIONS.map((name) => ({ name, ...(found.get(name) ?? { count: 0, path: '' }) }));
      return {
        connections: this.connections,
        idle,
        samples,
        rested,
        work,
        left: left.filter(({ count }) => count > 0),
        sessions: found.get('Outbox')?.count ?? 0,
        sessionPath: found.get('Outbox')?.path ?? '',
        kept: KEPT_SESSIONS,
      };
    } finally {
      this.end();
      await gateway.remove();
    }
  }

  private end(): void {
    for (const socket of this.live.splice(0)) socket.destroy();
    this.neighbours.stop();
  }

  /** Uses each connection's scheduled time, so that the work between any two samples is equal. */
  private async load(gateway: KillGateway): Promise<Sample[]> {
    const { rate, sampleCount, sampleMs, onSample } = this.options;
    const samples: Sample[] = [];
    const startMs = performance.now();
    for (let turnMs = 0; samples.length < sampleCount; ) {
      await Promise.all(Array.from({ length: BURST }, () => this.come(gateway.port)));
      while (this.live.length > ALIVE) this.leave();
      const dueMs = (this.connections / rate) * 1000;
      await pause(Math.max(0, startMs + dueMs - performance.now()));
      if (dueMs >= (samples.length + 1) * sampleMs) {
        samples.push(await takeSample(gateway.folder));
        onSample?.(samples, this.connections);
      }
      if (dueMs < turnMs) continue;
      turnMs += TURN_MS;
      await this.neighbours.turn();
    }
    return samples;
  }

  /** Publishes once on every topic, to fill the topic caches before the first window. */
  private async warmUp(port: number): Promise<void> {
    const socket = await this.connect(port, 4, 'warm', true, null);
    const answered = once(socket, 'data');
    for (let at = 0; at < this.options.topicCount; at++) {
      const last = at === this.options.topicCount - 1;
      const publish = {
        topic: topicOf(at),
        payload: Buffer.from('{"v":0}'),
        qos: last ? 1 : 0,
        retain: at < RETAINED,
      } as const;
      socket.write(encodePublish(4, { ...publish, dup: false, packetId: 1, properties: null }));
    }
    await answered;
    socket.destroy();
  }

  /** A client of some kind, which subscribes, publishes, and stays for a while. */
  private async come(port: number): Promise<void> {
    const { random } = this.options;
    const n = this.connections++;
    const version: Version = random.below(2) === 0 ? 4 : 5;
    const keeps = random.below(10) === 0;
    const who = random.below(KEPT_SESSIONS);
    const will: Will = {
      topicName: 'will',
      payload: Buffer.from('x'),
      qos: 1,
      retain: false,
      properties: null,
      delayInterval: 0,
    };
    const dies = random.below(5) === 0 ? will : null;
    const socket = await this.connect(port, version, keeps ? `kept${who}` : `passing${n}`, !keeps, dies);
    const topic = `t/${keeps ? (who * KEPT_FILTERS + random.below(KEPT_FILTERS)) % 100 : random.below(100)}`;
    const topicFilter = random.below(4) === 0 ? `$share/g/${topic}/#` : `${topic}/#`;
    const qos = random.below(3) as Qos;
    const request = { topicFilter, qos, noLocal: false, retainAsPublished: false, retainHandling: 0 } as const;
    socket.write(
      encodeSubscribe(version, { type: SUBSCRIBE, packetId: 1, subscriptions: [request], properties: null }),
    );
    for (let i = 0; i < 3; i++) {
      const at = random.below(this.options.topicCount);
      const publish = {
        topic: topicOf(at),
        payload: Buffer.from(`{"v":${random.below(100)}}`.padEnd(random.below(400))),
        qos: random.below(3) as Qos,
        retain: at < RETAINED,
        dup: false,
        packetId: i + 2,
        properties: null,
      };
      socket.write(encodePublish(version, publish));
    }
    this.live.push(socket);
  }

  private async connect(
    port: number,
    version: Version,
    clientId: string,
    cleanStart: boolean,
    will: Will | null,
  ): Promise<Socket> {
    const socket = new Socket();
    socket.on('error', () => {});
    socket.connect(port, '127.0.0.1');
    // Closed without an answer when another client of the same burst takes its session over.
    const answered = new Promise((resolve) => socket.once('data', resolve).once('close', resolve));
    const properties = !cleanStart && version === 5 ? { sessionExpiryInterval: 3600 } : null;
    const identity = { clientId, cleanStart, keepAlive: 60, username: null, password: null };
    socket.write(encodeConnect({ type: CONNECT, version, bridge: false, ...identity, will, properties }));
    await answered;
    socket.resume();
    return socket;
  }

  private leave(): void {
    const { random } = this.options;
    const [socket] = this.live.splice(random.below(this.live.length), 1);
    if (random.below(2) === 0) socket.destroy();
    else socket.end(Buffer.from([0xe0, 0]));
  }

  /** Path of the gateway's heap snapshot. */
  private async snapshot(gateway: KillGateway): Promise<string> {
    gateway.signal('SIGUSR2');
    for (let size = -1; ; ) {
      await pause(500);
      const name = readdirSync(gateway.folder).find((file) => file.endsWith('.heapsnapshot'));
      if (name === undefined) continue;
      const file = path.join(gateway.folder, name);
      const now = statSync(file).size;
      if (now > 0 && now === size) return file;
      size = now;
    }
  }
}

function topicOf(n: number): string {
  return `t/${n % 100}/${n}`;
}
