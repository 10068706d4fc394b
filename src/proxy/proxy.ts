// SEAM of proxy/: the CONNECT-aware proxy as the rest of the gateway sees it. Options come from the configuration (the
// types of config/ fit), transports and the built-in broker are handed in by gateway/gateway.ts, views go to REST and
// `ctl`. proxies.ts runs all of it; a connection lives in relay.ts. Nothing here reaches for sockets, files or names by
// itself but the access log. Source: docs/guides/proxy.md, which says what users may rely on; NGINX's stream modules
// for balancing.
//
// Map (made by `make docs`):
//   access-log.ts      The lines of the proxy's access log: one per connection, NGINX-escaped or JSON
//   datagrams.ts       UDP proxy (`protocol = udp`): one session per client address and port, until it goes idle
//   entrance.ts        One configured proxy: its listener, rules, limits and connected clients
//   home.ts            What the relays and sessions of a proxy need from it: pools, counters and shared state
//   limits.ts          Proxy limits: concurrent connections and event rates per key, kept across reloads
//   log-format.ts      Access log formats: text, json, a template, or a JSON object with selected keys
//   metrics.ts         Definitions of the proxy's metrics: name, text, type, unit
//   proxies.ts         All proxies and pools of a gateway: started, changed on reload and stopped together
//   relay.ts           One proxy client, from accept to its line in the access log
//   rules.ts           A compiled snapshot of a proxy's configuration, taken by each new connection
//   session.ts         An open session between a client and a server
//   splice.ts          Splices two connections: forwards bytes both ways until one side ends
//   tally.ts           Sums one client's bytes in and out over the stages of its connection
//   tap.ts             Wraps a connection handed to the built-in broker, to count its bytes and report its close
//   unread-answers.ts  Bounds the proxy's own answers to a client that does not read them
//   watermarks.ts      When a slow receiver pauses its sender, and when the sender resumes
// connect/
//   client-hello.ts  Reads the server name from a TLS ClientHello, for SNI routing with TLS passthrough
//   connack.ts       Inspects a server's CONNACK for the result and Server Keep Alive
//   facts.ts         Client attributes for routing: CONNECT fields, address and TLS details
//   layout.ts        Field offsets of a CONNECT, so rewrite.ts can change three fields and keep all other bytes
//   map.ts           Upstream lookup tables: NGINX's map, with its precedence, and split_clients
//   preread.ts       Peeks at a client's first packet to find a complete CONNECT
//   rewrite.ts       Rewrites client id, user name and password in a CONNECT, preserving all other bytes
//   route.ts         Picks a client's upstream: first matching route, then map, then split, then default
//   template.ts      Templates such as "ng-${clientid}": parsed once, filled in for each client
//   tls-facts.ts     A client's TLS details: protocol, cipher, names and certificate fields
//   verdict.ts       Decides on a CONNECT: refuse it, or forward it to an upstream, rewritten if configured
// discovery/
//   consul.ts     Discovery from Consul: the healthy instances of a service, watched with blocking queries
//   discovery.ts  Service discovery: polls an external source and reports changes to a pool's servers
//   dns.ts        Discovery from DNS: A and AAAA records, or SRV targets with their ports and weights
//   file.ts       Discovery from a polled file: JSON, or TOML if its name ends in .toml
//   found.ts      Discovered servers and their validation: address, weight, metadata and count
//   http.ts       Discovery over HTTP: Prometheus http_sd, or the file format (listed.ts)
//   listed.ts     Extracts servers from a parsed document: our own list format or Prometheus target groups
// inspect/
//   filter.ts         Topic permissions and topic prefix for clients of a proxy with `inspect`
//   guard.ts          Applies one client's filter to both directions and throttles the client to its rate
//   inspect.ts        Inspects every packet between a client and its server when `inspect` is on
//   packet-stream.ts  Splits an MQTT byte stream into packets to forward, replace or drop
//   publish-head.ts   Reads and rewrites the variable header of a PUBLISH before its payload has arrived
// topics/
//   answers.ts         Merges the responses of several servers into one for the client
//   arrivals.ts        Forwards messages from a split session's servers to its client, translating packet identifiers
//   attendance.ts      Reacts when a server of a split session connects, reconnects, refuses the client or is lost
//   client-packets.ts  Dispatches a client's packets once its split session is open
//   client-side.ts     The client side of a split session: splits input into packets and keeps output in order
//   cutter.ts          Wraps mqtt/codec/cutter.ts for one side of a split session
//   deferred.ts        Messages of one server that wait for the client's Receive Maximum
//   deliveries.ts      Maps the packet identifiers of several servers into the client's single identifier space
//   dispatcher.ts      The parts of a split session that packets are dispatched to
//   ends.ts            State shared by the parts of a split session: servers, client output and counters
//   greeting.ts        Builds the CONNECT for each server and merges their CONNACKs into one for the client
//   held.ts            Memory accounting for the clients of a proxy with `topics`
//   leg-client.ts      What a leg knows of the client it serves, and the events it reports
//   leg.ts             One client's session with one of its servers
//   legs.ts            One client's server sessions: one per upstream in its table, created on demand
//   loan.ts            Tracks the reusable read buffers lent to a split session
//   opening.ts         Opens a split session: connects the initial sessions and merges their CONNACKs
//   outbox.ts          One client's queued and unacknowledged packets for one server
//   outlet.ts          Ordered output with back-pressure for a connection that has several writers
//   pings.ts           Decides when to ping a server, since the client's packets may all go to other servers
//   publishes.ts       Routes a client's PUBLISH packets to the server that owns the topic, and tracks their acks
//   requests.ts        Fans a client's SUBSCRIBE, UNSUBSCRIBE and PUBREL out to its servers and answers once
//   retries.ts         Reconnect backoff for a lost server, and when to give up
//   run.ts             Merges adjacent unchanged packets for the same target into one write, without copying
//   server-packets.ts  Dispatches the packets from a split session's servers
//   silence.ts         Keep alive and idle timeouts for the client of a split session
//   split-session.ts   Connects one client to several upstreams, routed by topic
//   split-sessions.ts  State shared by the clients of a proxy with `topics`
//   stale.ts           QoS 2 identifiers that a server may hold from a session that the client has discarded
//   table.ts           Maps a topic to its upstream, and a Topic Filter to all upstreams it may match
// upstream/
//   balance.ts    Load balancing: NGINX's stream methods, making the same choices as NGINX
//   dialing.ts    Dials the servers of a pool in turn until one accepts
//   health.ts     Active health checks: dials each peer once per interval
//   own-fault.ts  Dial failures caused by this process (EMFILE, ENOBUFS, etc.)
//   peer.ts       One resolved address of a pool's server, with its balancing, failure and health state
//   pool.ts       A pool of servers (`upstreams.<name>`): peers, selection, dialing and failure tracking
//   ring.ts       The consistent hashing ring: 160 points per unit of server weight
//   sticky.ts     Remembers each client's last server (`sticky` of a pool)
import type { Clock } from '../base/clock.ts';
import type { Log } from '../base/log/log.ts';
import type { Metrics } from '../base/metrics.ts';
import type { Given, ProxyConfig, UpstreamConfig } from '../config/config.ts';
import type {
  Connection,
  DatagramSocket,
  DialTarget,
  DnsQuery,
  DnsRecord,
  HttpQuery,
  Listener,
  ListenerOptions,
  ReadBuffers,
  TlsServerOptions,
} from '../transport/transport.ts';

// The options are the keys of config/schema/proxy.ts and upstreams.ts, where they are documented.
export type ProxyOptions = Given<Omit<ProxyConfig, 'bind'>>;
export type RouteOptions = ProxyOptions['routes'][number];
/** A missing field never matches == or =~, and always matches != and !~. */
export type ConditionOptions = RouteOptions['match'][number];
export type FactName = ConditionOptions['field'];
/** `percent` is in hundredths; -1 = all remaining clients. */
export type ShareOptions = ProxyOptions['split'][number];
export type MapOptions = NonNullable<ProxyOptions['map']>;
export type FilterOptions = NonNullable<ProxyOptions['filter']>;
export type TopicRuleOptions = ProxyOptions['topics'][number];
export type TopicRoutingOptions = ProxyOptions['topicRouting'];
export type TlsNameOptions = ProxyOptions['tlsNames'][number];
export type WebOptions = NonNullable<ProxyOptions['web']>;
/** undefined = leave the field, null = remove it, text = a template. */
export type SetOptions = ProxyOptions['set'];
export type AccessLogOptions = NonNullable<ProxyOptions['accessLog']>;

export type UpstreamOptions = Given<UpstreamConfig, 'proxyUrl'>;
export type ServerOptions = UpstreamOptions['servers'][number];
export type HealthOptions = NonNullable<UpstreamOptions['health']>;
export type DiscoveryOptions = NonNullable<UpstreamOptions['discover']>;

/** The built-in broker as the target of a route. */
export const LOCAL = 'local';

export interface ListenAt {
  readonly host: string;
  readonly port: number;
  /** null = raw bytes, no WebSocket. */
  readonly web: WebOptions | null;
  readonly tls: TlsServerOptions | null;
  readonly tlsNames: readonly TlsNameOptions[];
}

export interface ProxyDialOptions {
  readonly timeoutMs: number;
  /** Sent unencrypted before anything else. */
  readonly preface?: Uint8Array;
  readonly signal?: AbortSignal;
}

export interface HttpAnswer {
  readonly status: number;
  /** Names in lower case; for a repeated header, the last value. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
}

/** File access for discovery. All methods reject or throw on failure. */
export interface WatchedFiles {
  /** Changes whenever the file may have changed. */
  stamp(path: string): Promise<string>;
  read(path: string, maxBytes: number): Promise<string>;
  /** Throws on invalid syntax. Returned objects have no prototype. */
  parse(text: string, dialect: 'json' | 'toml'): unknown;
}

/** What the proxy needs of transport/. */
export interface ProxyTransports {
  listen(at: ListenAt, options: ListenerOptions): Listener;
  /** Read buffers for sessions that only forward bytes. */
  readonly buffers: ReadBuffers;
  /** This process's file descriptor limit; null if unknown. */
  readonly descriptorLimit: number | null;
  /** Connects once. Rejects on failure or timeout; with EMFILE while descriptors are scarce. */
  dial(target: DialTarget, options: ProxyDialOptions): Promise<Connection>;
  /** Binds a socket that receives datagrams from any address. Rejects with TRANSPORT-BIND. */
  bindDatagrams(host: string, port: number): Promise<DatagramSocket>;
  /** A socket for datagrams to and from one address. */
  connectDatagrams(address: string, port: number): Promise<DatagramSocket>;
  /** Addresses of a host name, at least one. Rejects when there is none. */
  resolve(host: string): Promise<string[]>;
  /** A name's records with their TTLs. Rejects with the response code if there are none. */
  query(name: string, type: DnsRecord['type'], options: DnsQuery): Promise<readonly DnsRecord[]>;
  /** One GET; redirects stay within the origin. Rejects on connection failure, timeout or an oversized response. */
  get(url: string, options: HttpQuery): Promise<HttpAnswer>;
  readonly files: WatchedFiles;
  /** The same connection, whose reader gets `bytes` first. */
  pushBack(connection: Connection, bytes: Buffer): Connection;
  /** The PROXY protocol header with the addresses of `client`; for null, one without addresses. */
  proxyHeader(version: 1 | 2, client: Connection | null): Buffer;
}

export interface ProxyParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly transports: ProxyTransports;
  /** Hands a connection to the built-in broker, from CONNECT on. */
  readonly local: (connection: Connection, proxy: string, connectTimeoutMs: number) => void;
  /** Values for ${env.NAME}. */
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** One address of a server, for REST, console and `ctl`. */
export interface PeerView {
  /** As configured. */
  readonly server: string;
  /** Where it was defined: the configuration or a discovery source. */
  readonly from: 'config' | DiscoveryOptions['type'];
  readonly metadata: Readonly<Record<string, string>>;
  /** The resolved address. */
  readonly address: string;
  readonly weight: number;
  readonly backup: boolean;
  /** up; down by configuration; draining by hand; resting after failures; unhealthy by checks; failing but tried. */
  readonly state: 'up' | 'down' | 'draining' | 'resting' | 'unhealthy' | 'failing';
  readonly connections: number;
  readonly served: number;
  readonly fails: number;
  readonly lastError: string | null;
}
export interface DiscoveryView {
  readonly type: DiscoveryOptions['type'];
  /** For display, without credentials. */
  readonly source: string;
  readonly servers: number;
  /** Milliseconds since the last good answer; null = none yet. */
  readonly ageMs: number | null;
  /** Why the last answer was not used; null = it was. */
  readonly error: string | null;
}

export interface UpstreamView {
  readonly name: string;
  readonly balance: UpstreamOptions['balance'];
  readonly health: 'tcp' | 'mqtt' | null;
  readonly discovery: DiscoveryView | null;
  readonly servers: readonly PeerView[];
}
