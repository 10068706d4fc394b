// Ordered queue of one bridge's frames while its peers are offline or slow. Used by out.ts only when a frame cannot be
// sent immediately, or others are already queued. Knows the socket and the spool, not the broker.
//
//   waiting -> socket -> done                    in-memory frames; the publishers' acknowledgements wait too
//   waiting -> socket -> left -> done            spooled frames: kept until a peer's transport has them
//                  \-> lost -> waiting           every peer it was queued for disconnected first
//
// Dropped frames are counted by rule and reason.
import type { Clock, Timer } from '../../base/clock.ts';
import { Fifo } from '../../base/queue.ts';
import type { Hold } from '../../mqtt/message.ts';
import type { Receipt, SpSocket } from '../../sp/sp.ts';
import type { RuleCounters } from '../counters.ts';
import { type Spool, type SpooledFrame, spoolCost } from './spool.ts';

/** Poll interval for receipts of spooled frames; a crash within it causes a resend. */
const LOOK_MS = 20;
/**
 * The spool frees frames only from the front, so one that a stalled peer holds keeps all later ones. It waits again
 * when this many bytes have overtaken it.
 */
const OVERTAKEN_BYTES = 16 << 20;
const NO_BYTES = new Uint8Array(0);

interface Waiting {
  readonly frame: Buffer;
  readonly payloadBytes: number;
  readonly counters: RuleCounters;
  readonly hold: Hold | null;
  readonly spooled: SpooledFrame | null;
}

interface Handed {
  readonly waiting: Waiting;
  readonly receipt: Receipt;
  /** The `doneBytes` of the spool beyond which the peer counts as stalled. */
  readonly stalledAt: number;
}

export interface BacklogOptions {
  readonly clock: Clock;
  readonly spool: Spool;
  /** True if no peer is connected. */
  readonly away: () => boolean;
  /** Counters by rule index, for frames left by a previous worker or process. */
  readonly countersOf: (rule: number) => RuleCounters;
}

export class FrameBacklog {
  /** Memory used by the frames that are not spooled. */
  bytes = 0;
  /** Keep frames while no peer is connected; otherwise drop them, as a pub socket does. */
  keeps = false;
  /** Set if the socket drops frames for a full peer queue; frames then wait here until there is room. */
  paced = false;
  /** Whether the publisher of a frame in memory waits until a peer's transport has it, not only the peer's queue. */
  confirms = false;
  socket: SpSocket | null = null;
  private readonly options: BacklogOptions;
  private readonly waiting = new Fifo<Waiting>();
  private handed: Handed[] = [];
  /** Spooled frames among `waiting`. */
  private spooledCount = 0;
  /** Sequence number of the first frame this backlog spooled; -1 = none yet. */
  private firstSequence = -1;
  private timer: Timer | null = null;
  private soon = false;
  private emptied: (() => void) | null = null;
  private draining = false;

  constructor(options: BacklogOptions) {
    this.options = options;
  }

  /** Queues frames spooled by a previous worker or process ahead of the new ones. */
  adopt(): void {
    const { spool, countersOf } = this.options;
    const left: SpooledFrame[] = [];
    for (const frame of spool.pending()) {
      if (this.firstSequence >= 0 && frame.sequence >= this.firstSequence) break;
      left.push(frame);
    }
    for (const frame of left.reverse()) this.waiting.unshift(waitingOf(frame, countersOf(frame.rule)));
    this.spooledCount += left.length;
  }

  get length(): number {
    return this.waiting.length;
  }

  /** True if spooled frames are queued; later frames must then be spooled too. */
  get spooling(): boolean {
    return this.spooledCount > 0;
  }

  /** Spooled frames, including those in flight. */
  get spooledFrames(): number {
    return this.spooledCount + this.handed.filter(({ waiting }) => waiting.spooled !== null).length;
  }

  /** Queues a frame in memory; `hold` is released once it is handed to a peer. */
  keep(frame: Buffer, payloadBytes: number, counters: RuleCounters, hold: Hold | null): void {
    this.waiting.push({ frame, payloadBytes, counters, hold, spooled: null });
    this.bytes += spoolCost(frame.length);
  }

  /** Queues a spooled frame. */
  spooled(spooled: SpooledFrame, counters: RuleCounters): void {
    if (this.firstSequence < 0) this.firstSequence = spooled.sequence;
    this.waiting.push(waitingOf(spooled, counters));
    this.spooledCount++;
  }

  /** Evicts the oldest spooled frames until `bytes` more fit within `bound`. Returns false if impossible. */
  makeRoom(bytes: number, bound: number): boolean {
    const { spool } = this.options;
    if (bytes > bound) return false;
    for (let left = this.waiting.length; left > 0 && spool.bytes + bytes > bound; left--) {
      const oldest = this.waiting.shift();
      if (oldest === undefined) break;
      // Stop at an in-memory frame: the remaining frames must stay in the order accepted.
      if (oldest.spooled === null) {
        this.waiting.unshift(oldest);
        return false;
      }
      this.spooledCount--;
      oldest.counters.drop('overflow');
      spool.done(oldest.spooled);
    }
    return spool.bytes + bytes <= bound;
  }

  /** Sends as much as possible. Called when a peer connects or has room. */
  drain(): void {
    // A done() callback may enqueue more frames; they wait for the current pass.
    if (this.draining) return;
    this.draining = true;
    for (let next = this.waiting.peek(); next !== undefined; next = this.waiting.peek()) {
      if (this.options.away()) {
        if (this.keeps || next.spooled !== null) break;
        this.take(next).counters.drop('no-peer');
        next.hold?.done();
      } else if (!this.send(next)) break;
    }
    this.draining = false;
    if (this.waiting.length === 0) this.emptied?.();
  }

  /** Resolves when the queue is empty, or after `deadlineMs`. */
  async emptiedWithin(deadlineMs: number): Promise<void> {
    if (this.waiting.length === 0 || this.options.away() || deadlineMs <= 0) return;
    await new Promise<void>((resolve) => {
      const timer = this.options.clock.after(deadlineMs, resolve);
      this.emptied = () => {
        timer.cancel();
        resolve();
      };
    });
    this.emptied = null;
  }

  /** Drops in-memory frames and fails their holds with `reasonCode`; unsent spooled frames stay in the spool. */
  stop(reasonCode: number): void {
    this.look();
    this.timer?.cancel();
    this.timer = null;
    for (const { waiting } of this.handed.reverse()) this.waiting.unshift(waiting);
    for (let next = this.waiting.shift(); next !== undefined; next = this.waiting.shift()) {
      if (next.spooled !== null) continue;
      next.counters.drop('stopped');
      next.hold?.done(reasonCode);
    }
    this.spooledCount = 0;
    this.bytes = 0;
    this.handed = [];
    this.socket = null;
  }

  // ---- inside

  private send(next: Waiting): boolean {
    const { socket } = this;
    const { frame, counters, payloadBytes } = next;
    if (socket === null || (this.paced && !socket.ready(frame.length))) return false;
    if (!socket.send(NO_BYTES, frame, 0, frame.length)) return false;
    this.take(next);
    counters.forwarded.value++;
    counters.bytes.value += payloadBytes;
    if (next.spooled !== null || (this.confirms && next.hold !== null)) this.handedOver(next, socket);
    else next.hold?.done();
    return true;
  }

  private take(next: Waiting): Waiting {
    this.waiting.shift();
    if (next.spooled === null) this.bytes -= spoolCost(next.frame.length);
    else this.spooledCount--;
    return next;
  }

  private handedOver(waiting: Waiting, socket: SpSocket): void {
    const { doneBytes, bytes } = this.options.spool;
    this.handed.push({ waiting, receipt: socket.receipt(), stalledAt: doneBytes + bytes + OVERTAKEN_BYTES });
    if (this.soon) return;
    // If the connection takes the frame at the end of this turn, the journal never has to write it.
    this.soon = true;
    setImmediate(() => {
      this.soon = false;
      this.look();
    });
  }

  private lookLater(): void {
    this.timer ??= this.options.clock.after(LOOK_MS, () => {
      this.timer = null;
      this.look();
    });
  }

  /** Checks the receipts of spooled frames. Frames lost with their peers are requeued at the front. */
  private look(): void {
    const still: Handed[] = [];
    const lost: Waiting[] = [];
    const confirmed: Hold[] = [];
    for (const one of this.handed) {
      const state = one.receipt.state();
      const { spooled, hold } = one.waiting;
      const stalled = this.options.spool.doneBytes > one.stalledAt;
      if (state === 'waiting' && !stalled) still.push(one);
      else if (state !== 'taken') lost.push(one.waiting);
      else if (spooled !== null) this.options.spool.done(spooled);
      else if (hold !== null) confirmed.push(hold);
    }
    this.handed = still;
    for (const waiting of lost.reverse()) {
      this.waiting.unshift(waiting);
      if (waiting.spooled === null) this.bytes += spoolCost(waiting.frame.length);
      else this.spooledCount++;
    }
    for (const hold of confirmed) hold.done();
    if (lost.length > 0) this.drain();
    if (this.handed.length > 0) this.lookLater();
  }
}

function waitingOf(spooled: SpooledFrame, counters: RuleCounters): Waiting {
  const { frame, payloadBytes } = spooled;
  return { frame, payloadBytes, counters, hold: null, spooled };
}
