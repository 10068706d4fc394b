// The settings and dependencies that sampler and exporter share. Types only.
import type { Clock } from '../../core/base/clock.ts';
import type { Log } from '../../core/base/log/log.ts';
import type { Metrics } from '../../core/base/metrics.ts';
import type { ClientTls } from '../../core/base/net/tls-files.ts';
import type { Given } from '../../gateway/config/config.ts';
import type { TracingConfig } from './keys.ts';

/** The keys of keys.ts. */
export type TracingSettings = Given<Omit<TracingConfig, 'tls'>, 'proxyUrl'> & { readonly tls: ClientTls | null };

export interface TracingParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly version: string;
}
