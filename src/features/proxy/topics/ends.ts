// State shared by the parts of a split session: servers, client output and counters.
import type { Cell } from '../../../core/base/metrics.ts';
import type { Version } from '../../../core/mqtt/packet.ts';
import { NOT_AUTHORIZED, QUOTA_EXCEEDED, UNSPECIFIED_ERROR } from '../../../core/mqtt/reason.ts';
import type { ProxyOptions } from '../proxy.ts';
import type { Deliveries } from './deliveries.ts';
import type { ClientMemory } from './held.ts';
import type { Leg } from './leg.ts';
import type { UpstreamTable } from './table.ts';

/** Counters of a proxy with `topics`. */
export interface TopicCells {
  /** Open sessions with servers. */
  readonly sessions: Cell;
  /** Sessions lost while the client was connected. */
  readonly lost: Cell;
  /** PUBLISH and SUBSCRIBE packets not forwarded to any server. */
  readonly refused: Cell;
  /** Messages of a server on topics that belong to another upstream. */
  readonly foreign: Cell;
}

export interface Ends {
  readonly version: Version;
  readonly options: ProxyOptions;
  readonly table: UpstreamTable;
  readonly cells: TopicCells;
  readonly held: ClientMemory;
  readonly deliveries: Deliveries;
  /** The session with an upstream, opened on demand; null if the client is at its session limit. */
  leg(index: number): Leg | null;
  /** The sessions created so far. */
  legs(): readonly Leg[];
  /** Sends whole packets. */
  toClient(bytes: Buffer): void;
  /** Sends a range of a buffer, which must not change. */
  passToClient(bytes: Buffer, start: number, end: number): void;
  /** Sends a range of a buffer, which must not change. The leg must be ready. */
  passToServer(leg: Leg, bytes: Buffer, start: number, end: number): void;
  /** Call before writing anything else to a server. */
  flushToServers(): void;
  /** Disconnects the client because of an error. */
  close(code: number, reason: string): void;
  /** Ends the split session at one side's request. Servers get `disconnect`; without it they see a lost connection. */
  over(reason: string, disconnect: Buffer | null): void;
}

/** Why an upstream accepts nothing now, as a 5.0 reason code; 0 if it does or soon will. */
export function refusalOf(leg: Leg | null, lost: ProxyOptions['topicRouting']['lost']): number {
  if (leg === null) return QUOTA_EXCEEDED;
  if (leg.state === 'refused') return NOT_AUTHORIZED;
  if (leg.state === 'over' || (leg.state === 'down' && lost !== 'wait')) return UNSPECIFIED_ERROR;
  return 0;
}
