// A stand-in for InfluxDB 2 or 3, neither of which Debian has. It answers as their documents and sources say.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http, { type IncomingMessage, type ServerResponse } from 'node:http';
import https from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import type { KeyPair } from '../../harness/certificates.ts';

export const TOKEN = 'apiv3_s3cret==';

type StandInAnswer = readonly [status: number, words?: string, headers?: Record<string, string>];

/** In its lines, the field w takes no text, and the field broken cannot be parsed. */
export class InfluxStandIn {
  /** By series and time. */
  readonly points = new Map<string, string>();
  readonly requests: { readonly atMs: number; readonly url?: string; readonly lines: readonly string[] }[] = [];
  /** In place of the right answer. lost: the points are written, and the connection is cut. */
  fault: (() => StandInAnswer | 'lost' | null) | null = null;
  maxBytes = 10 * 1024 * 1024;
  private readonly version: 2 | 3;
  private readonly server: http.Server;

  private constructor(version: 2 | 3, pair?: KeyPair) {
    const serve = this.serve.bind(this);
    this.version = version;
    this.server = pair
      ? https.createServer({ key: readFileSync(pair.key), cert: readFileSync(pair.cert) }, serve)
      : http.createServer(serve);
  }

  static async start(version: 2 | 3, pair?: KeyPair): Promise<InfluxStandIn> {
    const standIn = new InfluxStandIn(version, pair);
    await once(standIn.server.listen(0, '127.0.0.1'), 'listening');
    return standIn;
  }

  get url(): string {
    const scheme = this.server instanceof https.Server ? 'https' : 'http';
    const path = this.version === 2 ? 'v2/write?org=o&bucket=plant' : 'v3/write_lp?db=plant';
    return `${scheme}://127.0.0.1:${(this.server.address() as AddressInfo).port}/api/${path}`;
  }

  /** The field n of each point, in ascending order. */
  get numbers(): number[] {
    return [...this.points.values()].map((fields) => Number(/\bn=(\d+)/.exec(fields)?.[1])).sort((a, b) => a - b);
  }

  close(): void {
    this.server.close();
    this.server.closeAllConnections();
  }

  private async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await text(request).catch(() => '');
    const lines = body.split('\n').filter((line) => line !== '');
    this.requests.push({ atMs: performance.now(), url: request.url, lines });
    const fault = this.fault?.() ?? null;
    const [status, words, headers] =
      fault !== null && fault !== 'lost' ? fault : this.write(request, body.length, lines);
    if (fault === 'lost') response.destroy();
    else
      response
        .writeHead(status, headers)
        .end(words && JSON.stringify({ [this.version === 2 ? 'message' : 'error']: words }));
  }

  private write({ headers, url = '' }: IncomingMessage, bytes: number, lines: readonly string[]): StandInAnswer {
    if (headers.authorization !== `Token ${TOKEN}`) return [401, 'unauthorized access'];
    if (!/=plant(?:&|$)/.test(url)) return [404, 'bucket not found'];
    if (bytes > this.maxBytes) return [413, 'request too large'];
    if (lines.length === 0) return this.version === 2 ? [204] : [400, 'incoming write was empty'];
    if (this.version === 2 && lines.some((line) => line.includes('broken='))) return [400, 'unable to parse a line'];
    const good = lines.filter((line) => !/broken=|\bw="/.test(line));
    for (const [series, fields, time] of good.map((line) => line.split(' ')))
      this.points.set(`${series} ${time}`, fields);
    if (good.length === lines.length) return [204];
    return this.version === 2
      ? [422, 'partial write: field type conflict']
      : [400, 'partial write of line protocol occurred'];
  }
}
