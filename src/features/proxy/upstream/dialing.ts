// Dials the servers of a pool in turn until one accepts. Called by relay.ts. Every outcome is reported to the pool; a
// client that disconnects meanwhile does not count as a server failure. Source: NGINX, proxy_next_upstream of
// ngx_stream_proxy_module (only while connecting).
import type { Clock } from '../../../core/base/clock.ts';
import type { Connection } from '../../../core/transport/transport.ts';
import type { Facts } from '../connect/facts.ts';
import type { ProxyOptions } from '../proxy.ts';
import { outOfDescriptors } from './own-fault.ts';
import type { UpstreamPeer } from './peer.ts';
import type { Pool } from './pool.ts';

export interface Reached {
  readonly server: Connection;
  /** Call once when the connection ends, to remove it from the peer's count. */
  readonly release: () => void;
}

export class Dialing {
  /** Addresses that were tried, in order. */
  readonly tried: string[] = [];
  /** Dialing failed because this process ran out of file descriptors, not because of the servers. */
  outOfDescriptors = false;
  private readonly pool: Pool;
  private readonly client: Connection;
  private readonly clock: Clock;
  private abort: AbortController | null = null;
  private given = false;

  constructor(pool: Pool, client: Connection, clock: Clock) {
    this.pool = pool;
    this.client = client;
    this.clock = clock;
  }

  /** null = no server can be reached, or the client has gone. Never rejects. */
  async reach(facts: Facts, options: Pick<ProxyOptions, 'connectTimeoutMs' | 'nextUpstream'>): Promise<Reached | null> {
    const { nextUpstream, connectTimeoutMs } = options;
    const selection = this.pool.select(facts);
    const beganMs = this.clock.mono();
    const most = nextUpstream.tries === 0 ? selection.tries : Math.min(nextUpstream.tries, selection.tries);
    for (let tries = 0; tries < most && !this.given && !this.outOfDescriptors; tries++) {
      const nowMs = this.clock.mono();
      if (tries > 0 && nextUpstream.timeoutMs > 0 && nowMs - beganMs >= nextUpstream.timeoutMs) break;
      const peer = selection.next(nowMs);
      if (peer === null) break;
      this.tried.push(peer.address);
      const server = await this.dial(peer, connectTimeoutMs);
      if (server !== null) return { server, release: this.pool.join(peer, facts) };
    }
    return null;
  }

  /** Aborts dialing because the client has disconnected. */
  giveUp(): void {
    this.given = true;
    this.abort?.abort();
  }

  private async dial(peer: UpstreamPeer, timeoutMs: number): Promise<Connection | null> {
    const { pool } = this;
    this.abort = new AbortController();
    try {
      const server = await pool.dial(peer, timeoutMs, this.client, this.abort.signal);
      pool.connected(peer);
      if (!this.given) return server;
      server.destroy();
      pool.release(peer);
    } catch (error) {
      if (this.given) pool.release(peer);
      else {
        pool.failed(peer, error);
        this.outOfDescriptors = outOfDescriptors(error);
      }
    } finally {
      this.abort = null;
    }
    return null;
  }
}
