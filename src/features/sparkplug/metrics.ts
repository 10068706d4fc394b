// Declarations of the gateway's own Sparkplug metrics, and the problems it counts.
import type { MetricSpec } from '../../core/base/metrics.ts';

export const PROBLEMS = [
  'unreadable',
  'no-birth',
  'sequence',
  'unknown-metric',
  'old-death',
  'memory',
  'not-published',
] as const;
export type SparkplugProblem = (typeof PROBLEMS)[number];

export const SPARKPLUG_METRICS = {
  messages: {
    name: 'tidegate_sparkplug_messages_total',
    text: 'Sparkplug messages seen, by type',
    type: 'counter',
    unit: 'messages',
  },
  problems: {
    name: 'tidegate_sparkplug_problems_total',
    text: 'Sparkplug messages that could not be tracked, by reason',
    type: 'counter',
    unit: 'messages',
  },
  known: { name: 'tidegate_sparkplug_known', text: 'Edge nodes and devices, by state', type: 'gauge', unit: 'items' },
  evicted: {
    name: 'tidegate_sparkplug_evicted_total',
    text: 'Edge nodes and devices evicted while not online, to stay within max_memory',
    type: 'counter',
    unit: 'items',
  },
  online: {
    name: 'tidegate_sparkplug_online',
    text: '1 from the birth of an edge node or device to its death, then 0',
    type: 'gauge',
    unit: 'none',
  },
  host: {
    name: 'tidegate_sparkplug_host_online',
    text: '1 while the STATE of a host application is online, else 0',
    type: 'gauge',
    unit: 'none',
  },
  value: {
    name: 'tidegate_sparkplug_value',
    text: 'Latest value of a metric that export_metrics names, while its edge node or device is online',
    type: 'gauge',
    unit: 'none',
  },
  omitted: {
    name: 'tidegate_sparkplug_series_omitted_total',
    text: 'Series that were not exported because of max_series',
    type: 'counter',
    unit: 'items',
  },
} as const satisfies Record<string, MetricSpec>;
