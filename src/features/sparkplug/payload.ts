// Bounded decoder for Sparkplug B payloads, and encoder for the rebirth command. Pure. Values stay in wire form,
// because only the birth declares their types (value.ts). Source: Sparkplug 3.0.0 section 6.4.
//
//   Payload      1 timestamp, 2 metrics, 3 seq, 4 uuid, 5 body
//   Metric       1 name, 2 alias, 3 timestamp, 4 datatype, 5 is_historical, 7 is_null, 9 properties,
//                10-15 scalar, 16 bytes, 17 data set, 18 template
//   Template     2 metrics, 5 is_definition
//   PropertySet  1 keys, 2 values (3-8 scalar)
import { unzipSync } from 'node:zlib';
import protobuf from 'protobufjs/minimal.js';
import { BOOLEAN, type WireValue } from './value.ts';
import { BYTES, DecodeBudget, type Integer, ProtobufFields, type Scalar, tag, VARINT } from './wire.ts';

/** Nesting limit for templates. */
const DEEPEST = 8;
/** Bounds the decoding time. Real payloads have more bytes per field. */
const BYTES_A_FIELD = 4;
/** Eclipse Tahu's uuid for a body that holds the gzip- or deflate-compressed payload. */
const COMPRESSED = 'SPBV1.0_COMPRESSED';

export class WireMetric {
  name = '';
  alias: Integer | null = null;
  timestamp: number | null = null;
  /** 0: not given. */
  type = 0;
  historical = false;
  /** Bytes are a view into the payload. */
  raw: WireValue = null;
  unit: string | null = null;
  quality: number | null = null;
  /** Template members; empty for a definition, which holds no values. */
  members: readonly WireMetric[] | null = null;
}

export interface Payload {
  timestamp: number | null;
  seq: number | null;
  readonly metrics: WireMetric[];
  uuid: string;
  body: Uint8Array | null;
}

function readProperties(fields: ProtobufFields, metric: WireMetric): void {
  const keys: string[] = [];
  const values: (Scalar | null)[] = [];
  while (fields.next()) {
    if (fields.is(1, BYTES)) keys.push(fields.reader.string());
    else if (fields.is(2, BYTES)) values.push(fields.wrapped(3));
    else fields.skip();
  }
  for (const [i, value] of values.entries()) {
    if (keys[i] === 'engUnit' && typeof value === 'string') metric.unit = value;
    if (keys[i] === 'Quality' && Number.isInteger(value)) metric.quality = Number(value);
  }
}

function readMembers(fields: ProtobufFields, depth: number): WireMetric[] {
  if (depth > DEEPEST) throw new Error('templates are nested too deeply');
  const members: WireMetric[] = [];
  let definition = false;
  while (fields.next()) {
    if (fields.is(2, BYTES)) members.push(fields.inside(() => readMetric(fields, depth)));
    else if (fields.is(5, VARINT)) definition = fields.reader.bool();
    else fields.skip();
  }
  return definition ? [] : members;
}

function readMetric(fields: ProtobufFields, depth = 0): WireMetric {
  const { reader } = fields;
  const metric = new WireMetric();
  let isNull = false;
  while (fields.next()) {
    if (fields.is(1, BYTES)) metric.name = reader.string();
    else if (fields.is(2, VARINT)) metric.alias = fields.integer();
    else if (fields.is(3, VARINT)) metric.timestamp = Number(fields.integer());
    else if (fields.is(4, VARINT)) metric.type = reader.uint32();
    else if (fields.is(5, VARINT)) metric.historical = reader.bool();
    else if (fields.is(7, VARINT)) isNull = reader.bool();
    else if (fields.is(9, BYTES)) fields.inside(() => readProperties(fields, metric));
    else if (fields.is(16, BYTES) || fields.is(17, BYTES)) metric.raw = reader.bytes();
    else if (fields.is(18, BYTES)) metric.members = fields.inside(() => readMembers(fields, depth + 1));
    else metric.raw = fields.scalar(10) ?? metric.raw;
  }
  if (metric.name === '' && metric.alias === null) throw new Error('a metric has neither name nor alias');
  if (isNull) metric.raw = null;
  return metric;
}

function readPayload(fields: ProtobufFields): Payload {
  const payload: Payload = { timestamp: null, seq: null, metrics: [], uuid: '', body: null };
  while (fields.next()) {
    if (fields.is(2, BYTES)) payload.metrics.push(fields.inside(readMetric));
    else if (fields.is(1, VARINT)) payload.timestamp = Number(fields.integer());
    else if (fields.is(3, VARINT)) payload.seq = Number(fields.integer());
    else if (fields.is(4, BYTES)) payload.uuid = fields.reader.string();
    else if (fields.is(5, BYTES)) payload.body = fields.reader.bytes();
    else fields.skip();
  }
  return payload;
}

function inflate(body: Uint8Array, maxOutputLength: number): Buffer {
  try {
    return unzipSync(body, { maxOutputLength });
  } catch (error) {
    throw error instanceof RangeError ? new Error('larger than sparkplug.max_payload when inflated') : error;
  }
}

/** O(bytes). Throws if the payload is malformed or exceeds `maxBytes`, before or after inflating. */
export function decodePayload(bytes: Uint8Array, maxBytes: number): Payload {
  if (bytes.length > maxBytes) throw new Error('larger than sparkplug.max_payload');
  const budget = new DecodeBudget(maxBytes / BYTES_A_FIELD);
  const payload = readPayload(new ProtobufFields(bytes, budget));
  if (payload.uuid !== COMPRESSED || payload.body === null) return payload;
  const inner = readPayload(new ProtobufFields(inflate(payload.body, maxBytes), budget));
  inner.seq ??= payload.seq;
  return inner;
}

/** The NCMD that makes an edge node publish its births again. @param timestamp milliseconds since the epoch */
export function encodeRebirth(timestamp: number): Uint8Array {
  const writer = protobuf.Writer.create();
  writer.uint32(tag(1, VARINT)).uint64(timestamp);
  writer.uint32(tag(2, BYTES)).fork();
  writer.uint32(tag(1, BYTES)).string('Node Control/Rebirth');
  writer.uint32(tag(3, VARINT)).uint64(timestamp);
  writer.uint32(tag(4, VARINT)).uint32(BOOLEAN);
  writer.uint32(tag(14, VARINT)).bool(true);
  return writer.ldelim().finish();
}
