// The keys of sparkplug, with type, default and description. To add a key, add a row here and run `make docs`.
import { block, list } from '../../gateway/config/schema/blocks.ts';
import { flag, int, size, text } from '../../gateway/config/schema/keys.ts';
import { ALWAYS, is } from '../../gateway/config/schema/when.ts';

function checkName(name: string): string | null {
  return name.slice(0, -1).includes('*') ? '* is allowed only at the end' : null;
}

export const SPARKPLUG = block(
  {
    enable: flag({
      default: false,
      restart: true,
      text: 'Track Sparkplug B edge nodes, devices and hosts, and decode their metrics for rules.',
      when: ALWAYS,
    }),
    host_id: text({
      default: null,
      restart: true,
      text: 'Act as a host application: publish STATE under this id. Absent = publish none.',
      example: 'tidegate',
      check: (id) => (/^[^/+#\p{Cc}]{1,256}$/u.test(id) ? null : 'one topic level without + or # expected'),
      when: ALWAYS,
    }),
    request_rebirth: flag({
      default: false,
      text: 'Ask an edge node for its births after a gap in seq, or data that no birth has declared.',
      when: ALWAYS,
    }),
    certificates: flag({
      default: false,
      text: 'Retain the latest births below $sparkplug/certificates/.',
      when: ALWAYS,
    }),
    export_metrics: list(text({ text: 'Name of a metric.', check: checkName }), {
      single: true,
      text: 'Sparkplug metrics whose values are exported to Prometheus; a trailing * matches any suffix.',
      example: ['temperature', 'Motor/*'],
      when: ALWAYS,
    }),
    max_series: int({
      default: 2000,
      max: 100_000,
      text: 'Maximum number of exported states, and of exported values. 0 = none.',
      when: ALWAYS,
    }),
    max_memory: size({
      default: '32MB',
      min: 16_384,
      text: 'Memory for edge nodes, devices and their metrics.',
      when: ALWAYS,
    }),
    max_payload: size({
      default: '1MB',
      min: 1024,
      text: 'Larger Sparkplug messages are delivered but not decoded.',
      when: ALWAYS,
    }),
  },
  { unknown: 'error', text: 'Sparkplug B: docs/features/sparkplug.md.', when: is('enable', true) },
);
