// Wires up the HTTP servers: console and REST API (http_server), Prometheus (metrics). Loaded by gateway.ts when one is
// configured. Adapts the running gateway to the seam of console/, which makes all authorization decisions.

import { hostname } from 'node:os';
import type { SparkplugAccess } from '../addons/sparkplug/sparkplug.ts';
import type { Clock } from '../base/clock.ts';
import type { Ledger } from '../base/ledger.ts';
import type { Log } from '../base/log.ts';
import type { LogTail } from '../base/log-tail.ts';
import type { Metrics } from '../base/metrics.ts';
import { snakeKeys } from '../base/snake-keys.ts';
import type { Turn } from '../base/turn.ts';
import { version } from '../base/version.ts';
import type { Config, HttpServerConfig, MetricsConfig } from '../config/config.ts';
import type { CertificateView, JsonObject, LogTailView } from '../console/console.ts';
import type { HttpServer } from '../console/http/server.ts';
import type { ProcessMetrics } from '../console/metrics/process.ts';
import type { Proxies } from '../proxy/proxies.ts';
import type { ArchiveWiring } from './archive.ts';
import { explainer } from './explain.ts';
import { httpSettings, loginsPath, metricsSettings, sessionLimits } from './options.ts';
import type { Part, Running, RunningConfig } from './running.ts';

export interface WebParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly ledger: Ledger;
  readonly turn: Turn;
  /** null if no log lines are kept for display. */
  readonly tail: LogTail | null;
  readonly current: RunningConfig;
  readonly running: Running;
  /** Started parts are appended here; the owner stops them in reverse order. */
  readonly started: Part[];
  /** null while no proxy is configured; a reload may add one. */
  readonly proxies: () => Proxies | null;
  /** Whether everything has been started and nothing is being stopped. */
  readonly ready: () => boolean;
  /** Folder of the control socket; null = no socket. */
  readonly controlFolder: string | null;
  readonly certificates: () => readonly CertificateView[];
  /** null: no history is kept. */
  readonly past: () => ArchiveWiring | null;
  readonly sparkplug: SparkplugAccess;
}

/** The sampled metrics that are monotonic counters. */
const COUNTERS = [
  'received',
  'sent',
  'dropped',
  'received_bytes',
  'sent_bytes',
  'connects',
  'refused',
  'denied',
] as const;

/** Bound addresses of the configured servers. */
export interface WebAddresses {
  readonly http?: string;
  readonly metrics?: string;
}

export class Web {
  private readonly parts: WebParts;
  private server: HttpServer | null = null;

  constructor(parts: WebParts) {
    this.parts = parts;
  }

  /** Reloads certificates and keys. */
  async reload(): Promise<void> {
    await this.server?.reload();
  }

  /** Starts http_server and metrics, if configured. Throws TRANSPORT-BIND when an address is in use. */
  async start(config: Config): Promise<WebAddresses> {
    const { clock, log, metrics, turn, current, started } = this.parts;
    const addresses: { http?: string; metrics?: string } = {};
    const { ProcessMetrics } = await import('../console/metrics/process.ts');
    const { latencyHistogram } = await import('../console/metrics/latency.ts');
    turn.measure(clock, latencyHistogram(metrics));
    const processMetrics = new ProcessMetrics(metrics, clock, version);
    await processMetrics.start();
    started.push({ name: 'process metrics', stop: () => processMetrics.stop() });
    const { matchesHash, requireHashes } = await import('./web-hash.ts');
    await requireHashes(config.httpServer);
    if (config.httpServer !== null) addresses.http = await this.startConsole(config.httpServer, processMetrics);
    if (config.metrics !== null) {
      const { MetricsServer } = await import('../console/metrics/server.ts');
      const first: MetricsConfig = config.metrics;
      const settings = () => metricsSettings(first, current.config.httpServer);
      const server = new MetricsServer({ clock, log, metrics, settings, matchesHash });
      await server.start();
      started.push({ name: 'metrics', stop: (deadlineMs) => server.stop(deadlineMs) });
      addresses.metrics = server.address;
    }
    return addresses;
  }

  private async startConsole(first: HttpServerConfig, processMetrics: ProcessMetrics): Promise<string> {
    const { clock, log, metrics, current, running, started, ready } = this.parts;
    const { broker, control, access, listeners } = running;
    const { HttpServer } = await import('../console/http/server.ts');
    const { loadPages } = await import('../console/http/pages.ts');
    const { configKeys } = await import('./keys.ts');
    const { documentSchemas } = await import('./key-schema.ts');
    const { storeView } = await import('./store-view.ts');
    const { makeHash, matchesHash } = await import('./web-hash.ts');
    const server = new HttpServer(
      {
        version,
        nodeName: hostname(),
        clock,
        log,
        metrics,
        broker,
        ledger: this.parts.ledger,
        bridges: control,
        rules: running.rules,
        accounts: () => running.accounts.control(),
        followAccounts: (note) =>
          running.accounts.follow(({ by, done }) => {
            if (by?.via !== 'mqtt') return;
            for (const { command, name } of done) note(by, `${command} ${name}`.trimEnd());
          }),
        config: { ...current.control(), keys: configKeys },
        security: () => access.view(),
        explain: explainer(broker, access, () => sessionLimits(current.config).sessionOwner),
        proxy: {
          upstreams: () => this.proxyViews(),
          drain: (upstream, name, on) =>
            this.parts.proxies()?.drain(upstream, name, on) ? { ok: true } : { ok: false, why: 'missing' },
        },
        logTail: this.logLines(),
        store: () => storeView(metrics, current.config.persistence),
        pages: await loadPages(),
        ready,
        controlFolder: this.parts.controlFolder,
        certificates: this.parts.certificates,
        loginsFile: loginsPath(current.config),
        sparkplug: this.parts.sparkplug,
        httpsContext: async (tls) => (await import('../transport/tls/https.ts')).httpsContext(tls),
        past: () => this.parts.past()?.control() ?? null,
        documents: documentSchemas,
        listening: () => listeners.openCount >= current.config.listeners.length,
        settings: () => httpSettings(first, current.lastHttpServer ?? first),
        matchesHash,
        makeHash,
      },
      processMetrics,
    );
    await server.start();
    this.parts.past()?.sample({ counters: COUNTERS, look: () => server.figures() });
    this.server = server;
    started.push({ name: 'http_server', stop: (deadlineMs) => server.stop(deadlineMs) });
    return server.address;
  }

  private proxyViews(): JsonObject[] {
    return snakeKeys(this.parts.proxies()?.upstreams() ?? []) as JsonObject[];
  }

  private logLines(): LogTailView | null {
    const { tail } = this.parts;
    if (tail === null) return null;
    const plain = (line: ReturnType<LogTail['recent']>[number]) => ({
      ...line,
      fields: JSON.parse(JSON.stringify(line.fields)) as JsonObject,
    });
    return {
      recent: (limit) => tail.recent(limit).map(plain),
      follow: (handler) => tail.follow((line) => handler(plain(line))),
    };
  }
}
