// REST: bridges to remote brokers: /mqtt/bridges as for NNG bridges (admin/api/bridges.ts), and /bridges in NanoMQ's
// shapes. Documents have the keys of bridges.mqtt.<name>; validation is left to the schema.

import * as v from 'valibot';
import type { BridgeRef, BridgeView, Json, JsonObject } from '../../tools/admin/admin.ts';
import { wantedBlock } from '../../tools/admin/api/bridge-document.ts';
import { BRIDGE_TROUBLE, bridgeRoutes, NAME, ofBridge } from '../../tools/admin/api/bridges.ts';
import { CHANGE, caution } from '../../tools/admin/api/keeping.ts';
import { type Answer, changed, fail, isObject } from '../../tools/admin/http/answer.ts';
import { route } from '../../tools/admin/http/route.ts';
import {
  ANY_OBJECT,
  arrayOf,
  check,
  checkedElsewhere,
  component,
  configBlock,
  describedAs,
  FLAG,
  INT,
  mapOf,
  open,
  pointerTo,
  refusal,
  TEXT,
  type TypeOf,
} from '../../tools/admin/http/schema.ts';

/** NanoMQ's form: the name of the bridge, then its block. */
const NAMED_BLOCK = v.pipe(ANY_OBJECT, describedAs(mapOf(configBlock('MqttBridge'))));
const BRIDGE_NODE = component(
  'BridgeNode',
  open({
    name: TEXT,
    connector: open({ server: v.nullable(v.union([TEXT, arrayOf(TEXT)])) }),
    state: TEXT,
    last_error: v.nullable(TEXT),
    status: BRIDGE_TROUBLE,
  }),
);
export type BridgeNodeJson = TypeOf<typeof BRIDGE_NODE>;
const NODES = v.object({ bridge: v.object({ nodes: arrayOf(BRIDGE_NODE) }) });
const REMOTE_RULE = open({ remote_topic: TEXT, local_topic: v.optional(TEXT), qos: v.optional(INT) });

function reference(name: string): BridgeRef {
  return { kind: 'mqtt', direction: null, name };
}

/** Configuration durations are milliseconds; NanoMQ shows seconds. */
function seconds(value: Json | undefined): Json {
  return typeof value === 'number' ? value / 1000 : (value ?? null);
}

/** One bridge in NanoMQ's shape, plus its state. */
function bridgeNode(view: BridgeView): BridgeNodeJson & JsonObject {
  const { config } = view;
  const connector = {
    server: (config.server ?? null) as BridgeNodeJson['connector']['server'],
    proto_ver: config.proto_ver ?? null,
    clientid: config.clientid ?? null,
    clean_start: config.clean_start ?? null,
    username: config.username ?? null,
    password: (config.password ?? null) === null ? null : '***',
    keepalive: seconds(config.keepalive),
    ...(config.conn_properties === undefined ? {} : { conn_properties: config.conn_properties }),
  };
  return {
    name: view.name,
    enable: view.enabled,
    parallel: 1,
    connector,
    forwards: config.forwards ?? [],
    subscription: config.subscription ?? [],
    ...(config.sub_properties === undefined ? {} : { sub_properties: config.sub_properties }),
    ...(config.ssl === undefined ? {} : { tls: config.ssl }),
    state: view.state,
    last_error: view.lastError,
    status: view.status,
  };
}

export function bridgeNodes(views: Iterable<BridgeView>): { nodes: (BridgeNodeJson & JsonObject)[] } {
  return { nodes: [...views].filter(({ kind }) => kind === 'mqtt').map(bridgeNode) };
}

/** The block in {"<name>": {...}}. */
function blockIn(body: JsonObject, name: string): { document: JsonObject } | Answer {
  if (!Object.hasOwn(body, name)) return fail('missing', `the key ${name}`);
  if (Object.keys(body).length > 1) return fail('value', `only the key ${name} is allowed`);
  const block = check(ANY_OBJECT, body[name], name);
  return 'id' in block ? refusal(block) : { document: block.value };
}

/** Changes the subscriptions of a running bridge: the rest of its block stays. */
function resubscribed(view: BridgeView, rules: readonly JsonObject[], add: boolean): JsonObject {
  const named = (rule: Json): Json => (isObject(rule) ? (rule.remote_topic ?? rule.topic ?? null) : null);
  const topics = new Set(rules.map(named));
  const others = [view.config.subscription ?? []].flat().filter((rule) => !topics.has(named(rule)));
  return wantedBlock({ ...view.document, subscription: add ? [...others, ...rules] : others }, view.enabled, view);
}

const ON_BRIDGE = { role: 'admin', ...CHANGE, errors: ['bridge'] } as const;

export const MQTT_BRIDGE_ROUTES = [
  ...bridgeRoutes('mqtt'),
  route('GET /bridges', {
    text: 'bridges to remote brokers',
    role: 'viewer',
    reply: { data: NODES },
    handle: (_, { bridges }) => ({ data: { bridge: bridgeNodes(bridges.list()) } }),
  }),
  route('GET /bridges/{name}', {
    text: 'one bridge, if it exists',
    role: 'viewer',
    reply: { data: NODES },
    handle: ({ params }, { bridges }) => ({
      data: { bridge: bridgeNodes([bridges.get(reference(params.name)) ?? []].flat()) },
    }),
  }),
  route('POST /bridges', {
    text: 'creates and starts a bridge',
    ...ON_BRIDGE,
    body: NAMED_BLOCK,
    creates: 'always',
    handle: async ({ query, caller, body }, { bridges }) => {
      const [name = 'name'] = Object.keys(body);
      const found = blockIn(body, name);
      if ('status' in found) return found;
      const named = check(NAME, name, 'name');
      if ('id' in named) return refusal({ ...named, pointer: pointerTo(name) });
      const block = wantedBlock(found.document, true, null);
      return changed(
        await bridges.add(reference(name), block, ...caution({ query, caller })),
        'bridge',
        201,
        pointerTo(name),
      );
    },
  }),
  route('DELETE /bridges/{name}', {
    text: 'stops and removes a bridge',
    ...ON_BRIDGE,
    handle: async ({ params, query, caller }, { bridges }) =>
      changed(await bridges.remove(reference(params.name), ...caution({ query, caller })), 'bridge'),
  }),
  route('PUT /bridges/{name}', {
    text: 'replaces the configuration of a bridge',
    ...ON_BRIDGE,
    body: NAMED_BLOCK,
    handle: async ({ params: { name }, query, caller, body }, { bridges }) => {
      const found = blockIn(body, name);
      if ('status' in found) return found;
      const view = bridges.get(reference(name));
      if (view === undefined) return fail('bridge');
      const block = wantedBlock(found.document, view.enabled, view);
      return changed(await bridges.change(view, block, ...caution({ query, caller })), 'bridge', 200, pointerTo(name));
    },
  }),
  route('POST /bridges/switch/{name}', {
    text: 'enables or disables a bridge',
    ...ON_BRIDGE,
    role: 'operator',
    body: v.object({ data: v.object({ bridge_switch: FLAG }) }),
    pointer: () => '/data/bridge_switch',
    handle: async ({ params, query, caller, body }, { bridges }) =>
      changed(
        await bridges.switch(reference(params.name), body.data.bridge_switch, ...caution({ query, caller })),
        'bridge',
      ),
  }),
  // NanoMQ documents these two with PUT, and its examples use POST.
  ...(['POST', 'PUT'] as const).flatMap((method) => [
    route(`${method} /bridges/sub/{name}`, {
      text: 'adds subscriptions at the remote broker',
      ...ON_BRIDGE,
      ...ofBridge('mqtt'),
      body: v.object({ data: v.object({ subscription: v.array(checkedElsewhere(REMOTE_RULE)) }) }),
      pointer: () => '/data/subscription',
      handle: async ({ query, caller, body, found: view }, { bridges }) =>
        changed(
          await bridges.change(view, resubscribed(view, body.data.subscription, true), ...caution({ query, caller })),
          'bridge',
        ),
    }),
    route(`${method} /bridges/unsub/{name}`, {
      text: 'ends subscriptions at the remote broker',
      ...ON_BRIDGE,
      ...ofBridge('mqtt'),
      body: v.object({ data: v.object({ unsubscription: v.array(checkedElsewhere(v.object({ topic: TEXT }))) }) }),
      pointer: () => '/data/unsubscription',
      handle: async ({ query, caller, body, found: view }, { bridges }) =>
        changed(
          await bridges.change(
            view,
            resubscribed(view, body.data.unsubscription, false),
            ...caution({ query, caller }),
          ),
          'bridge',
        ),
    }),
  ]),
];
