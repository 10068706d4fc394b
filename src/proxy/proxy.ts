// SEAM of proxy/: the CONNECT-aware proxy as the rest of the gateway sees it. Options come from the configuration (the
// types of config/ fit), transports and the built-in broker are handed in by gateway/gateway.ts, views go to REST and
// `ctl`. proxies.ts runs all of it; a connection lives in relay.ts. Nothing here reaches for sockets, files or names by
// itself but the access log. Source: docs/proxy.md, which says what users may rely on; NGINX's stream modules for
// balancing.
//
// Map (made by `make docs`):
//   accesslog.ts             The access log of the proxy: one line for each connection, in NGINX's escaping or as JSON
//   balance.ts               Which peer gets the next connection: NGINX's methods for streams
//   clienthello.ts           The server name a TLS client asks for, read from its first message without answering it
//   connack.ts               Watches what a server sends until its CONNACK: result
//   datagrams.ts             A proxy for datagrams (`protocol = udp`)
//   dialing.ts               From a pool to a connection: dials one server after the other until one takes the client
//   entrance.ts              One configured proxy: its listener, its rules, its limits, and the clients that are in
//   facts.ts                 What is known of a client when it is routed: fields of its CONNECT, its address, its TLS
//   filter.ts                What a client may publish and subscribe to behind a proxy with `inspect`
//   guard.ts                 The filter of one client at work: takes what both sides send
//   health.ts                Active health checks
//   home.ts                  What the sessions of a proxy need from it: pools, counters and shared state
//   inspect.ts               Every packet between one client and its server, with `inspect`
//   layout.ts                Where the fields of a CONNECT stand
//   limits.ts                Limits of a proxy: connections of one key at a time, events a second
//   logformat.ts             Lines of the access log in the form that the configuration chooses: text, json
//   map.ts                   Tables of upstreams: NGINX's map with its precedence, and its split of clients into shares
//   metrics.ts               The metrics of the proxy, each once: name, text, type, unit
//   ownfault.ts              Failures to reach a server that are this process's own: they say nothing about the server
//   packetstream.ts          A stream of MQTT bytes cut into packets, each of which may be passed on
//   peer.ts                  One address of a server of a pool: what balancing
//   pool.ts                  A pool of servers (`upstreams.<name>`): its peers, who of them is chosen
//   preread.ts               Reads a client's first packet without consuming it: decides, after every chunk
//   proxies.ts               All proxies and pools of a gateway: started, changed on reload and stopped together
//   publishhead.ts           The variable header of a PUBLISH
//   relay.ts                 One client of a proxy, from its acceptance to its line in the access log
//   rewrite.ts               A CONNECT with other values for client id, user name and password
//   ring.ts                  The points of consistent hashing: 160 for each unit of weight of a server
//   route.ts                 Which upstream a client goes to: the first route whose conditions all fit, then the map
//   rules.ts                 A proxy's configuration made ready for use: one snapshot
//   session.ts               An open session of a client with a server: the two connections joined, CONNACK looked at
//   splice.ts                Two connections joined: what comes in on one goes out on the other, both ways
//   sticky.ts                Which server each client was led to the last time (`sticky` of a pool): a key
//   tally.ts                 The bytes of one client, from it and to it: added up over the stages of its connection
//   tap.ts                   A connection that is handed to the built-in broker and still counted here
//   template.ts              Templates such as "ng-${clientid}": taken apart once, filled in for every client
//   tlsfacts.ts              What the TLS of one client says: protocol, cipher
//   verdict.ts               What becomes of a CONNECT
//   watermarks.ts            When a slow receiver pauses its sender, and when the sender resumes
//   discovery/consul.ts      Servers from Consul: the healthy instances of a service, followed by blocking queries
//   discovery/discovery.ts   Keeps the servers of a pool up to date from a source outside the configuration
//   discovery/dns.ts         Servers from the DNS: the addresses of a name
//   discovery/file.ts        Servers from a file that is looked at again and again
//   discovery/found.ts       A server that a source names, and the checks every source's answer goes through: addresses
//   discovery/http.ts        Servers from a document that a web server gives
//   discovery/listed.ts      Servers out of a parsed document
//   topics/answers.ts        Answers of several servers that the client gets as one: SUBACK
//   topics/arrivals.ts       What servers send to the client of an exchange: messages under identifiers of the client's
//   topics/attendance.ts     What it means for a client of an exchange that one of its servers comes, comes back
//   topics/backlog.ts        What one server of a client has still to be given
//   topics/clientpackets.ts  What a client sends once its exchange is open, packet by packet
//   topics/clientside.ts     The client's end of an exchange: its bytes cut into packets on the way in
//   topics/cutter.ts         One side of an exchange cut into packets by codec/cutter.ts
//   topics/deferred.ts       Messages of one server that wait for the client's Receive Maximum
//   topics/deliveries.ts     Packet identifiers of messages on their way from several servers to one client
//   topics/dispatcher.ts     The parts of an exchange that packets are dispatched to
//   topics/ends.ts           What the parts of one client's exchange share: its servers, the way to the client
//   topics/exchange.ts       One client with the servers of several upstreams, each for its topics
//   topics/exchanges.ts      What the clients of one proxy with `topics` share: their memory
//   topics/greeting.ts       The CONNECT that each server of a client gets
//   topics/held.ts           Memory that clients of a proxy with `topics` hold: what waits for a server
//   topics/leg.ts            The session of one client with one server of several: dialled when first needed
//   topics/legclient.ts      What a leg knows of the client it serves, and the events it reports
//   topics/legs.ts           The sessions of one client with servers, one for each upstream of its table
//   topics/loan.ts           What is read for an exchange, into buffers that are used again
//   topics/opening.ts        The beginning of an exchange: the sessions that are needed at once are opened
//   topics/outlet.ts         What goes out on one connection that several others write to
//   topics/owners.ts         Upstreams of topics by the bytes of their names
//   topics/pings.ts          When a server of several gets PINGREQ: the client's own packets may all go to the others
//   topics/publishes.ts      What a client publishes, led to the server of its topic
//   topics/requests.ts       SUBSCRIBE, UNSUBSCRIBE and PUBREL of a client
//   topics/retries.ts        How long a server that was lost is left alone, and when it makes no sense to try again
//   topics/run.ts            Packets that follow each other unchanged in one buffer and go the same way
//   topics/serverpackets.ts  What the servers of an exchange send, packet by packet
//   topics/silence.ts        When a client of an exchange has been silent for too long
//   topics/table.ts          Which upstream a topic belongs to, and which ones a Topic Filter may reach
import type { Clock } from '../base/clock.ts';
import type { Log } from '../base/log.ts';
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

// The options are the keys of config/schema/proxy.ts and upstreams.ts, which say what each means.
export type ProxyOptions = Given<Omit<ProxyConfig, 'bind'>>;
export type RouteOptions = ProxyOptions['routes'][number];
/** A field that is missing fits == and =~ never, != and !~ always. */
export type ConditionOptions = RouteOptions['match'][number];
export type FactName = ConditionOptions['field'];
/** `percent` is in hundredths; -1 = all clients that are left. */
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

export type UpstreamOptions = Given<UpstreamConfig>;
export type ServerOptions = UpstreamOptions['servers'][number];
export type HealthOptions = NonNullable<UpstreamOptions['health']>;
export type DiscoveryOptions = NonNullable<UpstreamOptions['discover']>;

/** The built-in broker as the target of a route. */
export const LOCAL = 'local';

export interface ListenAt {
  readonly host: string;
  readonly port: number;
  /** null = bytes as they are. */
  readonly web: WebOptions | null;
  readonly tls: TlsServerOptions | null;
  readonly tlsNames: readonly TlsNameOptions[];
}

export interface ProxyDialOptions {
  readonly timeoutMs: number;
  /** Sent in clear before everything else. */
  readonly preface?: Uint8Array;
  readonly signal?: AbortSignal;
}

/** A listener whose certificates can be read again; connections keep those they began with. */
export interface ProxyListener extends Listener {
  reloadCertificates?(): Promise<void>;
}

export interface HttpAnswer {
  readonly status: number;
  /** Names in lower case; of a header that came more than once the last one. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
}

/** Files that a pool reads its servers from. All reject with the reason. */
export interface WatchedFiles {
  /** Changes whenever the file may have changed. */
  stamp(path: string): Promise<string>;
  read(path: string, maxBytes: number): Promise<string>;
  /** Throws for what is not this dialect; objects have no prototype to reach. */
  parse(text: string, dialect: 'json' | 'toml'): unknown;
}

/** What the proxy needs of transport/. */
export interface ProxyTransports {
  listen(at: ListenAt, options: ListenerOptions): ProxyListener;
  /** What sessions read into that only pass bytes on. */
  readonly buffers: ReadBuffers;
  /** File descriptors that this process may have, null = the system does not tell. */
  readonly descriptorLimit: number | null;
  /** Connects once. Rejects with the reason, also after the time given; with EMFILE while descriptors are short. */
  dial(target: DialTarget, options: ProxyDialOptions): Promise<Connection>;
  /** A socket for datagrams of anybody. Rejects with TRANSPORT-BIND. */
  bindDatagrams(host: string, port: number): Promise<DatagramSocket>;
  /** A socket for datagrams to and from one address. */
  connectDatagrams(address: string, port: number): Promise<DatagramSocket>;
  /** Addresses of a host name, at least one. Rejects when there is none. */
  resolve(host: string): Promise<string[]>;
  /** Records of a name with their Times To Live; rejects when there are none, with the code of the answer. */
  query(name: string, type: DnsRecord['type'], options: DnsQuery): Promise<readonly DnsRecord[]>;
  /** One GET, redirects not followed. Rejects when the server cannot be reached, is too slow or says too much. */
  get(url: string, options: HttpQuery): Promise<HttpAnswer>;
  readonly files: WatchedFiles;
  /** The same connection, whose reader gets `bytes` first. */
  pushBack(connection: Connection, bytes: Buffer): Connection;
  /** The header that names the ends of `client`; null: one that names nobody. */
  proxyHeader(version: 1 | 2, client: Connection | null): Buffer;
}

export interface ProxyParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly transports: ProxyTransports;
  /** Hands a connection to the built-in broker, from CONNECT on. */
  readonly local: (connection: Connection, proxy: string, connectTimeoutMs: number) => void;
  /** What ${env.NAME} stands for. */
  readonly env: Readonly<Record<string, string | undefined>>;
}

/** One address of a server, for REST, console and `ctl`. */
export interface PeerView {
  /** As configured. */
  readonly server: string;
  /** What names it: the configuration, or a source of discovery. */
  readonly from: 'config' | DiscoveryOptions['type'];
  readonly metadata: Readonly<Record<string, string>>;
  /** Where it is dialled. */
  readonly address: string;
  readonly weight: number;
  readonly backup: boolean;
  /** up; down by configuration; draining by hand; resting after failures; unhealthy by checks. */
  readonly state: 'up' | 'down' | 'draining' | 'resting' | 'unhealthy';
  readonly connections: number;
  readonly served: number;
  readonly fails: number;
  readonly lastError: string | null;
}
export interface DiscoveryView {
  readonly type: DiscoveryOptions['type'];
  /** For people, without credentials. */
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
