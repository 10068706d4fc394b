// What a remote broker has shown that it takes. Before 5.0 it cannot announce its limits, and closes the connection on
// a message that exceeds one. A feature that it has never acknowledged is then the likely cause.
import type { RemoteMessage } from './connection.ts';
import type { MqttBridgeOptions } from './options.ts';

/** No broker is suspected of a limit below this. */
const SMALL_BYTES = 1024;
const SIZE_ADVICE = 'if it limits the size of messages, set max_packet_size';
const SUSPICION_MS = 60_000;

export class ProvenFeatures {
  qos2 = false;
  private retain = false;
  private largestBytes = 0;

  accepted({ retain, qos, payloadStart, payloadEnd }: RemoteMessage): void {
    this.retain ||= retain;
    this.qos2 ||= qos === 2;
    this.largestBytes = Math.max(this.largestBytes, payloadEnd - payloadStart);
  }

  /** Names the keys that would avoid the unproven features of a message; null if it has none. */
  adviceOn(
    { retain, qos, payloadStart, payloadEnd }: RemoteMessage,
    options: Pick<MqttBridgeOptions, 'maxQos' | 'retainAvailable' | 'channel'>,
  ): string | null {
    const advice: string[] = [];
    // The bridge of a site may not turn it off as a whole.
    const withoutRetain = options.channel === undefined ? 'retain_available = false' : 'retain = false in its rule';
    if (retain && options.retainAvailable && !this.retain)
      advice.push(`if it does not support RETAIN, set ${withoutRetain}`);
    if (qos === 2 && options.maxQos === 2 && !this.qos2) advice.push('if it does not support QoS 2, set max_qos = 1');
    if (payloadEnd - payloadStart > Math.max(SMALL_BYTES, 2 * this.largestBytes)) advice.push(SIZE_ADVICE);
    return advice.length === 0 ? null : advice.join('; ');
  }
}

/** The same for large messages of QoS 0. They are never sent again, so only the bridge's error can name them. */
export class SizeSuspicion {
  private provenBytes = 0;
  /** The largest packet above that which is on its way, and where it ended in the output. */
  private unread: { readonly bytes: number; readonly position: number } | null = null;
  /** The latest close under such a packet. */
  private latest: { readonly advice: string; readonly untilMs: number; readonly repeated: boolean } | null = null;

  sent(bytes: number, position: number): void {
    if (bytes > (this.unread?.bytes ?? this.provenBytes)) this.unread = { bytes, position };
  }

  confirmed(position: number): void {
    if (this.unread === null || position < this.unread.position) return;
    this.provenBytes = this.unread.bytes;
    this.unread = this.latest = null;
  }

  /** A connection has ended. Returns what to add to the reason. */
  ended(closed: boolean, nowMs: number): string {
    const { unread, latest } = this;
    this.unread = null;
    if (!closed || unread === null) return '';
    const advice = ` after a QoS 0 message of ${unread.bytes} bytes; ${SIZE_ADVICE}`;
    this.latest = { advice, untilMs: nowMs + SUSPICION_MS, repeated: latest !== null };
    return advice;
  }

  /** The error of a bridge that has reconnected since; null unless such closes repeat. */
  problem(nowMs: number): string | null {
    const { latest } = this;
    const applies = latest?.repeated === true && nowMs < latest.untilMs;
    return applies ? `the remote broker closes the connection${latest.advice}` : null;
  }
}
