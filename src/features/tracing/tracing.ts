// Sends traces of messages, and metrics, to an OpenTelemetry collector. Begin with sampler.ts, which makes the spans,
// and exporter.ts, which sends them. It never blocks the broker: spans that do not fit into its queue are dropped and
// counted. Topics and client ids are exported, but payloads are not.
// Sources: OTLP 1.x over HTTP with JSON; OpenTelemetry's messaging conventions; docs/features/tracing.md.
import type { Service } from '../../core/base/service.ts';
import type { Sent } from '../../core/broker/delivery/delivery.ts';
import type { RouteTracer } from '../../core/broker/router/router.ts';
import { Exporter } from './exporter.ts';
import type { TracingParts, TracingSettings } from './options.ts';
import { Sampler } from './sampler.ts';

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
