// Dispatches a client's packets once its split session is open. PUBLISH takes the fast path; pending output to the
// servers is flushed before other requests are written, to preserve order. Sources: MQTT 5.0 sections 3.1, 3.12, 3.14.
import { ProtocolError } from '../../../core/base/errors.ts';
import { ackPacketId } from '../../../core/mqtt/codec/ack.ts';
import type { Frame } from '../../../core/mqtt/codec/codec.ts';
import { checkFrame } from '../../../core/mqtt/codec/packet.ts';
import { decodeDisconnect, decodePing, encodePing } from '../../../core/mqtt/codec/session.ts';
import {
  CONNECT,
  DISCONNECT,
  PINGREQ,
  PINGRESP,
  PUBACK,
  PUBCOMP,
  PUBLISH,
  PUBREC,
  PUBREL,
  SUBSCRIBE,
  UNSUBSCRIBE,
} from '../../../core/mqtt/packet-type.ts';
import { DISCONNECT_WITH_WILL, PROTOCOL_ERROR } from '../../../core/mqtt/reason.ts';
import { copyOf } from './cutter.ts';
import { PacketDispatcher } from './dispatcher.ts';

export class ClientPackets extends PacketDispatcher {
  /** Throws ProtocolError on a packet that a client may not send. */
  take(bytes: Buffer, frame: Frame): void {
    checkFrame(this.ends.version, frame, 'client');
    switch (frame.type) {
      case PUBLISH:
        this.publishes.take(bytes, frame);
        return;
      case PUBACK:
      case PUBREC:
      case PUBCOMP:
        this.arrivals.acknowledged(bytes, frame);
        return;
      case PINGREQ:
        decodePing(frame);
        this.ends.toClient(encodePing(PINGRESP)); // [MQTT-3.12.4-1]
        return;
      default:
        this.ends.flushToServers();
        this.rare(bytes, frame);
    }
  }

  private rare(bytes: Buffer, frame: Frame): void {
    const { requests } = this;
    switch (frame.type) {
      case CONNECT:
        throw new ProtocolError(PROTOCOL_ERROR, 'CONNECT twice'); // [MQTT-3.1.0-2]
      case PUBREL:
        this.release(bytes, frame);
        return;
      case SUBSCRIBE:
        requests.subscribe(bytes, frame);
        return;
      case UNSUBSCRIBE:
        requests.unsubscribe(bytes, frame);
        return;
      case DISCONNECT:
        this.disconnect(bytes, frame);
        return;
      default:
        // AUTH goes only to the route's server.
        this.ends.leg(0)?.acknowledge(copyOf(bytes, frame));
    }
  }

  private release(bytes: Buffer, frame: Frame): void {
    const packetId = ackPacketId(bytes, frame);
    const leg = this.publishes.legOf(packetId);
    if (leg === null) this.requests.release(bytes, frame);
    else leg.release(packetId, copyOf(bytes, frame));
  }

  private disconnect(bytes: Buffer, frame: Frame): void {
    const { reasonCode } = decodeDisconnect(bytes, frame, this.ends.version, 'client');
    const withWill = reasonCode === DISCONNECT_WITH_WILL;
    this.ends.over(withWill ? 'closed by client with will' : 'closed by client', copyOf(bytes, frame));
  }
}
