// Answers the packets of MQTT clients, and keeps their sessions. A Connection carries bytes, a Client adds MQTT, and a
// Session outlives both. Begin with client.ts, which passes each packet to the phase that the connection is in:
//
//   CONNECT -> authenticate -> [AUTH ...] -> open -> PUBLISH, SUBSCRIBE, ... -> DISCONNECT, loss -> session stays, ends
//                 \-> refused: CONNACK, close       \-> ProtocolError: (5.0) DISCONNECT, will, close
import type { Absentees, Identity } from '../../auth/auth.ts';
import type { Slab } from '../../base/bytes/slab.ts';
import type { BlockPool } from '../../base/bytes/writer.ts';
import type { Clock } from '../../base/clock.ts';
import type { Drops } from '../../base/drops.ts';
import type { Budget } from '../../base/flow/budget.ts';
import type { Held } from '../../base/flow/held.ts';
import type { Ledger } from '../../base/flow/ledger.ts';
import type { Pace } from '../../base/flow/pace.ts';
import type { Turn } from '../../base/flow/turn.ts';
import type { Denials } from '../../base/log/denials.ts';
import type { Log } from '../../base/log/log.ts';
import type { SharedAckDelay } from '../../mqtt/ack-delay.ts';
import type { Origin } from '../../mqtt/message.ts';
import type { AbsentRoom } from '../../queue/queue.ts';
import type { Journal } from '../../store/store.ts';
import type { Admitter } from '../admission/admission.ts';
import type { BrokerEvent } from '../broker.ts';
import type { Alter, DeliveryStats, MakeOutbox, Sent, SharedHandover } from '../delivery/delivery.ts';
import type { Policies, Quotas } from '../policy/policy.ts';
import type { Router } from '../router/router.ts';
import type { Caps } from './caps.ts';
import type { ConnectAttempts } from './connect/attempts.ts';
import type { Contests } from './connect/contest.ts';
import type { IntakeBuffer } from './intake.ts';
import type { SessionLimits } from './limits.ts';
import type { Delayed } from './publish/delayed.ts';
import type { Exclusives } from './subscribe/exclusive.ts';

export type { SessionLimits } from './limits.ts';

/** Counters for the inbound path, updated in place; broker/ exposes them as metrics. */
export interface SessionStats {
  connects: number;
  refused: number;
  disconnects: number;
  takeovers: number;
  protocolErrors: number;
  received: number;
  receivedBytes: number;
  /** Published through REST or by the embedding program. */
  receivedApi: number;
  bytesIn: number;
  deniedPublish: number;
  tooLargePublish: number;
  deniedSubscribe: number;
  deniedWill: number;
  rewrittenPublish: number;
  rewrittenSubscribe: number;
  /** Publishes discarded because a policy produced an invalid topic. */
  misplacedPublish: number;
  expiredSessions: number;
  duplicatesQos2: number;
  connected: number;
  /** How often one client's input blocked the event loop for more than 50 ms. */
  held: number;
}

export function newSessionStats(): SessionStats {
  return {
    connects: 0,
    refused: 0,
    disconnects: 0,
    takeovers: 0,
    protocolErrors: 0,
    received: 0,
    receivedBytes: 0,
    receivedApi: 0,
    bytesIn: 0,
    deniedPublish: 0,
    tooLargePublish: 0,
    deniedSubscribe: 0,
    deniedWill: 0,
    rewrittenPublish: 0,
    rewrittenSubscribe: 0,
    misplacedPublish: 0,
    expiredSessions: 0,
    duplicatesQos2: 0,
    connected: 0,
    held: 0,
  };
}

/** State shared by all clients of a broker. */
export interface Core {
  readonly clock: Clock;
  readonly turn: Turn;
  readonly pool: BlockPool;
  /** The shared read buffer. */
  readonly intake: IntakeBuffer;
  /** Payloads of messages that are kept. */
  readonly slab: Slab;
  readonly log: Log;
  readonly journal: Journal;
  readonly router: Router;
  /** The only way to the router for a new message. */
  readonly admission: Admitter;
  readonly drops: Drops;
  /** Replaced on reload; do not cache. */
  limits: SessionLimits;
  readonly stats: SessionStats;
  readonly delivery: DeliveryStats;
  readonly makeOutbox: MakeOutbox;
  readonly budget: Budget;
  /** How full the room for the messages of absent sessions is. */
  readonly absentRoom: () => AbsentRoom;
  /** Authorization of offline clients. */
  readonly absentees: Absentees;
  /** Memory accounting. */
  readonly ledger: Ledger;
  /** Fair scheduling on the event loop. */
  readonly pace: Pace;
  readonly handovers: SharedHandover;
  /** Memory of publishes with pending acknowledgements. */
  readonly held: Held;
  /** How long the first messages of connections, and the CONNACKs of stored sessions, may wait for a commit. */
  readonly newConnections: SharedAckDelay;
  /** Counts refusals caused by limits. */
  readonly caps: Caps;
  readonly denials: Denials;
  /** Logs it, with the rule. */
  readonly deniedPublish: (origin: Origin, topic: string) => void;
  /** Client ids that several programs seem to use. */
  readonly contests: Contests;
  readonly attempts: ConnectAttempts;
  /** Topic and payload policies, or null. Replaced on reload. */
  policies: Policies | null;
  /** Client quotas, or null. Replaced on reload. */
  quotas: Quotas | null;
  /** Optional hook that alters each message sent to a client. */
  readonly alterFor: ((identity: Identity) => Alter) | null;
  /** Optional hook notified of each message written to a client. */
  readonly sentFor: ((identity: Identity) => Sent) | null;
  /** Pending delayed messages. */
  readonly delayed: Delayed;
  /** Holders of exclusive subscriptions. */
  readonly exclusives: Exclusives;
  /** Shared subscriptions of sessions whose user has been removed. */
  suspendedShares: number;
  readonly emit: (event: BrokerEvent) => void;
}
