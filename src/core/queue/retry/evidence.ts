// Whose fault a failure is: the message's or the receiver's. This file keeps the record of what has passed and failed,
// and answers the dispatcher's questions from it. It sends nothing. The head of dispatcher.ts defines witness, strike,
// recovery, condemned, wary and patient, and has two examples.
//
// Three more words are used here:
//   step       A counter that rises with each request and failure. It tells which of two came first.
//   kind       Messages that look alike to a receiver, and are likely to share a fate. See kindOf().
//   selective  A receiver that has just given a message a strike, and so is known to refuse some and take others.
import type { Clock } from '../../base/clock.ts';
import {
  type Delivery,
  type DeliveryFailure,
  type DeliveryHistory,
  type DispatchTarget,
  isCostly,
  UNTRIED,
} from '../delivery.ts';
import type { Entry } from '../queue.ts';
import { precedes, type QueuePosition } from '../sorted.ts';
import { isDenial } from '../spare.ts';
import { pauseMs } from './breaker.ts';

/**
 * For each failure: `inOrder` is how often a message may fail before another is sent ahead of it, and `all` is how
 * often before it can be condemned. A busy receiver never condemns a message, so `all` does not apply to it.
 */
const ATTEMPTS: Readonly<Record<DeliveryFailure, { readonly inOrder: number; readonly all: number }>> = {
  rejected: { inOrder: 1, all: 2 },
  failed: { inOrder: 2, all: 6 },
  busy: { inOrder: 6, all: 0 },
  closed: { inOrder: 2, all: 3 },
  silent: { inOrder: 1, all: 2 },
};
/** How long a receiver counts as selective after its last delivery. After that, its refusals may be an outage. */
const SELECTIVE_MS = 5000;
/** After a message has recovered from a failure, that kind of failure makes no dead letters for this long. */
const FLAKY_MS = 30_000;
/** How long the dispatcher stays wary after a bad message has cost a connection or a timeout. */
const WARY_MS = 600_000;
/**
 * After the line has broken twice with no message to blame, closes and timeouts make no dead letters for this long. It
 * covers several timeouts.
 */
const UNSTABLE_MS = 120_000;
/** The tables by kind are cleared at this size, so that countless topics cannot fill the memory. */
const MOST_KINDS = 4096;

export class Evidence {
  /** The deliveries since the latest failure. "Busy" does not count as a failure here. */
  passedInARow = 0;
  /** Whether a connection has ended with no message to blame, and nothing has been delivered since. */
  flapping = false;
  private readonly clock: Clock;
  private readonly target: DispatchTarget;
  private steps = 0;
  /** The step at which the breaker's latest pause ended. */
  private resumedStep = 0;
  /** The step at which the receiver last closed the connection on a message that has no suspicious feature. */
  private unexplainedStep = 0;
  /** The latest delivery: the step at which it was sent, the time of its answer, and its place in the queue. */
  private readonly latest = { step: 0, atMs: 0, priority: 0, sequence: 0 };
  /**
   * The best witnesses are messages that passed at their first attempt. The next two fields hold the step at which
   * the latest such witness was sent and, for each priority, the sequence of the one furthest back in the queue.
   */
  private witnessStep = 0;
  private readonly witnessSequences: number[] = [];
  /**
   * Whether the latest of those witnesses has overtaken a message that failed. If it has only overtaken messages that
   * waited for their key, it says nothing against them.
   */
  private contested = false;
  private lastFailure: DeliveryFailure | null = null;
  private lastFailureStep = 0;
  /** For the failure `failed`, such as HTTP 500: when it last happened, and from when it may condemn a message. */
  private readonly errors = { lastMs: Number.NEGATIVE_INFINITY, finalMs: 0 };
  private unstableUntilMs = 0;
  private waryUntilMs = 0;
  private putsOffUntilMs = 0;
  /**
   * By failure: until when the receiver counts as selective, until when as flaky, and the step of the last recovery.
   */
  private readonly selectiveUntilMs = new Map<DeliveryFailure, number>();
  private readonly flakyUntilMs = new Map<DeliveryFailure, number>();
  private readonly recoveredStep = new Map<DeliveryFailure | null, number>();
  /** For each kind of message: its failures since a message of that kind last passed. */
  private readonly failingKinds = new Map<string, number>();
  /**
   * For each kind of message: since when the receiver has been busy for it while it takes others. Only a delivery of
   * the same kind ends that, since the receiver may have one full topic among many.
   */
  private readonly busyKinds = new Map<string, number>();
  /** The kinds of message of which a denial has made a dead letter, and of which none has passed since. */
  private readonly deniedKinds = new Set<string>();

  constructor(clock: Clock, target: DispatchTarget) {
    this.clock = clock;
    this.target = target;
  }

  // ---- what happens

  nextStep(): number {
    return ++this.steps;
  }

  /**
   * Records a delivery, which is a witness if it passed at once, and a recovery if it had failed before.
   * @param anyDeferred whether any other message has failed. If none has, the clock is not read, which saves time
   */
  delivered({ entry, history, step }: Delivery, anyDeferred: boolean): void {
    const { latest, witnessSequences } = this;
    const { failure } = history;
    this.flapping = false;
    this.passedInARow++;
    latest.step = step;
    latest.priority = entry.priority;
    latest.sequence = entry.sequence;
    if (anyDeferred || failure !== null) latest.atMs = this.clock.mono();
    if (this.failingKinds.size > 0) this.failingKinds.delete(kindOf(entry));
    if (this.busyKinds.size > 0) this.busyKinds.delete(kindOf(entry));
    if (this.deniedKinds.size > 0) this.deniedKinds.delete(kindOf(entry));
    if (failure === null) {
      // A message that has failed while this one was in flight may be on its retry by now, and so not deferred.
      this.contested = (anyDeferred || step < this.lastFailureStep) && this.lastFailure !== 'busy';
      this.witnessStep = Math.max(this.witnessStep, step);
      witnessSequences[entry.priority] = Math.max(witnessSequences[entry.priority] ?? 0, entry.sequence);
      return;
    }
    this.recoveredStep.set(failure, step);
    this.selectiveUntilMs.delete(failure);
    // The message has recovered, so distrust this kind of failure for a while. If it last failed before a pause, an
    // outage has probably just ended. That is only a weak sign of a flaky receiver, so the distrust is short.
    const untilMs = latest.atMs + (history.step > this.resumedStep ? FLAKY_MS : SELECTIVE_MS);
    // If the message had a strike, we were about to blame a good message. Each such mistake prolongs the distrust.
    const earlierMs = (this.flakyUntilMs.get(failure) ?? 0) + (history.strikes > 0 ? FLAKY_MS : 0);
    this.flakyUntilMs.set(failure, Math.min(latest.atMs + WARY_MS, Math.max(untilMs, earlierMs)));
  }

  /** Adds a failure to the history of a message, and decides whether it is a strike. */
  failed(delivery: Delivery, failure: DeliveryFailure, reason: string, explained: boolean): void {
    const { entry, history: before } = delivery;
    const step = this.nextStep();
    const busy = failure === 'busy';
    // "Busy" does not say that anything is wrong with the message, so it is counted apart and uses up no attempt.
    const [failures, busyAnswers] = busy ? [before.failures, before.busyAnswers + 1] : [before.failures + 1, 0];
    // A quota lets some messages pass between its refusals, and those would look like witnesses. So the first busy
    // answers are met patiently, unless the receiver is already known to be busy for some messages only.
    const known = busy && this.isBusyFor(entry);
    const patient = busy && busyAnswers <= this.patience && !known && !this.isSelective(failure);
    // A patient busy answer does not replace an earlier, real failure in the history.
    const last = patient && failures > 0 ? before : { failure, reason, explained };
    // If the receiver changes between "busy" and a real failure, the earlier strikes and witnesses no longer apply.
    const fresh = (before.failure === 'busy') !== (last.failure === 'busy');
    const struck = known || (!fresh && (before.strikes > 0 || (!patient && this.hasWitness(delivery))));
    // Messages with fewer strikes are retried first. So a new message of a busy kind starts with several strikes.
    // Otherwise a stream of them would keep going ahead of a message that was only unlucky once.
    const inherited = known && before.strikes === 0 ? this.strikesLike(entry) : 0;
    const strikes = struck ? Math.max(inherited, before.strikes) + 1 : 0;
    delivery.history = {
      failure: last.failure,
      reason: last.reason,
      explained: last.explained,
      step,
      firstStep: fresh || (patient && failures === 0) ? step : Math.min(before.firstStep, step),
      // Before its first strike, a message may have failed many times in an outage. Those failures must not use up its
      // attempts, so the count is cut back.
      failures: strikes === 1 ? Math.min(failures, this.inOrderAttempts(failure) + 1) : failures,
      busyAnswers,
      strikes,
      condemned: false,
      dueMs: struck ? this.clock.mono() + pauseMs(strikes) : 0,
    };
    this.lastFailure = failure;
    this.lastFailureStep = step;
    if (!busy) this.passedInARow = 0;
    if (failure === 'closed' && !explained) this.unexplainedStep = step;
    if (failure === 'failed') this.noteError();
    this.contested ||= !busy && delivery.step < this.witnessStep;
    if (this.failingKinds.size >= MOST_KINDS) this.failingKinds.clear();
    this.failingKinds.set(kindOf(entry), this.failuresLike(entry) + 1);
    if (!struck || patient) return;
    if (busy) this.defer(entry);
    if (!busy || !(known || this.busyByChance)) this.singledOut(failure);
  }

  /** Notes that the receiver is busy for this kind of message while it takes others. */
  private defer(entry: Entry): void {
    const [kinds, kind] = [this.busyKinds, kindOf(entry)];
    if (kinds.size >= MOST_KINDS) kinds.clear();
    if (!kinds.has(kind)) kinds.set(kind, this.clock.mono());
    this.putsOffUntilMs = this.latest.atMs + FLAKY_MS;
  }

  /** Notes that a message has become a dead letter. */
  givenUp({ entry, history }: Delivery): void {
    if (!isDenial(history.reason)) return;
    if (this.deniedKinds.size >= MOST_KINDS) this.deniedKinds.clear();
    this.deniedKinds.add(kindOf(entry));
  }

  /** Notes that the receiver has failed on one message while it takes others. It now counts as selective. */
  singledOut(failure: DeliveryFailure): void {
    this.contested ||= failure !== 'busy';
    this.selectiveUntilMs.set(failure, this.latest.atMs + SELECTIVE_MS);
    if (isCostly(failure)) this.waryUntilMs = this.latest.atMs + WARY_MS;
  }

  /**
   * When a receiver begins to answer with errors, they may come by chance, as from one broken server of two. Only a
   * recovery would show that, and none has had the time to happen. So the first 10 s of errors condemn no message.
   */
  private noteError(): void {
    const nowMs = this.clock.mono();
    if (nowMs - this.errors.lastMs > WARY_MS) this.errors.finalMs = nowMs + 2 * SELECTIVE_MS;
    this.errors.lastMs = nowMs;
  }

  /**
   * A connection has ended with no message to blame. If that happens twice without a delivery, the line is unstable.
   */
  lostIdle(): void {
    if (this.flapping) this.unstableUntilMs = this.clock.mono() + UNSTABLE_MS;
    this.flapping = true;
  }

  /** A pause of the breaker has ended. Returns the step at which the next round begins. */
  resumed(): number {
    this.resumedStep = this.nextStep();
    return this.resumedStep;
  }

  /**
   * Treats the latest delivery as if it had happened now, which makes it a witness against all that has failed so far.
   * The breaker does this when no message is left that could become a new witness.
   */
  acceptEarlierWitness(): void {
    this.witnessStep = this.nextStep();
    this.latest.step = this.witnessStep;
  }

  /** Forgets which messages the receiver objects to, because new settings may have removed the cause. */
  forget(): void {
    this.failingKinds.clear();
    this.busyKinds.clear();
    this.deniedKinds.clear();
    this.selectiveUntilMs.clear();
    this.waryUntilMs = 0;
  }

  // ---- about the receiver

  /** The step at which the latest delivered message was sent. */
  get deliveredStep(): number {
    return this.latest.step;
  }

  /** The time until which the receiver counts as selective, for any failure. */
  get selectiveMs(): number {
    return Math.max(0, ...this.selectiveUntilMs.values());
  }

  /** Whether the receiver has lately been busy for some messages while it took others. */
  get putsOffSome(): boolean {
    return this.clock.mono() < this.putsOffUntilMs;
  }

  /** Whether a bad message has cost a connection or a timeout in the last ten minutes. */
  get wary(): boolean {
    return this.waryUntilMs > 0 && this.clock.mono() < this.waryUntilMs;
  }

  /** Whether the receiver is using this failure to refuse single messages, while it takes others. */
  isSelective(failure: DeliveryFailure): boolean {
    return this.clock.mono() < (this.selectiveUntilMs.get(failure) ?? 0);
  }

  /**
   * Whether this failure may condemn a message at the time `atMs`. It may not if errors have only just begun, if the
   * line is unstable, or if a message has lately recovered from it. "Busy" never may.
   */
  isFinal(failure: DeliveryFailure | null, atMs: number): boolean {
    if (failure === null || (failure === 'failed' && this.clock.mono() < this.errors.finalMs)) return false;
    if (isCostly(failure) && this.clock.mono() < this.unstableUntilMs) return false;
    return failure !== 'busy' && atMs >= (this.flakyUntilMs.get(failure) ?? 0);
  }

  // ---- about a message

  /** Whether the message is still condemned. A later recovery from the same failure lifts the verdict. */
  isCondemned({ condemned, failure, step }: DeliveryHistory): boolean {
    return condemned && step > (this.recoveredStep.get(failure) ?? 0);
  }

  /** How often messages of this kind have failed since the last of them passed. */
  failuresLike(entry: Entry): number {
    return this.failingKinds.get(kindOf(entry)) ?? 0;
  }

  /**
   * Whether the message has failed in the way in which the receiver now refuses bad messages. A deferred message
   * without a failure was skipped untried, as for keepsClosingOn(), and counts like one that caused a close.
   */
  isLikelyBad({ failure }: DeliveryHistory): boolean {
    return this.isSelective(failure ?? 'closed');
  }

  /** Whether messages of this kind have cost so many connections that the next one should not be tried in its turn. */
  keepsClosingOn(entry: Entry): boolean {
    return this.wary && this.isSelective('closed') && this.failuresLike(entry) > 2 * ATTEMPTS.closed.all;
  }

  /**
   * Whether a message from further back in the queue has passed this one, and nothing has recovered from the same
   * failure since. That is weaker than a witness, because it may have passed just before an outage began.
   */
  isOvertaken({ priority, sequence }: QueuePosition, failure: DeliveryFailure | null): boolean {
    const valid = failure !== 'busy' && this.witnessStep > (this.recoveredStep.get(failure) ?? 0);
    return valid && this.contested && sequence < (this.witnessSequences[priority] ?? 0);
  }

  /** Whether the message has had all its attempts. That alone does not condemn it. */
  isUsedUp({ failure, failures }: DeliveryHistory): boolean {
    if (failure === null) return false;
    return failures >= ((isCostly(failure) ? this.target.attempts : undefined) ?? ATTEMPTS[failure].all);
  }

  /** How often a message may fail in this way before another is sent ahead of it. */
  inOrderAttempts(failure: DeliveryFailure): number {
    const attempts = isCostly(failure) ? this.target.attempts : undefined;
    return attempts === undefined ? ATTEMPTS[failure].inOrder : attempts > 2 ? 2 : 1;
  }

  /**
   * Whether a single failure is enough to make this message a dead letter. Some brokers close the connection on every
   * message that is retained, has QoS 2 or is large, and access rules deny every message of a topic. If the receiver
   * takes none like this one, and another message has passed since, a second attempt would only burden the line.
   */
  isExplained(delivery: Delivery): boolean {
    const { entry, history } = delivery;
    const isDenied = this.deniedKinds.size > 0 && isDenial(history.reason) && this.deniedKinds.has(kindOf(entry));
    // If the breaker has paused since, or an ordinary message has met a close too, it may have been an outage.
    const outageStep = Math.max(this.resumedStep, this.unexplainedStep);
    if (!(history.explained || isDenied) || history.step < outageStep) return false;
    // The witness must have been sent after this failure. One that followed an earlier one proves nothing about it.
    if (this.latest.step < history.step || !this.hasWitness(delivery)) return false;
    if (!this.isFinal(history.failure, this.clock.mono())) return false;
    return isDenied || (history.strikes === 0 && this.target.isUnproven?.(entry) === true);
  }

  /**
   * Whether the message must be sent alone. If it shared a batch or a connection and failed again, we could not tell
   * which message was the cause, and the others would fail with it.
   */
  isSuspect(entry: Entry, known: Delivery | undefined): boolean {
    const { target, wary } = this;
    if (known === undefined && !wary) return false;
    const { failure, strikes } = known?.history ?? UNTRIED;
    const blamed = strikes > 0 || (failure !== null && this.isSelective(failure));
    if (failure === 'closed' || (blamed && target.joins !== undefined)) return true;
    if ((wary || (known?.losses ?? 0) > 0) && target.isUnproven?.(entry) === true) return true;
    return wary && this.failuresLike(entry) > 0 && this.selectiveUntilMs.has('closed');
  }

  /** Whether the receiver is known to be busy for this kind of message, and has taken another in the last seconds. */
  private isBusyFor(entry: Entry): boolean {
    return this.busyKinds.has(kindOf(entry)) && this.clock.mono() < this.latest.atMs + SELECTIVE_MS;
  }

  /**
   * The strikes that a new message of a busy kind inherits: one for each second that the kind has been busy, up to 6.
   */
  private strikesLike(entry: Entry): number {
    const forMs = this.clock.mono() - (this.busyKinds.get(kindOf(entry)) ?? 0);
    return Math.min(ATTEMPTS.busy.inOrder, Math.floor(forMs / 1000));
  }

  /**
   * How many busy answers a message may get before it can have a strike. If other messages have passed on a retry, the
   * receiver is busy at random, and a run of bad luck is likely. The message then gets three times as many.
   */
  private get patience(): number {
    return ATTEMPTS.busy.inOrder * (this.busyByChance && !this.putsOffSome ? 3 : 1);
  }

  /** Whether a message has lately recovered from "busy". */
  private get busyByChance(): boolean {
    return this.clock.mono() < (this.flakyUntilMs.get('busy') ?? 0);
  }

  /**
   * Whether the receiver has shown that it works since this message failed. Either of two things shows that:
   * - A message that was sent after this one's first failure has passed at its first attempt, and nothing has recovered
   * from the same failure since.
   * - The latest delivery was sent after this one's latest failure, and comes from further back in the queue.
   */
  private hasWitness(delivery: Delivery): boolean {
    const { failure, firstStep, step } = delivery.history;
    if (failure === null) return false;
    if (this.witnessStep > Math.max(firstStep, this.recoveredStep.get(failure) ?? 0)) return true;
    return this.latest.step > step && precedes(delivery, this.latest);
  }
}

/**
 * Groups messages by what receivers tend to object to: the topic, the QoS, RETAIN and the size. Sizes up to 1 KB are
 * one class, and each further class is four times as large.
 */
function kindOf({ message }: Entry): string {
  return `${message.qos} ${message.retain} ${Math.clz32(message.payloadBytes | 1023) >> 1} ${message.topic}`;
}
