// Sends SUBACK and UNSUBACK (MQTT 5.0 and 3.1.1 sections 3.9 and 3.11). One per client, made by served.ts. Changes to a
// durable session are acknowledged once stored; if that fails, they are rolled back and the failure is reported.
import { encodeSuback, encodeUnsuback } from '../../../mqtt/codec/subscribe.ts';
import { Hold } from '../../../mqtt/message.ts';
import type { UnsubscribePacket, Version } from '../../../mqtt/packet.ts';
import { SUBACK, UNSUBACK } from '../../../mqtt/packet-type.ts';
import type { Properties } from '../../../mqtt/property.ts';
import { QUOTA_EXCEEDED, reasonText } from '../../../mqtt/reason.ts';
import type { ClientPolicy } from '../../policy/policy.ts';
import type { Core } from '../session.ts';
import type { Session } from '../state.ts';
import { type Subscribed, type Unsubscribed, unsubscribe } from './subscribe.ts';

/** The connection to respond to; it may have closed by then. */
export interface SubackReceiver {
  isOpen(): boolean;
  send(packet: Buffer): void;
  disconnect(reasonCode: number, why: string): void;
}

export class SubscriptionAnswers {
  private readonly core: Core;
  private readonly session: Session;
  private readonly version: Version;
  private readonly client: SubackReceiver;
  private readonly reasonStrings: boolean;

  /** @param reasonStrings whether the client accepts reason strings */
  constructor(core: Core, session: Session, version: Version, client: SubackReceiver, reasonStrings: boolean) {
    this.core = core;
    this.session = session;
    this.version = version;
    this.client = client;
    this.reasonStrings = reasonStrings;
  }

  /** Acknowledges a SUBSCRIBE, then sends the new subscriptions' retained messages. */
  granted(packetId: number, granted: Subscribed): void {
    if (!granted.stored) {
      this.suback(packetId, granted);
      return;
    }
    const { session } = this;
    session.unsettled++;
    const hold = new Hold();
    this.core.journal.barrierAll(hold);
    hold.whenDone((code) => {
      session.unsettled--;
      // Grant only what would survive a restart.
      if (code >= 0x80) granted.takeBack();
      this.suback(packetId, granted);
    });
  }

  /** Handles and acknowledges an UNSUBSCRIBE; returns a promise if that takes several turns. */
  end(packet: UnsubscribePacket, policy: ClientPolicy | null): Promise<void> | null {
    const { packetId } = packet;
    const result = unsubscribe(this.core, this.session, packet, () => this.client.isOpen(), policy);
    if (!(result instanceof Promise)) {
      this.ended(packetId, result);
      return null;
    }
    return result.then((ended) => {
      if (ended !== null) this.ended(packetId, ended);
    });
  }

  private ended(packetId: number, { reasonCodes, stored, takeBack }: Unsubscribed): void {
    if (!stored) {
      this.unsuback(packetId, reasonCodes);
      return;
    }
    const hold = new Hold();
    this.core.journal.barrierAll(hold);
    hold.whenDone((code) => {
      if (code >= 0x80) {
        takeBack();
        // Before 5.0 an UNSUBACK cannot say that it failed.
        if (this.version < 5) {
          if (this.client.isOpen())
            this.client.disconnect(QUOTA_EXCEEDED, 'the removal of a subscription could not be stored');
          return;
        }
      }
      this.unsuback(packetId, reasonCodes);
    });
  }

  private suback(packetId: number, { reasonCodes, afterAnswer }: Subscribed): void {
    const properties = this.explain(reasonCodes);
    this.client.send(encodeSuback(this.version, { type: SUBACK, packetId, reasonCodes, properties }));
    if (this.client.isOpen()) afterAnswer();
  }

  private unsuback(packetId: number, reasonCodes: number[]): void {
    const properties = this.explain(reasonCodes);
    this.client.send(encodeUnsuback(this.version, { type: UNSUBACK, packetId, reasonCodes, properties }));
  }

  /** A reason string for the first failure, where the client wants one and it fits [MQTT-3.1.2-29]. */
  private explain(reasonCodes: readonly number[]): Properties | null {
    const failure = this.reasonStrings ? reasonCodes.find((code) => code >= 0x80) : undefined;
    return failure === undefined ? null : { reasonString: reasonText(failure) };
  }
}
