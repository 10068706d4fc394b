// REST: Sparkplug B edge nodes, devices, metrics, host applications and message decoding.

import * as v from 'valibot';
import type { JsonObject } from '../../tools/admin/admin.ts';
import { collect, NAME_LIST_QUERY, type PageJson, paged } from '../../tools/admin/api/paging.ts';
import { done, fail } from '../../tools/admin/http/answer.ts';
import { type RouteParts, route } from '../../tools/admin/http/route.ts';
import {
  ANY,
  arrayOf,
  FLAG,
  INT,
  NUMBER,
  parameter,
  TEXT,
  type TypeOf,
  type ValuesOf,
} from '../../tools/admin/http/schema.ts';
import type { Listed } from './sparkplug.ts';

const NODE_ROW = v.object({
  group: TEXT,
  node: TEXT,
  device: TEXT,
  state: v.picklist(['online', 'offline', 'unknown']),
  since: INT,
  last_message_at: INT,
  metrics: INT,
  bd_seq: ANY,
  seq: v.nullable(INT),
  problem: v.nullable(TEXT),
});
const METRIC = {
  name: v.nullable(TEXT),
  alias: ANY,
  type: TEXT,
  value: ANY,
  omitted: FLAG,
  unit: v.nullable(TEXT),
  quality: v.nullable(INT),
  timestamp: v.nullable(INT),
};
const HOST_ROW = v.object({ host: TEXT, online: FLAG, timestamp: v.nullable(INT), own: FLAG });
const PREVIEW = v.object({
  timestamp: v.nullable(INT),
  seq: v.nullable(INT),
  metrics: arrayOf(v.object({ ...METRIC, historical: FLAG })),
  more: INT,
});

const SPARKPLUG_STATUS = v.object({ enabled: FLAG, hosts: arrayOf(HOST_ROW) });

const LATEST_METRIC = v.object({ ...METRIC, stale: FLAG });
export type LatestMetricJson = TypeOf<typeof LATEST_METRIC>;

const DECODED = v.object({ message: v.nullable(PREVIEW), error: v.nullable(TEXT) });

const TRACKED = {
  errors: ['sparkplug'],
  find: ({ offers }: RouteParts) => offers.sparkplug ?? fail('sparkplug'),
} as const;

function listing<Row extends JsonObject, More>(
  things: Iterable<Listed<Row>>,
  query: ValuesOf<typeof NAME_LIST_QUERY>,
  more: More,
): Promise<PageJson<Row & More>> {
  return collect(
    things,
    ({ name }) => query.search(name),
    (thing) => ({ ...thing.row(), ...more }),
    query,
  );
}

export const SPARKPLUG_ROUTES = [
  route('GET /sparkplug', {
    text: 'whether Sparkplug B is tracked, and the host applications',
    role: 'viewer',
    reply: { data: SPARKPLUG_STATUS },
    handle: (_, { offers: { sparkplug } }) => ({
      data: { enabled: sparkplug !== undefined, hosts: sparkplug?.hosts() ?? [] },
    }),
  }),
  route('GET /sparkplug/nodes', {
    text: 'Sparkplug edge nodes, each followed by its devices',
    role: 'viewer',
    ...TRACKED,
    query: NAME_LIST_QUERY,
    reply: paged(NODE_ROW),
    handle: ({ query, found: control }) => listing(control.nodes(), query, {}),
  }),
  route('GET /sparkplug/nodes/{group}/{node}/metrics', {
    text: 'latest values of a node or device',
    role: 'operator',
    query: { device: parameter('a device of the edge node, instead of the node itself', TEXT, ''), ...NAME_LIST_QUERY },
    reply: paged(LATEST_METRIC),
    errors: ['sparkplug', 'edgeNode'],
    find: ({ offers: { sparkplug } }, { params: { group, node }, query }) =>
      sparkplug
        ? (sparkplug.find({ group, node, device: query.get('device') ?? '' }) ?? fail('edgeNode'))
        : fail('sparkplug'),
    handle: ({ query, found: entity }) =>
      listing(entity.listMetrics(), query, { stale: entity.row().state !== 'online' }),
  }),
  route('POST /sparkplug/nodes/{group}/{node}/rebirth', {
    text: 'asks an edge node for its births',
    role: 'operator',
    ...TRACKED,
    errors: ['sparkplug', 'edgeNode', 'unheard'],
    // Also for a node that is not known yet: one behind a bridge may have been silent since the gateway started.
    handle: ({ params: { group, node }, found: control }) => {
      if (/[/+#\0]/.test(group + node)) return fail('edgeNode');
      return control.rebirth({ group, node, device: '' }) ? done() : fail('unheard');
    },
  }),
  route('POST /sparkplug/decode', {
    text: 'decodes a Sparkplug B payload',
    role: 'viewer',
    body: v.object({
      payload_base64: v.pipe(TEXT, v.regex(/^[\w+/=-]*$/, 'base64')),
      topic: v.optional(TEXT, ''),
      time: v.optional(NUMBER),
    }),
    pointer: () => '',
    reply: { data: DECODED },
    errors: ['sparkplug'],
    quiet: true,
    find: ({ config }) => config.current().sparkplug ?? fail('sparkplug'),
    // It decodes even if Sparkplug is not enabled, but then knows no aliases.
    handle: async ({ body, found: { maxPayload } }, { clock, offers }) => {
      const { preview } = await import('./reading.ts');
      const payload = Buffer.from(body.payload_base64, 'base64');
      const catalog = offers.sparkplug?.catalogAt(body.topic, body.time ?? clock.now()) ?? null;
      const found = preview(payload, catalog, maxPayload);
      return { data: typeof found === 'string' ? { message: null, error: found } : { message: found, error: null } };
    },
  }),
];
