// Back-pressure on a socket whose peers publish. Reading pauses while too many publishes await acknowledgement (a store
// commit) or the gateway is over its memory budget.
import type { Source } from '../../base/flow/flow.ts';
import type { LocalClient } from '../../broker/broker.ts';
import { type Hold, UNHURRIED } from '../../mqtt/message.ts';

/** Unacknowledged publishes (count and bytes) at which reading pauses; it resumes at half. */
const MOST_HELD = 4096;
const MOST_HELD_BYTES = 16 << 20;
/** Frames or bytes between checks of the memory budget. */
const LOOK_FRAMES = 64;
const LOOK_BYTES = 65_536;

export class SocketThrottle implements Source {
  private client: LocalClient | null = null;
  private socket: Source | null = null;
  private state: 'reading' | 'full' | 'ended' = 'reading';
  private blocked = false;
  private held = 0;
  private heldBytes = 0;
  private framesUntilLook = LOOK_FRAMES;
  private bytesUntilLook = LOOK_BYTES;

  attach(client: LocalClient | null, socket: Source): void {
    this.client = client;
    this.socket = socket;
  }

  pause(): void {
    this.socket?.pause();
  }

  /** Does not resume while paused for another reason than the memory budget. */
  resume(): void {
    if (this.state === 'reading' && !this.blocked) this.socket?.resume();
  }

  /** Stops reading while a message that was read has to wait. */
  block(on: boolean): void {
    this.blocked = on;
    if (on) this.pause();
    else this.resume();
  }

  /** Stops reading during a stop, or ends that pause. */
  quiet(on = true): void {
    this.state = on ? 'ended' : 'reading';
    if (on) this.pause();
    else this.resume();
  }

  /** Lets the socket read for good. */
  release(): void {
    this.socket?.resume();
    this.socket = null;
  }

  /** The socket has been stopped. */
  stop(): void {
    this.client?.relieved(this);
    this.client = null;
    this.socket = null;
  }

  /** Counts a frame. The socket is slowed down, like any client, while the gateway is over its memory budget. */
  count(bytes: number): void {
    this.framesUntilLook--;
    this.bytesUntilLook -= bytes;
    if (this.framesUntilLook > 0 && this.bytesUntilLook > 0) return;
    this.framesUntilLook = LOOK_FRAMES;
    this.bytesUntilLook = LOOK_BYTES;
    this.client?.relieve(this);
  }

  /** For the hold of the next publish, if no peer waits for an answer: it may be delayed while there is room. */
  get delayMs(): number {
    return this.held < MOST_HELD / 2 && this.heldBytes < MOST_HELD_BYTES / 2 ? UNHURRIED : 0;
  }

  /** Counts a publish of `bytes` until its hold is done, then calls `settled`. */
  track(hold: Hold, bytes: number, settled?: (reasonCode: number) => void): void {
    this.held++;
    this.heldBytes += bytes;
    hold.whenDone((reasonCode) => {
      this.released(bytes);
      settled?.(reasonCode);
    });
    if (this.state !== 'reading' || (this.held < MOST_HELD && this.heldBytes < MOST_HELD_BYTES)) return;
    this.state = 'full';
    this.pause();
  }

  private released(bytes: number): void {
    this.held--;
    this.heldBytes -= bytes;
    if (this.state !== 'full' || this.held > MOST_HELD / 2 || this.heldBytes > MOST_HELD_BYTES / 2) return;
    this.state = 'reading';
    this.resume();
  }
}
