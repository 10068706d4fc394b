// REST: NanoMQ's status calls: /, /brokers, /nodes, /topic-tree, /metrics, /prometheus. Called by routes.ts. Shapes
// follow NanoMQ 0.25 (its REST documentation); extra members come last.
import { version as nodeVersion } from 'node:process';
import type { SubscriptionView } from '../../broker/broker.ts';
import type { ConsoleOptions, JsonObject } from '../admin.ts';
import { type Answer, data, json } from '../http/answer.ts';
import { type ApiRoute, route } from '../http/route.ts';
import { type ProcessMetrics, residentBytes } from '../metrics/process.ts';
import { PROMETHEUS_TYPE, renderMetrics, total } from '../metrics/prometheus.ts';
import { ANY_OBJECT, arrayOf, FLAG, INT, NUMBER, nullable, object, TEXT, type TypeOf } from '../openapi/shape.ts';
import { walk } from './paging.ts';
import { dateText, uptimeText } from './text.ts';

/** Maximum nodes and client ids in a topic tree; beyond that the response is marked as cut. */
const MAX_TREE_NODES = 20_000;
const MAX_TREE_IDS = 50_000;

const INDEX_ENTRY = object({ path: TEXT, name: TEXT, method: TEXT, descr: TEXT });

const NODE = object({
  connections: INT,
  node_status: TEXT,
  uptime: TEXT,
  version: TEXT,
  name: TEXT,
  ready: FLAG,
  degraded: arrayOf(object({ part: TEXT, problem: TEXT })),
  confirm_in_ms: nullable(INT),
  node_version: TEXT,
  memory: INT,
  cpu: NUMBER,
});
export type NodeJson = TypeOf<typeof NODE>;

function brokers({ clock, version }: ConsoleOptions, process: ProcessMetrics): Answer<JsonObject[]> {
  return data([
    {
      datetime: dateText(clock.now()),
      node_status: 'Running',
      sysdescr: 'Tidegate',
      uptime: uptimeText(process.uptimeMs()),
      version,
    },
  ]);
}

function nodes(options: ConsoleOptions, process: ProcessMetrics): Answer<NodeJson[]> {
  const { metrics, version, nodeName, ready, degraded, config } = options;
  return data([
    {
      connections: total(metrics, 'clients_connected'),
      node_status: 'Running',
      uptime: uptimeText(process.uptimeMs()),
      version,
      name: nodeName,
      ready: ready(),
      degraded: (degraded?.() ?? []).map(({ part, problem }) => ({ part, problem })),
      confirm_in_ms: config.confirmInMs?.() ?? null,
      node_version: nodeVersion,
      memory: residentBytes(),
      cpu: process.cpuPercent() / 100,
    },
  ]);
}

interface TreeNode {
  readonly children: Map<string, TreeNode>;
  readonly clientIds: string[];
}

/** Adds a subscription to the tree; false if the tree is full. A shared one is placed under its own filter. */
function plant(root: TreeNode, subscription: SubscriptionView, room: { nodes: number; ids: number }): boolean {
  let node = root;
  for (const level of subscription.topicFilter.split('/')) {
    let next = node.children.get(level);
    if (next === undefined) {
      if (room.nodes-- <= 0) return false;
      next = { children: new Map(), clientIds: [] };
      node.children.set(level, next);
    }
    node = next;
  }
  if (room.ids-- <= 0) return false;
  node.clientIds.push(subscription.clientId);
  return true;
}

/** One array for each level of the tree of topic filters, the root first and an empty one last. */
async function topicTree({ broker }: ConsoleOptions): Promise<Answer<JsonObject[][]>> {
  const root: TreeNode = { children: new Map(), clientIds: [] };
  const room = { nodes: MAX_TREE_NODES, ids: MAX_TREE_IDS };
  let cut = false;
  await walk(broker.subscriptions(), (subscription) => {
    cut = !plant(root, subscription, room);
    return !cut;
  });
  const levels: JsonObject[][] = [];
  let row: [string, TreeNode][] = [['', root]];
  while (row.length > 0) {
    const next: [string, TreeNode][] = [];
    levels.push(
      row.map(([topic, { children, clientIds }]) => {
        for (const child of children) next.push(child);
        const base = { topic, cld_cnt: children.size };
        return clientIds.length === 0 ? base : { ...base, clientid: clientIds };
      }),
    );
    row = next;
  }
  levels.push([]);
  return data(levels, cut ? { cut: true } : {});
}

function metricsPage({ metrics }: ConsoleOptions, process: ProcessMetrics): Answer {
  return json({
    metrics: [],
    cpuinfo: `${process.cpuPercent().toFixed(2)}%`,
    memory: String(residentBytes()),
    connections: total(metrics, 'clients_connected'),
  });
}

/** The highest values seen at scrape time, for NanoMQ's `_max` series. */
class Highest {
  private readonly values = new Map<string, number>();

  of(name: string, value: number): number {
    const highest = Math.max(value, this.values.get(name) ?? 0);
    this.values.set(name, highest);
    return highest;
  }
}

/** The Prometheus page with NanoMQ's metric names. The gateway's own page is /metrics. */
function nanomqPage({ metrics }: ConsoleOptions, process: ProcessMetrics, highest: Highest): Answer {
  const lines: string[] = [];
  const add = (name: string, type: 'gauge' | 'counter', text: string, value: number): void => {
    lines.push(`# HELP nanomq_${name} ${text}`, `# TYPE nanomq_${name} ${type}`, `nanomq_${name} ${value}`);
  };
  for (const [name, family, text] of [
    ['connections', 'clients_connected', 'Connected clients'],
    ['sessions', 'sessions', 'Sessions'],
    ['topics', 'topics', 'Distinct topic filters'],
    ['subscribers', 'subscriptions', 'Subscriptions'],
  ] as const) {
    const value = total(metrics, family);
    add(`${name}_count`, 'gauge', `${text}.`, value);
    add(`${name}_max`, 'gauge', `${text}, the highest number seen.`, highest.of(name, value));
  }
  add('messages_received', 'counter', 'Messages received.', total(metrics, 'publish_received_total'));
  add('messages_sent', 'counter', 'Messages sent.', total(metrics, 'publish_sent_total'));
  add('messages_dropped', 'counter', 'Messages dropped.', total(metrics, 'publish_dropped_total'));
  const memory = residentBytes();
  add('memory_usage', 'gauge', 'Bytes of memory.', memory);
  add('memory_usage_max', 'gauge', 'Bytes of memory, the highest number seen.', highest.of('memory', memory));
  add('cpu_usage', 'gauge', 'Percent of one processor.', process.cpuPercent());
  add('cpu_usage_max', 'gauge', 'Percent of one processor, the highest seen.', process.cpuPercentMax);
  return { status: 200, contentType: PROMETHEUS_TYPE, body: `${lines.join('\n')}\n` };
}

/** NanoMQ's list of calls. */
function index(routes: readonly ApiRoute[]): Answer<TypeOf<typeof INDEX_ENTRY>[]> {
  const listed = routes.filter(({ path }) => path.startsWith('/api/v4'));
  return data(
    listed.map(({ path, method, text }) => {
      const short = path.slice('/api/v4'.length) || '/';
      return {
        path: short.replaceAll('{', ':').replaceAll('}', ''),
        name: `${method.toLowerCase()}_${short.replaceAll(/[^a-z]+/g, '_').replace(/^_|_$/g, '') || 'root'}`,
        method,
        descr: text,
      };
    }),
  );
}

/** @param all returns the complete route list, for the index */
export function statusRoutes(
  options: ConsoleOptions,
  process: ProcessMetrics,
  all: () => readonly ApiRoute[],
): ApiRoute[] {
  const highest = new Highest();
  return [
    route('GET', '/api/v4', {
      text: 'lists all calls',
      role: 'viewer',
      data: arrayOf(INDEX_ENTRY),
      handle: () => index(all()),
    }),
    route('GET', '/api/v4/brokers', {
      text: 'version and uptime',
      role: 'viewer',
      data: arrayOf(ANY_OBJECT),
      handle: () => brokers(options, process),
    }),
    route('GET', '/api/v4/nodes', {
      text: 'the one node: connections, memory, processor',
      role: 'viewer',
      data: arrayOf(NODE),
      handle: () => nodes(options, process),
    }),
    route('GET', '/api/v4/topic-tree', {
      text: 'topic filters as a tree, level by level',
      role: 'viewer',
      data: arrayOf(arrayOf(ANY_OBJECT)),
      handle: () => topicTree(options),
    }),
    route('GET', '/api/v4/metrics', {
      text: 'processor, memory and connections',
      role: 'viewer',
      whole: object({ metrics: arrayOf(ANY_OBJECT), cpuinfo: TEXT, memory: TEXT, connections: INT }),
      handle: () => metricsPage(options, process),
    }),
    route('GET', '/api/v4/prometheus', {
      text: 'metrics for Prometheus under the names of NanoMQ',
      role: 'viewer',
      produces: 'text/plain',
      handle: () => nanomqPage(options, process, highest),
    }),
    route('GET', '/metrics', {
      text: 'all metrics for Prometheus',
      role: 'viewer',
      produces: 'text/plain',
      handle: () => ({
        status: 200,
        contentType: PROMETHEUS_TYPE,
        body: renderMetrics(options.metrics),
      }),
    }),
  ];
}
