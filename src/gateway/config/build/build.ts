// Assembles the sections into a frozen Config and runs the cross-section checks. These cover duplicate addresses and
// anonymous access. Takes a tree that the schema has accepted. Pure: problems go to the sink.

import { isIP } from 'node:net';
import { isLoopback } from '../../../core/base/net/networks.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import { FEATURES } from '../../../features/features.ts';
import { buildMqttBridges } from '../../../features/uplinks/keys/build.ts';
import type { Config, FeatureConfig, PersistenceConfig } from '../config.ts';
import type { ListenerConfig } from '../listeners.ts';
import { locksAnything } from '../locks.ts';
import { warnLoops } from '../loops.ts';
import { nngBridges } from '../nng-bridges.ts';
import type { Position } from '../problem.ts';
import { effective } from '../schema/effective.ts';
import { MQTT } from '../schema/mqtt.ts';
import type { CheckedRoot } from '../schema/schema.ts';
import type { Sink } from '../sink.ts';
import { warnOfWear } from '../wear.ts';
import { lacksFirstUser } from '../web-users.ts';
import { buildAuth } from './auth.ts';
import { buildNng, meetingPoint } from './bridges.ts';
import { buildBroker, buildHttpServer, buildLog, buildMetrics, buildPersistence, buildPresets } from './core.ts';
import { buildListeners, checkListenerCertificates, type OpenListener } from './listeners.ts';
import { buildQuotas, buildTopics, buildValidation } from './topics.ts';

const NO_USER = `there is none, so the console, the REST API and its /metrics admit nobody; ${PHRASES.firstUser}`;

/** What features need to build their sections. */
export interface BuildContext {
  readonly hasEnv: (name: string) => boolean;
  readonly persistence: PersistenceConfig;
  /** Whether a connection to this loopback address reaches the gateway's own broker. */
  readonly isOwn: (server: BoundAddress) => boolean;
}

export function buildConfig(root: CheckedRoot, hasEnv: BuildContext['hasEnv'], sink: Sink): Config {
  const open = buildListeners(root, sink);
  const entrances = entrancesOf(open, root);
  const auth = buildAuth(
    root,
    open,
    entrances.some(({ host }) => !isLoopback(host)),
    sink,
  );
  const persistence = buildPersistence(root, sink);
  const isOwn = (server: BoundAddress): boolean => entrances.some((own) => reaches(server, own));
  const config: Config = {
    listeners: open.map((listener) => closeListener(listener, auth.allowAnonymous)),
    mqtt: effective(MQTT, root.mqtt),
    auth,
    persistence,
    bridges: { nng: buildNng(root, sink), mqtt: buildMqttBridges(root, persistence.enable, sink) },
    plugins: root.plugins,
    topics: buildTopics(root, sink),
    validation: buildValidation(root, sink),
    quotas: buildQuotas(root, sink),
    ...buildFeatures(root, sink, { hasEnv, persistence, isOwn }),
    httpServer: buildHttpServer(root, sink),
    metrics: buildMetrics(root, sink),
    log: buildLog(root, sink),
    broker: buildBroker(root, sink),
    presets: buildPresets(root, sink),
  };
  checkAddresses(config, sink);
  checkListenerCertificates(root, config.listeners, sink);
  if (root.http_server !== null && lacksFirstUser(config)) sink.doubt(root.http_server, 'users', NO_USER);
  for (const pattern of config.remoteChanges.locked)
    if (!locksAnything(pattern))
      sink.refuse(root.remote_changes, 'locked', `${pattern} is not a key, so it would lock nothing`);
  for (const { keys } of FEATURES) keys?.check?.(root, sink, config);
  warnLoops(config.bridges.nng, sink);
  warnOfWear(config, sink);
  return freeze(config);
}

function buildFeatures(root: CheckedRoot, sink: Sink, context: BuildContext): FeatureConfig {
  return Object.assign({ proxy: [], upstreams: [] }, ...FEATURES.map(({ keys }) => keys?.build?.(root, sink, context)));
}

/** The TCP addresses through which clients reach the broker. */
function entrancesOf(listeners: readonly OpenListener[], root: CheckedRoot): BoundAddress[] {
  return [
    ...listeners.filter(({ kind }) => kind !== 'unix'),
    ...FEATURES.flatMap(({ keys }) => keys?.entrances?.(root) ?? []),
  ];
}

function reaches(loopback: BoundAddress, own: BoundAddress): boolean {
  const isAlias = [loopback.host, own.host].includes('localhost') && isLoopback(own.host);
  return isAlias ? loopback.port === own.port : collide(loopback, own);
}

function closeListener({ anonymous, ...listener }: OpenListener, fallback: boolean): ListenerConfig {
  // A listener with its own users does not inherit anonymous access.
  const byDefault = listener.passwordFile === null && fallback;
  return { ...listener, allowAnonymous: anonymous ?? byDefault };
}

export interface BoundAddress {
  readonly host: string;
  readonly port: number;
  readonly ipv6Only?: boolean;
}

interface Claim extends BoundAddress {
  readonly key: string;
  readonly at: Position;
}

/** Two servers on one address: only the first could ever listen. */
function checkAddresses(config: Config, sink: Sink): void {
  const claims: Claim[] = [];
  for (const l of config.listeners)
    claims.push({ key: `listeners.${l.name}.bind`, host: l.host, port: l.port, ipv6Only: l.ipv6Only, at: l.source });
  for (const p of config.proxy)
    if (p.enable)
      for (const { host, port } of [p, ...p.otherBinds])
        claims.push({ key: `proxy.${p.name}.bind`, host, port, at: p.source });
  const { httpServer: http, metrics } = config;
  if (http !== null) claims.push({ key: 'http_server.port', host: http.ipAddr, port: http.port, at: http.source });
  if (metrics !== null)
    claims.push({ key: 'metrics.bind', host: metrics.host, port: metrics.port, at: metrics.source });
  for (const [i, claim] of claims.entries()) {
    const other = claims.slice(0, i).find((earlier) => collide(earlier, claim));
    if (other !== undefined) sink.problem(claim.at, claim.key, `${other.key} already uses this address`);
  }
  const paths = config.listeners.filter((l) => l.kind === 'unix');
  for (const [i, l] of paths.entries()) {
    const other = paths.slice(0, i).find((earlier) => earlier.path === l.path);
    if (other !== undefined)
      sink.problem(l.source, `listeners.${l.name}.path`, `listeners.${other.name} already uses this path`);
  }
  warnBridgeAddresses(config, claims, sink);
}

/** The address families in which a host occupies the port; a host name may be in either. */
function families({ host, ipv6Only }: BoundAddress): { v4: boolean; v6: boolean; any: boolean } {
  if (host === '0.0.0.0') return { v4: true, v6: false, any: true };
  if (host === '*' || host === '::') return { v4: !ipv6Only, v6: true, any: true };
  const version = isIP(host);
  return { v4: version !== 6, v6: version !== 4, any: false };
}

function collide(a: BoundAddress, b: BoundAddress): boolean {
  if (a.port === 0 || a.port !== b.port) return false;
  if (a.host === b.host) return true;
  const [x, y] = [families(a), families(b)];
  return (x.any || y.any) && ((x.v4 && y.v4) || (x.v6 && y.v6));
}

/** Only warns: a bridge that cannot bind enters the error state and retries. */
function warnBridgeAddresses(config: Config, claims: readonly Claim[], sink: Sink): void {
  const taken = new Map(
    claims.filter((c) => c.port !== 0 && isLoopback(c.host)).map((c) => [`tcp://here:${c.port}`, c.key]),
  );
  for (const bridge of nngBridges(config.bridges.nng)) {
    if (!bridge.enable || bridge.mode !== 'listen') continue;
    const name = `bridges.nng.${bridge.type}.${bridge.name}`;
    for (const url of bridge.urls) {
      const point = meetingPoint(url);
      if (/^(?:tcp|tls\+tcp|wss?):.*:0$/.test(point)) continue;
      const other = taken.get(point);
      if (other !== undefined)
        sink.warn(bridge.source, `${name}.${bridge.type}_url`, `${other} already uses this address`);
      taken.set(point, name);
    }
  }
}

/** Deep freeze. Skips RegExps, which are stateless without the g and y flags. */
function freeze<T>(value: T): T {
  if (typeof value !== 'object' || value === null || Object.isFrozen(value) || value instanceof RegExp) return value;
  for (const inner of Object.values(value)) freeze(inner);
  return Object.freeze(value);
}
