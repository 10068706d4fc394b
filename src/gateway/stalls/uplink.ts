// The progress of an MQTT bridge. On a slow line, one message can take minutes, so bytes count too:
//  - They count while a connection gets further into the messages in flight than any before it. Pings, the reports of
//    a site and repeats therefore cannot hide a stall.
//  - What the operating system has taken leaves unseen. It gets the time that a very slow line needs, unless the remote
//    keeps answering pings, which travel behind it.
import type { MqttBridgeOptions, RemoteStatus } from '../../bridge/bridge.ts';
import type { Queue } from '../../queue/queue.ts';

/** Less than this between two looks is taken for pings and their answers. */
const CONTROL_BYTES = 100;
/** 8 kbit/s, and the send buffer of a socket on such a line. */
const SLOWEST_BYTES_PER_MS = 1;
const BUFFER_BYTES = 256 << 10;
/** The first answers may be to pings from before the messages. */
const MOST_ANSWERS = 2;

type WireCounts = Pick<RemoteStatus, 'connects' | 'sentBytes' | 'receivedBytes'>;

export class UplinkProgress {
  moved = 0;
  private last = { delivered: 0, bytesOut: 0, connects: 0, sentBytes: 0, receivedBytes: 0 };
  private flightBytes = 0;
  /** Of the latest deliveries, for which a rate limit makes the next message wait. */
  private deliveredBytes = 0;
  /** Since the latest delivery: the bytes that this connection has sent, and the most that any has. */
  private sentBytes = 0;
  private furthestBytes = 0;
  /** The answers to pings since then. */
  private answers = 0;

  update({ totals, depthBytes, bytes }: Pick<Queue, 'totals' | 'depthBytes' | 'bytes'>, wire: WireCounts): void {
    const { last } = this;
    const [sent, received] = [wire.sentBytes - last.sentBytes, wire.receivedBytes - last.receivedBytes];
    const hasDelivered = totals.delivered !== last.delivered;
    this.last = { ...wire, ...totals };
    this.flightBytes = depthBytes - bytes;
    if (hasDelivered) this.deliveredBytes = totals.bytesOut - last.bytesOut;
    if (hasDelivered || depthBytes === 0) this.furthestBytes = this.sentBytes = this.answers = 0;
    if (wire.connects !== last.connects) this.sentBytes = 0;
    if (sent >= CONTROL_BYTES) this.sentBytes = Math.min(this.sentBytes + sent, this.flightBytes);
    if (received > 0 && received < CONTROL_BYTES) this.answers++;
    // New messages to a remote that answers only pings are not progress.
    const isFurther =
      this.sentBytes > this.furthestBytes && (this.answers <= MOST_ANSWERS || this.sentBytes > BUFFER_BYTES);
    if (hasDelivered || isFurther) this.moved++;
    this.furthestBytes = Math.max(this.furthestBytes, this.sentBytes);
  }

  timeoutMs({ ackTimeoutMs = 0, batch, maxByteRate }: Partial<MqttBridgeOptions>): number {
    const lineMs = this.answers > MOST_ANSWERS ? 0 : Math.min(this.flightBytes, BUFFER_BYTES) / SLOWEST_BYTES_PER_MS;
    const rateMs = maxByteRate ? (1000 * Math.max(this.deliveredBytes, this.flightBytes)) / maxByteRate : 0;
    return ackTimeoutMs + (batch?.maxDelayMs ?? 0) + lineMs + rateMs;
  }
}
