// SEAM of session/: handles the packets of clients and keeps their sessions. broker/ builds a Core and hands
// connections to Client (client.ts). A Connection is bytes, a Client adds MQTT, a Session outlives both.
//
//   CONNECT -> authenticate -> [AUTH ...] -> open -> PUBLISH, SUBSCRIBE, ... -> DISCONNECT, loss -> session stays, ends
//                 \-> refused: CONNACK, close       \-> ProtocolError: (5.0) DISCONNECT, will, close
//
// Map (made by `make docs`):
//   bad-packet.ts    Names a packet that has ended the connection of a client, in the log and among the drops
//   caps.ts          Counts and logs refusals caused by global limits
//   clean-wills.ts   Keeps the wills of sessions that are not stored through a crash
//   client.ts        One MQTT connection: dispatches each packet to its current phase
//   denials.ts       Counts and logs what the rights deny a client, with the rule that decided
//   expiry-limit.ts  Ends the absent sessions that were granted more than today's max_session_expiry
//   intake.ts        The read buffer shared by all connections of a broker
//   limits.ts        The configured limits that sessions obey
//   origin.ts        The client identity stored with messages and sessions, for offline authorization
//   peer.ts          The connection interfaces for the rest of session/
//   quotas.ts        The quota scopes that a session counts towards (policy/policy.ts)
//   reader.ts        Splits a connection's input into packets, in order
//   registry.ts      A broker's sessions by client id: opening, disconnect handling and expiry
//   served.ts        An admitted client's state: session, pending acknowledgements and packet handlers
//   shutdown.ts      The end of all connections at an orderly stop
//   stall.ts         Handles a client that does not read its output
//   state.ts         One session: the MQTT state of a client id, connected or not
//   verdicts.ts      Per-client caches of authorizer verdicts, which replace rule evaluation with a lookup
//   weight.ts        Memory estimates for sessions and connections, and their limits
//   wills.ts         Wills from disconnect until published or cancelled: delay, authorization, persistence
// connect/
//   attempts.ts      Keeps the connections of one client in their order
//   checks.ts        CONNECT checks that run before any takeover; each returns a refusal or null
//   connack.ts       Encodes CONNACK for accepted and refused clients
//   connect.ts       CONNECT as an array of named steps: read CONNECT_STEPS from top to bottom
//   contest.ts       Detects clients that share a client id and keep disconnecting each other
//   enhanced.ts      Enhanced authentication of one client (MQTT 5.0 section 4.12)
//   first-packet.ts  Reads a connection's first packet, for engines that parse the rest themselves
//   opening.ts       Opens a client's session: takeover, lookup or creation, and expiry
//   phase.ts         Admits a connecting client: runs the steps of connect.ts and sends any refusal
// publish/
//   acks.ts        Acknowledges a client's QoS 1 and 2 publishes
//   delayed.ts     Delayed messages ($delayed/<seconds>/<topic>)
//   exchanges.ts   The receiving side of QoS 2: a session's packet ids that await PUBREL
//   named.ts       Resolves the topic of each PUBLISH on a connection, by bytes or alias, and caches its clearance
//   publish.ts     Handles a client's PUBLISH: decodes it, submits it to admission/ and acknowledges it
//   run.ts         A run: consecutive QoS 0 PUBLISH packets with the same targets, delivered in one piece
//   throttle.ts    Rate-limits one client's publishes according to its quotas
//   unreleased.ts  Packet Identifiers of a session's incoming QoS 2 messages that await PUBREL
// subscribe/
//   automatic.ts      Automatic subscriptions on connect (topics.auto_subscribe)
//   exclusive.ts      Exclusive subscriptions: $exclusive/<filter> is granted to one session at a time
//   reconcile.ts      Brings a session's subscriptions in line with the present users, rights and rewrite rules
//   retained.ts       Finds the retained messages for a new subscription and checks their publishers' rights
//   suback.ts         Sends SUBACK and UNSUBACK (MQTT 5.0 and 3.1.1 sections 3.9 and 3.11)
//   subscribe.ts      SUBSCRIBE and UNSUBSCRIBE: grants filters and finds their retained messages
//   subscriptions.ts  Adds and removes a session's subscriptions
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
  bytesOut: number;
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
    bytesOut: 0,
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
