// REST: clients and subscriptions in NanoMQ's shapes, plus search, paging and kick. Called by routes.ts. Rows are built
// only for the requested page; only admins see the will's payload.
import type { ClientView, SubscriptionView } from '../../broker/broker.ts';
import { isTopicName, matches, parseShare } from '../../mqtt/topic.ts';
import type { ConsoleOptions } from '../admin.ts';
import { type Answer, data, done, fail } from '../http/answer.ts';
import { type ApiRoute, type Call, param, type QueryParameter, route } from '../http/route.ts';
import {
  arrayOf,
  component,
  FLAG,
  INT,
  MILLISECONDS,
  nullable,
  object,
  TEXT,
  type TypeOf,
  words,
} from '../openapi/shape.ts';
import { collect, collectSorted, META, PAGE_QUERY, readPage } from './paging.ts';
import { payloadFields } from './text.ts';

const CLIENT_QUERY: readonly QueryParameter[] = [
  { name: 'clientid', text: 'this client id only', type: 'string' },
  { name: 'username', text: 'this user name only', type: 'string' },
  { name: 'conn_state', text: 'connected or disconnected', type: 'string' },
  { name: 'clean_start', text: 'true or false', type: 'boolean' },
  { name: 'proto_name', text: 'MQTT or MQIsdp', type: 'string' },
  { name: 'proto_ver', text: '3, 4 or 5', type: 'integer' },
  { name: 'search', text: 'part of the client id, user name or address, case-insensitive', type: 'string' },
  { name: 'listener', text: 'this listener only', type: 'string' },
  { name: 'sort', text: 'field to sort by; prefix - for descending order', type: 'string' },
  ...PAGE_QUERY,
];

type SortValue = (client: ClientView) => string | number;

/** The sortable fields. */
const ORDERS = {
  client_id: (c) => c.clientId,
  username: (c) => c.username ?? '',
  remote: (c) => c.remote,
  listener: (c) => c.listener,
  conn_state: (c) => (c.connected ? 0 : 1),
  proto_ver: (c) => c.version,
  since: (c) => c.since,
  subscriptions: (c) => c.subscriptions,
  inflight: (c) => c.inflight,
  queued: (c) => c.queued,
  unsent_bytes: (c) => c.unsentBytes,
  recv_msg: (c) => c.messagesIn,
  send_msg: (c) => c.messagesOut,
  dropped: (c) => c.dropped,
} satisfies Record<string, SortValue>;
export type ClientSortKey = keyof typeof ORDERS;

type Order = (a: ClientView, b: ClientView) => number;

/** The comparator for `sort`, null if absent; ties are ordered by client id. */
function readOrder(sort: string | undefined): Order | null | Answer {
  if (sort === undefined) return null;
  const down = sort.startsWith('-');
  const by = new Map<string, SortValue>(Object.entries(ORDERS)).get(down ? sort.slice(1) : sort);
  if (by === undefined) return fail('query', `sort must be one of ${Object.keys(ORDERS).join(', ')}`);
  const sign = down ? -1 : 1;
  return (a, b) => {
    const x = by(a);
    const y = by(b);
    if (x !== y) return x < y ? -sign : sign;
    return a.clientId < b.clientId ? -1 : 1;
  };
}

function protocolName(version: number): string {
  return version === 3 ? 'MQIsdp' : 'MQTT';
}

const CLIENT = component(
  'Client',
  object({
    client_id: TEXT,
    username: nullable(TEXT),
    keepalive: INT,
    conn_state: words('connected', 'disconnected'),
    clean_start: FLAG,
    proto_name: TEXT,
    proto_ver: INT,
    'will_topic?': TEXT,
    'will_qos?': INT,
    'will_retain?': FLAG,
    'will_bytes?': INT,
    'will_msg?': TEXT,
    'will_msg_base64?': TEXT,
    remote: TEXT,
    listener: TEXT,
    since: MILLISECONDS,
    session_expiry_interval: INT,
    subscriptions: INT,
    inflight: INT,
    queued: INT,
    queued_bytes: INT,
    unsent_bytes: INT,
    recv_msg: INT,
    send_msg: INT,
    dropped: INT,
    last_error: nullable(TEXT),
  }),
);
export type ClientJson = TypeOf<typeof CLIENT>;

function clientRow(client: ClientView, withPayload: boolean): ClientJson {
  const will = client.will ?? null;
  return {
    client_id: client.clientId,
    username: client.username,
    keepalive: client.keepAlive,
    conn_state: client.connected ? 'connected' : 'disconnected',
    clean_start: client.cleanStart,
    proto_name: protocolName(client.version),
    proto_ver: client.version,
    ...(client.willTopic === null ? {} : { will_topic: client.willTopic }),
    ...(will === null ? {} : { will_qos: will.qos, will_retain: will.retain, will_bytes: will.payload.length }),
    ...(will === null || !withPayload ? {} : payloadFields(will.payload, 'will_msg')),
    remote: client.remote,
    listener: client.listener,
    since: client.since,
    session_expiry_interval: client.sessionExpiryInterval,
    subscriptions: client.subscriptions,
    inflight: client.inflight,
    queued: client.queued,
    queued_bytes: client.queuedBytes,
    unsent_bytes: client.unsentBytes,
    recv_msg: client.messagesIn,
    send_msg: client.messagesOut,
    dropped: client.dropped,
    last_error: client.lastError,
  };
}

type Test = (client: ClientView) => boolean;

/** The client predicate for a query, or an error response for an invalid value. */
function clientTest(query: ReadonlyMap<string, string>): Test | Answer {
  const tests: Test[] = [];
  for (const [key, value] of query) {
    switch (key) {
      case 'clientid':
        tests.push((c) => c.clientId === value);
        break;
      case 'username':
        tests.push((c) => c.username === value);
        break;
      case 'listener':
        tests.push((c) => c.listener === value);
        break;
      case 'conn_state':
        if (value !== 'connected' && value !== 'disconnected') return fail('query', `conn_state cannot be ${value}`);
        tests.push((c) => c.connected === (value === 'connected'));
        break;
      case 'clean_start':
        if (value !== 'true' && value !== 'false') return fail('query', `clean_start cannot be ${value}`);
        tests.push((c) => c.cleanStart === (value === 'true'));
        break;
      case 'proto_name':
        tests.push((c) => protocolName(c.version) === value);
        break;
      case 'proto_ver':
        tests.push((c) => String(c.version) === value);
        break;
      case 'search': {
        const part = value.toLowerCase();
        tests.push(
          (c) =>
            c.clientId.toLowerCase().includes(part) ||
            c.remote.includes(part) ||
            (c.username?.toLowerCase().includes(part) ?? false),
        );
        break;
      }
    }
  }
  return (client) => tests.every((test) => test(client));
}

async function listClients(options: ConsoleOptions, call: Call, more: Test | null): Promise<Answer<ClientJson[]>> {
  const page = readPage(call.query);
  if ('status' in page) return page;
  const test = clientTest(call.query);
  if (typeof test !== 'function') return test;
  const admin = call.caller.role === 'admin';
  // A single id needs a lookup, not a scan.
  const clientId = call.query.get('clientid');
  const one = clientId === undefined ? undefined : options.broker.client(clientId);
  const from = clientId === undefined ? options.broker.clients() : one === undefined ? [] : [one];
  const keep: Test = more === null ? test : (client) => more(client) && test(client);
  const order = readOrder(call.query.get('sort'));
  if (order !== null && typeof order !== 'function') return order;
  const row = (client: ClientView): ClientJson => clientRow(client, admin);
  const { rows, meta } =
    order === null ? await collect(from, keep, row, page) : await collectSorted(from, keep, order, row, page);
  return data(rows, { meta });
}

function oneClient(options: ConsoleOptions, call: Call): Answer<ClientJson[]> {
  const client = options.broker.client(param(call, 'id'));
  return data(client === undefined ? [] : [clientRow(client, call.caller.role === 'admin')]);
}

function kick(options: ConsoleOptions, call: Call): Answer {
  const dropSession = call.query.get('session');
  if (dropSession !== undefined && dropSession !== '1' && dropSession !== '0' && dropSession !== 'true') {
    return fail('query', 'session must be 0 or 1');
  }
  const gone = options.broker.kick(param(call, 'id'), dropSession === '1' || dropSession === 'true');
  return gone ? done() : fail('client');
}

const SUBSCRIPTION = component(
  'Subscription',
  object({
    clientid: TEXT,
    topic: TEXT,
    qos: INT,
    no_local: FLAG,
    retain_as_published: FLAG,
    retain_handling: INT,
    subscription_identifier: INT,
  }),
);
export type SubscriptionJson = TypeOf<typeof SUBSCRIPTION>;

function subscriptionRow(s: SubscriptionView): SubscriptionJson {
  return {
    clientid: s.clientId,
    topic: s.topicFilter,
    qos: s.qos,
    no_local: s.noLocal,
    retain_as_published: s.retainAsPublished,
    retain_handling: s.retainHandling,
    subscription_identifier: s.subscriptionIdentifier,
  };
}

async function listSubscriptions(
  options: ConsoleOptions,
  call: Call,
  clientId: string | undefined,
): Promise<Answer<SubscriptionJson[]>> {
  const page = readPage(call.query);
  if ('status' in page) return page;
  const topic = call.query.get('topic');
  const search = call.query.get('search')?.toLowerCase();
  const taken = call.query.get('matches');
  if (taken !== undefined && !isTopicName(taken)) return fail('query', `${taken} is not a topic`);
  const { rows, meta } = await collect(
    options.broker.subscriptions(clientId),
    ({ topicFilter, exclusiveFilter }) =>
      (topic === undefined || topicFilter === topic) &&
      (search === undefined || topicFilter.toLowerCase().includes(search)) &&
      (taken === undefined || matches(exclusiveFilter ?? parseShare(topicFilter)?.topicFilter ?? topicFilter, taken)),
    subscriptionRow,
    page,
  );
  return data(rows, { meta });
}

const SUBSCRIPTION_QUERY: readonly QueryParameter[] = [
  { name: 'clientid', text: 'of this client only', type: 'string' },
  { name: 'topic', text: 'this topic filter only', type: 'string' },
  { name: 'search', text: 'part of the topic filter, case-insensitive', type: 'string' },
  { name: 'matches', text: 'filters that match this topic, shared ones too', type: 'string' },
  ...PAGE_QUERY,
];

export function clientRoutes(options: ConsoleOptions): ApiRoute[] {
  return [
    route('GET', '/api/v4/clients', {
      text: 'clients and sessions',
      role: 'viewer',
      query: CLIENT_QUERY,
      data: arrayOf(CLIENT),
      meta: META,
      handle: (c) => listClients(options, c, null),
    }),
    route('GET', '/api/v4/clients/{id}', {
      text: 'one client, or an empty list',
      role: 'viewer',
      data: arrayOf(CLIENT),
      handle: (c) => oneClient(options, c),
    }),
    route('DELETE', '/api/v4/clients/{id}', {
      text: 'ends a connection; MQTT 5.0 clients receive reason 0x98',
      role: 'operator',
      query: [{ name: 'session', text: '1: ends its session too', type: 'boolean' }],
      handle: (c) => kick(options, c),
    }),
    route('GET', '/api/v4/clients/username/{username}', {
      text: 'clients of one user',
      role: 'viewer',
      query: CLIENT_QUERY,
      data: arrayOf(CLIENT),
      meta: META,
      handle: (c) => listClients(options, c, (client) => client.username === param(c, 'username')),
    }),
    route('GET', '/api/v4/subscriptions', {
      text: 'subscriptions of all clients',
      role: 'viewer',
      query: SUBSCRIPTION_QUERY,
      data: arrayOf(SUBSCRIPTION),
      meta: META,
      handle: (c) => listSubscriptions(options, c, c.query.get('clientid')),
    }),
    route('GET', '/api/v4/subscriptions/{id}', {
      text: 'subscriptions of one client',
      role: 'viewer',
      query: PAGE_QUERY,
      data: arrayOf(SUBSCRIPTION),
      meta: META,
      handle: (c) => listSubscriptions(options, c, param(c, 'id')),
    }),
  ];
}
