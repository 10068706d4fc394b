// REST: GET /configuration and /reload in NanoMQ's shapes, the effective tree, and reloading. Secrets are never
// returned to any caller: passwords appear as "***", keys as their file name.

import * as v from 'valibot';
import { holdsPrivateKey } from '../../../core/base/net/pem.ts';
import { maskPath } from '../../../core/base/net/url.ts';
import { snakeKeys } from '../../../core/base/text/snake-keys.ts';
import { bridgeNodes } from '../../../features/uplinks/routes.ts';
import type { ListenerConfig } from '../../../gateway/config/config.ts';
import type { ChangeResult, ConsoleOptions, Json, JsonObject, ShownConfig } from '../admin.ts';
import { type Answer, changed, fail, failWith, isObject } from '../http/answer.ts';
import { route } from '../http/route.ts';
import {
  ANY,
  ANY_OBJECT,
  arrayOf,
  component,
  FLAG,
  given,
  INT,
  NUMBER,
  open,
  TEXT,
  type TypeOf,
  whole,
} from '../http/schema.ts';
import { CHANGE_QUERY, CUT, caution, cautionOf, DIFFERENCE, TRIAL_QUERY, UNSAVED } from './keeping.ts';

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
    msq_len: mqtt.maxMqueueLen ?? 0,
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

/** The services whose URL may be all that it takes to send to them. */
const SECRET_PATHS: readonly string[] = ['webhook', 'tracing'];

function withMaskedPaths(tree: JsonObject): JsonObject {
  const sections = SECRET_PATHS.flatMap((name) => {
    const section = tree[name];
    return isObject(section) && typeof section.url === 'string'
      ? [[name, { ...section, url: maskPath(section.url) }]]
      : [];
  });
  return { ...tree, ...Object.fromEntries(sections) };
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

function reloadValues({ config }: ConsoleOptions): JsonObject {
  const { mqtt, auth } = config.current();
  const kilobytes = Math.floor(mqtt.maxPacketSize / 1024);
  return {
    property_size: 0,
    max_packet_size: kilobytes,
    client_max_packet_size: kilobytes,
    msq_len: mqtt.maxMqueueLen ?? 0,
    qos_duration: retrySeconds(config.view()),
    keepalive_backoff: mqtt.keepaliveMultiplier,
    allow_anonymous: auth.allowAnonymous,
    enable_mqtt_stream: false,
    bridge_mode: false,
  };
}

const COUNT = v.optional(whole(1, Number.MAX_SAFE_INTEGER));

/** The limits of POST /reload, by NanoMQ's names. */
const LIMITS = given(
  v.strictObject({
    max_packet_size: COUNT,
    client_max_packet_size: COUNT,
    msq_len: COUNT,
    qos_duration: COUNT,
    keepalive_backoff: v.optional(v.pipe(NUMBER, v.finite('a number'), v.gtValue(0, 'above 0'))),
    allow_anonymous: v.optional(FLAG),
    // It has no meaning here; NanoMQ does not use it either.
    property_size: COUNT,
  }),
);

/** Our keys and values for NanoMQ's limits. */
function keysOf(limits: TypeOf<typeof LIMITS>): Map<string, string | number | boolean> {
  const kilobytes = limits.max_packet_size ?? limits.client_max_packet_size;
  const { keepalive_backoff: backoff } = limits;
  const values = Object.entries({
    'mqtt.max_packet_size': kilobytes && kilobytes * 1024,
    'mqtt.max_mqueue_len': limits.msq_len,
    'mqtt.retry_interval': limits.qos_duration && `${limits.qos_duration}s`,
    // NanoMQ's documents write 1250 for 1.25.
    'mqtt.keepalive_multiplier': backoff !== undefined && backoff >= 1000 ? backoff / 1000 : backoff,
    'auth.allow_anonymous': limits.allow_anonymous,
  });
  return new Map(values.flatMap(([key, value]) => (value === undefined ? [] : [[key, value]])));
}

export const RELOAD_REPORT = component(
  'ReloadReport',
  open({
    changed: arrayOf(TEXT),
    users_added: INT,
    users_removed: INT,
    users_changed: INT,
    clients_dropped: INT,
    need_restart: arrayOf(TEXT),
    /** Those of them that wait because of this change. */
    new_need_restart: v.optional(arrayOf(TEXT)),
    warnings: v.optional(arrayOf(TEXT)),
    /** The warnings that only this change brings. */
    new_warnings: v.optional(arrayOf(TEXT)),
    failed: arrayOf(TEXT),
    unsaved: UNSAVED,
    restarts: v.optional(arrayOf(TEXT)),
    disconnects: v.optional(arrayOf(v.object({ client_id: TEXT, reason: TEXT }))),
    dry_run: v.optional(FLAG),
    /** For the dry run of a patch: it is in force and kept already. */
    up_to_date: v.optional(FLAG),
    /** For a patch: the keys that it would remove or hand back, and that are not there. */
    missing: v.optional(arrayOf(TEXT)),
    differences: v.optional(arrayOf(DIFFERENCE)),
    /** What a dry run has found, or what allow_lockout has accepted. */
    cuts: v.optional(arrayOf(CUT)),
    confirm_in_ms: v.optional(INT),
    /** The id of the trial that it is part of. */
    trial: v.optional(TEXT),
  }),
);
export type ReloadReportJson = TypeOf<typeof RELOAD_REPORT>;

/** A partly applied reload has its own code and still includes the report. */
function reloaded(result: ChangeResult): Answer<'partly'> {
  const report = result.ok ? result.report : undefined;
  if (report === undefined || report.dryRun === true) return changed(result, 'unavailable');
  const left = [
    ['could not be applied', names(report.failed)],
    ['needs a restart', names(report.needRestart)],
  ].filter(([, list]) => list !== '');
  if (left.length === 0) return changed(result, 'unavailable');
  return failWith('partly', { detail: left.map((words) => words.join(': ')).join('; '), data: snakeKeys(report) });
}

function names(list: Json | undefined): string {
  return Array.isArray(list) ? list.join(', ') : '';
}

export const UNSUPPORTED: ChangeResult = {
  ok: false,
  why: 'invalid',
  problems: [{ pointer: '', message: 'not supported' }],
};

export const CONFIGURATION_ROUTES = [
  route('GET /configuration', {
    text: 'the configuration in the shape of NanoMQ, without secrets',
    role: 'viewer',
    reply: { data: ANY_OBJECT },
    handle: (_, parts) => ({
      data: Object.fromEntries([...SECTIONS].map(([name, section]) => [name, section(parts)])),
    }),
  }),
  route('GET /configuration/{section}', {
    text: 'one section of the configuration',
    role: 'viewer',
    reply: { data: ANY },
    errors: ['section'],
    find: (_, { params }) => SECTIONS.get(params.section) ?? fail('section'),
    handle: ({ params, found: section }, parts) => ({ data: { [params.section]: section(parts) } }),
  }),
  route('GET /config', {
    text: 'the effective configuration with the keys of the file, without secrets',
    role: 'viewer',
    reply: { data: ANY_OBJECT },
    handle: ({ caller }, { config }) => ({
      data: caller.role === 'admin' ? config.view() : withMaskedPaths(config.view()),
    }),
  }),
  route('GET /reload', {
    text: 'the limits that can be set while running',
    role: 'viewer',
    reply: { data: ANY_OBJECT },
    handle: (_, parts) => ({ data: reloadValues(parts) }),
  }),
  route('POST /reload', {
    text: 'sets limits until the next restart, or keeps them; with an empty body: reads the configuration file again',
    role: 'admin',
    query: CHANGE_QUERY,
    body: v.nullable(v.object({ data: LIMITS })),
    pointer: (found) => found || '/data',
    reply: { data: v.optional(RELOAD_REPORT) },
    errors: ['partly'],
    handle: async ({ query, caller, body }, { config }) => {
      const [keep, care] = caution({ query, caller });
      if (body === null) return reloaded(await config.reload(care));
      const { max_packet_size: size, client_max_packet_size: other = size } = body.data;
      if (size !== undefined && size !== other)
        return fail('value', 'there is one limit for both directions', '/data/client_max_packet_size');
      return changed(await config.set(keysOf(body.data), keep, care), 'unavailable');
    },
  }),
  route('POST /reload/confirm', {
    text: "keeps the changes that you have made with confirm_within; another user's trial needs its id",
    role: 'admin',
    query: { trial: TRIAL_QUERY.trial },
    handle: async (call, { config }) =>
      changed((await config.confirm?.(cautionOf(call))) ?? UNSUPPORTED, 'unavailable'),
  }),
  route('POST /reload/revert', {
    text: 'takes back at once the changes that are on trial',
    role: 'admin',
    query: { trial: TRIAL_QUERY.trial },
    handle: async (call, { config }) => changed((await config.revert?.(cautionOf(call))) ?? UNSUPPORTED, 'unavailable'),
  }),
  route('POST /restart', {
    text: 'ends the process for its service manager to start it again; refused unless TIDEGATE_SUPERVISED is set',
    role: 'admin',
    query: TRIAL_QUERY,
    reply: { data: v.optional(RELOAD_REPORT) },
    handle: async (call, { config }) =>
      changed((await config.restart?.(cautionOf(call))) ?? UNSUPPORTED, 'unavailable'),
  }),
];
