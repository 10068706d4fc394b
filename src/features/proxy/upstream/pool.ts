// A pool of servers (`upstreams.<name>`): peers, selection, dialing and failure tracking. Made and kept by proxies.ts;
// dialing.ts takes selections from it. A reload updates it in place, preserving counts and suspensions. Host names are
// resolved at start and every dns_refresh; a failed lookup keeps the current addresses.

import { type Timer, within } from '../../../core/base/clock.ts';
import { errorText } from '../../../core/base/errors.ts';
import type { Cell } from '../../../core/base/metrics.ts';
import { urlHost } from '../../../core/base/net/url.ts';
import type { Connection, DialTarget } from '../../../core/transport/transport.ts';
import type { Facts } from '../connect/facts.ts';
import { compileTemplate, type FactTemplate } from '../connect/template.ts';
import { Discovery } from '../discovery/discovery.ts';
import type { DiscoveredServer } from '../discovery/found.ts';
import { UPSTREAM_METRICS as M } from '../metrics.ts';
import type { PeerView, ProxyParts, ServerOptions, UpstreamOptions, UpstreamView } from '../proxy.ts';
import { type Balanced, makeGroup, Selection } from './balance.ts';
import { HealthCheck } from './health.ts';
import { ownFault } from './own-fault.ts';
import { UpstreamPeer } from './peer.ts';
import { buildRing } from './ring.ts';
import { StickyTable } from './sticky.ts';

/** Retry delay after a failed lookup, or dns_refresh if that is shorter. */
const LOOKUP_RETRY_MS = 5000;
const FIRST_LOOKUP_MS = 2000;
/** IPv4 in dotted form, or anything with a colon: nothing to look up. */
const LITERAL = /^[0-9]{1,3}(?:\.[0-9]{1,3}){3}$|:/;

/** A server and the peers its name currently resolves to. */
interface Place extends Wanted {
  peers: UpstreamPeer[];
}

/** A server that belongs in the pool, configured or discovered. */
interface Wanted {
  server: ServerOptions;
  readonly from: PeerView['from'];
  metadata: PeerView['metadata'];
}

export class Pool {
  options: UpstreamOptions;
  private readonly parts: ProxyParts;
  private places: Place[] = [];
  private balanced: Balanced;
  private hashKey: FactTemplate;
  /** null = balance alone decides. */
  private sticky: { readonly key: FactTemplate; readonly table: StickyTable } | null;
  private readonly health: HealthCheck;
  private lookupTimer: Timer | null = null;
  private stopped = false;
  private discovery: Discovery | null = null;
  private found: readonly DiscoveredServer[] = [];
  private readonly connects: Cell;
  private readonly failures: Cell;

  constructor(options: UpstreamOptions, parts: ProxyParts) {
    this.options = options;
    this.parts = parts;
    this.hashKey = compileTemplate(options.hashKey, parts.env);
    this.sticky = this.makeSticky();
    const labels = { upstream: options.name };
    this.connects = parts.metrics.cell(M.connects, labels);
    this.failures = parts.metrics.cell(M.failures, labels);
    parts.metrics.read(M.connections, () => this.sum((peer) => peer.conns), labels);
    parts.metrics.read(M.usable, () => this.usableCount(), labels);
    parts.metrics.read(M.sticky, () => this.sticky?.table.size ?? 0, labels);
    this.health = new HealthCheck(this, parts);
    this.places = this.wanted().map(newPlace);
    this.balanced = this.balance();
  }

  /** Starts lookups, checks and discovery. Resolves after their first results or a timeout. Never rejects. */
  async start(): Promise<void> {
    this.health.watch(this.options.health, this.allPeers());
    // A silent source must not delay the start: its servers join the pool when they arrive.
    await within(this.parts.clock, FIRST_LOOKUP_MS, Promise.all([this.lookup(), this.discover()]));
  }

  stop(): void {
    this.stopped = true;
    this.lookupTimer?.cancel();
    this.discovery?.stop();
    this.health.stop();
    this.parts.metrics.drop({ upstream: this.options.name });
  }

  /** Applies new options. Remaining servers keep their connections, failures and health. */
  async update(options: UpstreamOptions): Promise<void> {
    const same = JSON.stringify(options.discover) === JSON.stringify(this.options.discover);
    this.options = options;
    this.hashKey = compileTemplate(options.hashKey, this.parts.env);
    this.sticky = this.makeSticky();
    if (options.discover === null) this.found = [];
    this.place();
    await within(this.parts.clock, FIRST_LOOKUP_MS, Promise.all([this.lookup(), ...(same ? [] : [this.discover()])]));
  }

  /** Creates the Selection for one client's attempts. */
  select(facts: Facts): Selection {
    const key = this.options.balance === 'ip_hash' ? facts.remoteAddress : this.hashKey.fill(facts);
    const stickyKey = this.sticky?.key.fill(facts) ?? '';
    const stuck = this.sticky?.table.find(stickyKey, this.parts.clock.mono()) ?? null;
    return new Selection(this.balanced, key, Math.random, stuck);
  }

  /** Records that a client has connected to a selected peer. Call the returned function on disconnect. */
  join(peer: UpstreamPeer, facts: Facts): () => void {
    const { sticky } = this;
    const { clock } = this.parts;
    const key = sticky?.key.fill(facts) ?? '';
    // A client without a key cannot be recognized later.
    if (sticky === null || key === '') return () => this.release(peer);
    sticky.table.enter(key, peer.address, clock.mono());
    return () => {
      sticky.table.leave(key, clock.mono());
      this.release(peer);
    };
  }

  /** Dials a selected peer. Rejects as the transport does. Report the outcome with connected() or failed(). */
  dial(peer: UpstreamPeer, timeoutMs: number, client: Connection | null, signal?: AbortSignal): Promise<Connection> {
    const { sendProxyProtocol } = this.options;
    const preface =
      sendProxyProtocol === 'off'
        ? undefined
        : this.parts.transports.proxyHeader(sendProxyProtocol === 'v1' ? 1 : 2, client);
    const target = this.target(peer);
    const { proxyUrl: proxy } = this.options;
    const direct = !proxy || target.kind === 'unix' || target.kind === 'memory';
    return this.parts.transports.dial(direct ? target : { ...target, proxy }, { timeoutMs, preface, signal });
  }

  /** Records a successful dial. */
  connected(peer: UpstreamPeer): void {
    this.connects.value++;
    peer.served++;
    peer.lastError = null;
    this.reached(peer);
    if (peer.accessedMs < peer.checkedMs) {
      if (peer.fails >= peer.server.maxFails && peer.fails > 0) this.recovered(peer);
      peer.fails = 0;
    }
  }

  /** Records that a client or a health check has got through. */
  reached(peer: UpstreamPeer): void {
    if (!peer.failing) return;
    peer.failing = false;
    this.parts.log('warn', 'PXY-REACHABLE', { upstream: this.options.name, server: peer.address });
  }

  /** Records a failed dial and releases the peer. Local failures do not count against it. */
  failed(peer: UpstreamPeer, error: unknown): void {
    const nowMs = this.parts.clock.mono();
    peer.conns--;
    if (ownFault(error) !== null) return;
    this.failures.value++;
    const fields = { upstream: this.options.name, server: peer.address, error: errorText(error) };
    const isNews = !peer.failing || peer.lastError !== fields.error;
    const wasResting = peer.resting(nowMs);
    peer.failing = true;
    peer.lastError = fields.error;
    if (!this.balanced.single) peer.countFailure(nowMs);
    if (!wasResting && peer.resting(nowMs)) this.parts.log('warn', 'PXY-RESTS', fields);
    else if (isNews && !wasResting) this.parts.log('warn', 'PXY-UNREACHABLE', fields);
  }

  /** Records the end of a connection reported to connected(). */
  release(peer: UpstreamPeer): void {
    peer.conns--;
  }

  /** Called by health checks when a peer's health changes. */
  healthChanged(peer: UpstreamPeer, healthy: boolean, error: string | null): void {
    peer.healthy = healthy;
    if (healthy) {
      peer.fails = 0;
      this.recovered(peer);
    } else peer.lastError = error;
    this.parts.log(healthy ? 'info' : 'warn', healthy ? 'PXY-HEALTHY' : 'PXY-UNHEALTHY', {
      upstream: this.options.name,
      server: peer.address,
      error,
    });
  }

  /** Stops or resumes new connections to a server; existing ones continue. False if there is no such server. */
  drain(addr: string, on: boolean): boolean {
    const peers = this.allPeers().filter((peer) => peer.server.addr === addr || peer.address === addr);
    for (const peer of peers) peer.draining = on;
    this.health.review();
    if (peers.length > 0) this.parts.log('info', 'PXY-DRAIN', { upstream: this.options.name, server: addr, on });
    return peers.length > 0;
  }

  view(): UpstreamView {
    const nowMs = this.parts.clock.mono();
    const { name, balance, health } = this.options;
    const servers = this.allPeers().map((peer) => peer.view(nowMs, this.balanced.single));
    return { name, balance, health: health?.type ?? null, discovery: this.discovery?.view() ?? null, servers };
  }

  private recovered(peer: UpstreamPeer): void {
    if (this.options.slowStartMs > 0) peer.slowSinceMs = this.parts.clock.mono();
  }

  private target(peer: UpstreamPeer): DialTarget {
    const { path, host, port } = peer.server;
    if (path !== null) return { kind: 'unix', path };
    const { tls, protocol, path: request } = this.options;
    if (protocol === 'ws') return webTarget(peer, tls, request);
    if (tls === null) return { kind: 'tcp', host: peer.host, port };
    // SNI and verification use the configured name, not the resolved address.
    return { kind: 'tls', host: peer.host, port, tls: { ...tls, serverName: tls.serverName ?? host } };
  }

  private allPeers(): UpstreamPeer[] {
    return this.places.flatMap((place) => place.peers);
  }

  private sum(of: (peer: UpstreamPeer) => number): number {
    return this.allPeers().reduce((total, peer) => total + of(peer), 0);
  }

  private usableCount(): number {
    const nowMs = this.parts.clock.mono();
    return this.sum((peer) => (peer.usable(nowMs, this.balanced.single) && !peer.failing ? 1 : 0));
  }

  /** Reuses the existing table with the new limits. */
  private makeSticky(): typeof this.sticky {
    const { sticky } = this.options;
    if (sticky === null) return null;
    const table = this.sticky?.table ?? new StickyTable(sticky.expireMs, sticky.size);
    table.expireMs = sticky.expireMs;
    table.most = sticky.size;
    return { key: compileTemplate(sticky.key, this.parts.env), table };
  }

  private balance(): Balanced {
    const { balance, slowStartMs } = this.options;
    const of = (backup: boolean): UpstreamPeer[] =>
      this.places.filter((place) => place.server.backup === backup).flatMap((place) => place.peers);
    const primary = makeGroup(of(false));
    const backups = of(true);
    const backup = backups.length === 0 ? null : makeGroup(backups);
    const servers = this.places.map((place) => place.server).filter((server) => !server.backup);
    return {
      balance,
      slowStartMs: balance === 'round_robin' || balance === 'least_conn' ? slowStartMs : 0,
      primary,
      backup,
      single: primary.peers.length === 1 && backup === null,
      ring: balance === 'consistent_hash' ? buildRing(servers) : null,
    };
  }

  private rebuild(): void {
    this.balanced = this.balance();
    this.health.watch(this.options.health, this.allPeers());
  }

  /** Restarts discovery with the current options. Never rejects. */
  private discover(): Promise<void> {
    this.discovery?.stop();
    const { discover, name } = this.options;
    for (const spec of [M.discovered, M.discoveryFailing]) this.parts.metrics.remove(spec, { upstream: name });
    this.discovery =
      discover === null
        ? null
        : new Discovery(name, discover, this.parts, (servers) => {
            this.found = servers;
            this.place();
            void this.lookup();
          });
    return this.discovery?.start() ?? Promise.resolve();
  }

  /** Configured and discovered servers. A configured server overrides a discovered duplicate. */
  private wanted(): Wanted[] {
    const { servers, discover } = this.options;
    const own = servers.map((server): Wanted => ({ server, from: 'config', metadata: {} }));
    const known = new Set(servers.map((server) => server.addr));
    if (discover === null) return own;
    const found = this.found.filter((one) => !known.has(one.addr));
    return [...own, ...found.map((one) => ({ server: serverOf(one), from: discover.type, metadata: one.metadata }))];
  }

  /** Syncs `places` with wanted(). Remaining servers keep their peers; removed ones get no new connections. */
  private place(): void {
    const before = [...this.places];
    const fresh = this.wanted().map((wanted) => {
      const at = before.findIndex(({ server, from }) => server.addr === wanted.server.addr && from === wanted.from);
      return at < 0 ? newPlace(wanted) : keep(before.splice(at, 1)[0], wanted);
    });
    for (const place of before) for (const peer of place.peers) peer.removed = true;
    this.places = fresh;
    this.rebuild();
  }

  private async lookup(): Promise<void> {
    this.lookupTimer?.cancel();
    const named = this.places.filter(({ server }) => server.path === null && !LITERAL.test(server.host));
    if (named.length === 0 || this.stopped) return;
    const outcomes = await Promise.all(named.map((place) => this.lookupOne(place)));
    if (this.stopped) return;
    if (outcomes.includes('changed')) this.rebuild();
    const { dnsRefreshMs } = this.options;
    const retryMs = dnsRefreshMs === 0 ? LOOKUP_RETRY_MS : Math.min(dnsRefreshMs, LOOKUP_RETRY_MS);
    const nextMs = outcomes.includes('failed') ? retryMs : dnsRefreshMs;
    if (nextMs === 0) return;
    this.lookupTimer?.cancel();
    this.lookupTimer = this.parts.clock.after(nextMs, () => void this.lookup());
  }

  /** Never rejects. */
  private async lookupOne(place: Place): Promise<'same' | 'changed' | 'failed'> {
    const { server } = place;
    let addresses: string[];
    try {
      const source = place.from === 'config' ? null : this.discovery;
      addresses = await (source ?? this.parts.transports).resolve(server.host);
    } catch (error) {
      this.parts.log('warn', 'PXY-LOOKUP', { upstream: this.options.name, host: server.host, error: errorText(error) });
      return 'failed';
    }
    const known = new Map(place.peers.map((peer) => [peer.host, peer]));
    const peers = addresses.map((address) => known.get(address) ?? newPeer(server, address, place));
    const same = peers.length === place.peers.length && peers.every((peer) => known.has(peer.host));
    if (same) return 'same';
    for (const peer of place.peers) peer.removed = !peers.includes(peer);
    place.peers = peers;
    return 'changed';
  }
}

/** Dials the resolved address, but uses the configured name for the Host header and TLS verification. */
function webTarget(
  { host: address, server: { host, port } }: UpstreamPeer,
  tls: UpstreamOptions['tls'],
  path: string,
): DialTarget {
  const place = `${urlHost(host)}:${port}`;
  const web = { url: `${tls === null ? 'ws' : 'wss'}://${place}${path}`, subprotocol: 'mqtt', address };
  return tls === null
    ? { kind: 'ws', ...web }
    : { kind: 'wss', ...web, tls: { ...tls, serverName: tls.serverName ?? host } };
}

function newPeer(server: ServerOptions, address: string, { from, metadata }: Wanted): UpstreamPeer {
  const peer = new UpstreamPeer(server, address, from);
  peer.metadata = metadata;
  return peer;
}

/** A literal address gets its peer at once; a name must be resolved first. */
function newPlace(wanted: Wanted): Place {
  const { server, from, metadata } = wanted;
  const address = server.path !== null ? '' : LITERAL.test(server.host) ? server.host : null;
  return { server, from, metadata, peers: address === null ? [] : [newPeer(server, address, wanted)] };
}

/** Updates a place's options. A new weight resets its peers' round-robin state. */
function keep(place: Place, { server, metadata }: Wanted): Place {
  for (const peer of place.peers) {
    if (peer.server.weight !== server.weight) {
      peer.effectiveWeight = server.weight;
      peer.currentWeight = 0;
    }
    peer.server = server;
    peer.metadata = metadata;
  }
  place.server = server;
  place.metadata = metadata;
  return place;
}

/** Discovered servers use the configuration's defaults for all other settings. */
function serverOf({ addr, host, port, weight, backup }: DiscoveredServer): ServerOptions {
  return { addr, host, port, weight, backup, path: null, down: false, maxFails: 1, failTimeoutMs: 10_000, maxConns: 0 };
}
