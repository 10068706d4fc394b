// The WebSocket listener, with and without TLS. Built by gateway/transports.ts for MQTT and SP (ws:// and wss:// URLs).
// Sockets come from acceptor.ts; an unbound HTTP server parses the request, and connection.ts handles the frames. A bad
// request is answered, counted and closed. Source: RFC 6455 sections 4.2 and 5, MQTT 5.0 section 6.

import type { Server as HttpServer, IncomingMessage } from 'node:http';
import { isIP, type Socket } from 'node:net';
import { hostname } from 'node:os';
import { systemClock } from '../../base/clock.ts';
import { isForwarded } from '../../base/net/forwarded.ts';
import { abortPipeline } from '../../base/net/http-abort.ts';
import { isLoopback } from '../../base/net/networks.ts';
import { maskUrl } from '../../base/net/url.ts';
import { Acceptor } from '../acceptor.ts';
import type { Handshake } from '../handshake.ts';
import { LINGER_MS, StreamConnection } from '../stream.ts';
import { bareHost, boundAs, type TcpListenerOptions } from '../tcp.ts';
import type { TlsDoor } from '../tls/tls.ts';
import type { Bound, Listener, TlsInfo, TlsServerOptions } from '../transport.ts';
import { acceptValue, WebSocketConnection, type WebSocketOptions } from './connection.ts';

export interface WsListenerOptions extends TcpListenerOptions, WebSocketOptions {
  /** The request path, such as "/mqtt". Matched exactly, ignoring the query. */
  readonly path: string;
  /** Overrides `path`: several paths, or null for any. */
  readonly paths?: readonly string[] | null;
  /** Supported subprotocols; the client's first match is chosen. */
  readonly subprotocols: readonly string[];
  /** Explains the refusal of a client that offers none of them. */
  readonly subprotocolHint?: (offered: readonly string[]) => string | undefined;
  /**
   * Allowed Origin values; "*": any; null: pages from the same host. Non-browser clients send no Origin and are not
   * checked.
   */
  readonly origins?: readonly string[] | null;
  /** Enables wss. The application protocol is always HTTP/1.1, regardless of `alpn`. */
  readonly tls?: TlsServerOptions;
  /** Other certificates by server name, as in tls/tls.ts. */
  readonly names?: ReadonlyMap<string, TlsServerOptions>;
}

/** MQTT's subprotocol name [MQTT-6.0.0-3] and its 3.1 variant. */
export const MQTT_SUBPROTOCOLS: readonly string[] = ['mqtt', 'mqttv3.1'];

/** Maximum size of the request headers; must fit a browser's cookies. */
const HEAD_BYTES = 16_384;

const STATUS_TEXTS = {
  400: 'Bad Request',
  403: 'Forbidden',
  404: 'Not Found',
  426: 'Upgrade Required',
} as const;
type Refusal = keyof typeof STATUS_TEXTS;

interface Pending {
  readonly handshake: Handshake;
  readonly info: TlsInfo | null;
}

class WsListener implements Listener {
  private readonly options: WsListenerOptions;
  private readonly acceptor: Acceptor;
  private readonly pending = new WeakMap<object, Pending>();
  private http: HttpServer | null = null;
  private door: TlsDoor | null = null;

  constructor(options: WsListenerOptions) {
    this.options = options;
    this.acceptor = new Acceptor({
      ...options,
      onSocket: (socket) => socket.destroy(),
      onHandshake: (handshake) => {
        if (this.door !== null) this.door.begin(handshake);
        else this.request(handshake, handshake.socket, handshake.peer.tls ?? null);
      },
    });
  }

  async start(): Promise<Bound[]> {
    const { tls, names = new Map(), handshakeTimeoutMs, host, port, path } = this.options;
    // The bundles provide only the default export (scripts/build/builtins.ts).
    const { default: http } = await import('node:http');
    if (tls !== undefined) {
      const { TlsDoor } = await import('../tls/tls.ts');
      this.door = new TlsDoor(
        asHttps(tls),
        names,
        handshakeTimeoutMs,
        (handshake, socket, info) => this.request(handshake, socket, info),
        this.options.tlsPeers,
      );
    }
    this.http = http.createServer({ maxHeaderSize: HEAD_BYTES, requireHostHeader: false });
    // Node.js must answer nothing by itself: it would do so for any number of pipelined requests.
    this.http.on('checkExpectation', (request) => this.plainRequest(request));
    this.http.on('request', (request) => this.plainRequest(request));
    this.http.on('upgrade', (request, socket, head) => this.upgrade(request, socket as Socket, head));
    this.http.on('clientError', (_error, socket) => this.answer(socket as Socket, 400, 'ws-http'));
    const bound = await this.acceptor.bindHost(bareHost(host), port);
    return boundAs(tls === undefined ? 'ws' : 'wss', bound, path);
  }

  stop(): Promise<void> {
    return this.acceptor.close();
  }

  /** The socket is ready for an HTTP request. */
  private request(handshake: Handshake, socket: Socket, info: TlsInfo | null): void {
    handshake.stage = 'ws';
    this.pending.set(socket, { handshake, info });
    if (this.options.framed === true) supplyPath(socket, () => this.parse(socket));
    else this.parse(socket);
  }

  private parse(socket: Socket): void {
    this.http?.emit('connection', socket);
    // Bytes that came together with a PROXY header wait in a paused socket.
    if (socket.isPaused()) socket.resume();
  }

  private plainRequest(request: IncomingMessage): void {
    if (!request.socket.writable) abortPipeline(request);
    else if (this.isPath(request)) this.answer(request.socket, 426, 'ws-upgrade');
    else this.answer(request.socket, 404, 'ws-path');
    // Reading on spares the peer a reset, but each tiny chunk would cost a callback.
    if (request.headers['transfer-encoding'] !== undefined) abortPipeline(request);
  }

  private upgrade(request: IncomingMessage, socket: Socket, head: Buffer): void {
    const pending = this.pending.get(socket);
    const subprotocol = offeredBy(request).find((name) => this.options.subprotocols.includes(name));
    const key = keyOf(request);
    if (pending === undefined || pending.handshake.over || !socket.readable || !socket.writable) socket.destroy();
    else if (!this.isPath(request)) this.answer(socket, 404, 'ws-path', this.pathHint());
    else if (!this.isOrigin(request)) this.answer(socket, 403, 'ws-origin');
    else if (subprotocol === undefined)
      this.answer(socket, 400, 'ws-subprotocol', this.options.subprotocolHint?.(offeredBy(request)));
    else if (key === null) this.answer(socket, 400, 'ws-upgrade');
    else {
      if (head.length > 0) socket.unshift(head);
      this.open(socket, pending, `Sec-WebSocket-Accept: ${acceptValue(key)}\r\nSec-WebSocket-Protocol: ${subprotocol}`);
    }
  }

  private open(socket: Socket, { handshake, info }: Pending, headers: string): void {
    this.pending.delete(socket);
    handshake.finish();
    const { socket: carrier, peer } = handshake;
    const below = new StreamConnection(socket === carrier ? 'tcp' : 'tls', socket, peer, info, carrier);
    socket.write(`HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n${headers}\r\n\r\n`);
    this.options.accept(new WebSocketConnection(below, 'server', this.options));
  }

  private isPath(request: IncomingMessage): boolean {
    const url = request.url ?? '';
    const query = url.indexOf('?');
    const asked = query < 0 ? url : url.slice(0, query);
    const { path, paths = [path] } = this.options;
    return paths === null || paths.some((one) => asked === one || asked === `${one}/`);
  }

  private pathHint(): string {
    const { path, paths } = this.options;
    return `the path in the peer's URL must be ${(paths ?? [path]).map(maskUrl).join(' or ')}`;
  }

  private isOrigin(request: IncomingMessage): boolean {
    const { origins = null } = this.options;
    const { origin, host = '' } = request.headers;
    if (origin === undefined) return true;
    if (origins === null) return isSameHost(origin, host) && !this.mayBeRebound(request, origin);
    return origins.includes('*') || origins.includes(origin) || isFromHost(origin, origins);
  }

  /**
   * DNS rebinding: a foreign page points its own name at 127.0.0.1, and is then of the same host. Such a page has no
   * password, cannot pass the check of a certificate, and cannot set the headers of a web server.
   */
  private mayBeRebound({ socket, headers }: IncomingMessage, origin: string): boolean {
    const { tls, proxyProtocol, needsLogin } = this.options;
    if (tls !== undefined || proxyProtocol || needsLogin?.() || isForwarded(headers)) return false;
    return isLoopback((socket.localAddress ?? '').replace('::ffff:', '')) && !isOwnName(new URL(origin).hostname);
  }

  /** Sends an HTTP error, counts it, and closes the socket even if the peer does not. */
  private answer(socket: Socket, status: Refusal, reason: string, hint?: string): void {
    this.pending.get(socket)?.handshake.refuse(reason, hint);
    socket.on('error', ignore);
    const timer = systemClock.after(LINGER_MS, () => socket.destroy());
    socket.once('close', () => timer.cancel());
    socket.resume();
    if (!socket.writable) {
      socket.destroy();
      return;
    }
    const upgrade = reason === 'ws-upgrade' ? 'Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n' : '';
    socket.end(
      `HTTP/1.1 ${status} ${STATUS_TEXTS[status]}\r\n${upgrade}Connection: close\r\nContent-Length: 0\r\n\r\n`,
    );
  }
}

function ignore(): void {}

const WITHOUT_PATH = Buffer.from('GET  ');

/** For a URL without a path nng sends "GET  HTTP/1.1", which Node.js rejects. Inserts "/", then calls `then`. */
function supplyPath(socket: Socket, then: () => void): void {
  let start: Buffer = Buffer.alloc(0);
  const read = (chunk: Buffer): void => {
    start = Buffer.concat([start, chunk]);
    if (start.length < WITHOUT_PATH.length) return;
    socket.pause();
    socket.removeListener('data', read);
    const lacksPath = WITHOUT_PATH.equals(start.subarray(0, WITHOUT_PATH.length));
    socket.unshift(lacksPath ? Buffer.concat([Buffer.from('GET /'), start.subarray(4)]) : start);
    then();
  };
  socket.on('error', ignore);
  socket.once('end', () => start.length < WITHOUT_PATH.length && socket.destroy());
  socket.on('data', read);
  socket.resume();
}

/** Whether the page is from the host it connects to, on any port, such as a console next to the broker. */
function isSameHost(origin: string, host: string): boolean {
  const here = `http://${host}`;
  if (host === '' || !URL.canParse(origin) || !URL.canParse(here)) return false;
  return new URL(origin).hostname === new URL(here).hostname;
}

/** Whether the name is one that no foreign name server decides on. */
function isOwnName(name: string): boolean {
  const own = hostname().toLowerCase();
  return isIP(bareHost(name)) !== 0 || /(?:^|\.)localhost$/.test(name) || name === own || name === `${own}.local`;
}

/** Whether the origin matches a bare host in `origins`: any scheme, and any port unless one is given. */
function isFromHost(origin: string, origins: readonly string[]): boolean {
  if (!URL.canParse(origin)) return false;
  const { hostname, host } = new URL(origin);
  return origins.some((known) => !known.includes('://') && (known === hostname || known === host));
}

function asHttps(tls: TlsServerOptions): TlsServerOptions {
  return { ...tls, alpn: ['http/1.1'] };
}

/** The key of a valid request (RFC 6455 section 4.2.1), else null. Version 8, a draft, has the same frames. */
function keyOf({ method, headers }: IncomingMessage): string | null {
  const { 'sec-websocket-key': key = '', 'sec-websocket-version': version } = headers;
  if (method !== 'GET' || headers.upgrade?.toLowerCase() !== 'websocket') return null;
  return (version === '13' || version === '8') && /^[A-Za-z0-9+/]{22}==$/.test(key) ? key : null;
}

function offeredBy(request: IncomingMessage): string[] {
  return (request.headers['sec-websocket-protocol'] ?? '').split(',').map((name) => name.trim());
}

/** A listener for WebSockets, over TLS where `tls` is given. */
export function listenWs(options: WsListenerOptions): Listener {
  return new WsListener(options);
}
