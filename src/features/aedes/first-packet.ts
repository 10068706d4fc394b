// Reads a connection's first packet, for engines that parse the rest themselves. Serves aedes/front.ts.
// Stateless; `maxBytes` limits what the caller has to buffer. Sources: MQTT 3.1.1 section 3.1, MQTT 5.0 section
// 3.1.2.2.
import { errorText } from '../../core/base/errors.ts';
import { newFrame } from '../../core/mqtt/codec/codec.ts';
import { ConnectError, decodeConnect, encodeConnack, encodeRefusal } from '../../core/mqtt/codec/connect.ts';
import { readFrame } from '../../core/mqtt/codec/frame.ts';
import type { ConnectPacket } from '../../core/mqtt/packet.ts';
import { CONNACK, CONNECT } from '../../core/mqtt/packet-type.ts';
import { UNSUPPORTED_PROTOCOL_VERSION } from '../../core/mqtt/reason.ts';

export type FirstPacket =
  | { readonly kind: 'more' }
  | { readonly kind: 'connect'; readonly packet: ConnectPacket; readonly end: number }
  /** Send `answer`, unless null, before closing the connection. */
  | { readonly kind: 'refused'; readonly why: string; readonly answer: Buffer | null };

/** Parses a 3.1 or 3.1.1 CONNECT at the start of `buffer`; 5.0 is refused with a 5.0 CONNACK. Never throws. */
export function readFirstPacket(buffer: Buffer, maxBytes: number): FirstPacket {
  // [MQTT-3.1.0-1]
  if (buffer[0] !== CONNECT << 4) return { kind: 'refused', why: 'the first packet is not a CONNECT', answer: null };
  const frame = newFrame();
  try {
    if (readFrame(buffer, 0, buffer.length, frame, maxBytes) === 0) return { kind: 'more' };
    const packet = decodeConnect(buffer, frame);
    if (packet.version !== 5) return { kind: 'connect', packet, end: frame.end };
    const reasonCode = UNSUPPORTED_PROTOCOL_VERSION;
    const answer = encodeConnack(5, { type: CONNACK, sessionPresent: false, reasonCode, properties: null });
    return { kind: 'refused', why: 'MQTT 5.0, which this engine does not speak', answer }; // [MQTT-3.1.2-2]
  } catch (error) {
    const answer = error instanceof ConnectError ? encodeRefusal(error) : null;
    return { kind: 'refused', why: errorText(error), answer };
  }
}
