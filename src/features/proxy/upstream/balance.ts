// Load balancing: NGINX's stream methods, making the same choices as NGINX. A Selection covers all attempts for one
// client; pool.ts creates it and dialing.ts calls it. Pure except for the peers' counters. Source: NGINX,
// ngx_stream_upstream_{round_robin,least_conn,hash,random}_module.
import { crc32 } from 'node:zlib';
import type { UpstreamOptions } from '../proxy.ts';
import type { UpstreamPeer } from './peer.ts';
import { findPoint, type Ring } from './ring.ts';

/** Peers that are tried together: the servers of a pool, or its backup servers. */
export interface PeerGroup {
  readonly peers: readonly UpstreamPeer[];
  /** Includes peers that are down. */
  readonly totalWeight: number;
}

export interface Balanced {
  readonly balance: UpstreamOptions['balance'];
  readonly slowStartMs: number;
  readonly primary: PeerGroup;
  /** Tried when no server of `primary` is left; null = there are none. */
  readonly backup: PeerGroup | null;
  /** There is only one peer, so its failures do not count. */
  readonly single: boolean;
  /** Only for consistent_hash. */
  readonly ring: Ring | null;
}

export function makeGroup(peers: readonly UpstreamPeer[]): PeerGroup {
  return { peers, totalWeight: peers.reduce((sum, peer) => sum + peer.server.weight, 0) };
}

/** After this many unusable picks, the hash and random methods fall back to round robin. */
const MOST_TRIES = 20;

export class Selection {
  /** Maximum useful calls to next(): the number of peers not marked down. */
  readonly tries: number;
  private readonly of: Balanced;
  private readonly key: string;
  private stuck: string | null;
  private group: PeerGroup;
  private readonly tried = new Set<UpstreamPeer>();
  private rehash = 0;
  private hash = 0;
  private misses = 0;
  private point = -1;
  private readonly random: () => number;

  /**
   * `key` is the input of the hash methods. `random` returns numbers in [0, 1). `stuck` is the sticky address, tried
   * first if usable; null = none.
   */
  constructor(of: Balanced, key: string, random: () => number = Math.random, stuck: string | null = null) {
    this.of = of;
    this.key = key;
    this.stuck = stuck;
    this.group = of.primary;
    this.random = random;
    const up = (peers: readonly UpstreamPeer[]): number => peers.filter((peer) => !peer.server.down).length;
    this.tries = up(of.primary.peers) + (of.backup === null ? 0 : up(of.backup.peers));
  }

  /**
   * Picks the next peer and counts a connection to it; null if none is usable. O(peers); consistent hashing O(points)
   * at worst.
   */
  next(nowMs: number): UpstreamPeer | null {
    const { of } = this;
    let peer = this.stuckPeer(nowMs) ?? (of.single ? this.only(nowMs) : this.byMethod(nowMs));
    if (peer === null && of.backup !== null && this.group !== of.backup) {
      this.group = of.backup;
      peer = of.balance === 'least_conn' ? this.leastConn(nowMs) : this.roundRobin(nowMs);
    }
    if (peer === null) return null;
    this.tried.add(peer);
    peer.chosen(nowMs);
    return peer;
  }

  /** The client's previous peer; tried only once. */
  private stuckPeer(nowMs: number): UpstreamPeer | null {
    const { of, stuck } = this;
    if (stuck === null) return null;
    this.stuck = null;
    const peers = of.backup === null ? of.primary.peers : [...of.primary.peers, ...of.backup.peers];
    return peers.find((peer) => peer.address === stuck && peer.usable(nowMs, of.single)) ?? null;
  }

  private only(nowMs: number): UpstreamPeer | null {
    const peer = this.group.peers[0];
    return !this.tried.has(peer) && peer.usable(nowMs, true) ? peer : null;
  }

  private byMethod(nowMs: number): UpstreamPeer | null {
    if (this.group !== this.of.primary)
      return this.of.balance === 'least_conn' ? this.leastConn(nowMs) : this.roundRobin(nowMs);
    if (this.group.peers.length === 0) return null;
    switch (this.of.balance) {
      case 'round_robin':
        return this.roundRobin(nowMs);
      case 'least_conn':
        return this.leastConn(nowMs);
      case 'hash':
      case 'ip_hash':
        return this.byHash(nowMs);
      case 'consistent_hash':
        return this.byRing(nowMs);
      case 'random':
        return this.byChance(nowMs);
    }
  }

  private free(peer: UpstreamPeer, nowMs: number): boolean {
    return !this.tried.has(peer) && peer.usable(nowMs, false);
  }

  /** Smooth weighted round robin: 5, 1, 1 gives a a b a c a a. */
  private roundRobin(nowMs: number): UpstreamPeer | null {
    return this.heaviest(this.group.peers, nowMs, null);
  }

  /** One round of smooth weighted round robin over the usable `peers` that satisfy `like`. */
  private heaviest(
    peers: readonly UpstreamPeer[],
    nowMs: number,
    like: ((peer: UpstreamPeer) => boolean) | null,
  ): UpstreamPeer | null {
    let best: UpstreamPeer | null = null;
    let total = 0;
    for (const peer of peers) {
      if (!this.free(peer, nowMs) || (like !== null && !like(peer))) continue;
      const weight = peer.weightNow(nowMs, this.of.slowStartMs);
      peer.currentWeight += weight;
      total += weight;
      if (peer.effectiveWeight < peer.server.weight) peer.effectiveWeight++;
      if (best === null || peer.currentWeight > best.currentWeight) best = peer;
    }
    if (best !== null) best.currentWeight -= total;
    return best;
  }

  /** Fewest connections relative to weight; ties are broken by smooth weighted round robin. */
  private leastConn(nowMs: number): UpstreamPeer | null {
    let best: UpstreamPeer | null = null;
    let many = false;
    for (const peer of this.group.peers) {
      if (!this.free(peer, nowMs)) continue;
      const [mine, least] = best === null ? [0, 1] : [this.load(peer, best, nowMs), this.load(best, peer, nowMs)];
      if (mine < least) {
        best = peer;
        many = false;
      } else if (mine === least) many = true;
    }
    if (best === null || !many) return best;
    const first: UpstreamPeer = best;
    return this.heaviest(
      this.group.peers,
      nowMs,
      (peer) => peer === first || this.load(peer, first, nowMs) === this.load(first, peer, nowMs),
    );
  }

  /** Connections of `peer` times the weight of `other`: cross-multiplied to avoid a division. */
  private load(peer: UpstreamPeer, other: UpstreamPeer, nowMs: number): number {
    const { slowStartMs } = this.of;
    const weight = other.slowSinceMs < 0 ? other.server.weight : other.weightNow(nowMs, slowStartMs);
    return peer.conns * weight;
  }

  /**
   * As in Cache::Memcached: part of the hash, modulo the total weight. If that peer is unusable, rehashes with a
   * counter before the key.
   */
  private byHash(nowMs: number): UpstreamPeer | null {
    while (this.misses <= MOST_TRIES) {
      const text = this.rehash > 0 ? `${this.rehash}${this.key}` : this.key;
      this.hash += (crc32(text) >>> 16) & 0x7fff;
      this.rehash++;
      const peer = atWeight(this.group, this.hash % this.group.totalWeight);
      if (this.free(peer, nowMs)) return peer;
      this.misses++;
    }
    return this.roundRobin(nowMs);
  }

  private byRing(nowMs: number): UpstreamPeer | null {
    const { ring } = this.of;
    if (ring === null || ring.hashes.length === 0) return null;
    if (this.point < 0) this.point = findPoint(ring, crc32(this.key));
    // Servers already checked; their other points are skipped.
    const passed = new Set<string>();
    for (let steps = 0; steps < ring.servers.length; steps++) {
      const addr = ring.servers[this.point % ring.servers.length];
      if (!passed.has(addr)) {
        const peer = this.heaviest(this.group.peers, nowMs, (candidate) => candidate.server.addr === addr);
        if (peer !== null) return peer;
        passed.add(addr);
      }
      this.point++;
    }
    return null;
  }

  /**
   * Draws two peers by weight and picks the one with fewer connections relative to weight. The first wins a tie, which
   * preserves the weighting.
   */
  private byChance(nowMs: number): UpstreamPeer | null {
    const { group } = this;
    if (group.peers.length < 2) return this.roundRobin(nowMs);
    let first: UpstreamPeer | null = null;
    while (this.misses <= MOST_TRIES) {
      const peer = atWeight(group, Math.floor(this.random() * group.totalWeight));
      if (peer !== first && this.free(peer, nowMs)) {
        if (first === null) first = peer;
        else return this.load(peer, first, nowMs) < this.load(first, peer, nowMs) ? peer : first;
      } else this.misses++;
    }
    // No second peer was drawn: use the first, or round robin if there was none.
    return first ?? this.roundRobin(nowMs);
  }
}

/** The peer whose share of the total weight contains `w`. */
function atWeight(group: PeerGroup, w: number): UpstreamPeer {
  let last = group.peers[0];
  for (const peer of group.peers) {
    last = peer;
    if (w < peer.server.weight) return peer;
    w -= peer.server.weight;
  }
  return last;
}
