// The table of MQTT 5.0 properties (section 2.2.2.2). Each row gives the identifier, wire type and packets that may
// carry it. To add a property, add a row: its type, the codec, the store, REST publishing and `pub -D` follow from it.
import { BUFFER_BYTES, OBJECT_BYTES, textBytes } from '../base/flow/ledger.ts';
import {
  AUTH,
  CONNACK,
  CONNECT,
  DISCONNECT,
  PUBACK,
  PUBCOMP,
  PUBLISH,
  PUBREC,
  PUBREL,
  SUBACK,
  SUBSCRIBE,
  UNSUBACK,
  UNSUBSCRIBE,
} from './packet-type.ts';

/** A pseudo packet type for the Will Properties of a CONNECT. */
export const WILL = 16;

/** The decoded form of each wire type. `byte` and `flag` are both one byte of 0 or 1. */
interface Values {
  byte: number;
  flag: boolean;
  uint16: number;
  uint32: number;
  varint: number;
  string: string;
  binary: Uint8Array;
  pair: [string, string];
}

export type PropertyType = keyof Values;

interface Definition {
  readonly id: number;
  readonly type: PropertyType;
  readonly packets: readonly number[];
  /** A value of 0 is a Protocol Error. */
  readonly nonZero?: true;
  /** May occur more than once: user properties everywhere, Subscription Identifier in a PUBLISH. */
  readonly repeats?: true;
}

const EVERY_REASON = [CONNACK, PUBACK, PUBREC, PUBREL, PUBCOMP, SUBACK, UNSUBACK, DISCONNECT, AUTH];

const TABLE = {
  payloadFormatIndicator: { id: 0x01, type: 'byte', packets: [PUBLISH, WILL] },
  /** Seconds. */
  messageExpiryInterval: { id: 0x02, type: 'uint32', packets: [PUBLISH, WILL] },
  contentType: { id: 0x03, type: 'string', packets: [PUBLISH, WILL] },
  responseTopic: { id: 0x08, type: 'string', packets: [PUBLISH, WILL] },
  correlationData: { id: 0x09, type: 'binary', packets: [PUBLISH, WILL] },
  /** One or more in a PUBLISH to a client, exactly one in SUBSCRIBE. */
  subscriptionIdentifiers: { id: 0x0b, type: 'varint', packets: [PUBLISH, SUBSCRIBE], nonZero: true, repeats: true },
  /** Seconds; 0xFFFFFFFF = never. */
  sessionExpiryInterval: { id: 0x11, type: 'uint32', packets: [CONNECT, CONNACK, DISCONNECT] },
  assignedClientIdentifier: { id: 0x12, type: 'string', packets: [CONNACK] },
  /** Seconds. */
  serverKeepAlive: { id: 0x13, type: 'uint16', packets: [CONNACK] },
  authenticationMethod: { id: 0x15, type: 'string', packets: [CONNECT, CONNACK, AUTH] },
  authenticationData: { id: 0x16, type: 'binary', packets: [CONNECT, CONNACK, AUTH] },
  requestProblemInformation: { id: 0x17, type: 'flag', packets: [CONNECT] },
  /** Seconds. */
  willDelayInterval: { id: 0x18, type: 'uint32', packets: [WILL] },
  requestResponseInformation: { id: 0x19, type: 'flag', packets: [CONNECT] },
  responseInformation: { id: 0x1a, type: 'string', packets: [CONNACK] },
  serverReference: { id: 0x1c, type: 'string', packets: [CONNACK, DISCONNECT] },
  reasonString: { id: 0x1f, type: 'string', packets: EVERY_REASON },
  receiveMaximum: { id: 0x21, type: 'uint16', packets: [CONNECT, CONNACK], nonZero: true },
  topicAliasMaximum: { id: 0x22, type: 'uint16', packets: [CONNECT, CONNACK] },
  topicAlias: { id: 0x23, type: 'uint16', packets: [PUBLISH], nonZero: true },
  maximumQos: { id: 0x24, type: 'byte', packets: [CONNACK] },
  retainAvailable: { id: 0x25, type: 'flag', packets: [CONNACK] },
  /** Name and value, in the order sent. */
  userProperties: {
    id: 0x26,
    type: 'pair',
    packets: [CONNECT, WILL, PUBLISH, SUBSCRIBE, UNSUBSCRIBE, ...EVERY_REASON],
    repeats: true,
  },
  /** Bytes. */
  maximumPacketSize: { id: 0x27, type: 'uint32', packets: [CONNECT, CONNACK], nonZero: true },
  wildcardSubscriptionAvailable: { id: 0x28, type: 'flag', packets: [CONNACK] },
  subscriptionIdentifiersAvailable: { id: 0x29, type: 'flag', packets: [CONNACK] },
  sharedSubscriptionAvailable: { id: 0x2a, type: 'flag', packets: [CONNACK] },
} as const satisfies Record<string, Definition>;

type ValueOf<D extends Definition> = D extends { repeats: true } ? Values[D['type']][] : Values[D['type']];

/** Decoded properties. Absent means not sent. */
export type Properties = { -readonly [Key in keyof typeof TABLE]?: ValueOf<(typeof TABLE)[Key]> };

export interface PropertyRow extends Definition {
  readonly key: keyof Properties;
}

export const PROPERTIES: readonly PropertyRow[] = Object.entries<Definition>(TABLE).map(
  // Written out, so that all rows have one object shape.
  ([key, { id, type, packets, nonZero, repeats }]) => ({
    key: key as keyof Properties,
    id,
    type,
    packets,
    nonZero,
    repeats,
  }),
);

/** The largest value of each numeric type. */
export const LARGEST_VALUE = { byte: 1, flag: 1, uint16: 0xffff, uint32: 0xffff_ffff, varint: 0x0fff_ffff } as const;

/** A key in lower-case words: contentType is content_type in REST and content-type on the command line. */
export function spelled(key: string, separator: '_' | '-'): string {
  return key.replace(/[A-Z]/g, `${separator}$&`).toLowerCase();
}

/** Overhead of a User Property beyond its two strings: the array, its elements and its list slot. */
const PAIR_BYTES = 72;

/** Estimates the memory of decoded properties. O(properties). */
export function propertiesMemory(properties: Properties | null): number {
  if (properties === null) return 0;
  let bytes = 2 * OBJECT_BYTES;
  for (const key in properties) {
    const value = properties[key as keyof Properties];
    if (typeof value === 'string') bytes += textBytes(value);
    else if (value instanceof Uint8Array) bytes += value.length + BUFFER_BYTES;
    else if (Array.isArray(value)) bytes += 32 + 8 * value.length;
  }
  for (const [name, value] of properties.userProperties ?? []) bytes += PAIR_BYTES + textBytes(name) + textBytes(value);
  return bytes;
}
