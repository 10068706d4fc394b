// Remembers each client's last server (`sticky` of a pool). Keyed by the client id, for example; unused entries expire.
// Made by pool.ts. Bounded: the least recently used entry is evicted first. Survives reloads, not restarts. Source:
// HAProxy, stick-table and stick on.
import { boundedKey } from '../../../core/base/text/brief.ts';

interface Entry {
  /** The server's address. */
  address: string;
  /** Connections that are open. */
  open: number;
  /** Expiry in monotonic ms; applies only while no connection is open. */
  untilMs: number;
}

export class StickyTable {
  expireMs: number;
  most: number;
  /** Least recently used first. */
  private readonly entries = new Map<string, Entry>();

  constructor(expireMs: number, most: number) {
    this.expireMs = expireMs;
    this.most = most;
  }

  get size(): number {
    return this.entries.size;
  }

  /** The server's address; null if unknown or expired. */
  find(name: string, nowMs: number): string | null {
    const key = boundedKey(name);
    const entry = this.entries.get(key);
    if (entry === undefined) return null;
    if (entry.open > 0 || nowMs < entry.untilMs) return entry.address;
    this.entries.delete(key);
    return null;
  }

  /** Records a connection to this server. */
  enter(name: string, address: string, nowMs: number): void {
    const key = boundedKey(name);
    const entry = this.entries.get(key) ?? { address, open: 0, untilMs: 0 };
    this.entries.delete(key);
    this.entries.set(key, entry);
    entry.address = address;
    entry.open++;
    this.bound(nowMs);
  }

  /** Records a disconnect and restarts the expiry. */
  leave(name: string, nowMs: number): void {
    const key = boundedKey(name);
    const entry = this.entries.get(key);
    if (entry === undefined) return;
    entry.open = Math.max(0, entry.open - 1);
    entry.untilMs = nowMs + this.expireMs;
    this.entries.delete(key);
    this.entries.set(key, entry);
  }

  private bound(nowMs: number): void {
    for (const [key, { open, untilMs }] of this.entries) {
      const isOver = open === 0 && untilMs <= nowMs;
      if (!isOver && this.entries.size <= this.most) return;
      this.entries.delete(key);
    }
  }
}
