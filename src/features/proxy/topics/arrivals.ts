// Forwards messages from a split session's servers to its client, translating packet identifiers. Also handles their
// acknowledgements. A message is forwarded only from the upstream that owns its topic; copies on other servers (a
// bridge between them, a moved topic) are acknowledged, dropped and counted. Sources: MQTT 5.0 sections 3.3.4 (Receive
// Maximum), 4.3.
import { ProtocolError } from '../../../core/base/errors.ts';
import { ackPacketId, encodeAck } from '../../../core/mqtt/codec/ack.ts';
import type { Frame } from '../../../core/mqtt/codec/codec.ts';
import { newScan, scanPublish } from '../../../core/mqtt/codec/publish.ts';
import { PUBACK, PUBCOMP, PUBREC } from '../../../core/mqtt/packet-type.ts';
import { PROTOCOL_ERROR } from '../../../core/mqtt/reason.ts';
import type { Ends } from './ends.ts';
import type { Leg } from './leg.ts';

export class Arrivals {
  /** The client's limit on QoS 1 and 2 messages in flight. */
  private readonly receiveMaximum: number;
  private readonly ends: Ends;
  private readonly scan = newScan();

  constructor(ends: Ends, receiveMaximum: number) {
    this.ends = ends;
    this.receiveMaximum = receiveMaximum;
  }

  /** Handles a server's PUBLISH. False if the client must acknowledge others first [MQTT-3.3.4-9]. */
  publish(leg: Leg, bytes: Buffer, frame: Frame): boolean {
    const { ends, scan } = this;
    const { version } = ends;
    scanPublish(bytes, frame, version, scan);
    const { qos, packetId, topicStart, topicEnd } = scan;
    if (topicStart === topicEnd) throw new ProtocolError(PROTOCOL_ERROR, 'PUBLISH without topic');
    if (ends.table.owner(bytes, topicStart, topicEnd) !== leg.index) {
      ends.cells.foreign.value++;
      if (qos > 0) leg.acknowledge(encodeAck(version, qos === 1 ? PUBACK : PUBREC, packetId));
      return true;
    }
    if (qos > 0) {
      const id = this.identifier(leg, packetId);
      if (id === 0) return false;
      // We own the chunk, so it can be modified in place.
      bytes.writeUInt16BE(id, scan.packetIdAt);
    }
    ends.passToClient(bytes, frame.packetStart, frame.end);
    return true;
  }

  /** Handles a server's PUBREL. */
  release(leg: Leg, bytes: Buffer, frame: Frame): void {
    const { ends } = this;
    const serverId = ackPacketId(bytes, frame);
    const id = ends.deliveries.known(leg.index, serverId);
    if (id === 0) {
      // The client has already completed it, or never received it.
      leg.acknowledge(encodeAck(ends.version, PUBCOMP, serverId));
      return;
    }
    bytes.writeUInt16BE(id, frame.bodyStart);
    ends.passToClient(bytes, frame.packetStart, frame.end);
  }

  /** Handles the client's PUBACK, PUBREC or PUBCOMP. */
  acknowledged(bytes: Buffer, frame: Frame): void {
    const { ends } = this;
    const { deliveries } = ends;
    const id = ackPacketId(bytes, frame);
    const upstream = deliveries.upstreamOf(id);
    if (upstream < 0) return;
    const refused = ends.version === 5 && frame.end - frame.bodyStart > 2 && bytes[frame.bodyStart + 2] >= 0x80;
    const serverId = deliveries.serverIdOf(id);
    if (frame.type !== PUBREC || refused) deliveries.free(id);
    const leg = ends.leg(upstream);
    bytes.writeUInt16BE(serverId, frame.bodyStart);
    if (leg?.isReady === true) ends.passToServer(leg, bytes, frame.packetStart, frame.end);
    else {
      ends.flushToServers();
      leg?.acknowledge(bytes.subarray(frame.packetStart, frame.end));
    }
  }

  private identifier(leg: Leg, serverId: number): number {
    const { deliveries } = this.ends;
    const known = deliveries.known(leg.index, serverId);
    if (known !== 0) return known;
    if (deliveries.size >= this.receiveMaximum) return 0;
    return deliveries.take(leg.index, serverId, this.scan.qos);
  }
}
