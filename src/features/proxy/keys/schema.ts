// The keys of proxy, with type, default and description. Data for config/schema/schema.ts; to add a key, add a row here
// and its code name to proxy/proxy.ts, then run `make docs`. Sources: NGINX's stream modules (mqtt_preread,
// limit_conn), whose defaults are kept where they suit MQTT.

import { PHRASES } from '../../../core/base/text/phrases.ts';
import { isTopicFilter } from '../../../core/mqtt/topic.ts';
import {
  ADDRESS,
  ALLOW_LIST,
  CLOSES,
  DENY_LIST,
  HARMLESS,
  OPENS,
  ordered,
  SERVERS,
} from '../../../gateway/config/schema/access.ts';
import { block, list, named, optional, pairs, withAccess } from '../../../gateway/config/schema/blocks.ts';
import type { Key, Quantity } from '../../../gateway/config/schema/key.ts';
import { duration, flag, int, size, special, text, word } from '../../../gateway/config/schema/keys.ts';
import {
  CERTIFICATES,
  checkBind,
  ORIGINS,
  PROXY_FROM,
  TLS_SERVER,
  TLS_SESSIONS,
  WS_PATH,
} from '../../../gateway/config/schema/listeners.ts';
import { OWN_LANGUAGE } from '../../../gateway/config/schema/notation.ts';
import { TEMPLATE } from '../../../gateway/config/schema/template.ts';
import {
  ALWAYS,
  anyOf,
  type Condition,
  guarding,
  is,
  isNot,
  isOn,
  isSet,
  type KeyScope,
  strictly,
  type When,
  where,
} from '../../../gateway/config/schema/when.ts';
import { isNull, type ScalarNode } from '../../../gateway/config/text/node.ts';
import { bindHostProblem } from '../../../gateway/config/values.ts';
import { LOG_FORMAT } from './log-format.ts';
import { MATCH } from './match.ts';

const STREAMS = isNot('protocol', 'udp');
const PREREAD = is('preread', true);

/** The keys of a proxy that choose an upstream. */
export interface Targets {
  readonly default: string | null;
  readonly split: readonly { readonly upstream: string }[];
  readonly routes: readonly { readonly upstream: string | null; readonly split: Targets['split'] }[];
  readonly map: { readonly default: string | null; readonly values: readonly (readonly [string, string])[] } | null;
}

/** Every target that a proxy can route a client to. */
export function leadsTo({ default: otherwise, split, routes, map }: Targets): readonly (string | null)[] {
  const shares = [...split, ...routes.flatMap((route) => route.split)];
  const mapped = map === null ? [] : [map.default, ...map.values.map(([, upstream]) => upstream)];
  return [otherwise, ...mapped, ...[...shares, ...routes].map((one) => one.upstream)];
}

function targetsIn(scope: KeyScope): Targets {
  return Object.fromEntries(['default', 'split', 'routes', 'map'].map((key) => [key, scope.value(key)])) as never;
}

const RELAYS: readonly Condition[] = [
  STREAMS,
  {
    unmet: 'while every client goes to local',
    holds: (scope) => leadsTo(targetsIn(scope)).some((target) => target !== null && target !== 'local'),
  },
];
const SPLITS = anyOf('without split', [
  isSet('split'),
  where<Targets['routes']>('routes', '', (routes) => routes.some(({ split }) => split.length > 0)),
]);

/** undefined = leave the field as it is; null (or false, for TOML) = remove it. */
function replacement(what: string, secret: boolean, example: string): Key<string | null | undefined> {
  const inner = text({ text: what, secret, example, ...TEMPLATE, when: ALWAYS });
  return {
    doc: { ...inner.doc, type: 'template | null | false', default: null },
    inside: null,
    read(node, path, sink) {
      const removed = node.kind === 'scalar' && (node.value === null || node.value === false);
      return removed ? null : inner.read(node, path, sink);
    },
    missing: () => undefined,
    show: (value, mask) => (typeof value === 'string' ? inner.show(value, mask) : value),
  };
}

function rate(node: ScalarNode): number | undefined {
  const found = /^(\d{1,9})(?:\/(s|m|h))?$/.exec(node.text.trim());
  if (found === null) return undefined;
  return Number(found[1]) / (found[2] === 'h' ? 3600 : found[2] === 'm' ? 60 : 1);
}
/** A rate, stored and shown as events per second. */
function rateKey(what: string, when: When): Key<Quantity<'PerSecond'>> {
  const key: Key<number> = {
    doc: {
      type: 'number/s, number/m or number/h',
      default: 0,
      text: what,
      example: '100/s',
      counts: 'PerSecond',
      when,
    },
    inside: null,
    read(node, path, sink) {
      if (isNull(node)) return 0;
      const value = node.kind === 'scalar' ? rate(node) : undefined;
      return value ?? sink.problem(node.at, path, PHRASES.rate);
    },
    missing: () => 0,
    show: (value) => value,
  };
  return key as Key<Quantity<'PerSecond'>>;
}

/** A share of the clients, in hundredths of a percent; "*" = the rest. */
const PERCENT: Key<number> = {
  doc: {
    type: 'percent | *',
    default: undefined,
    text: 'Share in percent, up to two decimals; * = the rest.',
    example: 10,
    when: ALWAYS,
  },
  inside: null,
  read(node, path, sink) {
    const written = node.kind === 'scalar' && !isNull(node) ? node.text.trim().replace(/%$/, '') : '';
    if (written === '*') return -1;
    const found = /^\d{1,3}(?:\.\d{1,2})?$/.test(written) ? Math.round(Number(written) * 100) : Number.NaN;
    return found > 0 && found <= 10_000
      ? found
      : sink.problem(node.at, path, 'a share between 0.01 and 100 expected, or *');
  },
  missing: (at, path, sink) => sink.problem(at, path, 'is missing'),
  show: (value) => (value < 0 ? '*' : value / 100),
};

const SPLIT = list(
  block(
    { percent: PERCENT, upstream: text({ text: 'Name of an upstream, or local.', example: 'new', when: ALWAYS }) },
    { unknown: 'error', text: 'One share.' },
  ),
  {
    text: 'Distributes clients to several upstreams by a hash of split_key. Each client always gets the same upstream.',
  },
);

const MAP = optional(
  {
    source: text({ default: `\${clientid}`, text: 'Template of the value to look up.', ...TEMPLATE, when: ALWAYS }),
    ignore_case: flag({ default: false, text: 'Ignore case when comparing texts, as NGINX does.', when: ALWAYS }),
    hostnames: flag({ default: false, text: 'Treat "*.suffix", ".suffix" and "prefix.*" as masks.', when: ALWAYS }),
    values: pairs({
      text:
        'Text, mask, "~pattern" or "~*pattern", each with the name of an upstream. ' +
        'If source is the variable remote_addr, networks such as 10.0.0.0/8 as well. Order: an equal text, ' +
        'the smallest network, the longest *. mask, the longest .* mask, the first pattern that matches.',
      example: { 'sensor-1': 'sensors', '~^gw-': 'gateways' },
      notation: OWN_LANGUAGE,
      when: ALWAYS,
    }),
    default: text({
      default: null,
      text: 'Upstream if no value matches. Absent = the map selects none.',
      example: 'main',
      when: ALWAYS,
    }),
  },
  { unknown: 'error', text: 'Lookup table of upstreams, used when no route matches.' },
);

const TOPICS = (what: string) =>
  list(text({ text: 'A topic filter.', check: checkFilter }), {
    single: true,
    text: what,
    example: ['dev/#'],
    when: ALWAYS,
  });

function checkFilter(value: string): string | null {
  return isTopicFilter(value) ? null : PHRASES.notFilter;
}

const FILTER = block(
  {
    prefix: text({
      default: '',
      text:
        'Template added in front of every topic to the server and removed on the way back, ' +
        'which isolates clients with different prefixes from each other.',
      example: `\${username}/`,
      ...TEMPLATE,
      when: ALWAYS,
    }),
    publish: block(
      {
        allow: withAccess(ALLOW_LIST, TOPICS('Topics that may be published; empty = all.')),
        deny: withAccess(DENY_LIST, TOPICS('Topics that may not be published.')),
      },
      { unknown: 'error', text: 'Topics as sent by the client. deny is checked first.' },
    ),
    subscribe: block(
      {
        allow: withAccess(ALLOW_LIST, TOPICS('Subscriptions must stay within these; empty = all.')),
        deny: withAccess(DENY_LIST, TOPICS('Subscriptions must not overlap these.')),
      },
      { unknown: 'error', text: 'Topic filters as sent by the client. deny is checked first.' },
    ),
    denied: word(['ignore', 'disconnect'], {
      default: 'ignore',
      text: 'Reaction to a PUBLISH that is not allowed. ignore = drop it, with a reason code where MQTT has one.',
      when: isSet('publish.allow', 'publish.deny', 'prefix'),
    }),
    messages: rateKey('Maximum rate of PUBLISH packets of one client; further ones wait. 0 = no limit.', ALWAYS),
    user_properties: pairs({
      text: 'User properties added to every PUBLISH of an MQTT 5 client; templates.',
      example: { gateway: 'edge-1' },
      notation: TEMPLATE.notation,
      when: ALWAYS,
    }),
  },
  { unknown: 'error', text: 'Filtering of messages; requires inspect = true.', when: strictly(is('inspect', true)) },
);

const ROUTE = block(
  {
    match: MATCH,
    upstream: text({
      default: null,
      text: 'Name of an upstream, or local for the built-in broker. Either this or split is required.',
      example: 'sensors',
      when: ALWAYS,
    }),
    split: SPLIT,
  },
  { unknown: 'error', text: 'One route.' },
);

const TOPIC_RULE = block(
  {
    filter: text({ text: 'Topic filter.', check: checkFilter, example: 'plant/+/alarm/#', when: ALWAYS }),
    upstream: text({ text: 'Name of the upstream that these topics belong to.', example: 'alarms', when: ALWAYS }),
    clientid: text({
      default: null,
      text: 'Template of the client id at that upstream. Default: the id sent to the upstream of the route.',
      example: `\${clientid}-alarms`,
      ...TEMPLATE,
      when: ALWAYS,
    }),
  },
  { unknown: 'error', text: 'Topics of one upstream.' },
);

const TOPIC_ROUTING = block(
  {
    lost: word(['close', 'refuse', 'wait'], {
      default: 'close',
      text:
        'What to do when a connected client loses a server. close: disconnect the client. ' +
        'refuse: its topics are refused until it is back. wait: they wait for it, within max_held_bytes.',
      when: ALWAYS,
    }),
    max_sessions: int({
      default: 8,
      min: 1,
      max: 64,
      text: 'Maximum number of server sessions per client.',
      when: ALWAYS,
    }),
    max_packet_bytes: size({
      default: '1MB',
      min: 256,
      max: 268_435_460,
      text: 'Largest packet, to and from clients.',
      when: ALWAYS,
    }),
    max_held_bytes: size({
      default: '4MB',
      min: 1024,
      text: 'Bytes held for one client: incomplete packets and data queued for servers.',
      when: ALWAYS,
    }),
    memory_bytes: size({
      default: '256MB',
      min: 1024,
      text: 'Bytes held for all clients of this proxy.',
      when: ALWAYS,
    }),
  },
  { unknown: 'error', text: 'Settings for routing by topic.', when: strictly(isSet('topics')) },
);

export const PROXY = named(
  block(
    {
      enable: flag({ default: true, text: 'Whether the proxy runs.', when: ALWAYS, access: OPENS }),
      bind: list(text({ text: 'An address and port.', doubt: bindHostProblem, check: checkBind }), {
        single: true,
        min: 1,
        text: 'Address and port to listen on, or a list of them.',
        example: '0.0.0.0:11883',
        when: ALWAYS,
        access: ADDRESS,
      }),
      protocol: word(['tcp', 'udp', 'ws', 'wss'], {
        default: 'tcp',
        text:
          'Protocol of the clients. ws and wss: MQTT over WebSocket. ' +
          'udp: forwards datagrams, one session per client address and port; requires preread = false.',
        when: ALWAYS,
      }),
      websocket: block(
        {
          ...WS_PATH,
          ...ORIGINS,
          max_message_size: size({
            default: '10MB',
            min: 16,
            max: 268_435_460,
            text: 'Largest WebSocket message.',
            when: ALWAYS,
            access: HARMLESS,
          }),
        },
        { unknown: 'error', text: 'Settings for protocol ws and wss.', when: strictly(is('protocol', 'ws', 'wss')) },
      ),
      udp_timeout: duration({
        default: '60s',
        min: 10,
        text: 'Idle time after which a UDP session ends.',
        when: is('protocol', 'udp'),
        access: HARMLESS,
      }),
      tls: optional(
        {
          ...TLS_SERVER,
          ...TLS_SESSIONS,
          use_identity_as_username: flag({
            default: false,
            text: 'Use the common name of the client certificate as username.',
            when: guarding(PREREAD),
          }),
          ...CERTIFICATES,
        },
        { unknown: 'error', text: 'TLS for client connections.' },
      ),
      proxy_protocol: flag({
        default: false,
        text: 'Expect a PROXY protocol header (version 1 or 2) first.',
        when: ALWAYS,
      }),
      ...PROXY_FROM,
      preread: flag({
        default: true,
        text: 'Read CONNECT before a server is selected. off = plain TCP proxy to default.',
        when: ALWAYS,
      }),
      non_mqtt: word(['close', 'pass'], {
        default: 'close',
        text:
          'Handling of connections that do not start with a CONNECT. ' +
          'pass = route without client id and forward unchanged.',
        when: PREREAD,
        access: ordered('close', 'pass'),
      }),
      preread_max_bytes: size({
        default: '64KB',
        min: 16,
        max: 268_435_460,
        text: 'Largest CONNECT.',
        when: PREREAD,
        access: HARMLESS,
      }),
      preread_timeout: duration({
        default: '10s',
        min: 10,
        text: 'Time allowed for TLS and CONNECT.',
        when: STREAMS,
        access: HARMLESS,
      }),
      connect_timeout: duration({
        default: '5s',
        min: 10,
        text: 'Time allowed to connect to a server.',
        when: RELAYS,
        access: HARMLESS,
      }),
      idle_timeout: withAccess(
        HARMLESS,
        special(
          'auto',
          duration({
            default: '0s',
            text: 'Idle time after which a session ends. auto = 1.5 times its keep alive plus 10 s. 0 = never.',
            when: RELAYS,
          }),
          (node) => (node.text === 'auto' ? null : undefined),
          null,
          () => 'auto',
        ),
      ),
      half_close: flag({
        default: false,
        text: 'A side that has closed its sending direction may still receive. off = the session ends.',
        when: [...RELAYS, where('topics', 'with topics', (topics) => !isOn(topics))],
        access: HARMLESS,
      }),
      next_upstream: block(
        {
          tries: int({ default: 0, text: 'Maximum number of servers tried for one client. 0 = all.', when: ALWAYS }),
          timeout: duration({
            default: '0s',
            text: 'Time within which another server may be tried. 0 = no limit.',
            when: ALWAYS,
          }),
        },
        {
          unknown: 'error',
          text: 'Retry with another server when a server cannot be reached.',
          when: RELAYS,
          access: HARMLESS,
        },
      ),
      reject: word(['close', 'connack'], {
        default: 'close',
        text: 'Reaction to a refused client. connack: send a CONNACK with the reason, then close.',
        when: PREREAD,
        access: HARMLESS,
      }),
      set: block(
        {
          clientid: replacement('New client id.', false, `ng-\${clientid}`),
          username: replacement('New username.', false, 'gateway'),
          password: replacement('New password.', true, 'change-me'),
        },
        {
          unknown: 'error',
          text:
            `Rewrites CONNECT fields: a template with \${clientid}, ` +
            `\${username}, \${env.NAME} ...; null removes the field.`,
        },
      ),
      routes: list(ROUTE, { text: 'Routes. The first that matches decides.' }),
      map: MAP,
      split: SPLIT,
      split_key: text({
        default: `\${clientid}`,
        text: 'Template of the value hashed by split.',
        ...TEMPLATE,
        when: SPLITS,
      }),
      default: text({
        default: null,
        text: 'Upstream for clients that no route, map or split matches. Absent = they are refused.',
        example: 'main',
        when: ALWAYS,
      }),
      topics: list(TOPIC_RULE, {
        text:
          'Routing by topic: one client has sessions with the servers of several upstreams. ' +
          'The first matching filter decides; other topics follow the route.',
      }),
      topic_routing: withAccess(HARMLESS, TOPIC_ROUTING),
      max_connections: int({
        default: 0,
        text: 'Maximum number of connections. 0 = no limit.',
        when: ALWAYS,
        access: HARMLESS,
      }),
      limit_conn: block(
        {
          per_ip: int({ default: 0, text: 'Maximum number of connections per address. 0 = no limit.', when: ALWAYS }),
          per_clientid: int({
            default: 0,
            text: 'Maximum number of connections per client id. 0 = no limit.',
            when: ALWAYS,
          }),
          per_username: int({
            default: 0,
            text: 'Maximum number of connections per username. 0 = no limit.',
            when: ALWAYS,
          }),
        },
        { unknown: 'error', text: 'Connection limits.', access: HARMLESS },
      ),
      limit_rate: block(
        {
          connects: rateKey('Maximum rate of accepted CONNECT packets. 0 = no limit.', PREREAD),
          per_ip: rateKey('Maximum rate of connections per address. 0 = no limit.', ALWAYS),
          per_clientid: rateKey('Maximum rate of CONNECT packets per client id. 0 = no limit.', PREREAD),
          burst: int({
            default: 10,
            min: 1,
            text: 'Burst of connections allowed per address or client id, if larger than the rate per second.',
            when: isSet('per_ip', 'per_clientid'),
          }),
          ban: duration({
            default: '0s',
            text:
              'How long an address or client id is refused after exceeding its rate. ' +
              '0 = until its rate allows it again.',
            when: isSet('per_ip', 'per_clientid'),
          }),
        },
        { unknown: 'error', text: 'Rate limits.', when: STREAMS },
      ),
      deny: list(MATCH, { text: 'Clients that match one of these are refused.', when: ALWAYS, access: DENY_LIST }),
      allow: list(MATCH, {
        text: 'If not empty, clients that match none of these are refused.',
        when: ALWAYS,
        access: ALLOW_LIST,
      }),
      inspect: flag({
        default: false,
        text: 'Read every packet and apply filter. off = bytes are forwarded unread.',
        when: ALWAYS,
        access: CLOSES,
      }),
      filter: FILTER,
      access_log: optional(
        {
          file: text({ file: 'log', text: 'Path of the file.', example: '/var/log/tidegate/access.log', when: ALWAYS }),
          format: LOG_FORMAT,
          rotation: block(
            {
              size: size({
                default: '0',
                text: 'Size at which the file is renamed to <file>.1. 0 = never.',
                when: ALWAYS,
              }),
              count: int({ default: 5, min: 1, max: 1000, text: 'Number of old files to keep.', when: isSet('size') }),
            },
            { unknown: 'error', text: 'Rotation of the file. SIGHUP reopens the file.' },
          ),
        },
        { unknown: 'error', text: 'Access log: one line per connection.', access: HARMLESS },
      ),
    },
    { unknown: 'error', text: 'One CONNECT-aware proxy.' },
  ),
  { example: 'name', text: 'Proxies that read, route and rewrite CONNECT.', access: SERVERS },
);
