// What gateway.socket() returns: a socket of the driver whose calls either work as a program would expect, or throw.
import { PROTOCOLS } from '../../core/sp/protocol.ts';
import type { Protocol, SpSocket } from '../../core/sp/sp.ts';
import { bytesOf, NO_BYTES } from './nng/frames.ts';

export interface GatewaySocket extends SpSocket {
  /** Sends one message. Returns false if it does not fit and `overflow` is block. */
  send(message: Uint8Array | string): boolean;
  send(...message: Parameters<SpSocket['send']>): boolean;
  subscribe(prefix: Uint8Array | string): void;
  unsubscribe(prefix: Uint8Array | string): void;
  request(
    body: Uint8Array | string,
    timeoutMs: number,
    asking: Parameters<SpSocket['request']>[2],
    startWithinMs?: number,
  ): (() => void) | null;
}

export function forPrograms(socket: SpSocket): GatewaySocket {
  const { protocol, send, subscribe, unsubscribe, request, onRequest } = socket;
  const only = (call: string, ...able: Protocol[]): SpSocket => {
    if (able.includes(protocol)) return socket;
    throw new TypeError(`${call}() needs a socket of the type ${able.join(' or ')}, not ${protocol}`);
  };
  const calls: Pick<GatewaySocket, 'send' | 'subscribe' | 'unsubscribe' | 'request' | 'onRequest'> = {
    send: (head: Uint8Array | string, ...[body = NO_BYTES, start = 0, end, shared, label]: SendRest) => {
      if (!PROTOCOLS[protocol].sends) throw new TypeError(`a ${protocol} socket cannot send`);
      const bytes = bytesOf(body);
      return send.call(socket, bytesOf(head), bytes, start, end ?? bytes.length, shared, label);
    },
    subscribe: (prefix) => subscribe.call(only('subscribe', 'sub0'), bytesOf(prefix)),
    unsubscribe: (prefix) => unsubscribe.call(only('unsubscribe', 'sub0'), bytesOf(prefix)),
    request: (body, timeoutMs, asking, startWithinMs) => {
      if (typeof asking?.reply !== 'function') throw new TypeError('request() needs a time limit and { reply, ended }');
      return request.call(only('request', 'req0', 'surveyor0'), bytesOf(body), timeoutMs, asking, startWithinMs);
    },
    onRequest: (handler) =>
      onRequest.call(only('onRequest', 'rep0', 'respondent0'), (bytes, start, end, answer, from) =>
        handler(bytes, start, end, (body) => answer(bytesOf(body)), from),
      ),
  };
  return Object.assign(socket, calls);
}

type SendRest = Parameters<SpSocket['send']> extends [unknown, ...infer Rest] ? Partial<Rest> : never;
