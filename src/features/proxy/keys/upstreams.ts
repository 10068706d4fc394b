// The keys of upstreams (server pools for proxies), with type, default and description. Data for
// config/schema/schema.ts; to add a key, add a row here and its code name to proxy/proxy.ts, then run `make docs`.
// Sources: NGINX's upstream module, whose defaults are kept where they suit MQTT.

import { maskUrl } from '../../../core/base/net/url.ts';
import { block, list, named, only, optional } from '../../../gateway/config/schema/blocks.ts';
import { duration, flag, int, masked, text, word } from '../../../gateway/config/schema/keys.ts';
import { checkBind, TLS_CLIENT } from '../../../gateway/config/schema/listeners.ts';
import { PROXY_URL } from '../../../gateway/config/schema/outbound.ts';
import { TEMPLATE } from '../../../gateway/config/schema/template.ts';
import {
  ALWAYS,
  anyOf,
  type Condition,
  demanding,
  HTTPS,
  is,
  isNot,
  isSet,
  strictly,
  where,
} from '../../../gateway/config/schema/when.ts';
import { urlHostProblem } from '../../../gateway/config/values.ts';
import { leadsTo, type Targets } from './schema.ts';

const BY_HTTP = is('type', 'http', 'consul');
const HAS_NAMES = anyOf('while every server is given by its address', [
  isSet('discover'),
  where<readonly { readonly addr: string }[]>('servers', '', (servers) =>
    servers.some(({ addr }) => !/^(?:unix:|\[|[\d.]+:)/.test(addr)),
  ),
]);
const FOR_STREAMS: Condition = {
  unmet: 'while only proxies with protocol = udp lead here',
  holds: (scope) => {
    const proxies = scope.value<ReadonlyMap<string, Targets & { readonly protocol: string }>>('proxy');
    // config/named-files.ts asks about the printed tree, which has no Maps.
    if (!(proxies instanceof Map)) return true;
    const users = [...proxies.values()].filter((proxy) => leadsTo(proxy).includes(scope.name));
    return users.length === 0 || users.some(({ protocol }) => protocol !== 'udp');
  },
};

const SERVER = block(
  {
    addr: text({
      text: 'host:port, or unix:/path.',
      example: '10.0.1.10:1883',
      doubt: urlHostProblem,
      check: (value) => (value.startsWith('unix:/') ? null : checkBind(value)),
      when: ALWAYS,
    }),
    weight: int({ default: 1, min: 1, max: 65535, text: 'Share of connections.', when: ALWAYS }),
    backup: flag({ default: false, text: 'Used only when no other server is available.', when: ALWAYS }),
    down: flag({ default: false, text: 'Never used.', when: ALWAYS }),
    max_fails: int({
      default: 1,
      text:
        'Failures within fail_timeout after which the server is not used for fail_timeout. ' +
        '0 = failures do not count.',
      when: ALWAYS,
    }),
    fail_timeout: duration({
      default: '10s',
      min: 1,
      text: 'Time window for max_fails, and time a failed server is not used.',
      when: isSet('max_fails'),
    }),
    max_conns: int({ default: 0, text: 'Maximum number of connections. 0 = no limit.', when: ALWAYS }),
  },
  { unknown: 'error', text: 'One server.' },
);

export const UPSTREAMS = named(
  block(
    {
      balance: word(['round_robin', 'least_conn', 'ip_hash', 'hash', 'consistent_hash', 'random'], {
        default: 'round_robin',
        text: 'How a server is selected.',
        when: ALWAYS,
      }),
      hash_key: text({
        default: `\${clientid}`,
        text: 'Template of the value hashed by hash and consistent_hash.',
        ...TEMPLATE,
        when: is('balance', 'hash', 'consistent_hash'),
      }),
      sticky: optional(
        {
          key: text({
            default: `\${clientid}`,
            text: 'Template of the key, such as the client id.',
            ...TEMPLATE,
            when: ALWAYS,
          }),
          expire: duration({
            default: '30m',
            min: 1,
            text: 'How long a key is remembered after its last connection has ended.',
            when: ALWAYS,
          }),
          size: int({
            default: 100_000,
            min: 1,
            max: 10_000_000,
            text: 'Maximum number of keys. Beyond it, the least recently used one is evicted.',
            when: ALWAYS,
          }),
        },
        {
          unknown: 'error',
          text:
            'A client returns to the server last used for its key, while that can be used; ' +
            'balance selects one for new keys.',
        },
      ),
      servers: list(SERVER, { text: 'The servers. Required without discover.' }),
      discover: optional(
        {
          type: word(['dns', 'srv', 'file', 'http', 'consul'], {
            text:
              'Source of the servers. dns: A and AAAA records. srv: SRV records. file: a JSON or TOML file. ' +
              'http: a document in the format of Prometheus http_sd. consul: the healthy instances of a service.',
            example: 'srv',
            when: ALWAYS,
          }),
          name: text({
            default: '',
            text: 'Host name (dns), name of the SRV records (srv) or of the service (consul).',
            example: '_mqtt._tcp.example.org',
            when: is('type', 'dns', 'srv', 'consul'),
          }),
          port: int({
            default: 0,
            max: 65535,
            text: 'Port of servers without a port in their address. Required with type dns.',
            when: is('type', 'dns', 'file', 'http'),
          }),
          resolver: text({
            default: null,
            text: 'Name server, host:port, for the records and the names found. Absent = those of the system.',
            example: '127.0.0.1:53',
            doubt: urlHostProblem,
            check: checkBind,
            when: is('type', 'dns', 'srv'),
          }),
          path: text({
            file: 'read',
            default: '',
            text: 'With type file: the file.',
            example: '/etc/tidegate/servers.json',
            when: is('type', 'file'),
          }),
          url: masked(
            maskUrl,
            text({
              default: '',
              text: 'With type http: the document. With type consul: the address of its HTTP API.',
              example: 'http://127.0.0.1:8500',
              doubt: urlHostProblem,
              when: BY_HTTP,
            }),
          ),
          token: text({
            default: null,
            secret: true,
            text: 'Bearer token (http), or ACL token (consul).',
            example: 'change-me',
            when: BY_HTTP,
          }),
          tag: text({
            default: null,
            text: 'With type consul: only instances with this tag.',
            example: 'edge',
            when: is('type', 'consul'),
          }),
          datacenter: text({
            default: null,
            text: 'With type consul: its datacenter.',
            example: 'dc1',
            when: is('type', 'consul'),
          }),
          proxy_url: only(BY_HTTP, PROXY_URL),
          tls: optional(TLS_CLIENT, { unknown: 'error', text: 'TLS settings for https URLs.', when: [BY_HTTP, HTTPS] }),
          weight_label: text({
            default: 'weight',
            text: 'Label or metadata key that holds the weight of a server.',
            when: is('type', 'file', 'http', 'consul'),
          }),
          refresh: duration({
            default: '10s',
            min: 100,
            text: 'Interval between queries; with types dns and srv, the TTL of the records applies.',
            when: ALWAYS,
          }),
          timeout: duration({
            default: '5s',
            min: 10,
            text: 'Time allowed for an answer.',
            when: isNot('type', 'file'),
          }),
        },
        { unknown: 'error', text: 'Discovery of servers at run time, in addition to servers.' },
      ),
      health: optional(
        {
          type: word(['tcp', 'mqtt'], {
            default: 'tcp',
            text: 'tcp: connect only. mqtt: wait for a CONNACK.',
            when: ALWAYS,
          }),
          interval: duration({ default: '5s', min: 10, text: 'Interval between checks.', when: ALWAYS }),
          timeout: duration({ default: '2s', min: 10, text: 'Time allowed for an answer.', when: ALWAYS }),
          fails: int({
            default: 1,
            min: 1,
            text: 'Consecutive failures after which a server is unhealthy.',
            when: ALWAYS,
          }),
          passes: int({
            default: 1,
            min: 1,
            text: 'Consecutive successes after which it is healthy again.',
            when: ALWAYS,
          }),
          any_connack: flag({
            default: false,
            text: 'With type mqtt: a CONNACK that refuses also counts as success.',
            when: is('type', 'mqtt'),
          }),
          username: text({
            default: null,
            text: 'With type mqtt: user name of the probe.',
            example: 'probe',
            when: is('type', 'mqtt'),
          }),
          password: text({
            default: null,
            secret: true,
            text: 'With type mqtt: password of the probe.',
            example: 'change-me',
            when: is('type', 'mqtt'),
          }),
        },
        { unknown: 'error', text: 'Active health checks.' },
      ),
      tls: optional(TLS_CLIENT, {
        unknown: 'error',
        text: 'TLS for connections to the servers.',
        when: demanding(FOR_STREAMS, 'datagrams would be sent in clear; remove this block'),
      }),
      proxy_url: only(FOR_STREAMS, PROXY_URL),
      protocol: word(['tcp', 'ws'], {
        default: 'tcp',
        text: 'Protocol of the servers. ws: MQTT over WebSocket, with tls wss.',
        when: FOR_STREAMS,
      }),
      path: text({
        file: false,
        default: '/mqtt',
        text: 'Path of the WebSocket request.',
        check: (value) => (/^\/\S*$/.test(value) ? null : 'a path such as /mqtt expected'),
        when: strictly(is('protocol', 'ws')),
      }),
      slow_start: duration({
        default: '0s',
        text: 'Time over which a recovered server returns to its full share. 0 = at once.',
        when: is('balance', 'round_robin', 'least_conn'),
      }),
      dns_refresh: duration({
        default: '30s',
        text: 'How long resolved addresses of a host name are used. 0 = resolved once.',
        when: HAS_NAMES,
      }),
      send_proxy_protocol: word(['off', 'v1', 'v2'], {
        default: 'off',
        text: 'Send a PROXY protocol header to the servers.',
        when: FOR_STREAMS,
      }),
    },
    { unknown: 'error', text: 'One pool of servers.' },
  ),
  { example: 'name', text: 'Pools of MQTT brokers for proxies.' },
);
