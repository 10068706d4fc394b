// The configured limits that sessions obey. Types only.

import type { OutboxLimits } from '../delivery/delivery.ts';
import type { Qos } from '../mqtt/packet.ts';
import type { RetainedLimits } from '../router/router.ts';

/** What clients may ask for. 0 = no limit, except where said. */
export interface SessionLimits {
  /** Bytes of a whole packet. */
  readonly maxPacketSize: number;
  /** Bytes of a payload; a publish with more is acknowledged and has no effect. */
  readonly maxPayloadSize: number;
  /** Bytes of a CONNECT, judged from its header. */
  readonly maxConnectSize: number;
  /** 0 = no aliases. */
  readonly maxTopicAlias: number;
  readonly keepaliveMultiplier: number;
  /** Seconds; 0 = whatever the client asks for. */
  readonly maxKeepaliveSeconds: number;
  /** Unacknowledged QoS 1 and 2 publishes of one client: the Receive Maximum it is told. */
  readonly maxAwaitingRel: number;
  readonly maxSessionExpiryMs: number;
  readonly maxQos: Qos;
  readonly retainAvailable: boolean;
  readonly wildcardAvailable: boolean;
  readonly sharedAvailable: boolean;
  readonly maxTopicLevels: number;
  /** What client ids have to begin with; '' = anything. */
  readonly clientIdPrefix: string;
  readonly maxSessions: number;
  /** Of one session, and of all together. */
  readonly maxSubscriptions: number;
  readonly maxTotalSubscriptions: number;
  readonly retained: RetainedLimits;
  readonly sendTimeoutMs: number;
  /** A retained message reaches a new subscription only while its publisher may still write the topic. */
  readonly checkRetainSource: boolean;
  /** A client id whose session is another user's: refused, or continued by whoever is let in with it. */
  readonly sessionOwner: 'user' | 'client_id';
  /** New connections a second over all listeners. */
  readonly maxConnectRate: number;
  /** Connections that have not been let in yet. */
  readonly maxPendingConnections: number;
  /** Bytes of unsent output and queued messages of all clients together, above which publishers are slowed down. */
  readonly memoryBudget: number;
  /** Bytes of sessions, subscriptions and retained messages together; above it the newest is refused. */
  readonly keptBudget: number;
  /** Filters of one client that may match one topic. */
  readonly maxMatching: number;
  /** Bytes for the last message of each topic; none are kept without it. */
  readonly lastValueBytes?: number;
  readonly outbox: OutboxLimits;
}
