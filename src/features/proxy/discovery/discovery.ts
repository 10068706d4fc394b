// Service discovery: polls an external source and reports changes to a pool's servers. A failed or empty response keeps
// the current servers and raises an alarm. Queries never overlap. Never throws or rejects. Sources: dns.ts, file.ts,
// http.ts, consul.ts, one row each in SOURCES.
import { Backoff } from '../../../core/base/backoff.ts';
import type { Timer } from '../../../core/base/clock.ts';
import { errorText } from '../../../core/base/errors.ts';
import { UPSTREAM_METRICS as M } from '../metrics.ts';
import type { DiscoveryOptions, DiscoveryView, ProxyParts } from '../proxy.ts';
import { consulSource } from './consul.ts';
import { dnsSource, resolveFound } from './dns.ts';
import { fileSource } from './file.ts';
import type { DiscoveredServer, DiscoverySource } from './found.ts';
import { httpSource } from './http.ts';

const SOURCES: Readonly<
  Record<DiscoveryOptions['type'], (options: DiscoveryOptions, parts: ProxyParts) => DiscoverySource>
> = {
  dns: dnsSource,
  srv: dnsSource,
  file: fileSource,
  http: httpSource,
  consul: consulSource,
};

/** First retry delay after a failure. It doubles up to the refresh interval, at most one minute. */
const FIRST_RETRY_MS = 1000;
const LAST_RETRY_MS = 60_000;

export class Discovery {
  readonly options: DiscoveryOptions;
  private readonly parts: ProxyParts;
  private readonly upstream: string;
  private readonly onServers: (servers: readonly DiscoveredServer[]) => void;
  private readonly source: DiscoverySource;
  private readonly abort = new AbortController();
  private timer: Timer | null = null;
  private servers: readonly DiscoveredServer[] = [];
  /** What "unchanged" refers to; unlike `servers`, it may be an empty answer. */
  private lastAnswer: readonly DiscoveredServer[] = [];
  private answeredMs: number | null = null;
  private error: string | null = null;
  private readonly retries: Backoff;

  constructor(
    upstream: string,
    options: DiscoveryOptions,
    parts: ProxyParts,
    onServers: (servers: readonly DiscoveredServer[]) => void,
  ) {
    this.upstream = upstream;
    this.options = options;
    this.parts = parts;
    this.onServers = onServers;
    this.source = SOURCES[options.type](options, parts);
    const maxMs = Math.max(FIRST_RETRY_MS, Math.min(options.refreshMs, LAST_RETRY_MS));
    this.retries = new Backoff({ firstMs: FIRST_RETRY_MS, maxMs });
    const labels = { upstream };
    parts.metrics.read(M.discovered, () => this.servers.length, labels);
    parts.metrics.read(M.discoveryFailing, () => (this.error === null ? 0 : 1), labels);
  }

  /** Resolves when the source has answered or failed once. */
  start(): Promise<void> {
    return this.ask();
  }

  stop(): void {
    this.abort.abort();
    this.timer?.cancel();
  }

  /** The addresses of a server that was found by name. Rejects if it has none. */
  resolve(host: string): Promise<string[]> {
    return resolveFound(host, this.options, this.parts, this.abort.signal);
  }

  view(): DiscoveryView {
    const { answeredMs, error } = this;
    const nowMs = this.parts.clock.mono();
    const ageMs = answeredMs === null ? null : Math.round(nowMs - answeredMs);
    return { type: this.options.type, source: this.source.where, servers: this.servers.length, ageMs, error };
  }

  private async ask(): Promise<void> {
    let againMs: number;
    try {
      const answer = await this.source.next(this.abort.signal);
      if (this.abort.signal.aborted) return;
      this.lastAnswer = answer.servers ?? this.lastAnswer;
      if (answer.servers !== null || this.error !== null) this.take(this.lastAnswer);
      this.answeredMs = this.parts.clock.mono();
      this.retries.reset();
      againMs = answer.againMs;
    } catch (error) {
      if (this.abort.signal.aborted) return;
      this.failed(errorText(error));
      againMs = this.retries.next();
    }
    this.timer = this.parts.clock.after(againMs, () => void this.ask());
  }

  private take(servers: readonly DiscoveredServer[]): void {
    if (servers.length === 0) throw new Error('the answer has no servers');
    const before = new Map(this.servers.map((server) => [server.addr, server]));
    const added = servers.filter((server) => !before.has(server.addr));
    const now = new Set(servers.map((server) => server.addr));
    const removed = this.servers.filter((server) => !now.has(server.addr));
    const changed = servers.filter((server) => isChanged(before.get(server.addr), server));
    if (this.error !== null) this.parts.log('warn', 'PXY-DISCOVERY-BACK', { upstream: this.upstream });
    this.error = null;
    if (added.length + removed.length + changed.length === 0) return;
    this.servers = servers;
    this.parts.log('info', 'PXY-DISCOVERED', {
      upstream: this.upstream,
      source: this.source.where,
      servers: servers.length,
      added: named(added),
      removed: named(removed),
      changed: named(changed),
    });
    this.onServers(servers);
  }

  private failed(error: string): void {
    if (error !== this.error) {
      const { upstream, source } = this;
      this.parts.log('warn', 'PXY-DISCOVERY', { upstream, source: source.where, kept: this.servers.length, error });
    }
    this.error = error;
  }
}

/** Keeps log lines short when many servers change at once. */
const MOST_NAMED = 10;

function named(servers: readonly DiscoveredServer[]): string[] {
  const names = servers.slice(0, MOST_NAMED).map((server) => server.addr);
  return servers.length > MOST_NAMED ? [...names, `and ${servers.length - MOST_NAMED} more`] : names;
}

function isChanged(before: DiscoveredServer | undefined, now: DiscoveredServer): boolean {
  if (before === undefined) return false;
  return (
    before.weight !== now.weight ||
    before.backup !== now.backup ||
    JSON.stringify(before.metadata) !== JSON.stringify(now.metadata)
  );
}
