// SEAM of codec/: bytes <-> packets, pure functions, one file per packet group. Used by session/, bridge/, proxy/,
// cli/. Decoders read [start, end) of a buffer that may hold more, and never look past `end`; they throw ProtocolError
// and nothing else. Encoders return whole packets. PUBLISH and the acknowledgements also have forms that write into a
// given buffer: the hot path.
//
// Map (made by `make docs`):
//   ack.ts          PUBACK, PUBREC, PUBREL, PUBCOMP (MQTT 5.0 sections 3.4 to 3.7): one layout, four meanings
//   assembler.ts    Reassembles a packet that is split across chunks
//   batch.ts        The payload of a batch: many messages, compressed, in one ordinary message
//   connect.ts      CONNECT and CONNACK (sections 3.1 and 3.2 of MQTT 5.0, 3.1.1 and 3.1)
//   cutter.ts       Splits a connection's chunks into packets
//   frame.ts        The fixed header (MQTT 5.0 section 2.1, 3.1.1 section 2.2)
//   hint.ts         What the first bytes of a peer show: whether it speaks MQTT, and if not
//   loss-report.ts  The User Property by which a box tells a hub of messages that it has given up
//   packet.ts       Encodes and decodes every Control Packet except PUBLISH, dispatching on its type
//   property.ts     MQTT 5.0 properties (section 2.2.2): a Property Length, then identifier-value pairs
//   publish.ts      PUBLISH (MQTT 5.0 section 3.3, 3.1.1 section 3.3)
//   reader.ts       A forward-only, bounds-checked cursor over a packet (data types: MQTT 5.0 section 1.5)
//   session.ts      PINGREQ, PINGRESP, DISCONNECT and AUTH (MQTT 5.0 sections 3.12 to 3.15)
//   subscribe.ts    SUBSCRIBE, SUBACK, UNSUBSCRIBE, UNSUBACK (MQTT 5.0 and 3.1.1, sections 3.8 to 3.11)
//   text.ts         UTF-8 Encoded Strings and Binary Data (MQTT 5.0 sections 1.5.4 and 1.5.6)

/** The side that sent a packet. Some packets and properties are valid in one direction only. */
export type SendingSide = 'client' | 'server';

/** One fixed header, reused by its reader (MQTT 5.0 section 2.1). */
export interface Frame {
  /** High four bits of the first byte. */
  type: number;
  /** Low four bits. */
  flags: number;
  /** Offset of the first byte of the packet. */
  packetStart: number;
  /** Offset of the variable header. */
  bodyStart: number;
  /** Offset just past the packet. */
  end: number;
}

export function newFrame(): Frame {
  return { type: 0, flags: 0, packetStart: 0, bodyStart: 0, end: 0 };
}
