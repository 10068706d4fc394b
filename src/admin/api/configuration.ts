// REST: GET /configuration and /reload in NanoMQ's shapes, the effective tree, and reloading. Called by routes.ts.
// Secrets are never returned to any caller: passwords appear as "***", keys as their file name.
import { holdsPrivateKey } from '../../base/pem.ts';
import { snakeKeys } from '../../base/snake-keys.ts';
import type { ListenerConfig } from '../../config/config.ts';
import type { BridgeView, ChangeResult, ConsoleOptions, Json, JsonObject, ShownConfig } from '../admin.ts';
import { type Answer, CODES, changed, data, fail, isObject, json } from '../http/answer.ts';
import { type ApiRoute, type Call, param, route } from '../http/route.ts';
import {
  ANY,
  ANY_OBJECT,
  arrayOf,
  component,
  FLAG,
  formerly,
  INT,
  mapOf,
  OPEN,
  object,
  SCALAR,
  TEXT,
  type TypeOf,
} from '../openapi/shape.ts';
import { CAUTION, KEEP, mannerOf } from './keeping.ts';
import { bridgeNode } from './mqtt-bridges.ts';

/** The placeholder for a secret. */
export const MASK = '***';

function masked(secret: string | null): string | null {
  return secret === null ? null : MASK;
}

type Listener = ShownConfig['listeners'][number];

function first(config: ShownConfig, kind: Listener['kind']): Listener | undefined {
  return config.listeners.find((listener) => listener.kind === kind);
}

/** NanoMQ's name for each kind of listener. */
const SCHEMES: Partial<Record<ListenerConfig['kind'], string>> = {
  tcp: 'nmq-tcp',
  ssl: 'tls+nmq-tcp',
  ws: 'nmq-ws',
  wss: 'nmq-wss',
};

function urlOf(listener: Listener | undefined): string | null {
  return listener === undefined ? null : `${SCHEMES[listener.kind] ?? listener.kind}://${listener.bind}`;
}

/** The number at a path of the effective tree, or null. */
function treeNumber(tree: JsonObject, ...path: string[]): number | null {
  let at: Json | undefined = tree;
  for (const key of path) at = isObject(at) ? at[key] : undefined;
  return typeof at === 'number' ? at : null;
}

function retrySeconds(tree: JsonObject): number {
  return Math.round((treeNumber(tree, 'mqtt', 'retry_interval') ?? 0) / 1000);
}

function basic(config: ShownConfig, tree: JsonObject): JsonObject {
  const { mqtt, auth } = config;
  return {
    url: urlOf(first(config, 'tcp')),
    listeners: config.listeners.map((listener) => ({ name: listener.name, url: urlOf(listener) })),
    num_taskq_thread: 1,
    max_taskq_thread: 1,
    parallel: 1,
    property_size: 0,
    daemon: false,
    max_packet_size: mqtt.maxPacketSize,
    client_max_packet_size: mqtt.maxPacketSize,
    msq_len: mqtt.maxMqueueLen,
    qos_duration: retrySeconds(tree),
    keepalive_backoff: mqtt.keepaliveMultiplier,
    allow_anonymous: auth.allowAnonymous,
    ipc_internal: false,
  };
}

/** A path or PEM text, unless it holds a private key. */
function shownFile(file: string | null = null): string | null {
  return file !== null && holdsPrivateKey(file) ? MASK : file;
}

function tlsSection(listener: Listener | undefined): JsonObject {
  const tls: NonNullable<ListenerConfig['tls']> | null = listener?.tls ?? null;
  return {
    enable: tls !== null,
    url: urlOf(listener),
    key_password: masked(tls?.keyPassword ?? null),
    key: shownFile(tls?.keyfile),
    cert: shownFile(tls?.certfile),
    cacert: shownFile(tls?.cacertfile),
    verify_peer: tls?.verifyPeer ?? false,
    fail_if_no_peer_cert: tls?.failIfNoPeerCert ?? false,
  };
}

/** Requests show only URL and method: headers and parameters contain tokens. */
function httpAuthSection({ auth }: ShownConfig): JsonObject {
  const { httpAuth } = auth;
  if (httpAuth === null) return { enable: false };
  const request = (r: typeof httpAuth.authReq): Json =>
    r === null ? null : { url: hostOf(r.url), method: r.method.toUpperCase() };
  return {
    enable: true,
    timeout: httpAuth.timeoutMs / 1000,
    connect_timeout: httpAuth.connectTimeoutMs / 1000,
    pool_size: httpAuth.poolSize,
    auth_req: request(httpAuth.authReq),
    super_req: request(httpAuth.superReq),
    acl_req: request(httpAuth.aclReq),
  };
}

/** A URL without user, password and query. */
function hostOf(url: string): string {
  try {
    const { protocol, host, pathname } = new URL(url);
    return `${protocol}//${host}${pathname}`;
  } catch {
    return MASK;
  }
}

function httpSection({ httpServer }: ShownConfig): JsonObject {
  if (httpServer === null) return { enable: false };
  return {
    enable: true,
    port: httpServer.port,
    addr: httpServer.ipAddr,
    username: httpServer.username,
    password: masked(httpServer.password),
    auth_type: httpServer.authType,
  };
}

function bridgeNodes(bridges: Iterable<BridgeView>): JsonObject {
  const nodes: Json[] = [];
  for (const view of bridges) if (view.kind === 'mqtt') nodes.push(bridgeNode(view));
  return { nodes };
}

type Section = (options: ConsoleOptions) => Json;
const SECTIONS: ReadonlyMap<string, Section> = new Map<string, Section>([
  ['basic', ({ config }) => basic(config.current(), config.view())],
  ['tls', ({ config }) => tlsSection(first(config.current(), 'ssl'))],
  ['auth', ({ config }) => config.current().auth.users.map(({ username }) => ({ login: username, password: MASK }))],
  ['auth_http', ({ config }) => httpAuthSection(config.current())],
  [
    'websocket',
    ({ config }) => {
      const ws = first(config.current(), 'ws');
      const wss = first(config.current(), 'wss');
      return { enable: ws !== undefined, tls_enable: wss !== undefined, url: urlOf(ws), tls_url: urlOf(wss) };
    },
  ],
  ['http_server', ({ config }) => httpSection(config.current())],
  [
    'sqlite',
    ({ config }) => {
      const { enable, path, sync } = config.current().persistence;
      return { enable, mounted_file_path: path, sync };
    },
  ],
  ['bridge', ({ bridges }) => bridgeNodes(bridges.list())],
]);

function configuration(options: ConsoleOptions): Answer<JsonObject> {
  const sections: Record<string, Json> = {};
  for (const [name, section] of SECTIONS) sections[name] = section(options);
  return data(sections);
}

function oneSection(options: ConsoleOptions, call: Call): Answer<JsonObject> {
  const name = param(call, 'section');
  const section = SECTIONS.get(name);
  return section === undefined ? fail('section') : data({ [name]: section(options) });
}

function reloadValues({ config }: ConsoleOptions): Answer<JsonObject> {
  const { mqtt, auth } = config.current();
  const kilobytes = Math.floor(mqtt.maxPacketSize / 1024);
  return data({
    property_size: 0,
    max_packet_size: kilobytes,
    client_max_packet_size: kilobytes,
    msq_len: mqtt.maxMqueueLen,
    qos_duration: retrySeconds(config.view()),
    keepalive_backoff: mqtt.keepaliveMultiplier,
    allow_anonymous: auth.allowAnonymous,
    enable_mqtt_stream: false,
    bridge_mode: false,
  });
}

type Setting = (value: Json) => string | number | boolean | null;
const number: Setting = (value) => (typeof value === 'number' && Number.isFinite(value) && value > 0 ? value : null);
const whole: Setting = (value) => (Number.isSafeInteger(value) ? number(value) : null);
const packet: Setting = (value) => {
  const kilobytes = whole(value);
  return typeof kilobytes === 'number' ? kilobytes * 1024 : null;
};

/** Settings accepted by POST /reload: NanoMQ's name, our key, and a value converter (null = invalid). */
const SETTINGS: ReadonlyMap<string, { readonly key: string; readonly read: Setting }> = new Map([
  ['max_packet_size', { key: 'mqtt.max_packet_size', read: packet }],
  ['client_max_packet_size', { key: 'mqtt.max_packet_size', read: packet }],
  ['msq_len', { key: 'mqtt.max_mqueue_len', read: whole }],
  [
    'qos_duration',
    { key: 'mqtt.retry_interval', read: (value) => (whole(value) === null ? null : `${String(value)}s`) },
  ],
  ['keepalive_backoff', { key: 'mqtt.keepalive_multiplier', read: number }],
  ['allow_anonymous', { key: 'auth.allow_anonymous', read: (value) => (typeof value === 'boolean' ? value : null) }],
  ['property_size', { key: '', read: whole }],
]);

const RELOAD_REPORT = component(
  'ReloadReport',
  object(
    {
      changed: arrayOf(TEXT),
      users_added: INT,
      users_removed: INT,
      users_changed: INT,
      clients_dropped: INT,
      need_restart: arrayOf(TEXT),
      'warnings?': arrayOf(TEXT),
      failed: arrayOf(TEXT),
      'restarts?': arrayOf(TEXT),
      'disconnects?': arrayOf(object({ client_id: TEXT, reason: TEXT })),
      'dry_run?': FLAG,
      'confirm_in_ms?': INT,
      'usersAdded?': formerly('users_added', INT),
      'usersRemoved?': formerly('users_removed', INT),
      'usersChanged?': formerly('users_changed', INT),
      'clientsDropped?': formerly('clients_dropped', INT),
      'needRestart?': formerly('need_restart', arrayOf(TEXT)),
    },
    OPEN,
  ),
);
export type ReloadReportJson = TypeOf<typeof RELOAD_REPORT>;

/** A partly applied reload has its own code and still includes the report. */
function reloaded(result: ChangeResult): Answer {
  const report = result.ok ? result.report : undefined;
  if (report === undefined || report.dryRun === true) return changed(result, 'unavailable');
  const left = [
    ['could not be applied', names(report.failed)],
    ['needs a restart', names(report.needRestart)],
  ].filter(([, list]) => list !== '');
  if (left.length === 0) return changed(result, 'unavailable');
  const { code, status, text } = CODES.partly;
  const message = `${text}: ${left.map((words) => words.join(': ')).join('; ')}`;
  return json({ code, message, pointer: '', data: snakeKeys(report) as Json }, status);
}

function names(list: Json | undefined): string {
  return Array.isArray(list) ? list.join(', ') : '';
}

/** NanoMQ's form {"data":{...}} sets limits, optionally persisting them; an empty body rereads the file. */
async function reload({ config }: ConsoleOptions, call: Call): Promise<Answer> {
  const manner = mannerOf(call);
  if ('status' in manner) return manner;
  const [, caution] = manner;
  if (call.body === null) return reloaded(await config.reload(caution));
  const document = isObject(call.body) ? call.body.data : undefined;
  if (!isObject(document)) return fail('value', 'data must be an object', '/data');
  const values = new Map<string, string | number | boolean>();
  for (const [name, value] of Object.entries(document)) {
    const pointer = `/data/${name}`;
    const setting = SETTINGS.get(name);
    if (setting === undefined) return fail('value', `${name} cannot be set here`, pointer);
    const read = setting.read(value);
    if (read === null) return fail('value', `${name} has the wrong type or range`, pointer);
    // property_size has no meaning here; NanoMQ does not use it either.
    if (setting.key === '') continue;
    const before = values.get(setting.key);
    if (before !== undefined && before !== read)
      return fail('value', 'there is one limit for both directions', pointer);
    values.set(setting.key, read);
  }
  return changed(await config.set(values, ...manner), 'unavailable');
}

const UNSUPPORTED: ChangeResult = { ok: false, why: 'invalid', problems: [{ pointer: '', message: 'not supported' }] };

export function configurationRoutes(options: ConsoleOptions): ApiRoute[] {
  return [
    route('GET', '/api/v4/configuration', {
      text: 'the configuration in the shape of NanoMQ, without secrets',
      role: 'viewer',
      data: ANY_OBJECT,
      handle: () => configuration(options),
    }),
    route('GET', '/api/v4/configuration/{section}', {
      text: 'one section of the configuration',
      role: 'viewer',
      data: ANY,
      handle: (call) => oneSection(options, call),
    }),
    route('GET', '/api/v4/config', {
      text: 'the effective configuration with the keys of the file, without secrets',
      role: 'viewer',
      data: ANY_OBJECT,
      handle: () => data(options.config.view()),
    }),
    route('GET', '/api/v4/reload', {
      text: 'the limits that can be set while running',
      role: 'viewer',
      data: ANY_OBJECT,
      handle: () => reloadValues(options),
    }),
    route('POST', '/api/v4/reload', {
      text: 'sets limits until the next restart, or keeps them; with an empty body: reads the configuration file again',
      role: 'admin',
      query: [KEEP, ...CAUTION],
      body: object({ data: mapOf(SCALAR) }),
      bodyOptional: true,
      data: RELOAD_REPORT,
      handle: (call) => reload(options, call),
    }),
    route('POST', '/api/v4/reload/confirm', {
      text: 'keeps the changes that were made with confirm_within',
      role: 'admin',
      handle: async () => changed((await options.config.confirm?.()) ?? UNSUPPORTED, 'unavailable'),
    }),
    route('POST', '/api/v4/reload/revert', {
      text: 'takes back at once the changes that were made with confirm_within',
      role: 'admin',
      handle: async () => changed((await options.config.revert?.()) ?? UNSUPPORTED, 'unavailable'),
    }),
  ];
}
