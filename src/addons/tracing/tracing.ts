// SEAM of tracing/: exports message traces and metrics to an OpenTelemetry collector. Built by gateway/tracing.ts,
// loaded only when `tracing` is configured. Never blocks the broker: the span queue is bounded, and overflow is dropped
// and counted. Exports topics and client ids, but never payloads. Sources: OTLP 1.x over HTTP with JSON;
// OpenTelemetry's messaging conventions; docs/tracing.md.
//
// Map (made by `make docs`):
//   exporter.ts  Exports spans and metrics to the collector
//   metrics.ts   Metric declarations of tracing/
//   otlp.ts      Spans and metrics as OTLP JSON (ExportTraceServiceRequest, ExportMetricsServiceRequest)
//   sampler.ts   Samples messages for tracing and creates their spans
//   span.ts      A span: one step of a traced message, awaiting export
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import type { Metrics } from '../../base/metrics.ts';
import type { Service } from '../../base/service.ts';
import type { ClientTls } from '../../base/tls-files.ts';
import type { Sent } from '../../broker/delivery/delivery.ts';
import type { RouteTracer } from '../../broker/router/router.ts';
import type { Given, TracingConfig } from '../../config/config.ts';
import { Exporter } from './exporter.ts';
import { Sampler } from './sampler.ts';

/** The keys of config/schema/tracing.ts. */
export type TracingSettings = Given<Omit<TracingConfig, 'tls'>> & { readonly tls: ClientTls | null };

export interface TracingParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly version: string;
}

export class Tracing implements Service {
  private readonly exporter: Exporter;
  private readonly sampler: Sampler;

  constructor(settings: TracingSettings, parts: TracingParts) {
    this.exporter = new Exporter(settings, parts);
    this.sampler = new Sampler(settings, parts, this.exporter);
  }

  /** Call before start(). Throws TRANSPORT-TLS for an unreadable certificate. */
  prepare(): Promise<void> {
    return this.exporter.prepare();
  }

  /** The sampler, for the router. */
  get tracer(): RouteTracer {
    return this.sampler;
  }

  /** Returns the callback that records deliveries to one client. */
  sentFor(clientId: string): Sent {
    return (publication, qos, retain) => this.sampler.sent(clientId, publication, qos, retain);
  }

  async start(): Promise<void> {
    this.exporter.start();
  }

  stop(deadlineMs: number): Promise<void> {
    return this.exporter.stop(deadlineMs);
  }
}
