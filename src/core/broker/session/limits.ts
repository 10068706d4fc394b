// The configured limits that sessions obey.

import type { Qos } from '../../mqtt/packet.ts';
import type { OutboxLimits } from '../delivery/delivery.ts';
import type { RetainedLimits } from '../router/router.ts';

/** Limits on clients. 0 = no limit, unless noted. */
export interface SessionLimits {
  /** Bytes of a whole packet. */
  readonly maxPacketSize: number;
  /** Payload bytes; a larger publish is acknowledged and dropped. */
  readonly maxPayloadSize: number;
  /** Bytes of a CONNECT, checked from its header. */
  readonly maxConnectSize: number;
  /** 0 = no aliases. */
  readonly maxTopicAlias: number;
  readonly keepaliveMultiplier: number;
  /** Seconds; 0 = whatever the client asks for. */
  readonly maxKeepaliveSeconds: number;
  /** Unacknowledged QoS 1 and 2 publishes per client; advertised as Receive Maximum. */
  readonly maxAwaitingRel: number;
  readonly maxSessionExpiryMs: number;
  /** A session that has been absent this long ends when its room is needed (overdue.ts); absent = none does. */
  readonly overdueMs?: number;
  readonly maxQos: Qos;
  readonly retainAvailable: boolean;
  readonly wildcardAvailable: boolean;
  readonly sharedAvailable: boolean;
  readonly maxTopicLevels: number;
  /** Required client id prefix; '' = none. */
  readonly clientIdPrefix: string;
  readonly maxSessions: number;
  /** Per session, and in total. */
  readonly maxSubscriptions: number;
  readonly maxTotalSubscriptions: number;
  readonly retained: RetainedLimits;
  readonly sendTimeoutMs: number;
  /** A retained message reaches a new subscription only while its publisher may still write the topic. */
  readonly checkRetainSource: boolean;
  /** Whether only a session's own user may resume it, or any admitted client with its client id. */
  readonly sessionOwner: 'user' | 'client_id';
  /** New connections per second, across all listeners. */
  readonly maxConnectRate: number;
  /** Connections awaiting admission. */
  readonly maxPendingConnections: number;
  /** Bytes of unsent output and queued messages of all clients together, above which publishers are slowed down. */
  readonly memoryBudget: number;
  /** Total bytes of sessions, subscriptions and retained messages; above this, new ones are refused. */
  readonly keptBudget: number;
  /** Filters of one client that may match one topic. */
  readonly maxMatching: number;
  /** Bytes for the last message of each topic; none are kept without it. */
  readonly lastValueBytes?: number;
  /** How many topics have their names and routes cached, and their messages counted. Read at the start. */
  readonly cachedTopics?: number;
  readonly outbox: OutboxLimits;
}

/** Session Expiry Interval that means never (MQTT 5.0 section 3.1.2.11.2). */
export const NEVER = 0xffff_ffff;

/** A Session Expiry Interval, lowered to the configured maximum. */
export function capExpiry(limits: SessionLimits, seconds: number): number {
  const most = limits.maxSessionExpiryMs === 0 ? NEVER : Math.floor(limits.maxSessionExpiryMs / 1000);
  return Math.min(seconds, most);
}
