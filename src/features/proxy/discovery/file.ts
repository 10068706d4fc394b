// Discovery from a polled file: JSON, or TOML if its name ends in .toml. Made by discovery.ts. Format: a list, or {
// servers: [...] }, of "host:port" or { addr, weight, backup, metadata }; or Prometheus file_sd (listed.ts parses them
// all). If the file is missing or half-written, the current servers are kept.
import type { DiscoveryOptions, ProxyParts } from '../proxy.ts';
import { type DiscoverySource, MAX_ANSWER } from './found.ts';
import { listedServers } from './listed.ts';

export function fileSource(options: DiscoveryOptions, parts: ProxyParts): DiscoverySource {
  const { path } = options;
  const dialect = path.endsWith('.toml') ? 'toml' : 'json';
  let seen = '';
  return {
    where: `file ${path}`,
    next: async () => {
      const stamp = await parts.transports.files.stamp(path);
      if (stamp === seen) return { servers: null, againMs: options.refreshMs };
      const text = await parts.transports.files.read(path, MAX_ANSWER);
      const servers = listedServers(parts.transports.files.parse(text, dialect), options);
      seen = stamp;
      return { servers, againMs: options.refreshMs };
    },
  };
}
