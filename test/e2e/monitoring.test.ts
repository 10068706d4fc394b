// The Grafana dashboard and the alert rules of etc/: they name only metrics that a gateway has, and promtool accepts
// them.
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { connectAsync } from 'mqtt';
import { expect, test } from 'vitest';
import { SITE_METRICS } from '../../src/features/sites/collector.ts';
import { CLUSTER_METRICS } from '../../src/features/standby/part/metrics.ts';
import { CERTIFICATE_METRICS } from '../../src/gateway/certificates.ts';
import { renderMetrics } from '../../src/tools/admin/metrics/prometheus.ts';
import { tempFolder } from '../harness/folders.ts';
import { testGateway } from '../harness/gateway.ts';

const etc = path.join(import.meta.dirname, '../../etc');
const rules = path.join(etc, 'prometheus/tidegate.rules.yml');
const promtool = spawnSync('promtool', ['--version']).status === 0;

const folder = tempFolder();

const CONF = `
listeners.tcp { bind = "127.0.0.1:0" }
http_server { ip_addr = "127.0.0.1", port = 0 }
persistence { path = "${path.join(folder, 'store')}" }
bridges.nng.pub.out { enable = true, pub_url = "tcp://127.0.0.1:0", forwards = [ { local_topic = "a/#" } ] }
bridges.nng.sub.in { enable = true, sub_url = "tcp://127.0.0.1:0", subscription = [ { remote_topic = "a" } ] }
bridges.mqtt.cloud { server = "mqtt-tcp://127.0.0.1:1", forwards = [ { local_topic = "b/#" } ] }
record { topics = ["a/#"] }
webhook { url = "http://127.0.0.1:1/", events = [ { event = on_client_connack } ] }
tables.rows.path = "${path.join(folder, 'rows.db')}"
upstreams.pool { servers = [ { addr = "127.0.0.1:1" } ], health { type = tcp } }
proxy.front { bind = "127.0.0.1:0", default = "pool" }
`;

/** Metric names in expressions, except those that Prometheus generates itself. */
function namesIn(text: string): Set<string> {
  return new Set(text.match(/\b(?:tidegate|process|nodejs)_[a-z0-9_]+/g) ?? []);
}

function panelExpressions(): string[] {
  const dashboard = JSON.parse(readFileSync(path.join(etc, 'grafana/tidegate.json'), 'utf8'));
  return dashboard.panels.flatMap((panel: { targets?: { expr: string }[] }) =>
    (panel.targets ?? []).map(({ expr }) => expr),
  );
}

test('dashboard and rules name metrics that the gateway has', async () => {
  const gateway = await testGateway(CONF);
  // A bridge's drop series appear with the first drop; a server's first health check runs shortly after the start.
  const client = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`);
  await client.publishAsync('a/1', 'nobody is there', { qos: 1 });
  await client.endAsync();
  const names = (): Set<string> => namesIn(renderMetrics(gateway.gateway.metrics));
  await expect.poll(() => [...names()]).toContain('tidegate_proxy_upstream_checks_total');
  // Only present if a certificate is configured; covered by test/gateway/certificates.test.ts.
  const known = names().add(CERTIFICATE_METRICS.expires.name);
  // Only present with a standby; covered by standby.test.ts.
  for (const { name } of Object.values(CLUSTER_METRICS)) known.add(name);
  // Only present once a site has reported; covered by test/features/sites/reports.test.ts.
  for (const { name } of Object.values(SITE_METRICS)) known.add(name);
  await gateway.stop();
  const expressions = panelExpressions();
  expect(expressions.length).toBeGreaterThan(50);
  const alerts = [...readFileSync(rules, 'utf8').matchAll(/expr: (.*)/g)].map(([, expr]) => expr);
  expect(alerts.length).toBeGreaterThan(15);
  const used = namesIn([...expressions, ...alerts].join('\n'));
  expect([...used].filter((name) => !known.has(name))).toEqual([]);
});

test('dashboard panels have unique ids and do not overlap', () => {
  const { panels } = JSON.parse(readFileSync(path.join(etc, 'grafana/tidegate.json'), 'utf8'));
  const places = new Set<string>();
  for (const { gridPos } of panels as { gridPos: { x: number; y: number; w: number; h: number } }[]) {
    for (let x = gridPos.x; x < gridPos.x + gridPos.w; x++) {
      for (let y = gridPos.y; y < gridPos.y + gridPos.h; y++) {
        expect(places.has(`${x},${y}`)).toBe(false);
        places.add(`${x},${y}`);
      }
    }
  }
  expect(new Set(panels.map(({ id }: { id: number }) => id)).size).toBe(panels.length);
});

test.skipIf(!promtool)('promtool (Debian package prometheus) accepts rules and configuration', () => {
  expect(execFileSync('promtool', ['check', 'rules', rules], { encoding: 'utf8' })).toContain('SUCCESS');
  const config = path.join(etc, 'prometheus/prometheus.yml');
  expect(execFileSync('promtool', ['check', 'config', config], { encoding: 'utf8' })).toContain('SUCCESS');
});

test.skipIf(!promtool)('promtool reads the expressions of the dashboard (needs promtool)', () => {
  const rules = panelExpressions().map((expr, i) => ({
    record: `panel:${i}`,
    expr: expr.replaceAll('$__rate_interval', '5m').replaceAll(/\$(?:job|instance)/g, '.*'),
  }));
  const file = path.join(folder, 'dashboard.yml');
  // JSON is YAML.
  writeFileSync(file, JSON.stringify({ groups: [{ name: 'dashboard', rules }] }));
  expect(execFileSync('promtool', ['check', 'rules', file], { encoding: 'utf8' })).toContain(`${rules.length} rules`);
});

test.skipIf(!promtool)('a full and old queue raises alerts only until its bridge is disabled (needs promtool)', () => {
  const series = (name: string, values: string, more = '') => ({
    series: `tidegate_queue_${name}{instance="box",queue="mqtt:up"${more}}`,
    values,
  });
  const firing = (time: string, value: number) => ({
    expr: 'count(ALERTS{alertstate="firing",alertname=~"TidegateQueue.*"}) or vector(0)',
    eval_time: time,
    exp_samples: [{ labels: '{}', value }],
  });
  const scene = {
    interval: '1m',
    input_series: [
      series('full', '1x70', ',key="bridges.mqtt.up.queue.max_count"'),
      series('full', '1x70', ',key="persistence.max_size"'),
      series('oldest_age_seconds', '7200x70'),
      series('until_full_seconds', '60x70'),
      series('disabled', '0x60 1x10'),
    ],
    promql_expr_test: [firing('59m', 4), firing('65m', 0)],
  };
  const file = path.join(folder, 'disabled.yml');
  writeFileSync(file, JSON.stringify({ rule_files: [rules], tests: [scene] }));
  expect(execFileSync('promtool', ['test', 'rules', file], { encoding: 'utf8' })).toContain('SUCCESS');
});
