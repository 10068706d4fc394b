// The part that sends traces and metrics to an OpenTelemetry collector. Without it, the broker uses the plain router.
// Its settings require a restart.

import { version } from '../../../core/base/version.ts';
import type { PartWiring } from '../../../gateway/feature-parts.ts';
import type { Part, Prepared, Transition } from '../../../gateway/lifecycle.ts';
import { Tracing } from '../tracing.ts';

export class TracingPart implements Part {
  readonly name = 'tracing';
  private readonly wiring: PartWiring;
  private service: Tracing | null = null;

  constructor(wiring: PartWiring) {
    this.wiring = wiring;
  }

  /** Throws TRANSPORT-TLS for a certificate that cannot be read. */
  async prepare({ before, next }: Transition): Promise<Prepared> {
    const config = next.config.tracing;
    if (before !== null || config === null) return {};
    const service = new Tracing(config, { ...this.wiring, version });
    await service.prepare();
    // With metrics only, the broker needs no changes.
    if (config.ratio > 0 || config.parents) {
      const { TracedRoutes } = await import('./traced-routes.ts');
      this.wiring.offers.engineOptions = {
        newRoutes: (journal, clock, ledger, topics) => new TracedRoutes(journal, clock, ledger, service.tracer, topics),
        sentFor: ({ clientId }) => service.sentFor(clientId),
      };
    }
    return {
      commit: () => {
        this.service = service;
        return service.start();
      },
    };
  }

  async stop(deadlineMs: number): Promise<void> {
    await this.service?.stop(deadlineMs);
    this.service = null;
  }
}
