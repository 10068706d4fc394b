// REST: bridges to remote brokers: /mqtt/bridges as for NNG bridges (bridges.ts), and /bridges in NanoMQ's shapes.
// Called by routes.ts. Documents have the keys of bridges.mqtt.<name>; validation is left to the schema.

import type { BridgeRef, BridgeView, ChangeResult, ConsoleOptions, Json, JsonObject } from '../admin.ts';
import { type Answer, changed, data, fail, isObject, refuse } from '../http/answer.ts';
import { type ApiRoute, type Call, param, route } from '../http/route.ts';
import { ANY_OBJECT, arrayOf, FLAG, INT, mapOf, OPEN, object, ref, TEXT, type TypeOf } from '../openapi/shape.ts';
import { wantedBlock } from './bridge-document.ts';
import { type BridgeKind, bridgeRoutes, wrongName } from './bridges.ts';
import { mannerOf, TRIABLE } from './keeping.ts';

const DOCUMENT = ref('MqttBridge');
/** NanoMQ's form: the name of the bridge, then its block. */
const NAMED_BLOCK = mapOf(DOCUMENT);
const NODES = object({ bridge: object({ nodes: arrayOf(ANY_OBJECT) }) });
const REMOTE_RULE = object({ remote_topic: TEXT, 'local_topic?': TEXT, 'qos?': INT }, OPEN);

function reference(name: string): BridgeRef {
  return { kind: 'mqtt', direction: null, name };
}

/** Configuration durations are milliseconds; NanoMQ shows seconds. */
function seconds(value: Json | undefined): Json {
  return typeof value === 'number' ? value / 1000 : (value ?? null);
}

function plain(value: Json | undefined): Json {
  return value ?? null;
}

/** One bridge in NanoMQ's shape, plus its state. */
export function bridgeNode(view: BridgeView): JsonObject {
  const { config } = view;
  const connector = {
    server: plain(config.server),
    proto_ver: plain(config.proto_ver),
    clientid: plain(config.clientid),
    clean_start: plain(config.clean_start),
    username: plain(config.username),
    password: plain(config.password) === null ? null : '***',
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

function list({ bridges }: ConsoleOptions): Answer<TypeOf<typeof NODES>> {
  const nodes: JsonObject[] = [];
  for (const view of bridges.list()) if (view.kind === 'mqtt') nodes.push(bridgeNode(view));
  return data({ bridge: { nodes } });
}

function one({ bridges }: ConsoleOptions, call: Call): Answer<TypeOf<typeof NODES>> {
  const view = bridges.get(reference(param(call, 'name')));
  return data({ bridge: { nodes: view === undefined ? [] : [bridgeNode(view)] } });
}

/** The block in {"<name>": {...}}. */
function blockIn(body: Json, name: string): { document: JsonObject; pointer: string } | Answer {
  if (!isObject(body)) return fail('value', 'the body must be an object');
  const document = Object.hasOwn(body, name) ? body[name] : undefined;
  if (document === undefined) return fail('missing', `the key ${name}`, '');
  if (Object.keys(body).length > 1) return fail('value', `only the key ${name} is allowed`);
  const pointer = `/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`;
  return isObject(document) ? { document, pointer } : fail('value', `${name} must be an object`, pointer);
}

/** The response, with problem pointers prefixed by the block's pointer. */
function outcome(result: ChangeResult, pointer: string, status: number): Answer {
  if (result.ok || result.why !== 'invalid') return changed(result, 'bridge', status);
  return refuse(result.problems.map((p) => ({ pointer: pointer + p.pointer, message: p.message })));
}

/** PUT {"<name>": {...}}: replaces the whole block. */
async function replace({ bridges }: ConsoleOptions, call: Call): Promise<Answer> {
  const name = param(call, 'name');
  const found = blockIn(call.body, name);
  if ('status' in found) return found;
  const view = bridges.get(reference(name));
  if (view === undefined) return fail('bridge');
  const manner = mannerOf(call);
  if ('status' in manner) return manner;
  const block = wantedBlock(found.document, view.enabled, view);
  return outcome(await bridges.change(view, block, ...manner), found.pointer, 200);
}

/** POST {"<name>": {...}}: creates a bridge; same body as PUT. */
async function create({ bridges }: ConsoleOptions, call: Call): Promise<Answer> {
  const name = isObject(call.body) ? Object.keys(call.body)[0] : undefined;
  const found = blockIn(call.body, name ?? 'name');
  if ('status' in found) return found;
  const wrong = wrongName(name, found.pointer);
  if (wrong !== null) return wrong;
  const manner = mannerOf(call);
  if ('status' in manner) return manner;
  const block = wantedBlock(found.document, true, null);
  return outcome(await bridges.add(reference(String(name)), block, ...manner), found.pointer, 201);
}

async function remove({ bridges }: ConsoleOptions, call: Call): Promise<Answer> {
  const manner = mannerOf(call);
  if ('status' in manner) return manner;
  return changed(await bridges.remove(reference(param(call, 'name')), ...manner), 'bridge');
}

async function switchBridge({ bridges }: ConsoleOptions, call: Call): Promise<Answer> {
  const document = isObject(call.body) ? call.body.data : undefined;
  const on = isObject(document) ? document.bridge_switch : undefined;
  if (typeof on !== 'boolean') return fail('missing', 'data.bridge_switch, true or false', '/data/bridge_switch');
  const manner = mannerOf(call);
  if ('status' in manner) return manner;
  return changed(await bridges.switch(reference(param(call, 'name')), on, ...manner), 'bridge');
}

function listOf(value: Json | undefined): readonly Json[] {
  return Array.isArray(value) ? value : [];
}

/** Changes the subscriptions of a running bridge: the rest of its block stays. */
async function resubscribe(
  { bridges }: ConsoleOptions,
  call: Call,
  key: 'subscription' | 'unsubscription',
): Promise<Answer> {
  const ref = reference(param(call, 'name'));
  const view = bridges.get(ref);
  if (view === undefined) return fail('bridge');
  const document = isObject(call.body) ? call.body.data : undefined;
  const entries = isObject(document) ? document[key] : undefined;
  if (!Array.isArray(entries) || !entries.every(isObject))
    return fail('missing', `data.${key}, a list`, `/data/${key}`);
  const named = (rule: Json): Json => (isObject(rule) ? (rule.remote_topic ?? rule.topic ?? null) : null);
  const manner = mannerOf(call);
  if ('status' in manner) return manner;
  const topics = new Set(entries.map(named));
  const others = listOf(view.config.subscription).filter((rule) => !topics.has(named(rule)));
  const subscription = key === 'subscription' ? [...others, ...entries] : others;
  const block = wantedBlock({ ...view.document, subscription }, view.enabled, view);
  return changed(await bridges.change(ref, block, ...manner), 'bridge');
}

export function mqttBridgeRoutes(options: ConsoleOptions): ApiRoute[] {
  const about: BridgeKind = {
    kind: 'mqtt',
    path: '/api/v4/mqtt/bridges',
    words: 'bridges to remote brokers',
    body: DOCUMENT,
    find: (call) => options.bridges.get(reference(param(call, 'name'))) ?? fail('bridge'),
    place: () => ({ direction: null }),
    query: [],
  };
  return [...bridgeRoutes(options, about), ...nanomqRoutes(options)];
}

function nanomqRoutes(options: ConsoleOptions): ApiRoute[] {
  return [
    route('GET', '/api/v4/bridges', {
      text: 'bridges to remote brokers',
      role: 'viewer',
      data: NODES,
      handle: () => list(options),
    }),
    route('GET', '/api/v4/bridges/{name}', {
      text: 'one bridge, if it exists',
      role: 'viewer',
      data: NODES,
      handle: (call) => one(options, call),
    }),
    route('POST', '/api/v4/bridges', {
      text: 'creates and starts a bridge',
      role: 'admin',
      ...TRIABLE,
      body: NAMED_BLOCK,
      creates: 'always',
      handle: (c) => create(options, c),
    }),
    route('DELETE', '/api/v4/bridges/{name}', {
      text: 'stops and removes a bridge',
      role: 'admin',
      ...TRIABLE,
      handle: (c) => remove(options, c),
    }),
    route('PUT', '/api/v4/bridges/{name}', {
      text: 'replaces the configuration of a bridge',
      role: 'admin',
      ...TRIABLE,
      body: NAMED_BLOCK,
      handle: (call) => replace(options, call),
    }),
    route('POST', '/api/v4/bridges/switch/{name}', {
      text: 'enables or disables a bridge',
      role: 'operator',
      ...TRIABLE,
      body: object({ data: object({ bridge_switch: FLAG }, OPEN) }),
      handle: (call) => switchBridge(options, call),
    }),
    route('POST', '/api/v4/bridges/sub/{name}', {
      text: 'adds subscriptions at the remote broker',
      role: 'admin',
      ...TRIABLE,
      body: object({ data: object({ subscription: arrayOf(REMOTE_RULE) }) }),
      handle: (call) => resubscribe(options, call, 'subscription'),
    }),
    route('POST', '/api/v4/bridges/unsub/{name}', {
      text: 'ends subscriptions at the remote broker',
      role: 'admin',
      ...TRIABLE,
      body: object({ data: object({ unsubscription: arrayOf(object({ topic: TEXT })) }) }),
      handle: (call) => resubscribe(options, call, 'unsubscription'),
    }),
  ];
}
