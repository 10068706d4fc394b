// The checks that every message passes before it is routed, whatever its source. Begin with pipeline.ts, which has them
// in order.
// A source describes itself as a Submitter, gets a Clearance for a topic, and submits each message with that. It may
// keep the Clearance until rights or policies change. admit() never throws, reports its own drops, and delivers nothing
// unless it returns `accepted`.

import type { Access, Identity } from '../../auth/auth.ts';
import type { DropCause } from '../../base/drops.ts';
import type { Origin, Publication } from '../../mqtt/message.ts';
import type { Deferred, PublishOutcome, Rejected } from '../../mqtt/outcome.ts';
import type { Qos } from '../../mqtt/packet.ts';
import type { BoxView } from '../broker.ts';
import type { TopicPlan } from '../policy/policy.ts';
import type { Route } from '../router/router.ts';

/** Who publishes, as far as the steps for a topic need to know. */
export interface Submitter {
  readonly identity: Identity;
  /** Its permissions; null if it may publish anywhere. */
  access(): Pick<Access, 'authorizer' | 'vouches'> | null;
  /** What the policies make of its topics; null if they are final. */
  readonly policy: { plan(topic: string): TopicPlan | null } | null;
  /** It left the message behind, so its user must still exist. */
  readonly absent: boolean;
  /** Absent for a client. */
  readonly origin?: Origin;
  /** It gets a notice before a batch is refused because of the disk. */
  readonly notified?: boolean;
}

/** Learns who publishes what. Sources cache their clearances, so it is not called for each message. */
export interface TrafficWitness {
  /** @param topic as published */
  published(submitter: Submitter, topic: string, qos: Qos, retain: boolean): void;
  /** An NNG bridge has received the frame bytes[start, end), whose head it has not seen lately. */
  received(submitter: Submitter, bytes: Uint8Array, start: number, headEnd: number, end: number): void;
}

/** The verdict on one publisher and topic. */
export interface Clearance {
  readonly rejection: Rejected | null;
  /** null if the topic is used as it is, with no checks and no delay. */
  readonly plan: TopicPlan | null;
  /** With a plan: the topic as published. */
  readonly asked?: string;
  /** If the plan says to unpack: the publisher, whose rights apply to the messages of the batch. */
  readonly batchOf?: Submitter;
}

/**
 * What a source can do about a failure.
 * - `none`: nothing, or only close the connection. A message that cannot be retained is still delivered.
 * - `tells`: report the reason to the publisher. A message that cannot be retained is rejected.
 * - `resends`: as `none`, but it keeps the message after `later`, which is therefore not a drop.
 */
export type Recourse = 'none' | 'tells' | 'resends';

/** Where a source caches a topic's route. */
export interface RouteSlot {
  route: Route | null;
  /** The slot serves one message only, so the router need not cache the route either. */
  readonly transient?: boolean;
}

export interface PathStep {
  readonly stage: 'rewrite' | 'rights' | 'checks' | 'delay' | 'admission' | 'receiver';
  /** `withheld`: subscribed, but may not read the topic. `nobody`: there is no receiver at all. */
  readonly result: 'passed' | 'rejected' | 'later' | 'sent' | 'queued' | 'taken' | 'dropped' | 'withheld' | 'nobody';
  /** The receiver, named as in base/drops.ts. */
  readonly party: string;
  readonly reason: DropCause | null;
  readonly detail: string;
  /** The start of the frame sent to an NNG peer. */
  readonly frame: Uint8Array | null;
}

/** What became of one message. Texts and bytes are cut to a bounded length. */
export interface MessagePath {
  readonly time: number;
  readonly source: string;
  /** As published. */
  readonly topic: string;
  /** null for a drop outside admission and routing: an unmatched frame, a message that expired in a queue. */
  readonly message: {
    readonly qos: Qos;
    readonly retain: boolean;
    readonly bytes: number;
    readonly start: Uint8Array;
  } | null;
  readonly outcome: PublishOutcome['kind'] | 'dropped';
  readonly steps: readonly PathStep[];
  /** Receivers left out of `steps`. */
  readonly omitted: number;
}

/** Selects messages to follow, and takes their paths. Must not throw or publish. */
export interface PathWatch {
  /** null = any topic, except the gateway's own values. */
  readonly topicFilter: string | null;
  /** One of them must be the source or a subscriber; null = anybody. */
  readonly parties: readonly string[] | null;
  /** Asked for each selected message; false skips it. */
  hasRoom(): boolean;
  take(path: MessagePath): void;
}

export interface BatchUnpacker {
  /**
   * Unpacks a batch ahead of admit(), for a source that must have its outcome at once. Returns a promise for when to
   * call once more, or null if admit() can follow.
   */
  prepare(batch: Publication, submitter: Submitter, recourse: Recourse): Promise<void> | null;
  /** Called by admit(). A batch that is not accepted may have been published in part, which its repeat leaves out. */
  unpack(batch: Publication, submitter: Submitter, recourse: Recourse): PublishOutcome;
  boxes(): BoxView[];
}

export interface Admitter {
  /** null until topics.unpack is set. */
  unpacker: BatchUnpacker | null;
  witness: TrafficWitness | null;
  /** Sees each message that is refused for lack of room. */
  onNoRoom: ((publication: Publication) => void) | null;
  /** The clearances of a topic without a plan. Sources compare with them to cache a verdict as one bit. */
  readonly allowed: Clearance;
  readonly denied: Clearance;
  /** For a message whose permission check kept failing. */
  readonly undecided: Clearance;
  /**
   * The largest payload that may skip admit() in a run of QoS 0 messages without RETAIN whose clearance is `allowed`;
   * -1 while every message must pass it.
   */
  readonly runPayloadBytes: number;
  /** The steps for a topic. The promise rejects if no source of permissions could decide. */
  clear(submitter: Submitter, topic: string, qos: Qos, retain: boolean): Clearance | Promise<Clearance>;
  /**
   * The steps for a message, then routing. Call within a turn.
   * @param publication its topic is the plan's, if there is a plan
   */
  admit(publication: Publication, clearance: Clearance, recourse: Recourse, slot: RouteSlot | null): PublishOutcome;
  /** Why admit() would fail now, or null. Delivers and reports nothing, but runs the checks of the payload. */
  check(publication: Publication, clearance: Clearance, recourse: Recourse): Rejected | Deferred | null;
  /** Why admit() would find no room for the message, or null. Runs no checks of the payload. */
  refusal(publication: Publication, clearance: Clearance): DropCause | null;
  /** Reports paths to `watch` until the returned function is called. */
  follow(watch: PathWatch): () => void;
  /** Counts and reports a failure of `count` messages (default 1) that do not reach admit(). */
  fail<F extends Rejected | Deferred>(publication: Publication, failure: F, recourse: Recourse, count?: number): F;
}
