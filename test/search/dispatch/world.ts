// One receiver of any kind with its queue, bridge or webhook, in one process and on the fake clock: it can be reloaded,
// killed and operated. The broker is a stub, and so is the store unless a journal is given.
import { syncBuiltinESMExports } from 'node:module';
import zlib from 'node:zlib';
import { BlockPool } from '../../../src/core/base/bytes/writer.ts';
import type { Clock } from '../../../src/core/base/clock.ts';
import { Turn } from '../../../src/core/base/flow/turn.ts';
import type { Log } from '../../../src/core/base/log/log.ts';
import { Metrics } from '../../../src/core/base/metrics.ts';
import type { BridgeOptions, WorkOptions } from '../../../src/core/bridge/bridge.ts';
import { Supervisor } from '../../../src/core/bridge/supervisor.ts';
import { BootClock } from '../../../src/core/broker/boot-clock.ts';
import type { LocalClient, LocalOptions } from '../../../src/core/broker/broker.ts';
import { JournalTables } from '../../../src/core/broker/tables.ts';
import type { Hold } from '../../../src/core/mqtt/message.ts';
import { deferred, HEARD } from '../../../src/core/mqtt/outcome.ts';
import type { Qos } from '../../../src/core/mqtt/packet.ts';
import { HttpClient } from '../../../src/core/outbound/http.ts';
import { limitsOf, type Queue, type QueueSettings } from '../../../src/core/queue/queue.ts';
import { QueueRegistry } from '../../../src/core/queue/queues.ts';
import { nativeDriver } from '../../../src/core/sp/native.ts';
import { memoryJournal } from '../../../src/core/store/memory.ts';
import type { Journal } from '../../../src/core/store/store.ts';
import { MqttBridges } from '../../../src/features/uplinks/bridges.ts';
import type { MqttBridgeOptions } from '../../../src/features/uplinks/options.ts';
import { Webhook, type WebhookSettings } from '../../../src/features/webhook/webhook.ts';
import { COMMON, forward, NO_LIMITS, pubBridge, REQ_DEFAULTS } from '../../harness/bridges.ts';
import { FakeClock } from '../../harness/clock.ts';
import { mqttForward, mqttOptions, queuesOver, StoreStub } from '../../harness/mqtt-remote.ts';
import { CLIENT, StubBroker } from '../../harness/stub-broker.ts';
import { BATCHES, type Behaviour, FarEnd, FORBIDDEN, MARK } from './receivers.ts';

export const KINDS = ['mqtt', 'webhook', 'spool', 'work'] as const;
export type ReceiverKind = (typeof KINDS)[number];
const QUEUE_NAMES = { mqtt: 'mqtt:up', webhook: 'webhook', spool: 'nng:push:up', work: 'nng:req:up' } as const;
export const TIMEOUT_MS = 2000;
/** Marked messages are this large, so that a peer of a spool can refuse them. */
const MARKED_BYTES = 20_000;

export interface WorldSettings {
  readonly enable: boolean;
  readonly queue: Partial<QueueSettings>;
  /** Changing it makes a reload replace the bridge's worker. */
  readonly generation: number;
  /** MQTT: its version, whether the remote keeps the session, and whether the rule has a topic that is forbidden. */
  readonly version: 4 | 5;
  readonly session: boolean;
  readonly mistyped: boolean;
  /** MQTT: the max_delay of its batches; absent = it sends none. */
  readonly batchDelayMs?: number;
  /** MQTT: these replace the short timeouts of a script. */
  readonly timeouts?: Pick<MqttBridgeOptions, 'ackTimeoutMs' | 'cancelTimeoutMs' | 'resendIntervalMs'>;
  /** Webhook: events a request. */
  readonly batch: number;
  readonly poolSize: number;
  /** Work: its order, the number of workers, and whether the rule for the topics under job/b/ is configured. */
  readonly ordered: boolean;
  readonly workers: number;
  readonly secondRule: boolean;
}

const DEFAULTS: WorldSettings = {
  ...{ enable: true, queue: {}, generation: 0, version: 5, session: false, mistyped: false },
  ...{ batch: 1, poolSize: 4, ordered: false, workers: 1, secondRule: true },
};

function swapDeflate(deflate: unknown): unknown {
  const before = zlib.deflate;
  Object.assign(zlib, { deflate });
  syncBuiltinESMExports();
  return before;
}

function workRule(localTopic: string, resultTopic: string): WorkOptions {
  const frame = { frame: 'payload', tag: '', remoteTopic: '', nngDelimiter: '/', payload: 'raw' } as const;
  return {
    ...frame,
    enable: true,
    localTopic,
    from: 'any',
    priority: 0,
    conflate: false,
    resultTopic,
    resultQos: 1,
    resultRetain: false,
  };
}

/** What one run of the gateway's process has. */
interface Process {
  alive: boolean;
  readonly store: StoreStub;
  readonly broker: StubBroker;
  readonly metrics: Metrics;
  readonly queues: QueueRegistry;
  apply(): Promise<void>;
}

export class World {
  readonly kind: ReceiverKind;
  readonly clock: FakeClock;
  readonly far: FarEnd;
  settings: WorldSettings;
  /** The topic of each message that was published, by its number. */
  readonly topics: string[] = [];
  readonly marked = new Set<number>();
  /** Publishers that were acknowledged, and those that still wait. */
  readonly acknowledged = new Set<number>();
  readonly waiting = new Set<number>();
  /** The topic of each job's result. */
  readonly resultTopics = new Map<number, string>();
  clientOf = (topic: string): string => topic;
  private process: Process;
  private readonly earlier: Process[] = [];
  private readonly immediates: (() => void)[] = [];

  /** Runs `use` in a new world. It has setImmediate(), zlib and the HTTP client to itself meanwhile. */
  static async with<T>(
    kind: ReceiverKind,
    settings: Partial<WorldSettings>,
    use: (world: World) => Promise<T>,
    journalOf?: (clock: Clock) => Promise<Journal>,
  ) {
    const clock = new FakeClock();
    const world = new World(kind, settings, clock, await journalOf?.(clock));
    const [immediate, send] = [setImmediate, HttpClient.prototype.send];
    Object.assign(globalThis, { setImmediate: (then: () => void) => void world.immediates.push(then) });
    HttpClient.prototype.send = (call) => world.far.post(call);
    // The fake clock would run on while zlib's thread is at work.
    const deflate = swapDeflate((bytes: Buffer, done: zlib.CompressCallback) => done(null, zlib.deflateSync(bytes)));
    try {
      await world.reload({});
      return await use(world);
    } finally {
      Object.assign(globalThis, { setImmediate: immediate });
      HttpClient.prototype.send = send;
      swapDeflate(deflate);
    }
  }

  private constructor(kind: ReceiverKind, settings: Partial<WorldSettings>, clock: FakeClock, journal?: Journal) {
    this.kind = kind;
    this.clock = clock;
    this.far = new FarEnd(clock);
    this.settings = { ...DEFAULTS, ...settings };
    this.process = this.spawn(new StoreStub(), journal);
  }

  get queue(): Queue {
    const name = QUEUE_NAMES[this.kind];
    return this.process.queues.find(name) ?? this.process.queues.open(name, limitsOf(null));
  }

  get store(): StoreStub {
    return this.process.store;
  }

  get memoryBytes(): number {
    return this.process.queues.memoryBytes;
  }

  /** Drops for this reason, in all runs. */
  dropped(reason: Parameters<Metrics['drops']['count']>[0]): number {
    return [...this.earlier, this.process].reduce((sum, { metrics }) => sum + metrics.drops.count(reason), 0);
  }

  /** The numbers of the messages that an export of the queue, or of its dead letters, has. */
  async exported(dead = false): Promise<number[]> {
    const numbers: number[] = [];
    for await (const { message } of (dead ? this.queue.deadLetters : this.queue)?.browse() ?? []) {
      const text = Buffer.from(message.payload).toString();
      numbers.push(Number.parseInt(this.kind === 'webhook' ? JSON.parse(text).payload : text, 10));
    }
    return numbers;
  }

  /** Returns the number of the message. */
  publish(topic: string, marked = false, qos: Qos = 1, bytes = 8, retain = false): number {
    const { process } = this;
    const number = this.topics.push(topic) - 1;
    const payload = marked ? `${number}${MARK}`.padEnd(this.kind === 'spool' ? MARKED_BYTES : 0) : `${number}`;
    if (marked) this.marked.add(number);
    // The router refuses a message before any receiver gets it.
    if (!this.store.accepting || !this.settings.enable) return number;
    const hold: Hold | null = process.broker.publish(topic, payload.padEnd(bytes), qos, retain, {
      ...CLIENT,
      clientId: this.clientOf(topic),
    });
    const settle = (reasonCode: number): void => {
      if (this.waiting.delete(number) && process.alive && reasonCode < 0x80) this.acknowledged.add(number);
    };
    this.waiting.add(number);
    if (hold === null) settle(0);
    else hold.whenDone(settle);
    return number;
  }

  async behave(behaviour: Behaviour): Promise<void> {
    await this.run(0);
    // What a peer of a spool has accepted once is no longer on trial, so it changes its mind only with a restart.
    if (behaviour.fault === 'away' || this.kind === 'spool') this.far.hangUp();
    this.far.behaviour = behaviour;
  }

  /** Lets time pass, until `done` at the latest. Returns whether that came true. */
  async run(ms: number, done: () => boolean = () => false): Promise<boolean> {
    for (const endMs = this.clock.mono() + ms; ; this.clock.advanceToTimer(endMs - this.clock.mono())) {
      for (let rounds = 0; rounds === 0 || this.immediates.length > 0; rounds++) {
        if (rounds > 100_000) throw new Error('it spins without waiting');
        for (const then of this.immediates.splice(0)) then();
        await new Promise((resolve) => process.nextTick(resolve));
      }
      if (done()) return true;
      if (this.clock.mono() >= endMs) return false;
    }
  }

  /** Lets time pass until `work` is done. */
  async finish<T>(work: Promise<T>): Promise<T> {
    let done = false;
    const result = work.finally(() => {
      done = true;
    });
    // Loading the code of a bridge takes real time.
    for (let waits = 0; !(await this.run(waits < 10 ? 1000 : 0, () => done)); waits++)
      await new Promise((resolve) => setTimeout(resolve, waits < 10 ? 0 : 5));
    return result;
  }

  reload(changes: Partial<WorldSettings>): Promise<void> {
    this.settings = { ...this.settings, ...changes };
    return this.finish(this.process.apply());
  }

  /** Ends the process at once, and starts another on what the store has. */
  async kill(): Promise<void> {
    const store = new StoreStub();
    await this.run(0);
    store.all.push(...this.store.all);
    store.accepting = this.store.accepting;
    this.process.alive = false;
    this.waiting.clear();
    this.far.hangUp();
    this.earlier.push(this.process);
    this.process = this.spawn(store);
    await this.reload({});
  }

  /** Moves the queue's messages to another queue and back. */
  async moveAwayAndBack(): Promise<void> {
    const spare = this.process.queues.open('spare', limitsOf(null));
    const { queue } = this;
    const { limits } = queue;
    await this.finish(queue.moveTo(spare));
    queue.limits = limitsOf(null);
    await this.finish(spare.moveTo(queue));
    queue.limits = limits;
  }

  private spawn(store: StoreStub, journal?: Journal): Process {
    const { far, clock: base } = this;
    const whileAlive = (fn: () => void) => (): void => void (made.alive && fn());
    const clock: Clock = {
      ...{ now: () => base.now(), mono: () => base.mono(), steady: () => base.steady(), boot: () => base.boot() },
      after: (ms, fn) => base.after(ms, whileAlive(fn)),
      every: (ms, fn) => {
        const timer = base.every(ms, () => (made.alive ? fn() : timer.cancel()));
        return timer;
      },
    };
    const log: Log = (level, id, fields) => {
      if (level === 'error') throw new Error(`${id} ${JSON.stringify(fields)}`);
    };
    const metrics = new Metrics();
    const stub = new StubBroker();
    const queues =
      journal === undefined
        ? queuesOver(store, clock, log, metrics)
        : new QueueRegistry({
            tables: new JournalTables(memoryJournal()),
            clock,
            log,
            store: journal,
            budget: () => 64 << 20,
            drops: metrics.drops,
          });
    const attach = (options: LocalOptions): LocalClient => ({ ...stub.attach(options), publish: this.resultOf(made) });
    const broker = {
      attach,
      queues,
      onEvent: () => () => {},
      subscriptions: () => [],
      tables: new JournalTables(memoryJournal()),
      times: new BootClock(clock, new JournalTables(memoryJournal())),
      bridgeStatus: () => {},
    };
    const parts = { broker, clock, log, metrics, queues, turn: new Turn(), pool: new BlockPool() };
    const dial = (protocol: Parameters<FarEnd['dial']>[0]) => () =>
      made.alive ? far.dial(protocol) : new Promise<never>(() => {});
    const remote = { dial: dial('mqtt'), random: () => 0, journal: store, maxPacketSize: () => 1 << 20, sessions: [] };
    const listen = (): never => {
      throw new Error('the bridges only dial');
    };
    const driver = nativeDriver({
      ...parts,
      transports: { listen, dial: dial(this.kind === 'work' ? 'rep0' : 'pull0') },
    });
    const mqtt = new MqttBridges({ ...parts, ...remote }, ['up']);
    const supervisor = new Supervisor({ ...parts, times: broker.times, mqtt, driver: () => driver }, []);
    let hook: Webhook | null = null;
    const apply = async (): Promise<void> => {
      await supervisor.start();
      if (this.kind !== 'webhook') return supervisor.apply([this.bridge()]);
      const before = hook;
      hook = this.settings.enable ? new Webhook(this.webhook(), parts) : null;
      await (hook === null ? before?.stop(1000) : hook.start(before));
    };
    const made: Process = { alive: true, store, broker: stub, metrics, queues, apply };
    return made;
  }

  /** Results go to a stored session, and are denied while the far end refuses. */
  private resultOf(made: Process): LocalClient['publish'] {
    return (topic, bytes, start, end, _qos, _retain, _properties, _delayMs, promised) => {
      const payload = Buffer.from(bytes.subarray(start, end)).toString();
      const { fault, on } = this.far.behaviour;
      if (!made.alive || (!made.store.accepting && promised !== true)) return deferred('store-full');
      if (fault === 'refuses' && (on === 'all' || payload.includes(MARK)))
        return { kind: 'rejected', reason: 'denied', reasonCode: 0x87 };
      this.far.take(payload);
      this.resultTopics.set(Number.parseInt(payload, 10), topic);
      return HEARD;
    };
  }

  private bridge(): BridgeOptions {
    const { enable, generation, version, session, batchDelayMs, mistyped, ordered, workers, secondRule } =
      this.settings;
    const queue = { ...NO_LIMITS, ...this.settings.queue };
    if (this.kind === 'mqtt')
      return mqttOptions({
        batch: batchDelayMs === undefined ? null : { topic: BATCHES, maxDelayMs: batchDelayMs, maxSize: 128 * 1024 },
        ...{ enable, queue, protoVer: version, cleanStart: !session, keepaliveMs: 60_000 + 1000 * generation },
        ...{ maxSendQueueLen: null, ackTimeoutMs: TIMEOUT_MS, cancelTimeoutMs: TIMEOUT_MS, resendIntervalMs: 1000 },
        ...this.settings.timeouts,
        forwards: [mqttForward('job/a/#'), mqttForward('job/b/#', '', { prefix: mistyped ? FORBIDDEN : '' })],
        loopGuard: false,
      });
    const urls = Array.from({ length: workers }, (_, i) => `tcp://peer.test:${i + 1}`);
    const socket = { enable, queue, mode: 'dial', urls, sendBuffer: (4 << 20) + generation } as const;
    if (this.kind === 'spool') {
      const rules = [forward('job/#', '', '/', { qos: 1, frame: 'payload' })];
      return pubBridge('up', rules, { ...socket, type: 'push', urls: urls.slice(0, 1), spool: 1 << 30 });
    }
    const work = [workRule('job/a/#', 'result/a'), ...(secondRule ? [workRule('job/b/#', 'result/b')] : [])];
    const order = ordered ? 'topic' : 'none';
    return {
      ...COMMON,
      ...REQ_DEFAULTS,
      ...socket,
      type: 'req',
      name: 'up',
      requests: [],
      work,
      order,
      workTimeoutMs: TIMEOUT_MS,
    };
  }

  private webhook(): WebhookSettings {
    return {
      ...{ url: 'http://service.test/', headers: [], body: { encoding: 'plain' }, tls: null },
      ...{
        poolSize: this.settings.poolSize,
        cancelTimeoutMs: TIMEOUT_MS,
        batch: { size: this.settings.batch, intervalMs: 20 },
      },
      queue: { ...NO_LIMITS, ...this.settings.queue },
      events: [{ event: 'on_message_publish', topic: 'job/#' }],
    };
  }
}
