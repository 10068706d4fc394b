// Follows live messages through admission and to each receiver. Made by pipeline.ts for the first watch and discarded
// after the last, so it costs nothing otherwise. Only observes: a followed message is handled as any other.

import { BoundedCache } from '../../base/collections/bounded.ts';
import { type DropCause, type DropSource, partyOf } from '../../base/drops.ts';
import { receiverKindOf } from '../../base/receivers.ts';
import { brief } from '../../base/text/brief.ts';
import type { Publication, Trail, TrailReceiver } from '../../mqtt/message.ts';
import type { PublishOutcome } from '../../mqtt/outcome.ts';
import { matches } from '../../mqtt/topic.ts';
import type { Core } from '../session/session.ts';
import type { Clearance, MessagePath, PathStep, PathWatch } from './admission.ts';

/** Steps shown for one message, beyond those of the parties that are watched. */
const STEPS = 100;
/** Bytes shown of a payload or frame, and characters of a topic or name. */
const SHOWN = 256;
/** Outputs of rules that are waited for. */
const EXPECTED = 256;
/** Drops that make room for the message being delivered, or merely happen meanwhile. */
const OF_OTHERS: ReadonlySet<DropCause> = new Set<DropCause>(['evicted', 'conflated', 'max-age', 'expired', 'damaged']);
/** A backlog drops from the flood, which need not include the message. */
const OF_ANY_TOPIC: ReadonlySet<DropCause> = new Set<DropCause>(['slow', 'overflow']);

function partyOfReceiver({ clientId, local }: TrailReceiver): string {
  if (local === undefined) return `client:${clientId}`;
  if (local.startsWith('rule-in:')) return `rule:${local.slice('rule-in:'.length)}`;
  return receiverKindOf(local) !== undefined || local !== clientId ? local : `api:${local}`;
}

function namesParty({ parties }: PathWatch, party: string): boolean {
  return parties?.includes(party) === true;
}

function takesTopic({ topicFilter }: PathWatch, topic: string): boolean {
  return topicFilter === null || matches(topicFilter, topic);
}

function step(stage: PathStep['stage'], result: PathStep['result'], more: Partial<PathStep> = {}): PathStep {
  return { stage, result, party: '', reason: null, detail: '', frame: null, ...more };
}

/** One message's path, collected while it is handled. */
class PathTrail implements Trail {
  readonly receivers: PathStep[] = [];
  /** Drops that concern no receiver in turn, such as a value that was not retained. */
  readonly asides: PathStep[] = [];
  readonly watches: readonly PathWatch[];
  omitted = 0;
  private readonly follower: Follower;
  private current: TrailReceiver | null = null;
  private sentBefore = 0;
  private found: Partial<PathStep> = {};

  constructor(follower: Follower, watches: readonly PathWatch[]) {
    this.follower = follower;
    this.watches = watches;
  }

  setReceiver(receiver: TrailReceiver | null): void {
    const { current } = this;
    if (current !== null) this.add(step('receiver', this.resultOf(current), this.found), partyOfReceiver(current));
    this.current = receiver;
    this.sentBefore = receiver?.sent ?? 0;
    this.found = {};
  }

  note(text: string, frame?: Uint8Array): void {
    const detail = brief(this.found.detail === undefined ? text : `${this.found.detail}; ${text}`, SHOWN);
    this.found = { ...this.found, detail };
    if (frame !== undefined) this.found = { ...this.found, frame: Uint8Array.from(frame.subarray(0, SHOWN)) };
  }

  leadsTo(topic: string): void {
    this.follower.expect(topic, this.watches);
  }

  dropped(reason: DropCause, receiver: string): void {
    if (this.current !== null) this.found = { ...this.found, reason };
    else if (receiver !== '') this.asides.push(step('receiver', 'dropped', { party: receiver, reason }));
  }

  add(one: PathStep, party: string): void {
    if (this.receivers.length >= STEPS && !this.watches.some((watch) => namesParty(watch, party))) this.omitted++;
    else this.receivers.push({ ...one, party: brief(party, SHOWN) });
  }

  private resultOf({ sent, local }: TrailReceiver): PathStep['result'] {
    if (this.found.reason) return 'dropped';
    if (local !== undefined || sent === undefined) return 'taken';
    return sent > this.sentBefore ? 'sent' : 'queued';
  }
}

export class Follower {
  readonly watches = new Set<PathWatch>();
  private readonly core: Core;
  /** The message being handled; null if nobody follows it, undefined between messages. */
  private trail: PathTrail | null | undefined;
  private topic = '';
  /** Who follows the rule output that will be published on a topic. */
  private readonly expected = new BoundedCache<string, readonly PathWatch[]>(EXPECTED);

  constructor(core: Core) {
    this.core = core;
  }

  /** Runs `admit`, and reports the message's path to the watches that select it. */
  observe(publication: Publication, clearance: Clearance, admit: () => PublishOutcome): PublishOutcome {
    const watches = this.select(publication, clearance);
    const { trail: outer, topic: outerTopic } = this;
    const trail = watches.length === 0 ? null : new PathTrail(this, watches);
    const { retain } = publication;
    this.trail = trail;
    this.topic = publication.topic;
    publication.trail = trail;
    try {
      const outcome = admit();
      if (trail !== null) this.tell(watches, this.pathOf(publication, retain, clearance, outcome, trail));
      return outcome;
    } finally {
      publication.trail = null;
      this.trail = outer;
      this.topic = outerTopic;
    }
  }

  expect(topic: string, watches: readonly PathWatch[]): void {
    this.expected.set(topic, watches);
  }

  explain(text: string): void {
    this.trail?.note(text);
  }

  /** A drop belongs to the message being handled, or is a path of its own: an unmatched frame, an expired message. */
  dropped(reason: DropCause, topic: string, source: DropSource, receiver: string): void {
    const isOwn = OF_ANY_TOPIC.has(reason) ? topic === this.topic : !OF_OTHERS.has(reason);
    if (this.trail !== undefined && isOwn) {
      this.trail?.dropped(reason, receiver);
      return;
    }
    const from = partyOf(source);
    const watches = [...this.watches].filter(
      (watch) =>
        // A frame that matches no rule has no topic yet.
        (reason === 'unmatched' || takesTopic(watch, topic)) &&
        (watch.parties === null || namesParty(watch, from) || namesParty(watch, receiver)) &&
        watch.hasRoom(),
    );
    if (watches.length === 0) return;
    const stage = receiver === '' ? 'admission' : 'receiver';
    this.tell(watches, {
      time: this.core.clock.now(),
      source: brief(from, SHOWN),
      topic: brief(topic, SHOWN),
      message: null,
      outcome: 'dropped',
      steps: [step(stage, 'dropped', { party: brief(receiver, SHOWN), reason })],
      omitted: 0,
    });
  }

  private tell(watches: readonly PathWatch[], path: MessagePath): void {
    for (const watch of watches) if (this.watches.has(watch)) watch.take(path);
  }

  private select({ topic, origin }: Publication, { asked, rejection }: Clearance): PathWatch[] {
    const source = partyOf(origin);
    const awaited = source.startsWith('rule:') ? this.expected.get(topic) : undefined;
    if (awaited !== undefined) this.expected.delete(topic);
    let receivers: string[] | undefined;
    const selects = (watch: PathWatch): boolean => {
      if (awaited?.includes(watch) === true) return true;
      if (watch.topicFilter === null && origin.kind === 'server') return false;
      if (!takesTopic(watch, topic) && (asked === undefined || !takesTopic(watch, asked))) return false;
      if (watch.parties === null || namesParty(watch, source)) return true;
      if (rejection?.reason === 'invalid-topic') return false;
      receivers ??= this.core.router.subscribers(topic).map(partyOfReceiver);
      return receivers.some((party) => namesParty(watch, party));
    };
    return [...this.watches].filter((watch) => selects(watch) && watch.hasRoom());
  }

  private pathOf(
    publication: Publication,
    retain: boolean,
    clearance: Clearance,
    outcome: PublishOutcome,
    trail: PathTrail,
  ): MessagePath {
    const { topic, qos, origin } = publication;
    const steps = admissionSteps(clearance, outcome);
    if (outcome.kind === 'accepted' && (clearance.plan?.delaySeconds ?? 0) === 0) {
      for (const receiver of this.core.router.subscribers(topic)) {
        if (receiver.mayReceive(topic)) continue;
        trail.add(step('receiver', 'withheld', { reason: 'forbidden' }), partyOfReceiver(receiver));
      }
      if (trail.receivers.length === 0) steps.push(step('receiver', 'nobody'));
      if (retain && trail.asides.length === 0) steps.push(step('receiver', 'taken', { party: 'retained' }));
    }
    const payload = publication.payload();
    // Commands contain passwords.
    const start = Uint8Array.from(payload.subarray(0, topic.startsWith('$CONTROL/') ? 0 : SHOWN));
    return {
      time: this.core.clock.now(),
      source: brief(partyOf(origin), SHOWN),
      topic: brief(clearance.asked ?? topic, SHOWN),
      message: { qos, retain, bytes: payload.length, start },
      outcome: outcome.kind,
      steps: [...steps, ...trail.asides, ...trail.receivers],
      omitted: trail.omitted,
    };
  }
}

/** The steps before the receivers, up to the one that failed. */
function admissionSteps({ plan, asked }: Clearance, outcome: PublishOutcome): PathStep[] {
  const reason = outcome.kind === 'accepted' ? null : outcome.reason;
  const failed = (stage: PathStep['stage']): PathStep =>
    step(stage, outcome.kind === 'later' ? 'later' : 'rejected', { reason });
  if (reason === 'invalid-topic') return [failed(plan === null ? 'admission' : 'rewrite')];
  const steps: PathStep[] = [];
  if (plan !== null && plan.topic !== asked)
    steps.push(step('rewrite', 'passed', { detail: brief(plan.topic, SHOWN) }));
  if (reason === 'denied' || reason === 'undecided') return [...steps, failed('rights')];
  steps.push(step('rights', 'passed'));
  if (reason === 'payload-too-large' || reason === 'payload-check') return [...steps, failed('checks')];
  if (plan !== null && plan.checks !== null && reason !== 'retain-unavailable') steps.push(step('checks', 'passed'));
  if (reason !== null) return [...steps, failed('admission')];
  if (plan !== null && plan.delaySeconds > 0) steps.push(step('delay', 'queued', { detail: `${plan.delaySeconds} s` }));
  return steps;
}
