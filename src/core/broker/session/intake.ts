// The read buffer shared by all connections of a broker. Each read is handled before the next, so connections need no
// buffer of their own and reads can be large. Made by the engines, used by reader.ts.
import { type CommonBuffer, HEAD_BYTES } from '../../base/bytes/partial-message.ts';

/** Large enough that a busy sender needs few reads and 16 KB packets are rarely split. */
const WHOLE_BYTES = 262_144;
/**
 * Read size while a bridge is subscribed. The event loop reads one socket up to 32 times in a row (libuv's uv__read),
 * and that burst must not overflow the queue of a healthy SP peer.
 */
const BRIDGED_BYTES = 65_536;

export class IntakeBuffer implements CommonBuffer {
  private readonly all: Buffer = Buffer.allocUnsafeSlow(WHOLE_BYTES);
  private readonly part: Buffer = this.all.subarray(0, BRIDGED_BYTES);
  readonly head: Buffer = this.all.subarray(0, HEAD_BYTES);
  /** Number of bridge subscriptions. */
  private bridged = 0;

  /** For packets of any length. */
  get whole(): Buffer {
    return this.bridged > 0 ? this.part : this.all;
  }

  /** A bridge has subscribed (1) or unsubscribed (-1). */
  bridge(change: 1 | -1): void {
    this.bridged += change;
  }
}
