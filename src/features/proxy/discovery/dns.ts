// Discovery from DNS: A and AAAA records, or SRV targets with their ports and weights. Refreshes after the shortest
// TTL, clamped between MIN_AGAIN_MS and LONGEST_AGAIN_MS. SRV: the lowest priority is primary, all higher ones are
// backups; weight 0 counts as 1. Sources: RFC 1035 section 3.2, RFC 2782 (SRV), RFC 2308 (names without records).

import type { DnsRecord } from '../../../core/transport/transport.ts';
import type { DiscoveryOptions, ProxyParts } from '../proxy.ts';
import { type DiscoveredServer, type DiscoveryResult, type DiscoverySource, distinct, foundServer } from './found.ts';

const MIN_AGAIN_MS = 1000;
const LONGEST_AGAIN_MS = 3_600_000;

export function dnsSource(options: DiscoveryOptions, parts: ProxyParts): DiscoverySource {
  const { type, name } = options;
  const query = queryOf(options, parts);
  const lookup = bothFamilies(name, query);
  return {
    where: `${type} ${name}`,
    next: (signal) =>
      type === 'srv' ? services(options, query, signal) : lookup(signal).then((found) => addresses(options, found)),
  };
}

type Query = (host: string, kind: 'A' | 'AAAA' | 'SRV', signal: AbortSignal) => Promise<readonly DnsRecord[]>;

function queryOf({ resolver, timeoutMs }: DiscoveryOptions, parts: ProxyParts): Query {
  return (host, kind, signal) => parts.transports.query(host, kind, { server: resolver, timeoutMs, signal });
}

/** The addresses of a discovered name: those that `resolver` knows, or else those that the system knows. */
export async function resolveFound(
  host: string,
  options: DiscoveryOptions,
  parts: ProxyParts,
  signal: AbortSignal,
): Promise<string[]> {
  if (options.resolver === null) return parts.transports.resolve(host);
  const records = await bothFamilies(host, queryOf(options, parts))(signal).catch(() => []);
  const found = records.flatMap((record) => (record.type === 'SRV' ? [] : [record.address]));
  signal.throwIfAborted();
  return found.length > 0 ? found : parts.transports.resolve(host);
}

function addresses(options: DiscoveryOptions, records: readonly DnsRecord[]): DiscoveryResult {
  const servers = records.flatMap((record) =>
    record.type === 'SRV' ? [] : [foundServer(record.address, options.port)],
  );
  return { servers: distinct(servers), againMs: againAfter(records, options.refreshMs) };
}

/** Returns a lookup of A and AAAA records. While only one family fails, its last records stay. */
function bothFamilies(host: string, query: Query): (signal: AbortSignal) => Promise<readonly DnsRecord[]> {
  let last: (readonly DnsRecord[])[] = [[], []];
  return async (signal) => {
    const [v4, v6] = await Promise.allSettled([query(host, 'A', signal), query(host, 'AAAA', signal)]);
    if (v4.status === 'rejected' && v6.status === 'rejected') throw v4.reason;
    last = [v4, v6].map((outcome, i) => {
      if (outcome.status === 'fulfilled') return outcome.value;
      return outcome.reason?.cause?.code === 'ENODATA' ? [] : last[i];
    });
    return last.flat();
  };
}

async function services(options: DiscoveryOptions, query: Query, signal: AbortSignal): Promise<DiscoveryResult> {
  const records = await query(options.name, 'SRV', signal);
  const named = records.flatMap((record) => (record.type === 'SRV' && record.target !== '.' ? [record] : []));
  const first = Math.min(...named.map((record) => record.priority));
  const servers: DiscoveredServer[] = named.map(({ target, port, priority, weight }) =>
    foundServer(target.replace(/\.$/, ''), port, {
      weight: Math.max(1, weight),
      backup: priority > first,
      metadata: { priority: String(priority) },
    }),
  );
  return { servers: distinct(servers), againMs: againAfter(records, options.refreshMs) };
}

function againAfter(records: readonly DnsRecord[], refreshMs: number): number {
  const ttlMs = Math.min(...records.map((record) => record.ttl * 1000), LONGEST_AGAIN_MS);
  return Math.max(MIN_AGAIN_MS, records.length === 0 ? refreshMs : ttlMs);
}
