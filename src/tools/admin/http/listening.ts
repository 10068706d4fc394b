// A bound node:http or node:https server: common limits, binding and shutdown. Shutdown does not wait for idle peers.

import type { Server } from 'node:http';
import type { Server as TlsServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import { GatewayError } from '../../../core/base/errors.ts';
import { urlHost } from '../../../core/base/net/url.ts';
import { listenErrorText } from '../../../core/base/system/system-error.ts';
import { CountedResponse, oneAtATime } from './pipelining.ts';

/** Node's limits: bytes of request line and headers (431 beyond), then header, request and keep-alive timeouts. */
export const SERVER_OPTIONS = {
  maxHeaderSize: 16 * 1024,
  headersTimeout: 10_000,
  requestTimeout: 30_000,
  keepAliveTimeout: 10_000,
  connectionsCheckingInterval: 5000,
  insecureHTTPParser: false,
  ServerResponse: CountedResponse,
} as const;

/** "127.0.0.1:8081", "[::1]:8081". */
export function addressText(host: string, port: number): string {
  return `${urlHost(host)}:${port}`;
}

/** Identifies the peer; the same for a TLS socket and its underlying socket. */
function peerKey({ remoteAddress, remotePort }: Socket): string {
  return addressText(remoteAddress ?? '', remotePort ?? 0);
}

export class Listening {
  readonly server: Server | TlsServer;
  readonly port: number;
  /** Requests with a pending response. */
  private active = 0;
  private closing = false;
  private readonly most: number;
  /** Open connections, oldest first, with their pending request counts. */
  private readonly open = new Map<string, { readonly socket: Socket; requests: number }>();

  private constructor(server: Server | TlsServer, port: number, most: number) {
    this.server = server;
    this.port = port;
    this.most = most;
    server.on('connection', (socket: Socket) => this.admit(socket));
    const count = oneAtATime((incoming, outgoing) => {
      this.active++;
      const place = this.open.get(peerKey(incoming.socket));
      if (place !== undefined) place.requests++;
      outgoing.once('close', () => {
        this.active--;
        if (place !== undefined) place.requests--;
        this.cutIfDone();
      });
    });
    server.on('request', count);
  }

  /** At the connection limit, evicts an idle connection, so that idle peers cannot lock others out. */
  private admit(socket: Socket): void {
    const key = peerKey(socket);
    if (this.open.size >= this.most) {
      let idle = socket;
      for (const place of this.open.values()) {
        if (place.requests > 0 || place.socket.destroyed) continue;
        idle = place.socket;
        break;
      }
      idle.destroy();
      if (idle === socket) return;
    }
    this.open.set(key, { socket, requests: 0 });
    socket.once('close', () => {
      if (this.open.get(key)?.socket === socket) this.open.delete(key);
    });
  }

  /**
   * Binds. Throws GatewayError TRANSPORT-BIND.
   * @param what names the block in the error
   * @param most maximum concurrent connections
   */
  static open(server: Server | TlsServer, host: string, port: number, what: string, most: number): Promise<Listening> {
    return new Promise((resolve, reject) => {
      const onError = (error: Error): void => {
        const text = `${what} ${addressText(host, port)}: ${listenErrorText(error)}`;
        reject(new GatewayError('TRANSPORT-BIND', text, error));
      };
      server.once('error', onError);
      server.listen({ host, port, exclusive: true }, () => {
        server.off('error', onError);
        // An accept error (out of descriptors) is not fatal: keep accepting.
        server.on('error', () => {});
        const { port: bound } = server.address() as AddressInfo;
        resolve(new Listening(server, bound, most));
      });
    });
  }

  /** Stops accepting; closes connections once running requests finish, or after `deadlineMs`. */
  close(deadlineMs: number): Promise<void> {
    return new Promise((resolve) => {
      const cut = setTimeout(() => this.server.closeAllConnections(), Math.max(0, deadlineMs));
      this.server.close(() => {
        clearTimeout(cut);
        resolve();
      });
      this.closing = true;
      this.cutIfDone();
    });
  }

  /** Idle connections are safe to close, including those that never sent a request. */
  private cutIfDone(): void {
    if (this.closing && this.active === 0) this.server.closeAllConnections();
  }
}
