// Pipelined HTTP requests (RFC 9112 section 9.3.2). Node.js reads any number of them ahead, and a response that is
// still queued when its connection closes never emits 'close'. Here they are bounded, and served one after the other.
import { type IncomingMessage, type RequestListener, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { abortPipeline } from '../../../core/base/net/http-abort.ts';

/** Unanswered requests of one connection, the one being served and those waiting; one more closes it. */
const MOST_UNANSWERED = 1 + 64;

const UNANSWERED = Symbol('unanswered');

/** For the server option ServerResponse, which also sees the requests that Node.js answers by itself. */
export class CountedResponse<Request extends IncomingMessage = IncomingMessage> extends ServerResponse<Request> {
  constructor(...parts: [Request]) {
    super(...parts);
    const socket: Socket & { [UNANSWERED]?: { count: number } } = this.req.socket;
    socket[UNANSWERED] ??= { count: 0 };
    const open = socket[UNANSWERED];
    if (++open.count > MOST_UNANSWERED) abortPipeline(this.req);
    else this.once('finish', () => open.count--);
  }
}

/** Calls `listener` once the earlier requests of the connection are answered; not at all if it is closed by then. */
export function oneAtATime(listener: RequestListener): RequestListener {
  return (incoming, outgoing) => {
    const { socket } = incoming;
    const serve = (): unknown => socket.destroyed || listener(incoming, outgoing);
    if (outgoing.socket !== null) serve();
    else outgoing.once('socket', () => setImmediate(serve));
  };
}
