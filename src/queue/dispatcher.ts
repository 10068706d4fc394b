// The one way out of a queue, for MQTT bridges, the webhook, NNG spools and work. A receiver only sends, and reports
// what happened; the dispatcher decides what is sent next, when, and what becomes a dead letter. Invariants:
//   1. A message leaves the queue when it is delivered, as a dead letter, or by a limit, an age or an operator. Until
//      then it is in flight, parked or waiting, and the queue counts and shows it.
//   2. A failure alone proves nothing, whatever its reason code. A message becomes a dead letter only if it fails again
//      after the receiver has taken a later one, the witness. So a receiver that takes nothing makes no dead letters.
//   3. A failure opens the circuit, a delivery closes it. While it is open, only probes are sent, one at a time and in
//      rounds: first the oldest message, then witnesses. An outage nearly always ends in the pause between two rounds,
//      so the oldest message is the first to pass, and the order is kept.
//   4. Messages with the same key are sent in order, each when the one before it is done. Only a witness may overtake,
//      and all may once a message goes on failing after its witness.
//
//   closed --failure--> half-open --every probe of the round fails--> open --pause--> half-open --delivery--> closed
//
// There are two exceptions to 2: a receiver may know that it cannot send a message at all, and may be `certain` of a
// failure for which no witness is at hand. Source: docs/concepts/queues.md.
import { backoffMs } from '../base/backoff.ts';
import type { Clock, Timer } from '../base/clock.ts';
import type { Message } from '../mqtt/message.ts';
import type { Entry, Envelope, Queue, QueueConsumer } from './queue.ts';

/**
 * rejected: the receiver objects to the message. failed: it has answered with an error of its own. busy: it asks for
 * the message to be sent later. closed: it has closed the connection on it. silent: it has not answered in time.
 */
export type DeliveryFailure = 'rejected' | 'failed' | 'busy' | 'closed' | 'silent';

/** Failures that make a dead letter. They are fewer where each costs a connection or a timeout. */
const ATTEMPTS: Readonly<Record<DeliveryFailure, number>> = { rejected: 2, failed: 6, busy: 6, closed: 3, silent: 2 };
/** Failures of the oldest message before a witness is sent, so that a passing fault changes no order. */
const IN_ORDER_ATTEMPTS = 2;
const PAUSE = { firstMs: 100, maxMs: 5000 } as const;
/** After this many pauses, over two minutes, the fault is unlikely to end soon. */
const LONG_OUTAGE = { pauses: 32, pauseMs: 30_000 } as const;
/** Witnesses in a round, and in all rounds of an outage. After that each round has one. */
const ROUND_WITNESSES = 16;
const OUTAGE_WITNESSES = 256;
/** A witness overtakes if the outage ends during its round, so a round lasts at most this part of its pause. */
const ROUND_PART = 0.1;
/** Rounds in which that does not apply to witnesses that would only overtake other topics. */
const EAGER_ROUNDS = 5;
/** Rounds after which the queue is searched for a witness that is unlike all messages that have failed. */
const SEARCH_ROUNDS = 3;
/** How far the queue is read past parked messages: until there are this many, of this size. */
const LOOKAHEAD_COUNT = 32;
const LOOKAHEAD_BYTES = 16 * 1024 * 1024;
const TOPIC_CHARACTERS = 200;
const NEVER = Number.POSITIVE_INFINITY;

export interface FailureHints {
  /** After its attempts the message becomes a dead letter even if there is no other message to try. */
  readonly certain?: boolean;
  /** The receiver is known to take other messages, so the circuit stays closed until the attempts are used up. */
  readonly up?: boolean;
}

export interface DispatchTarget {
  /**
   * Whether send() can take this entry now. If not, call pump() when that may have changed.
   * @param together the most messages that may share its fate, as in Delivery
   */
  accepts(entry: Entry, together: number): boolean;
  /** Sends the entry just accepted; one report must follow, possibly at once. Returns false if it cannot after all. */
  send(delivery: Delivery, together: number): boolean;
  /** Forgets all that is in flight: no report may follow. */
  cancel(): void;
  /** Messages with the same key are sent one after the other; null = it has none. */
  keyOf?(entry: Entry): string | null;
  /** Not even a witness may overtake a message with its key. */
  readonly strictOrder?: boolean;
  /** Whether `before` is in a batch that has not left, and that has room for this entry. */
  joins?(before: Delivery, entry: Entry, together: number): boolean;
  /** In place of the default attempts for `closed` and `silent`; Infinity = no limit. */
  readonly attempts?: number;
  /** Called when nothing more can be sent for now. */
  pumped?(): void;
  /** Called before a message that has failed becomes a dead letter. */
  givenUp?(delivery: Delivery): void;
  /** Called once for a message on which the receiver stays busy while it takes others. */
  deferred?(delivery: Delivery): void;
  /** The receiver has stopped taking messages for this reason, or takes them again (null). */
  paused?(reason: string | null): void;
}

/** A message from its first attempt until it leaves the queue. Receivers may only change `together`. */
export class Delivery {
  readonly entry: Entry;
  /** Ascending in the order taken from the queue. */
  readonly serial: number;
  /**
   * queued: back in the queue. The last three are parked. behind: until the one before it with its key is done.
   * suspect: until the receiver takes a message. deferred: until its own pause is over.
   */
  state: 'queued' | 'sent' | 'behind' | 'suspect' | 'deferred' = 'queued';
  /** The most messages that may share its request or connection, itself included. At 1 a failure is its own. */
  together = Number.POSITIVE_INFINITY;
  /** Attempts whose outcome is unknown. */
  losses = 0;
  failures = 0;
  /** The last failure. */
  failure: DeliveryFailure | null = null;
  reason = '';
  /** A later message was sent after its failure, and delivered. */
  witnessed = false;
  /** When it was last sent or parked, on the dispatcher's count of such events. */
  step = 0;
  /** When it was first sent, or passed over by a witness; Infinity = not yet. */
  firstStep = NEVER;
  timer: Timer | null = null;
  key: string | null = null;
  /** Its neighbours among the messages with its key. */
  before: Delivery | null = null;
  after: Delivery | null = null;

  constructor(entry: Entry, serial: number) {
    this.entry = entry;
    this.serial = serial;
  }
}

/** One round of probes. */
interface Round {
  /** The oldest message, once it has been chosen. */
  head: Delivery | null;
  /** The message that is being tried. */
  probe: Delivery | null;
  witnesses: number;
  beganMs: number;
}

/** What has happened since the last delivery. */
interface Outage {
  pauses: number;
  witnesses: number;
  /** How far the queue has been searched beyond the parked messages, as in takeFirst(), and whether that goes on. */
  readonly searched: number[];
  scanning: boolean;
}

function newOutage(): Outage {
  return { pauses: 0, witnesses: 0, searched: [], scanning: false };
}

export class Dispatcher implements QueueConsumer {
  /** Why the queue is paused; null while the receiver takes messages, and during the first pause. */
  problem: string | null = null;
  private readonly queue: Queue;
  private readonly target: DispatchTarget;
  private readonly clock: Clock;
  private circuit: 'closed' | 'open' | Round = 'closed';
  /** Nothing is sent while this is above 0: before start(), after stop(), and while an operator is at work. */
  private suspensions = 1;
  private pumping = false;
  /** By serial. */
  private readonly deliveries = new Map<Entry, Delivery>();
  /** By step. */
  private readonly suspects = new Set<Delivery>();
  private readonly lastOfKey = new Map<string, Delivery>();
  private steps = 0;
  /** The highest of each among the messages that were delivered. */
  private readonly lastDelivered = { serial: 0, firstStep: 0 };
  private sentCount = 0;
  private parkedCount = 0;
  private parkedBytes = 0;
  private timer: Timer | null = null;
  private outage = newOutage();
  /** Monotonic time before which the receiver has asked not to be called. */
  private notBeforeMs = 0;
  /** The only message keeps failing, so the next one to arrive ends the pause. */
  private wantsWitness = false;

  constructor(queue: Queue, target: DispatchTarget, clock: Clock) {
    this.queue = queue;
    this.target = target;
    this.clock = clock;
  }

  /** Whether messages flow: it runs, and the circuit is closed. */
  get flowing(): boolean {
    return this.circuit === 'closed' && this.suspensions === 0;
  }

  /** Whether the next message, or probe, is due without a pause. */
  get ready(): boolean {
    return this.circuit !== 'open';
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
    this.timer?.cancel();
    this.deliveries.clear();
    if (this.queue.consumer === this) this.queue.consumer = null;
  }

  /** Sends as much as possible. Call when the queue has more, when the receiver has room, and after reports. */
  pump(): void {
    // Removing a message releases its publisher, who may bring the next.
    if (this.pumping || this.suspensions > 0) return;
    this.pumping = true;
    try {
      while (this.suspensions === 0 && this.step());
    } finally {
      this.pumping = false;
    }
    this.target.pumped?.();
  }

  /** Enters a message in the queue as sent. Only while `flowing`, nothing waits, and messages have no keys. */
  pass(message: Message, envelope: Envelope, packetId: number): Delivery {
    const entry = this.queue.pass(message, envelope, packetId);
    entry.queuedAt = this.clock.steady();
    return this.markSent(this.track(entry));
  }

  /** Closes the circuit and tries everything again. `changed`: the settings are new, so no failure counts. */
  retryNow(changed: boolean): void {
    for (const delivery of changed ? this.deliveries.values() : []) {
      delivery.failures = 0;
      delivery.witnessed = false;
    }
    this.close();
    this.unpark([...this.deliveries.values()].filter(({ state }) => state === 'suspect' || state === 'deferred'));
  }

  /** The messages that were first sent before this one and are not done. */
  *ahead(delivery: Delivery): Iterable<Entry> {
    for (const { entry } of this.deliveries.values()) {
      if (entry === delivery.entry) return;
      yield entry;
    }
  }

  // ---- reports

  /** @param confirmed false if it was sent without asking for an answer, and so says nothing about the receiver */
  delivered(delivery: Delivery, confirmed = true): void {
    if (confirmed) this.passed(delivery);
    this.queue.done(delivery.entry);
  }

  /** delivered(), if `step` returns true; what `step` publishes is committed together with the removal. */
  deliveredWith(delivery: Delivery, step: () => boolean): boolean {
    const done = this.queue.doneWith(delivery.entry, step);
    if (done) this.passed(delivery);
    return done;
  }

  /** The receiver has failed on this very message. */
  failed(delivery: Delivery, failure: DeliveryFailure, reason: string, { certain, up }: FailureHints = {}): void {
    const attempts = this.attemptsFor(failure);
    // What a receiver has put off is not yet shown to be a message that it will never take.
    if (delivery.failure === 'busy' && failure !== 'busy') delivery.witnessed = false;
    delivery.failure = failure;
    delivery.reason = reason;
    delivery.failures++;
    const round = typeof this.circuit === 'object' ? this.circuit : null;
    if (round?.probe === delivery) round.probe = null;
    if (delivery.witnessed) {
      if (round?.head === delivery) round.head = null;
      // A busy receiver has asked for patience, which only ends when the parked messages hold up the others.
      if (failure === 'busy' ? this.crowded : delivery.failures >= attempts) this.giveUp(delivery);
      else this.defer(delivery, failure);
      return;
    }
    if (certain && delivery.failures >= attempts && this.isAlone(delivery, attempts)) {
      // The circuit stays open and its pauses grow, in case the receiver is at fault after all.
      this.beginRound(null);
      this.giveUp(delivery);
      return;
    }
    this.park(delivery, 'suspect');
    if (this.circuit !== 'closed') return;
    if (up === true && delivery.failures < attempts) this.wakeAfter(PAUSE.firstMs);
    else this.beginRound(delivery);
  }

  /** The outcome is unknown, or a failure may be another message's. It is sent again, before all that wait. */
  lost(deliveries: readonly Delivery[]): void {
    for (const delivery of deliveries) delivery.losses++;
    this.putBack(deliveries);
  }

  /**
   * The receiver cannot be reached, whatever it is sent.
   * @param askedMs the least time that it has asked to be left alone
   */
  unavailable(deliveries: readonly Delivery[], reason: string, askedMs = 0): void {
    const notBeforeMs = askedMs > 0 ? this.clock.mono() + askedMs : 0;
    this.putBack(deliveries);
    // Requests that fail together make one pause.
    if (this.circuit === 'open' && notBeforeMs <= this.notBeforeMs) return;
    this.notBeforeMs = notBeforeMs;
    this.pause(Math.max(askedMs, pauseMs(this.outage.pauses)), reason, reason);
  }

  // ---- for the queue

  *held(): Iterable<Entry> {
    for (const { entry, state } of this.deliveries.values()) if (state !== 'queued') yield entry;
  }

  suspend(): () => void {
    this.suspensions++;
    this.target.cancel();
    const all = [...this.deliveries.values()];
    this.putBack(all.filter(({ state }) => state === 'sent'));
    this.unpark(all.filter(({ entry }) => entry.parked));
    return () => {
      this.suspensions--;
      this.pump();
    };
  }

  left(entry: Entry): void {
    const delivery = this.deliveries.get(entry);
    if (delivery === undefined) return;
    // The receiver does not know of this one, and it may have held up others.
    const dropped = delivery.state !== 'sent';
    if (dropped) queueMicrotask(() => this.pump());
    this.deliveries.delete(entry);
    this.setState(delivery, 'queued');
    if (delivery.key !== null) this.unlink(delivery);
    const { circuit } = this;
    if (typeof circuit !== 'object') return;
    // A head that has failed stands for the round even if it is evicted, or a full queue would never pause.
    if (circuit.head === delivery && (!dropped || circuit.probe === delivery)) circuit.head = null;
    if (circuit.probe === delivery) circuit.probe = null;
  }

  // ---- sending

  /** Deals with one message. Returns false if there is none, or it must wait. */
  private step(): boolean {
    const { circuit, queue } = this;
    if (circuit !== 'closed') return circuit === 'open' ? this.stepInPause() : this.stepInRound(circuit);
    const entry = queue.peek();
    if (entry === null) return false;
    const known = this.deliveries.get(entry);
    const key = known === undefined ? (this.target.keyOf?.(entry) ?? null) : null;
    const before = key === null ? (known?.before ?? null) : (this.lastOfKey.get(key) ?? null);
    const together = known?.together ?? Number.POSITIVE_INFINITY;
    if (before === null || this.target.joins?.(before, entry, together) === true) return this.send(entry, together);
    if (known === undefined && this.crowded) return false;
    this.park(this.take(entry), 'behind');
    return true;
  }

  private send(entry: Entry, together: number): boolean {
    const { target } = this;
    if (!target.accepts(entry, together)) return false;
    const delivery = this.markSent(this.take(entry));
    if (!target.send(delivery, together)) {
      this.putBack([delivery]);
      return false;
    }
    const { after } = delivery;
    if (after?.state === 'behind' && target.joins?.(delivery, after.entry, after.together) === true)
      this.unpark([after]);
    return true;
  }

  /** Takes the entry at the front of the queue. */
  private take(entry: Entry): Delivery {
    this.queue.take();
    return this.deliveries.get(entry) ?? this.track(entry);
  }

  private track(entry: Entry): Delivery {
    const delivery = new Delivery(entry, ++this.steps);
    const key = this.target.keyOf?.(entry) ?? null;
    this.deliveries.set(entry, delivery);
    if (key === null) return delivery;
    delivery.key = key;
    delivery.before = this.lastOfKey.get(key) ?? null;
    if (delivery.before !== null) delivery.before.after = delivery;
    this.lastOfKey.set(key, delivery);
    return delivery;
  }

  private markSent(delivery: Delivery): Delivery {
    this.setState(delivery, 'sent');
    delivery.step = ++this.steps;
    if (delivery.firstStep === NEVER) delivery.firstStep = delivery.step;
    return delivery;
  }

  /** Takes a message out of the order of its key; the next one may be due. */
  private unlink(delivery: Delivery): void {
    const { key, before, after } = delivery;
    if (key === null) return;
    delivery.key = null;
    delivery.before = null;
    delivery.after = null;
    if (before !== null) before.after = after;
    if (after !== null) after.before = before;
    else if (before !== null) this.lastOfKey.set(key, before);
    else this.lastOfKey.delete(key);
    if (before === null && after?.state === 'behind') this.unpark([after]);
  }

  // ---- the circuit breaker

  /** The receiver has taken a message: the suspects that failed before it was sent get their next attempt. */
  private passed({ serial, step, firstStep }: Delivery): void {
    const { lastDelivered } = this;
    lastDelivered.serial = Math.max(lastDelivered.serial, serial);
    lastDelivered.firstStep = Math.max(lastDelivered.firstStep, firstStep);
    const asked = this.notBeforeMs > 0 && this.clock.mono() < this.notBeforeMs;
    if (this.circuit !== 'closed' && !asked) this.close();
    if (this.suspects.size === 0) return;
    const due: Delivery[] = [];
    for (const suspect of this.suspects) {
      if (suspect.step > step) break;
      due.push(suspect);
      if (suspect.serial > serial) continue;
      suspect.firstStep = Math.min(suspect.firstStep, firstStep - 1);
      this.markWitnessed(suspect);
    }
    this.unpark(due);
    if (this.suspects.size > 0 && this.timer === null) this.wakeAfter(PAUSE.firstMs);
  }

  private close(): void {
    this.circuit = 'closed';
    this.outage = newOutage();
    this.notBeforeMs = 0;
    this.timer?.cancel();
    this.timer = null;
    this.clearProblem();
  }

  private clearProblem(): void {
    if (this.problem === null) return;
    this.problem = null;
    this.target.paused?.(null);
  }

  private pause(delayMs: number, reason: string, problem: string): void {
    this.circuit = 'open';
    this.wakeAfter(delayMs);
    if (this.outage.pauses++ === 0 && this.notBeforeMs === 0) return;
    if (this.problem === null) this.target.paused?.(reason);
    this.problem = problem;
  }

  private wakeAfter(delayMs: number): void {
    this.timer?.cancel();
    this.timer = this.clock.after(delayMs, () => {
      if (this.circuit === 'open') this.beginRound(null);
      else this.unpark([...this.suspects]);
      this.timer = null;
      this.pump();
    });
  }

  /** @param head the oldest message, if it has just failed */
  private beginRound(head: Delivery | null): void {
    this.timer?.cancel();
    this.timer = null;
    this.notBeforeMs = 0;
    this.wantsWitness = false;
    this.circuit = { head, probe: null, witnesses: 0, beganMs: this.clock.mono() };
  }

  /** Uses the pause to read ahead, so that the next round has witnesses to choose from. */
  private stepInPause(): boolean {
    if (this.wantsWitness && this.hasUnread) {
      this.beginRound(null);
      return true;
    }
    return this.searching && this.outage.witnesses > 0 && !this.crowded && this.parkNext() !== null;
  }

  private stepInRound(round: Round): boolean {
    // The next message is being read from the store.
    if (round.probe === null && this.hasUnread && !this.crowded && this.queue.peek() === null) return false;
    round.probe ??= this.nextProbe(round);
    const { probe, head } = round;
    if (probe === null) {
      if (head !== null && this.acceptsOvertaking(head)) return true;
      if (head !== null) {
        this.wantsWitness = this.deliveries.size === 1 && this.needsWitness(head);
        this.pause(pauseMs(this.outage.pauses), head.reason, `${describe(head)}: ${head.reason}`);
      } else if (this.queue.depth === 0) this.clearProblem();
      return this.circuit === 'open';
    }
    if (probe.state === 'sent') return false;
    if (probe.state !== 'queued') this.unpark([probe]);
    const entry = this.queue.peek();
    // It may have expired just now.
    if (round.probe !== probe) return true;
    return entry === probe.entry ? this.send(entry, 1) : this.parkNext() !== null;
  }

  // ---- finding the message at fault

  private nextProbe(round: Round): Delivery | null {
    const { head } = round;
    if (head === null) {
      const isDue = ({ state, before }: Delivery): boolean =>
        state !== 'sent' && state !== 'deferred' && before === null;
      round.head = this.best((one) => (isDue(one) ? 0 : NEVER));
      round.beganMs = this.clock.mono();
      return round.head;
    }
    if (!this.needsWitness(head) || round.witnesses >= ROUND_WITNESSES) return null;
    const failed = [...this.suspects].filter(({ failures }) => failures > 0);
    const failedKinds = new Set(this.searching ? failed.map(kindOf) : []);
    const rankOf = (one: Delivery): number => {
      if (!this.mayWitness(one, head)) return NEVER;
      return 2 * one.failures + (this.searching && failedKinds.has(kindOf(one)) ? 1 : 0);
    };
    const fromEnd = this.searching && round.witnesses === 0 && this.outage.pauses % 2 === 0;
    const witness = (fromEnd ? this.firstOfNewestKind((one) => rankOf(one) === 0) : null) ?? this.best(rankOf, 1);
    if (this.searching && this.crowded && (witness === null || failedKinds.has(kindOf(witness)))) void this.scan();
    if (witness === null) return null;
    if (round.witnesses > 0) {
      const { pauses, witnesses } = this.outage;
      if (witness.failures > 0 || head.failure === 'busy' || witnesses >= OUTAGE_WITNESSES) return null;
      const { topic } = witness.entry.message;
      const otherTopic = pauses < EAGER_ROUNDS && !failed.some(({ entry }) => entry.message.topic === topic);
      // A round that begins with a timeout is longer than its pause in any case.
      const eager = otherTopic || head.failure === 'silent';
      if (!eager && this.clock.mono() - round.beganMs > pauseMs(pauses) * ROUND_PART) return null;
    }
    round.witnesses++;
    this.outage.witnesses++;
    return witness;
  }

  /** Looks behind the parked messages for one on another topic, so that no run of bad ones is too long. */
  private async scan(): Promise<void> {
    const { outage } = this;
    if (outage.scanning) return;
    outage.scanning = true;
    const topics = new Set(Array.from(this.deliveries.keys(), ({ message }) => message.topic));
    const wanted = ({ message }: Entry): boolean | null =>
      this.outage === outage && this.suspensions === 0 ? !topics.has(message.topic) : null;
    await this.queue.takeFirst(wanted, outage.searched, (entry) => this.park(this.track(entry), 'suspect'));
    outage.scanning = false;
    this.pump();
  }

  /** The oldest message of the lowest rank below NEVER. Reads on in the queue while that rank is above `enough`. */
  private best(rankOf: (delivery: Delivery) => number, enough = 0): Delivery | null {
    let best: Delivery | null = null;
    let least = NEVER;
    const consider = (one: Delivery): void => {
      const rank = rankOf(one);
      if (rank < least) [best, least] = [one, rank];
    };
    for (const one of this.deliveries.values()) {
      consider(one);
      if (least === 0) break;
    }
    while (least > enough && !this.crowded) {
      const next = this.parkNext();
      if (next === null) break;
      consider(next);
    }
    return best;
  }

  /** A run of bad messages may have more kinds than can be tried in turn. */
  private firstOfNewestKind(fits: (delivery: Delivery) => boolean): Delivery | null {
    const firsts = new Map<string, Delivery>();
    for (const one of this.deliveries.values()) {
      const kind = kindOf(one);
      if (!firsts.has(kind) && fits(one)) firsts.set(kind, one);
    }
    return [...firsts.values()].at(-1) ?? null;
  }

  private mayWitness(one: Delivery, suspect: Delivery): boolean {
    if (one.serial <= suspect.serial || one.state === 'sent') return false;
    return one.before === null || (this.target.strictOrder !== true && this.sentCount === 0);
  }

  /**
   * A later message that was delivered while an earlier one was in flight may have been the last before an outage. So
   * it counts as a witness only if there can be no other. Returns whether that is the case for the head.
   */
  private acceptsOvertaking(head: Delivery): boolean {
    const { lastDelivered, suspects } = this;
    const isOvertaken = (one: Delivery): boolean => one.failure !== null && one.firstStep < lastDelivered.firstStep;
    if (this.outage.pauses === 0 || this.hasUnread || !suspects.has(head)) return false;
    if (!this.needsWitness(head) || !isOvertaken(head)) return false;
    for (const one of this.deliveries.values())
      if (this.mayWitness(one, head) && one.serial > lastDelivered.serial) return false;
    for (const one of suspects) if (isOvertaken(one)) this.markWitnessed(one);
    this.retryNow(false);
    return true;
  }

  private markWitnessed(delivery: Delivery): void {
    if (delivery.failure === null) return;
    delivery.witnessed = true;
    // Those beyond may have been the outage's.
    delivery.failures = Math.min(delivery.failures, this.patienceFor(delivery.failure));
  }

  /** Whether no other message could be its witness. In strict order, bad ones may hold up all that could. */
  private isAlone(delivery: Delivery, attempts: number): boolean {
    const most = this.target.strictOrder === true ? attempts : NEVER;
    const other = this.best((one) => (one !== delivery && one.before === null && one.failures < most ? 0 : NEVER));
    return other === null && (this.crowded || !this.hasUnread);
  }

  private needsWitness({ failure, failures }: Delivery): boolean {
    return failure !== null && failures >= this.patienceFor(failure);
  }

  private get searching(): boolean {
    return this.outage.pauses >= SEARCH_ROUNDS;
  }

  private attemptsFor(failure: DeliveryFailure): number {
    return (failure === 'closed' || failure === 'silent' ? this.target.attempts : undefined) ?? ATTEMPTS[failure];
  }

  /** The failures of a message before another may overtake it. */
  private patienceFor(failure: DeliveryFailure): number {
    return failure === 'busy' ? ATTEMPTS.busy : Math.max(1, Math.min(IN_ORDER_ATTEMPTS, this.attemptsFor(failure) - 1));
  }

  /** Gives a message that has a witness a pause of its own. Once patience is over, it holds up no other. */
  private defer(delivery: Delivery, failure: DeliveryFailure): void {
    this.park(delivery, 'deferred');
    delivery.timer = this.clock.after(pauseMs(delivery.failures - 1), () => {
      this.unpark([delivery]);
      this.pump();
    });
    if (delivery.failures !== this.patienceFor(failure) + 1) return;
    if (this.target.strictOrder !== true) this.stepAside(delivery);
    if (failure === 'busy') this.target.deferred?.(delivery);
  }

  /** Lets the next message with its key go. */
  private stepAside(delivery: Delivery): void {
    const { after, firstStep } = delivery;
    // Had it not been held up by this one, the next of its key would have been overtaken too.
    if (after !== null && after.serial < this.lastDelivered.serial)
      after.firstStep = Math.min(after.firstStep, firstStep);
    this.unlink(delivery);
  }

  private giveUp(delivery: Delivery): void {
    this.stepAside(delivery);
    this.target.givenUp?.(delivery);
    this.queue.deadLetter(delivery.entry, delivery.reason);
  }

  // ---- where a message is

  /** Whether the queue has waiting messages other than parked ones. */
  private get hasUnread(): boolean {
    return this.queue.length > this.parkedCount;
  }

  private get crowded(): boolean {
    return this.parkedBytes >= LOOKAHEAD_BYTES && this.parkedCount >= LOOKAHEAD_COUNT;
  }

  /** Parks the front of the queue until the receiver takes a message. */
  private parkNext(): Delivery | null {
    const entry = this.queue.peek();
    if (entry === null) return null;
    const delivery = this.take(entry);
    this.park(delivery, 'suspect');
    return delivery;
  }

  private park(delivery: Delivery, state: 'behind' | 'suspect' | 'deferred'): void {
    this.setState(delivery, state);
    delivery.step = ++this.steps;
    this.queue.park(delivery.entry);
  }

  private unpark(deliveries: readonly Delivery[]): void {
    for (const delivery of deliveries) this.setState(delivery, 'queued');
    this.queue.unpark(deliveries.map(({ entry }) => entry));
  }

  private putBack(deliveries: readonly Delivery[]): void {
    for (const delivery of deliveries) this.setState(delivery, 'queued');
    this.queue.putBack(deliveries.map(({ entry }) => entry));
  }

  private setState(delivery: Delivery, state: Delivery['state']): void {
    this.count(delivery, -1);
    delivery.state = state;
    this.count(delivery, 1);
  }

  private count(delivery: Delivery, sign: 1 | -1): void {
    const { state } = delivery;
    if (state === 'sent') this.sentCount += sign;
    if (state === 'sent' || state === 'queued') return;
    this.parkedCount += sign;
    this.parkedBytes += sign * delivery.entry.message.bytes;
    delivery.timer?.cancel();
    if (state === 'suspect' && sign > 0) this.suspects.add(delivery);
    else this.suspects.delete(delivery);
  }
}

function pauseMs(earlier: number): number {
  return earlier < LONG_OUTAGE.pauses ? backoffMs(earlier, PAUSE) : LONG_OUTAGE.pauseMs;
}

/** What receivers tend to object to: the topic, QoS, RETAIN, and the order of magnitude of a size above 1 KB. */
function kindOf({ entry: { message } }: Delivery): string {
  return `${message.qos} ${message.retain} ${Math.clz32(message.payloadBytes | 1023) >> 1} ${message.topic}`;
}

function describe({ entry: { message } }: Delivery): string {
  return `a message to ${JSON.stringify(message.topic.slice(0, TOPIC_CHARACTERS))} (${message.payloadBytes} bytes)`;
}
