// The one way out of a queue, for MQTT bridges, the webhook, NNG spools and work. A sender only sends, and reports what
// happened; the dispatcher decides what goes next, when, and what becomes a dead letter. The rule:
//   1. One cursor goes through the untried messages. One that fails is deferred (retry/deferred.ts), and the queue
//      still counts and shows it.
//   2. A failure is the receiver's fault until shown otherwise. It opens the breaker (retry/breaker.ts), and only
//      probes go until one passes. Then the deferred messages go first, in order.
//   3. A busy receiver also sets the pace (retry/pacer.ts). Neither busy nor away ever makes a dead letter.
//   4. A message that fails both before and after another has passed gets a *strike* (retry/evidence.ts). It loses its
//      place, has a backoff of its own, and becomes a dead letter when its attempts are used up. If many wait,
//      the last attempt counts only if several messages in a row have passed before it.
//   5. While the receiver singles out messages like that, such failures do not open the breaker. Retries then spend
//      from a budget, which deliveries and time refill; without budget, the untried messages go first.
// FailureHints has the exceptions to 4. Source: docs/concepts/queues.md.
import type { Clock } from '../base/clock.ts';
import { TokenBucket } from '../base/flow/token-bucket.ts';
import { WakeUp } from '../base/wake-up.ts';
import type { Message } from '../mqtt/message.ts';
import {
  type Delivery,
  type DeliveryFailure,
  type DispatchTarget,
  type FailureHints,
  isCostly,
  UNTRIED,
} from './delivery.ts';
import type { Entry, Envelope, Queue, QueueConsumer } from './queue.ts';
import { Breaker } from './retry/breaker.ts';
import type { DeferredItem } from './retry/deferred.ts';
import { Evidence } from './retry/evidence.ts';
import { RequestPacer } from './retry/pacer.ts';
import { DeliveryTracker } from './retry/tracker.ts';
import { precedes } from './sorted.ts';

const RETRY_BUDGET = 16;
/** Keeps the search for a deferred message short. Behind a longer run of bad ones, the breaker's probes find it. */
const MOST_SKIPPED = 32;
/** Messages sent singly after a lost connection, a round trip each: more than MQTT's default window before 5.0. */
const MOST_ISOLATED = 32;
/** An overloaded receiver does not take this many messages in a row, and soon has more than this waiting. */
const CONFIRMING = 8;

export class Dispatcher implements QueueConsumer {
  private reported: string | null = null;
  readonly queue: Queue;
  private readonly target: DispatchTarget;
  private readonly clock: Clock;
  private readonly deliveries: DeliveryTracker;
  private readonly evidence: Evidence;
  private readonly pacer = new RequestPacer();
  private readonly budget: TokenBucket;
  private readonly wakeUp: WakeUp;
  /** null = closed. */
  private breaker: Breaker | null = null;
  /** Nothing is sent while this is above 0: before start(), after stop(), and while an operator is at work. */
  private suspensions = 1;
  private pumping = false;
  /** The step of the latest request. */
  private request = 0;

  constructor(queue: Queue, target: DispatchTarget, clock: Clock) {
    this.queue = queue;
    this.target = target;
    this.clock = clock;
    this.deliveries = new DeliveryTracker(queue, target, (delivery) => this.breaker?.forget(delivery));
    this.evidence = new Evidence(clock, target);
    this.budget = new TokenBucket(1, clock.mono(), RETRY_BUDGET);
    this.wakeUp = new WakeUp(clock, () => this.pump());
  }

  /** Why the queue is paused; null while the receiver takes messages, and during the first pause. */
  get problem(): string | null {
    return this.reported ?? this.target.problem ?? null;
  }

  /** Whether any message may go at once, without a look at it. */
  get flowing(): boolean {
    return this.breaker === null && this.suspensions === 0 && !this.pacer.active && !this.evidence.wary;
  }

  /** Whether the next message, or probe, is due without a pause. */
  get ready(): boolean {
    return this.breaker?.paused !== true;
  }

  /** Call when the queue's previous dispatcher has stopped. */
  start(): void {
    this.queue.consumer = this;
    this.suspensions--;
    this.pump();
  }

  /** Returns everything to the queue. */
  stop(): void {
    this.suspend();
    this.wakeUp.cancel();
    if (this.queue.consumer === this) this.queue.consumer = null;
  }

  /** Sends as much as possible. Call when the queue has more, when the receiver has room, and after reports. */
  pump(): void {
    // Removing a message releases its publisher, who may bring the next.
    if (this.pumping || this.suspensions > 0) return;
    this.pumping = true;
    try {
      while (this.suspensions === 0 && (this.breaker === null ? this.sendNext() : this.probeNext(this.breaker)));
    } finally {
      this.pumping = false;
    }
    this.target.pumped?.();
  }

  /** Enters a message in the queue as sent. Only while `flowing`, nothing waits, and messages have no keys. */
  pass(message: Message, envelope: Envelope, packetId: number): Delivery {
    const entry = this.queue.pass(message, envelope, packetId);
    entry.queuedAt = this.clock.steady();
    return this.deliveries.markSent(this.deliveries.of(entry), this.evidence.nextStep());
  }

  /** Closes the breaker and tries everything again. `changed`: the settings are new, so no failure counts. */
  retryNow(changed: boolean): void {
    this.deliveries.lineUpAll('deferred');
    this.closeBreaker();
    if (!changed) return;
    for (const delivery of this.deliveries.all()) delivery.history = UNTRIED;
    this.evidence.forget();
  }

  // ---- reports

  /** @param confirmed false if it was sent without asking for an answer, and so says nothing about the receiver */
  delivered(delivery: Delivery, confirmed = true): void {
    if (confirmed) this.passed(delivery);
    else if (this.isPaced(delivery.entry)) this.pacer.refund();
    this.queue.done(delivery.entry);
  }

  /** delivered(), if `step` returns true; what `step` publishes is committed together with the removal. */
  deliveredWith(delivery: Delivery, step: () => boolean): boolean {
    const done = this.queue.doneWith(delivery.entry, step);
    if (done) this.passed(delivery);
    return done;
  }

  /** The receiver has failed on this very message. */
  failed(delivery: Delivery, failure: DeliveryFailure, reason: string, hints: FailureHints = {}): void {
    const { evidence, budget } = this;
    const nowMs = this.clock.mono();
    const { certain = false, up = false } = hints;
    const explained = hints.explained === true && !evidence.flapping && (this.breaker?.round ?? 0) === 0;
    // A further timeout would hold up the others for too long.
    const overloaded = failure !== 'silent' && this.mayBeOverloaded();
    const repeated = evidence.isCondemned(delivery.history);
    const hadStrike = delivery.history.strikes > 0;
    const earlier = delivery.history.failure ?? failure;
    evidence.failed(delivery, failure, reason, explained);
    const { strikes, busyAnswers } = delivery.history;
    const usedUp = failure !== 'busy' && evidence.isUsedUp(delivery.history);
    // A message that is put off on its own says nothing about the rate.
    if (delivery.history.failure !== 'busy' || (strikes === 0 && !evidence.isSelective('busy')))
      this.pace([delivery], failure);
    else if (strikes === 1 && busyAnswers > evidence.inOrderAttempts('busy')) this.pacer.undoSlowdown(nowMs);
    if (isCostly(failure) && !up) delivery.together = 1;
    const patient = this.pacer.isPatient(nowMs) && !evidence.putsOffSome;
    const opens = strikes === 0 && !evidence.isSelective(failure) && (usedUp || !up);
    if (opens || this.breaker?.isProbe(delivery) === true)
      this.openBreaker().failed(delivery, failure, reason, patient);
    if (strikes > 0 && isCostly(failure)) budget.take(budget.available(nowMs));
    if (strikes > 0 && !hadStrike && failure === 'busy') this.target.deferred?.(delivery);
    // Attempts that lead to no verdict leave room for the deliveries that can.
    if (overloaded && repeated) budget.take(budget.available(nowMs) + CONFIRMING);
    // One lost answer must not complete the strikes from a receiver that refuses by chance.
    const trusted = certain || (this.isFinal(failure) && (failure !== 'silent' || this.isFinal(earlier)));
    const needed = evidence.failuresLike(delivery.entry) === 1 || this.breaker?.retrying === delivery;
    if (usedUp && (strikes > 0 ? trusted : certain && this.isLastToTry()))
      delivery.history = { ...delivery.history, condemned: true };
    if (delivery.history.condemned && (certain || !overloaded)) this.giveUp(delivery);
    else this.deliveries.defer(delivery, needed);
  }

  /** The receiver has failed on a batch. It is halved until the message at fault, if there is one, goes alone. */
  batchFailed(deliveries: readonly Delivery[], failure: DeliveryFailure, reason: string): void {
    if (deliveries.length === 1) {
      this.failed(deliveries[0], failure, reason);
      return;
    }
    // Smaller batches would use up a quota of requests, so a busy receiver gets the whole batch once more.
    for (const one of deliveries)
      if (failure !== 'busy' || one.losses++ > 0) one.together = Math.ceil(deliveries.length / 2);
    this.pace(deliveries, failure);
    if (!this.evidence.isSelective(failure)) this.openBreaker();
    this.lost(deliveries);
  }

  /**
   * A connection has ended with these messages unanswered, and any of them may be the cause.
   * @param accidental such connections also break by themselves, so one loss is no reason to go slowly
   */
  interrupted(deliveries: readonly Delivery[], accidental: boolean): void {
    if (accidental && deliveries.length === 0) this.evidence.lostIdle();
    const suspicious = !accidental || this.evidence.wary || (deliveries.at(0)?.losses ?? 0) > 0;
    if (suspicious) for (const delivery of deliveries.slice(0, MOST_ISOLATED)) delivery.together = 1;
    for (const delivery of deliveries) delivery.losses++;
    this.lost(deliveries);
  }

  /** The outcome is unknown, through no fault of these messages. They are sent again, before all that wait. */
  lost(deliveries: readonly Delivery[]): void {
    this.breaker?.lost(deliveries);
    this.deliveries.putBack(deliveries);
  }

  /**
   * The receiver cannot be reached, whatever it is sent.
   * @param askedMs the least time that it has asked to be left alone
   */
  unavailable(deliveries: readonly Delivery[], reason: string, askedMs = 0): void {
    this.deliveries.putBack(deliveries);
    this.openBreaker().away(reason, askedMs);
  }

  // ---- for the queue

  *held(): Iterable<Entry> {
    for (const { entry, state } of this.deliveries.all()) if (state !== 'queued') yield entry;
  }

  suspend(): () => void {
    this.suspensions++;
    this.target.cancel();
    this.lost(this.deliveries.inState('sent'));
    this.deliveries.lineUpAll('deferred');
    this.deliveries.lineUpAll('behind');
    return () => {
      this.suspensions--;
      this.pump();
    };
  }

  left(entry: Entry): void {
    const delivery = this.deliveries.find(entry);
    if (delivery === undefined) return;
    // The receiver does not know of this one, and it may have held up others.
    if (delivery.state !== 'sent') queueMicrotask(() => this.pump());
    this.deliveries.remove(delivery);
  }

  // ---- what goes next. Each step deals with one message, and returns false if there is none or it must wait.

  private sendNext(): boolean {
    const { deliveries, evidence } = this;
    const untried = deliveries.atCursor();
    if (untried === 'reading') return false;
    if (untried !== null && this.skipsPaced(untried))
      return this.isPaced(untried) ? this.skip(untried) : this.send(untried);
    if (deliveries.anyDeferred) {
      const oldest = this.dueUndecided();
      if (oldest !== null && (untried === null || precedes(oldest, untried))) {
        if (!evidence.isLikelyBad(oldest.history)) return this.resend(oldest);
        if (!deliveries.isBehind(oldest) && this.mayRetry(oldest, untried === null)) return this.retry(oldest);
      }
      const struck = this.dueRetry(untried === null);
      if (struck !== null && (untried === null || precedes(struck, untried))) return this.retry(struck);
    }
    if (untried === null) return false;
    // If these were tried in queue order, the others would have no time on the line.
    return evidence.keepsClosingOn(untried) && !deliveries.strict ? this.skip(untried) : this.send(untried);
  }

  /** Whether the paced sources must wait now, so that the cursor looks for the messages of others. */
  private skipsPaced(untried: Entry): boolean {
    const { pacer, target, deliveries } = this;
    if (!pacer.partial || deliveries.strict || target.joins?.(untried, Number.POSITIVE_INFINITY) === true) return false;
    const [oldest] = deliveries.deferred.undecided;
    const blocked = deliveries.congested || (oldest !== undefined && deliveries.isBehind(oldest));
    return this.wakeUp.waitsUntil(pacer.nextMs) || blocked;
  }

  /** Defers the entry at the cursor without an attempt. */
  private skip(untried: Entry): true {
    this.deliveries.defer(this.deliveries.take(untried), false);
    return true;
  }

  private probeNext(breaker: Breaker): boolean {
    const untried = this.deliveries.atCursor();
    if (untried === 'reading') return false;
    const probe = breaker.next(untried);
    if (probe === 'wait') return false;
    if (probe === 'untried') return untried !== null && this.send(untried, breaker);
    if (probe === 'close') {
      this.closeBreaker();
      return true;
    }
    if (probe !== 'idle') return this.resend(probe, breaker);
    const struck = this.dueRetry(true);
    return struck !== null && this.retry(struck);
  }

  /** The oldest deferred message without a strike. One that is likely to be bad waits for a witness. */
  private dueUndecided(): DeferredItem | null {
    const { evidence } = this;
    const oldest = this.deliveries.deferred.undecided.slice(0, MOST_SKIPPED);
    for (const item of oldest)
      if (item.history.step < evidence.deliveredStep || !evidence.isLikelyBad(item.history)) return item;
    // That time may have passed during the search, and then no wake-up would come.
    return this.wakeUp.waitsUntil(evidence.selectiveMs) ? null : (oldest[0] ?? null);
  }

  /** A message whose own backoff is over, and for which there is budget. Fewer strikes go first. */
  private dueRetry(idle: boolean): DeferredItem | null {
    for (const item of this.deliveries.deferred.struck()) if (this.isDue(item, idle)) return item;
    return null;
  }

  private isDue(item: DeferredItem, idle: boolean): boolean {
    if (this.isConfirmed(item)) return true;
    const { evidence } = this;
    // While the messages behind it pass, it waits until its next attempt will count.
    if (!idle && evidence.isCondemned(item.history) && evidence.passedInARow > 0 && this.mayBeOverloaded())
      return false;
    return !this.wakeUp.waitsUntil(item.history.dueMs) && this.mayRetry(item, idle);
  }

  /** The few attempts that lead to a verdict need no budget when nothing else waits. */
  private mayRetry({ history }: DeferredItem, idle: boolean): boolean {
    const nowMs = this.clock.mono();
    const decisive = this.isFinal(history.failure) && !this.evidence.isCondemned(history);
    if (idle && (!this.evidence.isUsedUp(history) || decisive)) return true;
    return !this.wakeUp.waitsUntil(nowMs + Math.ceil(this.budget.waitMs(nowMs)));
  }

  private retry(item: DeferredItem): boolean {
    if (this.isConfirmed(item)) return this.resend(item);
    const sent = this.resend(item);
    if (sent) this.budget.tryTake(this.clock.mono());
    return sent;
  }

  private resend(item: DeferredItem, breaker: Breaker | null = null): boolean {
    const delivery = this.deliveries.deferred.load(item);
    if (delivery === null) return false;
    const { entry } = delivery;
    if (this.evidence.isExplained(delivery)) this.evidence.singledOut('closed');
    else if (!this.isConfirmed(delivery)) return this.queue.dropIfStale(entry) || this.send(entry, breaker);
    this.giveUp(this.deliveries.take(entry));
    return true;
  }

  /** Sends the entry at the cursor or a deferred one, as a probe if there is a breaker. */
  private send(entry: Entry, breaker: Breaker | null = null): boolean {
    const { target, pacer, deliveries } = this;
    const known = deliveries.find(entry);
    const sweeping = breaker !== null && breaker.width > 1;
    // A probe needs an answer of its own. Only a sweep sends several on one connection.
    const alone = breaker !== null && !(sweeping && target.joins === undefined && entry.qos > 0);
    const together = alone || this.evidence.isSuspect(entry, known) ? 1 : (known?.together ?? Number.POSITIVE_INFINITY);
    const joins = target.joins?.(entry, together) === true;
    const unordered = target.strictOrder !== true && (sweeping || (known?.history.strikes ?? 0) > 0);
    const key = unordered ? null : (target.keyOf?.(entry) ?? null);
    if (key !== null && deliveries.keys.blocks(key, entry, joins ? this.request : 0))
      return deliveries.waitForKey(entry, key);
    const paced = !joins && this.isPaced(entry);
    if ((paced && this.wakeUp.waitsUntil(pacer.nextMs)) || !target.accepts(entry, together)) return false;
    if (!joins) this.request = this.evidence.nextStep();
    if (paced) pacer.sent(this.clock.mono(), this.request);
    const delivery = deliveries.markSent(deliveries.take(entry), this.request, key);
    breaker?.sent(delivery);
    if (!target.send(delivery, together)) {
      this.lost([delivery]);
      return false;
    }
    const follower = key === null ? undefined : deliveries.keys.next(key);
    if (follower !== undefined && target.joins?.(follower.entry, follower.together) === true)
      deliveries.lineUp([follower]);
    return true;
  }

  // ---- consequences

  private passed(delivery: Delivery): void {
    const recovered = delivery.history.failure !== null;
    const anyFailed = this.deliveries.anyDeferred || (this.breaker?.retrying ?? delivery) !== delivery;
    if (this.pacer.active) this.pace([delivery], null);
    if (this.breaker !== null && this.clock.mono() >= this.breaker.notBeforeMs) this.closeBreaker();
    this.evidence.delivered(delivery, anyFailed);
    // A retry that passes gets its own token back as well.
    this.budget.take(recovered ? -2 : -1);
  }

  /** Reports the answer to a request to the pacer. */
  private pace(request: readonly Delivery[], failure: DeliveryFailure | null): void {
    const { pacer, clock } = this;
    const [{ entry, step }] = request;
    if (this.deliveries.deferred.undecided.length === 0) pacer.forgetSources();
    if (failure === 'busy')
      pacer.refused(
        clock.mono(),
        this.evidence.nextStep(),
        request.map((one) => this.sourceOf(one.entry)),
      );
    else if (this.isPaced(entry)) pacer.admitted(clock.mono(), step);
  }

  private isPaced(entry: Entry): boolean {
    return this.pacer.active && this.pacer.covers(this.sourceOf(entry));
  }

  private sourceOf(entry: Entry): string {
    return this.target.keyOf?.(entry) ?? entry.message.topic;
  }

  private openBreaker(): Breaker {
    const { queue, clock, deliveries, evidence, wakeUp } = this;
    this.breaker ??= new Breaker({
      queue,
      clock,
      deliveries,
      evidence,
      wakeUp,
      isCurrent: (breaker) => breaker === this.breaker && this.suspensions === 0,
      pump: () => this.pump(),
      report: (problem, reason) => this.report(problem, reason),
    });
    return this.breaker;
  }

  private closeBreaker(): void {
    this.breaker?.close();
    this.breaker = null;
    this.report(null, null);
  }

  private report(problem: string | null, reason: string | null): void {
    const changed = (problem === null) !== (this.reported === null);
    this.reported = problem;
    if (changed) this.target.paused?.(reason);
  }

  /** A flaky receiver does not become trustworthy by being down, so time stands still while the breaker is open. */
  private isFinal(failure: DeliveryFailure | null): boolean {
    return this.evidence.isFinal(failure, this.breaker?.openedMs ?? this.clock.mono());
  }

  /** A receiver that is nearly full takes a message now and then, which makes those around it look bad. */
  private mayBeOverloaded(): boolean {
    return this.evidence.passedInARow < CONFIRMING && this.deliveries.hasWaiting(CONFIRMING);
  }

  /** The queue has failed as this message did, and none of it has recovered. That spares it another attempt. */
  private isConfirmed({ history }: DeferredItem): boolean {
    const { evidence } = this;
    if (!evidence.isCondemned(history) || evidence.passedInARow > 0) return false;
    return this.isFinal(history.failure) && !this.mayBeOverloaded();
  }

  /** Whether no other message could be a witness. In strict order, bad ones may hold up all that could. */
  private isLastToTry(): boolean {
    const { queue, deliveries, evidence } = this;
    if (this.target.strictOrder !== true) return queue.depth === 1;
    if (queue.taken > 1 || deliveries.atCursor() !== null) return false;
    return deliveries.deferred.undecided.every(({ history }) => evidence.isUsedUp(history));
  }

  private giveUp(delivery: Delivery): void {
    this.target.givenUp?.(delivery);
    this.queue.deadLetter(delivery.entry, delivery.history.reason);
  }
}
