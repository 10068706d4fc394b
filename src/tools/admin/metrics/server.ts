// The `metrics` server: one Prometheus page on its own address, using plain node:http. Serves only /metrics. With auth
// = basic it requires the credentials of http_server.
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { Clock } from '../../../core/base/clock.ts';
import { errorText } from '../../../core/base/errors.ts';
import type { Log } from '../../../core/base/log/log.ts';
import type { Metrics } from '../../../core/base/metrics.ts';
import type { Service } from '../../../core/base/service.ts';
import { WebAccess } from '../access/access.ts';
import type { HttpSettings, MatchesHash, MetricsSettings } from '../admin.ts';
import { type Answer, type ErrorId, fail } from '../http/answer.ts';
import { send } from '../http/app.ts';
import { discardBody } from '../http/body.ts';
import { addressText, Listening, SERVER_OPTIONS } from '../http/listening.ts';
import { oneAtATime } from '../http/pipelining.ts';
import { PROMETHEUS_TYPE, renderMetrics } from './prometheus.ts';

/** Scrapers keep one connection each. */
const MAX_CONNECTIONS = 64;

export interface MetricsServerOptions {
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  settings(): MetricsSettings;
  readonly matchesHash?: MatchesHash;
}

/** Adapts the metrics settings for access/access.ts; only `auth` can make the server open. */
function asHttp({ host, port, users }: MetricsSettings): HttpSettings {
  return { host, port, users, tls: null, maxBodyBytes: 0, maxRequests: 0, authType: 'basic', jwt: null };
}

export class MetricsServer implements Service {
  private readonly options: MetricsServerOptions;
  private readonly access: WebAccess;
  private listening: Listening | null = null;

  constructor(options: MetricsServerOptions) {
    this.options = options;
    const { clock, log, metrics, matchesHash } = options;
    this.access = new WebAccess(() => asHttp(options.settings()), clock, log, metrics, matchesHash);
  }

  /** "127.0.0.1:9100" once started, with the real port. */
  get address(): string {
    return addressText(this.options.settings().host, this.port);
  }

  /** 0 while not started. */
  get port(): number {
    return this.listening?.port ?? 0;
  }

  async start(): Promise<void> {
    const { host, port } = this.options.settings();
    const server = createServer(
      SERVER_OPTIONS,
      oneAtATime((incoming, outgoing) => {
        outgoing.on('error', () => {});
        this.answer(incoming)
          .catch((error: unknown) => this.internal(error))
          .then((answer) => this.finish(answer, incoming, outgoing))
          .catch(() => outgoing.destroy());
      }),
    );
    this.listening = await Listening.open(server, host, port, 'metrics', MAX_CONNECTIONS);
    this.options.log('info', 'WEB-UP', { address: this.address, metrics: true });
  }

  async stop(deadlineMs: number): Promise<void> {
    const { listening } = this;
    this.listening = null;
    await listening?.close(deadlineMs);
  }

  private async answer(incoming: IncomingMessage): Promise<Answer<ErrorId>> {
    const path = (incoming.url ?? '').split('?', 1)[0];
    if (path !== '/metrics' && path !== '/') return fail('path');
    if (incoming.method !== 'GET' && incoming.method !== 'HEAD') return fail('method', undefined, '', { allow: 'GET' });
    const { auth, users } = this.options.settings();
    if (auth === 'basic') {
      // Without users, refuse everyone.
      if (users.length === 0) return fail('anonymous');
      const asking = { headers: incoming.headers, remote: incoming.socket.remoteAddress ?? '', secure: false };
      const caller = await this.access.admit(asking, false);
      if ('status' in caller) return caller;
    }
    return { status: 200, contentType: PROMETHEUS_TYPE, body: renderMetrics(this.options.metrics) };
  }

  private internal(error: unknown): Answer<ErrorId> {
    this.options.log('error', 'WEB-FAILED', { error: errorText(error) });
    return fail('internal');
  }

  private finish(answer: Answer<ErrorId>, incoming: IncomingMessage, outgoing: ServerResponse): void {
    // No request here should have a body.
    if (!incoming.complete) outgoing.shouldKeepAlive = false;
    discardBody(incoming, this.options.clock);
    send(outgoing, answer, null);
  }
}
