// The send window: how many messages may be unacknowledged, and how fast they may go. Sources: MQTT 5.0 sections 3.3.4
// and 4.9; mosquitto.conf(5), max_inflight_messages.
//
// A window that is too small leaves a long line idle. One that is too large causes three kinds of trouble:
//
// 1. The remote closes the connection. An MQTT 5.0 remote announces its limit as Receive Maximum, but an older one
//    cannot. So the window starts small and doubles with each round trip, as TCP's does, until it fills the line.
//
// 2. Messages queue up on the line, where an urgent one cannot pass them. So the window shrinks when acknowledgements
//    take much longer than the round trip. The uplink of a site has a tight limit on this queueing, because its
//    operator's requests share the line. Its window always starts small, and grows only while it is used.
//
// 3. The remote loses messages silently. While mosquitto holds its maximum of QoS 2 messages, it acknowledges and
//    discards all that follows. So if the limit is unknown, a second, smaller window applies while QoS 2 is in use: the
//    *QoS 2 window*. It starts at one message, and grows only if that is too slow for the traffic. If such a remote
//    closes the connection amid QoS 2 exchanges, we may have exceeded its limit. The windows are then halved, and the
//    QoS 1 messages that it acknowledged in the last second are sent again (sender.ts).
import type { Clock } from '../../../core/base/clock.ts';
import { TokenBucket } from '../../../core/base/flow/token-bucket.ts';
import type { Qos } from '../../../core/mqtt/packet.ts';

/**
 * If the remote's limit is unknown, this is the first window on a short line, and the largest QoS 2 window. It is just
 * below mosquitto's default limit of 20.
 */
const INITIAL_SIZE = 19;
/** The first window grows by one message for each such part of the round trip, up to 100, the limit of AWS IoT. */
const INITIAL_STEP_MS = 8;
const MOST_INITIAL_SIZE = 100;
/**
 * Even a larger Receive Maximum starts here and is reached by doubling. Otherwise a remote with a quota would get a
 * whole queue at once, and refuse most of it.
 */
const SLOW_START_SIZE = 128;
/**
 * If the remote's limit is unknown, the window grows to this size, plus SIZE_PER_MS for each millisecond of the round
 * trip, and never beyond MOST_SIZE.
 */
const SHORT_LINE_SIZE = 128;
const SIZE_PER_MS = 5;
const MOST_SIZE = 4096;
/** How long messages may queue up on the line, beyond the two round trips that TCP may hold them back. */
const QUEUEING_MS = 1000;
/** The first and smallest window of a bridge that has its own limit on queueing. */
const PROMPT_SIZE = 2;
/** With max_message_rate, a stall of the line may deliver this many milliseconds' worth of messages at once. */
const BUNCH_MS = 100;
/**
 * The QoS 2 window doubles only while it is what holds messages back, and a larger one needs a stronger reason:
 * - Up to CAUTIOUS_SIZE, it doubles if the queue has not shrunk in SHORT_MS, or by less than GOOD_PROGRESS messages in
 * LONG_MS.
 * - Beyond that, it doubles only if the queue has grown over GROWING_MS. That time is shorter for a queue in memory,
 * which a stop would lose. It never does so if the round trip is below SHORT_LINE_MS: there the delay comes from a busy
 * machine, and a larger window would only add risk.
 */
const CAUTIOUS_SIZE = 5;
const SHORT_LINE_MS = 10;
const SHORT_MS = 1000;
const GROWING_MS = { memory: 2000, durable: 10_000 } as const;
const LONG_MS = 5000;
const GOOD_PROGRESS = 50;
const MOST_GATHER_MS = 100;
/**
 * After a close has halved the window, it grows back by one message for this many acknowledgements. The number doubles
 * with each such close, so that we test a remote's limit less and less often.
 */
const GROWTH_STEP = 500;
const MOST_GROWTH_STEP = 64_000;
/** A connection that has lasted this long was not closed because of the window. */
const SOON_MS = 10_000;
/**
 * This long after a close has lowered the ceiling, it is lifted, unless the remote's limit is known. A ceiling that was
 * halved must first have grown back to INITIAL_SIZE, by GROWTH_STEP.
 */
const WARY_MS = 600_000;
/** For this long after a QoS 2 message was sent, the remote may still count it towards its limit. */
const MIXED_MS = 10_000;

/** A remote that drops messages is paced. The rate is at least this many a second, and grows by 2 % each second. */
const LEAST_PACE = 50;
const PACE_GROWTH = 1.02;
/** The pacing ends after this long without a loss. A quota that still applied would have caused one by then. */
const PACE_MS = 60_000;
/** The part of a second's allowance that may go out at once. */
const BURST_PART = 0.02;

export interface WindowLimits {
  /** In all three, 0 means no limit. */
  readonly maxInflight: number;
  readonly maxMessageRate: number;
  readonly maxByteRate: number;
}

export class SendWindow {
  /** How many messages may be unacknowledged now. */
  size = INITIAL_SIZE;
  /** Whether a rate limit applies. If none does, delayMs() and spend() need not be called. */
  paced = false;
  private readonly clock: Clock;
  private readonly mostQueueingMs: number | null;
  private readonly growingMs: number;
  private limits: WindowLimits = { maxInflight: 0, maxMessageRate: 0, maxByteRate: 0 };
  /** The lower of the remote's Receive Maximum and max_inflight; 0 = there is neither. */
  private known = 0;
  private announced = false;
  /** `size` grows towards this: what the line can carry, but at most `ceiling`. */
  private target = INITIAL_SIZE;
  /** The upper limit for the window. It is lowered when the remote closes the connection on a full window. */
  private ceiling = MOST_SIZE;
  private loweredMs = Number.NEGATIVE_INFINITY;
  /**
   * One message at a time is timed. These are when it was sent, how many messages were in flight including it, and how
   * many of those are still unacknowledged.
   */
  private timedMs = 0;
  private timedCount = 0;
  private timedLeft = 0;
  /** The most messages in flight since the last timing ended. */
  private peak = 0;
  /** The time from PUBLISH to the last acknowledgement: the shortest on this connection, and the latest. */
  private leastMs = Number.POSITIVE_INFINITY;
  private latestMs = 0;
  /** Whether messages queue up on the line. */
  private congested = false;
  /** Whether the window was full on a congested line, and now waits until a quarter of it is free. */
  private refilling = false;
  /** Whether the remote may be one that discards messages silently. */
  private discards = true;
  /** The size of the QoS 2 window. */
  private exchangeSize = 1;
  private lastQos: Qos = 1;
  /**
   * The shortest time from a QoS 2 PUBLISH to its PUBREC. It is measured only on a message that was in flight alone.
   */
  private roundTripMs = Number.POSITIVE_INFINITY;
  /** When that message was sent; -1 = there is none. */
  private singleMs = -1;
  /** Whether the QoS 2 window has held a message back since the last tick. */
  private limiting = false;
  /** Since when it has done so in every tick, and how many messages were queued then. */
  private limited: { readonly sinceMs: number; readonly queued: number } | null = null;
  private growthStep = GROWTH_STEP;
  private acknowledged = 0;
  private openedMs = 0;
  private exchangeMs = Number.NEGATIVE_INFINITY;
  private messages: TokenBucket | null = null;
  private bytes: TokenBucket | null = null;
  /** The messages a second to which losses have lowered the rate; 0 = no such limit. */
  private pace = 0;
  private lostMs = 0;
  /** When the current second began. The next two count the acknowledgements in it, and in the last second with any. */
  private secondMs = 0;
  private thisSecond = 0;
  private lastSecond = 0;

  /**
   * @param durable whether the queue survives a stop
   * @param mostQueueingMs how long a packet may wait on the line, beyond a round trip; null = QUEUEING_MS applies
   */
  constructor(clock: Clock, durable: boolean, mostQueueingMs: number | null) {
    this.clock = clock;
    this.mostQueueingMs = mostQueueingMs;
    this.growingMs = durable ? GROWING_MS.durable : GROWING_MS.memory;
  }

  configure(limits: WindowLimits): void {
    this.limits = limits;
    this.pace = 0;
    this.bytes = this.bucket(limits.maxByteRate);
    this.setRate();
  }

  /**
   * Called on connect.
   * @param receiveMaximum the remote's limit, null = unknown
   * @param roundTripMs from CONNECT to CONNACK
   * @param discards whether the remote may be one that discards silently
   */
  open(receiveMaximum: number | null, roundTripMs: number, discards: boolean): void {
    const { maxInflight } = this.limits;
    const known = Math.min(receiveMaximum ?? maxInflight, maxInflight || Number.POSITIVE_INFINITY);
    this.announced = receiveMaximum !== null;
    this.discards = discards;
    if (this.announced || known !== this.known) this.ceiling = known || MOST_SIZE;
    this.known = known;
    const initial = Math.min(MOST_INITIAL_SIZE, INITIAL_SIZE + Math.floor(roundTripMs / INITIAL_STEP_MS));
    this.size = Math.min(
      this.ceiling,
      this.promptMs !== null ? PROMPT_SIZE : known || initial,
      this.sizeForRate(roundTripMs),
    );
    this.congested = false;
    this.target = this.size;
    if (maxInflight === 0) this.size = Math.min(this.size, SLOW_START_SIZE);
    this.timedLeft = 0;
    this.peak = 0;
    this.leastMs = Number.POSITIVE_INFINITY;
    this.roundTripMs = Number.POSITIVE_INFINITY;
    this.singleMs = -1;
    this.openedMs = this.clock.mono();
    this.limited = null;
  }

  /**
   * Whether the next message must wait. On a congested line, a full window stays closed until a quarter of it is free.
   * Several messages then leave together and fill TCP's segments, instead of one small segment for each answer.
   */
  isFull(inflight: number): boolean {
    const { size } = this;
    const full = inflight >= (this.refilling ? size - (size >> 2) : size);
    this.refilling = full && this.congested;
    return full;
  }

  /**
   * Whether the QoS 2 window has room for a new message. It counts all messages in flight, including those that have
   * had their PUBREC. That way, each answer from the remote makes us write something. Otherwise TCP would delay our
   * acknowledgement of that answer, and Nagle's algorithm at the remote would hold back its next one.
   * @param unreleased the QoS 2 messages whose PUBREL has not been sent
   */
  admits(qos: Qos, inflight: number, unreleased: number): boolean {
    if (this.known > 0 || (qos < 2 && this.lastQos < 2 && unreleased === 0)) return true;
    if (!this.discards) return inflight < INITIAL_SIZE;
    if (inflight < this.exchangeSize) return true;
    this.limiting = true;
    return false;
  }

  /**
   * A PUBLISH of QoS 1 or 2 was sent.
   * @param inflight the messages in flight, including this one
   */
  sent(qos: Qos, inflight: number): void {
    this.lastQos = qos;
    if (inflight > this.peak) this.peak = inflight;
    if (qos === 2 && !this.announced) {
      this.exchangeMs = this.clock.mono();
      if (inflight === 1) this.singleMs = this.exchangeMs;
    }
    if (this.timedLeft > 0) return;
    this.timedMs = this.clock.mono();
    this.timedCount = inflight;
    this.timedLeft = inflight;
  }

  /**
   * How long a commit for QoS 2 may wait for the PUBRECs that are still to come. On a long line they arrive one by one,
   * and each would cause its own commit. After one such wait, the few exchanges of the window move in step and share
   * their commits, so the wait does not repeat.
   */
  get gatherMs(): number {
    const applies = this.known === 0 && this.roundTripMs >= SHORT_LINE_MS && Number.isFinite(this.roundTripMs);
    return applies ? Math.min(MOST_GATHER_MS, this.roundTripMs) : 0;
  }

  /** PUBREC has come. */
  received(): void {
    if (this.singleMs >= 0) this.roundTripMs = Math.min(this.roundTripMs, this.clock.mono() - this.singleMs);
    this.singleMs = -1;
  }

  /**
   * Whether the remote may be discarding QoS 1 messages that it acknowledges. That is possible if it has announced no
   * limit, and holds QoS 2 messages of ours or has done so lately.
   */
  doubtful(unreleased: number): boolean {
    if (this.announced || this.exchangeMs === Number.NEGATIVE_INFINITY) return false;
    return unreleased > 0 || this.clock.mono() - this.exchangeMs < MIXED_MS;
  }

  /**
   * The remote has closed the connection, perhaps because these messages were too many. If the connection was young,
   * the ceiling is lowered. Without that, each new connection would send the same burst and be closed again.
   */
  closed(inflight: number, doubtful: boolean): void {
    const nowMs = this.clock.mono();
    if (nowMs - this.openedMs >= SOON_MS) return;
    if (doubtful) {
      this.ceiling = Math.max(1, Math.min(this.ceiling, this.known || INITIAL_SIZE) >> 1);
      this.exchangeSize = Math.max(1, this.exchangeSize >> 1);
      this.growthStep = Math.min(MOST_GROWTH_STEP, this.growthStep * 2);
      this.acknowledged = 0;
    } else if (this.known === 0 && inflight > INITIAL_SIZE) this.ceiling = Math.max(INITIAL_SIZE, inflight >> 2);
    else return;
    this.loweredMs = nowMs;
  }

  /** A message was acknowledged. */
  done(): void {
    this.thisSecond++;
    if (this.timedLeft > 0 && --this.timedLeft === 0) this.resize();
    if (this.size < this.target) this.size++;
    if (this.ceiling >= (this.known || INITIAL_SIZE) || ++this.acknowledged < this.growthStep) return;
    this.acknowledged = 0;
    this.ceiling++;
  }

  /**
   * A message has left the window without an acknowledgement. The count for the timing is now wrong, so it is dropped.
   */
  failed(): void {
    this.timedLeft = 0;
  }

  /** For a stop: widens the QoS 2 window so that `queued` messages can be sent in half of the time that is left. */
  hurry(queued: number, leftMs: number): void {
    const eachMs = Math.max(this.latestMs, this.timedLeft > 0 ? this.clock.mono() - this.timedMs : 0);
    const needed = Math.ceil((2 * queued * eachMs) / Math.max(1, leftMs));
    this.exchangeSize = Math.max(this.exchangeSize, Math.min(INITIAL_SIZE, needed));
  }

  /**
   * The remote has read several messages and acknowledged none of them. Some brokers enforce a rate in this way, so we
   * halve ours. Without that, the repeats would exceed the rate again.
   */
  lost(inflight: number): void {
    const rate = this.pace > 0 ? this.pace : Math.max(this.lastSecond, this.thisSecond);
    // So few messages cannot have exceeded a quota, so slowing down would not help.
    if (rate + inflight < INITIAL_SIZE) return;
    this.lostMs = this.clock.mono();
    this.pace = Math.max(LEAST_PACE, rate / 2);
    this.setRate();
  }

  /** How long the next message must wait for the rate limits. */
  delayMs(): number {
    const nowMs = this.clock.mono();
    return Math.max(this.messages?.waitMs(nowMs) ?? 0, this.bytes?.waitMs(nowMs) ?? 0);
  }

  spend(packetBytes: number): void {
    this.messages?.take(1);
    this.bytes?.take(packetBytes);
  }

  /**
   * Call it periodically while connected.
   * @param queued the messages that are not acknowledged yet, whether waiting or in flight
   */
  tick(nowMs: number, queued: number): void {
    if (!this.limiting) this.limited = null;
    else if (this.limited === null || this.review(nowMs - this.limited.sinceMs, this.limited.queued - queued))
      this.limited = { sinceMs: nowMs, queued };
    this.limiting = false;
    if (this.known === 0 && this.ceiling >= INITIAL_SIZE && nowMs - this.loweredMs >= WARY_MS) this.ceiling = MOST_SIZE;
    if (this.pace > 0 && nowMs - this.lostMs >= PACE_MS) {
      this.pace = 0;
      this.setRate();
    }
    if (nowMs - this.secondMs < 1000 || this.thisSecond === 0) return;
    this.secondMs = nowMs;
    this.lastSecond = this.thisSecond;
    this.thisSecond = 0;
    if (this.pace === 0) return;
    this.pace *= PACE_GROWTH;
    this.setRate();
  }

  /**
   * Doubles the QoS 2 window if the queue shrinks too slowly, as described at CAUTIOUS_SIZE. Returns whether to start a
   * new period of observation.
   * @param progress by how many messages the queue has shrunk in the last `forMs`
   */
  private review(forMs: number, progress: number): boolean {
    const { exchangeSize } = this;
    const cautious = exchangeSize < CAUTIOUS_SIZE;
    const tooSlow = cautious
      ? forMs >= SHORT_MS && progress < (forMs >= LONG_MS ? GOOD_PROGRESS : 1)
      : forMs >= this.growingMs && -progress > exchangeSize && this.roundTripMs >= SHORT_LINE_MS;
    if (tooSlow) this.exchangeSize = Math.min(2 * exchangeSize, cautious ? CAUTIOUS_SIZE : INITIAL_SIZE);
    return tooSlow || (cautious ? forMs >= LONG_MS : progress > 0);
  }

  /**
   * Sets the target from how long the timed message took. If that shows queueing, the target becomes the number of
   * messages that the line carries in the allowed time. A window that max_inflight sets is not shrunk for queueing.
   */
  private resize(): void {
    const tookMs = this.clock.mono() - this.timedMs;
    this.latestMs = tookMs;
    if (tookMs < this.leastMs) this.leastMs = tookMs;
    const { leastMs, promptMs } = this;
    const queueingMs = promptMs !== null ? promptMs + leastMs : QUEUEING_MS + 2 * leastMs;
    this.congested = tookMs - leastMs > queueingMs / 2 && this.limits.maxInflight === 0;
    const carried = Math.max(
      promptMs !== null ? PROMPT_SIZE : INITIAL_SIZE,
      (this.timedCount * (leastMs + queueingMs)) / tookMs,
    );
    const useful = this.known || SHORT_LINE_SIZE + SIZE_PER_MS * leastMs;
    const fitting = Math.floor(this.congested ? Math.min(useful, carried) : useful);
    this.target = Math.min(this.ceiling, fitting, this.sizeForRate(leastMs));
    if (promptMs !== null) this.target = Math.min(this.target, Math.max(this.size, 2 * this.peak));
    this.peak = 0;
    if (this.size > this.target) this.size = this.target;
  }

  /** The bridge's own limit on queueing; null if it has none, or if the operator has set max_inflight. */
  private get promptMs(): number | null {
    return this.limits.maxInflight === 0 ? this.mostQueueingMs : null;
  }

  /**
   * The window that is just large enough for max_message_rate. With a larger one, messages would pile up while the line
   * stalls. They would then arrive together, and the remote would see more than the rate in that second.
   */
  private sizeForRate(roundTripMs: number): number {
    const { maxMessageRate, maxInflight } = this.limits;
    if (maxMessageRate === 0 || maxInflight > 0) return Number.POSITIVE_INFINITY;
    return Math.ceil((maxMessageRate * (roundTripMs + BUNCH_MS)) / 1000);
  }

  private setRate(): void {
    const rates = [this.limits.maxMessageRate, this.pace].filter((rate) => rate > 0);
    this.messages = this.bucket(rates.length === 0 ? 0 : Math.min(...rates));
    this.paced = this.messages !== null || this.bytes !== null;
  }

  /** The burst is subtracted from the rate, so that the two together never exceed the limit in one second. */
  private bucket(perSecond: number): TokenBucket | null {
    if (perSecond === 0) return null;
    const burst = perSecond * BURST_PART;
    return new TokenBucket(perSecond - burst, this.clock.mono(), burst);
  }
}
