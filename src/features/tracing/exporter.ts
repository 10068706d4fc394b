// Exports spans and metrics to the collector. Spans go in batches from a bounded queue, one request at a time; metrics
// as snapshots. An unreachable or busy collector is retried with backoff, honouring Retry-After.
// Refused spans and queue overflow are dropped and counted. A failed metrics export is covered by the next. Source: the
// OTLP specification, "OTLP/HTTP Response" and "Failures".

import { hostname } from 'node:os';
import { Backoff } from '../../core/base/backoff.ts';
import { sleep, type Timer } from '../../core/base/clock.ts';
import { Fifo } from '../../core/base/collections/fifo.ts';
import { type Log, limitLog } from '../../core/base/log/log.ts';
import type { Cell } from '../../core/base/metrics.ts';
import { cutText } from '../../core/base/text/cut.ts';
import { parseJson } from '../../core/base/text/json.ts';
import { HttpClient, type HttpResult } from '../../core/outbound/http.ts';
import { retryAfterMs, verdictOf } from '../../core/outbound/retry.ts';
import { TRACING_METRICS } from './metrics.ts';
import type { TracingParts, TracingSettings } from './options.ts';
import { metricsBody, type Resource, tracesBody } from './otlp.ts';
import type { Span, SpanTaker } from './span.ts';

const TRACES_PATH = '/v1/traces';
const METRICS_PATH = '/v1/metrics';
const WARN_EVERY_MS = 60_000;
const DRAIN_MS = 20;
/** Characters of the collector's response to log. */
const LONGEST_WORD = 200;
const REASONS = ['queue-full', 'refused', 'stopped'] as const;

export class Exporter implements SpanTaker {
  private readonly settings: TracingSettings;
  private readonly parts: TracingParts;
  private readonly http: HttpClient;
  private readonly resource: Resource;
  private readonly warn: Log;
  private readonly exported: Cell;
  private readonly queueFull: Cell;
  private readonly startMs: number;
  private readonly queue = new Fifo<Span>();
  /** The batch in flight or awaiting a retry. */
  private sending: readonly Span[] = [];
  private underway = false;
  private measuring = false;
  private readonly backoff = new Backoff({ firstMs: 1000, maxMs: 60_000 });
  /** The backoff timer. */
  private pause: Timer | null = null;
  private timers: Timer[] = [];
  private stopped = false;

  constructor(settings: TracingSettings, parts: TracingParts) {
    this.settings = settings;
    this.parts = parts;
    const { url, tls, proxyUrl, serviceName } = settings;
    const headers = [['content-type', 'application/json'] as const, ...settings.headers];
    this.http = new HttpClient({ url, headers, tls, proxyUrl, connections: 2, mayMove: true }, parts.clock);
    this.resource = { serviceName, version: parts.version, host: hostname(), pid: process.pid };
    this.warn = limitLog(parts.log, () => parts.clock.mono(), WARN_EVERY_MS);
    this.exported = parts.metrics.cell(TRACING_METRICS.exported);
    // Created up front: a rate needs a value before the first drop.
    const [queueFull] = REASONS.map((reason) => parts.metrics.cell(TRACING_METRICS.dropped, { reason }));
    this.queueFull = queueFull;
    for (const signal of ['traces', 'metrics']) parts.metrics.cell(TRACING_METRICS.failures, { signal });
    this.startMs = parts.clock.now();
  }

  /** Throws TRANSPORT-TLS for a certificate that cannot be read. */
  async prepare(): Promise<void> {
    this.http.prepare('tracing.tls');
  }

  start(): void {
    const { clock, metrics } = this.parts;
    const { intervalMs, metricsIntervalMs } = this.settings;
    metrics.read(TRACING_METRICS.queued, () => this.queued);
    this.timers.push(clock.every(intervalMs, () => this.flush()));
    if (metricsIntervalMs > 0) this.timers.push(clock.every(metricsIntervalMs, () => this.measure()));
  }

  get queued(): number {
    return this.queue.length + this.sending.length;
  }

  take(span: Span): void {
    if (this.stopped || this.queued >= this.settings.queue) {
      this.queueFull.value++;
      return;
    }
    this.queue.push(span);
    if (this.queue.length >= this.settings.batch) this.flush();
  }

  /** Sends the final metrics and drains the span queue until the deadline. */
  async stop(deadlineMs: number): Promise<void> {
    if (this.stopped) return;
    const { clock } = this.parts;
    const endMs = clock.mono() + deadlineMs;
    for (const timer of this.timers.splice(0)) timer.cancel();
    if (this.settings.metricsIntervalMs > 0) this.measure();
    this.flush();
    while ((this.queued > 0 || this.measuring) && this.pause === null && clock.mono() < endMs) {
      await sleep(clock, DRAIN_MS);
      this.flush();
    }
    this.stopped = true;
    this.pause?.cancel();
    this.http.close();
    if (this.queued > 0) this.drop('stopped', this.queued);
    this.queue.clear();
    this.sending = [];
  }

  // ---- inside

  private flush(): void {
    if (this.stopped || this.underway || this.pause !== null) return;
    if (this.sending.length === 0) {
      const spans: Span[] = [];
      for (let span = this.queue.shift(); span !== undefined; span = this.queue.shift()) {
        spans.push(span);
        if (spans.length === this.settings.batch) break;
      }
      if (spans.length === 0) return;
      this.sending = spans;
    }
    this.underway = true;
    void this.post(TRACES_PATH, tracesBody(this.resource, this.sending)).then((answer) => this.answered(answer));
  }

  private post(signalPath: string, body: Buffer): Promise<HttpResult> {
    const { pathname, search } = new URL(this.settings.url);
    const path = pathname.replace(/\/$/, '') + signalPath + search;
    return this.http.send({ method: 'POST', path, body, timeoutMs: this.settings.timeoutMs });
  }

  private answered(answer: HttpResult): void {
    this.underway = false;
    if (this.stopped) return;
    if (verdictOf(answer) === 'accepted') this.taken(answer);
    else {
      this.failed('traces', answer);
      if (isTemporary(answer)) {
        this.wait(answer);
        return;
      }
      this.drop('refused', this.sending.length);
    }
    this.sending = [];
    if (this.queue.length >= this.settings.batch) this.flush();
  }

  private taken({ body }: HttpResult): void {
    if (this.backoff.failures > 0) this.parts.log('warn', 'OTLP-UP', { host: this.http.host, queued: this.queued });
    this.backoff.reset();
    const refused = Math.min(this.sending.length, rejectedOf(body, 'rejectedSpans'));
    this.exported.value += this.sending.length - refused;
    if (refused > 0) {
      this.drop('refused', refused);
      this.warn('warn', 'OTLP-REFUSED', { host: this.http.host, spans: refused });
    }
  }

  private failed(signal: 'traces' | 'metrics', answer: HttpResult): void {
    this.parts.metrics.cell(TRACING_METRICS.failures, { signal }).value++;
    if (isTemporary(answer)) {
      if (this.backoff.failures === 0)
        this.warn('warn', 'OTLP-DOWN', { host: this.http.host, signal, error: answer.why });
    } else {
      const error = `${answer.why} ${cutText(answer.body.toString(), LONGEST_WORD)}`.trim();
      this.warn('warn', 'OTLP-REFUSED', { host: this.http.host, signal, error });
    }
  }

  private wait(answer: HttpResult): void {
    const { clock } = this.parts;
    this.pause = clock.after(Math.max(this.backoff.next(), retryAfterMs(answer, clock.now())), () => {
      this.pause = null;
      this.flush();
    });
  }

  private measure(): void {
    if (this.stopped || this.measuring) return;
    this.measuring = true;
    const { metrics, clock } = this.parts;
    const body = metricsBody(this.resource, metrics.all(), this.startMs, clock.now());
    const done = (answer: HttpResult): void => {
      this.measuring = false;
      if (this.stopped) return;
      if (verdictOf(answer) !== 'accepted') this.failed('metrics', answer);
      else if (rejectedOf(answer.body, 'rejectedDataPoints') > 0)
        this.warn('warn', 'OTLP-REFUSED', { host: this.http.host, signal: 'metrics' });
    };
    void this.post(METRICS_PATH, body).then(done);
  }

  private drop(reason: (typeof REASONS)[number], spans: number): void {
    this.parts.metrics.cell(TRACING_METRICS.dropped, { reason }).value += spans;
  }
}

/** OTLP forbids a retry after any other error status. */
function isTemporary(answer: HttpResult): boolean {
  return answer.failure === 'cut' || verdictOf(answer) === 'unavailable';
}

/** The number of items rejected in a partial success response. */
function rejectedOf(body: Buffer, key: 'rejectedSpans' | 'rejectedDataPoints'): number {
  const answer = parseJson(body.toString()) as { partialSuccess?: Record<string, unknown> | null } | null | undefined;
  const given = answer?.partialSuccess?.[key];
  const rejected = typeof given === 'object' ? 0 : Number(given);
  return Number.isSafeInteger(rejected) && rejected > 0 ? rejected : 0;
}
