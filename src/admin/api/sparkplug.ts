// REST: Sparkplug B edge nodes, devices, metrics, host applications and message decoding. Called by routes.ts.
import type { Listed, NodeAddress, SparkplugControl } from '../../addons/sparkplug/sparkplug.ts';
import type { ConsoleOptions, Json, JsonObject } from '../admin.ts';
import { type Answer, data, done, fail } from '../http/answer.ts';
import { type ApiRoute, type Call, param, type QueryParameter, type RouteHandler, route } from '../http/route.ts';
import { ANY, arrayOf, FLAG, INT, nullable, object, TEXT, type TypeOf, words } from '../openapi/shape.ts';
import { collect, META, NAME_LIST_QUERY, readPage } from './paging.ts';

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
  metrics: arrayOf(object({ ...METRIC, historical: FLAG })),
  more: INT,
});

const SPARKPLUG_STATUS = object({ enabled: FLAG, hosts: arrayOf(HOST_ROW) });
export type SparkplugStatusJson = TypeOf<typeof SPARKPLUG_STATUS>;

const LATEST_METRIC = object({ ...METRIC, stale: FLAG });
export type LatestMetricJson = TypeOf<typeof LATEST_METRIC>;

const DECODED = object({ message: nullable(PREVIEW), error: nullable(TEXT) });
export type DecodedJson = TypeOf<typeof DECODED>;

function addressOf(call: Call): NodeAddress {
  return { group: param(call, 'group'), node: param(call, 'node'), device: call.query.get('device') ?? '' };
}

async function listing<Row extends JsonObject, More extends JsonObject>(
  things: Iterable<Listed<Row>>,
  { query }: Call,
  more: More,
): Promise<Answer<(Row & More)[]>> {
  const page = readPage(query);
  if ('status' in page) return page;
  const search = query.get('search')?.toLowerCase() ?? '';
  const keep = ({ name }: Listed<Json>): boolean => name.toLowerCase().includes(search);
  const { rows, meta } = await collect(things, keep, (thing) => ({ ...thing.row(), ...more }), page);
  return data(rows, { meta });
}

function metrics(control: SparkplugControl, call: Call): Answer | Promise<Answer<LatestMetricJson[]>> {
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

async function decode({ sparkplug, clock }: ConsoleOptions, { body }: Call): Promise<Answer<DecodedJson>> {
  if (sparkplug === undefined) return fail('sparkplug');
  const { payload_base64: payload, topic = '', time = clock.now() } = Object(body) as JsonObject;
  if (typeof payload !== 'string' || /[^\w+/=-]/.test(payload) || typeof topic !== 'string' || typeof time !== 'number')
    return fail('value', 'payload_base64 must be base64, topic a string and time a number');
  const found = await sparkplug.preview(topic, Buffer.from(payload, 'base64'), time);
  return data(typeof found === 'string' ? { message: null, error: found } : { message: found, error: null });
}

export function sparkplugRoutes(options: ConsoleOptions): ApiRoute[] {
  const control = options.sparkplug?.control ?? null;
  const enabled =
    <Data>(handle: (known: SparkplugControl, call: Call) => ReturnType<RouteHandler<Data>>) =>
    (call: Call) =>
      control === null ? fail('sparkplug') : handle(control, call);
  return [
    route('GET', ROOT, {
      text: 'whether Sparkplug B is tracked, and the host applications',
      role: 'viewer',
      data: SPARKPLUG_STATUS,
      handle: () => data({ enabled: control !== null, hosts: control?.hosts() ?? [] }),
    }),
    route('GET', `${ROOT}/nodes`, {
      text: 'Sparkplug edge nodes, each followed by its devices',
      role: 'viewer',
      query: NAME_LIST_QUERY,
      data: arrayOf(NODE_ROW),
      meta: META,
      handle: enabled((known, call) => listing(known.nodes(), call, {})),
    }),
    route('GET', `${NODE}/metrics`, {
      text: 'latest values of a node or device',
      role: 'operator',
      query: [DEVICE, ...NAME_LIST_QUERY],
      data: arrayOf(LATEST_METRIC),
      meta: META,
      handle: enabled(metrics),
    }),
    route('POST', `${NODE}/rebirth`, {
      text: 'asks an edge node for its births',
      role: 'operator',
      handle: enabled(rebirth),
    }),
    route('POST', `${ROOT}/decode`, {
      text: 'decodes a Sparkplug B payload',
      role: 'viewer',
      body: object({ payload_base64: TEXT, 'topic?': TEXT, 'time?': INT }),
      data: DECODED,
      quiet: true,
      handle: (call) => decode(options, call),
    }),
  ];
}
