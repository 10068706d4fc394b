// One webhook: appends request bodies to its queue, from which sender.ts posts them. The block `webhook` has the queue
// "webhook", and puts events and results into NanoMQ's body. A named one has "webhook:<name>", and takes the results of
// rules as they are. Loaded only when a webhook is configured.
// Source: NanoMQ's webhook block; docs/features/webhooks.md.

import type { Clock } from '../../core/base/clock.ts';
import { type Log, limitLog } from '../../core/base/log/log.ts';
import type { Labels, MetricSpec, Metrics } from '../../core/base/metrics.ts';
import { NAMED_WEBHOOK_KIND, receiverBlockOf, receiverParty, WEBHOOK_KIND } from '../../core/base/receivers.ts';
import type { BrokerEvent, Engine, LocalClient } from '../../core/broker/broker.ts';
import { FilterReceiver } from '../../core/mqtt/filter-receiver.ts';
import { Message, type Origin, type Publication } from '../../core/mqtt/message.ts';
import { isTopicFilter } from '../../core/mqtt/topic.ts';
import { HttpClient } from '../../core/outbound/http.ts';
import { verdictOf } from '../../core/outbound/retry.ts';
import { limitsOf, type Queue, type QueueDrop, type QueueLimits, type QueueSettings } from '../../core/queue/queue.ts';
import { QueueSink } from '../../core/sink/sink.ts';
import type { TlsClientOptions } from '../../core/transport/transport.ts';
import type { RuleTarget } from '../rules/rules.ts';
import { BROKER_EVENTS, type Encoding, publishBody } from './body.ts';
import { callOf, reasonOf, type SenderSettings, WebhookSender } from './sender.ts';

/** The `webhook` settings; the configuration's WebhookConfig is compatible. */
export interface WebhookSettings extends SenderSettings {
  readonly url: string;
  readonly headers: readonly (readonly [string, string])[];
  /** `encoding` applies to payloads. */
  readonly body: { readonly encoding: Encoding };
  /** For https. */
  readonly tls: TlsClientOptions | null;
  readonly proxyUrl?: string | null;
  readonly queue?: QueueSettings;
  readonly events: readonly { readonly event: string; readonly topic: string | null }[];
}

export interface WebhookParts {
  readonly broker: Pick<Engine, 'attach' | 'onEvent' | 'queues'>;
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
}

export const WEBHOOK_METRICS = {
  sent: {
    name: WEBHOOK_KIND.deliveredMetric,
    text: 'Webhook events delivered',
    type: 'counter',
    unit: 'items',
  },
  dropped: {
    name: WEBHOOK_KIND.droppedMetric,
    text: 'Webhook events that were not delivered, by reason',
    type: 'counter',
    unit: 'items',
  },
  failures: {
    name: 'tidegate_webhook_failures_total',
    text: 'Failed webhook requests, including retries',
    type: 'counter',
    unit: 'items',
  },
  queued: {
    name: 'tidegate_webhook_queued',
    text: 'Queued webhook events',
    type: 'gauge',
    unit: 'items',
  },
} as const satisfies Record<string, MetricSpec>;

/** Created up front: a rate needs a value before the first drop. */
const USUAL_DROPS = ['queue-full', 'refused', 'failed', 'stopped'] as const;
/** What the queue may hold without a store, even while memory is short. With one, it has its share of the disk. */
const IN_MEMORY = { count: 10_000, bytes: 16 * 1024 * 1024 } as const;
/** How much of the service's answer a trial shows. */
const ANSWER_BYTES = 2000;
const WARN_EVERY_MS = 10_000;
/** How long a replacement waits for the requests in flight. Those that take longer are sent again. */
const HANDOVER_MS = 2000;
/** The origin of the events that are no messages. */
const SERVER: Origin = { kind: 'server', clientId: '', username: null, bridge: null };

function queueLimits(settings: QueueSettings | undefined, durable: boolean): QueueLimits {
  if (durable) return limitsOf(settings, { withTaken: true });
  const isOpenEnded = (settings?.maxCount ?? settings?.maxSize ?? null) === null && settings?.overflow !== 'block';
  const room = isOpenEnded ? { assured: IN_MEMORY } : { maxCount: IN_MEMORY.count, maxBytes: IN_MEMORY.bytes };
  return limitsOf(settings, { withTaken: true, overflow: 'drop_newest', ...room });
}

export class Webhook implements RuleTarget {
  readonly settings: WebhookSettings;
  /** Where it is configured. */
  readonly section: string;
  private readonly party: string;
  /** Of its metrics and log lines. */
  private readonly labels: Labels;
  private readonly log: Log;
  private readonly parts: WebhookParts;
  private readonly warn: Log;
  private readonly http: HttpClient;
  /** null before start(), and once it stops or is replaced. */
  private sink: QueueSink | null = null;
  private client: LocalClient | null = null;
  private forget: (() => void) | null = null;

  constructor(settings: WebhookSettings, parts: WebhookParts) {
    this.settings = settings;
    this.parts = parts;
    const { name } = settings;
    this.party = name === undefined ? WEBHOOK_KIND.word : receiverParty(NAMED_WEBHOOK_KIND, name);
    this.section = receiverBlockOf(this.party) ?? this.party;
    this.labels = name === undefined ? {} : { webhook: name };
    this.log = (level, id, fields) => parts.log(level, id, { ...this.labels, ...fields });
    this.warn = limitLog(this.log, () => parts.clock.mono(), WARN_EVERY_MS);
    const { url, headers, poolSize: connections, tls, proxyUrl } = settings;
    this.http = new HttpClient({ url, headers, connections, tls, proxyUrl, mayMove: true }, parts.clock);
  }

  /** Call before start(). Throws TRANSPORT-TLS for an unreadable certificate. */
  async prepare(): Promise<void> {
    this.http.prepare(`${this.section}.tls`);
  }

  /** Takes events at once, and begins to send them when `replaced` has handed over its queue. */
  async start(replaced: Webhook | null = null): Promise<void> {
    const { broker, clock, metrics } = this.parts;
    const { log, labels } = this;
    const before = replaced?.leave() ?? null;
    const queue = broker.queues.open(this.party, queueLimits(this.settings.queue, broker.queues.durable));
    const sender = new WebhookSender(this.settings, {
      queue,
      http: this.http,
      clock,
      log,
      warn: this.warn,
      sent: metrics.cell(WEBHOOK_METRICS.sent, labels),
      failures: metrics.cell(WEBHOOK_METRICS.failures, labels),
      lost: (reason) => this.count(reason, 1),
    });
    const dropped = (reason: QueueDrop, count: number): void => this.dropped(reason, count, queue);
    // A request that a stop cuts off is sent again, and a person would read that message twice.
    const finishes = this.settings.name !== undefined;
    this.sink = new QueueSink(
      { queue, sender, clock, handoverMs: HANDOVER_MS, finishes, passesFullStore: true, dropped },
      before,
    );
    for (const reason of USUAL_DROPS) this.count(reason, 0);
    metrics.read(WEBHOOK_METRICS.queued, () => queue.depth, labels);
    const wanted = new Set(this.settings.events.map((event) => event.event));
    const silent = [...wanted].filter((event) => event !== 'on_message_publish' && !BROKER_EVENTS.has(event));
    if (silent.length > 0) log('warn', 'HOOK-SILENT', { events: silent });
    this.listen([...wanted]);
    this.subscribe();
    await this.sink.started;
  }

  async stop(deadlineMs: number): Promise<void> {
    await this.leave()?.stop(deadlineMs);
  }

  /** Posts a body once, past the queue. `answer` is the status with the start of the body, or why there is none. */
  async test(body: Uint8Array): Promise<{ accepted: boolean; status: number | null; answer: string }> {
    const result = await this.http.send(callOf(body, this.settings));
    const answer = reasonOf(result, this.http, ANSWER_BYTES);
    return { accepted: verdictOf(result) === 'accepted', status: result.status, answer };
  }

  refusal(): 'store-full' | null {
    return this.sink?.refusal() ?? null;
  }

  take(result: Publication): void {
    this.receive(result, result.promised);
  }

  /** @param isAdmitted as in QueueSink.take() */
  receive(publication: Publication, isAdmitted = true): void {
    const { topic, qos, expiresAt, origin } = publication;
    const isNamed = this.settings.name !== undefined;
    // Copy: a rule reuses the buffer of its result.
    const body = isNamed
      ? new Uint8Array(publication.payload())
      : publishBody(publication, this.settings.body.encoding, this.parts.clock.now());
    const event = new Message(topic, body, qos, false, null, expiresAt, origin);
    // A bridge may get a new client id at each start, and its events must stay in order across a restart.
    this.sink?.take(publication, event, origin.bridge ?? origin.clientId, isAdmitted);
  }

  /** Takes no more events. */
  private leave(): QueueSink | null {
    const { sink } = this;
    this.sink = null;
    this.forget?.();
    this.client?.close();
    return sink;
  }

  private subscribe(): void {
    const filters = this.settings.events
      .filter((event) => event.event === 'on_message_publish')
      .map((event) => event.topic || '#')
      .filter((filter) => isTopicFilter(filter));
    if (filters.length === 0) return;
    this.client = this.parts.broker.attach({
      clientId: this.party,
      username: null,
      kind: 'api',
      bridge: null,
      trusted: true,
    });
    for (const [i, topicFilter] of filters.entries()) {
      const once = new FilterReceiver((publication) => this.receive(publication), filters.slice(0, i));
      const receiver = { receive: once.receive.bind(once), refusal: () => this.refusal() };
      this.client.subscribe({ topicFilter, qos: 2, receiver, retainHandling: 2 });
    }
  }

  private listen(names: readonly string[]): void {
    // A set, so that an event configured under both of its names is sent once.
    const bodies = new Set(names.flatMap((name) => BROKER_EVENTS.get(name) ?? []));
    if (bodies.size === 0) return;
    this.forget = this.parts.broker.onEvent((event) => {
      for (const bodyOf of bodies) {
        const body = bodyOf(event);
        if (body !== null)
          this.sink?.append(new Message(event.kind, body, 1, false, null, 0, SERVER), subjectOf(event));
      }
    });
  }

  private dropped(cause: QueueDrop, count: number, queue: Queue): void {
    // With nothing left to try, only the next event can find out whether the service is back.
    if (queue.depth === 0 && this.sink !== null) queue.online = true;
    // The sender counts a dead letter under its own reason.
    if (cause === 'dead-letter') return;
    const reason = cause === 'evicted' ? 'queue-full' : cause;
    this.count(reason, count);
    this.warn('warn', 'HOOK-DROPPED', { reason, events: count, queued: queue.length, bytes: queue.bytes });
  }

  private count(reason: string, events: number): void {
    this.parts.metrics.cell(WEBHOOK_METRICS.dropped, { ...this.labels, reason }).value += events;
  }
}

/** The client id that an event is about. */
function subjectOf(event: BrokerEvent): string {
  if (event.kind === 'refused') return event.clientId ?? '';
  return event.kind === 'connected' || event.kind === 'disconnected' ? event.client.clientId : '';
}
