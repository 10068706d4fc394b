// Server-sent events for the pages. One stream of counters, bridges and events serves the whole console; others are
// open only while their page is shown. Streams are closed while the tab is hidden, because a browser allows only six
// connections per host.
import { useEffect, useState } from 'preact/hooks';
import { Backoff } from '../../../core/base/backoff.ts';
import { ApiError, type DataOf, type InputArgument, type InputOf, type ReplyOf } from '../../admin/client.ts';
import type { StatsJson } from '../../admin/event-feed.ts';
import { type CallId, call, urlOf } from './api.ts';
import { SampleSeries } from './rates.ts';
import { createStore, useStore } from './store.ts';
import { tracksOf } from './tracks.ts';
import type { BridgeActivity } from './types.ts';

/** stale = connected, but nothing received for a while. */
export type StreamState = 'connecting' | 'open' | 'stale' | 'lost';

/** Counters arrive every two seconds; a longer silence means the gateway is unresponsive. */
const SILENT_MS = 4500;
type Handlers = Readonly<Record<string, (data: never) => void>>;

/** A stream that reconnects automatically until `stop`. It then calls the handler `gap`, since it has missed events. */
export class Stream {
  private readonly path: string;
  private readonly handlers: Handlers;
  private readonly onLink: (link: StreamState) => void;
  private source: EventSource | null = null;
  private hasOpened = false;
  private retry: ReturnType<typeof setTimeout> | null = null;
  private readonly visible = (): void => {
    if (document.hidden) this.close();
    else if (this.source === null) this.open();
  };

  constructor(path: string, handlers: Handlers, onLink: (link: StreamState) => void = () => {}) {
    this.path = path;
    this.handlers = handlers;
    this.onLink = onLink;
  }

  start(): this {
    document.addEventListener('visibilitychange', this.visible);
    this.visible();
    return this;
  }

  stop(): void {
    document.removeEventListener('visibilitychange', this.visible);
    this.close();
  }

  private open(): void {
    this.onLink('connecting');
    const source = new EventSource(this.path);
    this.source = source;
    source.onopen = (event) => {
      // The gateway's own event of this name arrives here too.
      if (event instanceof MessageEvent) return;
      if (this.hasOpened) this.handlers.gap?.(undefined as never);
      this.hasOpened = true;
      this.onLink('open');
    };
    source.onerror = () => {
      this.onLink('lost');
      // EventSource does not retry after an error response, which a restarting gateway briefly sends.
      if (source.readyState === EventSource.CLOSED && this.source === source) {
        this.close();
        this.retry = setTimeout(this.visible, 3000);
      }
    };
    for (const [name, handler] of Object.entries(this.handlers)) {
      source.addEventListener(name, (event) => {
        handler(JSON.parse((event as MessageEvent<string>).data) as never);
      });
    }
  }

  private close(): void {
    if (this.retry !== null) clearTimeout(this.retry);
    this.retry = null;
    this.source?.close();
    this.source = null;
  }
}

export interface Happening {
  readonly event: string;
  readonly time: number;
  readonly [field: string]: unknown;
}

/** Ten minutes at one sample every two seconds. */
const SAMPLES = 300;
const HAPPENINGS = 100;
const COUNTERS = [
  'received',
  'sent',
  'dropped',
  'received_bytes',
  'sent_bytes',
  'bridge_received_bytes',
  'bridge_sent_bytes',
  'connects',
  'refused',
  'denied',
];

/** Counts the times that all which the pages have loaded may have changed, as at the end of a trial. */
export const outdated = createStore(0);
export const link = createStore<StreamState>('connecting');
/** Date.now() of the last stats event; 0 = none yet. */
export const heardAt = createStore(0);
export const stats = createStore<StatsJson | null>(null);
export const series = new SampleSeries(SAMPLES);
export const happenings = createStore<readonly Happening[]>([]);
export const bridges = createStore<readonly BridgeActivity[] | null>(null);
/** Counters of each rule over time, by its key (tracks.ts). */
export const flows = new Map<string, SampleSeries>();

function takeStats(sample: StatsJson): void {
  const next = { ...sample, dropped: sample.dropped - sample.kept };
  heardAt.set(Date.now());
  const values: Record<string, number> = {};
  for (const [name, value] of Object.entries(next)) if (typeof value === 'number') values[name] = value;
  series.add({ time: next.time, values }, COUNTERS);
  stats.set(next);
}

function flow(key: string): SampleSeries {
  let found = flows.get(key);
  if (found === undefined) {
    found = new SampleSeries(30);
    flows.set(key, found);
  }
  return found;
}

function takeBridges(next: { time: number; bridges: readonly BridgeActivity[] }): void {
  const keys = new Set<string>();
  for (const bridge of next.bridges) {
    for (const { key, counters } of tracksOf(bridge)) {
      keys.add(key);
      const { matched, forwarded, bytes } = counters;
      flow(key).add({ time: next.time, values: { matched, forwarded, bytes } }, ['matched', 'forwarded']);
    }
  }
  for (const key of flows.keys()) if (!keys.has(key)) flows.delete(key);
  bridges.set(next.bridges);
}

/** Adopts a freshly fetched list of one kind of bridge: after a switch it is newer than the last stream event. */
export function adoptBridges(kind: BridgeActivity['kind'], list: readonly BridgeActivity[]): void {
  bridges.set([...list, ...(bridges.get() ?? []).filter((bridge) => bridge.kind !== kind)]);
}

function happened(event: Happening): void {
  happenings.set([event, ...happenings.get()].slice(0, HAPPENINGS));
}

/** The console-wide stream with a silence watchdog; runs while a user is logged in. */
export class Live {
  private stream: Stream;
  private readonly watch: ReturnType<typeof setInterval>;
  /** For reopening a silent stream. */
  private readonly backoff = new Backoff({ firstMs: 2000, maxMs: 30_000 });
  private retryAt = 0;

  constructor() {
    this.stream = openLive();
    this.watch = setInterval(() => this.look(), 500);
  }

  stop(): void {
    clearInterval(this.watch);
    this.stream.stop();
  }

  /** Silence is expected in a hidden tab. */
  private look(): void {
    const heard = heardAt.get();
    const now = Date.now();
    if (document.hidden || heard === 0) return;
    if (now - heard < SILENT_MS) {
      this.backoff.reset();
      this.retryAt = 0;
      if (link.get() === 'stale') link.set('open');
      return;
    }
    if (link.get() === 'open') link.set('stale');
    if (this.retryAt === 0) this.retryAt = now + this.backoff.next();
    else if (now >= this.retryAt) {
      this.stream.stop();
      this.stream = openLive();
      afterGap();
      this.retryAt = now + this.backoff.next();
    }
  }
}

/** The gateway may have restarted meanwhile. */
function afterGap(): void {
  if (happenings.get()[0]?.event !== 'gap') happened({ event: 'gap', time: Date.now() });
  outdated.set(outdated.get() + 1);
}

function openLive(): Stream {
  const kinds = 'stats,bridges,bridge,connected,disconnected,refused,dropped';
  const told = Object.fromEntries(
    ['bridge', 'connected', 'disconnected', 'refused', 'dropped'].map((kind) => [kind, happened]),
  );
  // After a silence, a reopened stream stays stale until data arrives.
  const onLink = (state: StreamState): void => {
    const silent = heardAt.get() !== 0 && Date.now() - heardAt.get() >= SILENT_MS;
    link.set(silent && state !== 'lost' ? 'stale' : state);
  };
  const handlers = { ...told, stats: takeStats, bridges: takeBridges, gap: afterGap };
  return new Stream(urlOf('GET /events', { kinds }), handlers, onLink).start();
}

export interface Fetched<T> {
  readonly value: T | null;
  readonly error: unknown;
  reload(): void;
}

/**
 * Loads data when `key` changes, every `everyMs` while the tab is visible, when it is outdated, and on reload().
 * A failure leaves the last value only if that was loaded for the same key, and its subject still exists.
 */
export function useLoaded<T>(load: () => Promise<T>, key: string, everyMs = 0): Fetched<T> {
  const [state, setState] = useState<{ value: T | null; error: unknown; key: string }>({
    value: null,
    error: null,
    key,
  });
  const [turn, setTurn] = useState(0);
  const era = useStore(outdated);
  useEffect(() => {
    let current = true;
    const run = (): void => {
      load().then(
        (value) => current && setState({ value, error: null, key }),
        (error: unknown) => {
          const isGone = error instanceof ApiError && error.status === 404;
          if (current) setState((old) => ({ value: old.key === key && !isGone ? old.value : null, error, key }));
        },
      );
    };
    run();
    const timer = everyMs > 0 ? setInterval(() => document.hidden || run(), everyMs) : null;
    return () => {
      current = false;
      if (timer !== null) clearInterval(timer);
    };
  }, [key, everyMs, turn, era]);
  return { ...state, reload: () => setTurn((n) => n + 1) };
}

/** The response of an operation, loaded as by useLoaded(): again whenever the input changes. */
export function useReply<Id extends CallId>(id: Id, input: InputOf<Id>, everyMs = 0): Fetched<ReplyOf<Id>> {
  return useLoaded(() => call(id, ...([input] as InputArgument<Id>)), JSON.stringify([id, input]), everyMs);
}

/** Like useReply(), for its `data` alone. */
export function useData<Id extends CallId>(id: Id, input: InputOf<Id>, everyMs = 0): Fetched<DataOf<Id>> {
  const { value, ...rest } = useReply(id, input, everyMs);
  return { ...rest, value: value && ((value as { data?: unknown }).data as DataOf<Id>) };
}
