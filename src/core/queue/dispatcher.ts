// The one way out of a queue, for MQTT bridges, the webhook, NNG spools and work. A sender only sends, and reports what
// happened. The dispatcher decides what goes next, when it goes, and what becomes a dead letter.
//
// The hard part is that a single failure does not say whose fault it is. If the receiver is down, the queue must wait
// and keep its order: giving up on messages would turn a whole backlog into dead letters. If the message is bad, the
// others must pass it: waiting would block the queue for ever. So the dispatcher blames the receiver first, and blames
// a message only when the receiver has taken another one in the meantime.
//
// These words are used here and in retry/:
//   cursor     The position of the next message in line. New messages are sent from there, in order.
//   deferred   A message that has failed, or was skipped, and waits beside the line. The queue still counts it.
//   breaker    Opens when the receiver seems to be down. While it is open, only *probes* are sent: single messages
//              that test the receiver, in rounds with growing pauses. A message that passes closes it.
//   witness    A message that the receiver takes after another has failed. It shows that the receiver works.
//   strike     A failure of a message that has a witness: it failed, another passed, and it failed again. From its
//              first strike, a message loses its place in the order, and is retried after pauses of its own.
//   recovery   A message that passes after it has failed. So the receiver was at fault, and for a while the same kind
//              of failure makes no dead letters.
//   condemned  A message that has a strike and has used up its attempts. It becomes a dead letter at once, unless the
//              receiver may be overloaded. Then it waits for better evidence.
//   wary       The state for ten minutes after a bad message has cost a connection or a timeout. Messages that look
//              like it are then sent alone, so that the next lost connection has only one suspect.
//   patient    The state while a receiver has only just begun to answer "busy". The same message is sent again,
//              without a strike and without being overtaken, because a quota refuses whichever message comes next.
//
// A bad message. A webhook's queue holds A, B and C, and the service answers A with 400.
//   1. A fails. It is deferred, and the breaker opens.
//   2. B goes as a probe, and passes. B is now A's witness, and the breaker closes.
//   3. A goes again, before C, and fails. That is a strike, and the last of its two attempts, so A is condemned.
//   4. Little else waits, so overload is no explanation. A becomes a dead letter, and C is delivered.
//
// An outage. The queue is the same, but for a while the service answers everything with 400.
//   1. A fails, and the breaker opens. B and C go as probes, and fail too.
//   2. After a pause of 100 ms, the next round begins with A. The pauses double, up to 5 s at first.
//   3. Nothing passes, so there is no witness. No message gets a strike, however often it fails.
//   4. The service recovers during a pause. A passes and closes the breaker, and B and C follow in order.
//
// Two more rules keep bad messages and busy receivers from slowing down the rest:
//   - While the receiver is known to refuse some messages and to take others, such a refusal does not open the
//     breaker. Retries then spend from a budget, which deliveries and time refill. Without budget, new messages go.
//   - A busy receiver sets the rate (retry/pacer.ts). One that is busy or unreachable never causes a dead letter.
//     A target may also ask that the messages of one key stay in order meanwhile (retry/places.ts).
//
// FailureHints in delivery.ts has the cases in which a sender knows better, and a message needs no witness or no
// strike. Source: docs/reference/queue-details.md.
import type { Clock } from '../base/clock.ts';
import { TokenBucket } from '../base/flow/token-bucket.ts';
import { WakeUp } from '../base/wake-up.ts';
import type { Message } from '../mqtt/message.ts';
import {
  Delivery,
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

/** The most retries of suspect messages that may go in a burst. Each second and each delivery earn one more. */
const RETRY_BUDGET = 16;
/**
 * How many deferred messages are examined for the next one to send. This keeps the search short. A good message behind
 * a longer run of bad ones is found by the breaker's probes.
 */
const MOST_SKIPPED = 32;
/**
 * After a suspicious loss of the connection, this many of the unanswered messages are sent one at a time, to find the
 * cause. Each costs a round trip. The number covers a full window of an MQTT 3.1.1 remote, which is usually 20.
 */
const MOST_ISOLATED = 32;
/**
 * Tells an overloaded receiver from a healthy one. An overloaded receiver does not take this many messages in a row,
 * and soon has more than this many waiting.
 */
const CONFIRMING = 8;

export class Dispatcher implements QueueConsumer {
  /** The reason for the pause that has been reported; null = the queue is not paused. */
  private reported: string | null = null;
  readonly queue: Queue;
  private readonly target: DispatchTarget;
  private readonly clock: Clock;
  private readonly deliveries: DeliveryTracker;
  private readonly evidence: Evidence;
  private readonly pacer = new RequestPacer();
  private readonly budget: TokenBucket;
  private readonly wakeUp: WakeUp;
  /** null while the breaker is closed. */
  private breaker: Breaker | null = null;
  /** Nothing is sent while this is above 0: before start(), after stop(), and while an operator is at work. */
  private suspensions = 1;
  private pumping = false;
  /** The step at which the latest request began. All messages of one batch share it. */
  private request = 0;

  constructor(queue: Queue, target: DispatchTarget, clock: Clock) {
    this.queue = queue;
    this.target = target;
    this.clock = clock;
    this.deliveries = new DeliveryTracker(queue, target, clock, (delivery) => this.breaker?.forget(delivery));
    this.evidence = new Evidence(clock, target);
    this.budget = new TokenBucket(1, clock.mono(), RETRY_BUDGET);
    this.wakeUp = new WakeUp(clock, () => this.pump());
  }

  /** Why the queue is paused. It is null while the receiver takes messages, and during the short first pause. */
  get problem(): string | null {
    return this.reported ?? this.target.problem ?? null;
  }

  /** Whether all is well, so that a sender may send a new message by itself and enter it with pass(). */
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
    // Removing a message releases its publisher, who may publish the next one at once and so call pump() again.
    if (this.pumping || this.suspensions > 0) return;
    this.pumping = true;
    try {
      while (this.suspensions === 0 && (this.breaker === null ? this.sendNext() : this.probeNext(this.breaker)));
    } finally {
      this.pumping = false;
    }
    this.target.pumped?.();
  }

  /**
   * Records a message that the sender sends directly, as if it had gone through the queue. Call it only while the
   * dispatcher is `flowing`, no message waits, and the target has no keyOf().
   */
  pass(message: Message, envelope: Envelope, packetId: number): Delivery {
    const entry = this.queue.pass(message, envelope, packetId);
    return this.deliveries.markSent(this.deliveries.of(entry), this.evidence.nextStep());
  }

  /**
   * Closes the breaker, and puts all deferred messages back in line.
   * @param changed the settings are new and may have removed the cause, so earlier failures no longer count
   */
  retryNow(changed: boolean): void {
    this.deliveries.lineUpAll('deferred');
    this.closeBreaker();
    if (!changed) return;
    for (const delivery of this.deliveries.all()) delivery.history = UNTRIED;
    this.evidence.forget();
  }

  /** Starts again from the front, with the keys that the target gives now. Call it while nothing is in flight. */
  rekey(): void {
    // The receiver is no better than before, so the pause that has been reported goes on until a message passes.
    this.breaker?.close();
    this.breaker = null;
    const resume = this.suspend();
    for (const delivery of [...this.deliveries.all()]) this.deliveries.remove(delivery);
    resume();
  }

  // ---- reports

  /**
   * The receiver has taken this message, which leaves the queue.
   * @param confirmed false if it was sent without asking for an answer. It then proves nothing about the receiver, so
   *   it is no witness and does not close the breaker
   */
  delivered(delivery: Delivery, confirmed = true): void {
    if (confirmed) this.passed(delivery);
    else if (this.isPaced(delivery.entry)) this.pacer.refund();
    this.queue.done(delivery.entry);
  }

  /**
   * Like delivered(), but only if `step` returns true. What `step` publishes is committed together with the removal of
   * the message, so a crash leaves either the job or its result.
   */
  deliveredWith(delivery: Delivery, step: () => boolean): boolean {
    const done = this.queue.doneWith(delivery.entry, step);
    if (done) this.passed(delivery);
    return done;
  }

  /**
   * The receiver has failed on this very message, and not just on a batch or a connection that it was part of. Records
   * the failure, adjusts the rate and the breaker, and then defers the message or makes it a dead letter.
   */
  failed(delivery: Delivery, failure: DeliveryFailure, reason: string, hints: FailureHints = {}): void {
    const { evidence, budget } = this;
    const nowMs = this.clock.mono();
    const { certain = false, overdue = false, up = false } = hints;
    // The sender may suspect a feature of the message, such as its size. That is believed only at the start of the
    // trouble: if the line also breaks by itself, or the breaker has already paused, an outage is just as likely.
    const explained = hints.explained === true && !evidence.flapping && (this.breaker?.round ?? 0) === 0;
    // If the receiver may be overloaded, a condemned message gets another attempt. That does not apply after a timeout,
    // because a further timeout would hold up the other messages for too long.
    const overloaded = failure !== 'silent' && this.mayBeOverloaded();
    const repeated = evidence.isCondemned(delivery.history);
    const hadStrike = delivery.history.strikes > 0;
    const earlier = delivery.history.failure ?? failure;
    if (failure === 'busy' && this.deliveries.keepsOrderWhenBusy)
      this.deliveries.places.refused(delivery, evidence.deliveredStep > delivery.history.step);
    else this.deliveries.places.remove(delivery);
    evidence.failed(delivery, failure, reason, explained);
    const { strikes, busyAnswers } = delivery.history;
    const usedUp = failure !== 'busy' && evidence.isUsedUp(delivery.history);
    // "Busy" normally means that we send too fast. But if the receiver is busy only for this message and takes others,
    // slowing down would punish those. So the pacer is not told, and the first strike undoes the slowdown.
    if (delivery.history.failure !== 'busy' || (strikes === 0 && !evidence.isSelective('busy')))
      this.pace([delivery], failure);
    else if (strikes === 1 && busyAnswers > evidence.inOrderAttempts('busy')) this.pacer.undoSlowdown(nowMs);
    // The failure has cost a connection or a timeout. Next time the message goes alone, and takes no others with it.
    if (isCostly(failure) && !up) delivery.together = 1;
    const patient = this.pacer.isPatient(nowMs) && !evidence.putsOffSome;
    // Suspect an outage, unless the message has a strike, or the receiver is known to refuse single messages in this
    // way, or the sender knows that it is up and the message has attempts left.
    const opens = strikes === 0 && !evidence.isSelective(failure) && (usedUp || !up);
    if (opens || this.breaker?.isProbe(delivery) === true)
      this.openBreaker().failed(delivery, failure, reason, patient);
    // Such a retry has interrupted all other messages, so it uses up the whole budget.
    if (strikes > 0 && isCostly(failure)) budget.take(budget.available(nowMs));
    if (strikes > 0 && !hadStrike && failure === 'busy') this.target.deferred?.(delivery);
    // The message was condemned before, and this attempt has again decided nothing. Put the budget into debt, so that
    // enough other messages can pass in a row to show whether the receiver is overloaded.
    if (overloaded && repeated) budget.take(budget.available(nowMs) + CONFIRMING);
    // A failure cannot condemn a message while messages have lately recovered from that kind of failure. Suppose that
    // a flaky receiver has refused a good message by chance, and the answer to its retry is lost. That one timeout must
    // not make a dead letter, so a timeout counts only if the message's previous failure can be trusted too.
    const trusted = certain || (this.isFinal(failure) && (failure !== 'silent' || this.isFinal(earlier)));
    // The breaker is likely to choose this message as a probe soon, so it should stay in memory.
    const needed = evidence.failuresLike(delivery.entry) === 1 || this.breaker?.retrying === delivery;
    // Without a strike, a message is condemned only if the sender is certain and no other message could be a witness.
    // Otherwise a lone job that crashes its worker would be retried for ever.
    if (usedUp && (strikes > 0 ? trusted : certain && (overdue || this.isLastToTry())))
      delivery.history = { ...delivery.history, condemned: true };
    if (delivery.history.condemned && (certain || !overloaded)) this.giveUp(delivery);
    else this.deliveries.defer(delivery, needed);
  }

  /**
   * The receiver has failed on a batch, and any of its messages may be the cause. None is blamed yet. They are sent
   * again in batches of half the size, until a bad message, if there is one, fails alone.
   */
  batchFailed(deliveries: readonly Delivery[], failure: DeliveryFailure, reason: string): void {
    if (deliveries.length === 1) {
      this.failed(deliveries[0], failure, reason);
      return;
    }
    // A busy receiver first gets the whole batch once more. If its quota counts requests, smaller batches would only
    // use it up faster.
    for (const one of deliveries)
      if (failure !== 'busy' || one.losses++ > 0) one.together = Math.ceil(deliveries.length / 2);
    this.pace(deliveries, failure);
    if (!this.evidence.isSelective(failure)) this.openBreaker();
    this.lost(deliveries);
  }

  /**
   * A connection has ended with these messages unanswered, and any of them may be the cause. They are sent again. If
   * there is reason to suspect them, they go one at a time, so that the next loss points to one message.
   * @param accidental such connections also break by themselves, so a first loss is no reason for suspicion
   */
  interrupted(deliveries: readonly Delivery[], accidental: boolean): void {
    if (accidental && deliveries.length === 0) this.evidence.lostIdle();
    const suspicious = !accidental || this.evidence.wary || (deliveries.at(0)?.losses ?? 0) > 0;
    if (suspicious) for (const delivery of deliveries.slice(0, MOST_ISOLATED)) delivery.together = 1;
    for (const delivery of deliveries) delivery.losses++;
    this.lost(deliveries);
  }

  /** It is unknown whether these messages arrived, but they are not at fault. They go back to the front of the line. */
  lost(deliveries: readonly Delivery[]): void {
    this.breaker?.lost(deliveries);
    this.deliveries.putBack(deliveries);
  }

  /**
   * The receiver cannot be reached, whatever it is sent. The queue pauses, and no failure counts against a message.
   * @param askedMs how long the receiver has asked us to wait, as with Retry-After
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
    this.target.left?.(entry);
    const delivery = this.deliveries.find(entry);
    if (delivery === undefined) return;
    // The message was removed while it waited, for example because it expired. No answer from the receiver will lead to
    // the next pump(), and other messages may have been waiting for this one.
    if (delivery.state !== 'sent') queueMicrotask(() => this.pump());
    this.deliveries.remove(delivery);
  }

  // ---- what goes next. Each step deals with one message, and returns false if there is none or it must wait.

  /**
   * With the breaker closed, the order is: deferred messages without a strike, then messages with a strike whose retry
   * is due, then the message at the cursor. A deferred message never goes ahead of an older or more urgent one at the
   * cursor.
   */
  private sendNext(): boolean {
    const { deliveries, evidence } = this;
    deliveries.makeRoom(this.pacer.fewSources);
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
    // The receiver has closed the connection on many messages like this one. If each were tried in its turn, the
    // connection would be down most of the time. So it is deferred untried, and the good messages go first.
    return evidence.keepsClosingOn(untried) && !deliveries.strict ? this.skip(untried) : this.send(untried);
  }

  /**
   * A receiver may be busy for only a few sources. Returns whether their messages have to wait now. The cursor then
   * skips those messages, so that other sources are not slowed down with them.
   */
  private skipsPaced(untried: Entry): boolean {
    const { pacer, target, deliveries } = this;
    if (!pacer.partial || deliveries.strict || target.joins?.(untried, Number.POSITIVE_INFINITY) === true) return false;
    const [oldest] = deliveries.deferred.undecided;
    const blocked = deliveries.congested || (oldest !== undefined && deliveries.isBehind(oldest));
    return this.wakeUp.waitsUntil(pacer.nextMs) || blocked;
  }

  /** Defers the entry at the cursor without an attempt. */
  private skip(untried: Entry): boolean {
    const { deliveries, target } = this;
    if (deliveries.waitForPlace(untried)) return true;
    const key = deliveries.keepsOrderWhenBusy ? (target.keyOf?.(untried) ?? null) : null;
    if (key !== null && deliveries.keys.blocks(key, untried, 0)) return deliveries.waitForKey(untried, key);
    const delivery = deliveries.take(untried);
    if (key !== null) deliveries.places.reserve(delivery);
    deliveries.defer(delivery, false);
    return true;
  }

  /** With the breaker open, it chooses what is sent. During its pauses, messages with a strike may still be retried. */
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

  /**
   * The oldest deferred message without a strike that is worth sending now. A message that is likely to be bad waits
   * until another has passed, because a failure without a witness would decide nothing. If no witness comes, it goes
   * once the receiver no longer counts as selective.
   */
  private dueUndecided(): DeferredItem | null {
    const { evidence } = this;
    const oldest = this.deliveries.deferred.undecided.slice(0, MOST_SKIPPED);
    for (const item of oldest)
      if (item.history.step < evidence.deliveredStep || !evidence.isLikelyBad(item.history)) return item;
    // Wait until the receiver stops being selective. If that time has passed, no timer would wake us, so send now.
    return this.wakeUp.waitsUntil(evidence.selectiveMs) ? null : (oldest[0] ?? null);
  }

  /**
   * A message with a strike whose pause is over, and for which there is budget. Those with fewer strikes go first,
   * since they are more likely to be good.
   * @param idle no message waits at the cursor
   */
  private dueRetry(idle: boolean): DeferredItem | null {
    for (const item of this.deliveries.deferred.struck()) if (this.isDue(item, idle)) return item;
    return null;
  }

  private isDue(item: DeferredItem, idle: boolean): boolean {
    if (this.isConfirmed(item)) return true;
    const { evidence } = this;
    // The message is condemned, and the messages behind it are passing. Let them go on until enough have passed in a
    // row to rule out overload. A retry before that could not decide anything, and would reset the count.
    if (!idle && evidence.isCondemned(item.history) && evidence.passedInARow > 0 && this.mayBeOverloaded())
      return false;
    return !this.wakeUp.waitsUntil(item.history.dueMs) && this.mayRetry(item, idle);
  }

  /**
   * Whether the budget allows a retry. It exists to protect new messages, so while none waits, the few attempts that
   * lead to a verdict are free. Attempts beyond those always need budget, since they could go on for ever.
   */
  private mayRetry({ history }: DeferredItem, idle: boolean): boolean {
    const nowMs = this.clock.mono();
    const decisive = this.isFinal(history.failure) && !this.evidence.isCondemned(history);
    if (idle && (!this.evidence.isUsedUp(history) || decisive)) return true;
    return !this.wakeUp.waitsUntil(nowMs + Math.ceil(this.budget.waitMs(nowMs)));
  }

  /** Sends a suspect message again, and charges the budget. A message that is given up without an attempt is free. */
  private retry(item: DeferredItem): boolean {
    if (this.isConfirmed(item)) return this.resend(item);
    const sent = this.resend(item);
    if (sent) this.budget.tryTake(this.clock.mono());
    return sent;
  }

  /**
   * Sends a deferred message again, or makes it a dead letter if the evidence has become sufficient meanwhile. Returns
   * false if it has to wait, for example to be read from the store.
   */
  private resend(item: DeferredItem, breaker: Breaker | null = null): boolean {
    const delivery = this.deliveries.deferred.load(item);
    if (delivery === null) return false;
    const { entry } = delivery;
    if (this.evidence.isExplained(delivery)) this.evidence.singledOut(delivery.history.failure ?? 'closed');
    else if (!this.isConfirmed(delivery)) return this.queue.dropIfStale(entry) || this.send(entry, breaker);
    this.giveUp(this.deliveries.take(entry));
    return true;
  }

  /** Sends the entry at the cursor or a deferred one, as a probe if there is a breaker. */
  private send(entry: Entry, breaker: Breaker | null = null): boolean {
    const { target, pacer, deliveries } = this;
    if (deliveries.waitForPlace(entry)) return true;
    const known = deliveries.find(entry);
    const sweeping = breaker !== null && breaker.width > 1;
    // A probe goes alone, so that the answer is about this message. The exception is a sweep (see Breaker.width), whose
    // probes may share a connection as long as each gets an answer of its own.
    const alone = breaker !== null && !(sweeping && target.joins === undefined && entry.qos > 0);
    const together = alone || this.evidence.isSuspect(entry, known) ? 1 : (known?.together ?? Number.POSITIVE_INFINITY);
    const joins = target.joins?.(entry, together) === true;
    // A message with a strike has lost its place, and a sweep gives up the order too. Neither waits for its key.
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
    // The next message with this key need not wait for the answer if it fits into the same batch.
    const follower = key === null ? undefined : deliveries.keys.waiting(key)[0];
    if (follower instanceof Delivery && target.joins?.(follower.entry, follower.together) === true)
      deliveries.lineUp([follower]);
    return true;
  }

  // ---- consequences

  private passed(delivery: Delivery): void {
    const recovered = delivery.history.failure !== null;
    const anyFailed = this.deliveries.anyDeferred || (this.breaker?.retrying ?? delivery) !== delivery;
    this.deliveries.places.passed(delivery);
    if (this.pacer.active) this.pace([delivery], null);
    if (this.breaker === null ? this.reported !== null : this.clock.mono() >= this.breaker.notBeforeMs)
      this.closeBreaker();
    this.evidence.delivered(delivery, anyFailed);
    // Each delivery earns a token for retries. A retry that passes also gets its own token back.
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

  /** What a receiver's quota may apply to: the key of the message, such as its client, or else its topic. */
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
      refusesByTopic: this.target.refusesByTopic === true,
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

  /**
   * Whether this kind of failure can be trusted to condemn a message. Distrust of a flaky receiver wears off with time,
   * but a receiver proves nothing by being down. So that time stands still while the breaker is open.
   */
  private isFinal(failure: DeliveryFailure | null): boolean {
    return this.evidence.isFinal(failure, this.breaker?.openedMs ?? this.clock.mono());
  }

  /**
   * A receiver that is nearly full refuses most messages, and takes one now and then. Each one that it takes is a
   * witness against the good messages around it, which would all become dead letters. So overload is assumed while many
   * messages wait and only a few have passed in a row.
   */
  private mayBeOverloaded(): boolean {
    return this.evidence.passedInARow < CONFIRMING && this.deliveries.hasWaiting(CONFIRMING);
  }

  /**
   * Whether a condemned message can become a dead letter without another attempt. Its strike has already ruled out an
   * outage, so only overload is left to exclude: few messages wait, and none has recovered from this kind of failure.
   * If a message has passed since the latest failure, the receiver may just have recovered, so it gets that attempt.
   */
  private isConfirmed({ history }: DeferredItem): boolean {
    const { evidence } = this;
    if (!evidence.isCondemned(history) || evidence.passedInARow > 0) return false;
    return this.isFinal(history.failure) && !this.mayBeOverloaded();
  }

  /**
   * Whether no other message is left that could become a witness. In strict order, the queue may hold many more, but
   * they all wait for the keys of messages that have used up their attempts.
   */
  private isLastToTry(): boolean {
    const { queue, deliveries, evidence } = this;
    if (this.target.strictOrder !== true) return queue.depth === 1;
    if (queue.taken > 1 || deliveries.atCursor() !== null) return false;
    return deliveries.deferred.undecided.every(({ history }) => evidence.isUsedUp(history));
  }

  private giveUp(delivery: Delivery): void {
    this.target.givenUp?.(delivery);
    this.evidence.givenUp(delivery);
    this.queue.deadLetter(delivery.entry, delivery.history.reason);
  }
}
