// One HTTP GET with a timeout and a size limit. Called by gateway/transports.ts for proxy discovery. Redirects are not
// followed; user and password in the URL become Basic authentication. Rejects with TRANSPORT-DIAL and the reason.
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import { errorText, GatewayError } from '../base/errors.ts';
import { httpsOptions } from '../base/tls-files.ts';
import type { HttpQuery } from './transport.ts';

export interface GetAnswer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
}

export async function httpGet(url: string, options: HttpQuery): Promise<GetAnswer> {
  const { timeoutMs, tls } = options;
  const limit = AbortSignal.timeout(timeoutMs);
  const signal = AbortSignal.any([options.signal, limit]);
  try {
    const secure = url.startsWith('https:') ? httpsOptions(tls) : {};
    return await get(url, { headers: { ...options.headers }, agent: false, ...secure }, options.maxBytes, signal);
  } catch (error) {
    const reason = limit.aborted ? `no answer within ${timeoutMs} ms` : errorText(error);
    throw new GatewayError('TRANSPORT-DIAL', reason, error);
  }
}

function get(url: string, options: RequestOptions, maxBytes: number, signal: AbortSignal): Promise<GetAnswer> {
  return new Promise((resolve, reject) => {
    const send = url.startsWith('https:') ? httpsRequest : httpRequest;
    const request = send(url, { ...options, signal }, (response) => {
      collect(response, maxBytes).then((body) => {
        resolve({ status: response.statusCode ?? 0, headers: headersOf(response), body });
      }, reject);
    });
    request.once('error', reject);
    // Without a listener, Node ends such a request with neither a response nor an error.
    request.once('upgrade', (_, socket) => {
      socket.destroy();
      reject(new Error('the server switches protocols'));
    });
    request.end();
  });
}

async function collect(response: IncomingMessage, maxBytes: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > maxBytes) throw new Error(`an answer of more than ${maxBytes} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

function headersOf(response: IncomingMessage): Record<string, string> {
  const headers: Record<string, string> = Object.create(null);
  for (const [name, value] of Object.entries(response.headers))
    if (value !== undefined) headers[name] = Array.isArray(value) ? (value.at(-1) ?? '') : value;
  return headers;
}
