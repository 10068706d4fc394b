// Metrics specific to the aedes engine with Redis. Used by redis.ts and engine.ts.
import type { MetricSpec } from '../../core/base/metrics.ts';

export const REDIS_METRICS = {
  connections: {
    name: 'tidegate_redis_connections',
    text: 'Connections to Redis that are up, of the three a shared broker needs',
    type: 'gauge',
    unit: 'connections',
  },
  unshared: {
    name: 'tidegate_publish_unshared_total',
    text: 'Messages not relayed to the other gateways because Redis was unreachable',
    type: 'counter',
    unit: 'messages',
  },
  inStep: {
    name: 'tidegate_redis_in_step',
    text: 'Whether subscriptions are in sync with Redis; while 0, nothing is acknowledged',
    type: 'gauge',
    unit: 'none',
  },
} as const satisfies Record<string, MetricSpec>;
