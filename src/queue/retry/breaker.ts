// An open circuit breaker: it lasts from a failure until the next delivery, and chooses the probes. They go in rounds,
// with growing pauses in between. A round tries, as far as its size allows:
//   1. the oldest message, so that the order holds if the outage ends during a pause;
//   2. the scouts, which are fetched from further back in the queue during the pause;
//   3. the messages that this breaker has not tried, in order;
//   4. a few of those that have failed least.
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
/** After this many pauses, over two minutes, the fault is unlikely to end soon. */
const LONG_OUTAGE = { pauses: 32, pauseMs: 30_000 } as const;
/** Probes in a round that repeat a message, or that each cost a connection or a timeout. */
const FEW_PROBES = 8;
/** After this time, one probe may be in flight for every hundred untried messages. Before, only one can overtake. */
const SINGLE_PROBES_MS = 25_000;
const TOPIC_CHARACTERS = 200;

export function pauseMs(earlier: number): number {
  return earlier < LONG_OUTAGE.pauses ? backoffMs(earlier, PAUSE) : LONG_OUTAGE.pauseMs;
}

export interface BreakerParts {
  readonly queue: Queue;
  readonly clock: Clock;
  readonly deliveries: DeliveryTracker;
  readonly evidence: Evidence;
  readonly wakeUp: WakeUp;
  /** False once the breaker is closed, and while the dispatcher is suspended. */
  isCurrent(breaker: Breaker): boolean;
  pump(): void;
  /** Says why the queue is paused, with and without the message that it waits for; null = it is not. */
  report(problem: string | null, reason: string | null): void;
}

/** untried: the entry at the cursor. idle: no probe is due, but a message with a strike may be retried. */
export type NextProbe = DeferredItem | 'untried' | 'idle' | 'wait' | 'close';

export class Breaker {
  readonly openedMs: number;
  /** Monotonic time before which the receiver has asked not to be called. */
  notBeforeMs = 0;
  round = 0;
  /** A message that has just failed and is retried before any other may overtake it. */
  retrying: Delivery | null = null;
  private readonly parts: BreakerParts;
  private readonly openedStep: number;
  /** The latest failure, or null if the receiver is away, and what the oldest message has met. */
  private cause: { failure: DeliveryFailure | null; reason: string; problem: string } | null = null;
  /** The current round: when it began, its probes and the repeated ones among them, and when it ended. */
  private current: { readonly step: number; probes: number; repeats: number; endedMs: number | null };
  private readonly inFlight = new Set<Delivery>();
  private readonly scouts = new Set<Delivery>();
  /** How far the queue has been searched for scouts, as in takeFirst(), and whether that goes on. */
  private readonly searched: number[] = [];
  private searching = false;

  constructor(parts: BreakerParts) {
    this.parts = parts;
    this.openedMs = parts.clock.mono();
    this.openedStep = parts.evidence.deliveredStep;
    this.current = { step: this.openedStep, probes: 0, repeats: 0, endedMs: null };
  }

  get paused(): boolean {
    return this.current.endedMs !== null;
  }

  /** How many probes may be in flight. More than one make a sweep. */
  get width(): number {
    const { queue, clock, deliveries } = this.parts;
    const refused = this.cause?.failure === 'rejected' || this.cause?.failure === 'failed';
    const sweeps = refused && this.current.probes > 2 && clock.mono() - this.openedMs > SINGLE_PROBES_MS;
    return sweeps && !deliveries.strict ? 1 + Math.floor(queue.inLine / 100) : 1;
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

  /** @param patient a busy receiver has not been so for long */
  failed(delivery: Delivery, failure: DeliveryFailure, reason: string, patient: boolean): void {
    const { evidence } = this.parts;
    const { cause, current } = this;
    const { failures, busyAnswers, strikes, explained } = delivery.history;
    // The others were in flight when it opened.
    if (cause !== null && !this.inFlight.has(delivery)) return;
    const problem = cause === null || current.probes <= 1 ? `${describe(delivery)}: ${reason}` : cause.problem;
    const news = cause?.failure !== failure || (failure === 'failed' && evidence.failuresLike(delivery.entry) === 1);
    const again = (busyAnswers || failures) < evidence.inOrderAttempts(failure) || (failure === 'busy' && patient);
    if (news || this.retrying === delivery) this.retrying = again && strikes === 0 && !explained ? delivery : null;
    this.cause = { failure, reason, problem };
    current.probes ||= 1;
  }

  away(reason: string, askedMs: number): void {
    this.cause = { failure: null, reason, problem: reason };
    this.retrying = null;
    this.current.probes = 1;
    if (askedMs > 0) this.notBeforeMs = Math.max(this.notBeforeMs, this.parts.clock.mono() + askedMs);
    this.pause(askedMs > 0);
  }

  /** A probe without an outcome makes its round begin again. */
  lost(deliveries: readonly Delivery[]): void {
    if (deliveries.some((delivery) => this.inFlight.has(delivery))) this.current.probes = 0;
  }

  forget(delivery: Delivery): void {
    this.inFlight.delete(delivery);
    this.scouts.delete(delivery);
  }

  /** Returns the scouts that were not needed to their places, so that no message behind them overtakes them. */
  close(): void {
    const { deliveries } = this.parts;
    // In strict order, their keys see to that.
    if (!deliveries.strict) deliveries.lineUp([...this.scouts]);
  }

  /** Chooses the next probe. It ends a round that has none left, and begins the next when the pause is over. */
  next(untried: Entry | null): NextProbe {
    const { deliveries, evidence, wakeUp } = this.parts;
    if (this.inFlight.size >= this.width || wakeUp.waitsUntil(this.notBeforeMs)) return 'wait';
    if (this.retrying?.state === 'deferred') return this.retrying;
    const { endedMs } = this.current;
    const mayProbe = this.current.probes <= this.roundSize;
    // Another attempt at a message whose failure is explained would only cost a connection.
    const futile = mayProbe && this.round === 0 && deliveries.deferred.undecided[0]?.history.explained === true;
    if (endedMs === null) return (mayProbe ? this.choose(untried) : null) ?? this.endRound(untried, futile);
    const arrived = mayProbe && untried !== null;
    // A message unlike those that fail need not wait for the next round, and no new one waits through a long pause.
    if (arrived && (futile || evidence.failuresLike(untried) === 0)) return 'untried';
    const waitMs = futile ? LONG_OUTAGE.pauseMs : arrived ? backoffMs(this.round, PAUSE) : pauseMs(this.round);
    if (wakeUp.waitsUntil(endedMs + waitMs)) return this.cause?.failure === null ? 'wait' : 'idle';
    this.round++;
    this.current = { step: evidence.resumed(), probes: 0, repeats: 0, endedMs: null };
    return this.next(untried);
  }

  /** The probes after the oldest message. Cheap ones multiply, so that no run of bad messages is too long to pass. */
  private get roundSize(): number {
    const failure = this.cause?.failure ?? null;
    if (failure === null) return 0;
    // The second probe keeps the scouts from taking every turn.
    if (failure === 'busy') return this.parts.evidence.putsOffSome ? FEW_PROBES : this.round > 1 ? 2 : 1;
    if (!isCostly(failure)) return 2 * 3 ** this.round;
    return this.round < FEW_PROBES || this.parts.evidence.wary ? FEW_PROBES : 1;
  }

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

  private endRound(untried: Entry | null, futile: boolean): NextProbe {
    const { deliveries, evidence, queue } = this.parts;
    const { undecided } = deliveries.deferred;
    if (this.inFlight.size > 0) return 'wait';
    if (undecided.length === 0 && queue.inLine === 0) {
      // The next message is a probe, whenever it comes.
      this.parts.report(null, null);
      this.current.probes = 0;
      return 'idle';
    }
    // A message that passed before these failed may have been the last before an outage, so it is a last resort.
    const isOvertaken = (item: DeferredItem): boolean => evidence.isOvertaken(lastOf(item), item.history.failure);
    if (this.round > 0 && queue.inLine === 0 && undecided.every(isOvertaken)) {
      evidence.acceptEarlierWitness();
      return 'close';
    }
    this.pause(futile);
    return this.next(untried);
  }

  /** @param lasting even the first pause is long enough to be reported */
  private pause(lasting: boolean): void {
    const { cause } = this;
    this.current.endedMs ??= this.parts.clock.mono();
    if (cause === null || (this.round === 0 && !lasting)) return;
    this.parts.report(cause.problem, cause.reason);
    if (cause.failure === null || this.scouts.size > 0 || this.searching) return;
    this.searching = true;
    // It moves the cursor, which the caller has just read.
    queueMicrotask(() => void this.findScouts());
  }

  /** Fetches a message of a kind that has not failed, and the newest one if there is none or the rounds stay small. */
  private async findScouts(): Promise<void> {
    const { queue, deliveries, evidence } = this.parts;
    if (deliveries.strict) await this.search((entry) => deliveries.isFirstOfKey(entry), this.searched);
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
      deliveries.defer(delivery, true);
      if (delivery.state === 'deferred') this.scouts.add(delivery);
    });
  }
}

function describe({ entry: { message } }: Delivery): string {
  const topic = JSON.stringify(cutText(message.topic, TOPIC_CHARACTERS));
  return `a message to ${topic} (${withNoun(message.payloadBytes, 'byte')})`;
}
