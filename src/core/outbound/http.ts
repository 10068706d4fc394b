// The HTTP client of webhooks, OTLP, HTTP authentication, token keys and discovery: Node's own, on the sockets of
// socket.ts. One deadline covers a request with its redirects. retry.ts says what an answer means.
// Only 307 and 308 are followed, since the other redirects turn a POST into a GET. Configured headers, the URL's
// password and the client certificate never go to another origin, and nothing goes from https to http.
// Sources: RFC 9110 sections 9.2.2 and 15.4, RFC 9112 sections 3.2.2 and 9.5.
import { Agent, type ClientRequestArgs, type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http';
import type { Socket } from 'node:net';
import { unescape as decode } from 'node:querystring';
import type { Duplex } from 'node:stream';
import type { SecureContext } from 'node:tls';
import { type Clock, systemClock } from '../base/clock.ts';
import { errorText, GatewayError } from '../base/errors.ts';
import { SYSTEM_TLS } from '../base/net/system-tls.ts';
import type { ClientTls } from '../base/net/tls-files.ts';
import type { TlsSource } from '../base/net/tls-source.ts';
import { basicAuthorization, hostOf, maskParameter, portOf } from '../base/net/url.ts';
import { Attempt } from './attempt.ts';
import { connectDirect } from './race.ts';
import { contextSource, secure } from './tls.ts';
import { connectToProxy, isSocks, openTunnel, proxyFor, proxyHeaders } from './tunnel.ts';

export interface HttpService {
  /** User and password in it become Basic authentication. */
  readonly url: string;
  readonly headers?: Iterable<readonly [string, string]>;
  /** For https; absent or null: the system's CAs. */
  readonly tls?: ClientTls | null;
  readonly proxyUrl?: string | null;
  /** Connections that are kept open; default 1. */
  readonly connections?: number;
  /** Whether a redirect may take the body to another origin. Not for bodies with passwords, nor for trusted answers. */
  readonly mayMove?: boolean;
}

export interface HttpCall {
  readonly method: 'GET' | 'POST';
  /** Path and query, in place of the URL's. */
  readonly path?: string;
  readonly body?: Uint8Array;
  /** Of the body, unless the service's headers give one. */
  readonly contentType?: string;
  readonly timeoutMs: number;
  /** Default: `timeoutMs`. */
  readonly connectTimeoutMs?: number;
  /**
   * How much of the response body to wait for. A number: all, and a longer or incomplete one fails. 'start' (the
   * default): what arrives of its first 64 KB. 'none': it is discarded.
   */
  readonly read?: number | 'start' | 'none';
  /** May be sent twice: if the server has closed the kept connection, the request goes out again on a new one. */
  readonly idempotent?: boolean;
  readonly signal?: AbortSignal;
}

export interface HttpResult {
  /** null if there was no response. */
  readonly status: number | null;
  /** Why there was none. unsendable: invalid request. unreachable: nothing was sent. cut: the server may have it. */
  readonly failure: 'unsendable' | 'unreachable' | 'cut' | null;
  /** The status or the failure, for the log. */
  readonly why: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

/** A longer response closes its connection instead of being drained. */
const START_BYTES = 64 * 1024;
/** Shorter than the time after which NAT routers and load balancers forget a connection. */
const IDLE_MS = 15_000;
const MOST_REDIRECTS = 5;
/** The headers that may go to another origin. */
const PUBLIC_HEADERS: readonly string[] = ['accept', 'content-type', 'user-agent'];
/** The client computes these. */
const FRAMING_HEADERS: readonly string[] = ['content-length', 'transfer-encoding'];
/** A shorter word guards nothing, and masking it would garble the service's answers. */
const SECRET_CHARACTERS = 6;
const NO_BODY = Buffer.alloc(0);

/** Node's pool of idle connections. Each request brings the function that opens a new one. */
class Pool extends Agent {
  override createConnection(options: ClientRequestArgs, done: (error: Error | null, socket: Duplex) => void) {
    return options.createConnection?.(options, done);
  }
}

export class HttpClient {
  private readonly service: HttpService;
  private readonly clock: Clock;
  private readonly url: URL;
  private readonly headers = new Map<string, string>();
  private readonly tls: ClientTls;
  private readonly contexts: TlsSource<SecureContext>;
  /** The context of the pooled connections. */
  private context: SecureContext | undefined;
  private pool: Pool;
  private readonly underway = new Set<AbortController>();

  constructor(service: HttpService, clock: Clock = systemClock) {
    this.service = service;
    this.clock = clock;
    this.url = new URL(service.url);
    const authorization = basicAuthorization(this.url);
    if (authorization !== null) this.headers.set('authorization', authorization);
    for (const [name, value] of service.headers ?? []) this.headers.set(name.toLowerCase(), value);
    for (const name of FRAMING_HEADERS) this.headers.delete(name);
    this.tls = service.tls ?? SYSTEM_TLS;
    this.contexts = contextSource(this.tls);
    this.pool = this.newPool();
  }

  get host(): string {
    return this.url.host;
  }

  /** Reads the TLS files. Throws TRANSPORT-TLS, naming `key`, if they are unusable. */
  prepare(key: string): void {
    try {
      if (this.url.protocol === 'https:') this.contexts.current();
    } catch (error) {
      throw new GatewayError('TRANSPORT-TLS', `${key}: ${errorText(error)}`, error);
    }
  }

  /** Never rejects. */
  async send(call: HttpCall): Promise<HttpResult> {
    const limit = new AbortController();
    const giveUp = (): void => limit.abort(new Error('given up'));
    const late = (): void => limit.abort(new Error(`no answer within ${Math.round(call.timeoutMs)} ms`));
    const timer = this.clock.after(call.timeoutMs, late);
    this.underway.add(limit);
    call.signal?.addEventListener('abort', giveUp);
    if (call.signal?.aborted) giveUp();
    try {
      return await this.follow(call, limit.signal);
    } finally {
      timer.cancel();
      this.underway.delete(limit);
      call.signal?.removeEventListener('abort', giveUp);
    }
  }

  /** A text of the service without the path and query of its URL, which error pages repeat and which may be secret. */
  withoutTarget(text: string): string {
    const parts = [this.url.pathname, this.url.search].filter(({ length }) => length > 1);
    const rest = parts.reduce((left, part) => left.replaceAll(part, `${part[0]}***`), text);
    // A page may escape the & between the parameters, or decode their values.
    const decoded = [...this.url.searchParams].map(([name, value]) => `${name}=${value}`);
    const parameters = [...this.url.search.slice(1).split('&'), ...decoded].filter((one) => /=./.test(one));
    return parameters.reduce((left, one) => left.replaceAll(one, maskParameter(one)), rest);
  }

  /** Like withoutTarget(), and also without single words of the path, the query and the headers, such as a token. */
  withoutSecrets(text: string): string {
    const { pathname, searchParams, password } = this.url;
    const headers = [...this.headers].filter(([name]) => !PUBLIC_HEADERS.includes(name)).map(([, value]) => value);
    const values = [pathname, decode(pathname), decode(password), ...searchParams.values(), ...headers];
    const words = values
      .flatMap((value) => value.split(/[\s/:;,=]/))
      .filter(({ length }) => length >= SECRET_CHARACTERS);
    words.sort((a, b) => b.length - a.length);
    return words.reduce((left, word) => left.replaceAll(word, '***'), this.withoutTarget(text));
  }

  /** Ends all requests and connections. */
  close(): void {
    for (const limit of this.underway) limit.abort(new Error('given up'));
    this.pool.destroy();
  }

  private async follow(call: HttpCall, signal: AbortSignal): Promise<HttpResult> {
    let url = call.path === undefined ? this.url : new URL(this.url.origin + call.path);
    for (let redirects = 0; ; redirects++) {
      const result = await this.exchange(url, call, signal, url.origin === this.url.origin);
      const { location } = result.headers;
      if ((result.status !== 307 && result.status !== 308) || location === undefined) return result;
      const next = URL.canParse(location, url.href) ? new URL(location, url) : null;
      const refusal = redirects === MOST_REDIRECTS ? 'too many redirects' : this.refusal(url, next);
      if (next === null || refusal !== null) return { ...result, why: `${result.why}: ${refusal}` };
      url = next;
    }
  }

  /** Why a redirect is not followed; null if it is. */
  private refusal(from: URL, to: URL | null): string | null {
    if (to === null || !/^https?:$/.test(to.protocol)) return 'the location is not a web address';
    if (from.protocol === 'https:' && to.protocol === 'http:') return 'a redirect from https to http is not followed';
    return this.isOwn(to) || this.service.mayMove ? null : `a redirect to ${to.origin} is not followed`;
  }

  /** Whether `url` is the configured service, or the same with TLS. */
  private isOwn(url: URL): boolean {
    const { origin } = this.url;
    return url.origin === origin || (this.url.port === '' && url.origin === origin.replace(/^http:/, 'https:'));
  }

  /** One request and its response. */
  private exchange(url: URL, call: HttpCall, signal: AbortSignal, pooled: boolean): Promise<HttpResult> {
    return new Promise((resolve) => {
      let failure: HttpResult['failure'] = 'unreachable';
      const fail = (error: unknown): void => resolve(failed(failure, signal.aborted ? signal.reason : error));
      try {
        const proxy = proxyFor(this.destination(url), url.protocol === 'http:' ? 'http' : 'https');
        const agent = pooled ? this.currentPool() : undefined;
        failure = 'unsendable';
        const sent = request({
          ...this.head(url, call, proxy),
          agent,
          signal,
          createConnection: (_, done) => {
            const opened = this.connect(url, proxy, call, signal);
            opened.then((socket) => done(null, socket), done as (error: Error) => void);
            return undefined;
          },
        });
        failure = 'unreachable';
        let answered = false;
        sent.once('socket', () => {
          failure = 'cut';
        });
        sent.on('error', (error) => {
          if (answered) return;
          const stale = sent.reusedSocket && call.idempotent === true && !signal.aborted;
          if (stale) resolve(this.exchange(url, call, signal, false));
          else fail(error);
        });
        // Without a listener, Node ends such a request with neither a response nor an error.
        sent.once('upgrade', (_, socket) => {
          socket.destroy();
          fail(new Error('the server switches protocols'));
        });
        sent.once('response', (response) => {
          answered = true;
          readResponse(response, call.read ?? 'start').then(resolve, fail);
        });
        sent.end(call.body);
      } catch (error) {
        fail(error);
      }
    });
  }

  private head(url: URL, { method, body, contentType }: HttpCall, proxy: URL | null): ClientRequestArgs {
    const allowed = [...this.headers].filter(([name]) => this.isOwn(url) || PUBLIC_HEADERS.includes(name));
    const length = method === 'POST' ? { 'content-length': body?.length ?? 0 } : {};
    const type = contentType === undefined ? {} : { 'content-type': contentType };
    const headers = { host: url.host, ...type, ...Object.fromEntries(allowed), ...length };
    const path = url.pathname + url.search;
    if (!isForwarded(url, proxy)) return { method, path, headers };
    return { method, path: url.origin + path, headers: { ...headers, ...proxyHeaders(proxy) } };
  }

  private destination(url: URL) {
    return { host: hostOf(url), port: portOf(url), proxy: this.service.proxyUrl };
  }

  private async connect(url: URL, proxy: URL | null, call: HttpCall, signal: AbortSignal): Promise<Socket> {
    const to = this.destination(url);
    const attempt = new Attempt(url.host, { timeoutMs: Math.round(call.connectTimeoutMs ?? call.timeoutMs), signal });
    const open = proxy === null ? null : isForwarded(url, proxy) ? connectToProxy : openTunnel;
    const socket = await (proxy === null || open === null ? connectDirect(to, attempt) : open(proxy, to, attempt));
    socket.allowHalfOpen = false;
    if (url.protocol === 'http:') return socket;
    const own = url.origin === this.url.origin;
    const tls = own ? this.tls : { ...this.tls, cert: null, key: null, serverName: null };
    return attempt.within(socket, secure(socket, tls, { host: to.host, context: own ? this.context : undefined }));
  }

  /** Replaces the pool when a certificate has been renewed. Throws TRANSPORT-TLS if the files were never usable. */
  private currentPool(): Pool {
    const context = this.url.protocol === 'https:' ? this.contexts.current() : undefined;
    if (context === this.context) return this.pool;
    // Requests in flight finish on the old pool, which then keeps nothing.
    this.pool.maxFreeSockets = 0;
    for (const socket of Object.values(this.pool.freeSockets).flat()) socket?.destroy();
    this.context = context;
    this.pool = this.newPool();
    return this.pool;
  }

  private newPool(): Pool {
    return new Pool({ keepAlive: true, maxFreeSockets: this.service.connections ?? 1, timeout: IDLE_MS });
  }
}

/** Whether the request is handed to the proxy. Most proxies open tunnels to port 443 only. */
function isForwarded(url: URL, proxy: URL | null): proxy is URL {
  return proxy !== null && url.protocol === 'http:' && !isSocks(proxy);
}

function failed(failure: HttpResult['failure'], error: unknown): HttpResult {
  return { status: null, failure, why: errorText(error), headers: {}, body: NO_BODY };
}

/** Reads the body to its end in any case, so that the connection can be used again. */
function readResponse(response: IncomingMessage, read: NonNullable<HttpCall['read']>): Promise<HttpResult> {
  return new Promise((resolve, reject) => {
    const { statusCode: status = 0, headers, socket } = response;
    const maxBytes = typeof read === 'number' ? read : START_BYTES;
    const chunks: Buffer[] = [];
    let bytes = 0;
    const done = (): void =>
      resolve({ status, failure: null, why: `status ${status}`, headers, body: Buffer.concat(chunks) });
    response.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes > maxBytes) response.destroy();
      else chunks.push(chunk);
    });
    response.on('error', () => {});
    response.once('close', () => {
      if (typeof read !== 'number' || (response.complete && bytes <= maxBytes)) done();
      else reject(new Error(bytes > maxBytes ? `an answer of more than ${maxBytes} bytes` : 'the answer was cut off'));
    });
    if (read !== 'none') return;
    response.setTimeout(IDLE_MS, () => socket.destroy());
    // A body that came with the headers has ended by then, and its connection is free for the next request.
    setImmediate(done);
  });
}

export interface HttpGet extends Omit<HttpService, 'url' | 'headers'> {
  readonly headers: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  readonly maxBytes: number;
  readonly signal: AbortSignal;
}

/** One GET on a connection of its own. Rejects with TRANSPORT-DIAL and the reason if there is no complete answer. */
export async function httpGet(url: string, { headers, timeoutMs, maxBytes, signal, ...service }: HttpGet) {
  const client = new HttpClient({ ...service, url, headers: Object.entries(headers) });
  const result = await client.send({ method: 'GET', timeoutMs, read: maxBytes, signal });
  client.close();
  const { status, why, body } = result;
  if (status === null) throw new GatewayError('TRANSPORT-DIAL', why.replace(/^cannot connect: /, ''));
  const lastValues = Object.entries(result.headers).map(([name, value = '']) => [name, [value].flat().at(-1) ?? '']);
  return { status, headers: Object.fromEntries(lastValues) as Record<string, string>, body };
}
