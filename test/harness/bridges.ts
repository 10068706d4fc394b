// NNG bridges for tests: options with defaults, a supervisor over a stub broker, SP peers on the in-process transport.
import { type Clock, systemClock } from '../../src/core/base/clock.ts';
import { Turn } from '../../src/core/base/flow/turn.ts';
import type { Log } from '../../src/core/base/log/log.ts';
import { Metrics } from '../../src/core/base/metrics.ts';
import type {
  BridgeOptions,
  ForwardOptions,
  PairBridgeOptions,
  PubBridgeOptions,
  SubBridgeOptions,
  SubscriptionOptions,
} from '../../src/core/bridge/bridge.ts';
import { BootClock } from '../../src/core/broker/boot-clock.ts';
import { JournalTables } from '../../src/core/broker/tables.ts';
import { matches } from '../../src/core/mqtt/topic.ts';
import { QueueRegistry } from '../../src/core/queue/queues.ts';
import type { Protocol, SpOptions, SpSocket } from '../../src/core/sp/sp.ts';
import { memoryJournal } from '../../src/core/store/memory.ts';
import type { QueueStore } from '../../src/core/store/store.ts';
import { MemoryNetwork } from '../../src/core/transport/memory.ts';
import { SP_DEFAULTS, testDriver, Watch } from './sp-sockets.ts';
import { StubBroker } from './stub-broker.ts';
import { TestSupervisor } from './supervisor.ts';
import { Conditions } from './wait.ts';

export function forward(
  localTopic: string,
  remoteTopic: string,
  nngDelimiter = ':',
  more: Partial<ForwardOptions> = {},
): ForwardOptions {
  return { enable: true, localTopic, remoteTopic, nngDelimiter, qos: 0, retain: 'any', from: 'any', ...more };
}

export function taking(
  remoteTopic: string,
  localTopic: string,
  nngDelimiter = ':',
  more: Partial<SubscriptionOptions> = {},
): SubscriptionOptions {
  return { enable: true, remoteTopic, nngDelimiter, localTopic, qos: 0, retain: false, match: 'prefix', ...more };
}

/** A `queue` block without keys. */
export const NO_LIMITS = { maxCount: null, maxSize: null, maxAgeMs: null, overflow: null, deadLetters: null } as const;

export const COMMON = {
  enable: true,
  mode: 'listen',
  clientId: null,
  driver: 'native',
  compat: 'documented',
  recvMaxSize: 16 << 20,
  reconnectMaxMs: 200,
  ipcMode: null,
  ipcGroup: null,
  tlsServer: null,
  tlsClient: null,
  proxyUrl: null,
  origins: [],
  minPeers: 0,
} as const;

/** The other keys of a req bridge, at their defaults. */
export const REQ_DEFAULTS = {
  window: null,
  order: 'none',
  affinity: 'none',
  resendAfterMs: 0,
  workTimeoutMs: 60_000,
  maxAttempts: 3,
  laterReply: '',
  failedReply: '',
  queue: NO_LIMITS,
} as const;

export function pubBridge(
  name: string,
  forwards: ForwardOptions[],
  more: Partial<PubBridgeOptions> = {},
): PubBridgeOptions {
  const urls = [`inproc://${name}-pub`];
  return {
    ...COMMON,
    type: 'pub',
    name,
    urls,
    sendBuffer: 4 << 20,
    overflow: 'drop_oldest',
    spool: 0,
    queue: NO_LIMITS,
    forwards,
    ...more,
  };
}

export function subBridge(
  name: string,
  subscription: SubscriptionOptions[],
  more: Partial<SubBridgeOptions> = {},
): SubBridgeOptions {
  return { ...COMMON, type: 'sub', name, urls: [`inproc://${name}-sub`], subscription, ...more };
}

export function pairBridge(
  name: string,
  forwards: ForwardOptions[],
  subscription: SubscriptionOptions[],
  more: Partial<PairBridgeOptions> = {},
): PairBridgeOptions {
  const urls = [`inproc://${name}-pair`];
  const sending = { sendBuffer: 4 << 20, overflow: 'block', spool: 0, queue: NO_LIMITS, forwards } as const;
  return { ...COMMON, type: 'pair', name, urls, protocol: 'pair0', ...sending, subscription, ...more };
}

export interface Peer {
  readonly socket: SpSocket;
  readonly watch: Watch;
}

function timesOn(clock: Clock): BootClock {
  return new BootClock(clock, new JournalTables(memoryJournal()));
}

/** A supervisor with its dependencies. */
export class BridgeBench {
  readonly broker = new StubBroker();
  readonly metrics = new Metrics();
  readonly lines: { level: string; id: string; fields: Record<string, unknown> }[] = [];
  queues: QueueRegistry;
  parts: ConstructorParameters<typeof TestSupervisor>[0];
  supervisor: TestSupervisor;
  readonly network = new MemoryNetwork();
  private readonly driver = testDriver(this.network);
  private readonly sockets: SpSocket[] = [];
  private readonly conditions = new Conditions();

  constructor(...bridges: BridgeOptions[]) {
    const log: Log = (level, id, fields) => {
      this.lines.push({ level, id, fields: { ...fields } });
      this.conditions.check();
    };
    this.queues = this.queuesOn(systemClock, log);
    this.parts = {
      broker: this.broker,
      allRetained: (filter) => this.retained(filter),
      retained: (filter) => this.retained(filter),
      driver: () => this.driver,
      clock: systemClock,
      times: timesOn(systemClock),
      turn: new Turn(),
      log,
      metrics: this.metrics,
      queues: this.queues,
    };
    this.supervisor = new TestSupervisor(this.parts, bridges);
  }

  /** Replaces the supervisor by an empty one whose bridges and queues use this clock, and this store if any. */
  useClock(clock: Clock, store?: QueueStore): TestSupervisor {
    this.queues = this.queuesOn(clock, this.parts.log, store);
    this.parts = { ...this.parts, clock, times: timesOn(clock), queues: this.queues };
    this.supervisor = new TestSupervisor(this.parts, []);
    return this.supervisor;
  }

  /** An SP peer that is attached to the bridge when this resolves. */
  async peer(
    kind: Protocol,
    url: string,
    options: Partial<SpOptions> = {},
    prepare?: (socket: SpSocket) => void,
  ): Promise<Peer> {
    const socket = this.driver.open(kind, { ...SP_DEFAULTS, ...options });
    this.sockets.push(socket);
    const watch = new Watch(socket);
    if (kind === 'sub0') socket.subscribe(new Uint8Array(0));
    prepare?.(socket);
    const before = this.comings();
    socket.dial(url);
    await this.until(() => this.comings() > before);
    await watch.until(() => watch.count('pipe-up') > 0);
    return { socket, watch };
  }

  /** Waits for a condition, checked after each log line. */
  until(done: () => boolean): Promise<void> {
    return this.conditions.wait(done);
  }

  state(type: 'pub' | 'sub', name: string): string | undefined {
    return this.supervisor.get(type, name)?.state;
  }

  async stop(): Promise<void> {
    await this.supervisor.stop(500);
    await Promise.all(this.sockets.map((socket) => socket.stop(200)));
    this.queues.stop();
  }

  /** Lazy, as the broker's search is. */
  private *retained(filter: string) {
    for (const message of this.broker.retained.values()) if (matches(filter, message.topic)) yield message;
  }

  private queuesOn(clock: Clock, log: Log, store: QueueStore | null = null): QueueRegistry {
    const { drops } = this.metrics;
    return new QueueRegistry({
      tables: new JournalTables(memoryJournal()),
      clock,
      log,
      store,
      budget: () => 1 << 30,
      drops,
    });
  }

  private comings(): number {
    return this.lines.filter((line) => line.id === 'NNG-PEER' && line.fields.up === true).length;
  }
}
