// What the relays and sessions of a proxy need from it: pools, counters and shared state. Implemented by entrance.ts.
import type { Cell } from '../../core/base/metrics.ts';
import type { Limits } from './connect/verdict.ts';
import type { InspectCells } from './inspect/inspect.ts';
import type { ProxyParts } from './proxy.ts';
import type { TopicCells } from './topics/ends.ts';
import type { SplitSessions } from './topics/split-sessions.ts';
import type { Pool } from './upstream/pool.ts';

export interface ProxyCells {
  readonly accepted: Cell;
  readonly active: Cell;
  readonly rewritten: Cell;
  readonly bytesIn: Cell;
  readonly bytesOut: Cell;
  readonly filtered: InspectCells;
  readonly topics: TopicCells;
}

export interface ProxyHome extends Limits {
  readonly parts: ProxyParts;
  readonly cells: ProxyCells;
  readonly splitSessions: SplitSessions;
  pool(name: string): Pool | undefined;
  /** Counts a server's response to CONNECT. */
  connackSeen(reasonCode: number): void;
  /** Logs a client that does not start with CONNECT. */
  strangerSeen(remote: string, bytes: Buffer): void;
  /** Reports a client that was refused for lack of file descriptors. */
  outOfDescriptors(): void;
}
