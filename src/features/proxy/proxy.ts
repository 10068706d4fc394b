// The MQTT proxy, which reads a client's CONNECT and then passes the connection to another server or to the local
// broker. Begin with relay.ts, which follows one client from start to end. proxies.ts starts, changes and stops the
// proxies. They get their transports from gateway/, and open no file but the access log.
// Sources: docs/features/proxy.md, which says what users may rely on; NGINX's stream modules for balancing.
import type { Clock } from '../../core/base/clock.ts';
import type { Log } from '../../core/base/log/log.ts';
import type { Metrics } from '../../core/base/metrics.ts';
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
} from '../../core/transport/transport.ts';
import type { Given } from '../../gateway/config/config.ts';
import type { ProxyConfig, UpstreamConfig } from './keys/config.ts';

// The options are the keys of keys/schema.ts and upstreams.ts, where they are documented.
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
