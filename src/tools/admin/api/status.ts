// REST: NanoMQ's status calls: /, /brokers, /nodes, /topic-tree, /metrics, /prometheus. Shapes follow NanoMQ 0.25 (its
// REST documentation); extra members come last.
import { version as nodeVersion } from 'node:process';
import * as v from 'valibot';
import type { SubscriptionView } from '../../../core/broker/broker.ts';
import { TRIAL_STATUS } from '../../../features/sites/report.ts';
import type { ConsoleOptions, JsonObject } from '../admin.ts';
import { type Answer, json } from '../http/answer.ts';
import { type ApiRoute, type RouteParts, route } from '../http/route.ts';
import { ANY, ANY_OBJECT, arrayOf, FLAG, INT, NUMBER, TEXT, type TypeOf } from '../http/schema.ts';
import { residentBytes } from '../metrics/process.ts';
import { PROMETHEUS_TYPE, renderMetrics, total } from '../metrics/prometheus.ts';
import { walk } from './paging.ts';
import { dateText, uptimeText } from './text.ts';

/** Maximum nodes and client ids in a topic tree; beyond that the response is marked as cut. */
const MAX_TREE_NODES = 20_000;
const MAX_TREE_IDS = 50_000;

const INDEX_ENTRY = v.object({ path: TEXT, name: TEXT, method: TEXT, descr: TEXT });

const NODE = v.object({
  connections: INT,
  node_status: TEXT,
  uptime: TEXT,
  version: TEXT,
  name: TEXT,
  ready: FLAG,
  role: v.optional(TEXT),
  degraded: arrayOf(v.object({ part: TEXT, problem: TEXT })),
  access_warnings: v.optional(arrayOf(v.object({ key: TEXT, message: TEXT }))),
  /** `command` puts them back into their queue. `reason`: why the latest job of a worker has failed. */
  dead_letters: v.optional(arrayOf(v.object({ queue: TEXT, count: INT, command: TEXT, reason: v.optional(TEXT) }))),
  ...TRIAL_STATUS.entries,
  /** The paths of the keys that a restart would take back, and of those that the open trial would. */
  not_kept: v.optional(arrayOf(arrayOf(TEXT))),
  on_trial: v.optional(arrayOf(arrayOf(TEXT))),
  /** The keys that take effect at the next start, with the values that they have until then. */
  waiting: v.optional(arrayOf(v.object({ key: arrayOf(TEXT), in_force: ANY }))),
  config_file: v.optional(v.nullable(TEXT)),
  /** Whether queues are kept in a store. */
  has_store: v.optional(FLAG),
  node_version: TEXT,
  memory: INT,
  cpu: NUMBER,
  overload: v.optional(arrayOf(TEXT)),
});
export type NodeJson = TypeOf<typeof NODE>;

/** A bridge in a file may have any name. */
function shellWord(text: string): string {
  return /^[\w:.-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

function nodeRow(parts: RouteParts): NodeJson {
  const { metrics, version, nodeName, ready, degraded, config, process, cluster } = parts;
  return {
    connections: total(metrics, 'clients_connected'),
    node_status: 'Running',
    uptime: uptimeText(process.uptimeMs()),
    version,
    name: nodeName,
    ready: ready(),
    ...(cluster && { role: cluster.role }),
    degraded: (degraded?.() ?? []).map(({ part, problem }) => ({ part, problem })),
    access_warnings: config.accessWarnings?.() ?? [],
    dead_letters: (parts.queues?.withDeadLetters() ?? []).map(({ name, deadLetters, user }) => ({
      queue: name,
      count: deadLetters?.length ?? 0,
      command: `tidegate ctl queue retry ${shellWord(name)}`,
      reason: user?.lastFailure ?? undefined,
    })),
    ...(config.trialStatus?.() ?? { confirm_in_ms: null }),
    ...config.unsettled?.(),
    config_file: parts.configFile,
    has_store: parts.broker.queues?.durable === true,
    node_version: nodeVersion,
    memory: residentBytes(),
    cpu: process.cpuPercent() / 100,
    overload: [...(parts.overload?.() ?? [])],
  };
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
async function topicTree({ broker }: ConsoleOptions): Promise<{ data: JsonObject[][]; cut?: true }> {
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
  return cut ? { data: levels, cut } : { data: levels };
}

/** The Prometheus page with NanoMQ's metric names. The gateway's own page is /metrics. */
function nanomqPage({ metrics, process, highest }: RouteParts): Answer {
  const peak = (name: string, value: number): number => {
    const most = Math.max(value, highest.get(name) ?? 0);
    highest.set(name, most);
    return most;
  };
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
    add(`${name}_max`, 'gauge', `${text}, the highest number seen.`, peak(name, value));
  }
  add('messages_received', 'counter', 'Messages received.', total(metrics, 'publish_received_total'));
  add('messages_sent', 'counter', 'Messages sent.', total(metrics, 'publish_sent_total'));
  add('messages_dropped', 'counter', 'Messages dropped.', total(metrics, 'publish_dropped_total'));
  const memory = residentBytes();
  add('memory_usage', 'gauge', 'Bytes of memory.', memory);
  add('memory_usage_max', 'gauge', 'Bytes of memory, the highest number seen.', peak('memory', memory));
  add('cpu_usage', 'gauge', 'Percent of one processor.', process.cpuPercent());
  add('cpu_usage_max', 'gauge', 'Percent of one processor, the highest seen.', process.cpuPercentMax);
  return { status: 200, contentType: PROMETHEUS_TYPE, body: `${lines.join('\n')}\n` };
}

/** NanoMQ's list of calls. */
function index(routes: readonly ApiRoute[]): TypeOf<typeof INDEX_ENTRY>[] {
  const listed = routes.filter(({ path }) => path.startsWith('/api/v4'));
  return listed.map(({ path, method, text }) => {
    const short = path.slice('/api/v4'.length) || '/';
    return {
      path: short.replaceAll('{', ':').replaceAll('}', ''),
      name: `${method.toLowerCase()}_${short.replaceAll(/[^a-z]+/g, '_').replace(/^_|_$/g, '') || 'root'}`,
      method,
      descr: text,
    };
  });
}

export const STATUS_ROUTES = [
  route('GET /', {
    text: 'lists all calls',
    role: 'viewer',
    reply: { data: arrayOf(INDEX_ENTRY) },
    handle: (_, { routes }) => ({ data: index(routes()) }),
  }),
  route('GET /brokers', {
    text: 'version and uptime',
    role: 'viewer',
    reply: { data: arrayOf(ANY_OBJECT) },
    handle: (_, { clock, version, process }) => {
      const [datetime, uptime] = [dateText(clock.now()), uptimeText(process.uptimeMs())];
      return { data: [{ datetime, node_status: 'Running', sysdescr: 'Tidegate', uptime, version }] };
    },
  }),
  route('GET /nodes', {
    text: 'the one node: connections, memory, processor',
    role: 'viewer',
    reply: { data: arrayOf(NODE) },
    handle: (_, parts) => ({ data: [nodeRow(parts)] }),
  }),
  route('GET /topic-tree', {
    text: 'topic filters as a tree, level by level',
    role: 'viewer',
    reply: { data: arrayOf(arrayOf(ANY_OBJECT)), cut: v.optional(FLAG) },
    handle: (_, parts) => topicTree(parts),
  }),
  route('GET /metrics', {
    text: 'processor, memory and connections',
    role: 'viewer',
    produces: v.object({ metrics: arrayOf(ANY_OBJECT), cpuinfo: TEXT, memory: TEXT, connections: INT }),
    handle: (_, { metrics, process }) =>
      json({
        metrics: [],
        cpuinfo: `${process.cpuPercent().toFixed(2)}%`,
        memory: String(residentBytes()),
        connections: total(metrics, 'clients_connected'),
      }),
  }),
  route('GET /prometheus', {
    text: 'metrics for Prometheus under the names of NanoMQ',
    role: 'viewer',
    produces: 'text/plain',
    handle: (_, parts) => nanomqPage(parts),
  }),
];

/** Not below /api/v4. */
export const PROMETHEUS_ROUTE = route('GET /metrics', {
  text: 'all metrics for Prometheus',
  role: 'viewer',
  produces: 'text/plain',
  handle: (_, { metrics }) => ({ status: 200, contentType: PROMETHEUS_TYPE, body: renderMetrics(metrics) }),
});
