// Listeners and dialers of a native socket: they retry indefinitely and report their state.
// A busy address, an absent peer or a bad greeting is a state, never an exception.

import { isIP } from 'node:net';
import { Backoff } from '../base/backoff.ts';
import type { Clock, Timer } from '../base/clock.ts';
import { errorCode, errorText } from '../base/errors.ts';
import { isLoopback } from '../base/net/networks.ts';
import { type SpUrl, withPort } from '../base/net/sp-url.ts';
import { SYSTEM_TLS } from '../base/net/system-tls.ts';
import { maskUrl, urlHost } from '../base/net/url.ts';
import { PHRASES } from '../base/text/phrases.ts';
import { lookupHost } from '../outbound/lookup.ts';
import type { Connection, DialTarget, Listener } from '../transport/transport.ts';
import { maxMessageOf, type ProtocolRow } from './pattern.ts';
import { subprotocol, wrongSubprotocolHint } from './socket-types.ts';
import type { EndpointState, EndpointView, SpOptions } from './sp.ts';
import type { ListenTarget, ProgramTarget, Transports } from './transports.ts';

const FIRST_RETRY_MS = 100;
/** Dialing a process on this machine costs next to nothing, and it should not have to wait when it is back. */
const LOCAL_RETRY_MS = 1000;
/** For TCP, TLS and WebSocket handshakes, in either role. */
const CONNECT_TIMEOUT_MS = 10_000;
/** Peer limit per address: each costs about 10 KB and one of the process's file descriptors. */
const MAX_PEERS = 4096;
/** A shorter connection counts as a failure, so a peer that accepts and hangs up is not dialed ten times a second. */
const STABLE_MS = 1000;

export interface EndpointContext {
  readonly row: ProtocolRow;
  readonly options: SpOptions;
  readonly clock: Clock;
  readonly transports: Transports;
  /** Called for each new connection. */
  readonly connected: (endpoint: Endpoint, connection: Connection) => void;
  /** A peer failed the TLS or WebSocket handshake. */
  readonly rejected: (endpoint: Endpoint, reason: string, remote: string, hint?: string) => void;
  /** State or error changed. */
  readonly changed: (endpoint: Endpoint) => void;
}

export abstract class Endpoint implements EndpointView {
  abstract readonly mode: 'listen' | 'dial';
  readonly url: string;
  readonly parsed: SpUrl;
  state: EndpointState = 'starting';
  bound: string | null = null;
  lastError: string | null = null;
  protected readonly context: EndpointContext;
  private timer: Timer | null = null;
  protected readonly backoff: Backoff;

  constructor(url: string, parsed: SpUrl, context: EndpointContext) {
    this.url = url;
    this.parsed = parsed;
    this.context = context;
    this.backoff = new Backoff({ firstMs: FIRST_RETRY_MS, maxMs: context.options.reconnectMaxMs, jitter: 0.25 });
  }

  abstract start(): void;
  /** Stops retrying and accepting; the socket closes the pipes. */
  abstract stop(): Promise<void>;

  protected enter(state: EndpointState, error: string | null): void {
    if (this.state === 'stopped') return;
    this.state = state;
    this.lastError = error;
    this.context.changed(this);
  }

  protected retryLater(error: string, withinMs = Number.POSITIVE_INFINITY): void {
    if (this.state === 'stopped') return;
    this.timer?.cancel();
    this.timer = this.context.clock.after(Math.min(this.backoff.next(), withinMs), () => this.start());
    // Another process may be all that this one waits for. An inproc:// peer cannot appear once nothing else runs.
    if (this.parsed.scheme !== 'inproc') this.timer.keepAlive?.();
    this.enter('retrying', error);
  }

  protected halt(): void {
    this.timer?.cancel();
    this.timer = null;
    this.enter('stopped', null);
  }
}

/** A listening address; retries the bind until it succeeds. */
export class ListenEndpoint extends Endpoint {
  readonly mode = 'listen';
  private listener: Listener | null = null;
  private starting: Promise<void> = Promise.resolve();

  start(): void {
    if (this.state === 'stopped') return;
    this.starting = this.bind();
  }

  async stop(): Promise<void> {
    this.halt();
    await this.starting;
    const listener = this.listener;
    this.listener = null;
    await listener?.stop();
  }

  private async bind(): Promise<void> {
    const { context } = this;
    try {
      const { parsed } = this;
      const url = needsLookup(parsed) ? { ...parsed, host: await addressOf(parsed) } : parsed;
      const listener = context.transports.listen(listenTarget(url, context), {
        accept: (connection) => {
          if (this.state === 'stopped') connection.destroy();
          else context.connected(this, connection);
        },
        reject: (reason, remote, _, hint) => context.rejected(this, reason, remote, hint),
        maxConnections: MAX_PEERS,
        handshakeTimeoutMs: CONNECT_TIMEOUT_MS,
        proxyProtocol: false,
        changed: (problem) => this.enter(problem === null ? 'listening' : 'retrying', problem),
      });
      const bound = await listener.start();
      this.listener = listener;
      this.bound = 'port' in this.parsed && bound.length > 0 ? withPort(this.url, bound[0].port) : this.url;
      this.backoff.reset();
      this.enter('listening', null);
    } catch (error) {
      this.retryLater(errorText(error));
    }
  }
}

/** Dials until the peer answers, and redials after each disconnect. */
export class DialEndpoint extends Endpoint {
  readonly mode = 'dial';
  /** Set when we end a connection that has worked. */
  redialsAtOnce = false;
  private upSince = 0;

  start(): void {
    if (this.state === 'stopped') return;
    const { context } = this;
    this.dial()
      .then((connection) => {
        if (this.state === 'stopped') connection.destroy();
        else context.connected(this, connection);
      })
      .catch((error: unknown) => this.retryLater(dialProblem(error, this.parsed)));
  }

  stop(): Promise<void> {
    this.halt();
    return Promise.resolve();
  }

  /** Called when this endpoint's pipe has received the greeting. */
  pipeUp(): void {
    this.upSince = this.context.clock.mono();
    this.bound = this.url;
    this.enter('connected', null);
  }

  /** Called when this endpoint's pipe is still waiting for the greeting. */
  pipeSilent(): void {
    this.enter('retrying', `${maskUrl(this.url)}: connected, but the peer has not greeted yet`);
  }

  /** Called when this endpoint's pipe closes. */
  pipeDown(reason: string): void {
    if (this.state === 'connected' && this.context.clock.mono() - this.upSince >= STABLE_MS) this.backoff.reset();
    if (this.redialsAtOnce) {
      this.redialsAtOnce = false;
      super.retryLater(reason, 0);
      this.backoff.reset();
    } else this.retryLater(reason);
  }

  protected override retryLater(error: string): void {
    const { parsed } = this;
    const isLocal =
      'port' in parsed ? isLoopback(parsed.host) && !this.context.options.proxy : parsed.scheme !== 'program';
    super.retryLater(error, isLocal ? LOCAL_RETRY_MS : undefined);
  }

  private async dial(): Promise<Connection> {
    const { context, parsed } = this;
    const target = dialTarget(parsed, needsLookup(parsed) ? await addressOf(parsed) : null, context);
    return context.transports.dial(target, CONNECT_TIMEOUT_MS, maxMessageOf(context.row, context.options.recvMaxSize));
  }
}

/** The listener never learns of a peer that may not open its socket file, so only the dialer can name the cause. */
function dialProblem(error: unknown, { scheme }: SpUrl): string {
  const isDenied = scheme === 'ipc' && error instanceof Error && errorCode(error.cause) === 'EACCES';
  return isDenied ? `${errorText(error)}: ${PHRASES.ipcRights}` : errorText(error);
}

type NetworkUrl = Extract<SpUrl, { port: number }>;

/** Whether the URL has a host name and allows only one address family. */
function needsLookup(url: SpUrl): url is NetworkUrl & { family: 4 | 6 } {
  return 'port' in url && url.family !== undefined && isIP(url.host) === 0;
}

async function addressOf({ host, family }: NetworkUrl): Promise<string> {
  return (await lookupHost(host, { family }))[0];
}

function listenTarget(url: SpUrl, context: EndpointContext): ListenTarget {
  const { options, row } = context;
  switch (url.scheme) {
    case 'tcp':
      return { kind: 'tcp', ...listenAddress(url) };
    case 'tls+tcp':
      return { kind: 'tls', ...listenAddress(url), tls: required(options.tlsServer, 'certfile and keyfile') };
    case 'ws':
    case 'wss':
      return {
        kind: url.scheme,
        ...listenAddress(url),
        path: url.path,
        subprotocol: subprotocol(row.word),
        subprotocolHint: (offered) => wrongSubprotocolHint(row, offered),
        origins: options.origins,
        maxMessage: maxMessageOf(row, options.recvMaxSize),
        ...(url.scheme === 'wss' ? { tls: required(options.tlsServer, 'certfile and keyfile') } : {}),
      };
    case 'ipc':
      return { kind: 'unix', path: url.path, mode: options.ipcMode, group: options.ipcGroup };
    case 'abstract':
      return { kind: 'unix', path: `\0${url.name}`, mode: null, group: null };
    case 'inproc':
      return { kind: 'memory', name: url.name };
    case 'program':
      return { kind: 'program', name: url.name };
  }
}

export function listenAddress({ host, port, family }: NetworkUrl): { host: string; port: number; ipv6Only: boolean } {
  return { host, port, ipv6Only: family === 6 };
}

function required<T>(value: T | null, what: string): T {
  if (value === null) throw new Error(`a tls block with ${what} is needed`);
  return value;
}

/** @param address dialed in place of the URL's host, which TLS and HTTP still name */
function dialTarget(url: SpUrl, address: string | null, context: EndpointContext): DialTarget | ProgramTarget {
  const { options, row } = context;
  const via = { interface: options.interface ?? undefined, proxy: options.proxy };
  const tls = options.tlsClient ?? SYSTEM_TLS;
  switch (url.scheme) {
    case 'tcp':
      return { kind: 'tcp', host: address ?? url.host, port: url.port, ...via };
    case 'tls+tcp': {
      const named = address === null ? tls : { ...tls, serverName: tls.serverName ?? url.host };
      return { kind: 'tls', host: address ?? url.host, port: url.port, tls: named, ...via };
    }
    case 'ws':
    case 'wss': {
      const host = urlHost(url.host);
      const text = `${url.scheme}://${host}:${url.port}${url.path}`;
      return {
        kind: url.scheme,
        url: text,
        subprotocol: subprotocol(row.peerWord),
        tls,
        address: address ?? undefined,
        ...via,
      };
    }
    case 'ipc':
      return { kind: 'unix', path: url.path };
    case 'abstract':
      return { kind: 'unix', path: `\0${url.name}` };
    case 'inproc':
      return { kind: 'memory', name: url.name };
    case 'program':
      return { kind: 'program', name: url.name };
  }
}
