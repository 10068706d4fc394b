// The client side of a WebSocket handshake, on a socket that transport/dial.ts has connected. Any TLS is already set
// up. Loaded on first use. Must not connect, follow redirects or compress. Source: RFC 6455 section 4.1.
import { randomBytes } from 'node:crypto';
import { type IncomingHttpHeaders, request } from 'node:http';
import type { Socket } from 'node:net';
import { type PeerAddress, StreamConnection } from '../stream.ts';
import type { Connection, TlsInfo } from '../transport.ts';
import { acceptValue, WebSocketConnection, type WebSocketOptions } from './connection.ts';

export interface WsClientOptions extends WebSocketOptions {
  readonly url: string;
  readonly subprotocol: string;
}

/** Requests the upgrade. Rejects if the server refuses. To time out, the caller destroys `socket`. */
export function openWebSocket(
  socket: Socket,
  carrier: Socket,
  peer: PeerAddress,
  tls: TlsInfo | null,
  options: WsClientOptions,
): Promise<Connection> {
  return new Promise((resolve, reject) => {
    const { host, pathname, search } = new URL(options.url);
    const key = randomBytes(16).toString('base64');
    const headers = {
      Host: host,
      Connection: 'Upgrade',
      Upgrade: 'websocket',
      'Sec-WebSocket-Key': key,
      'Sec-WebSocket-Version': '13',
      'Sec-WebSocket-Protocol': options.subprotocol,
    };
    const asked = request({ createConnection: () => socket, path: pathname + search, headers });
    asked.on('error', reject);
    asked.on('response', ({ statusCode }) => {
      // This is how nng and Tidegate answer a dialer of the wrong socket type. Neither tells its own type.
      const hint = statusCode === 400 ? `; it may not speak ${options.subprotocol}` : '';
      reject(Object.assign(new Error(`the server answered with HTTP status ${statusCode}${hint}`), { statusCode }));
    });
    asked.on('upgrade', (answer, _, head) => {
      if (head.length > 0) socket.unshift(head);
      const below = new StreamConnection(tls === null ? 'tcp' : 'tls', socket, peer, tls, carrier);
      const problem = problemOf(answer.headers, key, options.subprotocol);
      if (problem === null) resolve(new WebSocketConnection(below, 'client', options));
      else reject(new Error(problem));
    });
    asked.end();
  });
}

function problemOf(headers: IncomingHttpHeaders, key: string, subprotocol: string): string | null {
  if (headers.upgrade?.toLowerCase() !== 'websocket' || headers['sec-websocket-accept'] !== acceptValue(key))
    return 'the answer is not a WebSocket handshake';
  if (headers['sec-websocket-extensions'] !== undefined) return 'the server chose an extension that was not offered';
  return headers['sec-websocket-protocol'] === subprotocol ? null : `the server does not speak ${subprotocol}`;
}
