// Sends POST requests to an HTTP service over keep-alive connections. Used by addons/webhook/webhook.ts and
// addons/tracing/exporter.ts. Limits time and response size. Never retries, and throws only for invalid TLS files.
// Independent of events and spans.

import { type ClientRequest, Agent as HttpAgent, request as httpRequest, type IncomingMessage } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import type { Clock } from './clock.ts';
import { errorText, GatewayError } from './errors.ts';
import { type ClientTls, httpsOptions } from './tls-files.ts';

export interface PostOptions {
  readonly url: string;
  readonly headers: readonly (readonly [string, string])[];
  /** Maximum concurrent connections. */
  readonly connections: number;
  readonly timeoutMs: number;
  /** For https. */
  readonly tls: ClientTls | null;
  /** The key of the tls block, for errors. */
  readonly name: string;
}

/**
 * `status` is null if there was no response; `unsendable` is set if the request could not be created. `body` is the
 * start of the response body, `retryAfter` its Retry-After header.
 */
export interface PostAnswer {
  readonly status: number | null;
  readonly unsendable: boolean;
  readonly why: string;
  readonly body: string;
  readonly retryAfter: string | null;
}

/** A longer response closes the connection. */
const LONGEST_ANSWER_BYTES = 64 * 1024;

export class Poster {
  private readonly options: PostOptions;
  private readonly clock: Clock;
  private readonly url: URL;
  private agent: HttpAgent | HttpsAgent;

  constructor(options: PostOptions, clock: Clock) {
    this.options = options;
    this.clock = clock;
    this.url = new URL(options.url);
    this.agent = new HttpAgent({ keepAlive: true, maxSockets: options.connections });
  }

  get host(): string {
    return this.url.host;
  }

  /** Call before the first request. Throws TRANSPORT-TLS if a certificate cannot be read. */
  async prepare(): Promise<void> {
    if (this.url.protocol !== 'https:') return;
    const { tls, name, connections } = this.options;
    try {
      this.agent = new HttpsAgent({ keepAlive: true, maxSockets: connections, ...httpsOptions(tls) });
    } catch (error) {
      throw new GatewayError('TRANSPORT-TLS', `${name}: ${errorText(error)}`, error);
    }
  }

  /** Calls `done` exactly once. `path` is appended to the URL's path. */
  post(body: Buffer, done: (answer: PostAnswer) => void, path = ''): void {
    let open = true;
    const finish = (answer: PostAnswer): void => {
      if (!open) return;
      open = false;
      timer.cancel();
      done(answer);
    };
    const send = this.url.protocol === 'https:' ? httpsRequest : httpRequest;
    const { timeoutMs } = this.options;
    let request: ClientRequest;
    try {
      request = send(below(this.url, path), { method: 'POST', agent: this.agent, headers: this.headers(body.length) });
    } catch (error) {
      // A header that cannot be sent.
      this.clock.after(0, () => done({ ...NOTHING, unsendable: true, why: errorText(error) }));
      return;
    }
    const timer = this.clock.after(timeoutMs, () => {
      finish({ ...NOTHING, why: `no answer within ${timeoutMs} ms` });
      request.destroy();
    });
    request.on('error', (error) => finish({ ...NOTHING, why: errorText(error) }));
    request.on('response', (response) => readAway(response, finish));
    request.end(body);
  }

  close(): void {
    this.agent.destroy();
  }

  private headers(bytes: number): Record<string, string | number> {
    const headers: Record<string, string | number> = Object.create(null);
    headers['content-type'] = 'application/json';
    for (const [name, value] of this.options.headers) headers[name.toLowerCase()] = value;
    headers['content-length'] = bytes;
    return headers;
  }
}

const NOTHING: PostAnswer = { status: null, unsendable: false, why: '', body: '', retryAfter: null };

function below(url: URL, path: string): URL {
  if (path === '') return url;
  const whole = new URL(url);
  whole.pathname = whole.pathname.replace(/\/$/, '') + path;
  return whole;
}

/** Drains the body so that the connection can be reused. */
function readAway(response: IncomingMessage, done: (answer: PostAnswer) => void): void {
  const status = response.statusCode ?? 0;
  const chunks: Buffer[] = [];
  let bytes = 0;
  const end = (): void => {
    const body = Buffer.concat(chunks).toString();
    const retryAfter = response.headers['retry-after'] ?? null;
    done({ status, unsendable: false, why: `status ${status}`, body, retryAfter });
  };
  response.on('data', (chunk: Buffer) => {
    bytes += chunk.length;
    if (bytes > LONGEST_ANSWER_BYTES) response.destroy();
    else chunks.push(chunk);
  });
  response.on('error', end);
  response.on('end', end);
  response.on('close', end);
}
