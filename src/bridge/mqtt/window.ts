// The send window: how many messages may be unacknowledged, and how fast they may go. Sources: MQTT 5.0 sections 3.3.4
// and 4.9; mosquitto.conf(5), max_inflight_messages.
//
// A 5.0 remote announces its Receive Maximum. Before 5.0 the limit is unknown: the window starts small and doubles
// with each round trip, as TCP's does, until it fills the line. With or without a limit it shrinks when messages queue
// up on the line, where one of a higher priority cannot pass them. With a limit on that queueing, the window always
// starts small, and grows only while it is used.
//
// Exceeding an unknown limit can be silent: while mosquitto holds its maximum of QoS 2 messages, it acknowledges and
// discards all that follows. So the window around QoS 2 starts at one, and grows only if that is too slow. If such a
// remote closes the connection amid QoS 2 exchanges, the window is halved, and the QoS 1 acknowledgements of the last
// second do not count.
import type { Clock } from '../../base/clock.ts';
import { TokenBucket } from '../../base/flow/token-bucket.ts';
import type { Qos } from '../../mqtt/packet.ts';

/** Without a known limit: the first window on a short line, and the largest around QoS 2. Below mosquitto's limit. */
const INITIAL_SIZE = 19;
/** On a long line the first window is larger by one for each of these, up to AWS's limit. */
const INITIAL_STEP_MS = 8;
const MOST_INITIAL_SIZE = 100;
/** A larger Receive Maximum is reached by doubling, so that a remote with a quota does not refuse a whole queue. */
const SLOW_START_SIZE = 128;
/** Without a known limit: the largest window on a short line, its growth with the round trip, and its upper bound. */
const SHORT_LINE_SIZE = 128;
const SIZE_PER_MS = 5;
const MOST_SIZE = 4096;
/** How long messages may queue up on the line, beyond the two round trips that TCP may hold them back. */
const QUEUEING_MS = 1000;
/** The first and smallest window if that time is limited. */
const PROMPT_SIZE = 2;
/** Under a message rate: how much of it a hiccup of the line may bunch up. */
const BUNCH_MS = 100;
/**
 * The window around QoS 2 doubles while it holds messages back. Up to the cautious size: after a short time in which
 * the queue has not shrunk, or a long one in which it has hardly. Beyond it: only while the queue grows, and soon
 * only for a queue in memory, which a stop would lose. On a short line never: there a busy machine is what is slow.
 */
const CAUTIOUS_SIZE = 5;
const SHORT_LINE_MS = 10;
const SHORT_MS = 1000;
const GROWING_MS = { memory: 2000, durable: 10_000 } as const;
const LONG_MS = 5000;
const GOOD_PROGRESS = 50;
const MOST_GATHER_MS = 100;
/** Acknowledgements needed to grow a halved window by one; doubles with each such close. */
const GROWTH_STEP = 500;
const MOST_GROWTH_STEP = 64_000;
/** After this connection age, a close is not attributed to the window. */
const SOON_MS = 10_000;
/** How long a close keeps the window from growing beyond its initial size. */
const WARY_MS = 600_000;
/** Time after a QoS 2 exchange in which the remote may still count it. */
const MIXED_MS = 10_000;

/** Pacing after lost messages, a second: the least, and the growth. */
const LEAST_PACE = 50;
const PACE_GROWTH = 1.02;
/** A quota that is still in force would have shown again by then. */
const PACE_MS = 60_000;
/** The part of a second's allowance that may go out at once. */
const BURST_PART = 0.02;

export interface WindowLimits {
  /** 0 = none, as for the others. */
  readonly maxInflight: number;
  readonly maxMessageRate: number;
  readonly maxByteRate: number;
}

export class SendWindow {
  /** Limit on unacknowledged messages. */
  size = INITIAL_SIZE;
  /** Whether a rate applies; if not, delayMs() and spend() need not be called. */
  paced = false;
  private readonly clock: Clock;
  private readonly mostQueueingMs: number | null;
  private readonly growingMs: number;
  private limits: WindowLimits = { maxInflight: 0, maxMessageRate: 0, maxByteRate: 0 };
  /** The limit of the remote or of the options; 0 = unknown. */
  private known = 0;
  private announced = false;
  /** What `size` grows to: the least of what the line carries and of the ceiling, which closes have lowered. */
  private target = INITIAL_SIZE;
  private ceiling = MOST_SIZE;
  private loweredMs = Number.NEGATIVE_INFINITY;
  /** The message being timed: when it was sent, how many were in flight with it, and how many of them still are. */
  private timedMs = 0;
  private timedCount = 0;
  private timedLeft = 0;
  /** The most messages in flight since the last timing ended. */
  private peak = 0;
  /** Time from PUBLISH to completion: the least on this connection, and the latest. */
  private leastMs = Number.POSITIVE_INFINITY;
  private latestMs = 0;
  /** Whether messages queue up on the line, and whether the window is full and waits for a quarter of it to be free. */
  private congested = false;
  private refilling = false;
  /** Whether the remote may discard silently, and if so, the size of the window around QoS 2. */
  private discards = true;
  private exchangeSize = 1;
  private lastQos: Qos = 1;
  /** The least time from a PUBLISH to its first answer, and when the only one in flight was sent (-1 = none is). */
  private roundTripMs = Number.POSITIVE_INFINITY;
  private singleMs = -1;
  /** Whether that limit has held a message back since the last tick, and since when in every tick. */
  private limiting = false;
  private limited: { readonly sinceMs: number; readonly queued: number } | null = null;
  private growthStep = GROWTH_STEP;
  private acknowledged = 0;
  private openedMs = 0;
  private exchangeMs = Number.NEGATIVE_INFINITY;
  private messages: TokenBucket | null = null;
  private bytes: TokenBucket | null = null;
  /** The rate found after losses; 0 = none. */
  private pace = 0;
  private lostMs = 0;
  /** Acknowledgements in the current second, and in the last one that had any. */
  private secondMs = 0;
  private thisSecond = 0;
  private lastSecond = 0;

  /**
   * @param durable whether the queue survives a stop
   * @param mostQueueingMs how long a packet may wait on the line, beyond a round trip; null = as long as is usual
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

  /** Whether another message must wait. A slow line is refilled in batches, which fill TCP's segments. */
  isFull(inflight: number): boolean {
    const { size } = this;
    const full = inflight >= (this.refilling ? size - (size >> 2) : size);
    this.refilling = full && this.congested;
    return full;
  }

  /**
   * Whether the window around QoS 2 has room for a new message. It counts every message in flight, so that each answer
   * causes a write: otherwise Nagle's algorithm at the remote would hold back the next answer.
   * @param unreleased QoS 2 messages whose PUBREL has not been sent
   */
  admits(qos: Qos, inflight: number, unreleased: number): boolean {
    if (this.known > 0 || (qos < 2 && this.lastQos < 2 && unreleased === 0)) return true;
    if (!this.discards) return inflight < INITIAL_SIZE;
    if (inflight < this.exchangeSize) return true;
    this.limiting = true;
    return false;
  }

  /** A PUBLISH of QoS 1 or 2 was sent. @param inflight with this one */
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
   * How long a commit for QoS 2 may wait for the PUBRECs that are still to come. The few exchanges of the window then
   * move in step and share their commits, so the wait does not repeat.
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

  /** Whether a remote that closed the connection now may have discarded QoS 1 messages that it acknowledged. */
  doubtful(unreleased: number): boolean {
    if (this.announced || this.exchangeMs === Number.NEGATIVE_INFINITY) return false;
    return unreleased > 0 || this.clock.mono() - this.exchangeMs < MIXED_MS;
  }

  /** The remote has closed the connection with these messages in flight, perhaps because they were too many. */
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

  /** A message has left the window without being acknowledged, so the count of the timed ones is void. */
  failed(): void {
    this.timedLeft = 0;
  }

  /** Widens the window around QoS 2 as far as it takes to send `queued` messages in half of the time left. */
  hurry(queued: number, leftMs: number): void {
    const eachMs = Math.max(this.latestMs, this.timedLeft > 0 ? this.clock.mono() - this.timedMs : 0);
    const needed = Math.ceil((2 * queued * eachMs) / Math.max(1, leftMs));
    this.exchangeSize = Math.max(this.exchangeSize, Math.min(INITIAL_SIZE, needed));
  }

  /** The remote has read several messages and acknowledged none of them, as one does that enforces a rate. */
  lost(inflight: number): void {
    const rate = this.pace > 0 ? this.pace : Math.max(this.lastSecond, this.thisSecond);
    // No quota explains the loss of a trickle.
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

  /** Called periodically while connected. @param queued messages not yet acknowledged */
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

  /** Widens the window around QoS 2 if the queue shrinks too slowly. Returns whether to start a new period. */
  private review(forMs: number, progress: number): boolean {
    const { exchangeSize } = this;
    const cautious = exchangeSize < CAUTIOUS_SIZE;
    const tooSlow = cautious
      ? forMs >= SHORT_MS && progress < (forMs >= LONG_MS ? GOOD_PROGRESS : 1)
      : forMs >= this.growingMs && -progress > exchangeSize && this.roundTripMs >= SHORT_LINE_MS;
    if (tooSlow) this.exchangeSize = Math.min(2 * exchangeSize, cautious ? CAUTIOUS_SIZE : INITIAL_SIZE);
    return tooSlow || (cautious ? forMs >= LONG_MS : progress > 0);
  }

  /** Sets the target from the time that the timed message took. The size of max_inflight is the user's choice. */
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

  /** The limit on queueing, unless the operator has set the window. */
  private get promptMs(): number | null {
    return this.limits.maxInflight === 0 ? this.mostQueueingMs : null;
  }

  /** The window that max_message_rate needs. With a larger one, a line that halts delivers too many in one second. */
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

  /** The burst is taken out of the rate, so that no single second exceeds it. */
  private bucket(perSecond: number): TokenBucket | null {
    if (perSecond === 0) return null;
    const burst = perSecond * BURST_PART;
    return new TokenBucket(perSecond - burst, this.clock.mono(), burst);
  }
}
