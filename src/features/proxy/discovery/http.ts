// Discovery over HTTP: Prometheus http_sd, or the file format (listed.ts). A GET with a timeout and a size limit; any
// status but 200 or 304 is a failure. ETags avoid reparsing.
import { shownUrl } from '../../../core/base/net/url.ts';
import type { DiscoveryOptions, ProxyParts } from '../proxy.ts';
import { type DiscoverySource, MAX_ANSWER } from './found.ts';
import { listedServers } from './listed.ts';

export function httpSource(options: DiscoveryOptions, parts: ProxyParts): DiscoverySource {
  const { url, timeoutMs, tls, token, proxyUrl } = options;
  let etag = '';
  return {
    where: shownUrl(url),
    next: async (signal) => {
      const headers: Record<string, string> = { accept: 'application/json' };
      if (etag !== '') headers['if-none-match'] = etag;
      if (token !== null) headers.authorization = `Bearer ${token}`;
      const request = { headers, timeoutMs, maxBytes: MAX_ANSWER, tls, proxyUrl, signal };
      const answer = await parts.transports.get(url, request);
      if (answer.status === 304) return { servers: null, againMs: options.refreshMs };
      if (answer.status !== 200) throw new Error(`HTTP ${answer.status}`);
      const servers = listedServers(JSON.parse(answer.body.toString('utf8')), options);
      etag = answer.headers.etag ?? '';
      return { servers, againMs: options.refreshMs };
    },
  };
}
