// One request template of auth.http_auth: fills it in for a client and sends it. Every value is encoded for its target
// format, so a client cannot inject a parameter or header. Sending never throws: it yields 'allowed', 'refused' or
// 'source-down'.

import { isUtf8 } from 'node:buffer';
import { validateHeaderName, validateHeaderValue } from 'node:http';
import type { Clock } from '../../../core/base/clock.ts';
import { GatewayError } from '../../../core/base/errors.ts';
import { HttpClient, type HttpService } from '../../../core/outbound/http.ts';
import { verdictOf } from '../../../core/outbound/retry.ts';
import type { HttpAuthConfig } from '../../../gateway/config/config.ts';

/** The values of `params` may hold %u %c %a %P %p %C %d %t %m %A %r, and %% for a percent sign. */
export type HttpRequestOptions = NonNullable<HttpAuthConfig['authReq']>;

/** Placeholder values by letter. */
export type Placeholders = Readonly<
  Record<'u' | 'c' | 'a' | 'P' | 'p' | 'C' | 'd' | 't' | 'm' | 'A' | 'r', string | Uint8Array>
>;

export type HttpOutcome = 'allowed' | 'refused' | 'source-down' | 'source-busy';

export interface FilledRequest {
  /** Path and query. */
  readonly path: string;
  readonly body: string;
}

type Part = { readonly text: string } | { readonly field: keyof Placeholders };

function isField(letter: string): letter is keyof Placeholders {
  return letter.length === 1 && 'ucaPpCdtmAr'.includes(letter);
}

function partsOf(value: string): Part[] {
  const parts: Part[] = [];
  for (const piece of value.split(/(%[A-Za-z%])/)) {
    const letter = piece.startsWith('%') && piece.length === 2 ? piece[1] : '';
    if (isField(letter)) parts.push({ field: letter });
    else if (piece !== '') parts.push({ text: letter === '%' ? '%' : piece });
  }
  return parts;
}

function bytesOf(parts: readonly Part[], fields: Placeholders): Buffer {
  return Buffer.concat(parts.map((part) => Buffer.from('text' in part ? part.text : fields[part.field])));
}

/** Each byte in application/x-www-form-urlencoded (WHATWG URL section 5.2). */
const FORM_BYTES: readonly string[] = Array.from({ length: 256 }, (_, byte) => {
  const char = String.fromCharCode(byte);
  if (/[A-Za-z0-9*\-._]/.test(char)) return char;
  return char === ' ' ? '+' : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
});

function formEncode(bytes: Buffer): string {
  let text = '';
  for (const byte of bytes) text += FORM_BYTES[byte];
  return text;
}

export class RequestTemplate {
  /** Name of the configuration key. */
  readonly where: string;
  lastError: string | null = null;
  private readonly url: URL;
  private readonly get: boolean;
  private readonly json: boolean;
  private readonly params: readonly (readonly [string, readonly Part[]])[];
  private readonly http: HttpClient;

  /** Throws AUTH-SOURCE on an invalid URL or header. */
  constructor(
    options: HttpRequestOptions,
    where: string,
    way: Pick<HttpService, 'connections' | 'proxyUrl'>,
    clock: Clock,
  ) {
    this.where = where;
    const url = URL.canParse(options.url) ? new URL(options.url) : null;
    if (url === null || (url.protocol !== 'http:' && url.protocol !== 'https:')) {
      throw new GatewayError('AUTH-SOURCE', `${where}.url: not an http or https URL`);
    }
    this.url = url;
    this.get = options.method === 'get';
    const headers = headersOf(options, where, this.get);
    this.json = !this.get && /^application\/json\b/i.test(headers['content-type'] ?? '');
    this.params = options.params.map(([name, value]) => [name, partsOf(value)]);
    this.http = new HttpClient({ ...way, url: options.url, headers: Object.entries(headers) }, clock);
  }

  uses(field: keyof Placeholders): boolean {
    return this.params.some(([, parts]) => parts.some((part) => 'field' in part && part.field === field));
  }

  /** Fills in the values. Returns null if one cannot be encoded (JSON requires valid UTF-8). */
  fill(fields: Placeholders): FilledRequest | null {
    const { pathname, search } = this.url;
    if (this.json) {
      const values: [string, string][] = [];
      for (const [name, parts] of this.params) {
        const value = bytesOf(parts, fields);
        if (!isUtf8(value)) return null;
        values.push([name, value.toString()]);
      }
      return { path: pathname + search, body: JSON.stringify(Object.fromEntries(values)) };
    }
    const form = this.params
      .map(([name, parts]) => `${formEncode(Buffer.from(name))}=${formEncode(bytesOf(parts, fields))}`)
      .join('&');
    if (!this.get) return { path: pathname + search, body: form };
    const query = search === '' ? `?${form}` : `${search}&${form}`;
    return { path: pathname + (form === '' ? search : query), body: '' };
  }

  async send({ path, body }: FilledRequest, timeoutMs: number, connectTimeoutMs: number): Promise<HttpOutcome> {
    const content = this.get ? ({ method: 'GET' } as const) : ({ method: 'POST', body: Buffer.from(body) } as const);
    const call = { ...content, path, timeoutMs, connectTimeoutMs, read: 'none', idempotent: true } as const;
    const result = await this.http.send(call);
    // Here 401 is about the client that logs in.
    const refused = result.status === 401 || verdictOf(result) === 'refused';
    const outcome = result.status === 200 ? 'allowed' : refused ? 'refused' : 'source-down';
    this.lastError = outcome === 'source-down' ? result.why : null;
    return outcome;
  }

  close(): void {
    this.http.close();
  }
}

function headersOf(options: HttpRequestOptions, where: string, get: boolean): Record<string, string> {
  const headers: Record<string, string> = {};
  for (const [name, value] of options.headers) {
    try {
      validateHeaderName(name);
      validateHeaderValue(name, value);
    } catch {
      throw new GatewayError('AUTH-SOURCE', `${where}.headers: not a header`);
    }
    const key = name.toLowerCase();
    // A GET has no body to describe.
    if (key === '__proto__' || (get && key === 'content-type')) continue;
    headers[key] = value;
  }
  if (!get && headers['content-type'] === undefined) headers['content-type'] = 'application/x-www-form-urlencoded';
  return headers;
}
