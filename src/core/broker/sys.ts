// The $SYS tree: mosquitto's topics, NanoMQ's client status events, and bridges. The gateway publishes it periodically
// as retained messages (interval 0 = off). Clients cannot write below $SYS, regardless of their permissions (auth/).

import { getHeapStatistics } from 'node:v8';
import type { Timer } from '../base/clock.ts';
import { TokenBucket } from '../base/flow/token-bucket.ts';
import { Publication } from '../mqtt/message.ts';
import { isTopicName } from '../mqtt/topic.ts';
import type { QueueSet } from '../queue/queue.ts';
import type { BrokerEvent, ClientStatus } from './broker.ts';
import type { Core } from './session/session.ts';
import { subscriptionTotal } from './session/subscribe/subscriptions.ts';

export interface SysOptions {
  readonly version: string;
  /** Milliseconds; 0 = nothing is published. */
  readonly intervalMs: number;
  /** More values: below $SYS/, name -> text. */
  readonly more: () => Iterable<[string, string]>;
}

type SysCore = Core & { readonly queues: QueueSet };

/** Changes within this time are published together, so that a flood of connects does not become one of messages. */
const REFRESH_MS = 50;
/** The counts of clients follow each change up to this rate. In a storm, they are published every COUNT_MS. */
const COUNTS_PER_SECOND = 20;
const COUNT_MS = 500;
const LOAD_MINUTES = [1, 5, 15] as const;

/** Moving averages of a counter's per-minute rate: mosquitto's load figures. */
class Load {
  private last = 0;
  private readonly values: number[] = LOAD_MINUTES.map(() => 0);

  update(total: number, intervalMs: number): readonly number[] {
    const perMinute = ((total - this.last) * 60_000) / intervalMs;
    this.last = total;
    LOAD_MINUTES.forEach((minutes, i) => {
      const weight = Math.exp(-intervalMs / (minutes * 60_000));
      this.values[i] = this.values[i] * weight + perMinute * (1 - weight);
    });
    return this.values;
  }
}

export class SysTree {
  private readonly core: SysCore;
  private readonly options: SysOptions;
  private readonly sessions: () => { total: number; connected: number };
  private readonly startedMs: number;
  private readonly last = new Map<string, string>();
  /** What options.more() gave last. */
  private more = new Map<string, string>();
  private readonly loads = new Map<string, Load>();
  private intervalMs: number;
  private timer: Timer | null = null;
  private soon: Timer | null = null;
  private readonly counts: TokenBucket;
  /** Runs while the published counts of clients are out of date. */
  private counting: Timer | null = null;
  private maximum = 0;

  constructor(core: SysCore, options: SysOptions, sessions: () => { total: number; connected: number }) {
    this.core = core;
    this.options = options;
    this.sessions = sessions;
    this.intervalMs = options.intervalMs;
    this.startedMs = core.clock.mono();
    this.counts = new TokenBucket(COUNTS_PER_SECOND, this.startedMs);
  }

  start(): void {
    if (this.intervalMs === 0) return;
    this.publishAll();
    this.timer = this.core.clock.every(this.intervalMs, () => this.publishAll());
  }

  /** Changes the interval; 0 clears the published values. */
  setInterval(intervalMs: number): void {
    if (intervalMs === this.intervalMs) return;
    this.stop();
    this.intervalMs = intervalMs;
    if (intervalMs === 0) this.clear();
    this.start();
  }

  stop(): void {
    this.timer?.cancel();
    this.timer = null;
    this.soon?.cancel();
    this.soon = null;
    this.counting?.cancel();
    this.counting = null;
  }

  /** Publishes what options.more() gives ahead of the interval. */
  refresh(): void {
    if (this.timer === null) return;
    this.soon ??= this.core.clock.after(REFRESH_MS, () => {
      this.soon = null;
      this.core.turn.enter();
      this.publishMore();
      this.core.turn.leave();
    });
  }

  clientStatus(event: BrokerEvent): void {
    if (this.intervalMs === 0) return;
    if (event.kind === 'subscribed' && this.counting !== null && event.topicFilter.startsWith('$SYS/'))
      this.publishClients();
    if (event.kind !== 'connected' && event.kind !== 'disconnected') return;
    const { clock, stats } = this.core;
    this.maximum = Math.max(this.maximum, stats.connected);
    if (this.counting === null && this.counts.tryTake(clock.mono())) this.publishClients();
    else this.counting ??= clock.after(COUNT_MS, () => this.publishClients());
    this.status(event.client, event.kind === 'connected' ? null : event.reasonCode, false);
  }

  /** $SYS/brokers/client_status/<clientid>: JSON in NanoMQ's form. `reasonCode` is null if the client is online. */
  status(client: ClientStatus, reasonCode: number | null, retain: boolean): void {
    if (this.intervalMs === 0) return;
    // Without subscribers, per-client topics would only evict others from the route and traffic tables.
    const topic = `$SYS/brokers/client_status/${client.clientId}`;
    if (!isTopicName(topic) || !(retain || this.core.router.isSubscribed(topic))) return;
    const common = { username: client.username ?? '', ts: this.core.clock.now(), client_id: client.clientId };
    const address = client.remote.replace(/:\d+$/, '');
    const body =
      reasonCode === null
        ? {
            status: 'online',
            ...common,
            proto_name: client.version === 3 ? 'MQIsdp' : 'MQTT',
            keepalive: client.keepAlive,
            return_code: '0',
            proto_ver: client.version,
            clean_start: client.cleanStart ? 1 : 0,
            IPv4: address,
          }
        : { status: 'offline', ...common, reason_code: String(reasonCode), IPv4: address };
    if (retain) this.set(topic, JSON.stringify(body));
    else this.publish(topic, JSON.stringify(body), false);
  }

  private publishAll(): void {
    const { core } = this;
    const { stats, delivery, router } = core;
    core.turn.enter();
    const set = (name: string, value: string | number): void => this.set(`$SYS/broker/${name}`, String(value));
    this.publishClients();
    set('version', `tidegate version ${this.options.version}`);
    set('uptime', `${Math.floor((core.clock.mono() - this.startedMs) / 1000)} seconds`);
    set('clients/expired', stats.expiredSessions);
    set('messages/received', stats.received);
    set('messages/sent', delivery.sent);
    const { count, bytes } = stored(core);
    set('messages/stored', count);
    set('store/messages/count', count);
    set('store/messages/bytes', bytes);
    set('retained messages/count', router.retainedCount);
    set('subscriptions/count', subscriptionTotal(core));
    set('shared_subscriptions/count', router.sharedCount + core.suspendedShares);
    set('publish/messages/received', stats.received);
    set('publish/messages/sent', delivery.sent);
    set('publish/messages/dropped', dropped(core));
    set('publish/bytes/received', stats.receivedBytes);
    set('publish/bytes/sent', delivery.sentBytes);
    set('bytes/received', stats.bytesIn);
    set('bytes/sent', delivery.sentBytes);
    set('heap/current', getHeapStatistics().used_heap_size);
    this.load('messages/received', stats.received);
    this.load('messages/sent', delivery.sent);
    this.load('publish/received', stats.received);
    this.load('publish/sent', delivery.sent);
    this.load('bytes/received', stats.bytesIn);
    this.load('bytes/sent', delivery.sentBytes);
    this.load('connections', stats.connects);
    this.publishMore();
    core.turn.leave();
  }

  private publishMore(): void {
    const more = new Map(this.options.more());
    for (const [name, value] of more) this.set(`$SYS/${name}`, value);
    for (const name of this.more.keys()) if (!more.has(name)) this.remove(`$SYS/${name}`);
    this.more = more;
  }

  /** Runs ahead of the interval, so that a new subscriber sees itself counted. */
  private publishClients(): void {
    this.counting?.cancel();
    this.counting = null;
    const { total, connected } = this.sessions();
    this.maximum = Math.max(this.maximum, connected);
    const set = (name: string, value: number): void => this.set(`$SYS/broker/${name}`, String(value));
    set('clients/total', total);
    set('clients/connected', connected);
    set('clients/active', connected);
    set('clients/disconnected', total - connected);
    set('clients/inactive', total - connected);
    set('clients/maximum', this.maximum);
  }

  private load(name: string, total: number): void {
    let load = this.loads.get(name);
    if (load === undefined) {
      load = new Load();
      this.loads.set(name, load);
    }
    const values = load.update(total, this.intervalMs);
    for (const [i, minutes] of LOAD_MINUTES.entries())
      this.set(`$SYS/broker/load/${name}/${minutes}min`, values[i].toFixed(2));
  }

  private set(topic: string, value: string): void {
    if (this.last.get(topic) === value) return;
    this.last.set(topic, value);
    this.publish(topic, value, true);
  }

  private clear(): void {
    this.core.turn.enter();
    for (const topic of this.last.keys()) this.remove(topic);
    this.core.turn.leave();
  }

  private remove(topic: string): void {
    if (this.last.delete(topic)) this.publish(topic, '', true);
  }

  private publish(topic: string, value: string, retain: boolean): void {
    const publication = new Publication({ kind: 'server', clientId: '', username: null, bridge: null });
    publication.topic = topic;
    publication.retain = retain;
    publication.buffer = Buffer.from(value);
    publication.payloadEnd = publication.buffer.length;
    const { admission } = this.core;
    admission.admit(publication, admission.allowed, 'none', null);
  }
}

/** The retained messages, and those that are queued for sessions, bridges and the webhook. */
function stored({ router, delivery, queues }: SysCore): { count: number; bytes: number } {
  let count = router.retainedCount + delivery.queuedMessages;
  let bytes = router.retainedBytes + delivery.queuedBytes;
  for (const { depth, depthBytes } of queues.all()) {
    count += depth;
    bytes += depthBytes;
  }
  return { count, bytes };
}

/** Total of dropped outgoing messages, for any reason. */
function dropped(core: Core): number {
  const d = core.delivery;
  return (
    d.droppedQueueFull +
    d.droppedSlow +
    d.droppedOffline +
    d.droppedTooLarge +
    d.droppedExpired +
    d.droppedForbidden +
    d.droppedByHook +
    d.refusedStore +
    core.drops.unforwarded
  );
}
