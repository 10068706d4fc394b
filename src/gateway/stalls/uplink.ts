// How long an MQTT bridge may rightly deliver nothing. Bytes leave unseen through the kernel, a tunnel or a modem, so
// they get the time that a very slow line needs. The bridge reports a silent or failing remote sooner by itself.

import type { Queue } from '../../core/queue/queue.ts';
import type { MqttBridgeOptions } from '../../features/uplinks/options.ts';

/** 8 kbit/s. */
const SLOWEST_BYTES_PER_MS = 1;

export class UplinkTimeout {
  private last = { delivered: 0, bytesOut: 0 };
  /** The latest deliveries. A rate limit makes the next message wait for them, and QoS 0 may still be on the line. */
  private latest = { count: 1, bytes: 0 };

  /** Call at every look. Returns milliseconds. */
  next(
    { totals: { delivered, bytesOut }, depthBytes, bytes }: Pick<Queue, 'totals' | 'depthBytes' | 'bytes'>,
    { ackTimeoutMs = 0, batch, maxByteRate }: Partial<MqttBridgeOptions>,
  ): number {
    const { last } = this;
    if (delivered > last.delivered)
      this.latest = { count: delivered - last.delivered, bytes: bytesOut - last.bytesOut };
    this.last = { delivered, bytesOut };
    const flightBytes = depthBytes - bytes;
    const lineMs = (flightBytes + this.latest.bytes / this.latest.count) / SLOWEST_BYTES_PER_MS;
    const rateMs = maxByteRate ? (1000 * (flightBytes + this.latest.bytes)) / maxByteRate : 0;
    return ackTimeoutMs + (batch?.maxDelayMs ?? 0) + Math.max(lineMs, rateMs);
  }
}
