// Acknowledges a remote broker's QoS 1 and 2 messages once they are accepted locally. Keeps arrival order
// [MQTT-4.6.0-2] [MQTT-4.6.0-3]. Used by remote.ts. Pauses reading while too many are pending.
import { InOrder, type Settled } from '../../base/in-order.ts';
import type { Writer } from '../../base/writer.ts';
import { ACK_BYTES, encodeAck, writeAck } from '../../mqtt/codec/ack.ts';
import type { Hold } from '../../mqtt/message.ts';
import type { AckPacket, Version } from '../../mqtt/packet.ts';

/** A pause without progress for this long may be a deadlock. */
const STALL_MS = 1000;
/** A remote with more unacknowledged messages than this has reused a packet id. */
const PACKET_IDS = 65_535;

interface Pending extends Settled {
  readonly type: AckPacket['type'];
  readonly packetId: number;
  readonly reasonCode: number;
}

export interface AcksOptions {
  readonly version: Version;
  /** Limit on pending acknowledgements; 0 = none. */
  readonly most: number;
  /** Pauses (true) or resumes (false) reading. */
  readonly pause: (paused: boolean) => void;
  /**
   * Called when a message was not stored. It must not be acknowledged, so that the remote keeps it. `refused`: a
   * receiver rejected it; otherwise it is in memory and will be stored when possible.
   */
  readonly unkept: (packetId: number, reasonCode: number, refused: boolean) => void;
}

export class RemoteAcks {
  paused = false;
  /** Reading goes on beyond the limit; see look(). */
  private overdrawn = false;
  /** Since when a pause has kept publishers waiting without any progress; -1 = it does not. */
  private stalledMs = -1;
  private readonly writer: Writer;
  private readonly options: AcksOptions;
  private readonly pending = new InOrder<Pending>(({ type, packetId, reasonCode }) =>
    this.write(type, packetId, reasonCode),
  );

  constructor(writer: Writer, options: AcksOptions) {
    this.writer = writer;
    this.options = options;
  }

  /** Messages not yet acknowledged. */
  get length(): number {
    return this.pending.length;
  }

  /** Acknowledges once `hold` is done and all earlier messages are acknowledged. */
  answer(type: AckPacket['type'], packetId: number, reasonCode: number, hold: Hold | null): void {
    if (hold === null && this.pending.length === 0) {
      this.write(type, packetId, reasonCode);
      return;
    }
    const pending: Pending = { type, packetId, reasonCode, settled: hold === null };
    this.pending.push(pending);
    hold?.whenDone((code) => {
      if (code >= 0x80) {
        this.options.unkept(packetId, code, hold.refused);
        return;
      }
      this.pending.settle(pending);
      this.stalledMs = -1;
      if (this.pending.length * 2 <= this.options.most) this.pause(false);
    });
    const { most, version } = this.options;
    // A 5.0 remote stops at the Receive Maximum by itself; its messages may be waiting for its own acknowledgements.
    const limit = version === 5 ? most + 1 : most;
    if (most > 0 && this.pending.length >= (this.overdrawn ? PACKET_IDS + 1 : limit)) this.pause(true);
  }

  /**
   * Breaks the deadlock of bridges that relay to each other: each waits for room in the other's queue, and neither
   * reads the acknowledgements that would make it. Called periodically.
   * @param awaited publishers wait for room in this bridge's queue
   */
  look(nowMs: number, awaited: boolean): void {
    if (!awaited) this.overdrawn = false;
    if (!awaited || !this.paused) this.stalledMs = -1;
    else if (this.stalledMs < 0) this.stalledMs = nowMs;
    else if (nowMs - this.stalledMs >= STALL_MS && this.pending.length <= PACKET_IDS) {
      this.overdrawn = true;
      this.pause(false);
    }
  }

  /** Sends the four-byte form immediately: PUBREL is not subject to this ordering. */
  send(type: AckPacket['type'], packetId: number): void {
    const { writer } = this;
    writer.reserve(ACK_BYTES);
    writeAck(writer.block, writer.at, type, packetId);
    writer.advance(ACK_BYTES);
  }

  /** Discards pending acknowledgements when the connection closes. */
  close(): void {
    this.pending.clear();
  }

  private pause(paused: boolean): void {
    if (this.paused === paused || this.writer.closed) return;
    this.paused = paused;
    this.options.pause(paused);
  }

  private write(type: AckPacket['type'], packetId: number, reasonCode: number): void {
    if (this.writer.closed) return;
    if (reasonCode === 0 || this.options.version < 5) this.send(type, packetId);
    else {
      const bytes = encodeAck(5, type, packetId, reasonCode);
      this.writer.append(bytes, 0, bytes.length);
    }
  }
}
