// Whether the clients that are connected could connect again under another configuration. A change leaves their
// connections alone, so nothing else would show that before the next power cut. Where the settings alone cannot tell,
// as with a new certificate, one client must really connect again. Pure.
import type { ClientView } from '../../broker/broker.ts';
import { checkLimits, checkPrefix } from '../../broker/session/connect/checks.ts';
import type { Config, ListenerConfig, ProxyConfig } from '../../config/config.ts';
import type { ConnectPacket } from '../../mqtt/packet.ts';
import { needsOf } from '../addresses.ts';
import { sessionLimits } from '../options.ts';

export interface DoorVerdict {
  /** Why clients certainly could not return. */
  readonly obstacles: string[];
  /** One client of each listener that has changed in other ways. */
  readonly testers: ClientView[];
  /** The proxies that have changed in other ways. */
  readonly proxies: string[];
}

/** @param proxies the names of those that have clients */
export function judgeDoors(
  before: Config,
  after: Config,
  clients: readonly ClientView[],
  proxies: readonly string[],
): DoorVerdict {
  const verdict: DoorVerdict = { obstacles: [], testers: [], proxies: [] };
  for (const old of before.listeners) {
    const own = clients.filter(({ listener }) => listener === old.name);
    if (own.length === 0) continue;
    const same = after.listeners.find((one) => doorOf(one, after) === doorOf(old, before));
    const obstacle =
      same === undefined ? closure(`listeners.${old.name}`, before, after) : refusal(own, [old, before], [same, after]);
    if (obstacle !== null) verdict.obstacles.push(`${named(own)} could not connect again: ${obstacle}`);
    // Disconnecting a client publishes its will.
    else if (same === undefined) verdict.testers.push(own.find(({ willTopic }) => willTopic === null) ?? own[0]);
  }
  for (const old of before.proxy.filter(({ name }) => proxies.includes(name))) {
    const obstacle = closure(`proxy.${old.name}`, before, after);
    if (obstacle !== null)
      verdict.obstacles.push(`the clients of proxy.${old.name} could not connect again: ${obstacle}`);
    else if (!after.proxy.some((one) => wayOf(one, after) === wayOf(old, before))) verdict.proxies.push(old.name);
  }
  return verdict;
}

/** "dev-1", or "dev-1 and 4 more clients". */
export function named(clients: readonly Pick<ClientView, 'clientId'>[]): string {
  const more = clients.length - 1;
  return `client ${clients[0].clientId}${more === 0 ? '' : ` and ${more} more`}`;
}

/** Null if something still listens at one of the owner's ports or paths, or the system chooses its port. */
function closure(owner: string, before: Config, after: Config): string | null {
  const placeOf = (need: ReturnType<typeof needsOf>[number]): string | number =>
    'path' in need.address ? need.address.path : need.address.port || need.owner;
  const places = needsOf(before).flatMap((need) => (need.owner === owner ? placeOf(need) : []));
  if (places.length === 0 || needsOf(after).some((need) => places.includes(placeOf(need)))) return null;
  return `nothing listens at the address of ${owner} any more`;
}

type Door = readonly [ListenerConfig, Config];

/** What the broker's own checks of CONNECT say. A client that they refused before does not count. */
function refusal(clients: readonly ClientView[], before: Door, after: Door): string | null {
  const checkerOf = ([listener, config]: Door) => {
    const limits = sessionLimits(config);
    const { maxConnections } = listener;
    return ({ clientId, version, cleanStart, will, willTopic }: ClientView): string | undefined => {
      const packet = { clientId, version, cleanStart, will: will ? { ...will, topicName: willTopic } : null };
      if (maxConnections > 0 && clients.length > maxConnections) return 'max_connections';
      return (checkLimits(limits, packet as ConnectPacket, listener) ?? checkPrefix(limits, clientId))?.why;
    };
  };
  const [was, is] = [before, after].map(checkerOf);
  const refused = clients.find((client) => is(client) !== undefined && was(client) === undefined);
  return refused === undefined ? null : `${refused.clientId} would be refused (${is(refused)})`;
}

/**
 * All that decides on a CONNECT, except what refusal() checks, and the users and mount points: a change of those
 * disconnects the clients that it concerns.
 */
function doorOf(listener: ListenerConfig, { auth, mqtt, quotas }: Config): string {
  const { allowAnonymous, passwordFile, aclFile, mountPoint, maxConnections, maxQos, delayAcks, name, ...socket } =
    listener;
  return textOf([
    [socket, socket.port === 0 && name],
    [auth.httpAuth, auth.ldap, auth.jwt, auth.scramFile, auth.dynamicSecurity],
    [mqtt.maxSessions, mqtt.memoryBudget, mqtt.keptBudget],
    quotas.filter(({ connects, sessions }) => connects + sessions > 0),
  ]);
}

function wayOf({ accessLog, ...proxy }: ProxyConfig, { upstreams }: Config): string {
  return textOf([proxy, upstreams]);
}

function textOf(value: unknown): string {
  return JSON.stringify(value, (key, inner: unknown) => {
    if (key === 'source' && typeof inner === 'object') return undefined;
    return inner instanceof RegExp ? String(inner) : inner;
  });
}
