// What record.ts asks NanoMQ and wire.test.ts asks this gateway. The first value of each scene is that of NanoMQ's
// shipped files, with every address moved to loopback.
import { request } from 'node:http';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { WebSocket } from 'ws';
import type { Call, Seen, Stage } from './stage.ts';

export const FACTS_FILE = path.join(import.meta.dirname, '../../../vectors/nanomq-wire.json');

/** What a peer has seen, by aspect. */
export type Sights = Record<string, unknown>;

export interface Scene {
  /** The keys that it compares; a block stands for all keys in it. */
  readonly keys: readonly string[];
  readonly values: readonly string[];
  conf(value: string): string;
  look(stage: Stage, value: string): Promise<Sights>;
}

const V5 = { protocolVersion: 5 } as const;
const OPEN = 'auth.allow_anonymous = true';
const ANN = { username: 'ann', password: Buffer.from('pw') };

/** A scene about one key. */
function about(key: string, values: readonly string[], look: Scene['look'], rest = OPEN): Scene {
  return { keys: [key], values, conf: (value) => `${rest}\n${key} = ${value}`, look };
}

/** One aspect for each value inside. */
function flat(name: string, value: Seen): Sights {
  if (Buffer.isBuffer(value)) return { [name]: String(value) };
  if (typeof value !== 'object' || value === null) return value === undefined ? {} : { [name]: value };
  return Object.assign({}, ...Object.entries(value).map(([key, inner]) => flat(`${name}.${key}`, inner)));
}

async function publishFive(stage: Stage): Promise<void> {
  const writer = await stage.join();
  for (const payload of '12345') await writer.publish('a', payload);
}

const MQTT: readonly Scene[] = [
  about('mqtt.max_packet_size', ['256MB', '1KB'], async (stage) => ({
    'a packet of 2 KB': await (await stage.join()).publish('a', 'x'.repeat(2000)),
  })),
  about('mqtt.max_topic_alias', ['1024', '2'], async (stage) => {
    const client = await stage.join({ ...V5, properties: { topicAliasMaximum: 9 } });
    const answer = await client.publish('a', 'x', { properties: { topicAlias: 3 } });
    return { announced: client.connack.properties?.topicAliasMaximum, 'alias 3': answer };
  }),
  about('mqtt.max_inflight_window', ['2048', '2'], async (stage) => {
    const reader = await stage.join();
    await reader.subscribe('a');
    await publishFive(stage);
    return { unacknowledged: (await reader.payloads()).length };
  }),
  about('mqtt.max_awaiting_rel', ['10s', '2'], async (stage) => {
    const writer = await stage.join();
    for (const messageId of [1, 2, 3]) writer.send({ cmd: 'publish', topic: 'a', payload: 'x', qos: 2, messageId });
    return { 'after three exchanges without PUBREL': await writer.state() };
  }),
  about(
    'mqtt.max_mqueue_len',
    // NanoMQ aborts when a session resumes whose queue has overflowed.
    ['2048', '8'],
    async (stage) => {
      const login = { clientId: 'away', clean: false };
      const before = await stage.join(login);
      await before.subscribe('a');
      await before.leave();
      await publishFive(stage);
      return { 'kept for a session': await drained(stage, login) };
    },
    `${OPEN}\nmqtt.retry_interval = 1s`,
  ),
  {
    keys: [],
    values: ['plain', 'line/7'],
    conf: () => OPEN,
    async look(stage, clientId) {
      const monitor = await stage.join();
      await monitor.subscribe(`$SYS/brokers/client_status/${clientId}`);
      await (await stage.join({ clientId })).leave();
      const events = [await monitor.next('publish'), await monitor.next('publish')];
      return { status: events.map(({ payload }) => /"status": ?"(\w+)/.exec(String(payload))?.[1]) };
    },
  },
];

/** What a resumed session gets if it acknowledges all. NanoMQ sends one message for each retry_interval. */
async function drained(stage: Stage, login: object): Promise<string[]> {
  const client = await stage.join(login);
  const got = new Set<string>();
  for (let quiet = 0; quiet < 4; quiet++) {
    await client.state();
    for (const { cmd, payload, messageId } of client.seen.splice(0)) {
      if (cmd === 'publish') client.send({ cmd: 'puback', messageId });
      if (cmd === 'publish') [quiet] = [0, got.add(String(payload))];
    }
  }
  return [...got].sort();
}

const TLS = 'bind = "127.0.0.1:<own>", keyfile = "<key>", certfile = "<cert>", cacertfile = "<ca>"';

function upgrades(url: string): Promise<boolean> {
  const socket = new WebSocket(url, 'mqtt', { rejectUnauthorized: false });
  return new Promise<boolean>((resolve) => {
    socket.on('open', () => resolve(true)).on('error', () => resolve(false));
  }).finally(() => socket.terminate());
}

const LISTENERS: readonly Scene[] = [
  {
    keys: ['listeners.ssl', 'listeners.tcp'],
    values: [
      'verify_peer = false, fail_if_no_peer_cert = false',
      'verify_peer = true, fail_if_no_peer_cert = false',
      'verify_peer = true, fail_if_no_peer_cert = true',
      'verify_peer = false, fail_if_no_peer_cert = true',
      'verify_peer = false, keyfile = "<lockedKey>", key_password = "secret"',
      'enable = false',
    ],
    conf: (keys) =>
      `${OPEN}\nlisteners.ssl { ${keys.includes('keyfile') ? TLS.replace('keyfile = "<key>", ', '') : TLS}
        ${keys.includes('verify_peer') ? '' : 'verify_peer = false,'} ${keys} }`,
    look: async (stage) => ({
      'without a certificate': (await stage.join({}, 'tls')).outcome,
      'with a certificate': (await stage.join({}, 'certificate')).outcome,
    }),
  },
  ...['ws', 'wss'].map(
    (kind): Scene => ({
      keys: [`listeners.${kind}`],
      values: ['/mqtt"', '/other"', '/mqtt", enable = false'],
      conf: (end) => `${OPEN}\nlisteners.ssl { ${TLS.replace('<own>', '<spare>')}, verify_peer = false }
        listeners.${kind} { bind = "127.0.0.1:<own>${end} }`,
      look: async ({ places }) => ({
        '/mqtt': await upgrades(`${kind}://127.0.0.1:${places.own}/mqtt`),
        '/other': await upgrades(`${kind}://127.0.0.1:${places.own}/other`),
      }),
    }),
  ),
];

const RULES = 'auth.acl.rules = [{ permit = "deny", action = "pubsub", topics = ["shut"] }]';

const AUTH: readonly Scene[] = [
  {
    ...about('auth.allow_anonymous', ['true', 'false'], lookAtLogins, 'auth.password { "ann" : "pw" }'),
    keys: ['auth.allow_anonymous', 'auth.password'],
  },
  {
    ...about('auth.no_match', ['allow', 'deny'], lookAtRights, `${OPEN}\n${RULES}`),
    keys: ['auth.no_match', 'auth.acl.rules'],
  },
  about('auth.deny_action', ['ignore', 'disconnect'], lookAtRights, `${OPEN}\n${RULES}`),
  about('auth.acl.enable', ['true', 'false'], lookAtRights, `${OPEN}\n${RULES}`),
];

async function lookAtLogins(stage: Stage): Promise<Sights> {
  return {
    nameless: (await stage.join()).outcome,
    'right password': (await stage.join(ANN)).outcome,
    'wrong password': (await stage.join({ ...ANN, password: Buffer.from('no') })).outcome,
  };
}

async function lookAtRights(stage: Stage): Promise<Sights> {
  const sights: Sights = {};
  for (const topic of ['shut', 'other']) {
    const [reader, writer] = [await stage.join(V5), await stage.join(V5)];
    sights[`subscribes to ${topic}`] = (await reader.subscribe(topic)) === 'granted';
    writer.send({ cmd: 'publish', topic, payload: 'x', qos: 0 });
    sights[`after a publish to ${topic}`] = await writer.state();
  }
  return sights;
}

const PLACEHOLDERS = [...'ucaPpCdtmAr'];
const FORM = 'method = "post", headers.content-type = "application/x-www-form-urlencoded"';

function httpRequest(name: string, way = FORM): string {
  const params = PLACEHOLDERS.map((letter, i) => `p${i} = "%${letter}"`).join(', ');
  return `auth.http_auth.${name}_req { url = "<service>/${name}", ${way}, headers.x-site = "north", params = { ${params} } }`;
}

function fieldsOf({ method, url, headers, body }: Call): Record<string, string> {
  if (headers['content-type'] === 'application/json') return JSON.parse(body);
  return Object.fromEntries(method === 'GET' ? url.searchParams : new URLSearchParams(body));
}

const HTTP_AUTH: readonly Scene[] = [
  {
    keys: ['auth_req', 'super_req', 'acl_req'].map((name) => `auth.http_auth.${name}`),
    values: [FORM, 'method = "post", headers.content-type = "application/json"', FORM.replace('post', 'GET')],
    conf: (way) => `${OPEN}\nlisteners.ssl { ${TLS}, verify_peer = true, fail_if_no_peer_cert = true }
      ${['auth', 'super', 'acl'].map((name) => httpRequest(name, way)).join('\n')}`,
    async look(stage) {
      const client = await stage.join(
        { clientId: 'c 1', username: 'ann', password: Buffer.from('p&w') },
        'certificate',
      );
      await client.publish('a/b', 'x');
      const sights: Sights = {};
      for (const name of ['auth', 'super', 'acl']) {
        // NanoMQ also asks about its own messages below $SYS.
        const isOurs = (one: Call): boolean => one.url.pathname === `/${name}` && !fieldsOf(one).p7?.startsWith('$SYS');
        const call = await stage.called(isOurs);
        if (call === undefined) continue;
        sights[name] = `${call.method.toUpperCase()} for ${call.headers['x-site']}`;
        // A parameter that is left out counts as empty.
        for (const [i, letter] of PLACEHOLDERS.entries())
          sights[`${name} %${letter}`] = (fieldsOf(call)[`p${i}`] ?? '').replace(String(stage.places.own), '<own>');
      }
      return sights;
    },
  },
  about(
    'auth.http_auth.cache_ttl',
    ['30s', '0s'],
    async (stage) => {
      const client = await stage.join({ ...V5, ...ANN, clientId: 'same' });
      await client.publish('a', 'x');
      Object.assign(stage.statuses, { '/auth': 403, '/acl': 403 });
      const login = await stage.join({ ...ANN, clientId: 'same' });
      return { 'a withdrawn login': login.outcome };
    },
    `${OPEN}\n${httpRequest('auth')}\n${httpRequest('acl')}`,
  ),
  about(
    'auth.http_auth.enable',
    ['true', 'false'],
    async (stage) => {
      const admitted = (await stage.join({ username: 'a-token' })).outcome;
      stage.statuses['/auth'] = 403;
      return { 'a name alone, allowed': admitted, refused: (await stage.join({ username: 'a-token' })).outcome };
    },
    `${OPEN}\n${httpRequest('auth')}`,
  ),
  about(
    'auth.http_auth.timeout',
    ['1s'],
    async (stage) => {
      stage.statuses['/auth'] = 0;
      return { 'a silent service': (await stage.join(ANN)).outcome };
    },
    `${OPEN}\n${httpRequest('auth')}`,
  ),
];

function status({ places }: Stage, auth?: string, body?: string): Promise<number> {
  const [method, where] = body === undefined ? ['GET', 'brokers'] : ['POST', 'mqtt/publish'];
  const headers = { 'content-type': 'application/json' };
  const call = { host: '127.0.0.1', port: places.own, path: `/api/v4/${where}`, method, auth, headers, agent: false };
  return new Promise((resolve) => {
    const asked = request(call, (response) => resolve(response.resume().statusCode ?? 0));
    asked.on('error', () => resolve(0)).end(body);
  });
}

const WEB: Scene = {
  keys: ['port', 'ip_addr', 'limit_conn', 'max_body', 'username', 'password', 'auth_type'].map(
    (key) => `http_server.${key}`,
  ),
  values: [
    'limit_conn = 2, auth_type = basic',
    'limit_conn = 32, auth_type = no_auth',
    'max_body = 100',
    'tls.enable = true',
  ],
  conf: (keys) =>
    `${OPEN}\nhttp_server { ip_addr = "127.0.0.1", port = <own>, username = ann, password = pw, ${keys} }`,
  look: async (stage) => ({
    'six callers': await Promise.all([...'123456'].map(() => status(stage, 'ann:pw', '{"topic":"a","payload":"x"}'))),
    'wrong password': await status(stage, 'ann:no'),
    'takes 200 bytes': (await status(stage, 'ann:pw', `{"topic":"a","payload":"${'x'.repeat(200)}"}`)) === 200,
  }),
};

const WEBHOOK: Scene = {
  keys: ['url', 'headers', 'body.encoding', 'events'].map((key) => `webhook.${key}`),
  values: ['plain', 'base64', 'base62'],
  conf: (encoding) => `${OPEN}\nwebhook { url = "<service>/hook", headers.content-type = "application/json"
    body.encoding = ${encoding}, pool_size = 32
    events = [{ event = "on_message_publish", topic = "a/b/c" }, { event = "on_client_connack" }] }`,
  async look(stage) {
    const client = await stage.join({ clientId: 'device', username: 'ann' });
    for (const topic of ['other', 'a/b/c']) await client.publish(topic, 'hi>?');
    const sights: Sights = {};
    for (const action of ['client_connack', 'message_publish']) {
      const call = await stage.called(({ body }) => body.includes(action));
      const { ts: _, ...body } = JSON.parse(call?.body ?? '{}');
      Object.assign(sights, flat(action, { type: call?.headers['content-type'], ...body }));
    }
    return sights;
  },
};

const PAIRS = 'user_property = { key1 = value1, key2 = value2 }';
const BRIDGES: Readonly<Record<string, string>> = {
  shipped: `proto_ver = 5, clientid = "bridge_client", keepalive = 60s, clean_start = false
    username = username, password = passwd
    conn_properties = { maximum_packet_size = 1024, receive_maximum = 65535, topic_alias_maximum = 0
      request_problem_infomation = 1, request_response_infomation = 0, session_expiry_interval = 0, ${PAIRS} }
    will { topic = "will_topic", qos = 1, retain = false, payload = "will_message"
      properties = { payload_format_indicator = 0, message_expiry_interval = 0, content_type = "", response_topic = ""
        correlation_data = "", will_delay_interval = 0, ${PAIRS} } }
    forwards = [{ remote_topic = "fwd/topic1", local_topic = "topic1" }]
    subscription = [{ remote_topic = "cmd/topic3", local_topic = "topic3", qos = 1, retain_as_published = 1, retain_handling = 2 }]
    sub_properties { identifier = 1, ${PAIRS} }`,
  'other values': `proto_ver = 5, clientid = "b", keepalive = 90s, clean_start = true, username = u, password = p
    conn_properties = { maximum_packet_size = 2048, receive_maximum = 9, topic_alias_maximum = 3
      request_problem_infomation = 0, request_response_infomation = 1, session_expiry_interval = 7 }
    will { topic = "w", qos = 2, retain = true, payload = "m"
      properties = { payload_format_indicator = 1, message_expiry_interval = 5, content_type = "t", response_topic = "r"
        correlation_data = "c", will_delay_interval = 6 } }
    forwards = [{ remote_topic = "", local_topic = "topic1", prefix = "p/", suffix = "/s", retain = 1, qos = 0 }]
    subscription = [{ remote_topic = "cmd/topic3", local_topic = "", qos = 2, prefix = "p/", suffix = "/s", retain = 1, retain_as_published = 0, retain_handling = 1, nolocal = false }]
    sub_properties { identifier = 2 }`,
  '3.1.1': `proto_ver = 4, clientid = "b", keepalive = 60s, clean_start = true
    forwards = [{ remote_topic = "", local_topic = "topic1/#" }]
    subscription = [{ remote_topic = "cmd/#", local_topic = "topic3", qos = 0 }]`,
};
const BRIDGE_KEYS = 'server proto_ver clientid username password keepalive clean_start conn_properties will forwards';

const BRIDGE: Scene = {
  keys: `${BRIDGE_KEYS} subscription sub_properties`.split(' ').map((key) => `bridges.mqtt.<name>.${key}`),
  values: Object.keys(BRIDGES),
  conf: (name) => `${OPEN}\nbridges.mqtt.emqx1 { server = "mqtt-tcp://127.0.0.1:<far>", ${BRIDGES[name]} }`,
  async look(stage, name) {
    const far = await stage.accept(name === '3.1.1' ? 4 : 5);
    const { cmd: _, retain, qos, dup, length, topic, payload, ...connect } = await far.next('connect');
    far.send({
      cmd: 'connack',
      returnCode: 0,
      reasonCode: 0,
      sessionPresent: false,
      properties: { receiveMaximum: 9 },
    });
    const { messageId, subscriptions = [], properties } = await far.next('subscribe');
    far.send({ cmd: 'suback', messageId: messageId ?? 1, granted: [subscriptions[0]?.qos ?? 0] });
    await pause(stage.pace.settleMs);
    const client = await stage.join();
    await client.publish('topic1', 'up');
    const up = await far.next('publish');
    for (const filter of ['topic3', 'p/#']) await client.subscribe(filter);
    far.send({ cmd: 'publish', topic: 'cmd/topic3', payload: 'down', qos: 0 });
    const down = await client.next('publish');
    return {
      ...flat('CONNECT', connect),
      ...flat('SUBSCRIBE', { ...subscriptions[0], properties }),
      ...flat('up', { topic: up.topic, qos: up.qos, retain: up.retain }),
      ...flat('down', { topic: down.topic, qos: down.qos }),
    };
  },
};

const OUTAGE: Scene = {
  keys: ['max_send_queue_len', 'retry_qos_0', 'no_local_v4'].map((key) => `bridges.mqtt.<name>.${key}`),
  values: ['max_send_queue_len = 32, retry_qos_0 = false', 'retry_qos_0 = true, no_local_v4 = false'],
  conf: (keys) => `${OPEN}
    bridges.mqtt.emqx1 { server = "mqtt-tcp://127.0.0.1:<far>", proto_ver = 4, clientid = b, cancel_timeout = 60000
      resend_interval = 1000, forwards = [{ remote_topic = a, local_topic = a }], ${keys} }`,
  async look(stage) {
    const far = await stage.accept(4);
    const { bridgeMode = false } = await far.next('connect');
    const client = await stage.join();
    client.send({ cmd: 'publish', topic: 'a', payload: 'QoS 0', qos: 0 });
    await client.publish('a', 'QoS 1');
    await client.state();
    far.send({ cmd: 'connack', returnCode: 0, sessionPresent: false });
    const kept = new Set<string>();
    while (!kept.has('QoS 1')) {
      const { cmd, payload } = await far.next('publish');
      if (cmd !== 'publish') break;
      kept.add(String(payload));
    }
    return { 'bridge bit': bridgeMode, 'kept until the CONNACK': [...kept] };
  },
};

export const SCENES: readonly Scene[] = [...MQTT, ...LISTENERS, ...AUTH, ...HTTP_AUTH, WEB, WEBHOOK, BRIDGE, OUTAGE];

export const TAKES: readonly { readonly name: string; readonly scene: Scene; readonly value: string }[] =
  SCENES.flatMap((scene) =>
    scene.values.map((value) => ({ name: `${scene.keys[0] ?? '$SYS'}: ${value}`, scene, value })),
  );
