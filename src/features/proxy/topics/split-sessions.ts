// State shared by the clients of a proxy with `topics`. Holds the memory budget, connected client ids, unfinished
// deliveries of offline clients and the servers' announced limits. A client id is taken over here once the server has
// accepted the new connection, so that the old one does not compete for it.
import type { Properties } from '../../../core/mqtt/property.ts';
import type { OpenDelivery } from './deliveries.ts';
import type { ProxyBudget } from './held.ts';

/** Maximum deliveries kept for offline clients; the oldest clients are evicted first. */
const REMEMBERED = 100_000;

interface Remembered {
  readonly upstreams: string;
  readonly deliveries: readonly OpenDelivery[];
}

export interface Taken {
  takenOver(): void;
}

export class SplitSessions {
  readonly budget: ProxyBudget = { usedBytes: 0 };
  private readonly connected = new Map<string, Taken>();
  private readonly remembered = new Map<string, Remembered>();
  private rememberedCount = 0;
  private readonly limits = new Map<string, Properties>();

  /** Registers a connected client and ends any other connection with the same key. */
  enter(key: string, one: Taken): void {
    const other = this.connected.get(key);
    this.connected.set(key, one);
    if (other !== undefined && other !== one) other.takenOver();
  }

  leave(key: string, one: Taken): void {
    if (this.connected.get(key) === one) this.connected.delete(key);
  }

  /** Stores the unfinished deliveries of a client with a persistent session. */
  remember(key: string, upstreams: readonly string[], deliveries: readonly OpenDelivery[]): void {
    if (deliveries.length === 0) return;
    this.recall(key, upstreams);
    this.remembered.set(key, { upstreams: upstreams.join('\0'), deliveries });
    this.rememberedCount += deliveries.length;
    for (const [oldest, { deliveries: gone }] of this.remembered) {
      if (this.rememberedCount <= REMEMBERED) break;
      this.remembered.delete(oldest);
      this.rememberedCount -= gone.length;
    }
  }

  /** Removes and returns the stored deliveries. */
  recall(key: string, upstreams: readonly string[]): readonly OpenDelivery[] {
    const found = this.remembered.get(key);
    if (found === undefined) return [];
    this.remembered.delete(key);
    this.rememberedCount -= found.deliveries.length;
    return found.upstreams === upstreams.join('\0') ? found.deliveries : [];
  }

  /** Caches an upstream's CONNACK properties, for clients that get their CONNACK before it is dialed. */
  learn(upstream: string, properties: Properties | null): void {
    this.limits.set(upstream, properties ?? {});
  }

  known(upstream: string): Properties {
    return this.limits.get(upstream) ?? {};
  }

  /** Before 5.0, servers announce no size limit. Limits learned through other clients still avoid buffering. */
  largestKnown(upstreams: readonly string[], maxPacketBytes: number): number {
    const limits = upstreams.map((name) => this.known(name).maximumPacketSize ?? maxPacketBytes);
    return Math.min(maxPacketBytes, Math.max(...limits));
  }
}
