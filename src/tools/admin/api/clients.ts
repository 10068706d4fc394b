// REST: clients and subscriptions in NanoMQ's shapes, plus search, paging and kick. Rows are built only for the
// requested page; only admins see the will's payload.

import * as v from 'valibot';
import type { ClientView, SubscriptionView } from '../../../core/broker/broker.ts';
import { matches, parseShare } from '../../../core/mqtt/topic.ts';
import type { ConsoleOptions } from '../admin.ts';
import { fail } from '../http/answer.ts';
import { type Call, route } from '../http/route.ts';
import {
  annotated,
  arrayOf,
  component,
  FLAG,
  INT,
  MILLISECONDS,
  parameter,
  TEXT,
  TOPIC_NAME,
  type TypeOf,
  whole,
} from '../http/schema.ts';
import { collect, collectSorted, PAGE_QUERY, type PageJson, paged, searchIn, sortedBy } from './paging.ts';
import { payloadFields } from './text.ts';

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

const CLIENT_QUERY = {
  clientid: parameter('this client id only', TEXT),
  username: parameter('this user name only', TEXT),
  conn_state: parameter('in this state only; no client is idle', v.picklist(['connected', 'idle', 'disconnected'])),
  clean_start: parameter('with or without Clean Start only', FLAG),
  proto_name: parameter('MQTT or MQIsdp', TEXT),
  proto_ver: parameter('3, 4 or 5', v.fallback(INT, 0)),
  search: searchIn('the client id, user name or address'),
  listener: parameter('this listener only', TEXT),
  sort: parameter('field to sort by; prefix - for descending order', sortedBy<ClientView, ClientSortKey>(ORDERS)),
  ...PAGE_QUERY,
};

function protocolName(version: number): string {
  return version === 3 ? 'MQIsdp' : 'MQTT';
}

const CLIENT = component(
  'Client',
  v.object({
    client_id: TEXT,
    username: v.nullable(TEXT),
    keepalive: INT,
    conn_state: v.picklist(['connected', 'disconnected']),
    clean_start: FLAG,
    proto_name: TEXT,
    proto_ver: INT,
    will_topic: v.optional(TEXT),
    will_qos: v.optional(INT),
    will_retain: v.optional(FLAG),
    will_bytes: v.optional(INT),
    will_msg: v.optional(TEXT),
    will_msg_base64: v.optional(TEXT),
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
    last_error: v.nullable(TEXT),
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

/** Whether a value is the one asked for, if any is. */
function fits<T>(wanted: T | undefined, value: T): boolean {
  return wanted === undefined || wanted === value;
}

/** @param user the user named by the path */
function listClients(
  { broker }: ConsoleOptions,
  { query, caller }: Call<unknown, typeof CLIENT_QUERY>,
  user?: string,
): Promise<PageJson<ClientJson>> {
  const { clientid, sort } = query;
  // A single id needs a lookup, not a scan.
  const from = clientid === undefined ? broker.clients() : [broker.client(clientid) ?? []].flat();
  const keep = (client: ClientView): boolean =>
    fits(user, client.username) &&
    fits(query.username, client.username) &&
    fits(query.listener, client.listener) &&
    fits(query.conn_state, client.connected ? 'connected' : 'disconnected') &&
    fits(query.clean_start, client.cleanStart) &&
    fits(query.proto_name, protocolName(client.version)) &&
    fits(query.proto_ver, client.version) &&
    query.search(client.clientId, client.remote, client.username ?? '');
  const row = (client: ClientView): ClientJson => clientRow(client, caller.role === 'admin');
  if (sort === undefined) return collect(from, keep, row, query);
  return collectSorted(from, keep, (a, b) => sort(a, b) || (a.clientId < b.clientId ? -1 : 1), row, query);
}

const SUBSCRIPTION = component(
  'Subscription',
  v.object({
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

export const CLIENT_ROUTES = [
  route('GET /clients', {
    text: 'clients and sessions',
    role: 'viewer',
    query: CLIENT_QUERY,
    reply: paged(CLIENT),
    handle: (call, parts) => listClients(parts, call),
  }),
  route('GET /clients/{id}', {
    text: 'one client, or an empty list',
    role: 'viewer',
    reply: { data: arrayOf(CLIENT) },
    handle: ({ params, caller }, { broker }) => {
      const client = broker.client(params.id);
      return { data: client === undefined ? [] : [clientRow(client, caller.role === 'admin')] };
    },
  }),
  route('DELETE /clients/{id}', {
    text: 'ends a connection; MQTT 5.0 clients receive reason 0x98',
    role: 'operator',
    query: {
      session: parameter(
        '1 or true: ends its session too',
        annotated(v.picklist(['0', '1', 'true', 'false']), { type: 'boolean', enum: [true, false] }),
      ),
    },
    errors: ['client'],
    // `dropped`: the messages that have ended with the session.
    reply: { data: v.object({ disconnected: FLAG, session_ended: FLAG, dropped: INT }) },
    handle: ({ params: { id }, query: { session } }, { broker }) => {
      const before = broker.client(id);
      if (before === undefined || !broker.kick(id, session === '1' || session === 'true')) return fail('client');
      const isEnded = broker.client(id) === undefined;
      const dropped = isEnded ? before.queued + before.inflight : 0;
      return { data: { disconnected: before.connected, session_ended: isEnded, dropped } };
    },
  }),
  route('GET /clients/username/{username}', {
    text: 'clients of one user',
    role: 'viewer',
    query: CLIENT_QUERY,
    reply: paged(CLIENT),
    handle: (call, parts) => listClients(parts, call, call.params.username),
  }),
  route('GET /subscriptions', {
    text: 'subscriptions of all clients',
    role: 'viewer',
    query: {
      clientid: parameter('of this client only', TEXT),
      topic: parameter('this topic filter only', TEXT),
      qos: parameter('with this QoS only', whole(0, 2)),
      share: parameter('of this shared group only', TEXT),
      search: searchIn('the topic filter'),
      matches: parameter('filters that match this topic, shared ones too', TOPIC_NAME),
      ...PAGE_QUERY,
    },
    reply: paged(SUBSCRIPTION),
    handle: ({ query }, { broker }) => {
      const keep = ({ topicFilter, exclusiveFilter, qos }: SubscriptionView): boolean =>
        fits(query.topic, topicFilter) &&
        fits(query.qos, qos) &&
        fits(query.share, parseShare(topicFilter)?.shareName ?? null) &&
        query.search(topicFilter) &&
        (query.matches === undefined ||
          matches(exclusiveFilter ?? parseShare(topicFilter)?.topicFilter ?? topicFilter, query.matches));
      return collect(broker.subscriptions(query.clientid), keep, subscriptionRow, query);
    },
  }),
  route('GET /subscriptions/{id}', {
    text: 'subscriptions of one client',
    role: 'viewer',
    query: PAGE_QUERY,
    reply: paged(SUBSCRIPTION),
    handle: ({ params, query }, { broker }) =>
      collect(broker.subscriptions(params.id), () => true, subscriptionRow, query),
  }),
];
