// SEAM of codec/: bytes <-> packets, pure functions, one file per packet group. Used by session/, bridge/, proxy/,
// cli/. Decoders read [start, end) of a buffer that may hold more, and never look past `end`; they throw ProtocolError
// and nothing else. Encoders return whole packets. PUBLISH and the acknowledgements also have forms that write into a
// given buffer: the hot path.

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
