// The modes in which the sweep changes every key of a block. Names in <angle brackets> come from world.ts.
import type { Traffic } from './traffic.ts';

export interface Mode extends Traffic {
  readonly name: string;
  /** The blocks whose keys are changed. */
  readonly blocks: readonly string[];
  /** Values by dotted key. */
  readonly conf: Readonly<Record<string, unknown>>;
}

export const COMMON = {
  'listeners.tcp.main.bind': '127.0.0.1:<main>',
  'auth.allow_anonymous': true,
  'auth.password': { ann: 'pw' },
};

const OWN = '127.0.0.1:<own>';
const STORE = { 'persistence.path': '<dir>/site.db' };
const AEDES = { 'broker.engine': 'aedes' };
const SERVER_TLS = { keyfile: '<key>', certfile: '<cert>' };
const MUTUAL_TLS = { ...SERVER_TLS, cacertfile: '<ca>', verify_peer: true, fail_if_no_peer_cert: true };
const CLIENT_TLS = { ca: '<ca>', cert: '<cert>', key: '<key>' };
const BACKENDS = { memory: {}, store: STORE, aedes: AEDES };

type Variant = Partial<Omit<Mode, 'name' | 'blocks'>> & { readonly own?: object };

/** A mode for each variant of the block at `block`; `own` holds keys of that block. */
function modes(block: string, base: Variant, variants: Readonly<Record<string, Variant>> = { plain: {} }): Mode[] {
  return Object.entries(variants).map(([name, variant]) => ({
    ...base,
    ...variant,
    name: `${block}: ${name}`,
    blocks: [block],
    conf: { ...base.conf, ...variant.conf, [block]: { ...base.own, ...variant.own } },
  }));
}

function each<V>(
  table: Readonly<Record<string, V>>,
  make: (value: V, name: string) => Variant,
): Record<string, Variant> {
  return Object.fromEntries(Object.entries(table).map(([name, value]) => [name, make(value, name)]));
}

const owns = (table: Readonly<Record<string, object>>) => each(table, (own) => ({ own }));
const BY_BACKEND = each(BACKENDS, (conf) => ({ conf }));

function listener(kind: string, scheme: string, path = ''): Mode[] {
  const via = (place: string, mark = ''): string[] => [`${scheme}://${place}${path}${mark}`];
  const tls = scheme.endsWith('ts') || scheme === 'wss' ? SERVER_TLS : {};
  const secure = {
    names: { own: { certificates: [{ servername: 'b.example', ...SERVER_TLS }] } },
    mutual: { own: MUTUAL_TLS },
    identity: { own: { ...MUTUAL_TLS, use_identity_as_username: true } },
    psk: { own: { psk_file: '<dir>/psk', keyfile: null, certfile: null }, visit: via(OWN, '#psk') },
  };
  return modes(
    `listeners.${kind}.x`,
    { own: { bind: OWN + path, ...tls }, visit: via(OWN) },
    {
      ...BY_BACKEND,
      proxied: { own: { proxy_protocol: true }, visit: via('127.0.0.1:<other>') },
      ipv6: { own: { bind: `[::]:<own>${path}` } },
      ...(tls === SERVER_TLS ? secure : {}),
    },
  );
}

function listeners(): Mode[] {
  return [
    ...listener('tcp', 'mqtt'),
    ...listener('ssl', 'mqtts'),
    ...listener('ws', 'ws', '/mqtt'),
    ...listener('wss', 'wss', '/mqtt'),
    ...modes('listeners.unix.x', { own: { path: '<dir>/mqtt' }, visit: ['<dir>/mqtt'] }, BY_BACKEND),
  ];
}

function auth(): Mode[] {
  const request = { url: 'http://127.0.0.1:<http>/ask' };
  const who = { username: 'ann' };
  const acl = { rules: [{ permit: 'allow', topics: ['#'], and: [who], or: [who] }, { permit: 'allow' }] };
  const ldap = { base_dn: 'ou=people,o=plant', bind_dn: 'cn=gateway,o=plant', bind_password: 'service' };
  const groups = {
    ...ldap,
    group_base_dn: 'ou=groups,o=plant',
    cacertfile: '<ca>',
    certfile: '<cert>',
    keyfile: '<key>',
  };
  const directory = { ...groups, url: ['ldap://127.0.0.1:<ldap>'] };
  const keys = { jwks_cacertfile: '<ca>', jwks_certfile: '<cert>', jwks_certkeyfile: '<key>' };
  const users = { password: { ann: 'pw' }, allow_anonymous: true, limits: { per_user_and_address: 1, exempt: [] } };
  return [
    ...modes(
      'auth',
      { own: users },
      {
        ...BY_BACKEND,
        open: { own: { password: {} } },
        rules: { own: { acl, no_match: 'deny' } },
        'acl file': { own: { acl_file: '<dir>/acl' } },
        groups: { own: { password: {}, ldap: directory, acl, no_match: 'deny' } },
      },
    ),
    ...modes(
      'auth.jwt',
      { password: '<hs256>', own: { require_expiry: false } },
      owns({ secret: { secret: '<secret>' } }),
    ),
    ...modes('auth.dynamic_security', { conf: STORE }),
    ...modes(
      'auth.http_auth',
      { conf: { 'auth.password': {} } },
      owns({
        logins: { auth_req: request },
        rights: { acl_req: request },
        all: { auth_req: request, acl_req: request, super_req: request },
      }),
    ),
    ...modes(
      'auth.jwt',
      { password: '<rs256>', own: { require_expiry: false, audience: 'gateway' } },
      owns({
        keyfile: { keyfile: '<pub>' },
        http: { jwks_url: 'http://127.0.0.1:<http>/keys' },
        https: { jwks_url: 'https://127.0.0.1:<https>/keys', ...keys },
        discovery: { issuer: 'http://127.0.0.1:<http>', issuer_discovery: true },
      }),
    ),
    ...modes(
      'auth.ldap',
      { conf: { 'auth.password': {} } },
      owns({
        plain: { ...ldap, url: ['ldap://127.0.0.1:<ldap>'], start_tls: false },
        StartTLS: directory,
        ldaps: { ...groups, url: ['ldaps://127.0.0.1:<ldaps>'] },
      }),
    ),
  ];
}

const PEERS = { pub: 'sub', sub: 'pub', push: 'pull', pull: 'push', pair: 'pair', req: 'rep', rep: 'req' } as const;
type NngType = keyof typeof PEERS;

function nngRules(type: NngType, more: object = {}): object {
  const forwards = [{ local_topic: 'a/#', remote_topic: 'r', qos: 1, from: 'mqtt', ...more }];
  const subscription = [{ remote_topic: 'r', local_topic: 'in/{json:n}', ...more }];
  const [requests, work] = [{ response_topic: 'out' }, { result_topic: 'out' }].map((own) => [
    { local_topic: 'a/#', ...own, ...more },
  ]);
  const rules = { pub: { forwards }, push: { forwards }, sub: { subscription }, pull: { subscription } };
  return { ...rules, pair: { forwards, subscription }, req: { requests, work }, rep: { topics: ['a/#'] } }[type];
}

function nngBridge(type: NngType): Mode[] {
  const side = (of: NngType, mode: string, url: string): object => {
    const tls = /^(tls|wss)/.test(url) ? { tls: mode === 'dial' ? CLIENT_TLS : MUTUAL_TLS } : {};
    return { enable: true, mode, [`${of}_url`]: [url], ...tls, ...nngRules(of) };
  };
  const way = (mode: string, url: string, own: object = {}, conf = {}): Variant => ({
    own: { ...side(type, mode, url), ...own },
    conf,
    peer: { bridges: { nng: { [PEERS[type]]: { y: side(PEERS[type], mode === 'dial' ? 'listen' : 'dial', url) } } } },
  });
  const tcp = `tcp://${OWN}`;
  const variants: Record<string, Variant> = {};
  for (const mode of ['listen', 'dial'])
    for (const url of [tcp, `tls+tcp://${OWN}`, 'ipc://<dir>/bridge']) variants[`${mode} ${url}`] = way(mode, url);
  const listening = (own: object, conf = {}): Variant => way('listen', tcp, own, conf);
  if (type !== 'rep')
    variants.payloads = listening(nngRules(type, { frame: type === 'req' ? 'topic' : 'payload', nng_delimiter: ':' }));
  if (type !== 'rep') variants.delimiter = listening(nngRules(type, { nng_delimiter: ':' }));
  if (type !== 'rep') variants.tags = listening(nngRules(type, { frame: 'tag', tag: 'r' }));
  if (type === 'req') variants['no work'] = listening({ work: [] });
  if (type === 'req') variants['no requests'] = listening({ requests: [] }, STORE);
  if (!type.startsWith('re')) variants.nanomsg = way('listen', 'ipc://<dir>/bridge', { driver: 'nanomsg' });
  if (['pub', 'push', 'pair'].includes(type)) variants.spool = listening({ spool: '1MB' }, STORE);
  if (type === 'pair') {
    for (const preset of ['ekuiper', 'neuron', 'nngproxy']) variants[preset] = listening({ preset });
    for (const compat of ['0.25.5', '0.25.6'])
      variants[compat] = listening(nngRules(type, { nng_delimiter: ':' }), { 'bridges.nng.compat': compat });
    variants.aedes = listening({}, AEDES);
  }
  return modes(`bridges.nng.${type}.x`, {}, variants);
}

function mqttBridges(): Mode[] {
  const own = {
    server: 'mqtt://127.0.0.1:<tcp>',
    clientid: '<name>',
    forwards: [{ local_topic: 'a/#', remote_topic: 'up/{json:n}' }],
    subscription: [{ remote_topic: 'a/#', local_topic: 'down/{json:n}', qos: 1 }],
  };
  const ssl = { cacertfile: '<ca>', certfile: '<cert>', keyfile: '<key>' };
  const five = { proto_ver: 5 };
  const will = { will: { topic: 'gone' } };
  const presets = ['aws-iot', 'azure-iot-hub', 'azure-event-grid', 'rabbitmq', 'nats'];
  return modes(
    'bridges.mqtt.x',
    { own },
    {
      ...BY_BACKEND,
      ...owns({
        '3.1.1': { ...will, notifications: {} },
        '5': { ...five, ...will, clean_start: false },
        notifications: { notifications: {} },
        tls: { server: 'mqtts://127.0.0.1:<ssl>', ssl },
        'tls, unverified': { server: 'mqtts://127.0.0.1:<ssl>', ssl: { verify_peer: false } },
        psk: { server: 'mqtts://127.0.0.1:<ssl>', ssl: { psk: '00112233', psk_identity: 'ann' } },
        ws: { server: 'ws://127.0.0.1:<ws>/mqtt' },
        wss: { server: 'wss://127.0.0.1:<wss>/mqtt', ssl },
        batches: { ...five, batch: { topic: 'batches/x', max_delay: '10ms' } },
        hybrid: { hybrid_bridging: true, hybrid_servers: ['mqtt://127.0.0.1:<other>'] },
        'hybrid with tls': { hybrid_bridging: true, hybrid_servers: ['mqtts://127.0.0.1:<ssl>'] },
        away: { server: 'mqtt://127.0.0.1:<other>' },
        sas: { preset: 'azure-iot-hub', sas: { key: 'Y2hhbmdlLW1lLWNoYW5nZS1tZQ==' } },
        ...Object.fromEntries(presets.map((preset) => [preset, { preset }])),
      }),
    },
  );
}

function proxies(): Mode[] {
  const servers = [{ addr: '127.0.0.1:<tcp>' }];
  const pools = { 'upstreams.p.servers': servers, 'upstreams.q.servers': servers };
  const proxy = { bind: [OWN], default: 'p' };
  const visit = [`mqtt://${OWN}`];
  const split = [{ percent: 50, upstream: 'p' }];
  const routes = [
    { match: { clientid: 'z' }, upstream: 'q' },
    { match: { clientid: 'y' }, split },
  ];
  const routing = { routes, split, map: { values: { z: 'q', '*.z': 'q' } }, limit_rate: { per_ip: '2/s' } };
  const access_log = { file: '<dir>/access.log', rotation: { size: '1KB' } };
  const secure = { ...MUTUAL_TLS, certificates: [{ servername: 'b.example', ...SERVER_TLS }] };
  const url = (scheme: string, port: string) => `${scheme}://127.0.0.1:<${port}>`;
  const discover = (type: string, more: object) => ({ discover: { type, ...more } });
  const resolver = '127.0.0.1:<other>';
  return [
    ...modes(
      'proxy.x',
      { conf: pools, own: proxy, visit },
      {
        ...owns({
          plain: {},
          routing: { ...routing, access_log },
          'split route': { routes: routes.toReversed() },
          unread: { preread: false },
          udp: { preread: false, protocol: 'udp' },
          inspect: { inspect: true },
          topics: { topics: [{ filter: 'a/#', upstream: 'q' }] },
          local: { default: 'local' },
        }),
        proxied: { own: { proxy_protocol: true }, visit: ['mqtt://127.0.0.1:<other>'] },
        tls: { own: { tls: SERVER_TLS }, visit: [`mqtts://${OWN}`] },
        'mutual tls': { own: { tls: secure }, visit: [`mqtts://${OWN}`] },
        ws: { own: { protocol: 'ws' }, visit: [`ws://${OWN}/mqtt`] },
        wss: { own: { protocol: 'wss', tls: SERVER_TLS }, visit: [`wss://${OWN}/mqtt`] },
      },
    ),
    ...modes(
      'upstreams.p',
      { conf: { 'proxy.x': proxy }, own: { servers }, visit },
      owns({
        plain: { health: { interval: '50ms' }, sticky: {} },
        'mqtt checks': { health: { type: 'mqtt', username: 'ann', interval: '50ms' }, balance: 'hash' },
        failing: {
          servers: [{ addr: '127.0.0.1:<other>' }, { addr: 'localhost:<tcp>' }],
          health: { interval: '50ms' },
        },
        tls: { servers: [{ addr: '127.0.0.1:<ssl>' }], tls: CLIENT_TLS },
        ws: { servers: [{ addr: '127.0.0.1:<ws>' }], protocol: 'ws' },
        dns: discover('dns', { name: 'a.example', port: 1, resolver }),
        srv: discover('srv', { name: '_mqtt._tcp.a.example', resolver }),
        file: discover('file', { path: '<dir>/servers' }),
        http: discover('http', { url: `${url('http', 'http')}/servers` }),
        https: discover('http', { url: `${url('https', 'https')}/servers`, tls: CLIENT_TLS }),
        consul: discover('consul', { name: 'mqtt', url: url('http', 'http') }),
      }),
    ),
  ];
}

function services(): Mode[] {
  const web = { port: '<own>', username: 'ann', password: 'pw' };
  const status = [`http://${OWN}/api/v4/brokers`];
  const events = [{ event: 'on_message_publish', topic: 'a/#' }];
  const [plain, secure] = [{ url: 'http://127.0.0.1:<http>/' }, { url: 'https://127.0.0.1:<https>/', tls: CLIENT_TLS }];
  const uplink = { 'bridges.mqtt.up': { server: 'mqtt://127.0.0.1:<tcp>' } };
  return [
    ...modes(
      'http_server',
      { own: web, visit: status },
      owns({
        basic: { users: { x: { password: 'pw' } } },
        open: { auth_type: 'no_auth', username: null, password: null },
        jwt: { auth_type: 'jwt', username: null, password: null, jwt: { public: { keyfile: '<pub>' } } },
        tls: { tls: SERVER_TLS },
        'mutual tls': { tls: MUTUAL_TLS },
      }),
    ),
    ...modes(
      'http_server',
      { own: { ...web, tls: SERVER_TLS }, visit: [`https://${OWN}/api/v4/brokers`] },
      { https: {} },
    ),
    ...modes('metrics', { own: { bind: '127.0.0.1:<other>' }, conf: { http_server: web } }),
    ...modes(
      'webhook',
      { own: { ...plain, events } },
      {
        ...BY_BACKEND,
        ...owns({ secure, batches: { batch: { size: 9 } }, logins: { events: [{ event: 'on_client_connack' }] } }),
      },
    ),
    ...modes(
      'tracing',
      { own: { ...plain, ratio: 1, interval: '10ms' } },
      {
        ...owns({ plain, secure }),
        aedes: { own: { ratio: 0, parents: false }, conf: AEDES },
      },
    ),
    ...modes('site', {
      conf: uplink,
      own: { name: '<name>', bridge: 'up', operators: { x: { public_key: '<pub>' } } },
    }),
    ...modes('remote_changes', { conf: { ...uplink, site: { name: '<name>', bridge: 'up' } } }),
    ...modes('sites', { conf: { http_server: web } }, owns({ unset: {}, on: { enable: true } })),
    ...modes('log', {}, owns({ console: {}, file: { to: ['console', 'file'] } })),
  ];
}

function messages(): Mode[] {
  const rule = { from: ['a/#'], to: 'out' };
  const topics = {
    rewrite: [{ from: 'z/#', to: 'y/{1}' }],
    auto_subscribe: [{ topic: 'a/%c' }],
    unpack: ['batches/+'],
    delayed: { enable: true },
  };
  const targets = { 'bridges.nng.pub.p': { enable: true, pub_url: 'inproc://p', ...nngRules('pub') } };
  const quota = { per: 'client' };
  return [
    ...modes(
      'mqtt',
      {},
      {
        ...BY_BACKEND,
        redis: { conf: { ...AEDES, 'broker.redis': '<redis>' } },
        ...owns({
          'own queue': { queue: { max_count: 9, max_size: '1MB' } },
          'no retained': { retain_available: false },
        }),
      },
    ),
    ...modes(
      'broker',
      {},
      owns({ native: {}, aedes: { engine: 'aedes' }, redis: { engine: 'aedes', redis: '<redis>' } }),
    ),
    ...modes(
      'persistence',
      {},
      owns({
        ...Object.fromEntries(['ack', 'interval', 'off'].map((sync) => [sync, { path: '<dir>/site.db', sync }])),
        PostgreSQL: { url: '<postgres>', broker: '<name>' },
      }),
    ),
    ...modes('sqlite', { own: { mounted_file_path: '<dir>' } }),
    ...modes('preset', { own: { session: { x: { clientid: 'z', topic: [{ remote_topic: 'a/#' }] } } } }),
    ...modes(
      'record',
      {},
      {
        unset: {},
        on: { own: { topics: ['a/#'] }, conf: STORE },
        history: { conf: STORE },
        'own file': { own: { topics: ['a/#'], path: '<dir>/record.db' } },
      },
    ),
    ...modes('sparkplug', {}, owns({ unset: {}, on: { enable: true } })),
    ...modes('topics', {}, { unset: {}, aedes: { conf: AEDES }, all: { own: topics } }),
    ...modes('validation.x', { own: { topics: ['a/#'] } }, owns({ any: {}, json: { content: 'json', action: 'tag' } })),
    ...modes('quotas.x', { own: quota }, owns({ rates: { publishes: 2, connects: 9 }, counts: { sessions: 9 } })),
    ...modes(
      'rules.x',
      { own: rule, conf: targets },
      owns({
        plain: {},
        fields: { to: 'out/{json:n}', changed: 'payload.n' },
        nng: { to: '', to_nng: 'p' },
      }),
    ),
    { name: 'plugins', blocks: ['plugins', 'bridges.nng.compat'], conf: targets },
  ];
}

export const MODES: readonly Mode[] = [
  ...listeners(),
  ...auth(),
  ...Object.keys(PEERS).flatMap((type) => nngBridge(type as NngType)),
  ...mqttBridges(),
  ...proxies(),
  ...services(),
  ...messages(),
];
