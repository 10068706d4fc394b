// broker.coalesce: pauses the event loop between rounds of reads, so that one wake-up serves several devices. A pause
// delays everything, so it is taken only while all of this held for the last period, which is ten times the latency:
// - messages came in small reads, at least two for each pause;
// - no peer waited for answers, which shows as two requests in a period with output to that peer between them;
// - next to nothing else woke the loop: a REST, SP or proxy client, or a commit, may be somebody who waits.
// A wrong guess that somebody waits only costs the saving. Source: libuv's uv_metrics_info.
import { performance } from 'node:perf_hooks';

/** A peer that takes longer than this many pauses to come back loses a twentieth of its time, on average. */
const PAUSES_IN_PERIOD = 10;
/** Fewer messages in a period than this do not pay for its pauses. */
const FEWEST_REQUESTS = 2 * PAUSES_IN_PERIOD;
/** Other wake-ups allowed in a period: the collector and a commit. */
const MOST_OTHERS = 2;
/** A full TLS record. Its sender is limited by buffers, which a pause would fill. */
const BULK_BYTES = 16_384;

/** An event loop that may be blocked. */
export interface PausableLoop {
  /** I/O events handled before the current round. */
  events(): number;
  sleep(ms: number): void;
}

/** What is remembered of each peer. */
export interface Requester {
  requestedMs: number;
  /** Has been sent anything since then. */
  answered: boolean;
}

export function processLoop(): PausableLoop {
  const never = new Int32Array(new SharedArrayBuffer(4));
  const { nodeTiming } = performance;
  // Node.js 21 and 22.0 to 22.7 do not count events. No round ever ends there, so there is no pause.
  return { events: () => nodeTiming.uvMetricsInfo?.events ?? 0, sleep: (ms) => void Atomics.wait(never, 0, 0, ms) };
}

export class Coalescer {
  /** The longest pause; 0 = none. */
  latencyMs = 0;
  /** The sum of all pauses. */
  pausedMs = 0;
  private readonly loop: PausableLoop;
  private readonly mono: () => number;
  private pausing = false;
  /** Its first read, and loop.events() in it. */
  private readonly round = { beganMs: 0, events: -1 };
  private period = { beganMs: 0, events: 0, reads: 0, requests: 0, urgent: false };
  private lastPeer: Requester | null = null;

  constructor(loop: PausableLoop, mono: () => number) {
    this.loop = loop;
    this.mono = mono;
  }

  /**
   * Notes a read that began at `beganMs`. Returns whether pause() is to end this round.
   * @param requests its messages; without any, 1 if it led to output to `peer`, and 0 for mere acknowledgements
   */
  read(peer: Requester, bytes: number, beganMs: number, requests: number): boolean {
    if (this.latencyMs === 0) return false;
    const events = this.loop.events();
    if (events !== this.round.events) this.beginRound(beganMs, events);
    const { period } = this;
    // TLS records and WebSocket frames of one event arrive one by one.
    if (peer !== this.lastPeer) period.reads++;
    this.lastPeer = peer;
    if (bytes >= BULK_BYTES) period.urgent = true;
    if (requests > 0) {
      period.requests += requests;
      if (peer.answered && beganMs - peer.requestedMs < this.latencyMs * PAUSES_IN_PERIOD) period.urgent = true;
      peer.requestedMs = beganMs;
      peer.answered = false;
    }
    return this.pausing && !period.urgent;
  }

  /** Sleeps for what the round has left of the latency. Call it once the round's output is written. */
  pause(): void {
    const nowMs = this.mono();
    const leftMs = this.round.beganMs + this.latencyMs - nowMs;
    if (!this.pausing || this.period.urgent || leftMs <= 0) return;
    this.loop.sleep(leftMs);
    this.pausedMs += this.mono() - nowMs;
  }

  private beginRound(nowMs: number, events: number): void {
    const { round, period } = this;
    round.beganMs = nowMs;
    round.events = events;
    this.lastPeer = null;
    const periods = (nowMs - period.beganMs) / (this.latencyMs * PAUSES_IN_PERIOD);
    if (periods < 1) return;
    const others = events - period.events - period.reads;
    this.pausing = !period.urgent && period.requests >= FEWEST_REQUESTS * periods && others <= MOST_OTHERS * periods;
    this.period = { beganMs: nowMs, events, reads: 0, requests: 0, urgent: false };
  }
}
