// Extracts servers from a parsed document: our own list format or Prometheus target groups. Throws on a malformed
// document, so none of it is used. Source: https://prometheus.io/docs/prometheus/latest/http_sd/ ([{ "targets":
// ["host:port"], "labels": { "name": "value" } }]).
import { isRecord } from '../../../core/base/text/json.ts';
import type { DiscoveryOptions } from '../proxy.ts';
import { type DiscoveredServer, distinct, foundServer, MAX_SERVERS, metadataOf, splitAddress } from './found.ts';

export function listedServers(
  document: unknown,
  options: Pick<DiscoveryOptions, 'port' | 'weightLabel'>,
): DiscoveredServer[] {
  const list = isRecord(document) ? document.servers : document;
  if (!Array.isArray(list)) throw new Error('a list of servers expected');
  if (list.length > MAX_SERVERS) throw new Error(`more than ${MAX_SERVERS} servers`);
  return distinct(list.flatMap((item) => serversOf(item, options)));
}

function serversOf(
  item: unknown,
  { port, weightLabel }: Pick<DiscoveryOptions, 'port' | 'weightLabel'>,
): DiscoveredServer[] {
  const defaultPort = port === 0 ? null : port;
  const one = (text: unknown, extra: Parameters<typeof foundServer>[2]): DiscoveredServer => {
    if (typeof text !== 'string') throw new Error('an address expected, as text');
    const at = splitAddress(text, defaultPort);
    return foundServer(at.host, at.port, extra);
  };
  if (typeof item === 'string') return [one(item, {})];
  if (!isRecord(item)) throw new Error('a server must be a string or a block');
  if (Array.isArray(item.targets)) {
    const metadata = metadataOf(item.labels);
    const extra = { weight: metadata[weightLabel] ?? 1, backup: metadata.backup, metadata };
    return item.targets.map((target) => one(target, extra));
  }
  const { addr, weight, backup, metadata } = item;
  return [one(addr, { weight: weight ?? 1, backup, metadata: metadataOf(metadata) })];
}
