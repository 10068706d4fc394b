// Rule metric declarations.
import type { MetricSpec } from '../../core/base/metrics.ts';

export const RULE_METRICS = {
  matched: {
    name: 'tidegate_rule_matched_total',
    text: 'Messages evaluated by a rule; with each, their items',
    type: 'counter',
    unit: 'messages',
  },
  passed: {
    name: 'tidegate_rule_passed_total',
    text: 'Messages forwarded by a rule',
    type: 'counter',
    unit: 'messages',
  },
  dropped: {
    name: 'tidegate_rule_dropped_total',
    text: 'Messages not forwarded by a rule, by reason',
    type: 'counter',
    unit: 'messages',
  },
  nulls: {
    name: 'tidegate_rule_failed_columns_total',
    text: 'Columns that a rule has left NULL, because a field was missing or an expression failed',
    type: 'counter',
    unit: 'items',
  },
  held: {
    name: 'tidegate_rule_held_messages',
    text: 'Messages that a rule holds until the interval of its throttle has passed, or their window is stored',
    type: 'gauge',
    unit: 'messages',
  },
  alarms: {
    name: 'tidegate_rule_alarms_total',
    text: 'Times that a topic has fallen silent or has spoken again, or an alarm of for has begun or ended',
    type: 'counter',
    unit: 'messages',
  },
  silent: {
    name: 'tidegate_rule_silent_topics',
    text: 'Topics that a rule with silent_for has reported as silent',
    type: 'gauge',
    unit: 'items',
  },
  readings: {
    name: 'tidegate_rule_readings_total',
    text: 'Readings that a rule has added to its windows, held as values, or tested for its alarms',
    type: 'counter',
    unit: 'messages',
  },
  untimed: {
    name: 'tidegate_rule_untimed_readings_total',
    text: 'Readings without a usable time, which have joined the open window or count by their arrival',
    type: 'counter',
    unit: 'messages',
  },
  windows: {
    name: 'tidegate_rule_windows_total',
    text: 'Windows that a rule has closed',
    type: 'counter',
    unit: 'messages',
  },
  samples: {
    name: 'tidegate_rule_samples_total',
    text: 'Samples that a rule with every has made',
    type: 'counter',
    unit: 'messages',
  },
  active: {
    name: 'tidegate_rule_active_alarms',
    text: 'Topics for which a rule with for has raised its alarm',
    type: 'gauge',
    unit: 'items',
  },
  series: {
    name: 'tidegate_rule_series',
    text: 'Topics or items for which a rule keeps windows or values',
    type: 'gauge',
    unit: 'items',
  },
} as const satisfies Record<string, MetricSpec>;
