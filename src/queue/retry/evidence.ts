// Whose fault a failure is: the message's or the receiver's. A *witness* is a message that passes after another one has
// failed; if that one then fails again, it gets a strike. A *recovery* is a message that passes after it has failed
// itself, which shows that the receiver was at fault.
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
import { pauseMs } from './breaker.ts';

/** Failures before another message may overtake, and failures that make a dead letter, which busy never does. */
const ATTEMPTS: Readonly<Record<DeliveryFailure, { readonly inOrder: number; readonly all: number }>> = {
  rejected: { inOrder: 1, all: 2 },
  failed: { inOrder: 2, all: 6 },
  busy: { inOrder: 6, all: 0 },
  closed: { inOrder: 2, all: 3 },
  silent: { inOrder: 1, all: 2 },
};
/** How long a receiver that refuses single messages counts as up after its last delivery. */
const SELECTIVE_MS = 5000;
/** How long a failure that passed by itself keeps the same failure from making dead letters. */
const FLAKY_MS = 30_000;
/** How long a message that cost a connection makes the next lost connection suspicious. */
const WARY_MS = 600_000;
/** How long a line that breaks by itself keeps closes and timeouts from making dead letters: several timeouts. */
const UNSTABLE_MS = 120_000;
const MOST_KINDS = 4096;

export class Evidence {
  /** Deliveries since the latest failure other than busy. */
  passedInARow = 0;
  /** Since the latest delivery, a connection has ended with no message to blame. */
  flapping = false;
  private readonly clock: Clock;
  private readonly target: DispatchTarget;
  private steps = 0;
  /** When the last pause ended. */
  private resumedStep = 0;
  /** When a connection was last closed on a message without an unproven feature. */
  private unexplainedStep = 0;
  /** The latest delivery: when it was sent and answered, and its place in the queue. */
  private readonly latest = { step: 0, atMs: 0, priority: 0, sequence: 0 };
  /** Of the messages that passed at their first attempt: when the latest was sent, and the last of each priority. */
  private witnessStep = 0;
  private readonly witnessSequences: number[] = [];
  /** Whether that latest one has passed a message that failed, and not only messages that waited for their key. */
  private contested = false;
  private lastFailure: DeliveryFailure | null = null;
  /** When the receiver last answered with an error of its own, and from when such errors make dead letters. */
  private readonly errors = { lastMs: Number.NEGATIVE_INFINITY, finalMs: 0 };
  private unstableUntilMs = 0;
  private waryUntilMs = 0;
  private putsOffUntilMs = 0;
  private readonly selectiveUntilMs = new Map<DeliveryFailure, number>();
  private readonly flakyUntilMs = new Map<DeliveryFailure, number>();
  private readonly recoveredStep = new Map<DeliveryFailure | null, number>();
  /** By kindOf(): the failures since a message of that kind last passed. */
  private readonly failingKinds = new Map<string, number>();
  /** Since when a busy receiver has singled a kind out. The recovery of another kind says nothing about it. */
  private readonly busyKinds = new Map<string, number>();

  constructor(clock: Clock, target: DispatchTarget) {
    this.clock = clock;
    this.target = target;
  }

  // ---- what happens

  nextStep(): number {
    return ++this.steps;
  }

  /** @param anyDeferred false for a healthy queue, which is spared the clock */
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
    if (failure === null) {
      this.contested = anyDeferred && this.lastFailure !== 'busy';
      this.witnessStep = Math.max(this.witnessStep, step);
      witnessSequences[entry.priority] = Math.max(witnessSequences[entry.priority] ?? 0, entry.sequence);
      return;
    }
    this.recoveredStep.set(failure, step);
    this.selectiveUntilMs.delete(failure);
    // The end of an outage is only a weak sign of a receiver that fails by chance.
    const untilMs = latest.atMs + (history.step > this.resumedStep ? FLAKY_MS : SELECTIVE_MS);
    // Every strike that has proved wrong prolongs the doubt.
    const earlierMs = (this.flakyUntilMs.get(failure) ?? 0) + (history.strikes > 0 ? FLAKY_MS : 0);
    this.flakyUntilMs.set(failure, Math.min(latest.atMs + WARY_MS, Math.max(untilMs, earlierMs)));
  }

  /** Adds a failure to the history of a message. */
  failed(delivery: Delivery, failure: DeliveryFailure, reason: string, explained: boolean): void {
    const { entry, history: before } = delivery;
    const step = this.nextStep();
    const busy = failure === 'busy';
    // What a receiver puts off says nothing about what it refuses, so the two are counted apart.
    const [failures, busyAnswers] = busy ? [before.failures, before.busyAnswers + 1] : [before.failures + 1, 0];
    // A quota lets some messages pass between its refusals.
    const known = busy && this.isBusyFor(entry);
    const patient = busy && busyAnswers <= this.patience && !known && !this.isSelective(failure);
    const last = patient && failures > 0 ? before : { failure, reason, explained };
    const fresh = (before.failure === 'busy') !== (last.failure === 'busy');
    const struck = known || (!fresh && (before.strikes > 0 || (!patient && this.hasWitness(delivery))));
    // Fewer strikes are retried first, and a message that was only unlucky must not wait behind a whole busy topic.
    const inherited = known && before.strikes === 0 ? this.strikesLike(entry) : 0;
    const strikes = struck ? Math.max(inherited, before.strikes) + 1 : 0;
    delivery.history = {
      failure: last.failure,
      reason: last.reason,
      explained: last.explained,
      step,
      firstStep: fresh || (patient && failures === 0) ? step : Math.min(before.firstStep, step),
      // Further failures before the first strike may have been an outage's.
      failures: strikes === 1 ? Math.min(failures, this.inOrderAttempts(failure) + 1) : failures,
      busyAnswers,
      strikes,
      condemned: false,
      dueMs: struck ? this.clock.mono() + pauseMs(strikes) : 0,
    };
    this.lastFailure = failure;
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

  private defer(entry: Entry): void {
    const [kinds, kind] = [this.busyKinds, kindOf(entry)];
    if (kinds.size >= MOST_KINDS) kinds.clear();
    if (!kinds.has(kind)) kinds.set(kind, this.clock.mono());
    this.putsOffUntilMs = this.latest.atMs + FLAKY_MS;
  }

  singledOut(failure: DeliveryFailure): void {
    this.contested ||= failure !== 'busy';
    this.selectiveUntilMs.set(failure, this.latest.atMs + SELECTIVE_MS);
    if (isCostly(failure)) this.waryUntilMs = this.latest.atMs + WARY_MS;
  }

  /** When errors begin, no recovery has had the time to show that they come by chance. */
  private noteError(): void {
    const nowMs = this.clock.mono();
    if (nowMs - this.errors.lastMs > WARY_MS) this.errors.finalMs = nowMs + 2 * SELECTIVE_MS;
    this.errors.lastMs = nowMs;
  }

  /** A connection has ended with no message to blame. If that repeats, the line fails by chance. */
  lostIdle(): void {
    if (this.flapping) this.unstableUntilMs = this.clock.mono() + UNSTABLE_MS;
    this.flapping = true;
  }

  /** A pause has ended. Returns the step. */
  resumed(): number {
    this.resumedStep = this.nextStep();
    return this.resumedStep;
  }

  /** Counts an earlier delivery as the witness of all failures so far. */
  acceptEarlierWitness(): void {
    this.witnessStep = this.nextStep();
    this.latest.step = this.witnessStep;
  }

  /** The settings have changed, and may have removed the cause. */
  forget(): void {
    this.failingKinds.clear();
    this.busyKinds.clear();
    this.selectiveUntilMs.clear();
    this.waryUntilMs = 0;
  }

  // ---- about the receiver

  /** When the latest message that it has taken was sent. */
  get deliveredStep(): number {
    return this.latest.step;
  }

  /** Until when it is known to refuse some messages while it takes others. */
  get selectiveMs(): number {
    return Math.max(0, ...this.selectiveUntilMs.values());
  }

  /** Whether it keeps putting off some messages while it takes others. */
  get putsOffSome(): boolean {
    return this.clock.mono() < this.putsOffUntilMs;
  }

  /** Whether a single message has cost a connection or a timeout not long ago. */
  get wary(): boolean {
    return this.waryUntilMs > 0 && this.clock.mono() < this.waryUntilMs;
  }

  /** Whether this failure is how it refuses single messages at present. */
  isSelective(failure: DeliveryFailure): boolean {
    return this.clock.mono() < (this.selectiveUntilMs.get(failure) ?? 0);
  }

  /** Whether this failure could be trusted to make a dead letter at that time. */
  isFinal(failure: DeliveryFailure | null, atMs: number): boolean {
    if (failure === null || (failure === 'failed' && this.clock.mono() < this.errors.finalMs)) return false;
    if (isCostly(failure) && this.clock.mono() < this.unstableUntilMs) return false;
    return failure !== 'busy' && atMs >= (this.flakyUntilMs.get(failure) ?? 0);
  }

  // ---- about a message

  /** Whether it was condemned, and no message has recovered from the same failure since. */
  isCondemned({ condemned, failure, step }: DeliveryHistory): boolean {
    return condemned && step > (this.recoveredStep.get(failure) ?? 0);
  }

  /** The failures of messages like this one, since the last of them passed. */
  failuresLike(entry: Entry): number {
    return this.failingKinds.get(kindOf(entry)) ?? 0;
  }

  /** Whether it has failed as bad messages do at present. One that has not failed was put off by keepsClosingOn(). */
  isLikelyBad({ failure }: DeliveryHistory): boolean {
    return this.isSelective(failure ?? 'closed');
  }

  keepsClosingOn(entry: Entry): boolean {
    return this.wary && this.isSelective('closed') && this.failuresLike(entry) > 2 * ATTEMPTS.closed.all;
  }

  /** Whether a later message has passed, and no failure like this one's has passed by itself since. */
  isOvertaken({ priority, sequence }: QueuePosition, failure: DeliveryFailure | null): boolean {
    const valid = failure !== 'busy' && this.witnessStep > (this.recoveredStep.get(failure) ?? 0);
    return valid && this.contested && sequence < (this.witnessSequences[priority] ?? 0);
  }

  isUsedUp({ failure, failures }: DeliveryHistory): boolean {
    if (failure === null) return false;
    return failures >= ((isCostly(failure) ? this.target.attempts : undefined) ?? ATTEMPTS[failure].all);
  }

  inOrderAttempts(failure: DeliveryFailure): number {
    const attempts = isCostly(failure) ? this.target.attempts : undefined;
    return attempts === undefined ? ATTEMPTS[failure].inOrder : attempts > 2 ? 2 : 1;
  }

  /** Whether its one failure needs no confirmation, as FailureHints describes. */
  isExplained(delivery: Delivery): boolean {
    const { entry, history } = delivery;
    // After a pause, or a close on an ordinary message, an outage explains the failure just as well.
    const outageStep = Math.max(this.resumedStep, this.unexplainedStep);
    if (!history.explained || history.step < outageStep) return false;
    // The witness must have passed after this very close, not only after an earlier failure.
    if (this.latest.step < history.step || history.strikes > 0 || !this.hasWitness(delivery)) return false;
    return this.isFinal('closed', this.clock.mono()) && this.target.isUnproven?.(entry) === true;
  }

  /** Whether it must go alone, since its next failure could otherwise not be told from another's. */
  isSuspect(entry: Entry, known: Delivery | undefined): boolean {
    const { target, wary } = this;
    if (known === undefined && !wary) return false;
    const { failure, strikes } = known?.history ?? UNTRIED;
    const blamed = strikes > 0 || (failure !== null && this.isSelective(failure));
    if (failure === 'closed' || (blamed && target.joins !== undefined)) return true;
    if ((wary || (known?.losses ?? 0) > 0) && target.isUnproven?.(entry) === true) return true;
    return wary && this.failuresLike(entry) > 0 && this.selectiveUntilMs.has('closed');
  }

  private isBusyFor(entry: Entry): boolean {
    return this.busyKinds.has(kindOf(entry)) && this.clock.mono() < this.latest.atMs + SELECTIVE_MS;
  }

  /** One for each second in which its kind has been put off, up to a few. */
  private strikesLike(entry: Entry): number {
    const forMs = this.clock.mono() - (this.busyKinds.get(kindOf(entry)) ?? 0);
    return Math.min(ATTEMPTS.busy.inOrder, Math.floor(forMs / 1000));
  }

  /** The busy answers that a message gets before it can lose its place: more while others pass on their retries. */
  private get patience(): number {
    return ATTEMPTS.busy.inOrder * (this.busyByChance && !this.putsOffSome ? 3 : 1);
  }

  private get busyByChance(): boolean {
    return this.clock.mono() < (this.flakyUntilMs.get('busy') ?? 0);
  }

  /** After a recovery, only the latest delivery counts, and only for the messages that it has overtaken. */
  private hasWitness(delivery: Delivery): boolean {
    const { failure, firstStep, step } = delivery.history;
    if (failure === null) return false;
    if (this.witnessStep > Math.max(firstStep, this.recoveredStep.get(failure) ?? 0)) return true;
    return this.latest.step > step && precedes(delivery, this.latest);
  }
}

/** What receivers tend to object to: the topic, QoS, RETAIN, and the order of magnitude of a size above 1 KB. */
function kindOf({ message }: Entry): string {
  return `${message.qos} ${message.retain} ${Math.clz32(message.payloadBytes | 1023) >> 1} ${message.topic}`;
}
