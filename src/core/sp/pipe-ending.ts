// The orderly end of a pipe, once its queue is empty. A close looks the same whether or not the peer had read
// everything, if our output has ended before. So where reading counts and can be seen, the output stays open until the
// peer has caught up. Where it cannot be seen, the peer's own close is the only sign, and is awaited.
import type { Clock, Timer } from '../base/clock.ts';
import type { Connection } from '../transport/transport.ts';
import type { ProtocolRow } from './pattern.ts';
import type { Reachability } from './reachability.ts';
import type { SpOptions } from './sp.ts';

const POLL_MS = 10;

/** See Pipe. */
export interface EndingPipe {
  readonly connection: Connection;
  readonly dependsOnReading: boolean;
  readonly messagesSent: number;
  readonly queuedBytes: number;
  readonly paused: boolean;
  readonly mustReset: boolean;
  readonly reach: Pick<Reachability, 'check'>;
}

/** See PipeContext. */
export interface EndingContext {
  readonly row: ProtocolRow;
  readonly clock: Clock;
  readonly options: SpOptions;
}

export class PipeEnding {
  /** Set while a pair's peer works through our last frames, and with `readsToEndMs`. */
  hearsAnswers: boolean;
  hasEndedOutput = false;
  private readonly pipe: EndingPipe;
  private readonly clock: Clock;
  private readonly isPair: boolean;
  /** How long it reads after its output has ended; 0 if it only waits for answers. */
  private readonly readMs: number;
  private readonly graceMs: number;
  private timer: Timer | null = null;

  constructor(pipe: EndingPipe, { row, clock, options }: EndingContext, graceMs: number) {
    this.pipe = pipe;
    this.clock = clock;
    this.isPair = row.single;
    this.graceMs = graceMs;
    const awaitsClose = this.awaitsClose();
    const mayAnswer = row.receives && pipe.messagesSent > 0;
    const awaitsAnswers = awaitsClose && this.isPair && !pipe.paused;
    const { readsToEndMs = 0 } = options;
    this.readMs = awaitsAnswers && readsToEndMs > 0 ? graceMs : readsToEndMs;
    this.hearsAnswers = readsToEndMs > 0 || awaitsAnswers;
    pipe.connection.liftSendLimit?.(awaitsClose ? 'close' : mayAnswer ? 'messages' : 'nothing');
  }

  /** Whether the peer has yet to show, by its own close, that it has read everything. */
  awaitsClose(): boolean {
    const { dependsOnReading, messagesSent, connection } = this.pipe;
    const peer = dependsOnReading && messagesSent > 0 ? connection.peerState : undefined;
    // What the library of a pair has read is not safe yet.
    return peer?.hasClosed === false && (this.isPair || peer.unreadBytes() !== 0);
  }

  /** @param hasReceipts whether the sender would repeat what is lost */
  endOutput(hasReceipts: boolean): void {
    const { connection, dependsOnReading, queuedBytes } = this.pipe;
    if (this.timer !== null || this.hasEndedOutput) return;
    const unread = hasReceipts && dependsOnReading ? (connection.peerState?.unreadBytes() ?? null) : null;
    if (this.pipe.mustReset) this.pipe.reach.check();
    // Node.js cannot reset a connection whose output has ended.
    if (this.pipe.mustReset || (unread !== null && unread + queuedBytes > 0)) {
      // A peer that cannot get rid of its answers would stop reading.
      if (!this.hearsAnswers) connection.resume();
      this.timer = this.clock.after(POLL_MS, () => {
        this.timer = null;
        this.endOutput(hasReceipts);
      });
      return;
    }
    this.hasEndedOutput = true;
    // A WebSocket's peer sends no new answers after our Close frame, only what is already on its way.
    const { readMs, graceMs } = this;
    if (!this.hearsAnswers || (readMs === 0 && connection.kind.startsWith('ws'))) connection.end(graceMs);
    else {
      connection.shutdown();
      if (readMs > 0 && readMs < graceMs) this.timer = this.clock.after(readMs, () => connection.end(graceMs - readMs));
    }
  }

  /** The peer has left. */
  cancel(): void {
    this.hearsAnswers = false;
    this.timer?.cancel();
  }
}
