// Warns of a change that would send clients, or their topics, to a pool that has no usable server at this moment.
import { phrase } from '../../../core/base/text/phrases.ts';
import type { Config } from '../../../gateway/config/config.ts';
import type { ProxyConfig, UpstreamConfig } from '../keys/config.ts';
import type { Proxies } from '../proxies.ts';
import type { PeerView } from '../proxy.ts';

export function deadEnds(proxies: Proxies, before: Config, after: Config): string[] {
  const views = new Map(proxies.upstreams().map(({ name, servers }) => [name, servers]));
  return after.upstreams.flatMap((upstream) => {
    const { name: pool } = upstream;
    const running = views.get(pool) ?? [];
    const states = unusableStates(upstream, running);
    if (states === null) return [];
    const old = before.upstreams.find(({ name }) => name === pool);
    const wasUnusable = old !== undefined && unusableStates(old, running) !== null;
    return after.proxy
      .filter(({ enable }) => enable)
      .flatMap((proxy) => {
        const { name } = proxy;
        // What has led to an unusable pool before is not this change's doing.
        const known = wasUnusable ? before.proxy.find((one) => one.enable && one.name === name) : undefined;
        const topics = topicsTo(pool, proxy).filter((filter) => !known || !topicsTo(pool, known).includes(filter));
        const getsClients =
          leadsTo(pool, proxy) && (!known || !leadsTo(pool, known) || movesClients(proxies, pool, known, proxy));
        return [
          ...(getsClients ? [phrase('poolUnusable', { name, pool, states })] : []),
          ...(topics.length > 0 ? [phrase('topicsUnusable', { name, topics: topics.join(', '), pool, states })] : []),
        ];
      });
  });
}

/** The states of the pool's servers; null if one of them is up, or has not been tried yet. */
function unusableStates({ servers, discover, health }: UpstreamConfig, running: readonly PeerView[]): string | null {
  const configured = servers.flatMap(({ addr, down }): PeerView['state'][] => {
    const known = running.filter(({ server, state }) => server === addr && state !== 'down');
    if (down) return ['down'];
    return known.length === 0 ? ['up'] : known.map(({ state }) => state);
  });
  const discovered = discover === null ? [] : running.filter(({ from }) => from !== 'config').map(({ state }) => state);
  const states = new Set([...configured, ...discovered]);
  const isUsable = states.has('up') || (health === null && states.has('unhealthy'));
  return isUsable || states.size === 0 ? null : [...states].join(' or ');
}

function leadsTo(pool: string, { default: fallback, split, routes, map }: ProxyConfig): boolean {
  const shares = [...split, ...routes.flatMap((route) => route.split)].filter(({ percent }) => percent !== 0);
  const targets = [...routes, ...shares, ...(map?.values ?? [])].map(({ upstream }) => upstream);
  return [fallback, map?.default, ...targets].includes(pool);
}

function topicsTo(pool: string, { topics }: ProxyConfig): string[] {
  return topics.filter(({ upstream }) => upstream === pool).map(({ filter }) => filter);
}

/** Whether a connected client would go to the pool under `after`, but not under `before`. */
function movesClients(proxies: Proxies, pool: string, before: ProxyConfig, after: ProxyConfig): boolean {
  const avoidsPool = (upstream: string): boolean => upstream !== pool;
  const others = new Set([...proxies.refusedBy(before, avoidsPool), ...proxies.refusedBy(after, () => true)]);
  return proxies.refusedBy(after, avoidsPool).some((client) => !others.has(client));
}
