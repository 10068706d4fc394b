// What a remote broker has shown that it takes. Before 5.0 it cannot announce its limits, and closes the connection on
// a message that exceeds one. A feature that it has never acknowledged is then the likely cause.
import type { RemoteMessage } from '../line/connection.ts';
import { SIZE_ADVICE } from '../line/size-suspicion.ts';
import type { MqttBridgeOptions } from '../options.ts';

/** No broker is suspected of a limit below this. */
const SMALL_BYTES = 1024;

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
