// Fixtures for proxy tests: options with their defaults, CONNECT bytes, and parts that need no sockets (connections
// live in a MemoryNetwork, under "host:port"). Used by test/features/proxy/.
import type { Fields, Level } from '../../src/core/base/log/log.ts';
import type { MsgId } from '../../src/core/base/log/messages.ts';
import { Metrics } from '../../src/core/base/metrics.ts';
import { encodeConnect } from '../../src/core/mqtt/codec/connect.ts';
import type { ConnectPacket } from '../../src/core/mqtt/packet.ts';
import { CONNECT } from '../../src/core/mqtt/packet-type.ts';
import { listenMemory, MemoryNetwork } from '../../src/core/transport/memory.ts';
import { encodeProxyHeader } from '../../src/core/transport/proxy-line.ts';
import { LargeBuffers } from '../../src/core/transport/read-buffers.ts';
import type { Connection, DialTarget, DnsRecord, HttpQuery } from '../../src/core/transport/transport.ts';
import { addressFacts, type Facts } from '../../src/features/proxy/connect/facts.ts';
import { withPushback } from '../../src/features/proxy/part/pushback.ts';
import type {
  DiscoveryOptions,
  FilterOptions,
  HttpAnswer,
  ProxyOptions,
  ProxyParts,
  ServerOptions,
  UpstreamOptions,
} from '../../src/features/proxy/proxy.ts';
import { FakeClock } from './clock.ts';
import { turns } from './wait.ts';

export function connectPacket(fields: Partial<ConnectPacket> = {}): ConnectPacket {
  return {
    type: CONNECT,
    version: 4,
    bridge: false,
    clientId: 'c1',
    cleanStart: true,
    keepAlive: 60,
    username: null,
    password: null,
    will: null,
    properties: null,
    ...fields,
  };
}

export function connectBytes(fields: Partial<ConnectPacket> = {}): Buffer {
  return encodeConnect(connectPacket(fields));
}

export function facts(fields: Partial<Facts> = {}): Facts {
  return { ...addressFacts('p', '127.0.0.1', 50000), version: 4, clientId: 'c1', ...fields };
}

export function serverOptions(addr: string, fields: Partial<ServerOptions> = {}): ServerOptions {
  const colon = addr.lastIndexOf(':');
  return {
    addr,
    host: addr.slice(0, colon),
    port: Number(addr.slice(colon + 1)),
    path: null,
    weight: 1,
    backup: false,
    down: false,
    maxFails: 1,
    failTimeoutMs: 10_000,
    maxConns: 0,
    ...fields,
  };
}

export function discoveryOptions(fields: Partial<DiscoveryOptions>): DiscoveryOptions {
  return {
    type: 'http',
    name: '',
    port: 1883,
    resolver: null,
    path: '',
    url: 'http://sd.example/targets',
    token: null,
    tag: null,
    datacenter: null,
    proxyUrl: null,
    tls: null,
    weightLabel: 'weight',
    refreshMs: 10_000,
    timeoutMs: 1000,
    ...fields,
  };
}

export function upstreamOptions(
  name: string,
  servers: readonly ServerOptions[],
  fields: Partial<UpstreamOptions> = {},
): UpstreamOptions {
  return {
    name,
    balance: 'round_robin',
    // biome-ignore lint/suspicious/noTemplateCurlyInString: a template of the proxy
    hashKey: '${clientid}',
    sticky: null,
    servers,
    discover: null,
    health: null,
    tls: null,
    protocol: 'tcp',
    path: '/mqtt',
    slowStartMs: 0,
    dnsRefreshMs: 30_000,
    sendProxyProtocol: 'off',
    ...fields,
  };
}

export function proxyOptions(fields: Partial<ProxyOptions> = {}): ProxyOptions {
  return {
    name: 'p',
    enable: true,
    host: 'proxy',
    port: 1,
    otherBinds: [],
    protocol: 'tcp',
    udpTimeoutMs: 60_000,
    web: null,
    tls: null,
    tlsNames: [],
    useIdentityAsUsername: false,
    proxyProtocol: false,
    proxyProtocolFrom: [],
    preread: true,
    nonMqtt: 'close',
    prereadMaxBytes: 65_536,
    prereadTimeoutMs: 10_000,
    connectTimeoutMs: 5_000,
    idleTimeoutMs: null,
    halfClose: false,
    nextUpstream: { tries: 0, timeoutMs: 0 },
    reject: 'close',
    set: { clientId: undefined, username: undefined, password: undefined },
    routes: [],
    map: null,
    split: [],
    // biome-ignore lint/suspicious/noTemplateCurlyInString: a template of the proxy
    splitKey: '${clientid}',
    default: 'pool',
    maxConnections: 0,
    limitConn: { perIp: 0, perClientId: 0, perUsername: 0 },
    limitRate: { connectsPerSecond: 0, perIpPerSecond: 0, perClientIdPerSecond: 0, burst: 10, banMs: 0 },
    deny: [],
    allow: [],
    filter: null,
    topics: [],
    topicRouting: {
      lost: 'close',
      maxSessions: 8,
      maxPacketBytes: 1_048_576,
      maxHeldBytes: 4_194_304,
      memoryBytes: 268_435_456,
    },
    accessLog: null,
    ...fields,
  };
}

/** A filter that passes everything unchanged. */
export const OPEN_FILTER: FilterOptions = {
  prefix: '',
  publish: { allow: [], deny: [] },
  subscribe: { allow: [], deny: [] },
  denied: 'ignore',
  messagesPerSecond: 0,
  userProperties: [],
};

export interface MemoryParts {
  /** Log lines so far. */
  readonly logged: { level: Level; id: MsgId; fields?: Fields }[];
  readonly parts: ProxyParts;
  readonly clock: FakeClock;
  readonly metrics: Metrics;
  readonly network: MemoryNetwork;
  /** Addresses that are dialled, in order. */
  readonly dialled: string[];
  /** Addresses by host name; other names do not resolve. */
  readonly names: Map<string, string[]>;
  /** Records by "type name"; a name that is not here has none. */
  readonly records: Map<string, DnsRecord[]>;
  /** The web server's response; unreachable by default. */
  readonly web: { answer: (url: string, query: HttpQuery) => Promise<HttpAnswer> };
  /** File contents by path. */
  readonly files: Map<string, string>;
  /** Connections handed to the built-in broker. */
  readonly local: Connection[];
}

/** Parts without sockets: `dial` reaches the listener at "host:port" in `network`; other addresses refuse. */
export function memoryParts(env: Readonly<Record<string, string>> = {}): MemoryParts {
  const clock = new FakeClock();
  const metrics = new Metrics();
  const network = new MemoryNetwork();
  const dialled: string[] = [];
  const names = new Map<string, string[]>();
  const records = new Map<string, DnsRecord[]>();
  const files = new Map<string, string>();
  const web: MemoryParts['web'] = {
    answer: async () => {
      throw new Error('no web server here');
    },
  };
  const textOf = (path: string): string => {
    const text = files.get(path);
    if (text === undefined) throw new Error(`no file ${path}`);
    return text;
  };
  const local: Connection[] = [];
  const logged: MemoryParts['logged'] = [];
  const nothing = async (): Promise<never> => {
    throw new Error('no datagrams here');
  };
  const parts: ProxyParts = {
    clock,
    metrics,
    log: (level, id, fields) => logged.push({ level, id, fields }),
    env,
    local: (connection) => local.push(connection),
    transports: {
      buffers: new LargeBuffers(),
      descriptorLimit: null,
      listen: (at, options) => listenMemory({ ...options, network, name: `${at.host}:${at.port}` }),
      dial: async (target) => {
        const name = placeOf(target);
        dialled.push(name);
        return network.dial(name);
      },
      bindDatagrams: nothing,
      connectDatagrams: nothing,
      resolve: async (host) => {
        const found = names.get(host);
        if (found === undefined) throw new Error(`${host} is not known`);
        return found;
      },
      query: async (name, type) => {
        const found = records.get(`${type} ${name}`);
        if (found === undefined) throw new Error(`${name}: NXDOMAIN`);
        return found;
      },
      get: (url, query) => web.answer(url, query),
      files: {
        stamp: async (path) => textOf(path),
        read: async (path) => textOf(path),
        parse: (text) => JSON.parse(text) as unknown,
      },
      pushBack: withPushback,
      proxyHeader: (version) => encodeProxyHeader(version, null, null),
    },
  };
  return { parts, clock, metrics, network, dialled, names, records, web, files, local, logged };
}

function placeOf(target: DialTarget): string {
  return target.kind === 'tcp' || target.kind === 'tls' ? `${target.host}:${target.port}` : target.kind;
}

/** Listens on "host:port" in the network; returns the accepted connections. */
export async function memoryServer(network: MemoryNetwork, name: string): Promise<Connection[]> {
  const accepted: Connection[] = [];
  const listener = listenMemory({
    network,
    name,
    accept: (connection) => accepted.push(connection),
    reject: () => {},
    maxConnections: 0,
    handshakeTimeoutMs: 1000,
    proxyProtocol: false,
  });
  await listener.start();
  return accepted;
}

/** Runs all pending work: promises, immediates, memory connections. */
export function settled(count = 8): Promise<void> {
  return turns(count);
}
