// Notices when the remote's Receive Maximum, and not the line, keeps a bridge from catching up. mosquitto allows 20
// messages for each round trip over MQTT 5, but has no such limit for QoS 1 over 3.1.1. Pure.
import type { RemoteWindow } from '../../../core/bridge/bridge.ts';

const PERIOD_MS = 1000;
/** From this size on, 3.1.1 would gain little (outgoing/window.ts). */
const LARGE_WINDOW = 128;
/** Below this round trip, a delay comes from a busy machine. */
const SHORT_LINE_MS = 10;
/** What delayed acknowledgements of TCP may add to a round trip. */
const TCP_DELAY_MS = 50;
/** The window is too small if the backlog grows in this many periods in a row, or needs BACKLOG_PERIODS to clear. */
const GROWING_PERIODS = 3;
const BACKLOG_PERIODS = 30;

/** What the sender has now, and what the remote has answered so far. */
export interface SenderCounts {
  readonly length: number;
  readonly inflight: number;
  /** Each stands for one round trip, so a message of QoS 2 has two. */
  readonly answerCount: number;
}

/** What a Receive Maximum allows on a line. A round trip below a millisecond counts as one. */
export function remoteWindow(receiveMaximum: number, measuredMs: number): RemoteWindow {
  const roundTripMs = Math.max(1, Math.round(measuredMs));
  return { receiveMaximum, roundTripMs, messagesPerSecond: Math.ceil((1000 * receiveMaximum) / roundTripMs) };
}

/** One for each connection. */
export class WindowWatch {
  readonly receiveMaximum: number;
  private period: { readonly sinceMs: number; readonly length: number; readonly answers: number } | null = null;
  /** Periods in a row in which the window was the limit and the backlog grew. */
  private growing = 0;
  private isFarBehind = false;
  /** The backlog when the window was last seen to make it grow; null once it has shrunk below that. */
  private grownTo: number | null = null;

  /** @param receiveMaximum what the remote announces over MQTT 5 */
  constructor(receiveMaximum: number) {
    this.receiveMaximum = receiveMaximum;
  }

  get isTooSmall(): boolean {
    return this.receiveMaximum < LARGE_WINDOW && (this.growing >= GROWING_PERIODS || this.isFarBehind);
  }

  get makesQueueGrow(): boolean {
    return this.grownTo !== null;
  }

  tick(nowMs: number, { length, inflight, answerCount }: SenderCounts, roundTripMs: number): void {
    const { period, receiveMaximum } = this;
    if (period !== null && nowMs - period.sinceMs < PERIOD_MS) return;
    this.period = { sinceMs: nowMs, length, answers: answerCount };
    if (period === null) return;
    const passed = answerCount - period.answers;
    // The time in which one window of messages has passed. A slow line or remote takes much more than a round trip.
    const windowMs = ((nowMs - period.sinceMs) * receiveMaximum) / passed;
    const isLong = Math.min(roundTripMs, windowMs) >= SHORT_LINE_MS;
    const limits = isLong && inflight >= receiveMaximum && windowMs <= 2 * roundTripMs + TCP_DELAY_MS;
    this.growing = limits && length > period.length ? this.growing + 1 : 0;
    this.isFarBehind = limits && length > BACKLOG_PERIODS * passed;
    if (this.growing >= GROWING_PERIODS) this.grownTo = period.length;
    else if (length < (this.grownTo ?? 0)) this.grownTo = null;
  }
}
