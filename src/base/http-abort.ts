// Ends the connection of an HTTP request together with the requests that were pipelined behind it.
import type { IncomingMessage } from 'node:http';

/** What a callback of llhttp returns to stop it. */
const PARSE_ERROR = -1;

/** Destroying the socket is not enough: Node.js would still build the thousands of requests that one read can hold. */
export function abortPipeline(request: IncomingMessage): void {
  const parser: { onIncoming: unknown } | null | undefined = Reflect.get(request.socket, 'parser');
  if (parser) parser.onIncoming = () => PARSE_ERROR;
  request.destroy();
}
