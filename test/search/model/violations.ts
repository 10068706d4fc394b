// Packets that no client may send, as bytes, each with the statement of MQTT 5.0 that forbids it and the reason codes
// that fit. Sent by client.ts; the model expects the connection to close and nothing else to change.
import type { Version } from './script.ts';

interface Row {
  readonly clause: string;
  readonly codes: readonly number[];
  /** First byte and body in hex; `P` is an empty list of properties in 5.0 and nothing before. */
  readonly hex: string;
  readonly since?: Version;
}

/** Malformed Packet or Protocol Error: the standard rarely says which. */
const BAD = [0x81, 0x82];

export const VIOLATIONS = {
  'second CONNECT': { clause: '3.1.0-2', codes: [0x82], hex: '10 00044d515454 04 02 0000 000178' },
  'packet type 0': { clause: '2.1.2', codes: BAD, hex: '00' },
  'CONNACK from a client': { clause: '2.1.2', codes: BAD, hex: '20 0000 P' },
  'SUBACK from a client': { clause: '2.1.2', codes: BAD, hex: '90 0001 P 00' },
  'QoS 3': { clause: '3.3.1-4', codes: BAD, hex: '36 000161 0063 P 78' },
  'DUP at QoS 0': { clause: '3.3.1-2', codes: BAD, hex: '38 000161 P 78', since: 4 },
  'packet identifier 0': { clause: '2.2.1-3', codes: BAD, hex: '32 000161 0000 P 78' },
  'wildcard in a topic': { clause: '3.3.2-2', codes: [...BAD, 0x90], hex: '31 0003612f23 P 78' },
  'empty topic': { clause: '4.7.3-1', codes: [...BAD, 0x90], hex: '30 0000 P 78' },
  'NUL in a topic': { clause: '1.5.4-2', codes: BAD, hex: '30 00026100 P 78' },
  'surrogate in a topic': { clause: '1.5.4-1', codes: BAD, hex: '30 0003eda080 P 78' },
  'topic beyond its packet': { clause: '1.5.4', codes: BAD, hex: '30 00ff61' },
  'flags of PUBREL': { clause: '3.6.1-1', codes: BAD, hex: '60 0001', since: 4 },
  'flags of SUBSCRIBE': { clause: '3.8.1-1', codes: BAD, hex: '80 0063 P 000123 00', since: 4 },
  'flags of DISCONNECT': { clause: '3.14.1-1', codes: BAD, hex: 'e1', since: 4 },
  'SUBSCRIBE without filters': { clause: '3.8.3-2', codes: BAD, hex: '82 0063 P', since: 4 },
  'SUBSCRIBE at QoS 3': { clause: '3.8.3.1', codes: BAD, hex: '82 0063 P 000123 03' },
  'SUBSCRIBE to a#b': { clause: '4.7.1-1', codes: [...BAD, 0x8f], hex: '82 0063 P 0003612362 00' },
  'UNSUBSCRIBE from a+': { clause: '4.7.1-2', codes: [...BAD, 0x8f], hex: 'a2 0063 P 0002612b' },
  'topic alias 0': { clause: '3.3.2-8', codes: [0x82, 0x94], hex: '30 000161 03230000 78', since: 5 },
  'topic alias too high': { clause: '3.3.2-9', codes: [0x94], hex: '30 000161 0323ffff 78', since: 5 },
  'unknown topic alias': { clause: '3.3.4', codes: [0x82, 0x94], hex: '30 0000 03230009 78', since: 5 },
  'a property twice': { clause: '3.3.2.3.9', codes: BAD, hex: '30 000161 06030000030000 78', since: 5 },
  'subscription identifier in PUBLISH': { clause: '3.3.4-6', codes: BAD, hex: '30 000161 020b01 78', since: 5 },
  'shared with No Local': { clause: '3.8.3-4', codes: BAD, hex: '82 0063 P 000a2473686172652f672f7a 04', since: 5 },
  'AUTH without a method': { clause: '4.12.0-7', codes: [0x82], hex: 'f0 19 00', since: 5 },
} as const satisfies Record<string, Row>;

export type Violation = keyof typeof VIOLATIONS;

/** The packet, or null where this version does not forbid it. */
export function violationBytes(name: Violation, version: Version): Buffer | null {
  const { hex, since = 3 }: Row = VIOLATIONS[name];
  if (version < since) return null;
  const bytes = Buffer.from(hex.replace('P', version === 5 ? '00' : '').replaceAll(' ', ''), 'hex');
  return Buffer.from([bytes[0], bytes.length - 1, ...bytes.subarray(1)]);
}
