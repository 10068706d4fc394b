// Live gateway events for the console and `ctl top`, as server-sent events. See the HTML Living Standard, section 9.2.
// Every reader's buffer is bounded: a slow one is disconnected and counted, so it never ties up memory or delays
// others.

import type { ServerResponse } from 'node:http';
import type { Timer } from '../../core/base/clock.ts';
import { limitLog } from '../../core/base/log/log.ts';
import type { Cell } from '../../core/base/metrics.ts';
import { brief } from '../../core/base/text/brief.ts';
import type { BrokerEvent, ClientView } from '../../core/broker/broker.ts';
import type { BridgeView, ConsoleOptions, JsonObject } from './admin.ts';
import { booksOf, bridgeBytes } from './api/books.ts';
import { type Answer, fail } from './http/answer.ts';
import { Latency } from './metrics/latency.ts';
import { type ProcessMetrics, residentBytes } from './metrics/process.ts';
import { total } from './metrics/prometheus.ts';

const MAX_READERS = 32;
/** A reader with more unsent bytes is disconnected: about 1,000 events. */
const MAX_UNSENT_BYTES = 256 * 1024;
/** Events replayed to a reader that reconnects with Last-Event-ID. */
const REPLAYED = 256;
/** Byte limit of the replay: half a reader's unsent limit, so that it all fits after the initial response. */
const REPLAYED_BYTES = MAX_UNSENT_BYTES / 2;
/** Maximum characters per string in an event: a name may be 64 KB, and six times that in JSON. */
const TEXT_CHARACTERS = 512;
/** Interval of heartbeat comments, which keep proxies open and detect dead peers. */
const HEARTBEAT_MS = 15_000;
/** Interval of stats events. */
const STATS_MS = 2000;

export const EVENT_KINDS = [
  'connected',
  'disconnected',
  'refused',
  'subscribed',
  'unsubscribed',
  'dropped',
  'bridge',
  'bridges',
  'stats',
  'log',
] as const;
type Kind = (typeof EVENT_KINDS)[number];

interface Reader {
  readonly response: ServerResponse;
  readonly kinds: ReadonlySet<Kind>;
}
interface Past {
  readonly id: number;
  readonly kind: Kind;
  readonly text: string;
  readonly bytes: number;
}

function clientFields(client: ClientView): JsonObject {
  return {
    client_id: client.clientId,
    username: client.username,
    remote: client.remote,
    listener: client.listener,
    proto_ver: client.version,
  };
}

function eventFields(event: BrokerEvent): JsonObject {
  switch (event.kind) {
    case 'connected':
      return clientFields(event.client);
    case 'disconnected':
      return { ...clientFields(event.client), reason: event.reason, reason_code: event.reasonCode };
    case 'refused':
      return {
        client_id: event.clientId,
        username: event.username,
        remote: event.remote,
        reason: event.reason,
        reason_code: event.reasonCode,
      };
    case 'subscribed':
    case 'unsubscribed':
      return { client_id: event.clientId, topic: event.topicFilter };
    case 'dropped':
      return { client_id: event.clientId, reason: event.reason, count: event.count };
  }
}

/** JSON.stringify replacer that truncates client-supplied strings. */
function bounded(_key: string, value: unknown): unknown {
  return typeof value === 'string' ? brief(value, TEXT_CHARACTERS) : value;
}

function keyOf({ kind, direction, name }: BridgeView): string {
  return `${kind}/${direction ?? ''}/${name}`;
}

function statesOf(views: Iterable<BridgeView>): Map<string, string> {
  return new Map([...views].map((view) => [keyOf(view), view.state]));
}

export class EventFeed {
  private readonly options: ConsoleOptions;
  private readonly process: ProcessMetrics;
  private readonly latency: Latency;
  private readonly readers = new Set<Reader>();
  private readonly past: Past[] = [];
  private readonly endings: (() => void)[] = [];
  private readonly timers: Timer[] = [];
  private readonly dropped: Cell;
  private readonly slowLog: ConsoleOptions['log'];
  /** Bridge states at the last poll. */
  private states = new Map<string, string>();
  private lastId = 0;
  private pastBytes = 0;

  constructor(options: ConsoleOptions, process: ProcessMetrics) {
    this.options = options;
    this.process = process;
    const { metrics, clock, log } = options;
    this.latency = new Latency(metrics, clock);
    this.slowLog = limitLog(log, () => clock.mono(), 10_000);
    this.dropped = metrics.cell({
      name: 'tidegate_http_event_readers_dropped_total',
      text: 'Event stream readers disconnected for being too slow.',
      type: 'counter',
      unit: 'connections',
    });
    metrics.read(
      {
        name: 'tidegate_http_event_readers',
        text: 'Open readers of the event stream.',
        type: 'gauge',
        unit: 'connections',
      },
      () => this.readers.size,
    );
  }

  start(): void {
    if (this.timers.length > 0) return;
    const { broker, clock, logTail } = this.options;
    this.endings.push(broker.onEvent((event) => this.tell(event.kind, eventFields(event))));
    if (logTail !== null) {
      this.endings.push(
        logTail.follow((line) => {
          // The line about a slow reader must not become an event for slow readers.
          if (line.msgid !== 'WEB-SLOW') this.tell('log', { ...line });
        }),
      );
    }
    this.options.ledger?.watch('http', () => this.bytes);
    this.timers.push(clock.every(HEARTBEAT_MS, () => this.beat()));
    this.timers.push(clock.every(STATS_MS, () => this.tellStats()));
  }

  /** Memory used by past events and unsent output. */
  private get bytes(): number {
    let bytes = this.pastBytes;
    for (const { response } of this.readers) bytes += response.writableLength;
    return bytes;
  }

  /** Ends every stream. */
  stop(): void {
    for (const end of this.endings.splice(0)) end();
    for (const timer of this.timers.splice(0)) timer.cancel();
    for (const { response } of this.readers) response.end();
    this.readers.clear();
  }

  /** Responds with the requested stream, or with an error. */
  open(kinds: ReadonlySet<Kind>): Answer<'readers'> {
    if (this.readers.size >= MAX_READERS) return fail('readers');
    // Without http_server, nothing is followed until somebody asks.
    this.start();
    return {
      status: 200,
      contentType: 'text/event-stream',
      body: '',
      stream: (response, lastEventId) => this.add(response, kinds, lastEventId),
    };
  }

  private add(response: ServerResponse, kinds: ReadonlySet<Kind>, lastEventId: string | null): void {
    const reader = { response, kinds };
    // Bridges are not polled without readers, so this is what the first poll compares with.
    if (this.readers.size === 0) this.states = statesOf(this.options.bridges.list());
    this.readers.add(reader);
    response.on('close', () => this.readers.delete(reader));
    response.on('error', () => this.readers.delete(reader));
    // An id from another run of the gateway is ahead of ours or unknown; nothing is replayed then.
    const after = lastEventId !== null && /^\d{1,15}$/.test(lastEventId) ? Number(lastEventId) : this.lastId;
    response.write('retry: 3000\n\n');
    for (const past of this.past) {
      if (past.id > after && kinds.has(past.kind)) this.send(reader, past.text, past.bytes);
    }
  }

  private tell(kind: Kind, fields: JsonObject): void {
    const id = ++this.lastId;
    const time = this.options.clock.now();
    // JSON contains no raw newline, so one data line is enough.
    const text = `id: ${id}\nevent: ${kind}\ndata: ${JSON.stringify({ event: kind, time, ...fields }, bounded)}\n\n`;
    const bytes = Buffer.byteLength(text);
    if (kind !== 'stats' && kind !== 'log' && kind !== 'bridges') {
      this.past.push({ id, kind, text, bytes });
      this.pastBytes += bytes;
      while (this.past.length > REPLAYED || this.pastBytes > REPLAYED_BYTES)
        this.pastBytes -= this.past.shift()?.bytes ?? 0;
    }
    for (const reader of this.readers) if (reader.kinds.has(kind)) this.send(reader, text, bytes);
  }

  private send(reader: Reader, text: string, bytes: number): void {
    const { response } = reader;
    if (response.destroyed) return;
    if (response.writableLength + bytes > MAX_UNSENT_BYTES) {
      this.readers.delete(reader);
      this.dropped.value++;
      this.slowLog('warn', 'WEB-SLOW', { remote: response.socket?.remoteAddress, bytes: response.writableLength });
      response.destroy();
      return;
    }
    response.write(text);
  }

  private beat(): void {
    for (const reader of this.readers) this.send(reader, ':\n\n', 3);
  }

  private tellStats(): void {
    if (this.readers.size === 0) return;
    if (this.wanted('stats')) {
      this.process.watchLag();
      this.tell('stats', this.stats());
    }
    this.tellBridges();
  }

  private wanted(kind: Kind): boolean {
    for (const { kinds } of this.readers) if (kinds.has(kind)) return true;
    return false;
  }

  /** Emits state changes since the last poll, and the full bridge list if a reader wants it. */
  private tellBridges(): void {
    const views = [...this.options.bridges.list()];
    const states = statesOf(views);
    for (const view of views) {
      const { kind, direction, name, state } = view;
      const before = this.states.get(keyOf(view));
      if (before !== state) {
        this.tell('bridge', { kind, type: direction, name, state, before: before ?? null, last_error: view.lastError });
      }
    }
    for (const key of this.states.keys()) {
      const [kind, direction, name] = key.split('/', 3);
      if (!states.has(key)) this.tell('bridge', { kind, type: direction || null, name, state: 'removed' });
    }
    this.states = states;
    if (!this.wanted('bridges')) return;
    this.tell('bridges', {
      bridges: views.map((view) => ({
        kind: view.kind,
        ...view.status,
        type: view.direction,
        name: view.name,
        enable: view.enabled,
        state: view.state,
        last_error: view.lastError,
      })),
    });
  }

  /** The numeric fields of stats(). */
  figures(): Record<string, number> {
    const numbers: Record<string, number> = {};
    for (const [name, value] of Object.entries(this.stats())) if (typeof value === 'number') numbers[name] = value;
    return numbers;
  }

  /** The counters that a live view shows. */
  stats() {
    const { metrics } = this.options;
    const books = booksOf(this.options);
    const bridged = bridgeBytes(this.options);
    return {
      uptime_ms: Math.round(this.process.uptimeMs()),
      clients: total(metrics, 'clients_connected'),
      sessions: total(metrics, 'sessions'),
      subscriptions: total(metrics, 'subscriptions'),
      retained: total(metrics, 'retained_messages'),
      received: books.received,
      sent: books.delivered,
      dropped: books.dropped,
      kept: books.kept,
      received_bytes: total(metrics, 'publish_received_bytes_total'),
      sent_bytes: total(metrics, 'publish_sent_bytes_total'),
      bridge_received_bytes: bridged.received,
      bridge_sent_bytes: bridged.sent,
      queued: books.queued,
      queued_bytes: total(metrics, 'queued_bytes'),
      connects: total(metrics, 'connections_total'),
      refused: total(metrics, 'connections_refused_total'),
      denied: total(metrics, 'denied_total'),
      memory: residentBytes(),
      cpu: this.process.cpuPercent() / 100,
      lag_p50: this.process.lagSeconds(50),
      lag_p99: this.process.lagSeconds(99),
      latency_p50: this.latency.seconds(50),
      latency_p99: this.latency.seconds(99),
      latency: this.latency.distribution(),
      store: this.options.store?.() ?? null,
    };
  }
}

/** The data of a `stats` event. */
export type StatsJson = Readonly<ReturnType<EventFeed['stats']> & { time: number }>;
