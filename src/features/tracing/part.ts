// The part that sends traces and metrics to an OpenTelemetry collector. Unless `tracing` is configured,
// features/tracing/ is not loaded and the broker uses the plain router. Its settings require a restart.

import { version } from '../../core/base/version.ts';
import type { EngineOptions } from '../../core/broker/base.ts';
import type { Common, Part, Prepared, Transition } from '../../gateway/lifecycle.ts';
import type { Tracing } from './tracing.ts';

export class TracingPart implements Part {
  readonly name = 'tracing';
  /** For the native engine. */
  options: Pick<EngineOptions, 'newRoutes' | 'sentFor'> = {};
  private readonly common: Common;
  private service: Tracing | null = null;

  constructor(common: Common) {
    this.common = common;
  }

  /** Throws TRANSPORT-TLS for a certificate that cannot be read. */
  async prepare({ before, next }: Transition): Promise<Prepared> {
    const config = next.config.tracing;
    if (before !== null || config === null) return {};
    const { Tracing } = await import('./tracing.ts');
    const service = new Tracing(config, { ...this.common, version });
    await service.prepare();
    // With metrics only, the broker needs no changes.
    if (config.ratio > 0 || config.parents) {
      const { TracedRoutes } = await import('../../core/broker/router/traced-routes.ts');
      this.options = {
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
