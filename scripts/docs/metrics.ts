// docs/reference/metrics.md: every metric with its type, labels and meaning. Called by docs.ts. A gateway with
// all features is started on loopback ports; the page lists its registry. Series that only appear with traffic or with
// a lazily loaded engine are added from their tables.

import { HOOK_FAILURES } from '../../src/core/auth/hooks.ts';
import type { MetricSpec } from '../../src/core/base/metrics.ts';
import { BRIDGE_METRICS } from '../../src/core/bridge/counters.ts';
import { UNPACK_METRICS } from '../../src/core/broker/admission/unpacker.ts';
import { PAYLOAD_CHECKS } from '../../src/core/broker/policy/payload.ts';
import { QUOTA_COUNTER } from '../../src/core/broker/policy/quota.ts';
import { REDIS_METRICS } from '../../src/features/aedes/metrics.ts';
import { PLUGIN_CALLS, PLUGIN_TIME } from '../../src/features/plugins/plugins.ts';
import { PROXY_METRICS, UPSTREAM_METRICS } from '../../src/features/proxy/metrics.ts';
import { RULE_METRICS } from '../../src/features/rules/metrics.ts';
import { SITE_METRICS } from '../../src/features/sites/collector.ts';
import { SPARKPLUG_METRICS } from '../../src/features/sparkplug/metrics.ts';
import { CLUSTER_METRICS } from '../../src/features/standby/part/metrics.ts';
import { TABLE_METRICS } from '../../src/features/tables/table.ts';
import { TRACING_METRICS } from '../../src/features/tracing/metrics.ts';
import { WEBHOOK_METRICS } from '../../src/features/webhook/webhook.ts';
import { CERTIFICATE_METRICS } from '../../src/gateway/certificates.ts';
import type { Gateway } from '../../src/gateway/gateway.ts';
import { withGateway } from './sample-gateway.ts';

/** Labels of series that the gateway below does not create. */
const LABELS: Readonly<Record<string, readonly string[]>> = {
  [BRIDGE_METRICS.dropped.name]: ['bridge', 'type', 'rule', 'reason'],
  [BRIDGE_METRICS.refused.name]: ['bridge', 'type', 'reason'],
  [BRIDGE_METRICS.replies.name]: ['bridge', 'type', 'kind'],
  [PROXY_METRICS.closed.name]: ['proxy', 'reason'],
  [PROXY_METRICS.datagramsDropped.name]: ['proxy', 'reason'],
  [PROXY_METRICS.connack.name]: ['proxy', 'code'],
  [SPARKPLUG_METRICS.online.name]: ['group', 'node', 'device'],
  [SPARKPLUG_METRICS.value.name]: ['group', 'node', 'device', 'metric'],
  ...Object.fromEntries(Object.values(SITE_METRICS).map(({ name }) => [name, ['site']])),
  ...Object.fromEntries(Object.values(TABLE_METRICS).map(({ name }) => [name, ['table']])),
  [TABLE_METRICS.dropped.name]: ['table', 'reason'],
  [CERTIFICATE_METRICS.expires.name]: ['key'],
  [HOOK_FAILURES.name]: ['hook', 'why'],
  [PAYLOAD_CHECKS.name]: ['check', 'outcome'],
  [QUOTA_COUNTER.name]: ['quota', 'what', 'outcome'],
  [PLUGIN_CALLS.name]: ['plugin', 'hook'],
  [PLUGIN_TIME.name]: ['plugin', 'hook'],
};

const CONF = `listeners.tcp { bind = "127.0.0.1:0" }
persistence { enable = true, path = "{dir}/store.db" }
auth { allow_anonymous = true }
http_server { ip_addr = "127.0.0.1", port = 0, username = admin, password = secret }
webhook { enable = true, url = "http://127.0.0.1:1/" }
tracing { url = "http://127.0.0.1:1", metrics_interval = 0 }
sparkplug { enable = true, host_id = h }
bridges.nng {
  pub.a { enable = true, pub_url = "inproc://a", forwards = [ { local_topic = "a/#" } ] }
  sub.b { enable = true, sub_url = "inproc://b", subscription = [ { remote_topic = "b", local_topic = "b" } ] }
}
bridges.mqtt.c { server = "mqtt-tcp://127.0.0.1:1", enable = true, forwards = [ { local_topic = "c/#" } ] }
record { topics = ["r/#"] }
rules.r { from = "r/#", silent_for = 1h, to = "s" }
upstreams.u { servers = [ { addr = "127.0.0.1:1" } ], health { type = tcp } }
proxy.p { bind = "127.0.0.1:0", default = u }
`;

interface Row {
  readonly spec: MetricSpec;
  readonly labels: readonly string[];
}

function collect(gateway: Gateway): Row[] {
  const rows = new Map<string, Row>();
  for (const { spec, series, histograms } of gateway.metrics.all()) {
    const labels = [...series.values(), ...histograms.values()].flatMap((one) => Object.keys(one.labels));
    rows.set(spec.name, { spec, labels: [...new Set(labels)] });
  }
  const tables = [
    CERTIFICATE_METRICS,
    CLUSTER_METRICS,
    BRIDGE_METRICS,
    RULE_METRICS,
    WEBHOOK_METRICS,
    TABLE_METRICS,
    TRACING_METRICS,
    SPARKPLUG_METRICS,
    SITE_METRICS,
    PROXY_METRICS,
    UPSTREAM_METRICS,
    REDIS_METRICS,
    UNPACK_METRICS,
    { HOOK_FAILURES, PAYLOAD_CHECKS, QUOTA_COUNTER, PLUGIN_CALLS, PLUGIN_TIME },
  ];
  for (const spec of tables.flatMap((table): MetricSpec[] => Object.values(table)))
    if (!rows.has(spec.name)) rows.set(spec.name, { spec, labels: LABELS[spec.name] ?? [] });
  return [...rows.values()].sort((a, b) => (a.spec.name < b.spec.name ? -1 : 1));
}

function line({ spec, labels }: Row): string {
  const names = labels.map((label) => `\`${label}\``).join(', ');
  return `| \`${spec.name}\` | ${spec.type} | ${names} | ${spec.text.replace(/\.$/, '')} |`;
}

export async function metricsMarkdown(): Promise<string> {
  const rows = await withGateway(CONF, collect);
  return `# Metrics

Made from the registry in the code by \`make docs\`. \`/metrics\` of \`http_server\` and of \`metrics\` serves them for Prometheus; REST and
the console show the same figures. Metrics of parts that are not configured (bridges, rules, proxies, webhook, tables, store, Redis) are absent.

| name | type | labels | |
|---|---|---|---|
${rows.map(line).join('\n')}
`;
}
