// The HTTP server of `http_server`: REST API, events, console pages. Built and started by web/console.ts
// only when the block is present. Limits: header and body size, connections, concurrent requests, time for each phase
// of a request. Without credentials it binds only to loopback, regardless of the configuration.
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer, type Server as TlsServer } from 'node:https';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Timer } from '../../../core/base/clock.ts';
import { errorText, GatewayError } from '../../../core/base/errors.ts';
import { isLoopback } from '../../../core/base/net/networks.ts';
import type { Service } from '../../../core/base/service.ts';
import type { HttpsContext, TlsServerOptions } from '../../../core/transport/transport.ts';
import { isOpen, WebAccess } from '../access/access.ts';
import { Audit } from '../access/audit.ts';
import { canNameAccounts } from '../access/local-account.ts';
import { LoginFile } from '../access/stored-logins.ts';
import type { ConsoleOptions, HttpSettings } from '../admin.ts';
import { EventFeed } from '../event-feed.ts';
import type { ProcessMetrics } from '../metrics/process.ts';
import { fail } from './answer.ts';
import { App, send } from './app.ts';
import { announcesMore, bodyLimit } from './body.ts';
import { ControlSocket } from './control-socket.ts';
import { addressText, Listening, SERVER_OPTIONS } from './listening.ts';
import { oneAtATime } from './pipelining.ts';
import type { Caller } from './route.ts';

/** Maximum connections, about 20 KB each; at the limit the oldest idle one is closed. */
const MAX_CONNECTIONS = 512;
/** Idle timeout of a connection (event streams have a heartbeat). */
const SILENT_MS = 60_000;
/** Interval for persisting logins; a crash loses newer ones. */
const KEEP_LOGINS_MS = 5000;

export class HttpServer implements Service {
  readonly audit: Audit;
  private readonly options: ConsoleOptions;
  private readonly access: WebAccess;
  private readonly feed: EventFeed;
  private readonly app: App;
  private https: HttpsContext | null = null;
  private listening: Listening | null = null;
  private control: ControlSocket | null = null;
  /** Parses the requests of serve() and serveLocal(); it listens nowhere. */
  private unbound: Server | null = null;
  private readonly logins: LoginFile | null;
  private keeping: Timer | null = null;

  constructor(options: ConsoleOptions, process: ProcessMetrics) {
    this.options = options;
    const { settings, clock, log, metrics, matchesHash } = options;
    this.access = new WebAccess(settings, clock, log, metrics, matchesHash);
    this.feed = new EventFeed(options, process);
    const { loginsFile = null } = options;
    this.logins = loginsFile === null ? null : new LoginFile(loginsFile, log);
    this.audit = new Audit(clock, log);
    const { access, audit, feed } = this;
    this.app = new App({ ...options, access, audit, feed, process, streams: new Map(), highest: new Map() });
    options.followAccounts?.((by, done) => audit.keep('setup', by.user, by.remote, 'MQTT', done, 200));
  }

  /** "127.0.0.1:8081" once started, with the real port. */
  get address(): string {
    return addressText(this.options.settings().host, this.port);
  }

  /** 0 while not started. */
  get port(): number {
    return this.listening?.port ?? 0;
  }

  /** The current values of the console's statistics. */
  figures(): Readonly<Record<string, number>> {
    return this.feed.figures();
  }

  async start(): Promise<void> {
    const settings = this.options.settings();
    this.refuseOpenServer(settings);
    if (settings.authType === 'jwt' && settings.jwt !== null) this.access.tokens.prepare(settings.jwt);
    await this.takeUpLogins();
    const listener = oneAtATime(this.whenAsked(() => this.app.listener()));
    const server =
      settings.tls === null ? createServer(SERVER_OPTIONS, listener) : await this.tlsServer(settings.tls, listener);
    server.timeout = SILENT_MS;
    server.on('checkContinue', this.onContinue(listener));
    this.listening = await Listening.open(server, settings.host, settings.port, 'http_server', MAX_CONNECTIONS);
    await this.openControl();
    this.feed.start();
    this.options.log('info', 'WEB-UP', {
      address: this.address,
      tls: settings.tls !== null,
      auth: isOpen(settings) ? 'none' : settings.authType,
    });
    const token = canNameAccounts() ? null : this.access.issueLink();
    const url = `${settings.tls === null ? 'http' : 'https'}://${this.address}`;
    if (token !== null) this.options.print?.(`To use the console as an admin, open ${url}/#/login/${token}`);
  }

  /** Answers the request on a connection whose caller is known already. It needs no start(). */
  serve(connection: Duplex, caller: Caller): void {
    this.feed.start();
    this.app.signers.set(connection, caller);
    this.parser().emit('connection', connection);
  }

  /** Answers the requests on a connection of the control socket. It needs no start(). */
  serveLocal(socket: Socket): void {
    this.app.locals.add(socket);
    this.parser().emit('connection', socket);
    socket.resume();
  }

  private parser(): Server {
    this.unbound ??= createServer(SERVER_OPTIONS, oneAtATime(this.whenAsked(() => this.app.listener())));
    return this.unbound;
  }

  /** Has the key of tokens read again. Certificates follow their files by themselves. */
  reload(): void {
    this.access.tokens.reload();
  }

  private async readTls(tls: TlsServerOptions): Promise<HttpsContext> {
    try {
      this.https = await this.options.httpsContext(tls);
      return this.https;
    } catch (error) {
      throw new GatewayError('TRANSPORT-TLS', `http_server.tls: ${errorText(error)}`, error);
    }
  }

  private async tlsServer(tls: TlsServerOptions, listener: RequestListener): Promise<TlsServer> {
    const context = await this.readTls(tls);
    const server = createTlsServer({ ...SERVER_OPTIONS, ...context.options }, listener);
    server.prependListener('connection', () => {
      const before = this.https;
      this.https = context.renewed();
      if (this.https !== before) server.setSecureContext(this.https.options);
    });
    context.paceHandshakes(server);
    server.on('secureConnection', (socket) => {
      if (!this.https?.admits(socket)) socket.destroy();
      else if (tls.maxRecordSize) socket.setMaxSendFragment(tls.maxRecordSize);
    });
    return server.on('OCSPRequest', (certificate, issuer, done) =>
      this.https?.staple(certificate, issuer, done as Parameters<HttpsContext['staple']>[2]),
    );
  }

  async stop(deadlineMs: number): Promise<void> {
    const { listening } = this;
    this.listening = null;
    this.keeping?.cancel();
    await this.logins?.write(this.access.keptLogins());
    await this.control?.stop();
    this.feed.stop();
    await listening?.close(deadlineMs);
  }

  /** Restores the logins from before a restart. */
  private async takeUpLogins(): Promise<void> {
    const { logins, access } = this;
    if (logins === null) return;
    const kept = await logins.read();
    if (kept !== null) access.restoreLogins(kept);
    const keep = (): void => void logins.write(access.keptLogins());
    this.keeping = this.options.clock.every(KEEP_LOGINS_MS, keep);
    access.sessions.onClosed = keep;
  }

  /** Failure is harmless: `ctl` then needs an address and password. */
  private async openControl(): Promise<void> {
    const { controlFolder = null, log } = this.options;
    if (controlFolder === null) return;
    const control = new ControlSocket(controlFolder, null);
    try {
      await control.start((socket) => this.serveLocal(socket));
      this.control = control;
    } catch (error) {
      log('info', 'WEB-CONTROL', { error: errorText(error) });
    }
  }

  /** Loads the router and the operations lazily: a gateway that is never asked does without them. */
  private whenAsked(load: () => Promise<RequestListener>): RequestListener {
    let loading: Promise<RequestListener> | null = null;
    return (incoming, outgoing) => {
      if (loading === null) {
        loading = load();
        loading.catch((error: unknown) => this.options.log('error', 'WEB-FAILED', { error: errorText(error) }));
      }
      loading.then(
        (listener) => listener(incoming, outgoing),
        () => send(outgoing, fail('internal'), null),
      );
    };
  }

  private refuseOpenServer(settings: HttpSettings): void {
    if (isOpen(settings) && !isLoopback(settings.host)) {
      throw new GatewayError(
        'CFG-INVALID',
        `http_server: ${settings.host} is reachable from other machines, so username and password are required`,
      );
    }
    if (settings.authType === 'jwt' && settings.jwt === null) {
      throw new GatewayError('CFG-INVALID', 'http_server: auth_type jwt needs jwt.public.keyfile');
    }
  }

  /** "Expect: 100-continue": a body that is too large is refused before it is sent. */
  private onContinue(listener: RequestListener): RequestListener {
    return (incoming, outgoing) => {
      if (announcesMore(incoming, bodyLimit(this.options.settings()))) {
        outgoing.shouldKeepAlive = false;
        send(outgoing, fail('tooLarge'), null);
        return;
      }
      outgoing.writeContinue();
      listener(incoming, outgoing);
    };
  }
}
