// The HTTP request pipeline: target, route, caller, query, body, handler, headers. Of hono it uses only a router: its
// fetch-style requests would cost megabytes. The router and the operations are loaded at the first request. Every
// failure is sent as a FailureJson; details of internal errors are never shown to the caller.

import type { IncomingHttpHeaders, IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import type { Router } from 'hono/router';
import { errorText } from '../../../core/base/errors.ts';
import { ownerOf } from '../../../core/base/net/networks.ts';
import { hasMoreValues, MOST_VALUES } from '../../../core/base/text/json.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import { refusalOfRole } from '../access/access.ts';
import { UPLINK } from '../access/audit.ts';
import { keysOfBody } from '../access/audit-keys.ts';
import { accountOf } from '../access/local-account.ts';
import type { Json } from '../admin.ts';
import { type Answer, type ErrorId, fail, isObject } from './answer.ts';
import { type BodyFault, bodyLimit, discardBody, parseJson, readBody } from './body.ts';
import { HeldBody } from './held-body.ts';
import { OpenStreams } from './open-streams.ts';
import type { ApiRoute, Caller, RawCall, RequestHead, RouteParts } from './route.ts';
import { type Leave, Rooms } from './slots.ts';
import { type RequestTarget, readQuery, readTarget } from './target.ts';

/** Sent with every response. The pages share one origin and have no inline scripts. */
const SECURITY_HEADERS: Readonly<Record<string, string>> = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; " +
    "img-src 'self' data:; font-src 'self'; connect-src 'self'; " +
    "manifest-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
  'referrer-policy': 'no-referrer',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'permissions-policy': 'camera=(), geolocation=(), microphone=()',
};

/** Served at / if the build has no pages. */
const NO_PAGES: Answer = {
  status: 404,
  contentType: 'text/plain; charset=utf-8',
  body: 'The pages of the console are not built: run `make build`. The REST API is at /api/v4.\n',
};

/** Links between pages of the documentation are relative to its folder. */
const movedTo = (location: string): Answer => ({
  status: 308,
  contentType: 'text/plain; charset=utf-8',
  body: '',
  headers: { location },
});

/** Whether an Accept-Encoding names gzip and does not refuse it (RFC 9110 section 12.5.3). */
function takesGzip(header: string | string[] | undefined): boolean {
  if (typeof header !== 'string' || header.length > 512) return false;
  return header.split(',').some((part) => {
    const [coding, weight] = part.split(';', 2);
    return coding.trim().toLowerCase() === 'gzip' && !/^\s*q=0(\.0*)?\s*$/i.test(weight ?? '');
  });
}

/** Size and time limits for unauthenticated bodies: credentials are short and sent at once. */
const PUBLIC_BODY_BYTES = 16 * 1024;
const PUBLIC_BODY_MS = 5000;

/** How long a request waits for a slot. */
const WAIT_MS = 10_000;

const BUSY = fail('unavailable', PHRASES.tooManyRequests, '', { 'retry-after': '1' });

/** A host with an optional port, and no other part of a URL. */
function isHost(header: string): boolean {
  return !/[\s/\\?#@%]/.test(header) && URL.canParse(`http://${header}`);
}

function askingOf({ socket, headers }: IncomingMessage, { locals, signers, accounts }: App): RequestHead {
  const secure = socket instanceof TLSSocket;
  const signer = signers.get(socket);
  if (signer !== undefined) return { headers, remote: UPLINK, secure, signer };
  if (locals.has(socket)) return { headers, remote: 'local', secure, local: true };
  const address = socket.remoteAddress ?? '';
  const account = async (): Promise<number | null> => {
    const uid = accounts.get(socket) ?? (await accountOf(socket));
    if (uid !== null) accounts.set(socket, uid);
    return uid;
  };
  return { headers, remote: address.startsWith('::ffff:') ? address.slice(7) : address, secure, account };
}

/** Writes a response. HEAD gets only the headers (Node omits the body). */
export function send(response: ServerResponse, answer: Answer<ErrorId>, lastEventId: string | null): void {
  if (response.headersSent || response.destroyed) return;
  const headers: Record<string, string | string[] | number> = {
    ...SECURITY_HEADERS,
    'cache-control': 'no-store',
    'content-type': answer.contentType,
    ...answer.headers,
  };
  // nginx would hold events back until its buffer is full.
  if (answer.contentType === 'text/event-stream') headers['x-accel-buffering'] = 'no';
  if (answer.stream !== undefined) {
    response.writeHead(answer.status, headers);
    response.flushHeaders();
    answer.stream(response, lastEventId);
    return;
  }
  if (answer.status === 304) response.writeHead(304, headers).end();
  else {
    headers['content-length'] = Buffer.byteLength(answer.body);
    response.writeHead(answer.status, headers).end(answer.body);
  }
}

export class App {
  private readonly parts: RouteParts;
  private routes: readonly ApiRoute[] = [];
  /** Bounds the requests with a pending response, and thus their memory. Excludes event streams. */
  private readonly rooms = new Rooms();
  private readonly counted = new WeakMap<ServerResponse, () => void>();
  private readonly streams: OpenStreams;
  /** Connections accepted on the control socket. */
  readonly locals = new WeakSet<Socket>();
  /** The user ids that have been found for connections over loopback. */
  readonly accounts = new WeakMap<Socket, number>();
  /** Connections that carry one signed request to a site, with its operator. */
  readonly signers = new WeakMap<Duplex, Caller>();

  constructor(parts: Omit<RouteParts, 'routes'>) {
    this.parts = { ...parts, routes: () => this.routes };
    this.streams = new OpenStreams(parts.clock);
    parts.metrics.read(
      { name: 'tidegate_http_requests_running', text: 'Requests in progress.', type: 'gauge', unit: 'items' },
      () => this.rooms.running,
    );
  }

  /** Loads the router and returns the request listener for a node:http server. */
  async listener(): Promise<RequestListener> {
    this.routes = await (await import('../api/routes.ts')).allRoutes(this.parts.cluster);
    const { PatternRouter } = await import('hono/router/pattern-router');
    const router = new PatternRouter<ApiRoute>();
    for (const route of this.routes) router.add('ALL', route.path.replaceAll('{', ':').replaceAll('}', ''), route);
    return (incoming, outgoing) => this.receive(router, incoming, outgoing);
  }

  /** Runs before the router: rejects malformed targets and limits concurrency. */
  private receive(router: Router<ApiRoute>, incoming: IncomingMessage, outgoing: ServerResponse): void {
    // The connection may have ended while the router was loading: no 'close' would release the slot.
    if (outgoing.destroyed) return;
    outgoing.on('error', () => {});
    const target = readTarget(incoming.url ?? '');
    if (target === null || !isHost(incoming.headers.host || 'localhost')) {
      this.finish(fail('escape'), incoming, outgoing);
      return;
    }
    const begin = (leave: Leave): void => {
      this.counted.set(outgoing, leave);
      outgoing.once('close', () => this.release(outgoing));
      this.dispatch(router, target, incoming, outgoing).catch((error: unknown) =>
        this.finish(this.internal(error), incoming, outgoing),
      );
    };
    const leave = this.rooms.enter(target.path, this.parts.settings().maxRequests);
    if (leave === null) this.wait(target.path, begin, incoming, outgoing);
    else begin(leave);
  }

  private wait(path: string, begin: (leave: Leave) => void, incoming: IncomingMessage, outgoing: ServerResponse): void {
    const giveUp = (): void => {
      end();
      this.parts.log('warn', 'WEB-BUSY', { key: 'http_server.limit_conn', limit: this.parts.settings().maxRequests });
      this.finish(BUSY, incoming, outgoing);
    };
    const timer = this.parts.clock.after(WAIT_MS, giveUp);
    const stopWaiting = this.rooms.wait(path, (leave) => {
      timer.cancel();
      begin(leave);
    });
    const end = (): void => {
      timer.cancel();
      stopWaiting?.();
    };
    if (stopWaiting === null) giveUp();
    else outgoing.once('close', end);
  }

  private async dispatch(
    router: Router<ApiRoute>,
    target: RequestTarget,
    incoming: IncomingMessage,
    outgoing: ServerResponse,
  ): Promise<void> {
    // Escapes of reserved characters stay, and so do those of the percent sign: a parameter is decoded once.
    const [found] = router.match('ALL', decodeURI(target.path.replaceAll('%25', '%2525')));
    if (found.length === 0) return this.serveOther(target, incoming, outgoing);
    const method = incoming.method === 'HEAD' ? 'GET' : incoming.method;
    const match = found.find(([route]) => route.method === method);
    if (match === undefined) {
      const allow = [...new Set(found.map(([route]) => route.method))].join(', ');
      return this.turnAway(fail('method', undefined, '', { allow }), incoming, outgoing);
    }
    const params = Object.entries(match[1]).map(([name, value]) => [name, decodeURIComponent(value)]);
    return this.serve(match[0], Object.fromEntries(params), target, incoming, outgoing);
  }

  private release(outgoing: ServerResponse): void {
    const leave = this.counted.get(outgoing);
    if (leave !== undefined && this.counted.delete(outgoing)) leave();
  }

  private async serve(
    route: ApiRoute,
    params: RawCall['params'],
    target: RequestTarget,
    incoming: IncomingMessage,
    outgoing: ServerResponse,
  ): Promise<void> {
    const asking = askingOf(incoming, this);
    let caller: Caller = { username: '', role: 'viewer', via: 'open' };
    let answer: Answer<ErrorId>;
    const asked: { body: Json } = { body: null };
    const body = new HeldBody(this.parts.ledger);
    try {
      const admitted = await this.admit(asking, route);
      if ('status' in admitted) {
        this.finish(admitted, incoming, outgoing);
        return;
      }
      caller = admitted;
      answer =
        refusalOfRole(caller, route.role) ??
        (await this.answer(route, { params, asking, caller }, target, incoming, body, asked));
    } catch (error) {
      answer = this.internal(error);
    } finally {
      body.letGo();
    }
    const isChange = route.method !== 'GET' && route.quiet !== true;
    if (isChange) {
      const keys = route.role === 'admin' ? keysOfBody(asked.body) : '';
      const call = [caller.username, asking.remote, route.method, target.path, answer.status, keys] as const;
      if (answer.error === 'role') this.parts.audit.note('refused', ...call);
      else if (isDryRun(route, target, asked.body)) this.parts.audit.noteDryRun(...call);
      else this.parts.audit.note(route.role === 'admin' ? 'setup' : 'use', ...call);
    }
    if (answer.stream !== undefined) this.streams.watch(outgoing, this.parts.access.ticket(asking, caller));
    this.finish(answer, incoming, outgoing, isChange);
  }

  private async admit(asking: RequestHead, route: ApiRoute): Promise<Caller | Answer<ErrorId>> {
    if (route.role !== 'public' || route.method !== 'GET') await this.parts.cluster?.followOwner();
    if (route.role !== 'public') return this.parts.access.admit(asking, route.method !== 'GET');
    // Logging in is a write too: a cross-origin page must not do it for the user.
    if (route.method !== 'GET') return this.parts.access.admitPublic(asking);
    return { username: '', role: 'viewer', via: 'open' };
  }

  /** @param asked gets the body, for the audit trail */
  private async answer(
    route: ApiRoute,
    { params: inPath, asking, caller }: Omit<RawCall, 'query' | 'body'>,
    target: RequestTarget,
    incoming: IncomingMessage,
    held: HeldBody,
    asked: { body: Json },
  ): Promise<Answer<ErrorId>> {
    const given = readQuery(target.query, new Set([...Object.keys(route.query ?? {}), ...Object.keys(inPath)]));
    if (typeof given === 'string') return fail('query', given);
    // No path can hold the names "." and "..", so the query may give a parameter of the path.
    const params = Object.fromEntries(Object.entries(inPath).map(([name, value]) => [name, given.get(name) ?? value]));
    const query = new Map([...given].filter(([name]) => !Object.hasOwn(inPath, name)));
    let source: Buffer | undefined;
    if (route.body !== undefined) {
      const bytes = await this.bodyOf(route, asking, incoming, held);
      if (bytes === 'busy' || bytes === 'no-memory') return BUSY;
      if (bytes === 'too-large') return fail('tooLarge');
      if (bytes === 'slow') return fail('slow');
      if (bytes === 'gone') return fail('json', 'the connection ended before the body did');
      if (bytes.length > 0 || route.body.type !== 'nullable') {
        if ((caller.role === 'viewer' || bytes.length > bodyLimit(this.parts.settings())) && hasMoreValues(bytes))
          return fail('tooLarge', `more than ${MOST_VALUES} JSON values`);
        const parsed = parseJson(bytes);
        if ('problem' in parsed) return fail('json', parsed.problem);
        asked.body = parsed.value;
        source = bytes;
      }
    }
    return route.handle({ params, query, body: asked.body, source, caller, asking }, this.parts);
  }

  /** Unauthenticated callers get a small body limit, a short timeout and a share of the slots. */
  private async bodyOf(
    { role, carriesMessage }: ApiRoute,
    { remote }: RequestHead,
    incoming: IncomingMessage,
    held: HeldBody,
  ): Promise<Buffer | BodyFault | 'busy'> {
    const { clock, settings } = this.parts;
    const limit = bodyLimit(settings(), carriesMessage);
    if (role !== 'public') return readBody(incoming, limit, { clock, ms: 0 }, held.room);
    const leave = this.rooms.enterUnknown(ownerOf(remote), settings().maxRequests);
    if (leave === null) return 'busy';
    try {
      const time = { clock, ms: PUBLIC_BODY_MS };
      return await readBody(incoming, Math.min(limit, PUBLIC_BODY_BYTES), time, held.room);
    } finally {
      leave();
    }
  }

  /** Sends a wrong-method or unknown-path error, but only to callers who may see the API. */
  private async turnAway(answer: Answer<ErrorId>, incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const admitted = await this.parts.access.admit(askingOf(incoming, this), false);
    this.finish('status' in admitted ? admitted : answer, incoming, outgoing);
  }

  /**
   * Console and documentation pages are public, as they contain no data. Any other path is reported as unknown, after
   * authentication.
   */
  private async serveOther(target: RequestTarget, incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    if (incoming.method === 'GET' || incoming.method === 'HEAD') {
      const page = await this.page(target, incoming.headers);
      if (page !== null) {
        this.finish(page, incoming, outgoing);
        return;
      }
    }
    await this.turnAway(fail('path'), incoming, outgoing);
  }

  private async page({ decoded }: RequestTarget, asked: IncomingHttpHeaders): Promise<Answer | null> {
    const { pages } = this.parts;
    if (pages === null && decoded === '/') return NO_PAGES;
    if (decoded === '/docs' && (await pages?.page('/docs/')) !== undefined) return movedTo('docs/');
    const page = await pages?.page(decoded);
    if (page === undefined) return null;
    const packed = page.gzip !== undefined && takesGzip(asked['accept-encoding']) ? page.gzip : null;
    const headers: Record<string, string> = {
      etag: page.etag,
      'cache-control': page.immutable ? 'public, max-age=31536000, immutable' : 'no-cache',
    };
    if (page.gzip !== undefined) headers.vary = 'accept-encoding';
    if (packed !== null) headers['content-encoding'] = 'gzip';
    const same = asked['if-none-match'] === page.etag;
    return { status: same ? 304 : 200, contentType: page.contentType, body: packed ?? page.body, headers };
  }

  private finish(
    answer: Answer<ErrorId>,
    incoming: IncomingMessage,
    outgoing: ServerResponse,
    isAudited = false,
  ): void {
    if (answer.stream !== undefined) this.release(outgoing);
    const { method = '', url = '', headers, socket } = incoming;
    // Every signed request is audited, even one that only reads or is refused.
    const signer = isAudited ? undefined : this.signers.get(socket);
    if (signer) this.parts.audit.note('signed', signer.username, UPLINK, method, url.split('?', 1)[0], answer.status);
    const lastEventId = headers['last-event-id'];
    // HEAD on a stream returns only the headers.
    const sent = method === 'HEAD' ? { ...answer, stream: undefined } : answer;
    send(outgoing, sent, typeof lastEventId === 'string' ? lastEventId : null);
    discardBody(incoming, this.parts.clock);
  }

  private internal(error: unknown): Answer<'internal'> {
    this.parts.log('error', 'WEB-FAILED', { error: errorText(error) });
    return fail('internal');
  }
}

function isDryRun({ path, query = {} }: ApiRoute, target: RequestTarget, body: Json): boolean {
  if (path.endsWith('/config') && isObject(body) && body.check === true) return true;
  if (path.endsWith('/test_connection')) return isObject(body) && !body.publish_to;
  return 'dry_run' in query && new URLSearchParams(target.query).get('dry_run') === 'true';
}
