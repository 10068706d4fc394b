// The connection of one pipe from its greeting to its close, and every way in which it can end.
//
//   greeting --greeted--> up --finish()--> ending (pipe-ending.ts)
//       '------------------'------------------'--the connection closes--> closed
//
// A close takes a while. From the moment when it is certain, in any state, the pipe has a `reason`. Invariants:
//   1. A pipe with a reason delivers no more messages, except the answers that an orderly end waits for.
//   2. The pipe stops being a peer as soon as writes would be lost, so that messages wait or go to others.
//   3. The receipts are decided while the kernel can still be asked.
import type { Timer } from '../base/clock.ts';
import type { CloseReason } from '../transport/transport.ts';
import { type EndingContext, type EndingPipe, PipeEnding } from './pipe-ending.ts';
import type { Receipts } from './receipts.ts';

/** How long after a peer's end of output its reset may follow, which tells that it left data unread. */
const RESET_MS = 100;

/** See Pipe. */
interface LivingPipe extends EndingPipe {
  hurry(bytes: number): void;
  sendRest(): void;
  flushWriter(): void;
  clearBacklog(): number;
  releaseBuffers(): void;
  countDrops(count: number): void;
}

/** What the socket learns of the life of its pipes. */
export interface LifeEvents<P> {
  pipeUp(pipe: P): void;
  /**
   * The pipe takes no more messages, although its connection may take a while to close. May be called again.
   * @param unsent the messages that it has dropped for that
   */
  pipeLeft(pipe: P, reason: string, unsent: number): void;
  /** The pipe has closed, from any state, or has been set aside. In that case it is called again at the close. */
  pipeDown(pipe: P, reason: string): void;
  pipeRefused(pipe: P, reason: string, size?: number, hint?: string): void;
  pipeOversize(pipe: P, word: number | null): void;
  handlerFailed(pipe: P, error: unknown): void;
}

interface LifeContext<P> extends EndingContext {
  readonly owner: LifeEvents<P>;
}

export class PipeLife<P extends LivingPipe> {
  state: 'greeting' | 'up' | 'ending' | 'closed' = 'greeting';
  /** Set by finish(). */
  ending: PipeEnding | null = null;
  private reason: string | null = null;
  private readonly pipe: P;
  private readonly receipts: Receipts;
  private readonly context: LifeContext<P>;
  private resetTimer: Timer | null = null;

  constructor(pipe: P, receipts: Receipts, context: LifeContext<P>) {
    this.pipe = pipe;
    this.receipts = receipts;
    this.context = context;
  }

  /** Whether incoming messages are still delivered. */
  get receiving(): boolean {
    return (this.state === 'up' && this.reason === null) || this.ending?.hearsAnswers === true;
  }

  start(): void {
    const { connection } = this.pipe;
    connection.onClose((reason) => this.closed(reason));
    connection.onEnd(() => this.peerEnded());
  }

  greeted(): void {
    this.state = 'up';
    this.context.owner.pipeUp(this.pipe);
  }

  /** Drains the backlog, then ends the connection. The socket destroys it after `graceMs`. */
  finish(graceMs: number): void {
    const { pipe } = this;
    if (this.state === 'greeting') this.destroy('stopped');
    if (this.state !== 'up') return;
    pipe.hurry(Number.POSITIVE_INFINITY);
    this.ending = new PipeEnding(pipe, this.context, graceMs);
    this.state = 'ending';
    this.reason = 'stopped';
    pipe.sendRest();
  }

  /** Closes at once. */
  destroy(reason: string): void {
    if (this.state === 'closed') return;
    this.reason ??= reason;
    this.receipts.settled();
    const { mustReset, connection } = this.pipe;
    const discarded = mustReset ? this.receipts.takeUntracked() : this.receipts.takeUnwritten();
    connection.destroy(mustReset);
    this.leave(this.reason, discarded);
  }

  /** Gives up a peer whose machine no longer answers, but leaves its connection open. */
  setAside(): void {
    this.reason ??= 'the peer no longer answers';
    this.receipts.close(false);
    this.leave(this.reason);
    this.context.owner.pipeDown(this.pipe, this.reason);
  }

  /** Closes the peer for invalid input. */
  refuse(reason: string, size?: number, hint?: string): void {
    if (this.state === 'closed' || (this.reason !== null && !this.receiving)) return;
    this.reason = hint === undefined ? reason : `${reason}: ${hint}`;
    this.context.owner.pipeRefused(this.pipe, reason, size, hint);
    // Our own greeting may not have left yet, and the peer needs it to name the mistake too.
    if (reason === 'wrong-protocol') this.pipe.connection.end(RESET_MS);
    else this.destroy(reason);
  }

  /** Closes the peer because the handler of its message has thrown. */
  fail(error: unknown): void {
    this.context.owner.handlerFailed(this.pipe, error);
    this.destroy('internal-error');
  }

  /** The transport has taken bytes. @param error set if they were lost with the connection */
  took(bytes: number, error: unknown): void {
    if (error !== undefined && error !== null) {
      this.receipts.close(false);
      this.leave('a write failed', this.receipts.takeUntracked());
      return;
    }
    // After a local close, bytes count as taken only during a graceful finish().
    if (this.state !== 'closed' && (this.reason === null || this.state === 'ending')) this.receipts.took(bytes);
  }

  /** SP has no half close: what has been written still goes out, but nothing more. */
  private peerEnded(): void {
    this.reason ??= 'closed by peer';
    this.pipe.flushWriter();
    if (this.receipts.peerEnded() && this.ending?.hasEndedOutput !== true)
      this.resetTimer = this.context.clock.after(RESET_MS, () => this.end());
    else this.end();
    this.leave(this.reason);
  }

  private end(): void {
    const { connection } = this.pipe;
    if (connection.discarded?.() === true) this.receipts.close(false);
    connection.end();
  }

  /** @param discarded frames that the kernel gives up */
  private leave(reason: string, discarded = 0): void {
    const { pipe } = this;
    this.ending?.cancel();
    const lost = pipe.clearBacklog() + discarded;
    if (lost > 0) pipe.countDrops(lost);
    this.context.owner.pipeLeft(pipe, reason, lost);
  }

  private closed({ error, by }: CloseReason): void {
    const { pipe, context } = this;
    const reason = this.reason ?? error ?? `closed by ${by}`;
    this.resetTimer?.cancel();
    this.receipts.close(by !== 'error');
    if (error === 'ws-too-large') context.owner.pipeOversize(pipe, null);
    this.state = 'closed';
    pipe.releaseBuffers();
    this.leave(reason, by === 'error' ? this.receipts.takeUntracked() : 0);
    context.owner.pipeDown(pipe, reason);
  }
}
