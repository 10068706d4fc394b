// Turns bytes into MQTT packets and back, with one file for each group of packets. Begin with cutter.ts, which finds
// the packets in a stream. publish.ts then handles PUBLISH, and packet.ts all others.
// A decoder reads [start, end) of a buffer that may hold more, never looks past `end`, and throws only ProtocolError.
// An encoder returns a whole packet. For the hot path, PUBLISH and the acknowledgements can be written into a given
// buffer.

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
