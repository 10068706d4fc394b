// An open circuit breaker: it lasts from a failure until the next delivery, and chooses the probes. The head of
// dispatcher.ts defines the words, and has an example.
//
// Probes have two aims. If the receiver is down, they must notice its return cheaply, and without changing the order.
// If the first messages in the queue are bad, they must find a good one, which then is the witness against them.
// So probes go in rounds, with growing pauses in between. As far as its size allows, a round tries:
//   1. The oldest message. An outage nearly always ends during a pause, and the order then holds.
//   2. The *scouts*: messages from further back in the queue, fetched during the pause. They are unlike those that
//      have failed, or the newest, so they are likely to pass even behind a long run of bad messages.
//   3. The messages that this breaker has not tried yet, in order.
//   4. A few of the messages that have failed least often.
import { backoffMs } from '../../base/backoff.ts';
import type { Clock } from '../../base/clock.ts';
import { cutText } from '../../base/text/cut.ts';
import { withNoun } from '../../base/text/plural.ts';
import type { WakeUp } from '../../base/wake-up.ts';
import { Delivery, type DeliveryFailure, isCostly } from '../delivery.ts';
import type { Entry, Queue } from '../queue.ts';
import { precedes } from '../sorted.ts';
import { type DeferredItem, lastOf } from './deferred.ts';
import type { Evidence } from './evidence.ts';
import type { DeliveryTracker } from './tracker.ts';

const PAUSE = { firstMs: 100, maxMs: 5000 } as const;
/** After this many pauses, which take over two minutes, the fault is unlikely to end soon, so the pauses get longer. */
const LONG_OUTAGE = { pauses: 32, pauseMs: 30_000 } as const;
/**
 * The limit for probes that are costly or unlikely to help. A round has at most this many that repeat a message, and at
 * most this many after the oldest if each costs a connection or a timeout.
 */
const FEW_PROBES = 8;
/**
 * For this long, only one probe is in flight at a time, so only one message can overtake when an outage ends. If the
 * refusals last longer, the queue may begin with thousands of bad messages, and probes go side by side.
 */
const SINGLE_PROBES_MS = 25_000;
const TOPIC_CHARACTERS = 200;

/** The pause that follows `earlier` pauses. It is used between rounds, and between the retries after a strike. */
export function pauseMs(earlier: number): number {
  return earlier < LONG_OUTAGE.pauses ? backoffMs(earlier, PAUSE) : LONG_OUTAGE.pauseMs;
}

export interface BreakerParts {
  readonly queue: Queue;
  readonly clock: Clock;
  readonly deliveries: DeliveryTracker;
  readonly evidence: Evidence;
  readonly wakeUp: WakeUp;
  /** As in DispatchTarget. */
  readonly refusesByTopic: boolean;
  /** False once the breaker is closed, and while the dispatcher is suspended. */
  isCurrent(breaker: Breaker): boolean;
  pump(): void;
  /** Reports why the queue is paused. `problem` also names the message that it waits for. null = it is not paused. */
  report(problem: string | null, reason: string | null): void;
}

/**
 * What the dispatcher should do next, if it is not to send a deferred message:
 * - untried: send the message at the cursor.
 * - idle: no probe is due, but a message with a strike may be retried.
 * - wait: send nothing.
 * - close: close the breaker.
 */
export type NextProbe = DeferredItem | 'untried' | 'idle' | 'wait' | 'close';

export class Breaker {
  readonly openedMs: number;
  /** The monotonic time before which the receiver has asked not to be called. */
  notBeforeMs = 0;
  round = 0;
  /** A message that has just failed, and is sent again at once. After a mere hiccup, no other has then overtaken it. */
  retrying: Delivery | null = null;
  private readonly parts: BreakerParts;
  private readonly openedStep: number;
  /**
   * The latest failure, which is null if the receiver is unreachable, and its reason. `problem` is the text for
   * operators, and describes the first probe of the round, which is the oldest message.
   */
  private cause: { failure: DeliveryFailure | null; reason: string; problem: string } | null = null;
  /** The current round: the step at which it began, its probes, how many of them were repeats, and when it ended. */
  private current: { readonly step: number; probes: number; repeats: number; endedMs: number | null };
  private readonly inFlight = new Set<Delivery>();
  private readonly scouts = new Set<Delivery>();
  /**
   * How far the queue has been searched for scouts, in the form of Queue.takeFirst(), so that no part is read twice.
   */
  private readonly searched: number[] = [];
  private searching = false;
  /** The queue's last sequences when a search for a new kind last had nothing left to read. */
  private searchedAt = '';

  constructor(parts: BreakerParts) {
    this.parts = parts;
    this.openedMs = parts.clock.mono();
    this.openedStep = parts.evidence.deliveredStep;
    this.current = { step: this.openedStep, probes: 0, repeats: 0, endedMs: null };
  }

  get paused(): boolean {
    return this.current.endedMs !== null;
  }

  /**
   * How many probes may be in flight. That is one, except in a *sweep*: once the receiver has answered with refusals
   * for a long time, there is one more for every hundred untried messages. One round trip for each message would take
   * too long to get past a long run of bad ones.
   */
  get width(): number {
    const { queue, clock, deliveries } = this.parts;
    const refused = this.cause?.failure === 'rejected' || this.cause?.failure === 'failed';
    const sweeps = refused && this.current.probes > 2 && clock.mono() - this.openedMs > SINGLE_PROBES_MS;
    return sweeps && !deliveries.strict ? 1 + Math.floor(queue.inLine / 100) : 1;
  }

  private get keepsPlaces(): boolean {
    return this.cause?.failure === 'busy' && this.parts.deliveries.keepsOrderWhenBusy;
  }

  isProbe(delivery: Delivery): boolean {
    return this.inFlight.has(delivery);
  }

  sent(probe: Delivery): void {
    this.inFlight.add(probe);
    if (probe === this.retrying) return;
    this.current.probes++;
    if (probe.history.step > this.openedStep) this.current.repeats++;
  }

  /**
   * A probe has failed, or the message whose failure opens the breaker. Decides whether it is retried at once.
   * @param patient the receiver has only just begun to answer "busy", so the message keeps its place
   */
  failed(delivery: Delivery, failure: DeliveryFailure, reason: string, patient: boolean): void {
    const { evidence } = this.parts;
    const { cause, current } = this;
    const { failures, busyAnswers, strikes, explained } = delivery.history;
    // This message was already in flight when the breaker opened. It is no probe, and its failure is no news.
    if (cause !== null && !this.inFlight.has(delivery)) return;
    const problem = cause === null || current.probes <= 1 ? `${describe(delivery)}: ${reason}` : cause.problem;
    // Only a new sort of failure earns immediate retries. In an outage, they would multiply the cost of each probe.
    const news = cause?.failure !== failure || (failure === 'failed' && evidence.failuresLike(delivery.entry) === 1);
    const again = (busyAnswers || failures) < evidence.inOrderAttempts(failure) || (failure === 'busy' && patient);
    if (news || this.retrying === delivery) this.retrying = again && strikes === 0 && !explained ? delivery : null;
    this.cause = { failure, reason, problem };
    current.probes ||= 1;
  }

  /** The receiver is unreachable. Other messages would fare no better, so the round ends at once. */
  away(reason: string, askedMs: number): void {
    this.cause = { failure: null, reason, problem: reason };
    this.retrying = null;
    this.current.probes = 1;
    if (askedMs > 0) this.notBeforeMs = Math.max(this.notBeforeMs, this.parts.clock.mono() + askedMs);
    this.pause(askedMs > 0);
  }

  /** If a probe ends without an answer, the round starts again with the oldest message, which keeps the order. */
  lost(deliveries: readonly Delivery[]): void {
    if (deliveries.some((delivery) => this.inFlight.has(delivery))) this.current.probes = 0;
  }

  forget(delivery: Delivery): void {
    this.inFlight.delete(delivery);
    this.scouts.delete(delivery);
  }

  /** Puts the unused scouts back in line. As deferred messages, they could be overtaken by the messages behind them. */
  close(): void {
    const { deliveries } = this.parts;
    // In strict order, a deferred message keeps its key, so nothing can overtake it.
    if (!deliveries.strict) deliveries.lineUp([...this.scouts]);
  }

  /** Chooses the next probe. Ends a round that has no probe left, and begins the next round once the pause is over. */
  next(untried: Entry | null): NextProbe {
    const { deliveries, evidence, wakeUp } = this.parts;
    const newKind = this.scoutOfNewKind();
    if (this.inFlight.size >= this.width || wakeUp.waitsUntil(this.notBeforeMs)) return 'wait';
    if (this.retrying?.state === 'deferred') return this.retrying;
    if (newKind !== null) return newKind;
    const { endedMs } = this.current;
    const mayProbe = this.current.probes <= this.roundSize;
    // The oldest message has a feature that explains its failure (Evidence.isExplained). Sending it again would only
    // cost a connection. All it needs is a witness, so we wait long for a new message, and send that at once.
    const futile = mayProbe && this.round === 0 && deliveries.deferred.undecided[0]?.history.explained === true;
    if (endedMs === null) return (mayProbe ? this.choose(untried) : null) ?? this.endRound(untried, futile);
    const arrived = mayProbe && untried !== null;
    // A new message has arrived during the pause. If nothing of its kind has failed, it may well pass, so it goes now.
    // Any other new message waits for the next round, but for 5 s at most.
    if (arrived && (futile || evidence.failuresLike(untried) === 0)) return 'untried';
    const waitMs = futile ? LONG_OUTAGE.pauseMs : arrived ? backoffMs(this.round, PAUSE) : pauseMs(this.round);
    if (wakeUp.waitsUntil(endedMs + waitMs)) return this.cause?.failure === null ? 'wait' : 'idle';
    this.round++;
    this.current = { step: evidence.resumed(), probes: 0, repeats: 0, endedMs: null };
    return this.next(untried);
  }

  /**
   * How many probes follow the oldest message in a round. A refusal is cheap, so their number triples with each round,
   * and no run of bad messages is too long to get past. Closes and timeouts are costly, so those rounds stay small. An
   * unreachable receiver gets only the oldest message.
   */
  private get roundSize(): number {
    const failure = this.cause?.failure ?? null;
    if (failure === null) return 0;
    // A busy receiver should get few probes. Later rounds have two, or a scout would always take the only turn, and the
    // next message in line would never be tried.
    if (failure === 'busy') return this.parts.evidence.putsOffSome ? FEW_PROBES : this.round > 1 ? 2 : 1;
    if (!isCostly(failure)) return 2 * 3 ** this.round;
    return this.round < FEW_PROBES || this.parts.evidence.wary ? FEW_PROBES : 1;
  }

  /** The next probe of this round, in the order that the head of this file gives; null if there is none. */
  private choose(untried: Entry | null): NextProbe | null {
    const { deliveries, evidence } = this.parts;
    const { undecided } = deliveries.deferred;
    const { probes, repeats, step } = this.current;
    const [scout] = this.scouts;
    if (probes > 0 && scout !== undefined) return scout;
    const first = undecided.find(({ history }) => probes === 0 || history.step < this.openedStep);
    if (first !== undefined && (untried === null || precedes(first, untried))) return first;
    if (untried !== null) return 'untried';
    if (this.round === 0 || repeats >= FEW_PROBES) return null;
    let [best, least]: [Delivery | null, number] = [null, Number.POSITIVE_INFINITY];
    for (const item of undecided) {
      if (!(item instanceof Delivery) || item.step > step) continue;
      const failures = item.history.failures + item.history.busyAnswers + evidence.failuresLike(item.entry);
      if (failures <= least) [best, least] = [item, failures];
    }
    return best;
  }

  /**
   * While a receiver rejects whole topics, a message of a kind that has not failed is likely to pass, and overtakes
   * none of its own kind. So it waits for no round, and the queue is searched for one whenever it has grown.
   */
  private scoutOfNewKind(): Delivery | null {
    const { queue, evidence, refusesByTopic } = this.parts;
    if (!refusesByTopic || this.cause?.failure !== 'rejected' || this.round === 0) return null;
    for (const scout of this.scouts)
      if (scout.state === 'deferred' && evidence.failuresLike(scout.entry) === 0) return scout;
    // A probe in flight may be the first of its kind, and the second must not become a scout.
    const isUndecided = [...this.inFlight].some(({ entry }) => evidence.failuresLike(entry) === 0);
    const last = queue.lastSequences().join();
    if (this.searching || isUndecided || queue.inLine === 0 || last === this.searchedAt) return null;
    this.searching = true;
    queueMicrotask(() => void this.findNewKind(last));
    return null;
  }

  private async findNewKind(last: string): Promise<void> {
    const before = this.searched.join();
    await this.search((entry) => this.parts.evidence.failuresLike(entry) === 0, this.searched);
    if (this.searched.join() === before) this.searchedAt = last;
    this.searching = false;
    this.parts.pump();
  }

  private endRound(untried: Entry | null, futile: boolean): NextProbe {
    const { deliveries, evidence, queue } = this.parts;
    const { undecided } = deliveries.deferred;
    if (this.inFlight.size > 0) return 'wait';
    if (undecided.length === 0 && queue.inLine === 0) {
      // Nothing is left to try, so the queue no longer counts as paused. The next message is a probe, whenever it
      // comes.
      this.parts.report(null, null);
      this.current.probes = 0;
      return 'idle';
    }
    // Every message that is left has been overtaken by one that passed, and no new message could be a witness. We then
    // accept that earlier delivery as one, or bad messages at the end of a queue would stay for ever. This is the last
    // resort, because that delivery may have been the last before an outage.
    const isOvertaken = (item: DeferredItem): boolean => evidence.isOvertaken(lastOf(item), item.history.failure);
    if (this.round > 0 && queue.inLine === 0 && undecided.every(isOvertaken)) {
      evidence.acceptEarlierWitness();
      return 'close';
    }
    this.pause(futile);
    return this.next(untried);
  }

  /**
   * Begins a pause. The short first pause is not reported, since most hiccups end within it.
   * @param lasting this pause is long, so it is reported even if it is the first
   */
  private pause(lasting: boolean): void {
    const { cause } = this;
    this.current.endedMs ??= this.parts.clock.mono();
    if (cause === null || (this.round === 0 && !lasting)) return;
    this.parts.report(cause.problem, cause.reason);
    if (cause.failure === null || this.scouts.size > 0 || this.searching) return;
    this.searching = true;
    // The search moves the cursor, which our caller has just read and still relies on. So it starts afterwards.
    queueMicrotask(() => void this.findScouts());
  }

  /**
   * Fetches a message of a kind that has not failed. Also fetches the newest message if there is no such kind, or if
   * the rounds are too small to get far into the queue. Where the order of a key is kept, only its first message may
   * be a scout.
   */
  private async findScouts(): Promise<void> {
    const { queue, deliveries, evidence } = this.parts;
    if (deliveries.strict || this.keepsPlaces) await this.search((one) => deliveries.isFirstOfKey(one), this.searched);
    else {
      deliveries.lineUpAll('behind');
      await this.search((entry) => evidence.failuresLike(entry) === 0, this.searched);
      const newest = queue.lastSequences();
      if (this.scouts.size === 0 || (this.roundSize <= FEW_PROBES && this.round > 1))
        await this.search(({ priority, sequence }) => sequence >= newest[priority], [...newest]);
    }
    this.searching = false;
    this.parts.pump();
  }

  private search(fits: (entry: Entry) => boolean, from: number[]): Promise<void> {
    const { queue, deliveries } = this.parts;
    const wanted = (entry: Entry): boolean | null => (this.parts.isCurrent(this) ? fits(entry) : null);
    return queue.takeFirst(wanted, from, (entry) => {
      const delivery = deliveries.of(entry);
      if (this.keepsPlaces) deliveries.places.reserve(delivery);
      deliveries.defer(delivery, true);
      if (delivery.state === 'deferred') this.scouts.add(delivery);
    });
  }
}

function describe({ entry: { message } }: Delivery): string {
  const topic = JSON.stringify(cutText(message.topic, TOPIC_CHARACTERS));
  return `a message to ${topic} (${withNoun(message.payloadBytes, 'byte')})`;
}
