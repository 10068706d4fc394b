// One connection to an LDAP server, with TLS or StartTLS. Used by pool.ts. The socket is opened here and not by ldapts,
// which would replace a lost StartTLS connection by a plain one and send the next password over it. The certificate of
// the server is always verified. Sources: RFC 4511 section 4.14, RFC 4513 section 3.
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { SecureContext } from 'node:tls';
import { Client } from 'ldapts';
import type { Clock } from '../../../core/base/clock.ts';
import { SYSTEM_TLS } from '../../../core/base/net/system-tls.ts';
import type { TlsSource } from '../../../core/base/net/tls-source.ts';
import { hostOf } from '../../../core/base/net/url.ts';
import { Attempt } from '../../../core/outbound/attempt.ts';
import { openSocket } from '../../../core/outbound/socket.ts';
import { secure } from '../../../core/outbound/tls.ts';
import { Responses } from './responses.ts';

const START_TLS = '1.3.6.1.4.1.1466.20037';
/** Limit on all responses for one login. A thousand groups with long names take a third of it. */
const MOST_BYTES = 1024 * 1024;

export interface Server {
  readonly url: string;
  readonly startTls: boolean;
  readonly contexts: TlsSource<SecureContext>;
  readonly proxyUrl: string | null;
}

/** An operation on a connection. It must bind first: the connection may still be bound as any user. */
export type LdapWork<T> = (client: Pick<Client, 'bind' | 'search'>) => Promise<T>;

export class LdapConnection {
  closed = false;
  private readonly server: Server;
  private readonly clock: Clock;
  private readonly sockets: Socket[] = [];
  private readonly ended = new AbortController();
  private client: Client | null = null;
  private readBytes = 0;
  private abort: ((error: unknown) => void) | null = null;

  constructor(server: Server, clock: Clock) {
    this.server = server;
    this.clock = clock;
  }

  /** Connects if necessary and does the work; one at a time. Any failure closes the connection and rejects. */
  run<T>(work: LdapWork<T>, limitMs: number): Promise<T> {
    this.readBytes = 0;
    const timer = this.clock.after(limitMs, () => this.close(new Error('no answer in time')));
    return new Promise<T>((resolve, reject) => {
      this.abort = reject;
      Promise.resolve(this.client ?? this.open(limitMs))
        .then(work)
        .then(resolve, (error: unknown) => this.close(error));
    }).finally(() => timer.cancel());
  }

  close(error: unknown = new Error('the connection was closed')): void {
    this.closed = true;
    this.abort?.(error);
    this.ended.abort();
    for (const socket of this.sockets.splice(0)) socket.destroy();
  }

  private async open(timeoutMs: number): Promise<Client> {
    const { startTls, contexts, proxyUrl: proxy } = this.server;
    const url = new URL(this.server.url);
    const host = hostOf(url);
    const ldaps = url.protocol === 'ldaps:';
    const attempt = new Attempt(url.host, { timeoutMs, signal: this.ended.signal });
    const plain = await openSocket({ host, port: Number(url.port || (ldaps ? 636 : 389)), proxy }, attempt);
    plain.allowHalfOpen = false;
    let socket = this.own(plain);
    if (!ldaps && startTls) {
      // Use a separate client, so no plaintext input remains in the parser that reads the encrypted stream.
      await this.clientOn(socket)
        .exop(START_TLS)
        .catch((cause: unknown) => Promise.reject(new Error('the server refuses StartTLS', { cause })));
      socket.removeAllListeners('data');
    }
    if (ldaps || startTls) socket = this.own(await secure(socket, SYSTEM_TLS, { host, context: contexts.current() }));
    this.client = this.clientOn(socket);
    return this.client;
  }

  private own(socket: Socket): Socket {
    this.sockets.push(socket);
    return socket.on('error', (error) => this.close(error)).on('close', () => this.close());
  }

  /** A client that writes to the socket and reads checked messages. Its stream never ends, so it never reconnects. */
  private clientOn(socket: Socket): Client {
    const responses = new Responses();
    const stream = new Duplex({ read: () => {}, write: (chunk, _, done) => socket.write(chunk, () => done()) });
    socket.on('data', (chunk: Buffer) => {
      try {
        this.readBytes += chunk.length;
        if (this.readBytes > MOST_BYTES) throw new Error(`the answer is larger than ${MOST_BYTES} bytes`);
        for (const message of responses.read(chunk)) stream.push(message);
      } catch (error) {
        this.close(error);
      }
    });
    const connected = Object.assign(stream, { readyState: 'open' }) as Socket;
    return new Client({ url: 'ldap://connected', createConnection: () => connected });
  }
}
