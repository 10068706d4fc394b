// Outgoing connections of every kind, on the sockets of outbound/. gateway/transports.ts provides it to sp/ (dialers),
// proxy/ (upstreams) and bridges to remote brokers. One attempt per call; callers retry with backoff. The promise
// resolves once the socket is open and all handshakes are done.
import { isIP, type Socket } from 'node:net';
import type { SecureContext } from 'node:tls';
import { GatewayError } from '../base/errors.ts';
import { SYSTEM_TLS } from '../base/net/system-tls.ts';
import type { TlsSource } from '../base/net/tls-source.ts';
import { hostOf, maskUrl, portOf } from '../base/net/url.ts';
import { Attempt, type AttemptOptions, dialError } from '../outbound/attempt.ts';
import { openSocket, openUnixSocket } from '../outbound/socket.ts';
import { formatHostPort } from './address.ts';
import type { MemoryNetwork } from './memory.ts';
import { type PeerAddress, peerOf, StreamConnection } from './stream.ts';
import type { Connection, DialTarget, TlsInfo } from './transport.ts';
import { printablePath } from './unix.ts';

export interface DialOptions extends AttemptOptions {
  /** Where memory targets are looked up. */
  readonly network?: MemoryNetwork;
  /** Sent unencrypted before anything else, even TLS: a PROXY protocol header. Not for unix and memory. */
  readonly preface?: Uint8Array;
  /** ws and wss: maximum message size, 0 = no limit (the default). */
  readonly maxMessageBytes?: number;
  /** ws and wss: deliver each message separately, including empty ones. */
  readonly framed?: boolean;
  /** Keeps TLS contexts between calls, for callers that dial often. */
  readonly contexts?: Map<string, TlsSource<SecureContext>>;
}

/** Only reloads add contexts; beyond this count most belong to earlier configurations. */
const MOST_CONTEXTS = 64;

/** Formats a target for display and error messages. */
export function printableTarget(target: DialTarget): string {
  switch (target.kind) {
    case 'tcp':
    case 'tls':
      return formatHostPort(target.host, target.port);
    case 'ws':
    case 'wss':
      return maskUrl(target.url);
    case 'unix':
      return printablePath(target.path);
    case 'memory':
      return `memory:${target.name}`;
  }
}

async function dialAbstract(name: string, where: string): Promise<Socket> {
  try {
    const { connectAbstract } = await import('./abstract.ts');
    return await connectAbstract(name);
  } catch (error) {
    throw dialError(where, error);
  }
}

/**
 * Connects once. Rejects with TRANSPORT-DIAL (unreachable, refused, timeout, aborted) or TRANSPORT-TLS (bad files,
 * untrusted peer).
 */
export async function dial(target: DialTarget, options: DialOptions = {}): Promise<Connection> {
  const where = printableTarget(target);
  switch (target.kind) {
    case 'memory':
      if (options.network === undefined) throw new GatewayError('TRANSPORT-DIAL', `${where}: no memory network here`);
      return options.network.dial(target.name);
    case 'unix': {
      const socket = target.path.startsWith('\0')
        ? await dialAbstract(target.path, where)
        : await openUnixSocket(target.path, new Attempt(where, options));
      const local = printablePath(target.path);
      return new StreamConnection('unix', socket, { remote: `unix:${local}`, remoteAddress: '', local });
    }
    case 'tcp': {
      const socket = await openSocket(target, new Attempt(where, options));
      if (options.preface !== undefined) socket.write(options.preface);
      return new StreamConnection('tcp', socket, peerOf(socket));
    }
    case 'tls': {
      const { socket, secured, peer, info } = await dialTls(target, new Attempt(where, options), options);
      return new StreamConnection('tls', secured, peer, info, socket);
    }
    case 'ws':
    case 'wss':
      return dialWs(target, new Attempt(where, options), options);
  }
}

type TlsTarget = Extract<DialTarget, { kind: 'tls' }>;
type WsTarget = Extract<DialTarget, { kind: 'ws' | 'wss' }>;

interface Secured {
  readonly socket: Socket;
  readonly secured: Socket;
  readonly peer: PeerAddress;
  readonly info: TlsInfo;
}

async function dialTls(target: Omit<TlsTarget, 'kind'>, attempt: Attempt, options: DialOptions): Promise<Secured> {
  const { host, tls, alpn } = target;
  const { contextSource, secure } = await import('../outbound/tls.ts');
  const { tlsInfo } = await import('./tls/certificate.ts');
  const { contexts } = options;
  const key = JSON.stringify({ ...tls, serverName: null });
  const source = contexts?.get(key) ?? contextSource(tls);
  if (contexts !== undefined && contexts.size > MOST_CONTEXTS) contexts.clear();
  contexts?.set(key, source);
  const context = source.current();
  const socket = await openSocket(target, attempt);
  const peer = peerOf(socket);
  if (options.preface !== undefined) socket.write(options.preface);
  const secured = await attempt.within(socket, secure(socket, tls, { host, alpn, context }));
  const name = tls.serverName ?? host;
  return { socket, secured, peer, info: tlsInfo(secured, isIP(name) === 0 ? name : null, tls.verify && !tls.psk) };
}

async function dialWs(target: WsTarget, attempt: Attempt, options: DialOptions): Promise<Connection> {
  const url = parseUrl(target);
  const { openWebSocket } = await import('./ws/dial.ts');
  const { maxMessageBytes = 0, framed = false } = options;
  const client = { url: url.href, subprotocol: target.subprotocol, maxMessageBytes, framed };
  const named = hostOf(url);
  const to = { host: target.address ?? named, port: portOf(url), interface: target.interface, proxy: target.proxy };
  if (target.kind === 'ws') {
    const socket = await openSocket(to, attempt);
    if (options.preface !== undefined) socket.write(options.preface);
    return attempt.within(socket, openWebSocket(socket, socket, peerOf(socket), null, client));
  }
  const tls = target.tls ?? SYSTEM_TLS;
  const asked = { ...tls, serverName: tls.serverName ?? named };
  const place = { ...to, tls: asked, alpn: ['http/1.1'] };
  const { socket, secured, peer, info } = await dialTls(place, attempt, options);
  return attempt.within(socket, openWebSocket(secured, socket, peer, info, client));
}

function parseUrl(target: WsTarget): URL {
  const url = URL.canParse(target.url) ? new URL(target.url) : null;
  if (url === null || url.protocol !== `${target.kind}:` || url.hostname === '')
    throw new GatewayError('TRANSPORT-DIAL', `${maskUrl(target.url)}: no ${target.kind} URL`);
  url.hash = '';
  return url;
}
