// REST: Sparkplug B edge nodes, devices, metrics, host applications and message decoding. Includes the shapes of these
// calls. Called by routes.ts and openapi/route-shapes.ts.
import type { Listed, NodeAddress, SparkplugControl } from '../../addons/sparkplug/sparkplug.ts';
import type { ConsoleOptions, Json, JsonObject } from '../console.ts';
import { type Answer, data, done, fail } from '../http/answer.ts';
import { type ApiRoute, type Call, get, param, type QueryParameter, write } from '../http/route.ts';
import type { RouteShape } from '../openapi/route-shapes.ts';
import { ANY, FLAG, INT, list, nullable, object, TEXT, words } from '../openapi/shape.ts';
import { collect, NAME_LIST_QUERY, readPage } from './paging.ts';

const ROOT = '/api/v4/sparkplug';
const NODE = `${ROOT}/nodes/{group}/{node}`;
const DEVICE: QueryParameter = {
  name: 'device',
  text: 'a device of the edge node, instead of the node itself',
  type: 'string',
};

const NODE_ROW = object({
  group: TEXT,
  node: TEXT,
  device: TEXT,
  state: words('online', 'offline', 'unknown'),
  since: INT,
  last_message_at: INT,
  metrics: INT,
  bd_seq: ANY,
  seq: nullable(INT),
  problem: nullable(TEXT),
});
const METRIC = {
  name: nullable(TEXT),
  alias: ANY,
  type: TEXT,
  value: ANY,
  omitted: FLAG,
  unit: nullable(TEXT),
  quality: nullable(INT),
  timestamp: nullable(INT),
};
const HOST_ROW = object({ host: TEXT, online: FLAG, timestamp: nullable(INT), own: FLAG });
const PREVIEW = object({
  timestamp: nullable(INT),
  seq: nullable(INT),
  metrics: list(object({ ...METRIC, historical: FLAG })),
  more: INT,
});

export const SPARKPLUG_SHAPES: readonly [string, RouteShape][] = [
  [`GET ${ROOT}`, { data: object({ enabled: FLAG, hosts: list(HOST_ROW) }) }],
  [`GET ${ROOT}/nodes`, { data: list(NODE_ROW), paged: true }],
  [`GET ${NODE}/metrics`, { data: list(object({ ...METRIC, stale: FLAG })), paged: true }],
  [`POST ${NODE}/rebirth`, {}],
  [
    `POST ${ROOT}/decode`,
    {
      body: object({ payload_base64: TEXT, 'topic?': TEXT, 'time?': INT }),
      data: object({ message: nullable(PREVIEW), error: nullable(TEXT) }),
    },
  ],
];

function addressOf(call: Call): NodeAddress {
  return { group: param(call, 'group'), node: param(call, 'node'), device: call.query.get('device') ?? '' };
}

async function listing(things: Iterable<Listed<JsonObject>>, { query }: Call, more: JsonObject = {}): Promise<Answer> {
  const page = readPage(query);
  if ('status' in page) return page;
  const search = query.get('search')?.toLowerCase() ?? '';
  const keep = ({ name }: Listed<Json>): boolean => name.toLowerCase().includes(search);
  const { rows, meta } = await collect(things, keep, (thing) => ({ ...thing.row(), ...more }), page);
  return data(rows, { meta });
}

function metrics(control: SparkplugControl, call: Call): Answer | Promise<Answer> {
  const found = control.find(addressOf(call));
  if (found === undefined) return fail('edgeNode');
  return listing(found.listMetrics(), call, { stale: found.row().state !== 'online' });
}

/** Also for a node that is not known yet: one behind a bridge may have been silent since the gateway started. */
function rebirth(control: SparkplugControl, call: Call): Answer {
  const address = addressOf(call);
  if (/[/+#\0]/.test(address.group + address.node)) return fail('edgeNode');
  return control.rebirth(address) ? done() : fail('unheard');
}

async function decode({ sparkplug, clock }: ConsoleOptions, { body }: Call): Promise<Answer> {
  if (sparkplug === undefined) return fail('sparkplug');
  const { payload_base64: payload, topic = '', time = clock.now() } = Object(body) as JsonObject;
  if (typeof payload !== 'string' || /[^\w+/=-]/.test(payload) || typeof topic !== 'string' || typeof time !== 'number')
    return fail('value', 'payload_base64 must be base64, topic a string and time a number');
  const found = await sparkplug.preview(topic, Buffer.from(payload, 'base64'), time);
  return data(typeof found === 'string' ? { message: null, error: found } : { message: found, error: null });
}

export function sparkplugRoutes(options: ConsoleOptions): ApiRoute[] {
  const control = options.sparkplug?.control ?? null;
  const enabled = (handle: typeof metrics) => (call: Call) =>
    control === null ? fail('sparkplug') : handle(control, call);
  const status = (): Answer => data({ enabled: control !== null, hosts: control?.hosts() ?? [] });
  const nodes = enabled((known, call) => listing(known.nodes(), call));
  const decoding = (call: Call): Promise<Answer> => decode(options, call);
  return [
    get(ROOT, 'whether Sparkplug B is tracked, and the host applications', status),
    get(`${ROOT}/nodes`, 'Sparkplug edge nodes, each followed by its devices', nodes, 'viewer', NAME_LIST_QUERY),
    get(`${NODE}/metrics`, 'latest values of a node or device', enabled(metrics), 'operator', [
      DEVICE,
      ...NAME_LIST_QUERY,
    ]),
    write('POST', `${NODE}/rebirth`, 'asks an edge node for its births', 'none', 'operator', enabled(rebirth)),
    { ...write('POST', `${ROOT}/decode`, 'decodes a Sparkplug B payload', 'json', 'viewer', decoding), quiet: true },
  ];
}
