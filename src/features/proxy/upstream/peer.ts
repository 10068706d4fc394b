// One resolved address of a pool's server, with its balancing, failure and health state. Survives reloads and lookups
// while server and address are unchanged. Source: NGINX, ngx_stream_upstream_round_robin (effective weight, fails,
// checked, accessed).
import { urlHost } from '../../../core/base/net/url.ts';
import type { PeerView, ServerOptions } from '../proxy.ts';

export class UpstreamPeer {
  server: ServerOptions;
  /** The address to dial, resolved if the server is a name. "" for a Unix socket. */
  readonly host: string;
  /** Connections open and being opened. */
  conns = 0;
  /** Total connections opened. */
  served = 0;
  /** Failures that currently count toward max_fails. */
  fails = 0;
  /** Monotonic ms of the last failure. */
  accessedMs = Number.NEGATIVE_INFINITY;
  /** Monotonic ms of the last failure, or of the first choice after fail_timeout had passed. */
  checkedMs = Number.NEGATIVE_INFINITY;
  currentWeight = 0;
  /** Lowered by failures; recovers by one per selection round. */
  effectiveWeight: number;
  /** The result of active health checks. */
  healthy = true;
  /** It has not passed a check yet, and another peer has. */
  onProbation = false;
  draining = false;
  /** Monotonic ms when slow start began after a recovery; -1 = not in slow start. */
  slowSinceMs = -1;
  /** No longer in the configuration or the DNS result: no new connections, no checks. */
  removed = false;
  lastError: string | null = null;
  /** The last attempt to connect has failed. This is only shown; `fails` decides whether it is selected. */
  failing = false;
  /** Where this server was defined. */
  readonly from: PeerView['from'];
  metadata: PeerView['metadata'] = {};

  constructor(server: ServerOptions, host: string, from: PeerView['from'] = 'config') {
    this.server = server;
    this.host = host;
    this.from = from;
    this.effectiveWeight = server.weight;
  }

  /** For logs and display: "10.0.0.1:1883", "unix:/path". */
  get address(): string {
    const { path, port } = this.server;
    if (path !== null) return `unix:${path}`;
    return `${urlHost(this.host)}:${port}`;
  }

  /** Whether it is currently suspended after max_fails failures. */
  resting(nowMs: number): boolean {
    const { maxFails, failTimeoutMs } = this.server;
    return maxFails > 0 && this.fails >= maxFails && nowMs - this.checkedMs <= failTimeoutMs;
  }

  /** Whether it may be selected. `single`: it is the only peer, so its failures do not count. */
  usable(nowMs: number, single: boolean): boolean {
    const { down, maxConns } = this.server;
    if (down || this.draining || !this.healthy || this.onProbation || this.removed) return false;
    if (maxConns > 0 && this.conns >= maxConns) return false;
    return single || !this.resting(nowMs);
  }

  /** The current weight, which ramps up during slow start. */
  weightNow(nowMs: number, slowStartMs: number): number {
    if (this.slowSinceMs < 0) return this.effectiveWeight;
    const share = (nowMs - this.slowSinceMs) / slowStartMs;
    if (!(share < 1)) {
      this.slowSinceMs = -1;
      return this.effectiveWeight;
    }
    return this.effectiveWeight * Math.max(share, 0.01);
  }

  /** Records a selection as one more connection. */
  chosen(nowMs: number): void {
    this.conns++;
    if (nowMs - this.checkedMs > this.server.failTimeoutMs) this.checkedMs = nowMs;
  }

  /** Counts a failure toward max_fails. */
  countFailure(nowMs: number): void {
    const { maxFails, weight } = this.server;
    this.fails++;
    this.accessedMs = nowMs;
    this.checkedMs = nowMs;
    if (maxFails > 0) this.effectiveWeight = Math.max(0, this.effectiveWeight - Math.floor(weight / maxFails));
  }

  private state(nowMs: number, single: boolean): PeerView['state'] {
    if (this.server.down) return 'down';
    if (this.draining) return 'draining';
    if (!this.healthy) return 'unhealthy';
    if (!single && this.resting(nowMs)) return 'resting';
    return this.failing ? 'failing' : 'up';
  }

  view(nowMs: number, single: boolean): PeerView {
    const state = this.state(nowMs, single);
    const { addr, weight, backup } = this.server;
    const { address, conns, served, fails, lastError, from, metadata } = this;
    return {
      server: addr,
      from,
      metadata,
      address,
      weight,
      backup,
      state,
      connections: conns,
      served,
      fails,
      lastError,
    };
  }
}
