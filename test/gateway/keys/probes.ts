// For every key that a reload can change: a probe that shows its effect, or the reason why there is none.
import type { Login } from './client.ts';
import type { Settings } from './compare.ts';
import type { Place, Stage } from './stage.ts';

export interface Probe {
  readonly name: string;
  readonly base: Settings;
  /** The values that each key takes in turn. An empty list stands for all that the schema allows. */
  readonly keys: Readonly<Record<string, readonly unknown[]>>;
  /** By key, further settings without which it shows nothing. */
  readonly needs?: Readonly<Record<string, Settings>>;
  /** The features of keys.test.ts that must not change what it sees. */
  readonly beside: readonly ('$ topics' | 'an ACL' | '$exclusive' | '$share' | '$delayed')[];
  /** Leaves state behind for the change to deal with: connections, sessions, queues, caches. */
  before(stage: Stage): Promise<void>;
  after(stage: Stage): Promise<void>;
}

/** Keys without a probe, and why. */
export const UNPROBED: readonly (readonly [RegExp, string])[] = [
  [/^listeners\.(ssl|wss)\.|\.(tls|ssl)\./, 'TLS: see certificates.test.ts; the other keys are those of tcp and ws'],
  [
    /^listeners.*\.(ipv6_only|proxy_protocol_\w+|origins|mode|group|delay_acks|trusted_network)$/,
    'reopens the listener, as max_qos does',
  ],
  [/^mqtt\.(\w+_budget|max_client_write_buffer|send_timeout)|^broker\.coalesce/, 'shows only under load'],
  [/^auth\.(jwt|ldap|http_auth|dynamic_security|scram_file|acl.*group)/, 'needs a service: test/core/auth reloads it'],
  [/^auth\.acl\.rules\.\[\]\.(and|or)\./, 'the list of rules is replaced as a whole'],
  [
    /^bridges\.mqtt\.\*\.(preset|proxy_url|sas|tcp|will|conn_properties|batch|timestamps|hybrid)/,
    'replaces the bridge, as keepalive does',
  ],
  [/^bridges\.mqtt\.\*\.(\w+_timeout|backoff_max|max_inflight|max_recv_|resend_)/, 'likewise'],
  [
    /^bridges\.nng\.(compat|.*\.(clientid|driver|reconnect_max|proxy_url|ipc_\w+|origins|protocol))/,
    'replaces the socket',
  ],
  [/^bridges\.nng\.\w+\.\*\.(send_buffer|overflow|recv_max_size|resend_after)/, 'likewise'],
  [/^bridges\.nng\.\w+\.\*\.(preset|mode|(?!pub|sub)\w+_url)$/, 'moves the endpoints, as pub_url and sub_url do'],
  [
    /^bridges\.nng\..*\.metadata$/,
    'frames then have times, which differ between runs; replaces the rule, as payload does',
  ],
  [/\.(dead_letters|response_filter|subscription\.\[\]\.stored)$/, 'needs a peer that does more than these'],
  [/\.min_peers$/, 'shows only in the health, after half a minute: test/gateway/stalls/peers.test.ts reloads it'],
  [/^topics\.unpack_max_size/, 'needs a batch: see test/core/broker/admission/unpacker.test.ts'],
  [/^proxy\.\*\.(?!limit_|max_connections|enable)/, 'the rules are built again for the next client; only counts stay'],
  [
    /^upstreams\.\*\.(?!servers\.\[\]\.(addr|down|max_conns))/,
    'needs several servers: see test/features/proxy/upstream',
  ],
  [/^webhook\.(pool_size|cancel_timeout|queue|proxy_url|batch\.interval)/, 'replaces the webhook, as url does'],
  [/^webhooks\./, 'replaces that webhook: test/features/webhook/named.test.ts reloads it'],
  [/\.(later|failed)_reply$/, 'needs a worker that says so: test/core/bridge/nng/work.test.ts reloads it'],
  [/^tables\.|^rules\.\*\.to_table/, 'shows only in a database: test/features/tables reloads it'],
  [/^(sites?|remote_changes)\./, 'needs a broker and a desk: test/features/sites reloads it'],
  [/^(record|sparkplug|http_server)\./, 'shows only through REST: see test/features and test/tools/admin'],
];

const ALL = ['$ topics', 'an ACL', '$exclusive', '$share', '$delayed'] as const;
const SIDE = { 'listeners.tcp.*.bind': '127.0.0.1:{side}' };
const NNG_URLS = ['tcp://127.0.0.1:{nng}', 'tcp://127.0.0.1:{other}'];
const ANN = { username: 'ann' } as const;
/** 3.1.1 has no CONNACK that could bind the gateway to the limits before the change. */
const OLD = { ...ANN, version: 4, stays: true } as const;

function below<T>(prefix: string, keys: Readonly<Record<string, T>>): Record<string, T> {
  return Object.fromEntries(Object.entries(keys).map(([key, values]) => [`${prefix}.${key}`, values]));
}

async function crowd(stage: Stage, name: string, count: number, login: Login): Promise<void> {
  for (let i = 0; i < count; i++) await stage.client(name + i, login);
}

function listener(kind: string, at: Place, address: Settings, moves: Probe['keys']): Probe {
  return {
    name: `listeners.${kind}`,
    base: { [`listeners.${kind}.*`]: address },
    keys: below(`listeners.${kind}.*`, {
      ...moves,
      enable: [],
      max_connections: [2, 3, 0],
      connect_timeout: ['2s', '1m'],
      max_qos: [1, 2],
      allow_empty_clientid: [],
      auto_clientid_prefix: ['p-', 'q-'],
      use_username_as_clientid: [],
      proxy_protocol: [],
      allow_anonymous: [],
      password_file: [undefined, '{dir}/eve.users'],
      acl_file: ['{dir}/ann.acl', '{dir}/bob.acl'],
      mount_point: ['', 'dd/m/'],
    }),
    beside: ['an ACL', '$exclusive', '$share'],
    async before(stage) {
      await stage.watch('dd/#');
      await (await stage.client('old', { ...OLD, at })).publish('dd/a', 'before');
      await stage.client('old-bob', { ...OLD, at, username: 'bob' });
    },
    async after(stage) {
      await (await stage.client('new', { username: 'cat', at, clientId: '' })).publish('dd/a', 'after');
      await stage.client('anonymous', { at });
      stage
        .dial(at)
        .resume()
        .on('end', () => stage.note('silent', 'closed'));
      await stage.settle();
      await stage.wait(4000);
    },
  };
}

const packets: Probe = {
  name: 'packets',
  base: { 'listeners.ws.*.bind': '127.0.0.1:{side}/mqtt' },
  keys: below('mqtt', {
    max_packet_size: [500, 5000, 500, 0],
    max_payload_size: [500, 0],
    max_topic_levels: [3, 4],
    max_topic_alias: [0, 5],
    max_topic_alias_out: [0, 5],
    max_awaiting_rel: [2, 0],
    max_keepalive: [100, 0],
    max_session_expiry: ['1m', '2h'],
    max_qos: [1, 2],
    retain_available: [],
    wildcard_available: [],
    shared_available: [],
    clientid_prefix: ['', 'c-'],
    keepalive_multiplier: [1.5, 3],
    sys_interval: [0, '1s'],
  }),
  beside: ['$ topics', 'an ACL', '$exclusive', '$share'],
  async before(stage) {
    await stage.watch('dd/a', 'dd/a/b/c');
    await (await stage.client('c-old', OLD)).publish('dd/a/b/c', 'before');
    await stage.client('c-idle', { ...OLD, keepalive: 20 });
  },
  async after(stage) {
    const fresh = await stage.client('new', { kept: true, keepalive: 999, properties: { topicAliasMaximum: 5 } });
    await fresh.subscribe('dd/+', '$share/h/dd/a', '$SYS/broker/version');
    const old = await stage.client('c-old');
    await old.publish('dd/a/b/c', 'deep');
    await old.publish('dd/a', 'x'.repeat(1000));
    await old.publish('dd/a', 'twice', { qos: 2 });
    await old.publish('dd/a', 'kept', { retain: true });
    await (await stage.client('c-web', { at: 'ws' })).publish('dd/a', 'x'.repeat(1001));
    await stage.wait(40_000);
  },
};

const room: Probe = {
  name: 'room',
  base: { ...SIDE, 'quotas.*': { per: 'user', sessions: 4, subscriptions: 5, retained: 4 } },
  keys: {
    ...below('mqtt', {
      max_sessions: [2, 3, 0],
      max_subscriptions: [2, 3],
      max_total_subscriptions: [3, 4],
      max_retained_messages: [2, 3, 0],
      max_retained_bytes: [700, 0],
      max_matching_filters: [1, 0],
    }),
    ...below('quotas.*', {
      enable: [],
      per: [],
      listener: ['', 'tcp.x'],
      username: ['', 'bob'],
      sessions: [2, 3],
      subscriptions: [2, 4],
      retained: [1, 3],
    }),
  },
  beside: ['$ topics', 'an ACL', '$exclusive'],
  async before(stage) {
    await stage.watch('dd/w');
    const old = await stage.client('old', { ...ANN, kept: true, stays: true });
    await old.subscribe('dd/1', 'dd/2');
    await stage.wait(100);
    for (const i of [1, 2]) await old.publish(`dd/r/${i}`, 'before', { retain: true });
    await stage.wait(100);
  },
  async after(stage) {
    const old = await stage.client('old');
    for (const i of [3, 4, 5]) {
      await old.publish(`dd/r/${i}`, 'after', { retain: true });
      // A client that a quota has refused is paused.
      await stage.wait(100);
    }
    await old.subscribe('dd/3', 'dd/+', 'dd/5', 'dd/6');
    await stage.wait(100);
    await old.publish('dd/3', 'twice');
    await stage.wait(100);
    await crowd(stage, 'new', 3, ANN);
  },
};

const rates: Probe = {
  name: 'rates',
  base: { 'quotas.*': { per: 'user', username: 'bob', publishes: 4, action: 'disconnect' } },
  keys: {
    'mqtt.max_connect_rate': [3, 0],
    'mqtt.max_pending_connections': [1, 0],
    ...below('quotas.*', {
      connects: [2, 0],
      publishes: [2, 9],
      bytes: [30, 0],
      burst: [1, 2],
      inflight: [1, 0],
      action: [],
    }),
  },
  beside: ['$ topics', 'an ACL', '$exclusive', '$share'],
  async before(stage) {
    await stage.watch('dd/#');
    await stage.client('old', { ...OLD, username: 'bob' });
  },
  async after(stage) {
    const old = await stage.client('old');
    await old.publish('dd/a', 'acknowledged', { times: 2 });
    await old.publish('dd/a', 'plain', { qos: 0, times: 4 });
    await stage.wait(4000);
    await crowd(stage, 'new', 4, { username: 'bob' });
    await stage.wait(4000);
    stage.dial('main');
    await stage.settle();
    await stage.client('last');
  },
};

const QUEUE: Probe['keys'] = {
  'queue.max_count': [2, 6],
  'queue.max_size': ['1KB', '1MB'],
  'queue.max_age': ['20s', '1h'],
  'queue.overflow': [],
};
const BULK = 'x'.repeat(500);

const queues: Probe = {
  name: 'session queues',
  base: { 'mqtt.max_mqueue_len': 5 },
  keys: below('mqtt', {
    ...QUEUE,
    max_mqueue_len: [2, 6],
    max_mqueue_bytes: ['1KB', '1MB'],
    queue_qos0: [],
    max_inflight_window: [1, 3],
  }),
  beside: ['$ topics', 'an ACL'],
  async before(stage) {
    await (await stage.client('slow', { kept: true, stays: true, mute: true })).subscribe('dd/slow');
    const away = await stage.client('away', { kept: true });
    await away.subscribe('dd/a');
    await away.leave();
    await (await stage.client('old', OLD)).publish('dd/a', 'before', { times: 2 });
  },
  async after(stage) {
    const old = await stage.client('old');
    await old.publish('dd/slow', 'unanswered', { times: 4 });
    await stage.wait(30_000);
    await old.publish('dd/a', 'plain', { qos: 0 });
    await old.publish('dd/a', BULK, { times: 5 });
    await stage.client('away');
  },
};

const rights: Probe = {
  name: 'rights',
  base: { 'auth.acl_file': '{dir}/ann.acl', 'auth.acl.rules': [{ permit: 'deny', topics: ['dd/b'] }] },
  keys: below('auth', {
    allow_anonymous: [],
    password: [{ ann: 'pw-ann', bob: 'pw-bob' }, { ann: 'pw-ann' }],
    password_file: ['{dir}/empty.users', '{dir}/eve.users'],
    acl_file: ['{dir}/ann.acl', '{dir}/bob.acl', undefined],
    acl_subscribe: [],
    session_owner: [],
    no_match: [],
    deny_action: [],
    'acl.enable': [],
    ...below('acl.rules.[]', {
      permit: [],
      action: [],
      topics: [['dd/a'], ['dd/b']],
      username: ['ann', 'bob'],
      clientid: ['old', 'other'],
      ipaddr: ['127.0.0.1', '127.0.0.2'],
      ipaddrs: [['127.0.0.1'], ['127.0.0.2']],
    }),
  }),
  beside: ['$ topics', '$exclusive', '$delayed'],
  async before(stage) {
    await stage.watch('dd/a', 'dd/b');
    await (await stage.client('bob', { username: 'bob', kept: true, stays: true })).subscribe('dd/a');
    await (await stage.client('owned', { ...ANN, kept: true })).leave();
    const old = await stage.client('old', OLD);
    for (const topic of ['dd/a', 'dd/b']) await old.publish(topic, 'before');
  },
  async after(stage) {
    const old = await stage.client('old');
    for (const topic of ['dd/a', 'dd/b']) await old.publish(topic, 'after');
    await stage.client('owned', { username: 'bob', kept: true });
    await (await stage.client('new', { username: 'bob' })).subscribe('dd/b', 'dd/c');
    await (await stage.client('new-ann', ANN)).subscribe('dd/b');
    await stage.client('anonymous');
    await stage.client('eve', { username: 'eve' });
  },
};

const retainedSource: Probe = {
  name: 'retained messages of a removed user',
  base: { 'auth.acl_file': '{dir}/ann.acl' },
  keys: { 'auth.check_retain_source': [] },
  beside: ['$ topics'],
  before: async (stage) => (await stage.client('old', ANN)).publish('dd/a', 'before', { retain: true }),
  async after(stage) {
    await stage.revoke('ann.acl', 'user bob\ntopic read dd/a\n');
    await (await stage.client('new', { username: 'bob' })).subscribe('dd/a');
  },
};

const guessing: Probe = {
  name: 'guessing',
  base: { 'auth.limits': { exempt: [], per_user_and_address: 2, lock: '10s' } },
  keys: below('auth.limits', {
    per_user_and_address: [2, 0],
    per_address: [1, 0],
    per_user: [1, 0],
    window: ['1s', '1m'],
    lock: ['1s', '10s'],
    max_lock: ['10s', '1h'],
    exempt: [[], ['127.0.0.1']],
  }),
  needs: {
    'auth.limits.per_address': { 'auth.limits.per_user_and_address': 0 },
    'auth.limits.max_lock': { 'auth.limits.per_user_and_address': 1 },
    'auth.limits.per_user': { 'auth.limits.per_user_and_address': 0 },
  },
  beside: [],
  before: async () => {},
  async after(stage) {
    // CONNACK does not tell a lock from a wrong password, so bob, who knows his, looks in after every other guess.
    for (const [i, waitMs] of [2000, 2000, 12_000, 12_000].entries()) {
      await stage.client(`wrong${i}`, { username: 'bob', password: 'guess' });
      await stage.wait(waitMs);
      if (i % 2 === 1) await stage.client(`right${i}`, { username: 'bob' });
    }
  },
};

const topics: Probe = {
  name: 'topics',
  base: {
    ...SIDE,
    'topics.rewrite': [{ from: 'dd/old/#', to: 'dd/new/{1}' }],
    'topics.auto_subscribe': [{ topic: 'dd/auto' }],
    'topics.delayed': { enable: true, max_messages: 6, max_share: 100 },
  },
  keys: below('topics', {
    ...below('rewrite.[]', {
      action: [],
      from: ['dd/old/#', 'dd/other/#'],
      to: ['dd/new/{1}', 'dd/newer/{1}'],
      listener: ['', 'tcp.x'],
      username: ['', 'bob'],
    }),
    ...below('auto_subscribe.[]', {
      topic: ['dd/auto', 'dd/new/1'],
      qos: [0, 1],
      no_local: [],
      retain_as_published: [],
      retain_handling: [0, 2],
      listener: ['', 'tcp.x'],
    }),
    exclusive_subscriptions: [],
    unpack: [[], ['dd/x']],
    ...below('delayed', {
      enable: [],
      max_delay: [20, 40],
      max_messages: [2, 3],
      max_bytes: ['1KB', '1MB'],
      max_share: [40, 100],
    }),
  }),
  beside: ['$ topics', 'an ACL'],
  async before(stage) {
    const old = await stage.client('old', { ...ANN, kept: true, stays: true });
    await old.subscribe('dd/old/#', '$exclusive/dd/x', 'dd/late');
    await old.publish('$delayed/15/dd/late', 'before', { times: 2 });
  },
  async after(stage) {
    const old = await stage.client('old');
    for (const topic of ['dd/old/1', 'dd/new/1', 'dd/x']) await old.publish(topic, 'after');
    await old.publish('dd/auto', 'after', { retain: true });
    await old.publish('$delayed/30/dd/late', BULK, { times: 3 });
    await (await stage.client('new', ANN)).subscribe('$exclusive/dd/x');
    await stage.wait(40_000);
  },
};

const validation: Probe = {
  name: 'validation',
  base: { 'validation.*': { topics: ['dd/a'], content: 'json', action: 'tag' } },
  keys: below('validation.*', {
    enable: [],
    topics: [['dd/a'], ['dd/b']],
    content: [],
    schema: [undefined, '{ "type": "number" }'],
    schema_file: [undefined, '{dir}/number.json'],
    max_values: [2, 9],
    max_size: [4, 99],
    action: [],
    tag: ['bad', 'odd'],
  }),
  beside: ALL,
  async before(stage) {
    await stage.watch('dd/#');
    await (await stage.client('old', OLD)).publish('dd/a', 'before');
  },
  async after(stage) {
    for (const payload of ['1', '[1,2,3]', 'text', '\xff']) await (await stage.client('old')).publish('dd/a', payload);
  },
};

/** A window's result, without the time at which the run has begun. */
const SUMMED = { 'rules.*.to': 'dd/out/1', 'rules.*.value': 'payload.n', 'rules.*.set': { sum: 'sum' } };

const rules: Probe = {
  name: 'rules',
  base: {
    'rules.*': { from: 'dd/in/#', to: 'dd/out/{json:n}' },
    // Its output matches its input, and is still to come at the change.
    'rules.later': { from: 'dd/loop/#', to: '$delayed/20/dd/loop/later' },
    'topics.delayed.enable': true,
    'bridges.nng.push.*': { ...nngSocket('push'), forwards: [{ local_topic: 'dd/none' }] },
  },
  keys: below('rules.*', {
    enable: [],
    from: [['dd/in/#'], ['dd/other']],
    each: ['', 'payload'],
    where: ['', 'payload.n > 1'],
    set: [undefined, { m: 'payload.n' }],
    payload: [],
    max_values: [1, 9],
    to: ['dd/out/1', 'dd/out/2'],
    fallback_topic: ['', 'dd/out/none'],
    to_nng: ['', 'x'],
    to_webhook: [true, false],
    lenient: [],
    qos: [0, 1],
    retain: [],
    changed: ['', 'payload.n'],
    by: [0, 5],
    throttle: [0, '2s'],
    silent_for: [0, '2s'],
    for: [0, '2s'],
    every: [0, '20s'],
    hold: [0, '1s'],
    window: [0, '1s'],
    value: ['payload.n', 'payload.n * 2'],
    time: ['', '1600000000 + payload.n'],
    wait: [0, '1h'],
  }),
  needs: {
    'rules.*.lenient': { 'rules.*.set': { m: 'payload.n' }, 'rules.*.to': 'dd/out/1' },
    'rules.*.silent_for': { 'rules.*.to': 'dd/out/1' },
    'rules.*.for': { 'rules.*.to': 'dd/out/1', 'rules.*.where': 'true', 'rules.*.set': { of: 'topic' } },
    'rules.*.every': { 'rules.*.to': 'dd/out/1', 'rules.*.hold': 0 },
    'rules.*.hold': { 'rules.*.to': 'dd/out/1', 'rules.*.every': '20s' },
    'rules.*.window': { 'rules.*.to': 'dd/out/1' },
    'rules.*.value': { 'rules.*.to': 'dd/out/1', 'rules.*.set': { sum: 'sum' }, 'rules.*.window': '1s' },
    'rules.*.time': { ...SUMMED, 'rules.*.window': '1s' },
    'rules.*.wait': { ...SUMMED, 'rules.*.window': '1s' },
    'rules.*.by': { 'rules.*.changed': 'payload.n' },
    'rules.*.to_webhook': { 'webhook.url': 'http://127.0.0.1:{web}/', 'webhook.pool_size': 1 },
  },
  beside: ALL,
  async before(stage) {
    await stage.watch('dd/out/#', 'dd/loop/#');
    await (await stage.client('old', OLD)).publish('dd/loop/first', 'before');
  },
  async after(stage) {
    for (const payload of ['{"n":1}', '{"n":1}', '{"n":2}', '{}'])
      await (await stage.client('old')).publish('dd/in/1', payload);
    await (await stage.client('new')).subscribe('dd/out/2');
    await stage.wait(60_000);
  },
};

const UP = {
  server: 'mqtt-tcp://127.0.0.1:{remote}',
  clientid: 'up',
  proto_ver: 5,
  keepalive: 3600,
  backoff_max: '1s',
};
const TRACE = ['keep', 'add'];

const uplink: Probe = {
  name: 'MQTT bridges that send',
  base: {
    'bridges.mqtt.*': {
      ...UP,
      forwards: [{ local_topic: 'dd/a', remote_topic: 'dd/{json:n}' }, { local_topic: 'dd/+' }],
    },
  },
  keys: below('bridges.mqtt.*', {
    ...below('forwards.[]', {
      local_topic: ['dd/a', 'dd/c'],
      remote_topic: ['', 'dd/there'],
      qos: [0, 2],
      max_qos: [0, 1],
      retain: [],
      stored: [],
      fallback_topic: ['', 'dd/none'],
      trace: TRACE,
      prefix: ['', 'p/'],
      suffix: ['', '/s'],
    }),
    max_qos: [0, 2],
    max_packet_size: [200, 0],
    retain_available: [],
    loop_guard: [],
    first_match: [],
    drop_topics: [[], ['dd/b']],
    max_message_rate: [1, 0],
    max_byte_rate: [100, 0],
  }),
  beside: ['$ topics', 'an ACL', '$delayed'],
  before: async (stage) => (await stage.client('old', OLD)).publish('dd/a', '{"n":0}'),
  async after(stage) {
    const old = await stage.client('old');
    await old.publish('dd/a', '{"n":"a"}', { retain: true });
    await old.publish('dd/a', '{}');
    await old.publish('dd/b', BULK, { times: 2 });
    await stage.wait(30_000);
    await stage.remote.reachable(false);
    await stage.remote.reachable(true);
  },
};

/** A bridge whose peer is out of reach during the change. */
function outage(name: string, peer: 'remote' | 'nng', block: object, keys: Probe['keys']): Probe {
  const list = name.endsWith('req') ? 'work' : 'forwards';
  const rules = ['dd/urgent', 'dd/a'].map((local_topic) => ({ local_topic, qos: list === 'work' ? undefined : 1 }));
  return {
    name: `${name} in an outage`,
    base: { [`${name}.*`]: { ...block, [list]: rules, queue: { max_count: 6, overflow: 'drop_oldest' } } },
    needs: {
      [`${name}.*.spool`]: { [`${name}.*.queue`]: undefined },
      [`${name}.*.max_send_queue_len`]: { [`${name}.*.queue`]: undefined },
      [`${name}.*.retry_qos_0`]: { [`${name}.*.forwards.[].qos`]: 0 },
    },
    keys: below(`${name}.*`, { ...QUEUE, [`${list}.[].priority`]: [0, 5], [`${list}.[].conflate`]: [], ...keys }),
    beside: ['$ topics', 'an ACL'],
    async before(stage) {
      await stage[peer].reachable(false);
      await (await stage.client('old', OLD)).publish('dd/a', 'before', { times: 2 });
    },
    async after(stage) {
      await stage.wait(30_000);
      const old = await stage.client('old');
      await old.publish('dd/a', BULK, { times: 4 });
      await old.publish('dd/urgent', 'after');
      await stage[peer].reachable(true);
      await stage.wait(10_000);
    },
  };
}

const downlink: Probe = {
  name: 'MQTT bridges that receive',
  base: {
    'bridges.mqtt.*': {
      ...UP,
      username: 'ann',
      // An implied session begins with a clean start, so the first CONNECT would differ from later ones.
      clean_start: false,
      transparent: true,
      notifications: { topic: 'own/state' },
      subscription: [{ remote_topic: 'dd/a', local_topic: 'dd/in/{json:n}', qos: 1 }],
    },
  },
  keys: {
    'mqtt.max_packet_size': [300, 3000, 0],
    ...below('bridges.mqtt.*', {
      enable: [],
      server: [UP.server, 'mqtt-tcp://127.0.0.1:{other}'],
      proto_ver: [4, 5],
      clientid: ['up', 'down'],
      username: ['ann', 'bob'],
      password: ['one', 'two'],
      no_local_v4: [],
      keepalive: [1800, 3600],
      clean_start: [],
      transparent: [],
      ...below('notifications', { topic: ['own/state', undefined], local_only: [], remote_retain: [] }),
      ...below('sub_properties', { identifier: [undefined, 7], user_property: [undefined, { a: 'b' }] }),
      ...below('subscription.[]', {
        remote_topic: ['dd/a', 'dd/b'],
        local_topic: ['', 'dd/in/here'],
        qos: [0, 1],
        retain: [],
        retain_as_published: [],
        retain_handling: [0, 2],
        nolocal: [],
        fallback_topic: ['', 'dd/in/none'],
        trace: TRACE,
        prefix: ['', 'dd/in/'],
        suffix: ['', '/s'],
      }),
    }),
  },
  needs: { 'bridges.mqtt.*.no_local_v4': { 'bridges.mqtt.*.proto_ver': 4 } },
  beside: ['$ topics', 'an ACL', '$exclusive'],
  async before(stage) {
    await stage.watch('dd/in/#', 'dd/b');
    await stage.wait(2000);
  },
  async after(stage) {
    stage.remote.show();
    for (const payload of ['{"n":"a"}', '{}']) await stage.remote.publish('dd/a', payload);
    await stage.remote.publish('dd/b', BULK);
    await (await stage.client('new')).subscribe('dd/in/+', 'own/state', '$SYS/broker/connection/up/state');
  },
};

function nngSocket(type: string): object {
  const more = type === 'pair' ? { protocol: 'pair0' } : {};
  return { enable: true, mode: 'dial', [`${type}_url`]: NNG_URLS[0], reconnect_max: '1s', ...more };
}

const UNTAGGED = ['topic', 'payload'];
const TAGS = ['in:', '0x696e'];

/** The settings with which `tag` and `keep_tag` of this rule have an effect. */
function tagNeeds(rule: string): Probe['needs'] {
  const tagged = below(rule, { frame: 'tag', tag: TAGS[0] });
  const fixed = rule.includes('subscription') ? { ...tagged, [`${rule}.local_topic`]: 'dd/a' } : tagged;
  return below(rule, { tag: fixed, keep_tag: fixed });
}

function nngSender(type: string): Probe {
  return {
    name: `${type} bridges that send`,
    base: { [`bridges.nng.${type}.*`]: { ...nngSocket(type), forwards: [{ local_topic: 'dd/a' }] } },
    keys: below(`bridges.nng.${type}.*`, {
      enable: [],
      ...(type.endsWith('ub') && { [`${type}_url`]: NNG_URLS }),
      ...below('forwards.[]', {
        enable: [],
        local_topic: ['dd/a', 'dd/b'],
        remote_topic: ['', 'there'],
        nng_delimiter: ['/', ':'],
        retain: [],
        payload: [],
        frame: UNTAGGED,
        tag: TAGS,
        trace: TRACE,
        rate_limit: [1, 0],
      }),
    }),
    needs: tagNeeds(`bridges.nng.${type}.*.forwards.[]`),
    beside: ['$ topics', 'an ACL'],
    before: async (stage) => (await stage.client('old', OLD)).publish('dd/a', 'text'),
    after: async (stage) => (await stage.client('old')).publish('dd/a', 'text', { times: 3, retain: true }),
  };
}

function nngReceiver(type: string): Probe {
  const subscription = [{ remote_topic: 'in', nng_delimiter: ':', local_topic: 'dd/{json:n}' }];
  return {
    name: `${type} bridges that receive`,
    base: { [`bridges.nng.${type}.*`]: { ...nngSocket(type), subscription } },
    keys: below(`bridges.nng.${type}.*`, {
      enable: [],
      ...(type.endsWith('ub') && { [`${type}_url`]: NNG_URLS }),
      recv_max_size: [100, '1MB'],
      ...below('subscription.[]', {
        enable: [],
        remote_topic: ['in', 'out'],
        nng_delimiter: [':', ';'],
        local_topic: ['dd/a', 'dd/b'],
        qos: [0, 1],
        retain: [],
        match: [],
        payload: [],
        frame: UNTAGGED,
        tag: TAGS,
        keep_tag: [],
        trace: TRACE,
        fallback_topic: ['', 'dd/none'],
        rate_limit: [1, 0],
      }),
    }),
    needs: tagNeeds(`bridges.nng.${type}.*.subscription.[]`),
    beside: ['$ topics', 'an ACL', '$exclusive', '$share'],
    async before(stage) {
      await stage.watch('dd/#');
      await stage.nng.send('in:{"n":"a"}');
    },
    async after(stage) {
      await stage.nng.send(
        'in:{"n":"a"}',
        'in/1:{"n":"b"}',
        'inner:{"n":"c"}',
        'in:{"m":"a"}',
        `in:{"n":"a","o":"${BULK}"}`,
      );
      await (await stage.client('new')).subscribe('dd/a');
    },
  };
}

function nngAsker(list: 'requests' | 'work', rule: object, keys: Probe['keys']): Probe {
  const common = {
    enable: [],
    local_topic: ['dd/a', 'dd/b'],
    frame: UNTAGGED,
    payload: [],
    tag: TAGS,
    remote_topic: ['', 'there'],
    nng_delimiter: ['/', ':'],
  };
  return {
    name: `req bridges with ${list}`,
    base: { 'bridges.nng.req.*': { ...nngSocket('req'), [list]: [{ local_topic: 'dd/a', frame: 'topic', ...rule }] } },
    keys: below('bridges.nng.req.*', { enable: [], ...below(`${list}.[]`, { ...common, ...keys }) }),
    needs: tagNeeds(`bridges.nng.req.*.${list}.[]`),
    beside: ['an ACL', '$exclusive', '$share', '$delayed'],
    async before(stage) {
      await stage.watch('dd/reply/#');
      await (await stage.client('old', OLD)).publish('dd/a', 'before');
    },
    async after(stage) {
      await (await stage.client('old')).publish('dd/a', 'after');
      await (await stage.client('new')).subscribe('dd/reply/1');
    },
  };
}

const slowWorker: Probe = {
  name: 'req bridges whose peer hangs',
  base: {
    'bridges.nng.req.*': {
      ...nngSocket('req'),
      work_timeout: '10s',
      work: [{ local_topic: 'dd/a' }],
      requests: [{ local_topic: 'dd/b', response_topic: 'dd/reply' }],
    },
  },
  keys: below('bridges.nng.req.*', {
    window: [1, 9],
    order: [],
    affinity: [],
    work_timeout: ['10s', '1h'],
    max_attempts: [1, 3],
    'requests.[].timeout': ['2s', '1h'],
  }),
  beside: ['an ACL'],
  before: (stage) => stage.watch('dd/reply'),
  async after(stage) {
    stage.nng.mute = true;
    await (await stage.client('new')).publish('dd/b', 'asked');
    await (await stage.client('new')).publish('dd/a', 'work', { times: 2 });
    await stage.wait(8000);
    stage.nng.mute = false;
    await stage.wait(30_000);
  },
};

const answering: Probe = {
  name: 'rep bridges',
  base: { 'bridges.nng.rep.*': { ...nngSocket('rep'), topics: ['dd/#'], publish: true } },
  keys: below('bridges.nng.rep.*', { enable: [], topics: [['dd/a'], ['dd/b']], publish: [] }),
  beside: ['$ topics', 'an ACL', '$exclusive', '$share'],
  async before(stage) {
    await stage.watch('dd/b');
    await (await stage.client('old', ANN)).publish('dd/a', 'before', { retain: true });
  },
  after: (stage) => stage.nng.send('dd/a', '{"topic":"dd/b","payload":"after"}'),
};

/** Messages from a remote broker go on to an NNG peer. */
function relay(type: string, list: string): Probe {
  return {
    name: `${type} bridges behind another bridge`,
    base: {
      'bridges.mqtt.*': { ...UP, subscription: [{ remote_topic: 'dd/a' }] },
      [`bridges.nng.${type}.*`]: { ...nngSocket(type), [list]: [{ local_topic: 'dd/a' }] },
    },
    keys: { [`bridges.nng.${type}.*.${list}.[].from`]: [] },
    beside: ['$ topics', 'an ACL'],
    before: (stage) => stage.remote.publish('dd/a', 'before'),
    after: (stage) => stage.remote.publish('dd/a', 'after'),
  };
}

const proxy: Probe = {
  name: 'proxy',
  base: {
    'proxy.*': { bind: '127.0.0.1:{side}', default: 'x', reject: 'connack', limit_rate: { per_ip: '3/s', burst: 1 } },
    'upstreams.*.servers': [{ addr: '127.0.0.1:{main}' }, { addr: '127.0.0.1:{other}', backup: true }],
  },
  keys: {
    ...below('proxy.*', {
      enable: [],
      max_connections: [2, 3, 0],
      ...below('limit_conn', { per_ip: [2, 3], per_clientid: [1, 0], per_username: [2, 3] }),
      ...below('limit_rate', {
        connects: ['2/s', 0],
        per_ip: ['2/s', 0],
        per_clientid: ['1/s', 0],
        burst: [1, 9],
        ban: [0, '1m'],
      }),
    }),
    ...below('upstreams.*.servers.[]', {
      addr: ['127.0.0.1:{main}', '127.0.0.2:{other}'],
      down: [],
      max_conns: [2, 3],
    }),
  },
  beside: [],
  async before(stage) {
    await crowd(stage, 'old', 2, { ...OLD, at: 'side' });
  },
  async after(stage) {
    await crowd(stage, 'new', 2, { ...ANN, at: 'side' });
    await crowd(stage, 'twin', 2, { at: 'side', clientId: 'twin' });
    await stage.wait(4000);
    await crowd(stage, 'late', 2, { at: 'side', clientId: 'late' });
  },
};

const webhook: Probe = {
  name: 'webhook and log',
  base: {
    webhook: {
      url: 'http://127.0.0.1:{web}/a',
      pool_size: 1,
      events: [{ event: 'on_message_publish', topic: 'dd/#' }],
    },
  },
  keys: {
    'log.level': ['warn', 'debug'],
    ...below('webhook', {
      enable: [],
      url: ['http://127.0.0.1:{web}/a', 'http://127.0.0.1:{web}/b'],
      headers: [undefined, { 'x-site': 'north' }],
      'body.encoding': [],
      'batch.size': [1, 2],
      'events.[].event': ['on_message_publish', 'on_client_disconnected'],
      'events.[].topic': ['dd/#', 'dd/b'],
    }),
  },
  beside: ['$ topics', 'an ACL'],
  before: async (stage) => (await stage.client('old', OLD)).publish('dd/a', 'before'),
  async after(stage) {
    stage.note('log', stage.logLevel);
    await (await stage.client('old')).publish('dd/a', 'after', { times: 2 });
    await stage.wait(2000);
  },
};

const spool = { 'forwards.[].qos': [0, 1], spool: ['1KB', '1MB'] };

export const PROBES: readonly Probe[] = [
  listener('tcp', 'side', { bind: '127.0.0.1:{side}' }, { bind: ['127.0.0.1:{side}', '127.0.0.1:{other}'] }),
  listener(
    'ws',
    'ws',
    { bind: '127.0.0.1:{side}' },
    { bind: ['127.0.0.1:{side}', '127.0.0.1:{other}'], path: ['/mqtt', '/other'] },
  ),
  listener('unix', 'unix', { path: '{dir}/unix' }, { path: ['{dir}/unix', '{dir}/other'] }),
  ...[packets, room, rates, queues, rights, retainedSource, guessing, topics, validation, rules, uplink, downlink],
  outage('bridges.mqtt', 'remote', UP, { max_send_queue_len: [2, 6], retry_qos_0: [], queue_offline: [] }),
  ...['pub', 'push', 'pair'].flatMap((type) => [
    nngSender(type),
    outage(`bridges.nng.${type}`, 'nng', nngSocket(type), { ...spool, ...(type === 'pub' && { replay_rate: [1, 0] }) }),
    relay(type, 'forwards'),
  ]),
  ...['sub', 'pull', 'pair'].map(nngReceiver),
  nngAsker('requests', { response_topic: 'dd/reply/1' }, { response_topic: ['dd/reply/1', 'dd/reply/2'], qos: [0, 1] }),
  nngAsker(
    'work',
    { result_topic: 'dd/reply/1' },
    { result_topic: ['dd/reply/1', ''], result_qos: [0, 1], result_retain: [] },
  ),
  outage('bridges.nng.req', 'nng', nngSocket('req'), {}),
  relay('req', 'work'),
  ...[slowWorker, answering, proxy, webhook],
];
