// Reads a stream of server-sent events from the gateway.
import type { IncomingMessage } from 'node:http';

/** Characters buffered for an incomplete event. */
const MAX_EVENT = 1024 * 1024;

export interface SentEvent {
  readonly name: string;
  readonly data: string;
}

function field(lines: readonly string[], name: string): string | undefined {
  return lines.find((line) => line.startsWith(`${name}: `))?.slice(name.length + 2);
}

/** The events of a response, until it ends. */
export async function* sentEvents(response: IncomingMessage): AsyncGenerator<SentEvent> {
  response.setEncoding('utf8');
  let rest = '';
  for await (const piece of response) {
    const parts = (rest + String(piece)).split('\n\n');
    rest = (parts.pop() ?? '').slice(-MAX_EVENT);
    for (const part of parts) {
      const lines = part.split('\n');
      const data = field(lines, 'data');
      if (data !== undefined) yield { name: field(lines, 'event') ?? 'message', data };
    }
  }
}
