// Definitions of the proxy's metrics: name, text, type, unit. Cells are made by proxies.ts, entrance.ts and
// upstream/pool.ts. Labels are configured names and fixed words, never client input.
import type { MetricSpec } from '../../core/base/metrics.ts';

function counter(name: string, text: string, unit: MetricSpec['unit']): MetricSpec {
  return { name: `tidegate_proxy_${name}_total`, text, type: 'counter', unit };
}
function gauge(name: string, text: string, unit: MetricSpec['unit']): MetricSpec {
  return { name: `tidegate_proxy_${name}`, text, type: 'gauge', unit };
}

export const PROXY_METRICS = {
  accepted: counter('connections', 'Client connections opened', 'connections'),
  active: gauge('active', 'Open client connections', 'connections'),
  refused: counter('refused', 'Connections that reached no server, by status of the access log', 'connections'),
  closed: counter('closed', 'Sessions that have ended, by reason', 'connections'),
  bytes: counter('bytes', 'Bytes received from and sent to clients', 'bytes'),
  rewritten: counter('rewritten', 'CONNECT packets that were rewritten', 'packets'),
  connack: counter('connack', 'Server responses to CONNECT, by reason code', 'packets'),
  filtered: counter('filtered', 'Packets blocked by a filter, by kind', 'packets'),
  topicSessions: gauge('topic_sessions', 'Server sessions opened for routing by topic', 'connections'),
  topicLost: counter(
    'topic_sessions_lost',
    'Sessions with servers that ended while their client was connected',
    'connections',
  ),
  topicRefused: counter('topic_refused', 'PUBLISH and SUBSCRIBE packets not forwarded to any server', 'packets'),
  topicForeign: counter(
    'topic_foreign',
    'Server messages dropped because their topic belongs to another upstream',
    'packets',
  ),
  datagramsDropped: counter('datagrams_dropped', 'UDP datagrams that were not forwarded, by reason', 'packets'),
  logLost: counter('access_log_lost', 'Lines of access logs that could not be written', 'items'),
} as const;

export const UPSTREAM_METRICS = {
  connections: gauge('upstream_connections', 'Connections to the servers of a pool', 'connections'),
  usable: gauge('upstream_usable', 'Servers in a pool that currently accept connections', 'items'),
  sticky: gauge('upstream_sticky', 'Keys in the sticky table of a pool', 'items'),
  connects: counter('upstream_connects', 'Connections made to servers', 'connections'),
  failures: counter('upstream_failures', 'Connections to servers that failed', 'connections'),
  discovered: gauge('upstream_discovered', 'Servers that discovery has found for a pool', 'items'),
  discoveryFailing: gauge(
    'upstream_discovery_failing',
    '1 if the last discovery response was unusable, else 0',
    'items',
  ),
  checks: counter('upstream_checks', 'Health checks, by result', 'items'),
} as const;
