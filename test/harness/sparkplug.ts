// Sparkplug B payloads as Eclipse Tahu's own package encodes them, and the messages of a small plant.

import { encodePayload, type UMetric, type UPayload } from 'sparkplug-payload/lib/sparkplugbpayload.js';
import proto from 'sparkplug-payload/lib/sparkplugPayloadProto.js';

export const TIME = 1_790_000_000_000;

export function payloadOf(seq: number | undefined, metrics: UMetric[], more: UPayload = {}): Buffer {
  return Buffer.from(encodePayload({ timestamp: TIME, seq, metrics, ...more }));
}

/** Encodes raw schema fields, for metrics without a data type, and the arrays of Sparkplug 3.0. */
export function rawPayload(seq: number, metrics: proto.org.eclipse.tahu.protobuf.Payload.IMetric[]): Buffer {
  return Buffer.from(proto.org.eclipse.tahu.protobuf.Payload.encode({ timestamp: TIME, seq, metrics }).finish());
}

export function bdSeq(value: number): UMetric {
  return { name: 'bdSeq', type: 'Int64', value };
}

export function gauge(name: string, alias: number, value: number, unit = '°C'): UMetric {
  return { name, alias, type: 'Float', value, properties: { engUnit: { type: 'String', value: unit } } };
}

/** Topic and payload: line1 is online with an oven (last seq: 1), line2 has died. */
export const PLANT: readonly (readonly [string, Buffer])[] = [
  ['spBv1.0/plant/NBIRTH/line1', payloadOf(0, [bdSeq(3), gauge('supply', 9, 23.9, 'V'), gauge('cabinet', 8, 31.5)])],
  [
    'spBv1.0/plant/DBIRTH/line1/oven',
    payloadOf(1, [gauge('temperature', 1, 180.5), { name: 'offset', alias: 2, type: 'Int16', value: 0 }]),
  ],
  ['spBv1.0/plant/NBIRTH/line2', payloadOf(0, [bdSeq(0)])],
  ['spBv1.0/plant/NDEATH/line2', payloadOf(undefined, [bdSeq(0)])],
];
