// Whether someone who has connected to one address would find another. Pure; resolves no names.
import { isIP } from 'node:net';
import { isLoopback } from '../../core/base/net/networks.ts';
import { parseHostPort } from '../../core/transport/address.ts';
import type { HostAddress, PortAddress } from '../../core/transport/ports.ts';
import { needsOf } from '../addresses.ts';
import type { Config, ListenerConfig } from '../config/config.ts';

/** The two ends of a connection, each with its port. The gateway's own is not always known. */
export interface ConnectionEnds {
  readonly local?: string;
  readonly remote: string;
}

/** The listener of `after` that a client of `old` would come to. */
export function listenerFor(old: ListenerConfig, ends: ConnectionEnds, after: Config): ListenerConfig | undefined {
  return after.listeners.find((one) => {
    if (one.kind !== old.kind) return false;
    if (old.kind === 'unix') return one.path === old.path;
    const hasPath = one.paths === null || old.paths === null || old.paths.some((path) => one.paths?.includes(path));
    // The system chooses port 0.
    return hasPath && (old.port !== 0 || one.name === old.name) && hostAnswers(old, one, ends);
  });
}

/** The keys of the listeners, proxies and bridges of `after` that listen where the client of `owner` has connected. */
export function ownersFor(owner: string, ends: ConnectionEnds, before: Config, after: Config): string[] {
  const olds = needsOf(before).filter((need) => need.owner === owner);
  const answers = (old: PortAddress, next: PortAddress): boolean =>
    'path' in old ? 'path' in next && old.path === next.path : 'port' in next && hostAnswers(old, next, ends);
  return needsOf(after).flatMap((need) => (olds.some((old) => answers(old.address, need.address)) ? need.owner : []));
}

function hostAnswers(old: HostAddress, { host, port, ipv6Only }: HostAddress, ends: ConnectionEnds): boolean {
  if (port !== old.port) return false;
  if (host === '*' || (host === old.host && ipv6Only === old.ipv6Only)) return true;
  const remote = parseHostPort(ends.remote)?.host ?? '';
  const bound = ['0.0.0.0', '::', '*'].includes(old.host) || isIP(old.host) === 0 ? undefined : old.host;
  const dialled = parseHostPort(ends.local ?? '')?.host ?? bound ?? (isLoopback(remote) ? remote : undefined);
  const family = isIP(dialled ?? remote);
  if (host === '0.0.0.0') return family !== 6;
  if (host === '::') return family !== 4 || ipv6Only !== true;
  if (dialled === undefined) return !isLoopback(host);
  return isIP(host) === 0 ? host !== 'localhost' || isLoopback(dialled) : host === dialled;
}
