// Wires up traces and metrics for an OpenTelemetry collector. Called by gateway.ts. Unless `tracing` is configured,
// tracing/ is not loaded and the broker uses the plain router.

import type { TracingParts } from '../addons/tracing/options.ts';
import type { Tracing } from '../addons/tracing/tracing.ts';
import type { EngineOptions } from '../broker/base.ts';
import type { TracingConfig } from '../config/config.ts';

export interface StartedTracing {
  readonly service: Tracing;
  /** For the native engine. */
  readonly options: Pick<EngineOptions, 'newRoutes' | 'sentFor'>;
}

/** Throws TRANSPORT-TLS for a certificate that cannot be read. */
export async function startTracing(config: TracingConfig | null, parts: TracingParts): Promise<StartedTracing | null> {
  if (config === null) return null;
  const { Tracing } = await import('../addons/tracing/tracing.ts');
  const service = new Tracing(config, parts);
  await service.prepare();
  await service.start();
  // Metrics only: the broker needs no changes.
  if (config.ratio === 0 && !config.parents) return { service, options: {} };
  const { TracedRoutes } = await import('../broker/router/traced-routes.ts');
  return {
    service,
    options: {
      newRoutes: (journal, clock, ledger) => new TracedRoutes(journal, clock, ledger, service.tracer),
      sentFor: ({ clientId }) => service.sentFor(clientId),
    },
  };
}
