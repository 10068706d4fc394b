// The admission pipeline: every check between a source and the router, in order. One per broker, for both engines.
//
//   clear(), per publisher and topic:  valid topic -> rewrite, mount point, delay -> levels -> rights
//   admit(), per message:              MESSAGE_STEPS -> room with the receivers -> route -> commit
//
// A new check of messages is one more entry in MESSAGE_STEPS. The usual outcomes are constants.

import type { Clock } from '../../base/clock.ts';
import { type DropCause, partyOf } from '../../base/drops.ts';
import { type Log, limitLog } from '../../base/log/log.ts';
import { brief } from '../../base/text/brief.ts';
import { isBatch } from '../../mqtt/codec/batch.ts';
import type { Publication } from '../../mqtt/message.ts';
import {
  accepted,
  BAD_BATCH,
  type Deferred,
  DISK_FULL,
  deferred,
  type PublishOutcome,
  type Rejected,
} from '../../mqtt/outcome.ts';
import type { Qos } from '../../mqtt/packet.ts';
import {
  IMPLEMENTATION_SPECIFIC_ERROR,
  NOT_AUTHORIZED,
  PAYLOAD_FORMAT_INVALID,
  QUOTA_EXCEEDED,
  RETAIN_NOT_SUPPORTED,
  SUCCESS,
  TOPIC_NAME_INVALID,
} from '../../mqtt/reason.ts';
import { exceedsLevels, isTopicName } from '../../mqtt/topic.ts';
import type { TopicPlan } from '../policy/policy.ts';
import type { Core } from '../session/session.ts';
import type {
  Admitter,
  BatchUnpacker,
  Clearance,
  PathWatch,
  Recourse,
  RouteSlot,
  Submitter,
  TrafficWitness,
} from './admission.ts';
import { Follower } from './follow.ts';

const DENIED: Rejected = { kind: 'rejected', reason: 'denied', reasonCode: NOT_AUTHORIZED };
const UNDECIDED: Rejected = { kind: 'rejected', reason: 'undecided', reasonCode: NOT_AUTHORIZED };
const INVALID_TOPIC: Rejected = { kind: 'rejected', reason: 'invalid-topic', reasonCode: TOPIC_NAME_INVALID };
const TOO_LARGE: Rejected = {
  kind: 'rejected',
  reason: 'payload-too-large',
  reasonCode: IMPLEMENTATION_SPECIFIC_ERROR,
};
const NO_RETAIN: Rejected = { kind: 'rejected', reason: 'retain-unavailable', reasonCode: RETAIN_NOT_SUPPORTED };
const BAD_PAYLOAD: Rejected = { kind: 'rejected', reason: 'payload-check', reasonCode: PAYLOAD_FORMAT_INVALID };
const BAD_PAYLOAD_SILENT: Rejected = { kind: 'rejected', reason: 'payload-check', reasonCode: SUCCESS };
const DELAYED_FULL: Rejected = { kind: 'rejected', reason: 'delayed-full', reasonCode: QUOTA_EXCEEDED };
const RETAINED_FULL: Rejected = { kind: 'rejected', reason: 'retained-full', reasonCode: QUOTA_EXCEEDED };
const STORE_FULL: Deferred = { kind: 'later', reason: 'store-full', reasonCode: QUOTA_EXCEEDED, ready: null };

const INVALID: Clearance = { rejection: INVALID_TOPIC, plan: null };

/** A rejection is logged at most this often. */
const LOG_MS = 10_000;
/** Maximum length of a topic in the log. */
const SHOWN = 256;

/** Returns the outcome, or null to go on with the next step. */
type Step = (core: Core, publication: Publication, plan: TopicPlan | null, recourse: Recourse) => PublishOutcome | null;

/** They run only for a message that has a plan, RETAIN or a payload over the limit: see isPlain(). */
const MESSAGE_STEPS: readonly Step[] = [payloadSize, packedBatch, retainAvailable, payloadChecks, delay, retainedRoom];

function payloadSize({ limits }: Core, { payloadStart, payloadEnd }: Publication): Rejected | null {
  return limits.maxPayloadSize > 0 && payloadEnd - payloadStart > limits.maxPayloadSize ? TOO_LARGE : null;
}

/**
 * A batch that is nested or delayed is not unpacked here. If it went on as a message, the next hub would unpack it with
 * the rights of a bridge.
 */
function packedBatch(_: Core, publication: Publication, plan: TopicPlan | null): Rejected | null {
  return plan?.unpack === true && isBatch(publication.payload()) ? BAD_BATCH : null;
}

/** An empty payload passes: it removes a value that was stored before retaining was turned off. */
function retainAvailable(core: Core, publication: Publication, _: unknown, recourse: Recourse): Rejected | null {
  if (core.limits.retainAvailable || !keepsValue(publication)) return null;
  if (recourse === 'tells') return NO_RETAIN;
  core.drops.report('retain-unavailable', publication.topic, publication.origin, 'retained');
  publication.clearRetain();
  return null;
}

function payloadChecks({ router }: Core, publication: Publication, plan: TopicPlan | null): Rejected | null {
  if (plan === null || plan.checks === null) return null;
  // An empty retained message may clear an existing one. Otherwise RETAIN must not bypass the checks.
  if (publication.retain && !keepsValue(publication) && router.retained(plan.topic).next().done !== true) return null;
  const verdict = plan.checks.judge(publication.payload());
  if (verdict.kind === 'refuse') return BAD_PAYLOAD;
  if (verdict.kind === 'drop') return BAD_PAYLOAD_SILENT;
  if (verdict.kind === 'tag') {
    const { properties } = publication;
    const tags = verdict.tags.map(([name, value]): [string, string] => [name, value]);
    publication.replaceProperties({ ...properties, userProperties: [...(properties?.userProperties ?? []), ...tags] });
  }
  return null;
}

function delay(core: Core, publication: Publication, plan: TopicPlan | null): PublishOutcome | null {
  if (plan === null || plan.delaySeconds === 0) return null;
  const refusal = core.delayed.put(publication, plan.delaySeconds);
  if (refusal !== null) return refusal === 'store-full' ? STORE_FULL : DELAYED_FULL;
  return commit(core, publication, true);
}

/** Makes the acknowledgement wait for the store. At QoS 0 there is none. */
function commit({ journal }: Core, publication: Publication, heard: boolean): PublishOutcome {
  if (publication.stored && publication.qos > 0 && !publication.commitLater) journal.barrier(publication.hold());
  return accepted(heard, publication.held);
}

/** If this step passes a message for which there is no room, the router delivers it without retaining it. */
function retainedRoom(core: Core, publication: Publication, _: unknown, recourse: Recourse): PublishOutcome | null {
  if (!publication.retain || publication.promised || publication.unrepeatable) return null;
  // Its acknowledgement would wait for a commit that is known to fail.
  if (publication.qos > 0 && !core.journal.writing) return STORE_FULL;
  if (!keepsValue(publication)) return null;
  const tells = recourse === 'tells';
  if ((tells || publication.qos > 0) && core.router.retainNeedsStore(publication)) return STORE_FULL;
  return tells && !core.router.mayKeep(publication) ? RETAINED_FULL : null;
}

function keepsValue({ retain, payloadStart, payloadEnd }: Publication): boolean {
  return retain && payloadEnd > payloadStart;
}

/** Whether no step can object. The gateway's own values are not subject to the limits of publishers. */
function isPlain(core: Core, publication: Publication, plan: TopicPlan | null): boolean {
  if (plan === null && !publication.retain && payloadSize(core, publication) === null) return true;
  return publication.origin.kind === 'server';
}

export class Pipeline implements Admitter {
  readonly allowed: Clearance = { rejection: null, plan: null };
  readonly denied: Clearance = { rejection: DENIED, plan: null };
  readonly undecided: Clearance = { rejection: UNDECIDED, plan: null };
  /** Set by the engine before the first message: the pipeline is itself a part of it. */
  declare core: Core;
  unpacker: BatchUnpacker | null = null;
  witness: TrafficWitness | null = null;
  onNoRoom: Admitter['onNoRoom'] = null;
  private readonly warn: Log;
  private follower: Follower | null = null;

  constructor(log: Log, clock: Clock) {
    this.warn = limitLog(log, () => clock.mono(), LOG_MS);
  }

  get runPayloadBytes(): number {
    if (this.follower !== null) return -1;
    // 2^30 - 1 is above the largest packet and still a small integer.
    return this.core.limits.maxPayloadSize || 0x3fff_ffff;
  }

  clear(
    submitter: Submitter,
    asked: string,
    qos: Qos,
    retain: boolean,
    limits = this.core.limits,
  ): Clearance | Promise<Clearance> {
    if (!isTopicName(asked)) return INVALID;
    this.witness?.published(submitter, asked, qos, retain);
    const plan = submitter.policy?.plan(asked) ?? null;
    if (plan !== null && plan.refusal !== 0)
      return { rejection: { kind: 'rejected', reason: 'invalid-topic', reasonCode: plan.refusal }, plan, asked };
    const topic = plan === null ? asked : plan.topic;
    const levels = limits.maxTopicLevels;
    if (levels > 0 && exceedsLevels(topic, levels) && !(submitter.identity.internal && topic.startsWith('$SYS/')))
      return plan === null ? INVALID : { rejection: INVALID_TOPIC, plan, asked };
    const access = submitter.access();
    const { identity } = submitter;
    const verdict =
      access === null ||
      ((!submitter.absent || access.vouches(identity)) && access.authorizer.publish(identity, topic, qos, retain));
    if (typeof verdict === 'boolean') return this.clearance(verdict, plan, asked, submitter);
    return this.awaited(verdict, plan, asked, submitter);
  }

  admit(publication: Publication, clearance: Clearance, recourse: Recourse, slot: RouteSlot | null): PublishOutcome {
    const outcome =
      this.follower === null
        ? this.run(publication, clearance, recourse, slot)
        : this.follower.observe(publication, clearance, this.run.bind(this, publication, clearance, recourse, slot));
    // Next, the source may journal that it is done with the message: a job's removal, or a packet id. The outputs of
    // rules must be in the journal before that, or a crash could keep the one and lose the others.
    if (publication.derivers !== null) for (const deriver of publication.derivers) deriver.flush();
    return outcome;
  }

  check(publication: Publication, { rejection, plan }: Clearance, recourse: Recourse): Rejected | Deferred | null {
    const { core } = this;
    if (rejection !== null) return rejection;
    for (const step of MESSAGE_STEPS) {
      // This step would take the message.
      if (step === delay && plan !== null && plan.delaySeconds > 0) return core.journal.accepting ? null : STORE_FULL;
      const outcome = step(core, publication, plan, recourse);
      if (outcome !== null && outcome.kind !== 'accepted') return outcome;
    }
    const { router } = core;
    const refusal = publication.qos === 0 ? null : router.refusal(publication, router.route(publication.topic));
    return refusal === null ? null : deferred(refusal);
  }

  refusal(publication: Publication, clearance: Clearance): DropCause | null {
    const plan = clearance.plan && { ...clearance.plan, checks: null };
    const failure = this.check(publication, { ...clearance, plan }, 'none');
    return failure?.kind === 'later' ? failure.reason : null;
  }

  follow(watch: PathWatch): () => void {
    const { drops } = this.core;
    const follower = this.follower ?? new Follower(this.core);
    this.follower = follower;
    drops.watcher = follower.dropped.bind(follower);
    drops.explainer = follower.explain.bind(follower);
    follower.watches.add(watch);
    return () => {
      if (!follower.watches.delete(watch) || follower.watches.size > 0) return;
      this.follower = null;
      drops.watcher = null;
      drops.explainer = null;
    };
  }

  private run(
    publication: Publication,
    clearance: Clearance,
    recourse: Recourse,
    slot: RouteSlot | null,
  ): PublishOutcome {
    const { core } = this;
    const { plan } = clearance;
    if (clearance.rejection !== null) return this.fail(publication, clearance.rejection, recourse);
    if (!isPlain(core, publication, plan)) {
      if (plan?.rewritten === true) core.stats.rewrittenPublish++;
      if (clearance.batchOf && this.unpacker) return this.unpacker.unpack(publication, clearance.batchOf, recourse);
      for (const step of MESSAGE_STEPS) {
        const outcome = step(core, publication, plan, recourse);
        if (outcome !== null)
          return outcome.kind === 'accepted' ? outcome : this.refuse(publication, outcome, recourse);
      }
    }
    const { router } = core;
    let route = slot === null ? null : slot.route;
    if (route === null || route.version !== router.version) {
      route = router.route(publication.topic, slot?.transient);
      if (slot !== null) slot.route = route;
    }
    // All or nothing: no receiver may refuse a message that will come again after another has taken it.
    const comesAgain = publication.qos > 0 && !publication.promised && !publication.unrepeatable;
    const refusal = comesAgain ? router.refusal(publication, route) : null;
    if (refusal !== null)
      return this.refuse(publication, refusal === 'store-full' ? STORE_FULL : deferred(refusal), recourse);
    const receivers = router.publish(publication, route);
    return commit(core, publication, receivers > 0);
  }

  private refuse(publication: Publication, failure: Rejected | Deferred, recourse: Recourse): PublishOutcome {
    this.core.router.refused?.(publication, failure.reasonCode);
    return this.fail(publication, failure === STORE_FULL && this.core.drops.diskLimits ? DISK_FULL : failure, recourse);
  }

  fail<F extends Rejected | Deferred>(publication: Publication, failure: F, recourse: Recourse, count = 1): F {
    const { stats, delivery, drops } = this.core;
    const { reason } = failure;
    const { topic, origin } = publication;
    if (reason === 'payload-too-large') stats.tooLargePublish += count;
    else if (reason === 'store-full') delivery.refusedStore += count;
    // Wills and delayed messages have counters of their own.
    else if (reason === 'denied' && !publication.promised) stats.deniedPublish += count;
    else if (reason === 'invalid-topic' && !publication.promised) stats.misplacedPublish += count;
    if (reason === 'retained-full' || (failure.kind === 'later' && reason !== 'undecided'))
      this.onNoRoom?.(publication);
    if (failure.kind === 'later' && recourse === 'resends') return failure;
    drops.report(reason, topic, origin, '', count);
    if (origin.kind === 'client' && reason === 'denied') this.core.deniedPublish(origin, topic);
    // Clients can cause this at will, and denied bridges have a message of their own.
    if (origin.kind !== 'client' && reason !== 'denied')
      this.warn('warn', 'MSG-REJECTED', { source: partyOf(origin), topic: brief(topic, SHOWN), reason });
    return failure;
  }

  private clearance(may: boolean, plan: TopicPlan | null, asked: string, submitter: Submitter): Clearance {
    if (plan === null) return may ? this.allowed : this.denied;
    const unpacks = may && plan.unpack === true && plan.delaySeconds === 0;
    return { rejection: may ? null : DENIED, plan, asked, batchOf: unpacks ? submitter : undefined };
  }

  /** Apart from clear(), which would otherwise allocate this closure's context on every call. */
  private awaited(
    verdict: Promise<boolean>,
    plan: TopicPlan | null,
    asked: string,
    submitter: Submitter,
  ): Promise<Clearance> {
    return verdict.then((may) => this.clearance(may, plan, asked, submitter));
  }
}
