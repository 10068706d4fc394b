// Keep-alive for a remote broker connection: when to send PINGREQ and when to give up. Used by remote.ts, which polls
// once per tick and only sets flags in between, to keep the per-message cost low. Sources: MQTT 5.0 and 3.1.1 sections
// 3.1.2.10, 3.12.

export interface PulseOptions {
  /** 0 = no keep alive. */
  readonly keepAliveMs: number;
  /** Ping the remote after this long without an acknowledgement. */
  readonly progressMs: number;
  /** Timeout for any data after a ping. */
  readonly answerMs: number;
  readonly patience: Patience;
}

/** Fraction of the keep alive after which to ping, so that the packet arrives in time. */
const PART = 0.75;
const MAX_FACTOR = 32;

/**
 * Multiplies `answerMs`, across connections. On a slow link PINGREQ waits behind a large message, which a fixed timeout
 * would interrupt on every attempt.
 */
export interface Patience {
  factor: number;
}

export class Pulse {
  keepAliveMs: number;
  /** Since the last poll: data sent, data received, acknowledgement received. */
  spoke = false;
  heard = false;
  progress = false;
  private readonly options: PulseOptions;
  private spokeMs: number;
  private heardMs: number;
  private progressMs: number;
  /** When the outstanding ping was sent; -1 = none. */
  private askedMs = -1;

  constructor(options: PulseOptions, nowMs: number) {
    this.options = options;
    this.keepAliveMs = options.keepAliveMs;
    this.spokeMs = nowMs;
    this.heardMs = nowMs;
    this.progressMs = nowMs;
  }

  /** @param waits whether any sent message is unacknowledged */
  look(nowMs: number, waits: boolean): 'alive' | 'ask' | 'dead' {
    const { answerMs, patience } = this.options;
    if (!waits) patience.factor = 1;
    if (this.spoke) this.spokeMs = nowMs;
    if (this.heard) this.heardMs = nowMs;
    if (this.progress || !waits) this.progressMs = nowMs;
    const heard = this.heard;
    this.spoke = false;
    this.heard = false;
    this.progress = false;
    if (this.askedMs >= 0) {
      if (heard) this.askedMs = -1;
      else if (nowMs - this.askedMs < answerMs * patience.factor) return 'alive';
      else {
        if (waits) patience.factor = Math.min(MAX_FACTOR, patience.factor * 2);
        return 'dead';
      }
    }
    // Either side's silence counts [MQTT-3.1.2-20].
    const silentMs = nowMs - Math.min(this.spokeMs, this.heardMs);
    const due = this.keepAliveMs > 0 && silentMs >= this.keepAliveMs * PART;
    const stuck = waits && nowMs - this.progressMs >= this.options.progressMs;
    if (!due && !stuck) return 'alive';
    this.askedMs = nowMs;
    this.progressMs = nowMs;
    return 'ask';
  }
}
