// One connection to MySQL or MariaDB, made again whenever it is lost. The only file that uses `mysql2`.
//
// It uses TLS whenever the server offers it. With `ssl`, TLS is required, and the password goes to no other server.
// A server blocks a host that keeps breaking off handshakes (max_connect_errors). So where a login must not be tried,
// the handshake is finished with a *decoy*: a user that does not exist, and no password.
import type { Socket } from 'node:net';
import { rootCertificates, TLSSocket } from 'node:tls';
import { type Connection, createConnection, type SslOptions } from 'mysql2';
import type { Clock } from '../../core/base/clock.ts';
import { errorText } from '../../core/base/errors.ts';
import { type MysqlAddress, parseMysqlUrl } from '../../core/base/net/mysql-url.ts';
import { isLoopback } from '../../core/base/net/networks.ts';
import { systemAuthorities } from '../../core/base/net/system-cas.ts';
import { type ClientTls, readAuthorities, readCertificates, readKey } from '../../core/base/net/tls-files.ts';
import { readRegularFile } from '../../core/base/system/regular-file.ts';
import { decodeSecret } from '../../core/base/text/user-text.ts';
import { Attempt } from '../../core/outbound/attempt.ts';
import { openSocket, openUnixSocket } from '../../core/outbound/socket.ts';
import { type BoundValue, SERVER_LIMITS, type ServerSettings } from './database.ts';
import { offersTls } from './mysql-greeting.ts';

/** The server's own answer. Only the statement has failed, unless `errno` says otherwise. */
export interface MysqlFailure {
  readonly errno?: number;
  readonly sqlState?: string;
  readonly message: string;
}

/**
 * Without a strict mode, the server would cut values to fit. The mode is replaced whole, since others change how names
 * and empty texts are read. Times are UTC, as Grafana expects.
 */
const SETTINGS = `SET SESSION sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION', time_zone = '+00:00',
  autocommit = 1, lock_wait_timeout = 5, innodb_lock_wait_timeout = 5`;
/** Each size of batch is a statement of its own, and the server limits those of all its clients together. */
const PREPARED_STATEMENTS = 16;
/** Bytes a millisecond. A large row must not pass for a server that hangs. */
const SLOW_LINE = 256;
const GOODBYE_MS = 100;
const DECOY = 'tidegate-tls-check';
const NO_KEY = 'this login needs TLS, which the server does not offer';
const TLS_FAILED = 'HANDSHAKE_SSL_ERROR';

interface MysqlLink {
  readonly client: Connection;
  readonly socket: Socket;
}

export class MysqlConnection {
  /** The largest request that the server takes; known after connect(). */
  maxPacketBytes = 0;
  private readonly settings: ServerSettings;
  private readonly clock: Clock;
  private readonly closing = new AbortController();
  private link: MysqlLink | null = null;
  /** The last attempt has failed in TLS, so a decoy goes first. */
  private doubtsTls = false;

  constructor(settings: ServerSettings, clock: Clock) {
    this.settings = settings;
    this.clock = clock;
  }

  /** With `values`, the statement is prepared, and they are bound. */
  async run<R>(sql: string, values?: readonly BoundValue[], limitMs: number = SERVER_LIMITS.answerMs): Promise<R[]> {
    const link = await this.connect();
    const bytes = values === undefined ? 0 : bytesOf(values);
    return this.ask<R[]>(link, limitMs + Math.floor(bytes / SLOW_LINE), (done) =>
      values === undefined ? link.client.query(sql, done) : link.client.execute(sql, [...values], done),
    );
  }

  /** Sends INSERTs in one request. The server stops at the first that fails. `count` says how many have succeeded. */
  async runMany(statements: readonly string[]): Promise<{ count: number; error: MysqlFailure | null }> {
    const link = await this.connect();
    const sql = statements.join(';');
    let count = 0;
    let lost = (): void => {};
    const error = await this.ask<null>(link, SERVER_LIMITS.answerMs + Math.floor(sql.length / SLOW_LINE), (done) => {
      // A callback would get no count with its error, and the events do not report a connection that ends.
      lost = () => done(new Error('the connection was closed'), null);
      link.socket.once('close', lost);
      const query = link.client.query(sql).on('result', () => count++);
      query.on('error', (failure) => done(failure, null)).on('end', () => done(null, null));
    }).catch((failure: MysqlFailure) => failure);
    link.socket.off('close', lost);
    return { count, error };
  }

  /** Throws if the statement could not run, as for lack of rights. Does not run it. */
  async validate(sql: string): Promise<void> {
    const link = await this.connect();
    await this.ask(link, SERVER_LIMITS.answerMs, (done) => link.client.prepare(sql, done));
  }

  async connect(): Promise<MysqlLink> {
    if (this.link !== null) return this.link;
    const address = parseMysqlUrl(this.settings.url);
    if (typeof address === 'string') throw new Error(address);
    try {
      const link = await this.logIn(address);
      await this.run(SETTINGS);
      const [{ bytes }] = await this.run<{ bytes: number }>('SELECT @@max_allowed_packet AS bytes');
      this.maxPacketBytes = Number(bytes);
      return link;
    } catch (error) {
      this.drop();
      // The library's advice names options of its own.
      const why = /allowPublicKeyRetrieval/.test(errorText(error)) ? NO_KEY : errorText(error);
      const place = `${address.host}:${address.port}`;
      throw new Error(why.includes(place) ? why : `${place}: ${why}`);
    }
  }

  /** Ends the connection, which rolls back what is not committed. The next statement makes another. */
  drop(): void {
    const { link } = this;
    this.link = null;
    if (link === null) return;
    // A goodbye keeps the server's log clean, but must not wait for a dead network.
    link.client.end(() => {});
    this.clock.after(GOODBYE_MS, () => link.socket.destroy());
  }

  close(): void {
    this.closing.abort();
    this.drop();
  }

  private async logIn(address: MysqlAddress, prefersTls = !address.host.startsWith('/')): Promise<MysqlLink> {
    const { passwordFile, tls } = this.settings;
    const password =
      passwordFile === null
        ? (address.password ?? this.settings.password)
        : decodeSecret(readRegularFile(passwordFile));
    const required = tls === null ? undefined : sslOptions(tls);
    if (this.doubtsTls && tls?.verify === true) await this.checkCertificate(address, required);
    const { socket, hasTls } = await this.dial(address);
    if (required !== undefined && hasTls === false) {
      await this.sendDecoy(socket, address, undefined);
      throw new Error('the server offers no TLS; set it up there, or remove ssl from the table');
    }
    const ssl = required ?? (prefersTls && hasTls === true ? { rejectUnauthorized: false } : undefined);
    const link = this.linkOver(socket, { ...address, password }, ssl);
    try {
      await this.shakeHands(link);
      this.doubtsTls = false;
      return link;
    } catch (error) {
      this.doubtsTls = (error as { code?: string }).code === TLS_FAILED;
      if (!this.doubtsTls || required !== undefined) throw error;
      // As libpq does: the server may know only versions of TLS that are out of date.
      this.drop();
      return this.logIn(address, false);
    }
  }

  /** Throws if the server's certificate would be refused. */
  private async checkCertificate(address: MysqlAddress, ssl: SslOptions | undefined): Promise<void> {
    const { socket, hasTls } = await this.dial(address);
    const client = await this.sendDecoy(socket, address, hasTls ? { ...ssl, rejectUnauthorized: false } : undefined);
    const stream: unknown = Reflect.get(client, 'stream');
    if (stream instanceof TLSSocket && !stream.authorized)
      throw new Error(`its certificate is not trusted: ${stream.authorizationError ?? 'TLS has failed'}`);
  }

  private async sendDecoy(socket: Socket, address: MysqlAddress, ssl: SslOptions | undefined): Promise<Connection> {
    const link = this.linkOver(socket, { ...address, user: DECOY, password: null, database: '' }, ssl);
    await this.shakeHands(link).catch(() => {});
    this.drop();
    return link.client;
  }

  private shakeHands(link: MysqlLink): Promise<null> {
    this.link = link;
    return this.ask(link, SERVER_LIMITS.connectMs, (done) => link.client.connect((error) => done(error, null)));
  }

  private async dial({ host, port }: MysqlAddress): Promise<{ socket: Socket; hasTls: boolean | null }> {
    const attempt = new Attempt(`${host}:${port}`, { timeoutMs: SERVER_LIMITS.connectMs, signal: this.closing.signal });
    const socket = await (host.startsWith('/') ? openUnixSocket(host, attempt) : openSocket({ host, port }, attempt));
    socket.allowHalfOpen = false;
    // The library gives TLS no host if that is an address, and Node.js then takes the socket's.
    Object.assign(socket, { _host: host });
    return { socket, hasTls: await attempt.within(socket, offersTls(socket)) };
  }

  private linkOver(socket: Socket, address: MysqlAddress, ssl: SslOptions | undefined): MysqlLink {
    const { host, port, user, password, database } = address;
    const client = createConnection({
      stream: socket,
      ...{ host, port, user, password: password ?? undefined, database, ssl },
      charset: 'utf8mb4',
      connectTimeout: 0,
      maxPreparedStatements: PREPARED_STATEMENTS,
      // Elsewhere, anybody on the way could send a key of their own, and read the password.
      allowPublicKeyRetrieval: host.startsWith('/') || isLoopback(host),
      multipleStatements: true,
      trace: false,
    });
    const link = { client, socket };
    const forget = (): void => {
      if (this.link === link) this.link = null;
      socket.destroy();
    };
    client.on('error', forget);
    socket.once('close', forget);
    return link;
  }

  private ask<R>(
    { socket }: MysqlLink,
    limitMs: number,
    send: (done: (error: Error | null, result: unknown) => void) => void,
  ): Promise<R> {
    return new Promise((resolve, reject) => {
      const timer = this.clock.after(limitMs, () => {
        reject(new Error(`no answer within ${limitMs} ms`));
        if (this.link?.socket === socket) this.link = null;
        socket.destroy();
      });
      send((error, result) => {
        timer.cancel();
        if (error) reject(error);
        else resolve(result as R);
      });
    });
  }
}

/** An upper bound for what the values take in a request. */
export function bytesOf(values: readonly BoundValue[]): number {
  let bytes = 0;
  for (const value of values)
    bytes +=
      32 + (typeof value === 'string' ? Buffer.byteLength(value) : value instanceof Uint8Array ? value.length : 0);
  return bytes;
}

function sslOptions({ ca, cert, key, keyPassword, verify }: ClientTls): SslOptions {
  return {
    ca: ca === null ? [...rootCertificates, ...systemAuthorities()] : readAuthorities(ca),
    cert: cert === null ? undefined : readCertificates(cert),
    key: key === null ? undefined : readKey(key, keyPassword),
    passphrase: keyPassword ?? undefined,
    rejectUnauthorized: verify,
    verifyIdentity: verify,
  };
}
