// Dispatches the packets from a split session's servers. Sources: MQTT 5.0 sections 3.2, 3.14, 3.15, 4.3.
import { ProtocolError } from '../../../core/base/errors.ts';
import { ackPacketId } from '../../../core/mqtt/codec/ack.ts';
import type { Frame } from '../../../core/mqtt/codec/codec.ts';
import { decodeDisconnect } from '../../../core/mqtt/codec/session.ts';
import {
  AUTH,
  DISCONNECT,
  PINGRESP,
  PUBACK,
  PUBCOMP,
  PUBLISH,
  PUBREC,
  PUBREL,
  SUBACK,
  UNSUBACK,
} from '../../../core/mqtt/packet-type.ts';
import { PROTOCOL_ERROR, SERVER_BUSY, SERVER_SHUTTING_DOWN } from '../../../core/mqtt/reason.ts';
import { copyOf } from './cutter.ts';
import { PacketDispatcher } from './dispatcher.ts';
import type { Leg } from './leg.ts';

export class ServerPackets extends PacketDispatcher {
  /** Returns false to defer the packet until the client acknowledges others. Throws ProtocolError on an invalid one. */
  take(leg: Leg, bytes: Buffer, frame: Frame): boolean {
    switch (frame.type) {
      case PUBLISH:
        return this.arrivals.publish(leg, bytes, frame);
      case PUBREL:
        this.arrivals.release(leg, bytes, frame);
        return true;
      case PUBACK:
      case PUBREC:
      case PUBCOMP:
        this.acknowledged(leg, bytes, frame);
        return true;
      case SUBACK:
      case UNSUBACK:
        this.requests.answered(leg, bytes, frame);
        return true;
      case AUTH:
        return this.early(leg, bytes, frame);
      case PINGRESP:
        leg.ponged();
        return true;
      case DISCONNECT:
        this.disconnected(bytes, frame);
        return true;
      default:
        throw new ProtocolError(PROTOCOL_ERROR, 'CONNACK twice');
    }
  }

  /** Before CONNACK, only AUTH from the route's server is forwarded. Returns false to defer other packet types. */
  early(leg: Leg, bytes: Buffer, frame: Frame): boolean {
    if (frame.type !== AUTH) return false;
    if (leg.index === 0) this.ends.toClient(copyOf(bytes, frame));
    return true;
  }

  /** After the client has left, only acknowledgements are handled, so that its queued packets can still be sent. */
  late(leg: Leg, bytes: Buffer, frame: Frame): void {
    const { type } = frame;
    if (type === PUBACK || type === PUBREC || type === PUBCOMP)
      leg.acknowledged(type, ackPacketId(bytes, frame), codeOf(bytes, frame));
  }

  private acknowledged(leg: Leg, bytes: Buffer, frame: Frame): void {
    const { type } = frame;
    const packetId = ackPacketId(bytes, frame);
    const code = this.ends.version === 5 ? codeOf(bytes, frame) : 0;
    leg.acknowledged(type, packetId, code);
    if (type === PUBCOMP && this.requests.completed(leg, packetId, code)) return;
    if (type !== PUBREC || code >= 0x80) this.publishes.done(packetId);
    this.ends.passToClient(bytes, frame.packetStart, frame.end);
  }

  /** A plain shutdown is handled as a loss once the connection closes. Other reasons are forwarded to the client. */
  private disconnected(bytes: Buffer, frame: Frame): void {
    const { reasonCode } = decodeDisconnect(bytes, frame, this.ends.version, 'server');
    if (reasonCode === SERVER_SHUTTING_DOWN || reasonCode === SERVER_BUSY || reasonCode === 0) return;
    this.ends.toClient(copyOf(bytes, frame));
    this.ends.over('closed by server', null);
  }
}

function codeOf(bytes: Buffer, frame: Frame): number {
  return frame.end - frame.bodyStart > 2 ? bytes[frame.bodyStart + 2] : 0;
}
