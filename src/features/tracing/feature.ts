// Sends traces and metrics to an OpenTelemetry collector.

import { HARMLESS } from '../../gateway/config/schema/access.ts';
import { withAccess } from '../../gateway/config/schema/blocks.ts';
import type { Feature } from '../feature.ts';
import { buildTracing, TRACING, type TracingConfig } from './keys.ts';

const MESSAGES = {
  'OTLP-DOWN': 'the OpenTelemetry collector is not responding; spans are queued',
  'OTLP-UP': 'the OpenTelemetry collector has recovered',
  'OTLP-REFUSED': 'the OpenTelemetry collector rejected an export',
};

const SECTIONS = { tracing: withAccess(HARMLESS, TRACING) };

export const TRACING_FEATURE: Feature = {
  name: 'tracing',
  log: { texts: MESSAGES },
  keys: { after: 'metrics', sections: SECTIONS, build: (root, sink) => ({ tracing: buildTracing(root, sink) }) },
  parts: [
    {
      name: 'tracing',
      stage: 'observer',
      isUsed: ({ tracing }) => tracing !== null,
      load: async (wiring) => new (await import('./part/part.ts')).TracingPart(wiring),
    },
  ],
};

declare module '../../core/base/declared.ts' {
  interface DeclaredMessages extends Readonly<typeof MESSAGES> {}
  interface DeclaredSections extends Readonly<typeof SECTIONS> {}
  interface DeclaredConfig {
    readonly tracing: TracingConfig | null;
  }
}
