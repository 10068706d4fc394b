// When is PUBACK sent? This file decides how long it may wait. The same steps apply to PUBREC, and to the messages of
// a bridge's remote broker.
//
// 1. A message is delivered at once. Every receiver that stores it adds a wait to its Hold, and so does every message
//    that a rule or a worker makes of it. PUBACK is sent when all waits have ended, in the order of arrival.
// 2. A wait ends when the message is committed, or when the receiver has acknowledged it, which spares the write. The
//    journal puts the commit off for at most Hold.delayMs (store/journal/commit.ts). The steps below choose that delay.
// 3. Each publisher has an allowance of one ack_delay. While it is silent and an acknowledgement is delayed, it may be
//    waiting for that, so the silence is charged to the allowance. A message is delayed by what is left.
// 4. The allowance is restored when the publisher shows that it was not waiting: it pauses for longer than its round
//    trip, or it keeps sending as it did before any acknowledgement was delayed.
// 5. When the allowance is used up, the number of unacknowledged messages is taken for the publisher's window. From
//    then on the commit starts before the window is full, which for a window of one means at once. This ends when the
//    publisher pauses, or turns out to be no faster for it. If it has just had more in flight, it may only have had a
//    lull, and this also ends when its next messages follow their acknowledgements irregularly.
// 6. Nothing is known about a new connection. Its first messages, and the CONNACK of a stored session, get their
//    commits at once from a small budget. Beyond the budget, all new connections together count as one publisher.
// 7. Jitter makes a device that reports on a timer look as if it waited now and then, and in a fleet one always does.
//    Such doubts have a budget too. Beyond it, roughly keeping its period is enough for step 4.
// 8. A listener with `delay_acks = always` skips steps 3 to 7. A publisher that one of our own limits stops, such as
//    Receive Maximum, ends all delays with Journal.hurry().
//
// Invariant (test/search/model/publishers): a burst, in which a publisher sends as soon as it is acknowledged, ends at
// most one ack_delay later than it would without delays. A publisher that takes time between its messages is tried
// again, and on a long line a full window of such messages can pass for a stream.
import type { Clock, Timer } from '../base/clock.ts';
import { TokenBucket } from '../base/flow/token-bucket.ts';
import type { Hold } from './message.ts';
import { ReportPeriod } from './report-period.ts';

/** A publisher that is silent this long with everything acknowledged has ended its burst. */
const PAUSE_MS = 500;
/** A connection that takes longer to answer CONNACK was idle: even satellite links are faster. */
const LONGEST_ROUND_TRIP_MS = 2000;
/** Times that differ by less than this may do so by chance. */
const JITTER_MS = 20;
/** A window is forgotten after this much idle time, since it may have been a wrong guess. */
const WINDOW_LASTS_MS = 10_000;
/** A new connection is taken to have a window of one for this long. */
const FIRST_WINDOW_LASTS_MS = 2000;
/** The messages of a device that connects, reports and leaves. */
const FIRST_MESSAGES = 10;
/** The budget of step 6. Its rate costs about 3 GB a day. */
const BUDGET_COMMITS = 64;
const BUDGET_COMMITS_A_SECOND = 2;
/** A script that follows a fleet is delayed this many times at most. */
const RECENT_HOLDS = 32;
/** The budget of step 7. It does not cover a message that follows an acknowledgement as closely as a reaction does. */
const DOUBTS = { burst: 16, aSecond: 0.1, apartMs: 3000, reactionMs: 5 } as const;

export interface AckDelayParts {
  readonly clock: Clock;
  readonly journal: { readonly ackDelayMs: number; hurry(): void };
}

/** Steps 3 to 5, for one publisher. */
export class AckDelay {
  /** What published() has returned last. */
  delayMs = 0;
  /** The window is known to be at least this large, so a silence with fewer in flight is no wait. */
  leastWindow = 0;
  private readonly parts: AckDelayParts;
  private readonly roundTripMs: number;
  private readonly shared: SharedAckDelay | null;
  private count = 0;
  private chargedMs = 0;
  /** When the latest message arrived, how many were unacknowledged with it, and whether `shared` chose its delay. */
  private heardMs = 0;
  private inFlight = 0;
  private isShared = false;
  /** When the last acknowledgement since that message was sent; -1 = none was. */
  private answeredMs = -1;
  private readonly period = new PeriodEvidence();
  private readonly stream = new StreamEvidence();
  private readonly stops = new WindowEvidence();
  /** null while there is allowance left. */
  private window: PublisherWindow | null = newWindow(1, PAUSE_MS);
  private firstWindowLeftMs = FIRST_WINDOW_LASTS_MS;

  /** @param roundTripMs the time from CONNACK to the publisher's next packet; 0 = unknown */
  constructor(parts: AckDelayParts, roundTripMs = 0, shared: SharedAckDelay | null = null) {
    this.parts = parts;
    this.roundTripMs = roundTripMs <= LONGEST_ROUND_TRIP_MS ? roundTripMs : 0;
    this.shared = shared;
    // A device that sets a timer at CONNACK shows its period with its first message.
    if (this.roundTripMs > JITTER_MS) this.period.reports.add(this.roundTripMs, false);
  }

  /** A message has arrived while `unanswered` earlier ones are unacknowledged. Returns its Hold.delayMs. */
  published(unanswered: number): number {
    const nowMs = this.parts.clock.mono();
    const gapMs = nowMs - Math.max(this.heardMs, this.answeredMs);
    const intervalMs = nowMs - this.heardMs;
    if (this.count++ > 0) this.account(intervalMs, gapMs, unanswered);
    this.heardMs = nowMs;
    this.answeredMs = -1;
    this.inFlight = unanswered + 1;
    this.stream.sent(this.inFlight);
    this.stops.sent(this.inFlight);
    const { window, shared } = this;
    const isNew = this.count <= FIRST_MESSAGES && Number.isFinite(this.firstWindowLeftMs);
    // Even with a long ack_delay, a device that reports now and then has its answer well before its next report.
    const mostMs = gapMs >= PAUSE_MS ? intervalMs / 3 : Number.POSITIVE_INFINITY;
    const allowanceMs = Math.min(mostMs, this.parts.journal.ackDelayMs - this.chargedMs);
    // A device that sleeps between its reports can look like one on a slow link, so both draw on the budget too.
    this.isShared = shared !== null && window !== null && (isNew || gapMs >= PAUSE_MS);
    if (window === null) this.delayMs = allowanceMs;
    else if (shared !== null && this.isShared) this.delayMs = Math.min(allowanceMs, shared.delayMs);
    else {
      // The acknowledgement must be back before the window is full.
      const delayMs = Math.min(allowanceMs, Math.max(0, untilFullMs(window, this.inFlight) - window.roundTripMs));
      if (delayMs === 0 && this.delayMs > 0 && unanswered > 0) this.parts.journal.hurry();
      this.delayMs = delayMs;
    }
    return this.delayMs;
  }

  /** The acknowledgement of the latest message waits for `hold`. */
  held(hold: Hold): void {
    if (this.isShared) this.shared?.add(hold);
  }

  /** An acknowledgement that had to wait has been sent. */
  answered(): void {
    this.answeredMs = this.parts.clock.mono();
    this.stream.answered();
  }

  /**
   * @param intervalMs the time since the previous message
   * @param gapMs the part of it after the last acknowledgement
   */
  private account(intervalMs: number, gapMs: number, unanswered: number): void {
    const { period, window, inFlight } = this;
    // A timer makes up for a message that we have read late. A publisher that waits is never that early.
    if (window !== null && (unanswered > 0 || gapMs < window.singleTripMs - this.parts.journal.ackDelayMs / 3))
      window.singleTripMs = 0;
    const isSingle = window !== null && inFlight === 1 && !Number.isFinite(this.firstWindowLeftMs);
    // A wrong guess about a longer time is harmless, since such a device draws on the budget of step 6.
    const roundTripMs = isSingle && this.roundTripMs < PAUSE_MS ? window.singleTripMs : this.roundTripMs;
    const silentMs = this.delayMs > 0 ? intervalMs - gapMs : 0;
    // A message that comes sooner than a round trip after an acknowledgement is no reaction to it.
    const idleMs = gapMs < 0.8 * roundTripMs ? gapMs : Math.max(0, gapMs - 1.2 * roundTripMs);
    if (window !== null) {
      window.messages++;
      // More in flight proves that the last silence did not show the window.
      if (unanswered >= window.size) window.size = window.fallbackSize;
      // With room in its window it was not waiting, although Nagle's algorithm makes its messages follow our answers.
      const hadRoom = inFlight < commitAt(window);
      window.idleMs += hadRoom ? intervalMs - Math.min(gapMs - idleMs, 1.2 * window.roundTripMs) : idleMs;
    }
    period.reports.add(intervalMs, this.delayMs > 0);
    const cutShort = window === null ? this.chargedMs > 0 : idleMs > 0 && !Number.isFinite(this.firstWindowLeftMs);
    if (cutShort && period.doubt(this.heardMs)) this.shared?.doubted();
    const paused = unanswered === 0 && idleMs > 0 && gapMs >= PAUSE_MS;
    const erratic = window !== null && idleMs > 0 && deviationMs(window, gapMs) > JITTER_MS + roundTripMs / 2;
    const ended = window !== null && (erratic || gapMs >= window.noFasterMs || window.idleMs >= WINDOW_LASTS_MS);
    this.firstWindowLeftMs -= intervalMs;
    const restored = paused || ended || this.firstWindowLeftMs <= 0;
    if (restored) this.setWindow(null);
    else if (silentMs > 0) this.charge({ silentMs, gapMs, idleMs, inFlight, overlaps: unanswered > 0, roundTripMs });
    period.add(intervalMs, unanswered === 0 && silentMs === 0);
    this.stream.add(intervalMs, unanswered, restored);
  }

  /** Steps 3 to 5: charges a silence unless the period or the stream explains it, and sets a window if none is left. */
  private charge(silence: Silence): void {
    const { period, stream, stops, window } = this;
    const trusted = (period.isKept(silence) && this.shared?.trusting === true) || silence.inFlight < this.leastWindow;
    const onTime = trusted || period.explains(silence);
    const shape = stream.shapeOf(silence, trusted);
    const neededMs = onTime ? 0 : stream.refillMs(silence, shape);
    stops.add(silence, this.chargedMs === 0, stream.single);
    this.chargedMs = stream.charge(this.chargedMs, silence, shape, onTime);
    if (this.chargedMs + neededMs < 0.9 * this.parts.journal.ackDelayMs) return;
    if (window !== null && stops.vary(window)) this.chargedMs = 0;
    else this.setWindow(stops.conclude(silence, shape));
  }

  private setWindow(window: PublisherWindow | null): void {
    this.window = window;
    this.chargedMs = 0;
    this.firstWindowLeftMs = Number.POSITIVE_INFINITY;
  }
}

/** The time between two messages of a publisher, during which an acknowledgement was delayed. */
interface Silence {
  /** Its part until the last acknowledgement, the part after that, and what a round trip leaves of the latter. */
  readonly silentMs: number;
  readonly gapMs: number;
  readonly idleMs: number;
  /** The unacknowledged messages when it began, and whether any is left at its end. */
  readonly inFlight: number;
  readonly overlaps: boolean;
  readonly roundTripMs: number;
}

/** Whether a publisher is silent because it reports on a timer. */
class PeriodEvidence {
  readonly reports = new ReportPeriod();
  /** The time from one message to the next when the first was acknowledged without a delay. */
  private periodMs = Number.POSITIVE_INFINITY;
  private doubtedMs = Number.NEGATIVE_INFINITY;

  add(intervalMs: number, undelayed: boolean): void {
    if (undelayed) this.periodMs = intervalMs;
    // A period that the publisher has given up could match a later burst by chance.
    else if (intervalMs > 2 * this.periodMs) this.periodMs = Number.POSITIVE_INFINITY;
  }

  /** Its delay was cut short. Returns whether that counts towards the budget of step 7. */
  doubt(nowMs: number): boolean {
    const counts = this.reports.kept && nowMs >= this.doubtedMs + DOUBTS.apartMs;
    if (counts) this.doubtedMs = nowMs;
    return counts;
  }

  /** Whether it roughly keeps its period, and has not just reacted to an acknowledgement. */
  isKept({ overlaps, gapMs }: Silence): boolean {
    return this.reports.kept && (overlaps || gapMs > DOUBTS.reactionMs);
  }

  /** A publisher that waits would be later than its period by the silence, and come a round trip after the answer. */
  explains({ silentMs, gapMs, roundTripMs }: Silence): boolean {
    const toleranceMs = Math.min(silentMs, gapMs, Math.abs(gapMs - roundTripMs)) / 4;
    return Math.abs(silentMs + gapMs - this.periodMs) < toleranceMs;
  }
}

/** What a silence looks like: a full window, a usual interval of a stream, or any other wait. */
type SilenceShape = 'full' | 'stream' | 'wait';

/** Whether a publisher keeps sending as it did before any acknowledgement was delayed. */
class StreamEvidence {
  /**
   * What the publisher sent from a moment with nothing delayed until the first of that was acknowledged, which no delay
   * can have influenced: how many messages, and the longest time between two of them.
   */
  private readonly lead = { answersLeft: 1, count: 0, intervalMs: 0 };
  /** A silence with this many in flight suggests a full window. The messages that refill it restore nothing. */
  private mostInFlight = 1;
  private refill = 0;

  /** It has never had two messages in flight. */
  get single(): boolean {
    return this.mostInFlight === 1;
  }

  sent(inFlight: number): void {
    this.mostInFlight = Math.max(this.mostInFlight, inFlight);
  }

  answered(): void {
    if (this.lead.answersLeft > 0) this.lead.answersLeft--;
  }

  add(intervalMs: number, unanswered: number, restored: boolean): void {
    const { lead } = this;
    if (unanswered === 0 || restored) {
      lead.answersLeft = unanswered + 1;
      lead.intervalMs = 0;
    } else if (lead.answersLeft > 0) lead.intervalMs = Math.max(lead.intervalMs, intervalMs);
    if (lead.answersLeft > 0) lead.count = unanswered + 1;
  }

  shapeOf({ silentMs, gapMs, idleMs, inFlight, overlaps }: Silence, trusted: boolean): SilenceShape {
    const { intervalMs } = this.lead;
    const atMost = inFlight > 1 && inFlight >= this.mostInFlight;
    if (!trusted && atMost && silentMs > Math.max(gapMs, 1.25 * intervalMs)) return 'full';
    return silentMs <= 2 * intervalMs && (overlaps || idleMs > 0) ? 'stream' : 'wait';
  }

  /** A delay that is too short to fill the window again would make a publisher that has stopped look like a stream. */
  refillMs({ silentMs, idleMs, inFlight }: Silence, shape: SilenceShape): number {
    const { intervalMs } = this.lead;
    const fullAgain = shape === 'full' && this.refill > 0;
    return inFlight > 1 && (fullAgain || silentMs > 4 * Math.max(intervalMs, idleMs)) ? (inFlight + 1) * intervalMs : 0;
  }

  /** Returns what is charged after this silence. */
  charge(beforeMs: number, silence: Silence, shape: SilenceShape, onTime: boolean): number {
    const { silentMs, gapMs, idleMs, inFlight, overlaps } = silence;
    // A stream that turns into a burst has more and more in flight.
    const keepsSending = onTime || (shape === 'stream' && inFlight <= 1.25 * this.lead.count + 1);
    let chargedMs = beforeMs;
    if (!keepsSending) chargedMs += overlaps && shape !== 'stream' ? silentMs + gapMs : silentMs;
    else if (--this.refill <= 0) chargedMs = 0;
    if (shape === 'full') this.refill = inFlight;
    else if (this.refill > 0 && idleMs >= chargedMs) chargedMs = this.refill = 0;
    return chargedMs;
  }
}

/** What the charged silences say of a publisher's window. */
class WindowEvidence {
  /** The number in flight in them: the latest, the most, and its changes less its repeats. */
  private inFlight = 0;
  private most = 0;
  private changes = 0;
  /** The longest of them, which shows best whether the publisher is faster without delays. */
  private readonly longest = { silentMs: 0, noFasterMs: 0 };
  /** The most in flight, lowered whenever the allowance is used up. */
  private latelyInFlight = 0;
  /**
   * Whether the time after CONNACK was a round trip, or the period of a timer. A device on a timer answers a delayed
   * acknowledgement sooner by the delay, and one that waits does not. So this is by how much the messages came
   * sooner than that time, less half of the delays.
   */
  private earlyMs = 0;

  sent(inFlight: number): void {
    this.latelyInFlight = Math.max(this.latelyInFlight, inFlight);
  }

  /** @param first nothing was charged before it */
  add({ silentMs, gapMs, inFlight, overlaps, roundTripMs }: Silence, first: boolean, single: boolean): void {
    const { longest } = this;
    if (first) longest.silentMs = this.changes = this.most = this.earlyMs = 0;
    else this.changes += inFlight === this.inFlight ? -1 : 1;
    this.earlyMs += Math.max(0, roundTripMs - (overlaps ? 0 : gapMs)) - silentMs / 2;
    this.inFlight = inFlight;
    this.most = Math.max(this.most, inFlight);
    if (single && silentMs < longest.silentMs) return;
    // What passes for the round trip of a device that sends singly may be the period of a timer set at CONNACK.
    const marginMs = Math.max(single && gapMs >= 5 * JITTER_MS ? 0 : JITTER_MS, 0.75 * silentMs);
    longest.silentMs = silentMs;
    longest.noFasterMs = (single ? gapMs : Math.max(gapMs, roundTripMs)) + marginMs;
  }

  /** Nagle's algorithm also stops a publisher until it is answered, but at a different number each time. */
  vary({ size }: PublisherWindow): boolean {
    return this.inFlight < size && this.changes > 1;
  }

  /** The window of a publisher whose allowance this silence has used up. */
  conclude({ gapMs, inFlight, overlaps, roundTripMs }: Silence, shape: SilenceShape): PublisherWindow {
    const size = shape === 'stream' ? 2 * inFlight : inFlight;
    const doubtfulGapMs = size < this.latelyInFlight ? gapMs : null;
    // Two lulls can follow each other. A third window in a row is believed.
    this.latelyInFlight = Math.min(this.latelyInFlight - 1, size + 1);
    return {
      ...newWindow(size, this.longest.noFasterMs),
      // On a long line, a part of the window is under way, and the number in flight varies.
      fallbackSize: gapMs < JITTER_MS && this.most > FIRST_MESSAGES ? Math.max(size, this.most) : size,
      doubtfulGapMs,
      roundTripMs: overlaps ? roundTripMs : Math.min(roundTripMs, gapMs),
      singleTripMs: size === 1 && this.earlyMs <= 0 ? roundTripMs : 0,
    };
  }
}

/** What is known about a publisher that has used up its allowance. */
interface PublisherWindow {
  /** The unacknowledged messages at which it stops sending. */
  size: number;
  /** What `size` becomes if the publisher exceeds it. */
  readonly fallbackSize: number;
  /** A gap this long after an acknowledgement shows that the publisher is no faster than it was with delays. */
  readonly noFasterMs: number;
  /** If it has lately had more than `size` in flight: its gap after an acknowledgement, which one that waits keeps. */
  readonly doubtfulGapMs: number | null;
  /** Measured again at the full window, since the time after CONNACK includes any wait for something to send. */
  readonly roundTripMs: number;
  /** The round trip while it has one message in flight. 0 unless delays have shown that it waits for each. */
  singleTripMs: number;
  /** Its messages so far, and the time between them that it did not spend waiting for us. */
  messages: number;
  idleMs: number;
}

function newWindow(size: number, noFasterMs: number): PublisherWindow {
  const unmeasured = { doubtfulGapMs: null, roundTripMs: 0, singleTripMs: 0 };
  return { size, fallbackSize: size, noFasterMs, ...unmeasured, messages: 0, idleMs: 0 };
}

/** Only the first messages count, so that a hiccup in a long burst does not cost another ack_delay. */
function deviationMs({ doubtfulGapMs, messages }: PublisherWindow, gapMs: number): number {
  return doubtfulGapMs !== null && messages <= FIRST_MESSAGES ? Math.abs(gapMs - doubtfulGapMs) : 0;
}

/** The unacknowledged messages at which a commit starts. The rest of the window keeps the publisher going meanwhile. */
function commitAt({ size }: PublisherWindow): number {
  return Math.max(1, Math.floor(0.9 * size));
}

/** The time in which the publisher fills its window, or 0 for the message that starts a commit. */
function untilFullMs(window: PublisherWindow, inFlight: number): number {
  const intervalMs = window.idleMs / (window.messages + 1);
  // Less than a millisecond is only the time that it takes to read a burst.
  return inFlight % commitAt(window) !== 0 && intervalMs >= 1 ? window.size * intervalMs : 0;
}

/**
 * Steps 6 and 7. A fleet whose devices connect whenever they like is one publisher that does not wait, and shares
 * commits. A script that makes one connection after the other is one that waits, and stays quick.
 */
export class SharedAckDelay {
  /** The Hold.delayMs for the next hold. */
  delayMs = 0;
  private readonly parts: AckDelayParts;
  private readonly budget: TokenBucket;
  private readonly doubts: TokenBucket;
  private readonly all: AckDelay;
  private unanswered = 0;
  /** How many were unacknowledged when each of the latest holds was added. */
  private readonly overlaps: number[] = [];
  private recovery: Timer | null = null;

  constructor(parts: AckDelayParts) {
    this.parts = parts;
    this.budget = new TokenBucket(BUDGET_COMMITS_A_SECOND, parts.clock.mono(), BUDGET_COMMITS);
    this.doubts = new TokenBucket(DOUBTS.aSecond, parts.clock.mono(), DOUBTS.burst);
    this.all = new AckDelay(parts);
  }

  /** Whether the budget of step 7 is spent. */
  get trusting(): boolean {
    return this.doubts.available(this.parts.clock.mono()) < 1;
  }

  /** A publisher has had its delay cut short, although it keeps its period. */
  doubted(): void {
    if (this.doubts.available(this.parts.clock.mono()) > -DOUBTS.burst) this.doubts.take(1);
  }

  /** Counts a hold that was made with `delayMs`. */
  add(hold: Hold): void {
    const { budget, all, overlaps, parts } = this;
    if (parts.journal.ackDelayMs === 0) return;
    const nowMs = parts.clock.mono();
    // The budget goes into debt, so that a fleet that is always beyond it does not get its commits on top.
    if (budget.available(nowMs) >= -BUDGET_COMMITS_A_SECOND) budget.take(1);
    const spentForMs = budget.waitMs(nowMs);
    if (overlaps.push(this.unanswered) > RECENT_HOLDS) overlaps.shift();
    // This is one less than were in flight, so that a single device does not make a script beside it a fleet.
    all.leastWindow = Math.max(...overlaps);
    const delayMs = all.published(this.unanswered++);
    if (delayMs === 0 && hold.delayMs > 0) parts.journal.hurry();
    all.delayMs = Math.min(delayMs, hold.delayMs);
    this.delayMs = spentForMs > 0 ? delayMs : 0;
    this.recovery?.cancel();
    if (this.delayMs > 0) this.recovery = parts.clock.after(spentForMs, () => (this.delayMs = 0));
    hold.whenDone(() => {
      this.unanswered--;
      all.answered();
    });
  }
}
