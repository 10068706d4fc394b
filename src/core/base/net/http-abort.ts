// Ends the connection of an HTTP request together with the requests that were pipelined behind it.
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';

/** What a callback of llhttp returns to stop it. */
const PARSE_ERROR = -1;

/** Of Node.js's HTTPParser, which keeps its callbacks at indexes. */
interface Parser {
  readonly constructor: { readonly kOnBody?: number };
  onIncoming: unknown;
  [index: number]: unknown;
}

/**
 * Destroying the socket is not enough: Node.js would still build the thousands of requests, or pieces of a body, that
 * one read can hold.
 */
export function abortPipeline(request: IncomingMessage): void {
  const { socket } = request;
  const parser: Parser | null | undefined = Reflect.get(socket, 'parser');
  if (parser) {
    parser.onIncoming = () => PARSE_ERROR;
    skipBody(parser, socket);
  }
  request.destroy();
}

function skipBody(parser: Parser, socket: Socket): void {
  const { kOnBody } = parser.constructor;
  if (kOnBody === undefined || parser[kOnBody] === null) return;
  const onBody = parser[kOnBody];
  parser[kOnBody] = null;
  // Before Node.js's own listener, which hands the parser on to other connections.
  socket.prependOnceListener('close', () => {
    parser[kOnBody] = onBody;
  });
}
